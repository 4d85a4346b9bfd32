//! One node's replica of one group: a [`DurableExecutor`] executor with its writer thread.

use std::sync::Arc;

use quorumscope_core::entry::Proposal;
use quorumscope_core::executor::{DurableExecutor, LogApplier};
use quorumscope_core::protocol::{Input, Outcome, ReadRequest};
use quorumscope_core::protocols::raft::{HardState, Message, Raft};
use quorumscope_core::snapshot::TakenSnapshot;
use quorumscope_core::types::{LogIndex, MonoTime, NodeId, Now, WriteId};
use tokio::sync::{Notify, oneshot, watch};

use super::counters::GroupCounters;
use super::shared::{Shared, start_writer};
use super::{Event, GroupId};
use crate::node::StartError;
use crate::node::observed::Observation;
use crate::node::protocols::NativeProtocol;
use crate::node::tracker::ProgressTracker;
use crate::storage::disk::Disk;
use crate::storage::router::Lane;
use crate::storage::store::Store;
use crate::storage::writer::{SLOW_DISK, WriteProgress, Writer, make_snapshot};

/// The local replica of one Raft group.
#[derive(Debug)]
pub struct Group<M> {
    id: GroupId,
    pub(super) executor: DurableExecutor<Raft, M, GroupCounters>,
    pub(super) blank: M,
    /// The applied index last reported to the owner.
    announced: LogIndex,
    proposals: Vec<Proposal>,
    reads: Vec<ReadRequest>,
    inputs: Vec<Input<Message>>,
    pub(super) writer: Writer<HardState>,
    written: watch::Receiver<WriteProgress>,
    pub(super) lane: Lane,
    /// The last write reported to the executor as durable.
    durable: Option<WriteId>,
    disk: Disk,
    snapshot: Option<oneshot::Receiver<Result<Option<TakenSnapshot>, String>>>,
    /// The earliest time at which low disk space may trigger another snapshot.
    pub(super) next_reclaim: MonoTime,
    /// The preferred leaders while no node is low on disk space.
    pub(super) default_zones: Vec<Vec<NodeId>>,
    work: Arc<Notify>,
    fatal_reported: bool,
    tracker: ProgressTracker,
}

