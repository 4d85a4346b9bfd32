//! The effects that use the state machine.
//!
//! Each becomes a task that owns its input, because the log may be compacted before the task runs. Tasks run in the
//! order of their effects: at once by default, or when the caller chooses.

use std::sync::Arc;

use super::backlog::ITEM_BYTES;
use super::{DurableExecutor, Hook};
use crate::entry::{Entries, EntryKind, EntryRef};
use crate::executor::{LogApplier, StopReason};
use crate::membership::{Edge, Membership};
use crate::protocol::{Effect, Input, Outcome, Protocol, ReadConsistency, ReadRequest};
use crate::snapshot::Snapshot;
use crate::types::{LogIndex, TimeDelta};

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
    Read(ReadRequest, ReadConsistency),
}

impl MachineTask {
    /// The task's share of the backlog, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let payloads = match self {
            Self::Apply { entries, .. } => entries.payload_bytes(),
            Self::Read(request, _) => request.query.len() as u64,
            Self::Restore(_) | Self::Snapshot | Self::Checkpoint { .. } | Self::Project(_) => 0,
        };
        ITEM_BYTES + payloads
    }
}

impl<P: Protocol, M: LogApplier, H: Hook<P, M>> DurableExecutor<P, M, H> {
    /// From now on, applies, restores, reads and snapshots wait for [`Self::run_next_task`]. The protocol continues to
    /// vote and to replicate meanwhile.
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
        self.backlog_bytes -= task.bytes();
        if self.is_running()
            && let Err(reason) = self.run(task)
        {
            self.halt(reason);
        }
    }

    /// Returns the next pending report from the state machine to the protocol.
    #[inline]
    pub fn next_report(&mut self) -> Option<Input<P::Message>> {
        if let Some((through, results)) = self.unreported.take() {
            return Some(Input::Applied { through, results });
        }
        let is_distant = self.expiry.is_some_and(|reported| reported > self.latest_time + EXPIRY_HORIZON);
        if self.changed || (self.is_expiry_postponed && !is_distant) {
            let expiry = self.machine.next_expiry();
            self.is_expiry_postponed = is_distant && expiry > self.expiry;
            if expiry != self.expiry && !self.is_expiry_postponed {
                self.expiry = expiry;
                return Some(Input::ExpiryAt(expiry));
            }
            self.changed = false;
            let convicted = self.machine.convicted();
            if std::mem::replace(&mut self.convictions, convicted.len()) < convicted.len() {
                return Some(Input::Convicted(convicted.to_vec()));
            }
        }
        self.projected.take()
    }

    #[inline]
    pub(super) fn request_apply(&mut self, from: LogIndex, through: LogIndex) -> Result<(), StopReason> {
        if from != self.apply_requested.next() || !self.log.contains_range(from, through) {
            return Err(StopReason::Invariant("only logged entries are applied, in order"));
        }
        self.apply_requested = through;
        self.submit(MachineTask::Apply { entries: self.log.entries(from, through), through })
    }

    pub(super) fn request_restore(&mut self, index: LogIndex) -> Result<(), StopReason> {
        let Some(snapshot) = self.snapshot.clone().filter(|snapshot| snapshot.meta.index == index) else {
            return Err(StopReason::Invariant("the snapshot to restore is the latest in the store"));
        };
        self.apply_requested = index;
        self.submit(MachineTask::Restore(snapshot))
    }

    #[inline]
    pub(super) fn submit(&mut self, task: MachineTask) -> Result<(), StopReason> {
        if !self.defers_tasks {
            return self.run(task);
        }
        self.backlog_bytes += task.bytes();
        self.tasks.push_back(task);
        Ok(())
    }

    fn run(&mut self, task: MachineTask) -> Result<(), StopReason> {
        match task {
            MachineTask::Apply { entries, through } => self.apply(&entries, through),
            MachineTask::Restore(snapshot) => {
                self.restore(&snapshot)?;
                self.unreported.get_or_insert_default().0 = snapshot.meta.index;
            }
            MachineTask::Snapshot => self.outbox.snapshots.push(self.freeze()),
            MachineTask::Checkpoint { is_final } => {
                let state = self.freeze_tree();
                self.outbox.checkpoints.push((state, is_final));
            }
            MachineTask::Project(edge) => {
                let (digest, data) = self.machine.snapshot(Some(&edge.ranges));
                self.projected = Some(Input::Projected { index: self.applied, digest, data });
            }
            MachineTask::Read(request, consistency) => {
                let result = self.machine.read(&request.query);
                let outcome = Outcome::Read { index: self.applied, consistency, result };
                self.execute(Effect::Respond { client: request.client, number: request.number, outcome });
            }
        }
        Ok(())
    }

    #[inline]
    fn apply(&mut self, entries: &Entries, through: LogIndex) {
        let (last, results) = self.unreported.get_or_insert_default();
        let mut apply_entry = |entry: EntryRef<'_>| {
            self.latest_time = self.latest_time.max(entry.log_time);
            if let Some(result) = self.hook.apply(&mut self.machine, entry) {
                results.push(result);
            }
            if entry.kind == EntryKind::Configuration
                && let Some(members) = Membership::decode(entry.payload)
            {
                self.members = members;
            }
        };
        for run in entries.runs() {
            run.visit(0..run.count(), &mut apply_entry);
        }
        *last = through;
        if self.is_running() {
            self.applied = through;
            self.changed = true;
            self.hook.on_applied(through, &self.machine);
        }
    }

    pub(super) fn restore(&mut self, snapshot: &Snapshot) -> Result<(), StopReason> {
        self.hook.restore(&mut self.machine, snapshot)?;
        snapshot.data.release();
        self.applied = snapshot.meta.index;
        self.members = snapshot.meta.membership.clone();
        self.changed = true;
        Ok(())
    }
}
