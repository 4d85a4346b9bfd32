//! The simulator's executor.
//!
//! Implements the executor side of the contract in `core::protocol`: a message is sent only after the write it depends
//! on is durable, writes complete in order, entries are applied from the node's own disk, and a node is not stepped
//! again after an invariant violation.

use std::hash::{Hash, Hasher as _};
use std::sync::Arc;

use quorumscope_core::digest::DigestChain;
use quorumscope_core::edge::Edge;
use quorumscope_core::entry::EntryKind;
use quorumscope_core::machine::RawStateMachine as _;
use quorumscope_core::protocol::{
    ApplyResult, Effect, Effects, EffectsOf, Input, Outcome, ReadConsistency, ReadRequest,
};
use quorumscope_core::record::{Body, Endpoint, Role};
use quorumscope_core::snapshot::TakenSnapshot;
use quorumscope_core::storage::{Hard as _, Write};
use quorumscope_core::tree::StateTree;
use quorumscope_core::types::{ClientId, Digest, LogIndex, NodeId, RecordId, RequestNumber, Term, TimeDelta, WriteId};

use super::epochs::is_operator;
use super::network::Packet;
use super::protocol::SimProtocol;
use super::queue::Event;
use super::world::{HeldMessage, PendingSnapshot, World, number};
use crate::view::Liveness;

/// The virtual time that a background snapshot takes.
pub(super) const SNAPSHOT_TIME: TimeDelta = TimeDelta::from_millis(10);

/// Tags that distinguish the kinds of item hashed into the run's digest.
pub(crate) mod tag {
    pub(crate) const DEADLINE: u8 = 1;
    pub(crate) const ARRIVED: u8 = 2;
    pub(crate) const WRITTEN: u8 = 3;
    pub(crate) const APPLIED: u8 = 4;
    pub(crate) const SEND: u8 = 5;
    pub(crate) const WRITE: u8 = 6;
    pub(crate) const RESPONSE: u8 = 7;
    pub(crate) const BROKEN: u8 = 8;
    pub(crate) const REQUESTED: u8 = 9;
    pub(crate) const COMMAND: u8 = 10;
    pub(crate) const LOST: u8 = 11;
    pub(crate) const SNAPSHOT: u8 = 12;
    pub(crate) const RESTORED: u8 = 13;
    pub(crate) const READ: u8 = 14;
    pub(crate) const PROJECTED: u8 = 15;
    pub(crate) const INITIAL: u8 = 16;
}

impl<P: SimProtocol> World<P> {
    /// Handles the expiry of the node's timer.
    pub(crate) fn on_deadline(&mut self, index: usize) {
        let Some(node) = self.nodes.get_mut(index) else { return };
        node.armed = None;
        let cause = node.armed_by;
        (tag::DEADLINE, number(index)).hash(&mut self.chain);
        let first = self.recorder.emit(self.stamp(index, Some(cause)), || Body::DeadlineReached);
        self.step_node(index, first, Input::DeadlineReached);
        self.wake_second(index, first);
    }

    /// Handles the completion of a disk sync.
    pub(crate) fn on_synced(&mut self, index: usize) {
        let Some(node) = self.nodes.get_mut(index) else { return };
        let Some(completed) = node.disk.complete(self.now) else { return };
        self.coverage.syncs += 1;
        let completed = match completed {
            Ok(completed) => completed,
            Err(gap) => {
                let last = self.recorder.last();
                return self.halt(index, last, &gap.to_string());
            }
        };
        let write_id = completed.write_id;
        (tag::WRITTEN, number(index), write_id).hash(&mut self.chain);
        let first = self.recorder.emit(self.stamp(index, Some(completed.began)), || Body::Written { ticket: write_id });
        self.watch_durable(index, completed.from);
        self.release(index, write_id, first);
        self.step_node(index, first, Input::Written(write_id));
    }

    /// Sends the messages that were waiting for writes up to `durable`.
    fn release(&mut self, index: usize, durable: WriteId, cause: RecordId) {
        while let Some(node) = self.nodes.get_mut(index)
            && let Some(position) = node.waiting.iter().position(|waiting| waiting.after <= durable)
            && let Some(waiting) = node.waiting.remove(position)
        {
            self.transmit(index, waiting.id, waiting.to, waiting.message, Some(waiting.after), cause);
        }
    }

