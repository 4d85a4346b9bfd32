//! The I/O that a durable executor hands to its caller.

use std::sync::Arc;

use quorumscope_base::protocol::{OperatorResponse, Outcome, Protocol};
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::storage::Write;
use quorumscope_base::types::{ClientId, NodeId, RecordId, RequestNumber, WriteId};
use serde::{Deserialize, Serialize};

use super::FrozenState;

/// The pending work from earlier steps. Drain the vectors rather than replacing them, so that they keep their capacity.
#[derive(Clone, Debug)]
pub struct Outbox<P: Protocol, M> {
    /// Writes to persist in order. Report the last one with
    /// [`Input::Written`](quorumscope_base::protocol::Input::Written).
    pub writes: Vec<Write<P::Hard>>,
    /// Messages to send. The writes that they depend on are already durable.
    pub messages: Vec<Outgoing<P::Message>>,
    /// Responses to clients.
    pub responses: Vec<ClientResponse>,
    /// Responses to membership changes and leadership transfers.
    pub operator: Vec<OperatorResponse>,
    /// Snapshots to build. Report each one with
    /// [`Input::SnapshotTaken`](quorumscope_base::protocol::Input::SnapshotTaken).
    pub snapshots: Vec<FrozenState<M>>,
    /// A Byzantine replica's checkpoints to build in memory, each with whether it
    /// [is final](quorumscope_base::protocol::Effect::Checkpoint). Report them like `snapshots`.
    pub checkpoints: Vec<(FrozenState<M>, bool)>,
    /// Snapshots whose files to prepare. Report each one with
    /// [`Input::Staged`](quorumscope_base::protocol::Input::Staged).
    pub staging: Vec<Arc<Snapshot>>,
}

impl<P: Protocol, M> Default for Outbox<P, M> {
    fn default() -> Self {
        Self {
            writes: vec![],
            messages: vec![],
            responses: vec![],
            operator: vec![],
            snapshots: vec![],
            checkpoints: vec![],
            staging: vec![],
        }
    }
}

/// A message for a peer.
#[derive(Clone, Debug)]
pub struct Outgoing<M> {
    /// The receiver.
    pub to: NodeId,
    /// The record that sent the message, if the hook creates records.
    pub id: RecordId,
    /// The first record of the step that sent the message.
    pub cause: RecordId,
    /// The write that must be durable before the message is sent.
    pub after: Option<WriteId>,
    /// The message.
    pub message: M,
}

/// A node's response to a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientResponse {
    /// The responding node.
    pub from: NodeId,
    /// The receiving client.
    pub client: ClientId,
    /// The client's request number.
    pub number: RequestNumber,
    /// The id of the record that sent the response, which also identifies the response.
    pub id: RecordId,
    /// The outcome of the request.
    pub outcome: Outcome,
}
