//! The native executor: turns effects into writes, messages and records.
//!
//! It implements the contract of `core::protocol` without I/O. It takes inputs with a clock reading and returns an
//! [`Output`]. It holds messages until their write is durable, applies entries in order, and stops a node whose
//! invariant broke. It produces the same records as the simulator.
//!
//! This file handles inputs. Read `effects` next, then `output` and `state`.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_core::client::request::Bundle;
use quorumscope_core::edge;
use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::kv::KeyValue;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::{Effects, EffectsOf, Input, OperatorAnswer, Outcome, ReadRequest};
use quorumscope_core::protocols::raft::Log;
use quorumscope_core::record::{Body, DropReason, NodeState, NodeStatus, Progress, Record, Recordable, Role};
use quorumscope_core::snapshot::{Base, Snapshot, Taken};
use quorumscope_core::storage::{DiskImage, Format, Write};
use quorumscope_core::types::{Incarnation, LogIndex, Mono, NodeId, Now, RecordId, Span, Ticket, Time, Wall};

use crate::clock::Clock;
use crate::signatures::Keys;

mod effects;
mod output;
mod state;

use effects::names_edges;
pub use output::Report;
pub(crate) use output::{Outgoing, Output};
pub(crate) use state::State;

/// A frame of the relay holds this much of a log. The relay's clients may not fill a log beyond it, and observers of a
/// longer log see only its end.
const MAX_LOG_BYTES: u64 = 3 << 20;

/// What one entry weighs beside its payload.
const ENTRY_BYTES: u64 = 64;

/// A native node cannot measure its clock's drift, so it assumes the rate of global time.
const TRUE_RATE_PPM: u32 = 1_000_000;

/// One running node, without its surroundings.
#[derive(Debug)]
pub(crate) struct Executor<P: Recordable> {
    node: NodeId,
    incarnation: Incarnation,
    clock: Clock,
    protocol: P,
    effects: EffectsOf<P>,
    /// `None` under a protocol without signatures.
    keys: Option<Keys>,
    hard: P::Hard,
    log: Log,
    /// The newest snapshot, durable or being written.
    snapshot: Option<Arc<Snapshot>>,
    machine: Sessions<KeyValue>,
    applied: LogIndex,
    /// The last entry of the log at the start. No client of this process waits for the entries up to it. A Byzantine
    /// replica needs all results, so it has the empty log's base here.
    replayed: Base,
    /// The members as of `applied`.
    members: Membership,
    /// The machine's next expiry and its number of convictions, as the protocol last heard them.
    expiry: Option<Wall>,
    convictions: usize,
    /// The last write that began, and the last that is durable.
    begun: Option<Ticket>,
    durable: Option<Ticket>,
    /// Messages that wait for their write.
    waiting: VecDeque<(Ticket, Outgoing<P::Message>)>,
    /// The last recorded status.
    status: NodeStatus,
    /// Why the node has stopped.
    broken: Option<String>,
    /// `None` if its store was never formatted, or was lost.
    format: Option<Arc<Format>>,
    /// Reading of the machine's clock at the last step.
    real: Mono,
    /// How far the node's own clock was moved ahead of it, by hand.
    ahead: Span,
    /// Whether it makes records. They cost more than the protocol does.
    watched: bool,
    sequence: u64,
    pub(crate) output: Output<P>,
    /// The answer to the operator's last request.
    answered: Option<OperatorAnswer>,
    /// The part of the state that an edge needs; it is made in place, as long as nodes have no edges by hand.
    projected: Option<Input<P::Message>>,
    /// Whether any configuration named an edge. From then on entries carry tags.
    tags: bool,
}

impl<P: Recordable> Executor<P> {
    /// Starts a node from what its store holds.
    pub(crate) fn start(
        config: &P::Config,
        node: NodeId,
        image: &DiskImage<P::Hard>,
        seed: u64,
        clock: Clock,
        keys: Option<Keys>,
        watched: bool,
    ) -> Self {
        let (now, last) = (clock.now(), image.log.last().filter(|_| keys.is_none()));
        let mut executor = Self {
            node,
            incarnation: image.incarnation,
            clock,
            protocol: P::recover(config, node, image, seed, now),
            effects: Effects::new(),
            replayed: last.map_or_else(Base::default, |entry| Base { index: entry.index, term: entry.term }),
            keys,
            hard: image.hard.clone(),
            log: Log::after(image.base, &image.log),
            snapshot: image.snapshot.clone(),
            machine: Sessions::default(),
            applied: LogIndex::ZERO,
            members: image.first_members().cloned().unwrap_or_else(|| Membership::of(Vec::new())),
            expiry: None,
            convictions: 0,
            begun: None,
            durable: None,
            waiting: VecDeque::new(),
            status: NodeStatus::default(),
            broken: None,
            format: image.format.clone(),
            real: now.mono,
            ahead: Span(0),
            watched: false,
            // Numbers must rise beyond those of earlier starts: no node records one each microsecond.
            sequence: clock.global(now.mono).0,
            output: Output::default(),
            answered: None,
            projected: None,
            tags: image.snapshot.as_ref().is_some_and(|snapshot| !snapshot.meta.membership.edges.is_empty())
                || image.log.iter().any(|entry| names_edges(entry)),
        };
        executor.set_watched(watched);
        let (incarnation, mono) = (image.incarnation, now.mono);
        let body = Body::Started { incarnation, mono, rate_ppm: TRUE_RATE_PPM, new_disk: image.format.is_none() };
        let first = executor.record(None, body);
        if executor.snapshot.is_some() {
            executor.restore(first);
        }
        executor.record_status(first);
        executor
    }

