//! The errors of an application's requests.

use quorumscope_core::driver::Stall;
use quorumscope_core::machine::EncodingError;
use quorumscope_core::record::Stage;
use quorumscope_core::types::{LogIndex, NodeId};

use crate::runtime::StopReason;

/// An error from a request that changes the state or the membership.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The request had no effect and never will. It is safe to send it again.
    #[error("the request was rejected: {0}")]
    Rejected(#[from] Rejection),
    /// The request may have taken effect, or may still do so, at most once. Sending it again could apply it twice,
    /// unless the state machine recognizes duplicates.
    #[error("the request may or may not take effect: {0}")]
    OutcomeUnknown(UnknownOutcome),
    /// The command was applied, but its output cannot be decoded.
    #[error("the command was applied at index {index}, but its output cannot be decoded: {error}")]
    InvalidOutput {
        /// The index of the command's log entry.
        index: LogIndex,
        /// The cause.
        error: EncodingError,
    },
}

/// Why a request had no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    /// The node could not reach a leader with a quorum before the timeout.
    #[error("no leader was reachable before the timeout; check that a quorum is running, and `Status::rejected_peers`")]
    Unavailable,
    /// Too many requests are pending.
    #[error("too many requests are pending; try again later")]
    Overloaded,
    /// This node's state machine did not finish a read before the timeout.
    #[error("the state machine was busy until the timeout; raise the timeout, or check `Status::stall`")]
    Busy,
    /// The encoded command exceeds [`MAX_COMMAND_BYTES`](crate::MAX_COMMAND_BYTES).
    #[error("the command is {bytes} bytes, but the limit is {limit}; split it into smaller commands")]
    TooLarge {
        /// The size of the encoded command in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u64,
    },
    /// The command cannot be encoded and decoded again.
    #[error("the command cannot be encoded: {0}")]
    Encoding(EncodingError),
    /// The command uses a field or a variant that the active version lacks, as described.
    #[error("the command is too new: {0}; propose it after all voters have been upgraded")]
    NeedsUpgrade(String),
    /// A version cannot be activated, or its activation has outlasted a command's timeout, as described.
    #[error("{0}")]
    Upgrade(String),
    /// The command was committed but skipped, because it does not belong to the active version.
    #[error("the active version cannot decode the command; run the same version on all nodes")]
    Skipped,
    /// The replicas' results differ, and no quorum agrees.
    #[error(
        "the replicas have diverged at or before index {index}, and no quorum agrees; restart all voters on their data \
         with the same deterministic state machine"
    )]
    Diverged {
        /// The log index at which the results were compared.
        index: LogIndex,
    },
    /// This node or too many others are low on disk space, or the last snapshot exceeds 1 GiB. Commands that
    /// [add no data](crate::StateMachine::adds_data) are still accepted.
    #[error("a disk is nearly full, or the state is over 1 GiB; free up disk space or remove data")]
    DiskFull,
    /// Under a Byzantine protocol, this node has not been added yet, or was removed.
    #[error("this node is not a voter; use another node")]
    NotAVoter,
    /// The leader changed during the last attempt before the timeout. Holds the new leader, if known.
    #[error("the leader has changed; try again")]
    NotLeader(Option<NodeId>),
    /// The membership change is invalid or unsafe, for this reason.
    #[error("{0}")]
    Membership(String),
    /// Leadership cannot be transferred to that node, for this reason.
    #[error("{0}")]
    Transfer(String),
    /// The cluster's protocol lacks the operation.
    #[error("{0}")]
    Unsupported(String),
    /// The backup was not written, for this reason.
    #[error("{0}")]
    Backup(String),
    /// The state could not be saved, for this reason. The node keeps its log, and tries again by itself. A Byzantine node
    /// also rejects other requests with it, until a [repair](crate::Handle::propose_repair).
    #[error("{0}")]
    Snapshot(String),
    /// The node did not apply the entry at this index before the timeout.
    #[error("the node did not apply entry {0} before the timeout; check `Status::stall`")]
    NotApplied(LogIndex),
    /// The node was not ready at the timeout, for this reason.
    #[error("the node is not ready: {0}")]
    NotReady(Stall),
    /// The node has stopped, for this reason.
    #[error("the node has stopped: {0}")]
    Stopped(StopReason),
}

/// Why the outcome of a request is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnknownOutcome {
    /// The request reached a log, or may have, but no result arrived before the timeout. A proposal states what it was
    /// waiting for, unless the node itself was too busy to tell.
    #[error("no result arrived before the timeout{}", waiting_hint(*.0))]
    TimedOut(Option<Stage>),
    /// The node stopped while the request was pending, for this reason.
    #[error("the node has stopped: {0}")]
    Stopped(StopReason),
}

fn waiting_hint(stage: Option<Stage>) -> String {
    stage.map(|stage| format!("; the request was waiting for {}", stage.awaited())).unwrap_or_default()
}
