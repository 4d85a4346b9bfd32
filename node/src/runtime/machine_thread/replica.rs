//! The event loop's side of a state machine's thread.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::driver::{EntryTimer, MachineLoad};
use quorumscope_core::executor::{FrozenState, LiveApplier, StopReason};
use quorumscope_core::machine::session::Payload;
use quorumscope_core::machine::user::split_command;
use quorumscope_core::record::{MachineCall, SymptomKind};
use quorumscope_core::types::{LogIndex, MonoTime};
use tokio::sync::Notify;

use super::summary::MachineSummary;
use super::worker::{EventLoopLink, Report};
use super::{MachineThread, PANIC_REASON};
use crate::os::lock;
use crate::runtime::protocols::NativeProtocol;
use crate::runtime::settings::time_delta;
use crate::runtime::symptoms::SLOW;
use crate::runtime::{Machine, Replica, StateCopy};

/// Continues on the event loop with the result of a call.
type Continuation<P> = Box<dyn FnOnce(&mut Replica<P>) + Send>;

/// The thread of a running replica's state machine.
pub(in crate::runtime) struct AttachedThread {
    thread: MachineThread,
    /// The dispatches with entries that are not applied yet, oldest first.
    unapplied_dispatches: VecDeque<Dispatch>,
    entry_timer: EntryTimer,
    /// The load at the start of this turn.
    pub(in crate::runtime) load: MachineLoad,
}

/// Entries that were sent to the thread together.
struct Dispatch {
    last_index: LogIndex,
    time: MonoTime,
}

impl MachineThread {
    /// Connects the thread to a replica that has applied the entries up to `applied`.
    pub(in crate::runtime) fn attach(
        self,
        applier: LiveApplier,
        applied: LogIndex,
        wakeup: Arc<Notify>,
    ) -> AttachedThread {
        self.handle.shared.event_loop.get_or_init(|| EventLoopLink { wakeup, applier, applied });
        AttachedThread {
            thread: self,
            unapplied_dispatches: VecDeque::new(),
            entry_timer: EntryTimer::default(),
            load: MachineLoad::default(),
        }
    }
}

impl<P: NativeProtocol> Replica<P> {
    /// Runs `read` with the state machine and its applied index, on whichever thread the machine lives. Then runs
    /// `on_result` on the event loop while the executor has that applied index. `on_result` is dropped if the node
    /// stops first.
    ///
    /// The caller must bound the number of its unfinished calls.
    pub(in crate::runtime) fn with_machine<T: Send + 'static>(
        &mut self,
        read: impl FnOnce(&Machine, LogIndex) -> T + Send + 'static,
        on_result: impl FnOnce(&mut Self, T) + Send + 'static,
    ) {
        let Some(attached) = &self.machine_thread else {
            let value = read(self.executor.machine(), self.executor.applied());
            return on_result(self, value);
        };
        let shared = &attached.thread.handle.shared;
        let mut queues = lock(&shared.queues);
        if queues.is_closed {
            return;
        }
        queues.push_call(Box::new(move |machine, applied| {
            let value = read(machine, applied);
            let continuation: Continuation<P> = Box::new(move |replica| on_result(replica, value));
            Some(Box::new(continuation))
        }));
        shared.wake_worker(queues);
    }

    /// Like [`Self::copy_state`], on whichever thread the machine lives. See [`Self::with_machine`].
    pub(in crate::runtime) fn request_state_copy(
        &mut self,
        on_result: impl FnOnce(&mut Self, Option<StateCopy>) + Send + 'static,
    ) {
        if self.machine_thread.is_none() {
            let copy = self.copy_state();
            return on_result(self, copy);
        }
        self.with_machine(FrozenState::from_machine, |replica, state| {
            let blank = replica.executor.machine().blank();
            let copy = replica.executor.applied_meta().map(|meta| StateCopy { meta, state, blank });
            on_result(replica, copy);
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

        let last_dispatched =
            attached.unapplied_dispatches.back().map_or(self.executor.applied(), |dispatch| dispatch.last_index);
        if self.executor.apply_requested() > last_dispatched {
            attached
                .unapplied_dispatches
                .push_back(Dispatch { last_index: self.executor.apply_requested(), time: now });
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
            self.halt(StopReason::StateMachine(PANIC_REASON.into()));
        }

        let Some(attached) = &mut self.machine_thread else { return };
        let applied = self.executor.applied();
        while attached.unapplied_dispatches.pop_front_if(|dispatch| dispatch.last_index <= applied).is_some() {}
        let oldest_dispatch = attached.unapplied_dispatches.front().map_or(now, |dispatch| dispatch.time);
        let busy_time = busy_since.map_or(Duration::ZERO, |since| since.elapsed());
        attached.load = MachineLoad {
            entry_time: attached.entry_timer.mean(),
            queue_wait: now - oldest_dispatch,
            busy: time_delta(busy_time),
        };
    }

    /// While `is_suspended`, the protocol appends no ticks for expiries. Any other entry still runs those that are due.
    pub(in crate::runtime) fn suspend_expiry(&mut self, is_suspended: bool) {
        if let Some(summary) = self.executor.machine().get::<MachineSummary>()
            && summary.is_expiry_suspended != is_suspended
        {
            self.set_summary(summary.clone(), is_suspended);
        }
    }

    fn set_summary(&mut self, mut summary: MachineSummary, is_expiry_suspended: bool) {
        summary.is_expiry_suspended = is_expiry_suspended;
        let summary = self.executor.machine().with_state(summary);
        self.executor.set_summary(summary);
    }

    fn on_machine_report(&mut self, report: Report) {
        match report {
            Report::Summary(summary) => {
                let previous = self.executor.machine().get::<MachineSummary>();
                self.set_summary(summary, previous.is_some_and(|previous| previous.is_expiry_suspended));
            }
            Report::Batch(batch, duration) => {
                if let Some(attached) = &mut self.machine_thread {
                    attached.entry_timer.record(batch.entries, time_delta(duration));
                }
                self.executor.on_batch_finished(batch, time_delta(duration));
            }
            Report::Slow(mut call, slowest) => {
                if let MachineCall::Apply { index, label } = &mut call
                    && let Some(entry) = self.executor.log().get(*index)
                    && let Some(Payload::Command { command, .. }) = Payload::decode(entry.payload)
                    && let Some((command_label, _)) = split_command(&command)
                {
                    command_label.clone_into(label);
                }
                self.observe_symptom(SymptomKind::SlowStateMachine { slowest, call }, slowest, SLOW);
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
