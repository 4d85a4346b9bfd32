//! Text for the checks.

/// Heading of the property checks.
pub const CHECKS: &str = "Checks, after every event";
/// Heading of the scenario's expectations.
pub const EXPECTED: &str = "This scenario expects";

/// Shown for an expectation that is undecided at the cursor.
pub const UNDECIDED: &str = "not decided yet";
/// Shown instead of the checks while the run is being computed.
pub const COMPUTING: &str = "No verdict yet: the run is being computed.";
/// A live cluster is not checked.
pub const LIVE_NOT_CHECKED: &str =
    "Live clusters are not checked: the checks need to see every disk, which only a simulation can.";

/// Heading of the folded checks, which all hold.
#[must_use]
pub fn passed_heading(count: usize) -> String {
    if count == 1 { "✓ 1 check holds".into() } else { format!("✓ {count} checks hold") }
}
