//! The state of a cluster at one instant, for display.
//!
//! A view is the fold of records up to a cursor, and of nothing else: a simulation, a live cluster and a trace file
//! give the same view for the same records. It contains no layout. Read `timeline` next, for seek and step back.

use litemap::LiteMap;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use quorumscope_core::entry::Entry;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::record::{AnyHard, AnyMessage, Endpoint, Fate, NodeStatus, Verdict};
use quorumscope_core::replica::epoch::EpochProof;
use quorumscope_core::replica::evidence::Conviction;
use quorumscope_core::snapshot::{Base, SnapshotMeta};
use quorumscope_core::storage::Write;
use quorumscope_core::types::{
    ClientId, Incarnation, LogIndex, Mono, NodeId, RecordId, RequestNumber, Term, Ticket, Time,
};

/// Everything that can be known at the cursor.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct View {
    /// The time of the last folded record.
    pub at: Time,
    /// The last folded record.
    pub last: Option<RecordId>,
    /// The protocol's name.
    pub protocol: String,
    /// The name of the scenario or cluster.
    pub name: String,
    /// The initial voters, or the current ones if voters change by epochs; empty if the records do not say.
    pub voters: Vec<NodeId>,
    /// The newest epoch that an honest node has begun, if the protocol has epochs.
    pub epoch: u64,
    /// The nodes.
    pub nodes: LiteMap<NodeId, NodeView>,
    /// The clients.
    pub clients: LiteMap<ClientId, ClientView>,
    /// Messages that left and have not arrived, by the record that sent them and the copy's number (0 the first).
    pub messages: LiteMap<(RecordId, u32), MessageView>,
    /// Links that are cut, each in one direction.
    pub cut: BTreeSet<(Endpoint, Endpoint)>,
    /// The nodes that the cluster has convicted, as reported by the first honest node to apply each conviction.
    pub convicted: LiteMap<NodeId, ConvictedView>,
    /// The oracle's commits: index to term.
    pub decided: LiteMap<LogIndex, Term>,
    /// Properties that were broken so far.
    pub violations: Vec<Violation>,
    /// How many records are missing before the cursor. A gap of unknown size counts as one.
    pub gaps: u64,
    /// Whether the run has ended.
    pub ended: bool,
}

/// The conviction of a Byzantine node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConvictedView {
    /// The verdict.
    pub conviction: Conviction,
    /// When a node applied it first.
    pub at: Time,
    /// The first node to apply it.
    pub by: NodeId,
}

/// Whether a node reacts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Liveness {
    /// Not started yet.
    #[default]
    Down,
    /// Runs.
    Up,
    /// Paused: holds its memory, does not react.
    Paused,
    /// Crashed.
    Crashed,
    /// Stopped by itself: an invariant of its own does not hold.
    Broken,
}

/// One node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeView {
    /// Whether it reacts.
    pub liveness: Liveness,
    /// Whether it is Byzantine. If so, its reported state means nothing.
    pub lies: bool,
    /// How often it has started.
    pub incarnation: Incarnation,
    /// Whether its disk is new: never formatted, or the replacement of a lost one.
    pub new_disk: bool,
    /// Its clock: reading `mono` at global time `at`, and its rate in parts per million.
    pub clock: ClockView,
    /// Role, term, commit index, timer, votes, progress. Empty while it is down.
    pub status: NodeStatus,
    /// The last entry that was compacted away: `log` goes on after it.
    pub base: Base,
    /// Its volatile log, or the durable one while it is down.
    pub log: Vec<Arc<Entry>>,
    /// The metadata of its newest snapshot, durable or not.
    pub snapshot: Option<SnapshotMeta>,
    /// The base of the log on its disk.
    pub stored_base: Base,
    /// The log on its disk; it differs from `log` while a truncation or a snapshot is being written.
    pub stored: Vec<Arc<Entry>>,
    /// The metadata of the snapshot on its disk.
    pub stored_snapshot: Option<SnapshotMeta>,
    /// Its hard state, durable or not; `None` before the first write.
    pub hard: Option<AnyHard>,
    /// The durable hard state.
    pub durable_hard: Option<AnyHard>,
    /// How many entries of the log are durable.
    pub durable: LogIndex,
    /// Writes that began and are not durable.
    pub writing: VecDeque<Write<AnyHard>>,
    /// The time since which no pending write has completed; `None` if none is pending.
    pub writing_since: Option<Time>,
    /// Messages that wait for a write, by the record that sent them.
    pub waiting: LiteMap<RecordId, WaitingMessage>,
    /// The applied index and the digest of its state machine.
    pub state: Option<(LogIndex, quorumscope_core::types::Digest)>,
}

