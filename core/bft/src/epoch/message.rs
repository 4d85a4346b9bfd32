//! Control messages of the epoch layer.
//!
//! Voters exchange votes to end an epoch, and send epoch proofs to lagging peers. Any peer may forward a proof. A
//! replica's report of its own epoch is only a hint and is unsigned.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::proof::{EndVote, EpochProof};

/// Maximum number of proofs per message. A node that needs more sends another request.
pub const MAX_PROOFS: usize = 8;

/// An epoch control message.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The sender's vote for the epoch's final state, sent to the other voters.
    EndVote(Box<EndVote>),
    /// Consecutive epoch proofs, sent to a lagging node.
    Proofs(Vec<Arc<EpochProof>>),
    /// A report of the sender's epoch. A peer that is ahead responds with the missing proofs.
    Here {
        /// The sender's current epoch.
        epoch: u64,
    },
}