    /// Sends a message. Reports a violation if the write that it depends on is not durable.
    fn transmit(
        &mut self,
        index: usize,
        id: RecordId,
        to: NodeId,
        message: P::Message,
        after: Option<WriteId>,
        cause: RecordId,
    ) {
        let Some(node) = self.nodes.get(index) else { return };
        let from = Endpoint::Node(node.id);
        if let Some(after) = after
            && node.disk.durable.is_none_or(|durable| durable < after)
        {
            let detail = format!("a message to {to} was sent before write {} was durable", after.sequence);
            self.violate(Some(index), Some(cause), "a promise waits for its write", detail);
        }
        self.depart(id, from, Endpoint::Node(to), Packet::Peer(message), cause);
    }

    /// Steps a node with `input` and with any follow-up inputs, and executes the effects.
    pub(crate) fn step_node(&mut self, index: usize, first: RecordId, input: Input<P::Message>) {
        let mut effects = self.effects.take().unwrap_or_else(|| Box::new(Effects::listening()));
        self.update_agreed_time(index);
        let mut next = self.react(index, first, input, &mut effects);
        while let Some(input) = next {
            next = self.react(index, first, input, &mut effects);
        }
        self.effects = Some(effects);
        self.after_step(index, first);
    }

    /// Steps a node once and executes the effects. Returns the follow-up input, if any.
    fn react(
        &mut self,
        index: usize,
        first: RecordId,
        input: Input<P::Message>,
        effects: &mut EffectsOf<P>,
    ) -> Option<Input<P::Message>> {
        let node =
            self.nodes.get_mut(index).filter(|node| node.liveness == Liveness::Up && !node.is_broken_byzantine())?;
        let now = node.agreed_time(self.now);
        node.protocol.as_mut()?.step(now, input, effects);
        self.watch_role(index);
        if let Some((through, results)) = self.execute(index, first, effects) {
            return Some(Input::Applied { through, results });
        }
        self.machine_update(index, first)
    }

    /// Executes effects in order. If entries were applied, returns the last index and the results.
    fn execute(
        &mut self,
        index: usize,
        first: RecordId,
        effects: &mut EffectsOf<P>,
    ) -> Option<(LogIndex, Vec<ApplyResult>)> {
        let mut reported: Option<(LogIndex, Vec<ApplyResult>)> = None;
        for effect in effects.drain() {
            match effect {
                Effect::Send { to, message, after } => self.send(index, first, to, message, after),
                Effect::Write(write) => self.write(index, first, write),
                Effect::Apply { from, through } => {
                    let results = &mut reported.get_or_insert_with(|| (through, Vec::new())).1;
                    if !self.apply(index, first, (from, through), results) {
                        return None;
                    }
                    if let Some((last, _)) = &mut reported {
                        *last = through;
                    }
                }
                Effect::Snapshot { .. } => self.begin_snapshot(index, first, None),
                Effect::Checkpoint { .. } => self.begin_checkpoint(index, first),
                Effect::Stage(snapshot) => self.begin_staging(index, first, snapshot.meta.index),
                Effect::Project { edge, .. } => self.begin_projection(index, first, edge),
                Effect::Restore { index: through } => {
                    if !self.restore(index, first) {
                        return None;
                    }
                    self.coverage.snapshots_installed += 1;
                    reported.get_or_insert_with(|| (through, Vec::new())).0 = through;
                }
                // The operator is not a simulated client: it observes the results of its changes directly.
                Effect::Respond { client, .. } if is_operator(client) => {}
                Effect::RespondToOperator(_) => {}
                Effect::Respond { client, number, outcome } => self.respond(index, first, client, number, outcome),
                Effect::Read { request, index: wanted, consistency } => {
                    if !self.read(index, first, request, wanted, consistency) {
                        return None;
                    }
                }
                Effect::Fatal(fact) => {
                    self.halt(index, first, fact);
                    return None;
                }
                Effect::Note(event) => {
                    let event = event.into();
                    self.coverage.count_event(&event);
                    self.recorder.emit(self.stamp(index, Some(first)), || Body::Noted(event));
                }
            }
        }
        reported
    }

