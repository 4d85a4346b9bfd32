//! Text for the space-time diagram.

/// A wider window of time.
pub const WIDER: &str = "More time in the diagram ([)";
/// A narrower one.
pub const NARROWER: &str = "Less time in the diagram (])";

/// The button that leads from a round to real time.
pub const REAL_TIME: &str = "Real time";
/// Its tooltip.
pub const REAL_TIME_MEANS: &str = "Real time: all messages, each as long as it took (R)";
/// The button that leads back.
pub const BY_PHASE: &str = "By phase";
/// Its tooltip.
pub const BY_PHASE_MEANS: &str = "By phase: one round, with a column for each phase (R)";
