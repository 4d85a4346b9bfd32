//! The operations that a client takes, and the actions that it returns.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::client::request::Bundle;

use crate::crypto::Signer;
use crate::entry::{DurabilityClass, Proposal};
use crate::machine::kv::{CommandResult, Operation};
use crate::protocol::{ReadConsistency, ReadRequest};
use crate::record::{ClientOperation, OperationResult, Verdict};
use crate::types::{ClientId, LogIndex, NodeId, RequestNumber, Term};

/// An operation for a client to send.
#[derive(Clone, Debug)]
pub struct Submission<T> {
    /// The encoded command or query.
    pub command: Bytes,
    /// The operation for the records. The client fills in the consistency of a read.
    pub operation: ClientOperation,
    /// The consistency of a read without a log entry, or `None` for a command. Byzantine protocols take only commands.
    pub consistency: Option<ReadConsistency>,
    /// Determines whether a command may be acknowledged before a quorum has it.
    pub class: DurabilityClass,
    /// The node to try first, or `None` for the presumed leader.
    pub to: Option<NodeId>,
    /// The caller's data, which the operation's [`Completion`] returns.
    pub tag: T,
}

impl<T> Submission<T> {
    /// A key-value operation that goes through the log and is never acknowledged early.
    pub fn new(operation: &Operation, to: Option<NodeId>, tag: T) -> Self {
        Self {
            command: operation.encode(),
            operation: operation.clone().into(),
            consistency: None,
            class: DurabilityClass::Critical,
            to,
            tag,
        }
    }
}

/// An action that the client's caller must perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientAction<T> {
    /// Send a request. Under a Byzantine protocol, the caller must [`sign`] it.
    Send {
        /// The nodes that each get a copy.
        recipients: Vec<NodeId>,
        /// The operation for the records.
        operation: Arc<ClientOperation>,
        /// The attempt number, starting at 1.
        attempt: u32,
        /// The request, which is the same in every attempt.
        request: RequestKind,
    },
    /// Report a voter's validly signed reply. It may arrive after the request has completed.
    ReportReply {
        /// The request number.
        number: RequestNumber,
        /// The voter.
        by: NodeId,
        /// The reply's result.
        result: OperationResult,
        /// The number of matching replies so far, including this one.
        equal: u32,
        /// The number required: f+1.
        needed: u32,
    },
    /// Report the early acknowledgement of a relaxed command. The client stops retrying it, so it may never complete.
    ReportEarlyAck {
        /// The request number.
        number: RequestNumber,
        /// The index of the command's entry.
        index: LogIndex,
        /// The term of the command's entry.
        term: Term,
    },
    /// Report the final outcome of a request.
    Complete(Completion<T>),
}

/// The final outcome of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completion<T> {
    /// The client ID in the request.
    pub client: ClientId,
    /// The request number.
    pub number: RequestNumber,
    /// The submission's tag, or `None` for a request that opens or closes a session.
    pub tag: Option<T>,
    /// The log index at which the request was applied or read, if the client knows of one.
    pub index: Option<LogIndex>,
    /// The state machine's response, if any.
    pub response: Option<CommandResult>,
    /// Whether the request succeeded, failed, or has an unknown outcome.
    pub verdict: Verdict,
    /// The result for the records.
    pub result: OperationResult,
}

/// The kind and content of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// A command, which is replicated through the log.
    Propose(Proposal),
    /// A read, which needs no log entry.
    Read(ReadRequest),
}

impl RequestKind {
    /// The client ID.
    #[must_use]
    pub fn client(&self) -> ClientId {
        match self {
            Self::Propose(proposal) => proposal.client,
            Self::Read(read) => read.client,
        }
    }

    /// The request number.
    #[must_use]
    pub fn number(&self) -> RequestNumber {
        match self {
            Self::Propose(proposal) => proposal.number,
            Self::Read(read) => read.number,
        }
    }

    /// The consistency of a read, or `None` for a command.
    #[must_use]
    pub fn consistency(&self) -> Option<ReadConsistency> {
        match self {
            Self::Propose(_) => None,
            Self::Read(read) => Some(read.consistency),
        }
    }
}

/// Signs one command with the client's key, for the Byzantine cluster with the ID `cluster`.
#[must_use]
pub fn sign(proposal: Proposal, cluster: u64, signer: &dyn Signer) -> Arc<Bundle> {
    Arc::new(Bundle::signed(cluster, core::iter::once(proposal).collect(), signer))
}
