//! States the invariants of a protocol's state.

/// One condition of `Protocol::check_invariants`.
///
/// # Errors
/// Returns `invariant` if `holds` is false.
#[inline]
pub fn require(holds: bool, invariant: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(invariant) }
}
