//! What do replicas say about epochs?
//!
//! The end of one to those who ended it together, and proofs to those who are
//! behind. A proof proves itself, no matter which peer passes it on; where a replica is promises
//! nothing and is not signed.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::proof::{EndVote, EpochProof};

/// Most proofs in a message; a node that needs more asks on.
pub const PROOFS: usize = 8;

/// A message about epochs.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// To the other voters: the epoch has ended here, with this state.
    #[serde(rename = "Word")]
    EndVote(Box<EndVote>),
    /// Proofs one after another, for a node that is behind.
    #[serde(rename = "Links")]
    Proofs(Vec<Arc<EpochProof>>),
    /// In which epoch a replica is: a node that is further on answers with the proofs from there.
    Here {
        /// Its epoch.
        epoch: u64,
    },
}
