//! A replica's threat level, for protocols that measure one.

use quorumscope_lab::state::NodeView;

use crate::View;

/// The number of steps from no threat to the highest level.
pub const THREAT_STEPS: u8 = 4;

/// A replica's threat level, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ThreatDisplay {
    /// From 0 up to [`THREAT_STEPS`].
    pub step: u8,
    /// The level's name.
    pub level: &'static str,
    /// The reasons for the level, as text.
    pub reasons: String,
}

/// A node's threat level; `None` if its protocol has none or the node does not run.
#[must_use]
pub fn threat_display(view: &View, node: &NodeView) -> Option<ThreatDisplay> {
    if !super::is_running(node) {
        return None;
    }
    (view.presentation().threat)(node, &view.names)
}
