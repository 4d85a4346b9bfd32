//! The page's allocator, which counts the bytes in use.

/// `talc` is faster and smaller than the default allocator.
#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: cap::Cap<talc::wasm::WasmDynamicTalc> =
    cap::Cap::new(talc::wasm::new_wasm_dynamic_allocator(), usize::MAX);

/// The number of bytes that are allocated now. Native builds do not count them, and return 0.
#[must_use]
pub fn allocated_bytes() -> usize {
    #[cfg(target_family = "wasm")]
    return ALLOCATOR.allocated();
    #[cfg(not(target_family = "wasm"))]
    0
}
