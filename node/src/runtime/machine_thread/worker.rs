//! The code that runs on a state machine's thread, and the queues that feed it.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use quorumscope_core::executor::{FinishedBatch, LiveApplier, TaskQueue};
use quorumscope_core::record::MachineCall;
use quorumscope_core::types::{LogIndex, TimeDelta};
use tokio::sync::Notify;

use super::summary::MachineSummary;
use crate::os::lock;
use crate::runtime::Machine;
use crate::runtime::settings::time_delta;
use crate::runtime::symptoms::SLOW;

/// A batch ends with the first entry that finishes after this time, so that responses and reads wait no longer.
const TIME_SLICE: Duration = Duration::from_millis(10);

/// Receives the machine and its applied index between two batches. May return a value for the event loop.
pub(super) type Call = Box<dyn FnOnce(&mut Machine, LogIndex) -> Option<Box<dyn Any + Send>> + Send>;

/// A message to the event loop.
pub(super) enum Report {
    /// The summary has changed. Precedes the batch or the call that changed it.
    Summary(MachineSummary),
    Batch(FinishedBatch<Machine>, Duration),
    Returned(Box<dyn Any + Send>),
    /// A call has taken this long. Precedes its batch, and lacks the command's label.
    Slow(MachineCall, TimeDelta),
}

#[derive(Default)]
pub(super) struct SharedQueues {
    pub(super) queues: Mutex<Queues>,
    work_available: Condvar,
    /// Set before the first task.
    pub(super) event_loop: OnceLock<EventLoopLink>,
}

pub(super) struct EventLoopLink {
    pub(super) wakeup: Arc<Notify>,
    pub(super) applier: LiveApplier,
    /// The applied index at startup.
    pub(super) applied: LogIndex,
}

#[derive(Default)]
pub(super) struct Queues {
    pub(super) tasks: TaskQueue,
    /// The calls by their order of arrival.
    pub(super) calls: BTreeMap<u64, Call>,
    last_call_key: u64,
    /// Each report completes queued work, and the event loop takes all of them in every turn.
    pub(super) reports: Vec<Report>,
    /// When the current batch or call began. `None` while the thread waits for work.
    pub(super) busy_since: Option<Instant>,
    /// Whether the thread starts no more work.
    pub(super) is_closed: bool,
}

impl Queues {
    /// Returns the call's key in `calls`.
    pub(super) fn push_call(&mut self, call: Call) -> u64 {
        self.last_call_key += 1;
        self.calls.insert(self.last_call_key, call);
        self.last_call_key
    }
}

impl SharedQueues {
    /// Releases the lock after work was added. Spares the system call if the thread is busy.
    pub(super) fn wake_worker(&self, queues: MutexGuard<'_, Queues>) {
        let is_idle = queues.busy_since.is_none();
        drop(queues);
        if is_idle {
            self.work_available.notify_one();
        }
    }

    /// Closes the queues because the node has stopped. Frees their contents, which the handles would keep alive.
    pub(super) fn abandon(&self) {
        self.close();
        let mut queues = lock(&self.queues);
        queues.tasks = TaskQueue::default();
        let reports = std::mem::take(&mut queues.reports);
        drop(queues);
        drop(reports);
    }

    /// Fails the queued calls, and makes the thread exit after its current batch or call.
    fn close(&self) {
        let mut queues = lock(&self.queues);
        queues.is_closed = true;
        // The calls own application values, whose destructors must not run under the lock.
        let calls = std::mem::take(&mut queues.calls);
        self.wake_worker(queues);
        drop(calls);
    }

    fn wake_event_loop(&self) {
        if let Some(link) = self.event_loop.get() {
            link.wakeup.notify_one();
        }
    }
}

/// Closes the queues when the thread ends, even by a panic.
struct CloseOnExit<'a>(&'a SharedQueues);

impl Drop for CloseOnExit<'_> {
    fn drop(&mut self) {
        self.0.close();
        self.0.wake_event_loop();
    }
}

enum Work {
    Batch,
    Call(Call),
}

struct Worker<'a> {
    shared: &'a SharedQueues,
    machine: Machine,
    /// `None` until a task has changed the state.
    applied: Option<LogIndex>,
    /// The last summary that was reported.
    summary: Option<MachineSummary>,
    tasks: TaskQueue,
    /// The time spent on batches and on calls since one kind last had no work. The kind with less runs next, so that
    /// neither can starve the other.
    batch_time: Duration,
    call_time: Duration,
}

