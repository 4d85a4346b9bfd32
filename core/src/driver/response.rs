//! The outcome of a proposal.
//!
//! A proposal returns its index and term, or an error that says whether the command may still commit.

use crate::protocol::Outcome;
use crate::record::Stage;
use crate::types::{LogIndex, NodeId, Term};
use bytes::Bytes;

use super::request::Session;

/// The result of a successful [`Request`](super::Request).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The result of `Execute`, `ExecuteOneOff` and `Read`.
    Command(CommandResponse),
    /// The result of `Propose`, `Submit`, `Query` and `RaiseFormat`.
    Proposal(ProposeResponse),
    /// The result of `OpenSession`.
    Opened(Session),
    /// The result of `CloseSession`.
    Closed,
}

/// The state machine's result for a command or query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandResponse {
    /// The index of the command's log entry, or the applied index for a read that bypasses the log.
    pub index: LogIndex,
    /// The term or view at that index.
    pub term: Term,
    /// The encoded result.
    pub result: Bytes,
}

/// The result of a successful proposal: the command's log position and output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProposeResponse {
    /// The index of the command's log entry.
    pub index: LogIndex,
    /// The term of the command's log entry.
    pub term: Term,
    /// The state machine's output, an encoded [`SessionResponse`](crate::machine::session::SessionResponse).
    /// `None` for a command with relaxed durability that is only on this node so far and can still be lost.
    pub result: Option<Bytes>,
}

/// An error from proposing a command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Rejected: this node is not the leader. Retry on the leader.
    #[error("this node is not the leader; {}", leader_hint(*.leader))]
    NotLeader {
        /// The leader known to this node, if any.
        leader: Option<NodeId>,
    },
    /// Rejected: this Byzantine replica is not a voter.
    #[error("this replica has not joined yet, or was removed; try another replica")]
    NoVote,
    /// Rejected: too many requests are pending.
    #[error("too many pending requests; try again later")]
    Overloaded,
    /// Rejected: the command exceeds the size limit.
    #[error("the command is {bytes} bytes, but the entry size limit is {limit}")]
    TooLarge {
        /// The payload size in bytes.
        bytes: u64,
        /// The maximum entry size in bytes.
        limit: u32,
    },
    /// Rejected: a request with the same client ID and request number is already pending on this node.
    #[error("this client already has a pending request with this number; use the next number")]
    AlreadyPending,
    /// Rejected: this node or too many peers are low on disk space, or the state has reached its quota.
    #[error("a disk is nearly full, or the state is over 1 GiB; free up disk space or delete keys")]
    DiskFull,
    /// Rejected: the session has expired or never existed. An earlier attempt may have been applied.
    #[error("the session is not open; open a new one")]
    NoSession,
    /// Rejected: the client has already acknowledged this request number, so its result was discarded.
    #[error("this request number was already acknowledged or predates the session; use a higher one")]
    Forgotten,
    /// Rejected: the session already used this request number for a different request.
    #[error("the session has used this request number for another request; use a higher one")]
    NumberReused,
    /// Rejected: the session has too many unacknowledged results.
    #[error("the session holds too many unacknowledged results; acknowledge some")]
    Unacknowledged,
    /// Rejected: the cluster cannot store the result of this one-off write. No copy of the write is ever applied.
    #[error("too many one-off writes; use an ordinary session")]
    Declined,
    /// A one-off write's deadline is out of range, or its result was not stored. Another copy may take effect.
    #[error("the one-off write has expired, and may have been applied; read the key")]
    Expired,
    /// The node lost leadership after appending the command. The command may still commit.
    #[error("the node lost leadership before the command was committed; the command may still commit")]
    LeadershipLost,
    /// The request timed out, in this stage if that is known. The command may still commit.
    #[error("the request timed out{}; the command may still commit", waiting_hint(*.0))]
    TimedOut(Option<Stage>),
    /// The node stopped after a storage error. The command may still commit if it reached the disk or another node.
    #[error("the node stopped after a storage error ({0}); the command may still commit")]
    Storage(String),
    /// The node has failed or was shut down. The command may still commit.
    #[error("the node has stopped; the command may still commit")]
    Stopped,
}

impl ProposeError {
    /// Whether the command was definitely rejected. If `false`, the outcome is unknown and the
    /// command may still commit.
    #[must_use]
    pub fn is_rejection(&self) -> bool {
        match self {
            Self::NotLeader { .. } | Self::Overloaded | Self::TooLarge { .. } | Self::AlreadyPending => true,
            Self::DiskFull | Self::NoSession | Self::Forgotten | Self::Unacknowledged => true,
            Self::NoVote | Self::NumberReused | Self::Declined => true,
            Self::LeadershipLost | Self::TimedOut(_) | Self::Storage(_) | Self::Stopped | Self::Expired => false,
        }
    }
}

fn waiting_hint(stage: Option<Stage>) -> String {
    stage.map(|stage| format!(" while it waited for {}", stage.awaited())).unwrap_or_default()
}

fn leader_hint(leader: Option<NodeId>) -> String {
    leader.map_or_else(|| "no leader is known".into(), |leader| format!("the last known leader is {leader}"))
}

/// Converts the protocol's `Outcome` into the result of a proposal.
pub(super) fn to_response(
    outcome: Outcome,
    term_at: impl Fn(LogIndex) -> Option<Term>,
) -> Result<ProposeResponse, ProposeError> {
    match outcome {
        Outcome::Applied { index, result } | Outcome::Read { index, result, .. } => {
            Ok(ProposeResponse { index, term: term_at(index).unwrap_or_default(), result: Some(result) })
        }
        Outcome::Replied(reply) => Ok(ProposeResponse {
            index: reply.index,
            term: term_at(reply.index).unwrap_or(reply.view),
            result: Some(reply.result),
        }),
        Outcome::Accepted { index, term } => Ok(ProposeResponse { index, term, result: None }),
        Outcome::NotLeader { leader } => Err(ProposeError::NotLeader { leader }),
        Outcome::Overloaded => Err(ProposeError::Overloaded),
        Outcome::TooLarge { bytes, limit } => Err(ProposeError::TooLarge { bytes, limit }),
        Outcome::Unknown => Err(ProposeError::LeadershipLost),
    }
}
