//! The effects that use the state machine.
//!
//! Each becomes a task that owns its input, because the log may be compacted before the task runs. Tasks run in the
//! order of their effects: at once by default, or when the caller chooses.
//!
//! `MachineTask::run` needs only the machine, and `DurableExecutor::finish_task` only its output. `batch` therefore
//! runs the same code with the two on different threads.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::entry::{Entries, EntryKind, EntryRef};
use quorumscope_base::membership::{Edge, Membership};
use quorumscope_base::protocol::{ApplyResult, Effect, Input, Outcome, Protocol, ReadConsistency, ReadRequest};
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::types::{ClientId, Digest, LogIndex, RequestNumber, TimeDelta, WallTime};

use super::backlog::ITEM_OVERHEAD_BYTES;
use super::frozen::StateSource;
use super::{ApplyHook, DurableExecutor, Hook};
use crate::executor::{LogApplier, StopReason};
use crate::machine::InvalidSnapshot;

/// A postponement is reported only once the reported expiry is this close. Each command postpones its session's expiry,
/// and would otherwise cost another step. A protocol that wakes for the earlier time is corrected after that step.
const EXPIRY_HORIZON: TimeDelta = TimeDelta::from_secs(60);

/// Work for the state machine. See the [`Effect`] of the same name.
#[derive(Clone, Debug)]
pub(super) enum MachineTask {
    Apply { entries: Entries, through: LogIndex },
    Restore(Arc<Snapshot>),
    Snapshot,
    Checkpoint { is_final: bool },
    Project(Arc<Edge>),
    Read { request: ReadRequest, index: LogIndex, consistency: ReadConsistency },
}

/// The result of the [`MachineTask`] of the same name. A state is `None` if it [can be replayed](StateSource::capture).
#[derive(Debug)]
pub(super) enum TaskOutput<M> {
    Apply(AppliedEntries),
    Restore(Result<Arc<Snapshot>, InvalidSnapshot>),
    Snapshot(Option<StateSource<M>>),
    Checkpoint { state: Option<StateSource<M>>, is_final: bool },
    Project(Digest, Bytes),
    Read { client: ClientId, number: RequestNumber, consistency: ReadConsistency, result: Bytes },
}

#[derive(Debug, Default)]
pub(super) struct AppliedEntries {
    pub(super) through: LogIndex,
    results: Vec<ApplyResult>,
    /// The highest log time of the entries.
    log_time: WallTime,
    /// The membership in the last configuration among the entries.
    members: Option<Membership>,
}

/// The content of the next [`Input::Applied`].
#[derive(Clone, Debug, Default)]
pub(super) struct UnreportedResults {
    through: LogIndex,
    results: Vec<ApplyResult>,
}

impl MachineTask {
    /// The task's share of the backlog, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let payload_bytes = match self {
            Self::Apply { entries, .. } => entries.payload_bytes(),
            Self::Read { request, .. } => request.query.len() as u64,
            Self::Restore(_) | Self::Snapshot | Self::Checkpoint { .. } | Self::Project(_) => 0,
        };
        ITEM_OVERHEAD_BYTES + payload_bytes
    }

    #[inline]
    pub(super) fn run<M: LogApplier>(&self, machine: &mut M, hook: &mut impl ApplyHook<M>) -> TaskOutput<M> {
        match self {
            Self::Apply { entries, through } => {
                TaskOutput::Apply(apply_entries(entries, *through, |entry| hook.apply(machine, entry), || false))
            }
            Self::Restore(snapshot) => {
                TaskOutput::Restore(hook.restore(machine, snapshot).map(|()| Arc::clone(snapshot)))
            }
            Self::Snapshot => {
                machine.before_snapshot();
                TaskOutput::Snapshot(StateSource::capture(machine))
            }
            &Self::Checkpoint { is_final } => {
                let state = machine.checkpoint().map(StateSource::Tree).or_else(|| StateSource::capture(machine));
                TaskOutput::Checkpoint { state, is_final }
            }
            Self::Project(edge) => {
                let (digest, data) = machine.snapshot(Some(&edge.ranges));
                TaskOutput::Project(digest, data)
            }
            Self::Read { request, consistency, .. } => TaskOutput::Read {
                client: request.client,
                number: request.number,
                consistency: *consistency,
                result: machine.read(&request.query),
            },
        }
    }
}

