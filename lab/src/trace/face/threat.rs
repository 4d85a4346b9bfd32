//! How high is a replica's threat level, in a protocol that measures one?

use crate::view::{NodeView, View};

/// So many steps lead from no threat to the worst one.
pub const STEPS: u8 = 4;

/// A replica's threat level, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ThreatFace {
    /// From 0 up to [`STEPS`].
    pub step: u8,
    /// What that is called.
    pub level: &'static str,
    /// The reasons for the level, as text.
    pub reasons: String,
}

/// The meter of a node; `None` where its protocol has none, and while it does not run.
#[must_use]
pub fn threat(view: &View, node: &NodeView) -> Option<ThreatFace> {
    (view.presentation().threat)(node).filter(|_| super::runs(node))
}
