//! An executor for live nodes that publishes the same records as the simulator.
//!
//! [`RecordingExecutor`] wraps a [`DurableExecutor`]. It records each input, verifies its signatures, and
//! steps the node. The caller supplies the [`Clock`] and the keys. This file records inputs, and `recorder` records
//! effects.

mod batch;
mod recorder;
#[cfg(test)]
mod tests;

use std::ops::Deref;
use std::sync::Arc;

use recorder::has_edges;
pub use recorder::{LiveApplier, Recorder};

use super::{DurableExecutor, LogApplier, Outbox, StopReason};
use crate::client::request::Bundle;
use crate::crypto::{SignatureCache, SignatureCheck, Verifier};
use crate::entry::{Entries, Entry, Proposal};
use crate::machine::kv::KeyValue;
use crate::machine::session::Sessions;
use crate::membership::MembershipChange;
use crate::protocol::{Input, OperatorResponse, Outcome, ReadRequest};
use crate::record::{Body, ConditionKind, DropReason, NodeState, NodeStatus, Progress, Recordable, StatusTracker};
use crate::snapshot::{LogBase, TakenSnapshot};
use crate::storage::{DiskImage, Write};
use crate::types::{
    ClientId, Digest, LogIndex, MonoTime, NodeId, Now, RecordId, RequestNumber, Time, TimeDelta, WriteId,
};

/// The maximum log size that fits in one relay frame. Requests from the relay's clients are rejected beyond this size.
const MAX_LOG_BYTES: u64 = 3 << 20;

/// A restated log has only this many bytes of committed entries. A viewer that has missed nothing keeps the older ones.
const MAX_RESTATED_BYTES: u64 = 32 << 10;

/// The size of one entry without its payload.
const ENTRY_OVERHEAD_BYTES: u64 = 64;

/// A live node cannot measure its clock's drift, so it assumes the rate of global time.
const TRUE_RATE_PPM: u32 = 1_000_000;

/// The size of the cache of verified signatures. Proposals and certificates repeat the same signatures.
const SIGNATURE_CACHE_SIZE: usize = 1_024;

/// After a restart, a Byzantine replica caches the replies to this many of its last entries. Its log may be as large as
/// its state, and the results of all entries much larger. An earlier request is ordered again if its client retries.
const REPLAYED_REPLIES: usize = 1_024;

type KeyValueSessions = Sessions<KeyValue>;

/// The clocks of a live node.
pub trait Clock {
    /// Reads the monotonic and wall clocks for one step.
    fn now(&self) -> Now;

    /// Estimates the cluster's global time at the monotonic reading `mono`. The estimate never decreases.
    fn global(&self, mono: MonoTime) -> Time;
}

/// A node that publishes records. It dereferences to its [`DurableExecutor`] for read-only access.
#[derive(Debug)]
pub struct RecordingExecutor<P: Recordable, C, M = KeyValueSessions> {
    node: DurableExecutor<P, M, Recorder<C>>,
    /// `None` if the protocol does not use signatures.
    verifier: Option<Arc<dyn Verifier>>,
    signature_cache: SignatureCache,
    claims: Vec<SignatureCheck>,
    forged_count: u64,
    status_tracker: StatusTracker,
}

/// A copy of a node's state, for comparison with its records.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeReport {
    /// The node's status.
    pub status: NodeStatus,
    /// The node's log.
    pub log: Vec<Arc<Entry>>,
    /// The last entry that a snapshot has replaced.
    pub base: LogBase,
    /// The applied index and the state machine's digest.
    pub state: (LogIndex, Digest),
    /// The key-value store.
    pub machine: KeyValue,
}

impl<P: Recordable, C, M> Deref for RecordingExecutor<P, C, M> {
    type Target = DurableExecutor<P, M, Recorder<C>>;

    fn deref(&self) -> &Self::Target {
        &self.node
    }
}

impl<P: Recordable, C: Clock> RecordingExecutor<P, C> {
    /// The key-value store.
    pub fn values(&self) -> &KeyValue {
        self.machine().machine()
    }

    /// Returns a copy of the node's state.
    pub fn report(&self) -> NodeReport {
        NodeReport {
            status: self.status(),
            log: self.log().shared(),
            base: self.log().base(),
            state: (self.applied(), self.machine().digest()),
            machine: self.values().clone(),
        }
    }
}