/// `should_stop` is called after each entry, and the remaining entries are left out once it returns true.
#[inline]
pub(super) fn apply_entries(
    entries: &Entries,
    through: LogIndex,
    mut apply: impl FnMut(EntryRef<'_>) -> Option<ApplyResult>,
    mut should_stop: impl FnMut() -> bool,
) -> AppliedEntries {
    let mut applied = AppliedEntries { through, ..AppliedEntries::default() };
    let mut is_interrupted = false;
    for entry_run in entries.runs() {
        entry_run.visit(0..entry_run.count(), |entry: EntryRef<'_>| {
            if is_interrupted {
                return;
            }
            applied.log_time = applied.log_time.max(entry.log_time);
            if let Some(result) = apply(entry) {
                applied.results.push(result);
            }
            if entry.kind == EntryKind::Configuration
                && let Some(members) = Membership::decode(entry.payload)
            {
                applied.members = Some(members);
            }
            if should_stop() {
                is_interrupted = true;
                applied.through = entry.index;
            }
        });
        if is_interrupted {
            break;
        }
    }
    applied
}

impl<P: Protocol, M: LogApplier, H: Hook<P, M>> DurableExecutor<P, M, H> {
    /// From now on, applies, restores, reads and snapshots wait for [`Self::run_next_task`] or [`Self::take_tasks`].
    /// The protocol continues to vote and to replicate meanwhile.
    pub fn defer_tasks(&mut self) {
        self.defers_tasks = true;
    }

    /// The number of [deferred](Self::defer_tasks) tasks.
    pub fn pending_tasks(&self) -> usize {
        self.tasks.len()
    }

    /// Runs the oldest deferred task, if there is one. The caller then passes each [report](Self::next_report) to the
    /// node.
    pub fn run_next_task(&mut self) {
        let Some(task) = self.tasks.pop_front() else { return };
        self.release_task_bytes(task.bytes());
        if self.is_running()
            && let Err(reason) = self.run_task(&task)
        {
            self.halt(reason);
        }
    }

    /// Whether [`Self::next_report`] may return a report. After most steps there is none, and this check is cheaper.
    #[inline]
    pub fn may_report(&self) -> bool {
        let is_expiry_outdated = self.is_expiry_postponed && !self.is_expiry_distant();
        self.unreported_results.is_some()
            || self.has_machine_changed
            || is_expiry_outdated
            || self.unreported_projection.is_some()
    }

    fn is_expiry_distant(&self) -> bool {
        self.reported_expiry.is_some_and(|expiry| expiry > self.latest_time + EXPIRY_HORIZON)
    }

    /// Returns the next pending report from the state machine to the protocol.
    #[inline]
    pub fn next_report(&mut self) -> Option<Input<P::Message>> {
        if let Some(UnreportedResults { through, results }) = self.unreported_results.take() {
            return Some(Input::Applied { through, results });
        }

        let is_expiry_distant = self.is_expiry_distant();
        if self.has_machine_changed || (self.is_expiry_postponed && !is_expiry_distant) {
            let expiry = self.machine.next_expiry();
            self.is_expiry_postponed = is_expiry_distant && expiry > self.reported_expiry;
            if expiry != self.reported_expiry && !self.is_expiry_postponed {
                self.reported_expiry = expiry;
                return Some(Input::ExpiryAt(expiry));
            }

            self.has_machine_changed = false;
            let convictions = self.machine.convictions();
            let has_new_convictions = convictions.len() > self.reported_convictions;
            self.reported_convictions = convictions.len();
            if has_new_convictions {
                return Some(Input::Convicted(convictions.to_vec()));
            }
        }
        self.unreported_projection.take()
    }

