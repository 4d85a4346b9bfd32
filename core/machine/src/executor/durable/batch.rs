//! Runs the deferred tasks on a state machine that lives outside the executor, usually on its own thread.
//!
//! 1. [`DurableExecutor::take_tasks`] moves the tasks to a [`TaskQueue`].
//! 2. The machine's thread calls [`TaskQueue::run_batch`], without waiting for the executor between two batches.
//! 3. [`DurableExecutor::finish_batch`] takes the results in the same order.
//!
//! The executor's own machine is then a *summary* of the real one as of the last finished batch. It returns the next
//! expiry, the convictions and the failure, and evaluates the empty query. The caller restores the real machine from
//! the stored snapshot before [`DurableExecutor::recover`].

use std::collections::VecDeque;

use quorumscope_base::entry::EntryRef;
use quorumscope_base::protocol::{ApplyResult, Protocol};
use quorumscope_base::types::LogIndex;

use super::frozen::StateSource;
use super::tasks::{MachineTask, TaskOutput, apply_entries};
use super::{ApplyHook, DurableExecutor, Hook};
use crate::executor::LogApplier;

/// Tasks that wait for the state machine. They count towards their executor's backlog, which bounds them.
#[derive(Debug, Default)]
pub struct TaskQueue {
    tasks: VecDeque<MachineTask>,
    /// The size of the tasks that were discarded since the last batch.
    discarded_bytes: u64,
}

/// The results of [`TaskQueue::run_batch`].
#[derive(Debug)]
pub struct FinishedBatch<M> {
    /// The number of entries that were applied.
    pub entries: u64,
    /// The machine's new applied index, if it has applied entries or restored a snapshot.
    pub applied: Option<LogIndex>,
    /// Whether the machine has failed or has rejected a snapshot. It must not be used again.
    pub has_failed: bool,
    outputs: Vec<TaskOutput<M>>,
    /// The share of the backlog that the batch frees.
    freed_bytes: u64,
}

impl<M> FinishedBatch<M> {
    /// Whether the machine has restored a snapshot.
    pub fn has_restored(&self) -> bool {
        matches!(self.outputs.first(), Some(TaskOutput::Restore(Ok(_))))
    }
}

impl TaskQueue {
    /// Whether there is no task.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Moves all tasks of `later_queue` to the end of this queue.
    pub fn append(&mut self, later_queue: &mut Self) {
        self.discarded_bytes += std::mem::take(&mut later_queue.discarded_bytes);
        for task in later_queue.tasks.drain(..) {
            self.push(task);
        }
    }