/// Builds the machine, runs it until the queues are closed or it fails, and drops it.
pub(super) fn run(shared: &SharedQueues, build: impl FnOnce() -> Machine) {
    let _close = CloseOnExit(shared);
    let mut worker = Worker {
        shared,
        machine: build(),
        applied: None,
        summary: None,
        tasks: TaskQueue::default(),
        batch_time: Duration::ZERO,
        call_time: Duration::ZERO,
    };
    while let Some((work, start)) = worker.next_work() {
        match work {
            Work::Batch => worker.run_batch(start),
            Work::Call(call) => worker.run_call(call, start),
        }
    }
}

impl Worker<'_> {
    /// Waits for work, and returns it with its start time. Returns `None` once the queues are closed.
    fn next_work(&mut self) -> Option<(Work, Instant)> {
        let mut queues = lock(&self.shared.queues);
        loop {
            if queues.is_closed {
                return None;
            }
            self.tasks.append(&mut queues.tasks);
            if self.tasks.is_empty() || queues.calls.is_empty() {
                self.batch_time = Duration::ZERO;
                self.call_time = Duration::ZERO;
            }

            let work = if self.call_time <= self.batch_time
                && let Some((_, call)) = queues.calls.pop_first()
            {
                Work::Call(call)
            } else if !self.tasks.is_empty() {
                Work::Batch
            } else {
                queues.busy_since = None;
                queues = self.shared.work_available.wait(queues).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            let start = Instant::now();
            queues.busy_since = Some(start);
            return Some((work, start));
        }
    }

    fn run_batch(&mut self, start: Instant) {
        let Some(link) = self.shared.event_loop.get() else { return self.shared.close() };
        let mut applier = link.applier;
        let deadline = start + TIME_SLICE;
        let mut last_entry_end = start;
        let batch = self.tasks.run_batch(&mut self.machine, &mut applier, || {
            last_entry_end = Instant::now();
            last_entry_end >= deadline
        });
        let duration = start.elapsed();
        // The entries before the last one have all fitted into the time slice.
        let call = match batch.applied {
            _ if batch.has_restored() => MachineCall::Restore,
            Some(index) if last_entry_end - start >= duration / 2 => MachineCall::Apply { index, label: String::new() },
            Some(_) | None => MachineCall::Save,
        };
        self.report_if_slow(call, duration);
        let has_failed = batch.has_failed;
        self.batch_time += duration;
        self.applied = batch.applied.or(self.applied);
        self.send_report(Some(Report::Batch(batch, duration)));
        if has_failed {
            self.shared.close();
        }
    }

    fn run_call(&mut self, call: Call, start: Instant) {
        let applied_at_startup = self.shared.event_loop.get().map_or(LogIndex::ZERO, |link| link.applied);
        let returned = call(&mut self.machine, self.applied.unwrap_or(applied_at_startup));
        let duration = start.elapsed();
        self.call_time += duration;
        // Only the node's own calls return a value to the event loop, and they copy the state.
        self.report_if_slow(if returned.is_some() { MachineCall::Save } else { MachineCall::Read }, duration);
        self.send_report(returned.map(Report::Returned));
    }

    fn report_if_slow(&self, call: MachineCall, duration: Duration) {
        if time_delta(duration) >= SLOW && self.shared.event_loop.get().is_some() {
            lock(&self.shared.queues).reports.push(Report::Slow(call, time_delta(duration)));
        }
    }

    /// Sends `report` to the event loop, preceded by the summary if that has changed.
    fn send_report(&mut self, report: Option<Report>) {
        if self.shared.event_loop.get().is_none() {
            return;
        }
        let summary = MachineSummary::from_machine(&self.machine);
        let has_changed = self.summary.as_ref() != Some(&summary);
        if !has_changed && report.is_none() {
            return;
        }

        let mut queues = lock(&self.shared.queues);
        if queues.is_closed {
            return;
        }
        if has_changed {
            self.summary = Some(summary.clone());
            queues.reports.push(Report::Summary(summary));
        }
        if let Some(report) = report {
            queues.reports.push(report);
        }
        drop(queues);
        self.shared.wake_event_loop();
    }
}
