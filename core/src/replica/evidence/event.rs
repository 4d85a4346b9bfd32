//! Evidence events.
//!
//! Events only inform. The laboratory turns them into text.

use serde::{Deserialize, Serialize};

use super::Conviction;
use crate::types::NodeId;

/// Something about evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// The replica holds attestations of one peer that contradict each other.
    Found(Conviction),
    /// A peer has sent evidence that convicts.
    Heard {
        /// Who passed it on.
        from: NodeId,
        /// Of what it convicts whom.
        conviction: Conviction,
    },
    /// A peer has sent attestations that prove no offence.
    Unfounded {
        /// Who.
        from: NodeId,
    },
    /// The cluster has decided it: it is in the replicated state.
    Convicted(Conviction),
}