    pub(super) fn respond(
        &mut self,
        index: usize,
        first: RecordId,
        client: ClientId,
        request: RequestNumber,
        outcome: Outcome,
    ) {
        let outcome = self.client_outcome(index, outcome);
        (tag::RESPONSE, number(index), client, request).hash(&mut self.chain);
        outcome.hash(&mut self.chain);
        self.coverage.overloaded += u64::from(outcome == Outcome::Overloaded);
        if let Outcome::Accepted { index: place, term } = outcome {
            self.watch_early_ack(index, first, place, term);
        }
        let client = crate::session_ids::owner(client);
        let said = &outcome;
        let id = self.recorder.emit(self.stamp(index, Some(first)), || Body::Answered {
            client,
            number: request,
            outcome: said.clone(),
        });
        let Some(node) = self.nodes.get(index) else { return };
        let packet = Packet::Response { number: request, outcome };
        self.depart(id, Endpoint::Node(node.id), Endpoint::Client(client), packet, first);
    }

    /// Checks that an early-acknowledged entry is durable on the leader's own disk.
    fn watch_early_ack(&mut self, index: usize, first: RecordId, place: LogIndex, term: Term) {
        let held = self
            .nodes
            .get(index)
            .and_then(|node| node.disk.image.entries(place, place).first())
            .map(|entry| entry.term);
        if held != Some(term) {
            let detail = format!("entry {place} of term {} was acknowledged early before it was durable", term.0);
            self.violate(Some(index), Some(first), "a promise waits for its write", detail);
        }
    }

    /// Queries the state machine, which must have applied `wanted`. Returns false if the node halted.
    fn read(
        &mut self,
        index: usize,
        first: RecordId,
        request: ReadRequest,
        wanted: LogIndex,
        consistency: ReadConsistency,
    ) -> bool {
        (tag::READ, number(index), wanted).hash(&mut self.chain);
        consistency.hash(&mut self.chain);
        let Some(node) = self.nodes.get(index) else { return false };
        if node.applied < wanted {
            self.halt(index, first, "a read is served only after its index is applied");
            return false;
        }
        let observes = node.role_and_term.0 == Role::Observer;
        match consistency {
            ReadConsistency::Index => {
                self.coverage.index_reads += 1;
                self.coverage.observer_reads += u64::from(observes);
            }
            ReadConsistency::Lease => self.coverage.lease_reads += 1,
            ReadConsistency::Stale => self.coverage.stale_reads += 1,
        }
        let result = node.machine.read(&request.query).encode();
        let outcome = Outcome::Read { index: node.applied, how: consistency, result };
        self.respond(index, first, request.client, request.number, outcome);
        true
    }

    fn send(&mut self, index: usize, first: RecordId, to: NodeId, message: P::Message, after: Option<WriteId>) {
        if self.is_byzantine(index) {
            return self.send_byzantine(index, first, to, message, false);
        }
        (tag::SEND, number(index), to, after).hash(&mut self.chain);
        message.hash(&mut self.chain);
        if let Some(protocol) = self.nodes.get(index).and_then(|node| node.protocol.as_ref()) {
            protocol.count_sent(&message, &self.config, &mut self.coverage);
        }
        let said = &message;
        let id = self.recorder.emit(self.stamp(index, Some(first)), || Body::Sent {
            to,
            message: said.clone().into(),
            after,
        });
        let Some(node) = self.nodes.get_mut(index) else { return };
        match after {
            Some(write_id) if node.disk.durable.is_none_or(|durable| durable < write_id) => {
                node.waiting.push_back(HeldMessage { id, to, message, after: write_id });
            }
            after => self.transmit(index, id, to, message, after, first),
        }
    }

    fn write(&mut self, index: usize, first: RecordId, write: Write<P::Hard>) {
        (tag::WRITE, number(index)).hash(&mut self.chain);
        write.hash(&mut self.chain);
        let said = &write;
        let began = self.recorder.emit(self.stamp(index, Some(first)), || Body::WriteBegan(said.recorded()));
        self.watch_log(index, &write);
        let Some(node) = self.nodes.get_mut(index) else { return };
        if let Some(hard) = &write.hard {
            node.hard.get_or_insert_default().merge(hard.clone());
        }
        node.disk.write(write, began);
    }

