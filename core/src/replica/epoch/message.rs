//! Messages about epochs.
//!
//! Voters send each other votes for the end of an epoch, and send proofs to lagging peers. Any peer may forward a
//! proof. A replica's report of its own epoch promises nothing and is unsigned.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::proof::{EndVote, EpochProof};

/// The most proofs in one message. A node that needs more asks again.
pub const PROOFS: usize = 8;

/// A message about epochs.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The sender's vote for the epoch's final state, to the other voters.
    #[serde(rename = "Word")]
    EndVote(Box<EndVote>),
    /// Consecutive proofs, for a lagging node.
    #[serde(rename = "Links")]
    Proofs(Vec<Arc<EpochProof>>),
    /// The sender's epoch. A peer that is ahead answers with the missing proofs.
    Here {
        /// Its epoch.
        epoch: u64,
    },
}