    /// Counts the time of its records from this moment of unix time.
    pub(crate) fn set_epoch(&mut self, epoch_unix_us: u64) {
        self.clock = Clock::since_epoch(epoch_unix_us);
    }

    /// Starts or stops recording.
    pub(crate) fn set_watched(&mut self, watched: bool) {
        self.watched = watched;
        self.effects = if watched { Effects::listening() } else { Effects::new() };
    }

    /// When it wants to be woken, on the machine's clock.
    pub(crate) fn next_deadline(&self) -> Option<Mono> {
        self.deadline().map(|deadline| Mono(deadline.0.saturating_sub(self.ahead.0)))
    }

    /// The same on the node's own clock.
    fn deadline(&self) -> Option<Mono> {
        self.protocol.next_deadline().filter(|_| self.broken.is_none())
    }

    /// Why the node has stopped, if it has.
    pub(crate) fn broken(&self) -> Option<&str> {
        self.broken.as_deref()
    }

    /// A peer's message arrived; `id` names it.
    pub(crate) fn on_message(&mut self, from: NodeId, id: RecordId, message: P::Message) {
        let now = self.read_clock();
        let first = self.record(Some(id), Body::Delivered { message: id });
        let protocol = &self.protocol;
        if self.keys.as_mut().is_none_or(|keys| keys.hold(|claims| protocol.claims(from, &message, claims))) {
            return self.step(now, first, Input::Receive { from, message });
        }
        self.output.forged += 1;
        self.step(now, first, Input::Forged { from });
    }

    /// Signed requests arrived from a node, perhaps this one.
    pub(crate) fn on_bundles(&mut self, from: NodeId, bundles: Vec<Arc<Bundle>>) {
        let now = self.read_clock();
        let first = self.record_proposed(bundles.iter().flat_map(|bundle| bundle.proposals()));
        let protocol = &self.protocol;
        let list = |claims: &mut _| bundles.iter().for_each(|bundle| protocol.request_claims(bundle, claims));
        if from == self.node || self.keys.as_mut().is_some_and(|keys| keys.hold(list)) {
            return self.step(now, first, Input::Requests(bundles));
        }
        self.output.forged += 1;
        self.step(now, first, Input::Forged { from });
    }

    /// Commands of this node's own clients.
    pub(crate) fn on_proposals(&mut self, mut proposals: Vec<Proposal>) {
        let now = self.read_clock();
        let first = self.record_proposed(proposals.iter());
        if self.tags {
            proposals.iter_mut().for_each(edge::tagged::<KeyValue>);
        }
        self.step(now, first, Input::Propose(proposals));
    }

    /// Reads of this node's own clients.
    pub(crate) fn on_reads(&mut self, reads: Vec<ReadRequest>) {
        let (now, mut first) = (self.read_clock(), self.next_id());
        for read in &reads {
            first = self.record(None, Body::Proposed { client: read.client, number: read.number });
        }
        self.step(now, first, Input::Read(reads));
    }