    /// Applies entries from the node's own disk. Returns false if the node halted.
    fn apply(
        &mut self,
        index: usize,
        cause: RecordId,
        (from, through): (LogIndex, LogIndex),
        results: &mut Vec<ApplyResult>,
    ) -> bool {
        let Some(node) = self.nodes.get(index) else { return false };
        if from != node.applied.next() || through > node.disk.image.last_index() || from > through {
            self.halt(index, cause, "only locally durable entries are applied, in order");
            return false;
        }
        let image = Arc::clone(&node.disk.image);
        let observes = node.role_and_term.0 == Role::Observer;
        let partial = node.machine.subscription().is_some();
        let mut digest = DigestChain::new();
        for entry in image.entries(from, through) {
            let first = self.is_first_applied(index, entry);
            if first {
                self.count_expiries(index, entry);
            }
            let mut said = None;
            let Some(node) = self.nodes.get_mut(index) else { return false };
            node.changed = true;
            let machine = Arc::make_mut(&mut node.machine);
            if entry.kind == EntryKind::Elided {
                machine.skip(entry.index, entry.log_time, entry.client, entry.number, &entry.payload);
                self.coverage.bodies_left_out += 1;
            } else if entry.kind != EntryKind::Command {
                machine.advance(entry.log_time);
            } else {
                let told = machine.apply(entry.index, entry.log_time, entry.client, entry.number, &entry.payload);
                let response = told.encode();
                response.hash(&mut digest);
                said = Some(told);
                let (client, number) = (entry.client, entry.number);
                results.push(ApplyResult { index: entry.index, client, number, result: response });
            }
            if let Some(failure) = machine.machine().failure().map(str::to_owned) {
                self.halt(index, cause, &failure);
                return false;
            }
            node.applied = entry.index;
            self.coverage.applied += 1;
            self.coverage.observer_entries += u64::from(observes);
            self.coverage.edge_entries += u64::from(partial);
            if first {
                self.count_entry(entry, said.as_ref());
            }
            self.watch_applied(index, entry);
        }
        (tag::APPLIED, number(index), through, digest.finish()).hash(&mut self.chain);
        let stamp = self.stamp(index, Some(cause));
        let machine = self.nodes.get(index).map(|node| &node.machine);
        self.recorder.emit(stamp, || Body::AppliedThrough {
            through,
            state: machine.map_or(Digest(0), |machine| machine.digest()),
        });
        self.watch_edge(index);
        true
    }

    /// Starts a background snapshot of the current state.
    pub(super) fn begin_snapshot(&mut self, index: usize, first: RecordId, tree: Option<StateTree>) {
        let Some(node) = self.nodes.get_mut(index) else { return };
        node.pending_snapshot =
            Some(PendingSnapshot { index: node.applied, machine: node.frozen(), tree, cause: first });
        let event = Event::SnapshotMade { node: number(index), incarnation: node.incarnation };
        self.queue.push(self.now + SNAPSHOT_TIME, event);
    }

    /// Completes a background snapshot and passes it to the protocol.
    pub(crate) fn on_snapshot_made(&mut self, index: usize) {
        let Some(PendingSnapshot { index: through, machine, tree, cause }) =
            self.nodes.get_mut(index).and_then(|node| node.pending_snapshot.take())
        else {
            return;
        };
        let taken = match tree {
            Some(tree) => TakenSnapshot::of_tree(through, tree),
            None => {
                TakenSnapshot { index: through, digest: machine.snapshot_digest(), data: machine.snapshot().into() }
            }
        };
        let (digest, bytes) = (taken.digest, taken.data.len() as u64);
        self.coverage.snapshots_taken += 1;
        (tag::SNAPSHOT, number(index), through, digest, bytes).hash(&mut self.chain);
        let stamp = self.stamp(index, Some(cause));
        let first = self.recorder.emit(stamp, || Body::SnapshotTaken { index: through, bytes });
        self.watch_state(index, through, machine.digest());
        self.step_node(index, first, Input::SnapshotTaken(Box::new(taken)));
    }