impl NodeView {
    /// The entry at `index` of its log; `None` if it was compacted or is beyond the end.
    #[must_use]
    pub fn entry(&self, index: LogIndex) -> Option<&Arc<Entry>> {
        let position = index.0.checked_sub(self.base.index.0)?.checked_sub(1)?;
        self.log.get(usize::try_from(position).ok()?)
    }

    /// The proofs that led to its epoch, in order; empty if the protocol has no epochs.
    pub(crate) fn links(&self) -> &[Arc<EpochProof>] {
        self.hard.as_ref().and_then(AnyHard::epoch).map_or(&[], |epoch| &epoch.proofs)
    }

    /// Its epoch; while it is down, the one that it will restart in.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.links().len() as u64
    }

    /// The term at `index` of its log; known for the last entry that was compacted away.
    #[must_use]
    pub fn term_at(&self, index: LogIndex) -> Option<Term> {
        if index == self.base.index && index > LogIndex::ZERO {
            return Some(self.base.term);
        }
        self.entry(index).map(|entry| entry.term)
    }

    /// Index of the last entry of its log.
    #[must_use]
    pub fn last_index(&self) -> LogIndex {
        LogIndex(self.base.index.0 + self.log.len() as u64)
    }
}

/// How a node's clock relates to global time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockView {
    /// Global time of the reading.
    pub at: Time,
    /// The reading.
    pub mono: Mono,
    /// Parts per million of global time.
    pub rate_ppm: u32,
}

/// A message that its sender holds back until a write is durable.
#[derive(Clone, Debug, PartialEq)]
pub struct WaitingMessage {
    /// The receiver.
    pub to: NodeId,
    /// The message.
    pub message: AnyMessage,
    /// The write that it waits for.
    pub after: Option<Ticket>,
}

/// A message on its way.
#[derive(Clone, Debug, PartialEq)]
pub struct MessageView {
    /// The sender.
    pub from: Endpoint,
    /// The receiver.
    pub to: Endpoint,
    /// The payload.
    pub content: Content,
    /// When it left.
    pub departed: Time,
    /// The arrival time, if known.
    pub arrives: Option<Time>,
    /// Whether it was stopped by hand.
    pub held: bool,
}

/// The payload of a message in flight.
#[derive(Clone, Debug, PartialEq)]
pub enum Content {
    /// Between nodes.
    Peer(AnyMessage),
    /// From a client.
    Request {
        /// The client's number.
        number: RequestNumber,
        /// The operation as text.
        operation: String,
    },
    /// To a client.
    Answer {
        /// The client's number.
        number: RequestNumber,
        /// The outcome.
        outcome: Outcome,
    },
}

/// One client.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClientView {
    /// Its operations, oldest first.
    pub operations: Vec<OperationView>,
}

/// One operation of a client.
#[derive(Clone, Debug, PartialEq)]
pub struct OperationView {
    /// The client's number.
    pub number: RequestNumber,
    /// The operation as text.
    pub operation: String,
    /// When it was first sent.
    pub asked: Time,
    /// How often it was sent.
    pub attempts: u32,
    /// The node it was last sent to.
    pub to: NodeId,
    /// The newest signed reply of each replica.
    pub heard: Vec<Heard>,
    /// When the client accepted an outcome, and which; `None` while it waits.
    pub told: Option<(Time, Verdict, String)>,
    /// The outcome, if it was answered early.
    pub early: Option<Fate>,
}

/// One replica's reply to a client. It proves nothing until enough replies match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heard {
    /// The replica.
    pub by: NodeId,
    /// The result as text.
    pub result: String,
    /// How many matching replies the client had by then, including this one.
    pub equal: u32,
    /// How many matching replies the client needs.
    pub needed: u32,
}

/// A broken property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The time of the violation.
    pub at: Time,
    /// The node, if the violation is at one.
    pub node: Option<NodeId>,
    /// The property's name.
    pub property: String,
    /// A description of the violation.
    pub detail: String,
}
