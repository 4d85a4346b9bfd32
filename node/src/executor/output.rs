//! The executor's output.
//!
//! A step yields records, writes, messages, and sometimes a state to snapshot. The node's owner can also request a
//! report.

use std::sync::Arc;

use quorumscope_core::entry::Entry;
use quorumscope_core::machine::kv::KeyValue;
use quorumscope_core::protocol::Protocol;
use quorumscope_core::record::{NodeStatus, Record};
use quorumscope_core::snapshot::Base;
use quorumscope_core::storage::Write;
use quorumscope_core::types::{Digest, LogIndex, Mono, NodeId, RecordId};
use quorumscope_core::wire::Answer;

use super::State;

/// What the event loop has to do after some steps. It drains the lists and keeps their memory.
#[derive(Debug)]
pub(crate) struct Output<P: Protocol> {
    pub(crate) records: Vec<Record>,
    pub(crate) writes: Vec<Write<P::Hard>>,
    pub(crate) messages: Vec<Outgoing<P::Message>>,
    pub(crate) answers: Vec<Answer>,
    /// States to make snapshots of, on another thread. `Executor::on_snapshot_made` takes the results.
    pub(crate) snapshots: Vec<State>,
    /// The number of messages with a bad signature.
    pub(crate) forged: u64,
    /// When the last application began and ended.
    pub(crate) applying: (Mono, Mono),
    /// When the state machine began and finished restoring a snapshot.
    pub(crate) restoring: Option<(Mono, Mono)>,
}

impl<P: Protocol> Default for Output<P> {
    fn default() -> Self {
        Self {
            records: Vec::new(),
            writes: Vec::new(),
            messages: Vec::new(),
            answers: Vec::new(),
            snapshots: Vec::new(),
            forged: 0,
            applying: (Mono(0), Mono(0)),
            restoring: None,
        }
    }
}

/// A message for a peer.
#[derive(Debug)]
pub(crate) struct Outgoing<M> {
    pub(crate) to: NodeId,
    /// The record that sent it.
    pub(crate) id: RecordId,
    /// The first record of the step that sent it.
    pub(crate) cause: RecordId,
    pub(crate) message: M,
}

/// What a node says of itself to its owner, for comparison with what is shown.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// What an observer may know.
    pub status: NodeStatus,
    /// Its log.
    pub log: Vec<Arc<Entry>>,
    /// What its log goes on after: a snapshot has taken the place of the rest.
    pub base: Base,
    /// The applied index and the digest of its state machine.
    pub state: (LogIndex, Digest),
    /// Its state machine.
    pub machine: KeyValue,
}
