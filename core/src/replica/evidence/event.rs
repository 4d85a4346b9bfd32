//! Evidence events.
//!
//! Events only inform. The laboratory turns them into text.

use serde::{Deserialize, Serialize};

use super::Conviction;
use crate::types::NodeId;

/// An event about evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// The replica holds attestations of one peer that contradict each other.
    Found(Conviction),
    /// A peer has sent evidence that convicts.
    Heard {
        /// The sender.
        from: NodeId,
        /// The culprit and the offence.
        conviction: Conviction,
    },
    /// A peer has sent attestations that prove no offence.
    Unfounded {
        /// The sender.
        from: NodeId,
    },
    /// The cluster has decided the conviction and recorded it in the replicated state.
    Convicted(Conviction),
}
