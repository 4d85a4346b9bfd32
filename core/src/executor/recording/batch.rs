//! Connects a recording executor to a state machine on another thread.

use super::{Clock, LiveApplier, RecordingExecutor};
use crate::executor::{FinishedBatch, LogApplier, TaskQueue};
use crate::record::Recordable;
use crate::types::{MonoTime, TimeDelta};

impl<P: Recordable, C: Clock, M: LogApplier> RecordingExecutor<P, C, M> {
    /// From now on, tasks wait for [`Self::take_tasks`]. Returns the hook with which to run them.
    pub fn defer_tasks(&mut self) -> LiveApplier {
        self.node.defer_tasks();
        self.hook.applier
    }

    /// See [`DurableExecutor::take_tasks`](crate::executor::DurableExecutor::take_tasks).
    pub fn take_tasks(&mut self, queue: &mut TaskQueue) {
        self.node.take_tasks(queue);
    }

    /// See [`DurableExecutor::set_summary`](crate::executor::DurableExecutor::set_summary).
    pub fn set_summary(&mut self, summary: M) {
        self.node.set_summary(summary);
    }

    /// Reports the oldest unfinished batch, which ran for the time `elapsed`.
    pub fn on_batch_finished(&mut self, batch: FinishedBatch<M>, elapsed: TimeDelta) {
        let recorder = &mut self.node.hook;
        let now = recorder.read_clock();
        let started = MonoTime(recorder.last_reading.0.saturating_sub(elapsed.0));
        recorder.cause = None;
        if batch.has_restored() {
            recorder.restoring = Some((started, recorder.last_reading));
        } else if batch.entries > 0 {
            recorder.applying.0 = started;
        }
        self.node.finish_batch(batch);
        if let Some(report) = self.node.next_report() {
            self.step(now, report);
        }
    }
}