    /// Returns the last of the records.
    fn record_proposed<'a>(&mut self, proposals: impl Iterator<Item = &'a Proposal>) -> RecordId {
        let none = self.next_id();
        proposals.fold(none, |_, Proposal { client, number, .. }| {
            self.record(None, Body::Proposed { client: *client, number: *number })
        })
    }

    /// A request of a client of the relay arrived; `id` names it.
    pub(crate) fn on_request(&mut self, id: RecordId, mut proposal: Proposal) {
        let now = self.read_clock();
        let delivered = self.record(Some(id), Body::Delivered { message: id });
        let (client, number) = (proposal.client, proposal.number);
        let first = self.record(Some(delivered), Body::Proposed { client, number });
        let entries = self.log.last_index().0 - self.log.base().index.0 + 1;
        let bytes = self.log.bytes() + entries * ENTRY_BYTES + proposal.payload.len() as u64;
        if bytes > MAX_LOG_BYTES {
            return self.answer(first, client, number, Outcome::Overloaded);
        }
        if self.tags {
            edge::tagged::<KeyValue>(&mut proposal);
        }
        self.step(now, first, Input::Propose(vec![proposal]));
    }

    /// A client's question beside the log arrived; `id` names it.
    pub(crate) fn on_question(&mut self, id: RecordId, request: ReadRequest) {
        let now = self.read_clock();
        let delivered = self.record(Some(id), Body::Delivered { message: id });
        let (client, number) = (request.client, request.number);
        let first = self.record(Some(delivered), Body::Proposed { client, number });
        self.step(now, first, Input::Read(vec![request]));
    }

    /// Handles a membership change. Returns `None` if the node is broken or has lost its store.
    pub(crate) fn on_change_asked(&mut self, change: MembershipChange) -> Option<OperatorAnswer> {
        let text = format!("{} is asked to change the members", self.node);
        self.answer_operator(text, Input::Reconfigure(Box::new(change)))
    }

    fn answer_operator(&mut self, text: String, asked: Input<P::Message>) -> Option<OperatorAnswer> {
        let now = self.read_clock();
        let first = self.record(None, Body::ConditionChanged { text });
        self.answered = None;
        self.step(now, first, asked);
        self.answered.take()
    }

    /// Records an event that is no input of the protocol.
    pub(crate) fn tell(&mut self, body: Body) {
        self.read_clock();
        self.record(None, body);
    }

    /// An answer stays in the process.
    pub(crate) fn on_answer_taken(&mut self, message: RecordId) {
        self.record(Some(message), Body::Delivered { message });
    }

    /// An answer for a client of the relay leaves the node.
    pub(crate) fn on_answer_sent(&mut self, message: RecordId) {
        self.record(Some(message), Body::Departed { message, arrives: None, duplicate: false });
    }

    /// The clock may have reached the deadline.
    pub(crate) fn on_wake(&mut self) {
        let now = self.read_clock();
        if self.deadline().is_some_and(|deadline| deadline <= now.mono) {
            let first = self.record(None, Body::DeadlineReached);
            self.step(now, first, Input::DeadlineReached);
        }
    }

    /// Fires the timer now, by advancing the node's clock to its deadline.
    pub(crate) fn on_timeout_asked(&mut self) {
        let now = self.read_clock();
        let Some(deadline) = self.deadline() else { return };
        self.protocol.clock_skipped(deadline - now.mono);
        let now = Now { mono: deadline.max(now.mono), ..now };
        self.ahead = now.mono - self.real;
        let moved = self.record(None, Body::ClockChanged { mono: now.mono, rate_ppm: TRUE_RATE_PPM });
        let first = self.record(Some(moved), Body::DeadlineReached);
        self.step(now, first, Input::DeadlineReached);
    }

    /// Handles a leadership transfer. Returns `None` if the node is broken or has lost its store.
    pub(crate) fn on_transfer_asked(&mut self, to: NodeId) -> Option<OperatorAnswer> {
        if self.status().role == Role::Leader {
            tracing::info!(peer = %to, "hands over");
        }
        let text = format!("{} is asked to hand leadership to {to}", self.node);
        self.answer_operator(text, Input::TransferLeadership { to })
    }

    /// The store holds this write and all before it.
    pub(crate) fn on_written(&mut self, ticket: Ticket) {
        let now = self.read_clock();
        self.durable = self.durable.max(Some(ticket));
        let first = self.record(None, Body::Written { ticket });
        while let Some((_, message)) = self.waiting.pop_front_if(|(after, _)| *after <= ticket) {
            self.depart(message, first);
        }
        self.step(now, first, Input::Written(ticket));
    }

    /// A snapshot of a state is made.
    pub(crate) fn on_snapshot_made(&mut self, taken: Taken) {
        let now = self.read_clock();
        let first = self.record(None, Body::SnapshotTaken { index: taken.index, bytes: taken.data.len() as u64 });
        self.step(now, first, Input::SnapshotTaken(Box::new(taken)));
    }

    /// Handles a snapshot request.
    pub(crate) fn on_snapshot_asked(&mut self) {
        let now = self.read_clock();
        let first = self.record(None, Body::SnapshotAsked);
        self.step(now, first, Input::TakeSnapshot);
    }

    /// A message did not reach its receiver.
    pub(crate) fn on_returned(&mut self, message: RecordId, reason: DropReason) {
        self.read_clock();
        self.record(Some(message), Body::Dropped { message, reason });
    }

    /// The node stops reacting, or goes on.
    pub(crate) fn on_paused(&mut self, paused: bool) {
        self.read_clock();
        self.record(None, if paused { Body::Paused } else { Body::Resumed });
    }

    /// The whole of the node as records, for those who missed some. `gap` says that records were lost.
    pub(crate) fn record_state(&mut self, gap: bool, paused: bool) {
        let mono = self.read_clock().mono;
        if gap {
            self.record(None, Body::Gap { missing: None });
        }
        let (base, status) = (self.shown_base(), self.protocol.node_status());
        // Observers take the state's log for durable, so the rest follows as a write.
        let writing = self.begun.filter(|_| self.begun > self.durable);
        let shown = self.log.iter().filter(|entry| entry.index > base.index).cloned();
        let (log, append): (Vec<_>, Vec<_>) =
            shown.partition(|entry| writing.is_none() || entry.index <= status.durable);
        let state = NodeState {
            incarnation: self.incarnation,
            up: self.broken.is_none(),
            status,
            hard: self.hard.clone().into(),
            log,
            base,
            snapshot: self.snapshot.as_ref().map(|snapshot| snapshot.meta.clone()),
            new_disk: self.format.is_none(),
        };
        let first = self.record(None, Body::NodeState(Box::new(state)));
        if let Some(ticket) = writing {
            let write =
                Write { ticket, hard: None, truncate: None, append: append.into(), snapshot: None, compact: None };
            self.record(Some(first), Body::WriteBegan(write));
        }
        self.record(Some(first), Body::ClockChanged { mono, rate_ppm: TRUE_RATE_PPM });
        if self.applied > LogIndex::ZERO {
            self.record_applied(first);
        }
        if paused {
            self.record(Some(first), Body::Paused);
        }
    }

    /// The entry after which the log fits into a frame.
    fn shown_base(&self) -> Base {
        let mut bytes = 0;
        let indexes = (self.log.base().index.0..=self.log.last_index().0).rev();
        let too_much = indexes.filter_map(|index| self.log.get(LogIndex(index))).find(|entry| {
            bytes += entry.payload.len() as u64 + ENTRY_BYTES;
            bytes > MAX_LOG_BYTES
        });
        too_much.map_or(self.log.base(), |entry| Base { index: entry.index, term: entry.term })
    }

    /// Its status now.
    pub(crate) fn status(&self) -> NodeStatus {
        self.protocol.node_status()
    }

    pub(crate) fn log(&self) -> &Log {
        &self.log
    }

    pub(crate) fn applied(&self) -> LogIndex {
        self.applied
    }

    pub(crate) fn values(&self) -> &KeyValue {
        self.machine.machine()
    }

    pub(crate) fn members(&self) -> &Membership {
        &self.members
    }

    pub(crate) fn snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.snapshot.as_ref()
    }

    /// What its store holds once all writes are durable.
    pub(crate) fn image(&self) -> DiskImage<P::Hard> {
        let (hard, log) = (self.hard.clone(), self.log.iter().cloned().collect());
        let (format, snapshot) = (self.format.clone(), self.snapshot.clone());
        DiskImage { format, incarnation: self.incarnation, hard, log, base: self.log.base(), snapshot }
    }

    /// The voter with most of a leader's log, which takes over when the leader stops.
    pub(crate) fn heir(&self) -> Option<NodeId> {
        let voters = &self.members.voters;
        let follows = |other: &&Progress| voters.contains(&other.node) && !other.probing && other.snapshot.is_none();
        // Only a leader knows how far the others are.
        self.status().progress.iter().filter(follows).max_by_key(|other| other.matched).map(|other| other.node)
    }

    /// What the node says of itself.
    pub(crate) fn report(&self) -> Report {
        Report {
            status: self.protocol.node_status(),
            log: self.log.iter().cloned().collect(),
            base: self.log.base(),
            state: (self.applied, self.machine.digest()),
            machine: self.machine.machine().clone(),
        }
    }

    /// The node's own estimate of the cluster's time at its last step.
    pub(crate) fn global_time(&self) -> Time {
        self.clock.global(self.real)
    }

    fn read_clock(&mut self) -> Now {
        let now = self.clock.now();
        self.real = self.real.max(now.mono);
        Now { mono: self.real + self.ahead, wall: now.wall }
    }

    fn next_id(&mut self) -> RecordId {
        self.sequence += 1;
        RecordId { origin: self.node, sequence: self.sequence }
    }

    fn record(&mut self, cause: Option<RecordId>, body: Body) -> RecordId {
        self.record_with(cause, |_| body)
    }

    /// Makes the body only if the node is watched.
    fn record_with(&mut self, cause: Option<RecordId>, body: impl FnOnce(&Self) -> Body) -> RecordId {
        let id = self.next_id();
        if self.watched {
            let (at, node, mono) = (self.clock.global(self.real), Some(self.node), self.real + self.ahead);
            let body = body(self);
            self.output.records.push(Record { id, cause, at, node, mono, body });
        }
        id
    }
}

#[cfg(test)]
#[path = "executor_tests.rs"]
mod tests;