    /// Starts building a partial snapshot (projection) for an edge node in the background.
    fn begin_projection(&mut self, index: usize, first: RecordId, edge: Arc<Edge>) {
        let Some(node) = self.nodes.get_mut(index) else { return };
        let making = PendingSnapshot { index: node.applied, machine: node.frozen(), tree: None, cause: first };
        node.pending_projection = Some((making, edge));
        let event = Event::ProjectionMade { node: number(index), incarnation: node.incarnation };
        self.queue.push(self.now + SNAPSHOT_TIME, event);
    }

    /// Completes a background projection and passes it to the protocol.
    pub(crate) fn on_projection_made(&mut self, index: usize) {
        let made = self.nodes.get_mut(index).and_then(|node| node.pending_projection.take());
        let Some((PendingSnapshot { index: through, machine, cause, .. }, edge)) = made else { return };
        let part = machine.project(&edge.ranges);
        let (data, digest) = (part.snapshot(), part.snapshot_digest());
        let bytes = data.len() as u64;
        self.coverage.projections += 1;
        (tag::PROJECTED, number(index), through, digest, bytes).hash(&mut self.chain);
        let stamp = self.stamp(index, Some(cause));
        let first = self.recorder.emit(stamp, || Body::SnapshotTaken { index: through, bytes });
        self.step_node(index, first, Input::Projected { index: through, digest, data });
    }

    /// Replaces the node's state with the snapshot on its disk. Returns false if the node halted.
    #[cold]
    pub(crate) fn restore(&mut self, index: usize, first: RecordId) -> bool {
        let mut machine = self.initial_machine(index);
        let Some(node) = self.nodes.get_mut(index) else { return false };
        let Some(snapshot) = node.disk.image.snapshot.clone() else {
            self.halt(index, first, "state is restored only from a durable snapshot");
            return false;
        };
        if quorumscope_core::executor::LogApplier::install(&mut machine, &snapshot).is_err() {
            self.halt(index, first, "a restored state matches its snapshot's digest");
            return false;
        }
        let (through, state) = (snapshot.meta.index, machine.digest());
        (node.machine, node.changed) = (Arc::new(machine), true);
        node.applied = through;
        (tag::RESTORED, number(index), through, state).hash(&mut self.chain);
        self.recorder.emit(self.stamp(index, Some(first)), || Body::AppliedThrough { through, state });
        self.watch_state(index, through, state);
        self.watch_edge(index);
        true
    }

    /// Halts a node after an invariant violation. A Byzantine node only goes silent.
    #[cold]
    fn halt(&mut self, index: usize, cause: RecordId, fact: &str) {
        if self.silence(index) {
            return;
        }
        (tag::BROKEN, number(index)).hash(&mut self.chain);
        fact.hash(&mut self.chain);
        let broke = self.recorder.emit(self.stamp(index, Some(cause)), || Body::Broke { fact: fact.into() });
        if let Some(node) = self.nodes.get_mut(index) {
            node.liveness = Liveness::Broken;
            node.armed = None;
        }
        self.violate(Some(index), Some(broke), "broken invariant", fact.into());
    }

    /// Finishes a step: starts a disk sync, arms the timer, collects the checkers' findings and records the status.
    pub(crate) fn after_step(&mut self, index: usize, first: RecordId) {
        let Some(node) = self.nodes.get_mut(index) else { return };
        if node.liveness == Liveness::Up {
            if let Some(at) = node.disk.begin_sync(self.now, &mut self.disks) {
                let event = Event::Synced { node: number(index), incarnation: node.incarnation };
                self.queue.push(at, event);
            }
            node.armed_by = first;
            self.arm(index);
        }
        self.watch_findings(first);
        self.record_status(index, first);
    }

    /// Records the status if it changed and recording is on.
    fn record_status(&mut self, index: usize, first: RecordId) {
        if !self.recorder.is_on() {
            return self.recorder.skip();
        }
        let stamp = self.stamp(index, Some(first));
        let Some(node) = self.nodes.get_mut(index) else { return };
        let status = node.protocol.as_ref().map(|protocol| protocol.node_status());
        let changed = status.is_some() && status != node.recorded;
        let recorder = &mut self.recorder;
        match status {
            Some(status) if changed => {
                node.recorded = Some(status.clone());
                recorder.emit(stamp, || Body::Status(status));
            }
            Some(_) | None => recorder.skip(),
        }
    }
}
