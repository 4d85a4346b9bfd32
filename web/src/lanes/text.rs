//! Text for the space-time diagram.

/// Button that zooms out.
pub const ZOOM_OUT: &str = "Zoom out ([)";
/// Button that zooms in.
pub const ZOOM_IN: &str = "Zoom in (])";

/// Button that switches the axis from phases to time.
pub const REAL_TIME: &str = "Real time";
/// Tooltip of the `REAL_TIME` button.
pub const REAL_TIME_TOOLTIP: &str = "Real time: all messages, drawn to scale (R)";
/// Button that switches the axis from time to phases.
pub const BY_PHASE: &str = "By phase";
/// Tooltip of the `BY_PHASE` button.
pub const BY_PHASE_TOOLTIP: &str = "By phase: one round, with a column for each phase (R)";