    #[inline]
    pub(super) fn request_apply(&mut self, from: LogIndex, through: LogIndex) -> Result<(), StopReason> {
        if from != self.apply_requested.next() || !self.log.contains_range(from, through) {
            return Err(StopReason::Invariant("only logged entries are applied, in order"));
        }
        self.apply_requested = through;
        self.submit_task(MachineTask::Apply { entries: self.log.entries(from, through), through })
    }

    pub(super) fn request_restore(&mut self, index: LogIndex) -> Result<(), StopReason> {
        let Some(snapshot) = self.snapshot.clone().filter(|snapshot| snapshot.meta.index == index) else {
            return Err(StopReason::Invariant("the snapshot to restore is the latest in the store"));
        };
        self.apply_requested = index;
        self.submit_task(MachineTask::Restore(snapshot))
    }

    #[inline]
    pub(super) fn submit_task(&mut self, task: MachineTask) -> Result<(), StopReason> {
        if !self.defers_tasks {
            return self.run_task(&task);
        }
        let bytes = task.bytes();
        self.task_bytes += bytes;
        self.backlog_bytes += bytes;
        self.tasks.push_back(task);
        Ok(())
    }

    pub(super) fn release_task_bytes(&mut self, bytes: u64) {
        self.task_bytes -= bytes;
        self.backlog_bytes -= bytes;
    }

    fn run_task(&mut self, task: &MachineTask) -> Result<(), StopReason> {
        let output = task.run(&mut self.machine, &mut self.hook);
        if let TaskOutput::Apply(_) = output {
            self.machine.end_batch();
        }
        self.finish_task(output)
    }

    /// Takes the output of the oldest unfinished task.
    #[inline]
    pub(super) fn finish_task(&mut self, output: TaskOutput<M>) -> Result<(), StopReason> {
        match output {
            TaskOutput::Apply(applied) => self.on_applied(applied),
            TaskOutput::Restore(snapshot) => {
                let snapshot = snapshot?;
                self.on_restored(&snapshot);
                self.unreported_results.get_or_insert_default().through = self.applied;
            }
            TaskOutput::Snapshot(state) => self.outbox.snapshots.push(self.complete_capture(state)),
            TaskOutput::Checkpoint { state, is_final } => {
                self.outbox.checkpoints.push((self.complete_capture(state), is_final))
            }
            TaskOutput::Project(digest, data) => {
                self.unreported_projection = Some(Input::Projected { index: self.applied, digest, data });
            }
            TaskOutput::Read { client, number, consistency, result } => {
                let outcome = Outcome::Read { index: self.applied, consistency, result };
                self.execute(Effect::Respond { client, number, outcome });
            }
        }
        Ok(())
    }

    #[inline]
    fn on_applied(&mut self, AppliedEntries { through, mut results, log_time, members }: AppliedEntries) {
        if !self.is_running() {
            return;
        }
        match &mut self.unreported_results {
            Some(unreported) => {
                unreported.through = through;
                unreported.results.append(&mut results);
            }
            None => self.unreported_results = Some(UnreportedResults { through, results }),
        }

        if let Some(members) = members {
            self.members = members;
        }
        self.latest_time = self.latest_time.max(log_time);
        self.applied = through;
        self.applied_time = self.applied_time.max(log_time);
        self.has_machine_changed = true;
        self.hook.on_applied(through, &self.machine);
    }

    pub(super) fn on_restored(&mut self, snapshot: &Snapshot) {
        snapshot.data.release();
        self.applied = snapshot.meta.index;
        self.applied_time = snapshot.meta.log_time;
        self.members = snapshot.meta.membership.clone();
        self.has_machine_changed = true;
    }
}