    /// Applies entries until `should_stop` returns true, or runs one task of another kind. `should_stop` is called
    /// after each entry, so a long burst of entries yields its results in several batches.
    pub fn run_batch<M: LogApplier>(
        &mut self,
        machine: &mut M,
        hook: &mut impl ApplyHook<M>,
        mut should_stop: impl FnMut() -> bool,
    ) -> FinishedBatch<M> {
        let freed_bytes = std::mem::take(&mut self.discarded_bytes);
        let mut batch =
            FinishedBatch { entries: 0, applied: None, has_failed: false, outputs: Vec::new(), freed_bytes };
        if matches!(self.tasks.front(), Some(MachineTask::Apply { .. })) {
            let has_transactions = machine.apply_in_transaction(&mut |apply| {
                let apply = |entry: EntryRef<'_>| {
                    let result = apply(entry);
                    if hook.needs_result(&entry) { result } else { None }
                };
                self.run_apply_tasks(&mut batch, apply, &mut should_stop);
            });
            if !has_transactions {
                self.run_apply_tasks(&mut batch, |entry| hook.apply(machine, entry), should_stop);
                machine.end_batch();
            }
        } else if let Some(task) = self.tasks.pop_front() {
            let mut output = task.run(machine, hook);
            match &mut output {
                TaskOutput::Restore(Ok(snapshot)) => batch.applied = Some(snapshot.meta.index),
                TaskOutput::Restore(Err(_)) => batch.has_failed = true,
                // The executor could not fall back on the machine if its log no longer allowed a replay.
                TaskOutput::Snapshot(state) | TaskOutput::Checkpoint { state, .. } => {
                    if state.is_none() {
                        *state = Some(StateSource::serialize(machine));
                    }
                }
                TaskOutput::Apply(_) | TaskOutput::Project(..) | TaskOutput::Read { .. } => {}
            }
            batch.outputs.push(output);
            batch.freed_bytes += task.bytes();
        }
        batch.has_failed |= machine.failure().is_some();
        batch
    }

    /// Applies the entries at the front of the queue, until `should_stop` returns true or another kind of task follows.
    fn run_apply_tasks<M>(
        &mut self,
        batch: &mut FinishedBatch<M>,
        mut apply: impl FnMut(EntryRef<'_>) -> Option<ApplyResult>,
        mut should_stop: impl FnMut() -> bool,
    ) {
        let mut is_stopped = false;
        while !is_stopped && let Some(task) = self.tasks.front_mut() {
            let task_bytes = task.bytes();
            let MachineTask::Apply { entries, through } = task else { return };
            let mut applied_count = 0;
            let applied = apply_entries(entries, *through, &mut apply, || {
                applied_count += 1;
                is_stopped = should_stop();
                is_stopped
            });

            // An interrupted task keeps the entries that it has left out.
            if applied.through == *through {
                self.tasks.pop_front();
                batch.freed_bytes += task_bytes;
            } else {
                entries.skip(applied_count);
                batch.freed_bytes += task_bytes - task.bytes();
            }
            batch.entries += applied_count as u64;
            batch.applied = Some(applied.through);
            batch.outputs.push(TaskOutput::Apply(applied));
        }
    }

    /// A restore discards the changes directly before it. A slow follower thereby catches up, and does not hold one
    /// snapshot after another.
    fn push(&mut self, task: MachineTask) {
        if let MachineTask::Restore(_) = task {
            let changes_state =
                |task: &mut MachineTask| matches!(task, MachineTask::Apply { .. } | MachineTask::Restore(_));
            while let Some(obsolete) = self.tasks.pop_back_if(changes_state) {
                self.discarded_bytes += obsolete.bytes();
            }
        }
        self.tasks.push_back(task);
    }
}

impl<P: Protocol, M: LogApplier, H: Hook<P, M>> DurableExecutor<P, M, H> {
    /// Moves the [deferred](Self::defer_tasks) tasks to `queue`, for a state machine outside the executor.
    ///
    /// The executor's own machine must be a summary of that one: see [`Self::finish_batch`]. An empty query whose index
    /// is applied is only a barrier, so the summary evaluates it at once.
    pub fn take_tasks(&mut self, queue: &mut TaskQueue) {
        while let Some(task) = self.tasks.front() {
            if let MachineTask::Read { request, index, .. } = task
                && request.query.is_empty()
                && *index <= self.applied
            {
                self.run_next_task();
            } else if let Some(task) = self.tasks.pop_front() {
                queue.push(task);
            }
        }
    }

    /// Takes the results of the oldest unfinished batch. Call [`Self::set_summary`] first if the batch has changed the
    /// summary. The caller then passes each [report](Self::next_report) to the node.
    pub fn finish_batch(&mut self, batch: FinishedBatch<M>) {
        self.release_task_bytes(batch.freed_bytes);
        for output in batch.outputs {
            if self.is_running()
                && let Err(reason) = self.finish_task(output)
            {
                self.halt(reason);
            }
        }
    }

    /// Replaces the executor's machine with a newer summary, which has the real machine's next expiry, convictions and
    /// failure. A failure halts the node.
    pub fn set_summary(&mut self, summary: M) {
        self.machine = summary;
        self.has_machine_changed = self.is_running();
    }
}