impl<P: Recordable, C: Clock, M: LogApplier> RecordingExecutor<P, C, M> {
    /// Starts a node from its store and the state machine that precedes the first entry. Byzantine protocols require
    /// `verifier`. The node creates records only if `is_recording` is set.
    pub fn start(
        config: &P::Config,
        id: NodeId,
        (image, machine): (&DiskImage<P::Hard>, M),
        seed: u64,
        clock: C,
        verifier: Option<Arc<dyn Verifier>>,
        is_recording: bool,
    ) -> Self {
        let cached_replies = if verifier.is_some() { REPLAYED_REPLIES } else { 0 };
        let now = clock.now();
        let last_uncached = image.log.iter().nth_back(cached_replies);
        let snapshot_has_edges =
            image.snapshot.as_ref().is_some_and(|snapshot| !snapshot.meta.membership.edges.is_empty());
        let mut recorder = Recorder {
            records: Vec::new(),
            applying: (MonoTime(0), MonoTime(0)),
            restoring: None,
            node: id,
            // Record ids must exceed those of earlier incarnations. A node creates less than one record per
            // microsecond.
            sequence: clock.global(now.mono).0,
            clock,
            last_reading: now.mono,
            clock_offset: TimeDelta(0),
            is_recording,
            cause: None,
            applier: LiveApplier {
                last_replayed: last_uncached
                    .map_or(LogBase::NONE, |entry| LogBase { index: entry.index, term: entry.term }),
            },
            tags_proposals: snapshot_has_edges || image.log.iter().any(|entry| has_edges(entry.borrowed())),
        };

        let incarnation = image.incarnation;
        let mono = now.mono;
        let body = Body::Started { incarnation, mono, rate_ppm: TRUE_RATE_PPM, new_disk: image.format.is_none() };
        recorder.cause = Some(recorder.record(None, body));

        let node = DurableExecutor::recover(config, id, image, machine, recorder, seed, now);
        let signature_cache = SignatureCache::new(SIGNATURE_CACHE_SIZE);
        let mut node = Self {
            node,
            verifier,
            signature_cache,
            claims: Vec::new(),
            forged_count: 0,
            status_tracker: StatusTracker::default(),
        };
        node.set_recording(is_recording);
        node.record_status();
        node
    }

    /// The pending work for the caller.
    pub fn outbox(&mut self) -> &mut Outbox<P, M> {
        &mut self.node.outbox
    }

    /// The recorder, from which the caller takes records and timings.
    pub fn recorder(&mut self) -> &mut Recorder<C> {
        &mut self.node.hook
    }

    /// Replaces the clock with one that has a different epoch. Both must have the same monotonic readings.
    pub fn set_clock(&mut self, clock: C) {
        self.node.hook.clock = clock;
    }

    /// Replaces the keys with which signatures are verified. `verifier` must accept all signatures that the old ones
    /// did.
    pub fn set_verifier(&mut self, verifier: Arc<dyn Verifier>) {
        self.verifier = Some(verifier);
    }

    /// Starts or stops recording.
    pub fn set_recording(&mut self, is_recording: bool) {
        self.node.hook.is_recording = is_recording;
        self.node.set_listening(is_recording);
    }

    /// The time at which to call [`Self::on_wake`], on the caller's clock.
    pub fn next_wake(&self) -> Option<MonoTime> {
        self.next_deadline().map(|deadline| MonoTime(deadline.0.saturating_sub(self.hook.clock_offset.0)))
    }

    /// Handles a message from a peer. `id` is the record that sent it.
    pub fn on_message(&mut self, from: NodeId, id: RecordId, message: P::Message) {
        let now = self.begin_step(Some(id), Body::Delivered { message: id });
        if self.verifier.is_none() || self.verify_signatures(|protocol, claims| protocol.claims(from, &message, claims))
        {
            return self.step(now, Input::Receive { from, message });
        }
        self.forged_count += 1;
        self.step(now, Input::Forged { from });
    }

    /// Handles a signed bundle of requests from a node, which may be this node.
    pub fn on_bundle(&mut self, from: NodeId, bundle: Arc<Bundle>) {
        let now =
            self.begin_step_with_requests(bundle.proposals().iter().map(|proposal| (proposal.client, proposal.number)));
        if from == self.hook.node || self.verify_signatures(|protocol, claims| protocol.request_claims(&bundle, claims))
        {
            return self.step(now, Input::Requests(vec![bundle]));
        }
        self.forged_count += 1;
        self.step(now, Input::Forged { from });
    }

    /// Handles commands from this node's own clients.
    pub fn on_proposals(&mut self, proposals: Vec<Proposal>) {
        let now = self.begin_step_with_requests(proposals.iter().map(|proposal| (proposal.client, proposal.number)));
        self.propose(now, proposals);
    }

