//! Execution of effects.
//!
//! The executor steps the protocol, executes the effects in order, and reports applied entries back. It repeats this
//! until no effects remain.

use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Applied, Effect, EffectsOf, Input, Outcome};
use quorumscope_core::record::{Body, DropReason, Recordable};
use quorumscope_core::storage::{Hard as _, Write};
use quorumscope_core::types::{ClientId, Digest, LogIndex, NodeId, Now, RecordId, RequestNumber, Ticket};
use quorumscope_core::wire::Answer;

use super::{Executor, Outgoing};

/// Records carry the digest of a state up to this size. A digest reads the whole state.
const MAX_DIGESTED_BYTES: usize = 4 << 20;

/// Messages that wait for a write. A protocol sends a few a peer and write; one too many is lost, which it survives.
const MAX_WAITING: usize = 4_096;

impl<P: Recordable> Executor<P> {
    /// Gives the protocol one input and executes what follows, until nothing follows any more.
    pub(super) fn step(&mut self, now: Now, first: RecordId, input: Input<P::Message>) {
        let mut effects = std::mem::take(&mut self.effects);
        let mut input = Some(input);
        while let Some(next) = input.take() {
            if self.broken.is_some() {
                break;
            }
            self.protocol.step(now, next, &mut effects);
            let reported = self.execute(first, &mut effects);
            input = reported
                .or_else(|| self.expiry_news())
                .or_else(|| self.new_convictions())
                .or_else(|| self.projected.take());
        }
        effects.drain();
        self.effects = effects;
        self.record_status(first);
    }

    /// Tells the protocol where its machine's next expiry is another one than before.
    fn expiry_news(&mut self) -> Option<Input<P::Message>> {
        let next = self.machine.next_expiry();
        if next == self.expiry {
            return None;
        }
        self.expiry = next;
        Some(Input::ExpiryAt(next))
    }

    fn new_convictions(&mut self) -> Option<Input<P::Message>> {
        let convicted = self.machine.convicted();
        let before = std::mem::replace(&mut self.convictions, convicted.len());
        (convicted.len() > before).then(|| Input::Convicted(convicted.to_vec()))
    }

    /// Executes effects in order. Returns the input that reports an application.
    fn execute(&mut self, first: RecordId, effects: &mut EffectsOf<P>) -> Option<Input<P::Message>> {
        let mut reported: Option<(LogIndex, Vec<Applied>)> = None;
        for effect in effects.drain() {
            match effect {
                Effect::Send { to, message, after } => self.send(first, to, message, after),
                Effect::Write(write) => self.write(first, write),
                Effect::Apply { from, through } => {
                    let (last, results) = reported.get_or_insert((through, Vec::new()));
                    *last = through;
                    if !self.apply(first, from, through, results) {
                        return None;
                    }
                }
                Effect::Snapshot { .. } => {
                    let state = self.state();
                    self.output.snapshots.push(state);
                }
                Effect::Project { edge, .. } => {
                    let (index, part) = (self.applied, self.machine.project(&edge.ranges));
                    let (digest, data) = (part.snapshot_digest(), part.snapshot());
                    self.projected = Some(Input::Projected { index, digest, data });
                }
                Effect::Restore { index } => {
                    if !self.restore(first) {
                        return None;
                    }
                    reported.get_or_insert((index, Vec::new())).0 = index;
                }
                Effect::Answer { client, number, outcome } => self.answer(first, client, number, outcome),
                Effect::Broken(fact) => {
                    self.halt(Some(first), fact);
                    return None;
                }
                // The first one is the answer to what was asked; what becomes of it later is told by notes.
                Effect::AnswerOperator(answer) => {
                    self.answered.get_or_insert(answer);
                }
                Effect::Note(event) => {
                    self.record(Some(first), Body::Noted(event.into()));
                }
                Effect::Read { request, index, how } => {
                    if self.applied < index {
                        self.halt(Some(first), "a read waits until its index is applied");
                        return None;
                    }
                    let result = self.machine.read(&request.query).encode();
                    let outcome = Outcome::Read { index: self.applied, how, result };
                    self.answer(first, request.client, request.number, outcome);
                }
            }
        }
        reported.map(|(through, results)| Input::Applied { through, results })
    }

    fn send(&mut self, first: RecordId, to: NodeId, message: P::Message, after: Option<Ticket>) {
        let id = self.record_with(Some(first), |_| Body::Sent { to, message: message.clone().into(), after });
        let message = Outgoing { to, id, cause: first, message };
        match after {
            Some(after) if self.durable.is_none_or(|durable| durable < after) => {
                self.waiting.push_back((after, message));
                if self.waiting.len() > MAX_WAITING
                    && let Some((_, lost)) = self.waiting.pop_front()
                {
                    self.record(Some(first), Body::Dropped { message: lost.id, reason: DropReason::Loss });
                }
            }
            Some(_) | None => self.depart(message, first),
        }
    }

