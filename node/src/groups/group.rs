//! How does one group keep the contract of `core::protocol`?
//!
//! It holds each message until the write that it promises is durable. It applies entries from Raft's own log. Another
//! thread makes each snapshot from the last one and the entries after it, so a large state never stops the loop.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::entry::Proposal;
use quorumscope_core::executor::Machine;
use quorumscope_core::protocol::{
    Applied, Effect, EffectOf, EffectsOf, Input, Outcome, Protocol as _, ReadRequest, Role,
};
use quorumscope_core::protocols::raft::{HardState, Message, Raft};
use quorumscope_core::record::Recordable as _;
use quorumscope_core::snapshot::Taken;
use quorumscope_core::storage::Write;
use quorumscope_core::types::{LogIndex, Mono, NodeId, Now, Ticket, Wall};
use tokio::sync::{Notify, oneshot, watch};

use super::tally::Tally;
use super::{Event, GroupId};
use crate::disk::Disk;
use crate::node::StartError;
use crate::observed::Observed;
use crate::protocols::Native;
use crate::store::Store;
use crate::writer::{Writer, Written};

/// Messages that wait for a write. One more is lost, which Raft survives.
const MAX_WAITING: usize = 4_096;

/// A group stops if this many writes wait for its disk. Raft's windows keep a working disk far below.
const MAX_QUEUED_WRITES: usize = 65_536;

/// One node's replica of a group.
#[derive(Debug)]
pub struct Group<M> {
    id: GroupId,
    raft: Raft,
    effects: EffectsOf<Raft>,
    machine: M,
    blank: M,
    applied: LogIndex,
    /// The applied index and the machine's next expiry, as the owner and Raft last heard them.
    announced: (LogIndex, Option<Wall>),
    proposals: Vec<Proposal>,
    reads: Vec<ReadRequest>,
    inputs: Vec<Input<Message>>,
    writer: Writer<HardState>,
    written: watch::Receiver<Written>,
    disk: Disk,
    writes: Vec<Write<HardState>>,
    /// The last ticket of each turn's unfinished writes, and when they began.
    unwritten: VecDeque<(Ticket, Mono)>,
    durable: Option<Ticket>,
    waiting: VecDeque<(Ticket, NodeId, Message)>,
    pub(super) outgoing: Vec<(NodeId, Message)>,
    snapshot: Option<oneshot::Receiver<Result<Taken, String>>>,
    work: Arc<Notify>,
    broken: Option<String>,
    told_broken: bool,
    /// The first commit index that it heard from a leader. It has caught up once it has applied that.
    target: Option<LogIndex>,
    pub(super) tally: Tally,
}

