//! The event loop's side of a state machine's thread.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::driver::{EntryTimer, MachineLoad};
use quorumscope_core::executor::{FrozenState, LiveApplier, StopReason};
use quorumscope_core::types::{LogIndex, MonoTime};
use tokio::sync::Notify;

use super::worker::{LoopLink, Report};
use super::{MachineThread, PANICKED};
use crate::os::lock;
use crate::runtime::protocols::NativeProtocol;
use crate::runtime::settings::time_delta;
use crate::runtime::{Machine, Replica, StateCopy};

/// Continues on the event loop with the result of a call.
type Continuation<P> = Box<dyn FnOnce(&mut Replica<P>) + Send>;

/// The thread of a running replica's state machine.
pub(in crate::runtime) struct AttachedThread {
    thread: MachineThread,
    /// For each dispatch with entries that are not applied yet, its last index and its time.
    unapplied: VecDeque<(LogIndex, MonoTime)>,
    entry_timer: EntryTimer,
    /// The load at the start of this turn.
    pub(in crate::runtime) load: MachineLoad,
}

impl MachineThread {
    /// Connects the thread to a replica that has applied the entries up to `applied`.
    pub(in crate::runtime) fn attach(
        self,
        applier: LiveApplier,
        applied: LogIndex,
        wakeup: Arc<Notify>,
    ) -> AttachedThread {
        self.handle.shared.event_loop.get_or_init(|| LoopLink { wakeup, applier, applied });
        AttachedThread {
            thread: self,
            unapplied: VecDeque::new(),
            entry_timer: EntryTimer::default(),
            load: MachineLoad::default(),
        }
    }
}

impl<P: NativeProtocol> Replica<P> {
    /// Runs `read` with the state machine and its applied index, on whichever thread the machine lives. Then runs
    /// `then` on the event loop while the executor has that applied index. `then` is dropped if the node stops first.
    ///
    /// The caller must bound the number of its unfinished calls.
    pub(in crate::runtime) fn with_machine<T: Send + 'static>(
        &mut self,
        read: impl FnOnce(&Machine, LogIndex) -> T + Send + 'static,
        then: impl FnOnce(&mut Self, T) + Send + 'static,
    ) {
        let Some(attached) = &self.machine_thread else {
            let value = read(self.executor.machine(), self.executor.applied());
            return then(self, value);
        };
        let shared = &attached.thread.handle.shared;
        let mut queues = lock(&shared.queues);
        if queues.is_closed {
            return;
        }
        queues.push_call(Box::new(move |machine, applied| {
            let value = read(machine, applied);
            let continuation: Continuation<P> = Box::new(move |replica| then(replica, value));
            Some(Box::new(continuation))
        }));
        shared.wake_worker(queues);
    }

    /// Like [`Self::copy`], on whichever thread the machine lives. See [`Self::with_machine`].
    pub(in crate::runtime) fn request_copy(
        &mut self,
        then: impl FnOnce(&mut Self, Option<StateCopy>) + Send + 'static,
    ) {
        if self.machine_thread.is_none() {
            let copy = self.copy();
            return then(self, copy);
        }
        self.with_machine(FrozenState::from_machine, |replica, state| {
            let blank = replica.executor.machine().blank();
            let copy = replica.executor.applied_meta().map(|meta| StateCopy { meta, state, blank });
            then(replica, copy);
        });
    }

    /// Sends the executor's new tasks to the thread. Ends the thread if the node has halted.
    pub(in crate::runtime) fn dispatch_tasks(&mut self, now: MonoTime) {
        let Some(attached) = &mut self.machine_thread else { return };
        let shared = &attached.thread.handle.shared;
        if self.executor.stop_reason().is_some() {
            return shared.abandon();
        }
        if self.executor.pending_tasks() == 0 {
            return;
        }
        let dispatched = attached.unapplied.back().map_or(self.executor.applied(), |(index, _)| *index);
        if self.executor.apply_requested() > dispatched {
            attached.unapplied.push_back((self.executor.apply_requested(), now));
        }
        let mut queues = lock(&shared.queues);
        self.executor.take_tasks(&mut queues.tasks);
        if !queues.tasks.is_empty() {
            shared.wake_worker(queues);
        }
    }

    /// Passes the thread's reports to the executor, and measures its load.
    pub(in crate::runtime) fn poll_machine(&mut self, now: MonoTime) {
        let Some(attached) = &self.machine_thread else { return };
        let mut queues = lock(&attached.thread.handle.shared.queues);
        let reports = std::mem::take(&mut queues.reports);
        let busy_since = queues.busy_since;
        let has_exited = queues.is_closed;
        drop(queues);

        for report in reports {
            self.has_input = true;
            self.on_machine_report(report);
        }
        if has_exited {
            // If the machine has failed, its last report has already halted the node with that reason.
            self.halt(StopReason::StateMachine(PANICKED.into()));
        }

        let Some(attached) = &mut self.machine_thread else { return };
        while attached.unapplied.pop_front_if(|(index, _)| *index <= self.executor.applied()).is_some() {}
        attached.load = MachineLoad {
            entry_time: attached.entry_timer.mean(),
            queue_wait: now - attached.unapplied.front().map_or(now, |(_, since)| *since),
            busy: time_delta(busy_since.map_or(Duration::ZERO, |since| since.elapsed())),
        };
    }

    fn on_machine_report(&mut self, report: Report) {
        match report {
            Report::Summary(summary) => {
                let summary = self.executor.machine().with_state(summary);
                self.executor.set_summary(summary);
            }
            Report::Batch(batch, duration) => {
                if let Some(attached) = &mut self.machine_thread {
                    attached.entry_timer.record(batch.entries, time_delta(duration));
                }
                self.executor.on_batch_finished(batch, time_delta(duration));
            }
            Report::Returned(continuation) => {
                if self.executor.stop_reason().is_none()
                    && let Ok(continuation) = continuation.downcast::<Continuation<P>>()
                {
                    continuation(self);
                }
            }
        }
    }
}
