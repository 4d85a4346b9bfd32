//! The outcome of a proposal.
//!
//! A proposal returns its index and term, or an error that says whether the command may still commit.

use bytes::Bytes;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::{LogIndex, NodeId, Term};

use crate::storage::store::StoreError;

/// A command's position in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placed {
    /// At this index of the log.
    pub index: LogIndex,
    /// In the leader's log of this term.
    pub term: Term,
    /// What the state machine answered, as [`SessionAnswer`](quorumscope_core::machine::session::SessionAnswer)
    /// encodes it. `None` for a relaxed command that this node alone has so far: not yet safe.
    pub result: Option<Bytes>,
}

/// Why a proposal failed, as far as this node can tell.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Refused: propose it at the leader.
    #[error("this node does not lead; {}", known(*.leader))]
    NotLeader {
        /// Who may know better.
        leader: Option<NodeId>,
    },
    /// Refused: too much is waiting.
    #[error("too much is waiting already; try again later")]
    Overloaded,
    /// The command exceeds the size limit.
    #[error("the command has {bytes} bytes, and an entry has at most {limit}")]
    TooLarge {
        /// Bytes of its payload.
        bytes: u64,
        /// What an entry may have.
        limit: u32,
    },
    /// Refused: the same client has a request of the same number waiting here.
    #[error("a request of this client with this number waits already; take the next number")]
    Waits,
    /// Refused: this node's disk or too many others are nearly full, or the state has reached its quota.
    #[error("a disk is nearly full, or the state is over 1 GiB; free space, or delete keys")]
    DiskFull,
    /// Refused: the session has expired or never existed. An earlier attempt may have happened.
    #[error("the session is not open; open a new one")]
    NoSession,
    /// Refused: the client has acknowledged this number, so its result is gone.
    #[error("this request number is acknowledged or precedes the session; use a higher one")]
    Forgotten,
    /// Refused: the session has used this number for another request.
    #[error("the session has used this request number for another request; use a higher one")]
    NumberReused,
    /// Refused: the session holds too many results.
    #[error("the session holds too many results; acknowledge some")]
    Unacknowledged,
    /// Refused: the cluster still writes the format of an older release.
    #[error("the cluster's format has no revisions yet; upgrade all nodes, and run `admin upgrade`")]
    OldFormat,
    /// It was appended, and then the node led no more: it may still happen.
    #[error("the node lost its leadership before the command was committed: it may still happen")]
    LeadershipLost,
    /// There was no answer in time: it may still happen.
    #[error("there was no answer in time: the command may still happen")]
    TimedOut,
    /// The node's store failed, and the node with it: it may still happen, where the store has it or another node.
    #[error("{0}: the node is over, and the command may still happen")]
    Storage(StoreError),
    /// The node runs no more, by itself or because it was told to: it may still happen.
    #[error("the node does not run any more: the command may still happen")]
    Stopped,
}

impl ProposeError {
    /// Whether the command has certainly not happened and will not.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        match self {
            Self::NotLeader { .. } | Self::Overloaded | Self::TooLarge { .. } | Self::Waits => true,
            Self::NumberReused | Self::OldFormat => true,
            Self::DiskFull | Self::NoSession | Self::Forgotten | Self::Unacknowledged => true,
            Self::LeadershipLost | Self::TimedOut | Self::Storage(_) | Self::Stopped => false,
        }
    }
}

fn known(leader: Option<NodeId>) -> String {
    leader.map_or_else(|| "it knows no leader".into(), |leader| format!("the leader that it knows is {leader}"))
}

/// Converts a node's answer.
pub(crate) fn placed(outcome: Outcome, term_at: impl Fn(LogIndex) -> Option<Term>) -> Result<Placed, ProposeError> {
    match outcome {
        Outcome::Applied { index, result } | Outcome::Read { index, result, .. } => {
            Ok(Placed { index, term: term_at(index).unwrap_or_default(), result: Some(result) })
        }
        Outcome::Replied(reply) => Ok(Placed {
            index: reply.index,
            term: term_at(reply.index).unwrap_or(reply.view),
            result: Some(reply.result),
        }),
        Outcome::Accepted { index, term } => Ok(Placed { index, term, result: None }),
        Outcome::NotLeader { leader } => Err(ProposeError::NotLeader { leader }),
        Outcome::Overloaded => Err(ProposeError::Overloaded),
        Outcome::TooLarge { bytes, limit } => Err(ProposeError::TooLarge { bytes, limit }),
        Outcome::Unknown => Err(ProposeError::LeadershipLost),
    }
}