impl<M: Machine + Clone + Send + 'static> Group<M> {
    /// Its protocol: role, leader, term and log.
    #[must_use]
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Its state machine.
    #[must_use]
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// The last entry that the machine has applied.
    #[must_use]
    pub fn applied(&self) -> LogIndex {
        self.applied
    }

    /// Its disk, for numbers and injected faults.
    #[must_use]
    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    pub(super) fn start(
        id: GroupId,
        raft: Raft,
        store: impl Store<HardState>,
        blank: M,
        work: Arc<Notify>,
    ) -> Result<Self, StartError> {
        let disk = store.disk();
        let (writer, written) = Writer::start(store).map_err(|error| StartError::Thread(error.kind()))?;
        let (mut reports, wake) = (written.clone(), work.clone());
        tokio::spawn(async move {
            while reports.changed().await.is_ok() {
                wake.notify_one();
            }
        });
        let mut group = Self {
            id,
            raft,
            effects: EffectsOf::<Raft>::new(),
            machine: blank.clone(),
            blank,
            applied: LogIndex::ZERO,
            announced: (LogIndex::ZERO, None),
            proposals: Vec::new(),
            reads: Vec::new(),
            inputs: Vec::new(),
            writer,
            written,
            disk,
            writes: Vec::new(),
            unwritten: VecDeque::new(),
            durable: None,
            waiting: VecDeque::new(),
            outgoing: Vec::new(),
            snapshot: None,
            work,
            broken: None,
            told_broken: false,
            target: None,
            tally: Tally::default(),
        };
        if let Some(index) = group.raft.snapshot().map(|snapshot| snapshot.meta.index) {
            group.broken = group.restore(index).err().map(str::to_owned);
        }
        Ok(group)
    }

    pub(super) async fn close(self) {
        let mut written = self.written.clone();
        drop(self);
        while written.changed().await.is_ok() {}
    }

    pub(super) fn next_deadline(&self) -> Option<Mono> {
        self.raft.next_deadline().filter(|_| self.broken.is_none())
    }

    pub(super) fn writing_since(&self) -> Option<Mono> {
        self.unwritten.front().map(|(_, since)| *since)
    }

    pub(super) fn observe(&self, now: Mono) -> Observed {
        let snapshot = self.raft.snapshot();
        Observed {
            status: self.raft.node_status(),
            last_index: self.raft.log().last_index(),
            catching_up_to: self.target.filter(|target| *target > self.applied),
            members: self.raft.membership().clone(),
            snapshot_index: snapshot.map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index),
            snapshot_bytes: snapshot.map_or(0, |snapshot| snapshot.data.len() as u64),
            pending: self.tally.pending.len() as u64,
            disk_wait: Duration::from_micros(self.writing_since().map_or(0, |since| (now - since).0)),
            broken: self.broken.clone(),
            counters: self.tally.counters.clone(),
        }
    }

    pub(super) fn submit(&mut self, input: Input<Message>) {
        match input {
            Input::Propose(proposals) => self.proposals.extend(proposals),
            Input::Read(reads) => self.reads.extend(reads),
            other => self.inputs.push(other),
        }
    }

    /// Handles the disk, the snapshot, the clock and the queued inputs. Then it starts one batch of writes.
    pub(super) fn turn(&mut self, now: Now, events: &mut Vec<Event>) {
        self.on_written(now, events);
        if let Some(made) = self.snapshot.as_mut().and_then(|made| made.try_recv().ok()) {
            self.snapshot = None;
            self.tally.counters.snapshots += 1;
            match made {
                Ok(taken) => self.step(now, Input::SnapshotTaken(Box::new(taken)), events),
                Err(fact) => self.halt(fact),
            }
        }
        if self.next_deadline().is_some_and(|deadline| deadline <= now.mono) {
            self.step(now, Input::DeadlineReached, events);
        }
        self.proposals.iter().for_each(|proposal| self.tally.on_submitted(now.mono, proposal));
        let mut inputs = std::mem::take(&mut self.inputs);
        inputs.extend((!self.proposals.is_empty()).then(|| Input::Propose(std::mem::take(&mut self.proposals))));
        inputs.extend((!self.reads.is_empty()).then(|| Input::Read(std::mem::take(&mut self.reads))));
        inputs.into_iter().for_each(|input| self.step(now, input, events));

        if std::mem::replace(&mut self.announced.0, self.applied) != self.applied {
            events.push(Event::Applied(self.id));
            let expiry = self.machine.next_expiry();
            if std::mem::replace(&mut self.announced.1, expiry) != expiry {
                self.step(now, Input::ExpiryAt(expiry), events);
            }
        }
        if let Some(last) = self.writes.last() {
            self.unwritten.push_back((last.ticket, now.mono));
            if self.writer.write(&mut self.writes) > MAX_QUEUED_WRITES {
                self.halt("the disk finishes its writes");
            }
        }
        if let Some(fact) = self.broken.as_ref().filter(|_| !self.told_broken) {
            self.told_broken = true;
            events.push(Event::Broken(self.id, fact.clone()));
        }
    }

    /// Gives Raft one input and carries out all that follows.
    pub(super) fn step(&mut self, now: Now, input: Input<Message>, events: &mut Vec<Event>) {
        if let Input::Receive { message, .. } = &input {
            self.target = self.target.or_else(|| <Raft as Native>::leader_commit(message));
        }
        let (mut effects, mut input) = (std::mem::take(&mut self.effects), Some(input));
        while let Some(next) = input.take().filter(|_| self.broken.is_none()) {
            self.raft.step(now, next, &mut effects);
            let (before, mut results) = (self.applied, Vec::new());
            let done = effects.drain().try_for_each(|effect| self.execute(now.mono, effect, &mut results, events));
            match done {
                Ok(()) => input = (self.applied != before).then_some(Input::Applied { through: self.applied, results }),
                Err(fact) => self.halt(fact),
            }
        }
        self.effects = effects;
        self.tally.look(&self.raft);
    }

    fn on_written(&mut self, now: Now, events: &mut Vec<Event>) {
        let Written { through, failed } = self.written.borrow().clone();
        if let Some(ticket) = through.filter(|_| through > self.durable) {
            self.durable = through;
            while self.unwritten.pop_front_if(|(last, _)| *last <= ticket).is_some() {}
            while let Some((_, to, message)) = self.waiting.pop_front_if(|(after, ..)| *after <= ticket) {
                self.outgoing.push((to, message));
            }
            self.step(now, Input::Written(ticket), events);
        }
        if let Some(error) = failed {
            self.halt(format!("the store failed: {error}"));
        }
    }

    /// The error is the invariant that does not hold.
    fn execute(
        &mut self,
        now: Mono,
        effect: EffectOf<Raft>,
        results: &mut Vec<Applied>,
        events: &mut Vec<Event>,
    ) -> Result<(), &'static str> {
        match effect {
            Effect::Send { to, message, after: Some(after) } if Some(after) > self.durable => {
                if self.waiting.len() >= MAX_WAITING {
                    self.waiting.pop_front();
                }
                self.waiting.push_back((after, to, message));
            }
            Effect::Send { to, message, .. } => self.outgoing.push((to, message)),
            Effect::Write(write) => self.writes.push(write),
            Effect::Apply { from, .. } if from != self.applied.next() => return Err("entries are applied in order"),
            Effect::Apply { through, .. } => {
                // Only a leader's own entries have clients. A start applies the whole log at once, and its results
                // could be larger than the log.
                let own_term = (self.raft.role() == Role::Leader).then(|| self.raft.current_term());
                while self.applied < through {
                    let entry = self.raft.log().get(self.applied.next()).ok_or("an entry to apply is in the log")?;
                    results.extend(self.machine.apply(entry).filter(|_| Some(entry.term) == own_term));
                    self.applied = entry.index;
                }
            }
            Effect::Snapshot { .. } => self.begin_snapshot(),
            Effect::Restore { index } => {
                self.tally.counters.snapshots += 1;
                self.restore(index)?;
            }
            Effect::Project { .. } => return Err("a group has no edges"),
            Effect::Read { index, .. } if index > self.applied => {
                return Err("a read waits until its index is applied");
            }
            Effect::Read { request, how, .. } => {
                self.tally.counters.reads += 1;
                let outcome = Outcome::Read { index: self.applied, how, result: self.machine.read(&request.query) };
                events.push(Event::Answer(self.id, request.client, request.number, outcome));
            }
            Effect::Answer { client, number, outcome } => {
                self.tally.on_answer(now, (client, number), &outcome);
                events.push(Event::Answer(self.id, client, number, outcome));
            }
            Effect::AnswerOperator(answer) => events.push(Event::Operator(self.id, answer)),
            Effect::Broken(fact) => return Err(fact),
            Effect::Note(_) => {}
        }
        Ok(())
    }

    fn restore(&mut self, index: LogIndex) -> Result<(), &'static str> {
        let snapshot = self.raft.snapshot().filter(|snapshot| snapshot.meta.index == index);
        let snapshot = snapshot.ok_or("the snapshot to restore is the newest")?;
        self.machine.restore(snapshot).map_err(|_| "the state machine can read the stored snapshot")?;
        self.applied = index;
        Ok(())
    }

    /// Raft asks for no snapshot while it installs one, so the log holds every entry after the last snapshot.
    fn begin_snapshot(&mut self) {
        let (last, index) = (self.raft.snapshot().cloned(), self.applied);
        let first = last.as_ref().map_or(LogIndex::ZERO, |last| last.meta.index).next();
        let entries: Vec<_> = self.raft.log().between(first, index).cloned().collect();
        if entries.len() as u64 != index.next().0.saturating_sub(first.0) {
            return self.halt("the log holds every entry after the last snapshot");
        }
        let (mut machine, disk, work) = (self.blank.clone(), self.disk.clone(), self.work.clone());
        let make = move || {
            if let Some(last) = last {
                machine.restore(&last).map_err(|error| error.to_string())?;
            }
            entries.iter().for_each(|entry| drop(machine.apply(entry)));
            let (digest, data) = machine.snapshot(None);
            disk.stage_snapshot(index, digest, &data).map_err(|error| format!("the store failed: {error}"))?;
            Ok(Taken { index, digest, data, hash: None })
        };
        let (made, snapshot) = oneshot::channel();
        self.snapshot = Some(snapshot);
        tokio::task::spawn_blocking(move || {
            // The group may be gone by then.
            drop(made.send(make()));
            work.notify_one();
        });
    }

    fn halt(&mut self, fact: impl Into<String>) {
        self.broken.get_or_insert_with(|| fact.into());
    }
}