impl<M: LogApplier + Clone + Send + 'static> Group<M> {
    /// The replica's Raft state: role, leader, term and log.
    #[must_use]
    pub fn raft(&self) -> &Raft {
        self.executor.protocol()
    }

    /// The replica's state machine.
    #[must_use]
    pub fn machine(&self) -> &M {
        self.executor.machine()
    }

    /// The index of the last applied entry.
    #[must_use]
    pub fn applied(&self) -> LogIndex {
        self.executor.applied()
    }

    /// The replica's disk, for statistics and fault injection.
    #[must_use]
    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    pub(super) fn start(
        id: GroupId,
        executor: DurableExecutor<Raft, M, GroupCounters>,
        store: impl Store<HardState>,
        blank: M,
        work: Arc<Notify>,
    ) -> Result<Self, StartError> {
        let disk = store.disk();
        let (writer, written) = start_writer(store, work.clone())?;
        Ok(Self {
            id,
            executor,
            blank,
            announced: LogIndex::ZERO,
            proposals: Vec::new(),
            reads: Vec::new(),
            inputs: Vec::new(),
            writer,
            written,
            lane: Lane::default(),
            durable: None,
            disk,
            snapshot: None,
            next_reclaim: MonoTime(0),
            default_zones: Vec::new(),
            work,
            fatal_reported: false,
            tracker: ProgressTracker::default(),
        })
    }

    pub(super) async fn close(self) {
        let mut written = self.written.clone();
        drop(self);
        while written.changed().await.is_ok() {}
    }

    pub(super) fn observe(&self, now: MonoTime) -> Observation {
        let GroupCounters { counters, pending, .. } = &self.executor.hook;
        let observed = Observation::of(
            &self.executor,
            &self.tracker,
            pending.len(),
            self.writer.oldest_wait(now),
            counters.clone(),
        );
        Observation { members: self.raft().membership().clone(), ..observed }
    }

    pub(super) fn is_snapshotting(&self) -> bool {
        self.snapshot.is_some()
    }

    pub(super) fn submit(&mut self, input: Input<Message>) {
        match input {
            Input::Propose(proposals) => self.proposals.extend(proposals),
            Input::Read(reads) => self.reads.extend(reads),
            other => self.inputs.push(other),
        }
    }

    /// Processes completed writes and snapshots, timers and queued inputs, then starts one batch of writes.
    pub(super) fn turn(&mut self, now: Now, shared: &mut Shared, events: &mut Vec<Event>) {
        self.on_written(now, &shared.written, events);
        if let Some(made) = self.snapshot.as_mut().and_then(|made| made.try_recv().ok()) {
            self.snapshot = None;
            self.executor.hook.counters.snapshots += u64::from(matches!(made, Ok(Some(_))));
            match made {
                Ok(None) => {
                    let state = self.executor.freeze();
                    self.executor.outbox.snapshots.push(state);
                }
                Ok(Some(taken)) => self.step(now, Input::SnapshotTaken(Box::new(taken)), events),
                Err(fact) => self.executor.halt(&fact),
            }
        }
        if self.executor.next_deadline().is_some_and(|deadline| deadline <= now.mono) {
            self.step(now, Input::DeadlineReached, events);
        }
        if self.is_stalled(now) {
            let refuse = |it: Proposal| Event::Response(self.id, it.client, it.number, Outcome::Overloaded);
            events.extend(self.proposals.drain(..).map(refuse));
        }
        self.proposals.iter().for_each(|proposal| self.executor.hook.on_submitted(now.mono, proposal));
        let mut inputs = std::mem::take(&mut self.inputs);
        inputs.extend((!self.proposals.is_empty()).then(|| Input::Propose(std::mem::take(&mut self.proposals))));
        inputs.extend((!self.reads.is_empty()).then(|| Input::Read(std::mem::take(&mut self.reads))));
        inputs.into_iter().for_each(|input| self.step(now, input, events));

        if std::mem::replace(&mut self.announced, self.executor.applied()) != self.applied() {
            events.push(Event::Applied(self.id));
        }
        let (writes, mark) = (&mut self.executor.outbox.writes, self.disk.mark().filter(|_| !shared.is_tight));
        self.writer.track(now.mono, writes);
        if let Err(fact) = self.writer.queue(&mut shared.router.route(&mut self.lane, writes, mark)) {
            self.executor.halt(fact);
        }
        self.tracker.on_turn(&self.executor);
        self.begin_snapshot();
        if let Some(fact) = self.executor.fatal_error().filter(|_| !self.fatal_reported) {
            self.fatal_reported = true;
            events.push(Event::Fatal(self.id, fact.into()));
        }
    }

    /// Passes one input to Raft and converts its responses into events.
    pub(super) fn step(&mut self, now: Now, input: Input<Message>, events: &mut Vec<Event>) {
        if matches!(input, Input::Receive { .. }) && self.is_stalled(now) {
            return;
        }
        let sign = match &input {
            Input::Receive { from, message } => {
                <Raft as NativeProtocol>::progress_hint(message).map(|sign| (*from, sign))
            }
            _ => None,
        };
        self.executor.step(now, input);
        if let Some(loss) = sign.and_then(|(from, sign)| self.tracker.on_hint(from, sign, &self.executor)) {
            loss.log(Some(self.id.0));
        }
        let (role, term, leader) = (self.raft().role(), self.raft().current_term(), self.raft().leader());
        let DurableExecutor { outbox, hook: tally, .. } = &mut self.executor;
        tally.elections.count(&mut tally.counters, role, term, leader);
        for response in outbox.responses.drain(..) {
            tally.on_response(now.mono, &response);
            events.push(Event::Response(self.id, response.client, response.number, response.outcome));
        }
        events.extend(outbox.operator.drain(..).map(|response| Event::Operator(self.id, response)));
    }

    /// Whether a write has waited `SLOW_DISK` for disk space. Input is then rejected, as it could queue more writes.
    fn is_stalled(&self, now: Now) -> bool {
        self.disk.is_stalled() && self.writer.oldest_wait(now.mono) >= SLOW_DISK
    }

    fn on_written(&mut self, now: Now, shared: &WriteProgress, events: &mut Vec<Event>) {
        let WriteProgress { through, failed } = self.written.borrow().clone();
        let through = self.lane.on_written(through, shared.through);
        if let Some(write_id) = through.filter(|_| through > self.durable) {
            self.durable = through;
            self.writer.on_written(write_id);
            self.step(now, Input::Written(write_id), events);
        }
        if let Some(error) = failed.as_ref().or(shared.failed.as_ref()) {
            self.executor.halt(&format!("the store failed: {error}"));
        }
    }

    /// Starts a requested snapshot in the background. Raft requests only one at a time.
    fn begin_snapshot(&mut self) {
        let Some(state) = self.executor.outbox.snapshots.pop() else { return };
        let (blank, disk, work) = (self.blank.clone(), self.disk.clone(), self.work.clone());
        let (made, snapshot) = oneshot::channel();
        self.snapshot = Some(snapshot);
        tokio::task::spawn_blocking(move || {
            // The group may have been dropped by now.
            drop(made.send(make_snapshot(state, blank, &disk, false)));
            work.notify_one();
        });
    }
}