    /// A message leaves the node. `released` is the record that lets it go.
    pub(super) fn depart(&mut self, message: Outgoing<P::Message>, released: RecordId) {
        self.record(Some(released), Body::Departed { message: message.id, arrives: None, duplicate: false });
        self.output.messages.push(message);
    }

    fn write(&mut self, first: RecordId, write: Write<P::Hard>) {
        self.record_with(Some(first), |_| Body::WriteBegan(write.recorded()));
        if let Some(hard) = &write.hard {
            self.hard.absorb(hard.clone());
        }
        if write.snapshot.is_some() {
            self.snapshot.clone_from(&write.snapshot);
        }
        if let Some(base) = write.compact {
            self.log.compact(base);
        }
        if let Some(from) = write.truncate {
            self.log.truncate(from);
        }
        for entry in &write.append {
            self.tags |= names_edges(entry);
            if !self.log.append(entry.clone()) {
                return self.halt(Some(first), "a write continues the log without a gap");
            }
        }
        self.begun = Some(write.ticket);
        self.output.writes.push(write);
    }

    /// Applies committed entries. False where the node had to stop.
    fn apply(&mut self, first: RecordId, from: LogIndex, through: LogIndex, results: &mut Vec<Applied>) -> bool {
        if from != self.applied.next() || through > self.log.last_index() || from > through {
            self.halt(Some(first), "entries are applied in order, and only what is in the log");
            return false;
        }
        let began = self.clock.now().mono;
        while self.applied < through {
            let Some(entry) = self.log.get(self.applied.next()) else { break };
            // A start applies the whole log at once, and its results could be as large as the log.
            let is_new = entry.index > self.replayed.index || entry.term > self.replayed.term;
            results.extend(self.machine.apply_entry(entry).filter(|_| is_new));
            if entry.kind == EntryKind::Configuration
                && let Some(members) = Membership::decode(&entry.payload)
            {
                self.members = members;
            }
            self.applied = entry.index;
        }
        self.output.applying = (began, self.clock.now().mono);
        self.record_applied(first);
        true
    }

    /// All nodes record the digest 0 for a large state.
    pub(super) fn record_applied(&mut self, first: RecordId) {
        self.record_with(Some(first), |this| {
            let mut bytes = 0;
            let is_small = this.values().iter().all(|(key, value)| {
                bytes += key.len() + value.len() + 64;
                bytes <= MAX_DIGESTED_BYTES
            });
            let state = if is_small { this.machine.digest() } else { Digest(0) };
            Body::AppliedThrough { through: this.applied, state }
        });
    }

    /// Restores the state from the durable snapshot. Returns false if the node had to stop.
    pub(super) fn restore(&mut self, first: RecordId) -> bool {
        let (began, mut machine) = (self.clock.now().mono, Sessions::default());
        let restored = self
            .snapshot
            .as_ref()
            .filter(|snapshot| machine.restore(&snapshot.data).is_ok() && machine.digest() == snapshot.meta.digest);
        let Some(snapshot) = restored else {
            self.halt(Some(first), "a restored state has the digest of its snapshot");
            return false;
        };
        (self.machine, self.applied, self.members) = (machine, snapshot.meta.index, snapshot.meta.membership.clone());
        self.output.restoring = Some((began, self.clock.now().mono));
        self.record_applied(first);
        true
    }

    pub(super) fn answer(&mut self, first: RecordId, client: ClientId, number: RequestNumber, outcome: Outcome) {
        let id = self.record_with(Some(first), |_| Body::Answered { client, number, outcome: outcome.clone() });
        self.output.answers.push(Answer { from: self.node, client, number, id, outcome });
    }

    pub(crate) fn halt(&mut self, cause: Option<RecordId>, fact: &str) {
        if self.broken.is_none() {
            self.broken = Some(fact.into());
            self.record(cause, Body::Broke { fact: fact.into() });
        }
    }

    pub(super) fn record_status(&mut self, first: RecordId) {
        if !self.watched {
            return;
        }
        let status = self.protocol.node_status();
        if status != self.status {
            self.status = status.clone();
            self.record(Some(first), Body::Status(status));
        }
    }
}

/// Whether an entry is a configuration with edges.
pub(super) fn names_edges(entry: &Entry) -> bool {
    entry.kind == EntryKind::Configuration
        && Membership::decode(&entry.payload).is_some_and(|members| !members.edges.is_empty())
}
