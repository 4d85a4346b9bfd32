//! Events about evidence of Byzantine behaviour.
//!
//! Events are informational. The simulator renders them as text.

use quorumscope_base::types::NodeId;
use serde::{Deserialize, Serialize};

use super::Conviction;

/// An event about evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// The replica detected misbehaviour in a peer's attestations.
    Found(Conviction),
    /// A peer sent valid evidence.
    Received {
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
    /// The conviction was committed and recorded in the replicated state.
    Convicted(Conviction),
}