    /// Handles reads from this node's own clients.
    pub fn on_reads(&mut self, reads: Vec<ReadRequest>) {
        let now = self.begin_step_with_requests(reads.iter().map(|read| (read.client, read.number)));
        self.step(now, Input::Read(reads));
    }

    /// Handles a client command that arrived through the relay. `id` is the record that sent it.
    pub fn on_request(&mut self, id: RecordId, proposal: Proposal) {
        let client = proposal.client;
        let number = proposal.number;
        let now = self.begin_relayed_step(id, client, number);

        let log = self.log();
        let is_full = |after: LogIndex, bytes: u64| {
            let entries = log.last_index().0.saturating_sub(after.0) + 1;
            bytes + entries * ENTRY_OVERHEAD_BYTES + proposal.payload.len() as u64 > MAX_LOG_BYTES
        };
        // Entries retained for a lagging peer do not count. Only a snapshot drops them, and that needs new entries.
        let snapshot_index = self.snapshot().map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index);
        if is_full(log.base().index, log.bytes()) && is_full(snapshot_index, log.bytes_after(snapshot_index)) {
            return self.node.act(|_, effects| effects.respond(client, number, Outcome::Overloaded));
        }
        self.propose(now, vec![proposal]);
    }

    /// Handles a client's signed requests that arrived through the relay. `id` is the record that sent them. Requests
    /// with an invalid signature are counted and dropped.
    pub fn on_signed_request(&mut self, id: RecordId, bundle: Arc<Bundle>) {
        let number = bundle.proposals().first().map_or(RequestNumber(0), |proposal| proposal.number);
        let now = self.begin_relayed_step(id, bundle.client(), number);
        if self.verify_signatures(|protocol, claims| protocol.request_claims(&bundle, claims)) {
            self.step(now, Input::Requests(vec![bundle]));
        } else {
            self.forged_count += 1;
        }
    }

    /// Handles a client read that arrived through the relay. `id` is the record that sent it.
    pub fn on_client_read(&mut self, id: RecordId, request: ReadRequest) {
        let now = self.begin_relayed_step(id, request.client, request.number);
        self.step(now, Input::Read(vec![request]));
    }

    /// Handles a membership change. Returns `None` if the node has halted or has lost its store.
    pub fn on_change_request(&mut self, change: MembershipChange) -> Option<OperatorResponse> {
        let text = format!("{} is asked to change the membership", self.hook.node);
        self.step_operator(ConditionKind::of_change(&change), text, Input::Reconfigure(Box::new(change)))
    }

    /// Handles a leadership transfer. Returns `None` if the node has halted or has lost its store.
    pub fn on_transfer_request(&mut self, to: NodeId) -> Option<OperatorResponse> {
        let text = format!("{} is asked to transfer leadership to {to}", self.hook.node);
        self.step_operator(ConditionKind::Transfer, text, Input::TransferLeadership { to })
    }

    /// Fires the node's timer if its deadline has passed, or if a jump of the wall clock has made it outdated. Returns
    /// whether it did. Call this at [`Self::next_wake`], and every few seconds.
    pub fn on_wake(&mut self) -> bool {
        let now = self.node.hook.read_clock();
        let has_passed = self.next_deadline().is_some_and(|deadline| deadline <= now.mono);
        if !has_passed && !self.is_deadline_outdated(now) {
            return false;
        }
        self.record_cause(None, Body::DeadlineReached);
        self.step(now, Input::DeadlineReached);
        true
    }

    /// Fires the timer now, by advancing the node's clock to its deadline.
    pub fn on_timeout_request(&mut self) {
        let now = self.node.hook.read_clock();
        let Some(deadline) = self.next_deadline() else { return };
        self.node.act(|protocol, _| protocol.clock_skipped(deadline - now.mono));
        let now = Now { mono: deadline.max(now.mono), ..now };
        self.node.hook.clock_offset = now.mono - self.hook.last_reading;
        let clock_change = self.node.hook.record(None, Body::ClockChanged { mono: now.mono, rate_ppm: TRUE_RATE_PPM });
        self.record_cause(Some(clock_change), Body::DeadlineReached);
        self.step(now, Input::DeadlineReached);
    }

    /// Reports that this write and all earlier writes are durable.
    pub fn on_written(&mut self, write_id: WriteId) {
        let now = self.begin_step(None, Body::Written { write_id });
        self.step(now, Input::Written(write_id));
    }

    /// Reports that the caller has finished building a snapshot.
    pub fn on_snapshot_made(&mut self, snapshot: TakenSnapshot) {
        let now =
            self.begin_step(None, Body::SnapshotTaken { index: snapshot.index, bytes: snapshot.data.len() as u64 });
        self.step(now, Input::SnapshotTaken(Box::new(snapshot)));
    }

    /// Reports that the caller has prepared the file of the snapshot at `index`, or that it did not fit.
    pub fn on_snapshot_staged(&mut self, index: LogIndex, fits: bool) {
        let now = self.node.hook.read_clock();
        self.node.hook.cause = None;
        self.step(now, Input::Staged { index, fits });
    }

    /// Handles a snapshot request.
    pub fn on_snapshot_request(&mut self) {
        let now = self.begin_step(None, Body::SnapshotRequested);
        self.step(now, Input::TakeSnapshot);
    }

    /// Captures the state again, because the caller could not store the last snapshot.
    pub fn retry_snapshot(&mut self) {
        let applied = self.applied();
        self.node.act(|_, effects| effects.snapshot(applied));
    }

    /// Changes a setting of the protocol that needs no step.
    pub fn configure(&mut self, change: impl FnOnce(&mut P)) {
        self.node.act(|protocol, _| change(protocol));
    }

    /// See [`DurableExecutor::set_backlog_limit`].
    pub fn set_backlog_limit(&mut self, bytes: u64) {
        self.node.set_backlog_limit(bytes);
    }

    /// Records and queues a message that the protocol did not produce: a keep-alive, or a Byzantine replica's lie.
    pub fn inject_message(&mut self, to: NodeId, message: P::Message) {
        self.node.hook.read_clock();
        self.node.act(|_, effects| effects.send(to, message, None));
    }

    /// Records and queues a response that the protocol did not produce, on behalf of a Byzantine replica.
    pub fn inject_response(&mut self, client: ClientId, number: RequestNumber, outcome: Outcome) {
        self.node.act(|_, effects| effects.respond(client, number, outcome));
    }

    /// Records an event that is not a protocol input.
    pub fn record(&mut self, body: Body) {
        self.begin_step(None, body);
    }

    /// Records the delivery of a response to a client in this process.
    pub fn on_response_delivered(&mut self, message: RecordId) {
        self.node.hook.record(Some(message), Body::Delivered { message });
    }

    /// Records that a response was sent to a client through the relay.
    pub fn on_response_sent(&mut self, message: RecordId) {
        self.node.hook.record(Some(message), Body::Departed { message, arrives: None, duplicate: false });
    }

    /// Records that a message was dropped before it reached its receiver.
    pub fn on_undelivered(&mut self, message: RecordId, reason: DropReason) {
        self.begin_step(Some(message), Body::Dropped { message, reason });
    }

    /// Stops the node because of a fault in its environment.
    pub fn halt(&mut self, reason: StopReason) {
        self.node.hook.cause = None;
        self.node.halt(reason);
    }

    /// Records the node's complete state, for observers that missed records. Set `has_gap` if records were lost.
    pub fn record_state(&mut self, has_gap: bool, is_paused: bool) {
        let mono = self.node.hook.read_clock().mono;
        if has_gap {
            self.node.hook.record(None, Body::Gap { missing: None });
        }

        let image = self.image();
        let status = self.status();
        let base = self.published_base(status.commit);
        let pending_write = self.last_pending_write();
        // Observers treat the log in `NodeState` as durable, so record the unsynced entries as a separate write.
        let published_entries = image.log.into_iter().filter(|entry| entry.index > base.index);
        let (log, append): (Vec<_>, Vec<_>) =
            published_entries.partition(|entry| pending_write.is_none() || entry.index <= status.durable);
        let state = NodeState {
            incarnation: image.incarnation,
            up: self.stop_reason().is_none(),
            status,
            hard: image.hard.into(),
            log,
            base,
            snapshot: image.snapshot.map(|snapshot| snapshot.meta.clone()),
            new_disk: image.format.is_none(),
        };
        self.record_cause(None, Body::NodeState(Box::new(state)));
        self.reset_status();

        if let Some(write_id) = pending_write {
            let write = Write {
                write_id,
                hard: None,
                truncate: None,
                append: Entries::from_iter(append),
                snapshot: None,
                compact: None,
            };
            self.node.hook.record_effect(|| Body::WriteBegan(write));
        }
        self.node.hook.record_effect(|| Body::ClockChanged { mono, rate_ppm: TRUE_RATE_PPM });
        if self.applied() > LogIndex::ZERO {
            let applied = recorder::applied_record(self.applied(), self.machine());
            self.node.hook.record_effect(|| applied);
        }
        if is_paused {
            self.node.hook.record_effect(|| Body::Paused);
        }
    }

    /// Makes the next step record the complete status, because observers may not know the last recorded one.
    pub fn reset_status(&mut self) {
        self.status_tracker = StatusTracker::default();
    }

    /// The node's current status.
    pub fn status(&self) -> NodeStatus {
        self.protocol().node_status()
    }

    /// The node's current status without the tables that only a viewer needs. See
    /// [`Protocol::status_summary`](crate::protocol::Protocol::status_summary).
    pub fn status_summary(&self) -> NodeStatus {
        self.protocol().status_summary().map(Into::into)
    }

    /// The number of messages dropped because of an invalid signature.
    pub fn forged(&self) -> u64 {
        self.forged_count
    }

    /// Returns the voter with the highest match index, as the successor of a leader that is shutting down.
    pub fn successor(&self) -> Option<NodeId> {
        let voters = &self.members().voters;
        let is_candidate = |peer: &&Progress| voters.contains(&peer.node) && !peer.probing && peer.snapshot.is_none();
        // Only a leader tracks progress, so this is `None` on other nodes.
        self.status().progress.iter().filter(is_candidate).max_by_key(|peer| peer.matched).map(|peer| peer.node)
    }

    /// The node's own estimate of the cluster's time at its last step.
    pub fn global_time(&self) -> Time {
        self.hook.clock.global(self.hook.last_reading)
    }

    /// Reads the clock, and records the event that begins a step.
    fn begin_step(&mut self, cause: Option<RecordId>, body: Body) -> Now {
        let now = self.node.hook.read_clock();
        self.record_cause(cause, body);
        now
    }

    /// Records each request. The last one becomes the step's cause.
    fn begin_step_with_requests(&mut self, requests: impl Iterator<Item = (ClientId, RequestNumber)>) -> Now {
        let now = self.node.hook.read_clock();
        for (client, number) in requests {
            self.record_cause(None, Body::Proposed { client, number });
        }
        now
    }

    fn begin_relayed_step(&mut self, id: RecordId, client: ClientId, number: RequestNumber) -> Now {
        let now = self.begin_step(Some(id), Body::Delivered { message: id });
        self.record_cause(self.hook.cause, Body::Proposed { client, number });
        now
    }

    /// Records an event and makes it the cause of subsequent records.
    fn record_cause(&mut self, cause: Option<RecordId>, body: Body) {
        self.node.hook.cause = Some(self.node.hook.record(cause, body));
    }

    /// Returns whether the node has keys and all signatures that `list_claims` adds are valid.
    fn verify_signatures(&mut self, list_claims: impl FnOnce(&P, &mut Vec<SignatureCheck>)) -> bool {
        let Some(verifier) = &self.verifier else { return false };
        self.claims.clear();
        list_claims(self.node.protocol(), &mut self.claims);
        self.signature_cache.check(&**verifier, &self.claims).is_ok()
    }

    fn propose(&mut self, now: Now, mut proposals: Vec<Proposal>) {
        if self.hook.tags_proposals {
            for proposal in &mut proposals {
                self.machine().tag(proposal);
            }
        }
        self.step(now, Input::Propose(proposals));
    }

    /// Steps the node with an operator request and returns the immediate response. The final outcome is reported
    /// through events.
    fn step_operator(
        &mut self,
        kind: ConditionKind,
        text: String,
        input: Input<P::Message>,
    ) -> Option<OperatorResponse> {
        let now = self.begin_step(None, Body::ConditionChanged { kind, text });
        self.step(now, input);
        self.node.outbox.operator.drain(..).next()
    }

    fn step(&mut self, now: Now, input: Input<P::Message>) {
        self.node.outbox.operator.clear();
        self.node.step(now, input);
        self.record_status();
    }

    fn record_status(&mut self) {
        if !self.hook.is_recording {
            return;
        }
        if let Some(change) = self.status_tracker.update(self.node.take_status(), self.node.protocol()) {
            self.node.hook.record_effect(|| Body::Status(change));
        }
    }

    /// The entry after which a restatement begins. The rest of the log fits in one frame.
    fn published_base(&self, commit: LogIndex) -> LogBase {
        let log = self.log();
        let mut bytes = 0;
        let mut committed_bytes = 0;
        for index in (log.base().index.0..=log.last_index().0).rev() {
            let Some(entry) = log.get(LogIndex(index)) else { continue };
            let entry_bytes = entry.payload.len() as u64 + ENTRY_OVERHEAD_BYTES;
            bytes += entry_bytes;
            if entry.index <= commit {
                committed_bytes += entry_bytes;
            }
            if bytes > MAX_LOG_BYTES || committed_bytes > MAX_RESTATED_BYTES {
                return LogBase { index: entry.index, term: entry.term };
            }
        }
        log.base()
    }
}
