//! What must the owner do after a step?

use super::Frozen;
use crate::protocol::{OperatorAnswer, Protocol};
use crate::storage::Write;
use crate::types::{NodeId, RecordId};
use crate::wire::Answer;

/// The work that steps have left. The owner drains the lists, so that they keep their memory.
#[derive(Debug)]
pub struct Outbox<P: Protocol, M> {
    /// Store these in order, and report the last by [`Input::Written`](crate::protocol::Input::Written).
    pub writes: Vec<Write<P::Hard>>,
    /// Send these. The store holds what they promise.
    pub messages: Vec<Outgoing<P::Message>>,
    /// Answers for clients.
    pub answers: Vec<Answer>,
    /// Answers to membership changes and leadership transfers.
    pub operator: Vec<OperatorAnswer>,
    /// Make these snapshots, and report each by [`Input::SnapshotTaken`](crate::protocol::Input::SnapshotTaken).
    pub snapshots: Vec<Frozen<M>>,
}

impl<P: Protocol, M> Default for Outbox<P, M> {
    fn default() -> Self {
        Self { writes: vec![], messages: vec![], answers: vec![], operator: vec![], snapshots: vec![] }
    }
}

/// A message for a peer.
#[derive(Debug)]
pub struct Outgoing<M> {
    /// The receiver.
    pub to: NodeId,
    /// The record that sent it, if the hook makes records.
    pub id: RecordId,
    /// The first record of the step that sent it.
    pub cause: RecordId,
    /// The message.
    pub message: M,
}
