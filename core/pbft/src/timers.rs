//! The request timer and the polling timer (PBFT §4.5.2).
//!
//! The request timer tracks the oldest pending request. Its timeout doubles with each consecutive view change that
//! fails to execute the request, up to a maximum, so that a view eventually lasts long enough. Only executing *that*
//! request resets the timer, so a primary that starves one client is replaced. During a view change, the
//! timer starts only once a quorum has requested the view, so that no replica runs far ahead of the others. With the
//! rule `pbft.keep-timeout`, the next request starts from the timeout that worked.
//!
//! Without a pending request, the timer tracks an overdue expiry, for which the primary owes a tick.
//!
//! A primary with a stalled disk is replaced like a crashed one: its pre-prepares wait for the disk, so requests time
//! out at the backups.
//!
//! A second, much shorter timer polls the peers for missing data. See `catch_up`.

use quorumscope_base::internal::PendingWork;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{Now, Sequence, Term};

use super::event::{Event, ViewChangeReason};
use super::{Effects, Pbft};

/// The view, the `changing` flag, the last executed sequence number and the snapshot bytes received. A change in any of
/// them counts as progress.
pub(super) type Progress = (Term, bool, Sequence, u64);

impl<R: Rules> Pbft<R> {
    pub(super) fn on_deadline(&mut self, now: Now, out: &mut Effects) {
        if let Some(running) = self.timers.running().filter(|running| running.deadline <= now.mono) {
            let waited = running.deadline - running.armed;
            let reason = match self.timers.awaited {
                Some(_) => ViewChangeReason::RequestWaited(waited),
                None => ViewChangeReason::NewViewMissing(waited),
            };
            if self.config.settings.complain_on_timeout {
                self.arm_timer(now, self.timers.awaited, out);
                self.complain_of_timeout(now, waited, out);
            } else {
                self.begin_view_change(now, self.view.next(), reason, out);
            }
        }
        if self.timers.poll_at <= now.mono {
            self.renew_complaint(now, out);
            self.poll_peers(out);
            self.timers.polled(now, self.is_waiting());
        }
    }

    /// Starts the request timer for `awaited`, or for the new-view message if `awaited` is `None`.
    pub(super) fn arm_timer(&mut self, now: Now, awaited: Option<PendingWork>, out: &mut Effects) {
        self.timers.awaited = awaited;
        let timeout = self.timers.arm(now, self.on(Rule::PbftTimerGrows));
        out.note(|| Event::RequestTimerSet { timeout, attempts: self.timers.attempts }.into());
    }

    /// The work that the request timer is tracking.
    fn awaited(&self) -> Option<PendingWork> {
        self.timers.request.and(self.timers.awaited)
    }

    /// Updates the timers at the end of a step.
    pub(super) fn update_timers(&mut self, now: Now, out: &mut Effects) {
        self.timers.track_expiry(now, &self.kernel, &self.config.settings.tolerance);
        let received = self.snapshots.received();
        let progress = (self.view, self.changing, self.executed, received);
        let has_executed = progress.2 > self.progress.2;
        let awaited = self.awaited();
        if self.on(Rule::PbftKeepTimeout) && self.on(Rule::PbftTimerGrows) {
            self.timers.adapt(now, &self.kernel.pool, self.executed, self.order.through);
        }
        if !self.changing {
            self.update_request_timer(now, has_executed, out);
        }
        // Executing other requests does not count as progress: the awaited one may have to be ordered again.
        let still_waits = awaited.is_some() && self.awaited() == awaited;
        let executed = if still_waits { self.progress.2 } else { progress.2 };
        let has_moved = (progress.0, progress.1, executed, progress.3) != self.progress;
        if let Some(at) = self.timers.reset_polling(now, has_moved, self.is_waiting()) {
            self.timers.poll_at = at;
        }
        let is_paused = !self.changing && self.awaits_checkpoint();
        self.timers.set_paused(now, is_paused);
        if is_paused {
            self.monitor.cancel_wait();
        }
        self.progress = progress;
        self.timers.schedule_tick(now, self.tick_due_at().filter(|_| self.leads()));
    }

    fn update_request_timer(&mut self, now: Now, has_executed: bool, out: &mut Effects) {
        // Behind a stable checkpoint, a pending request may be executed already, so its age says nothing about the
        // primary. The signers of the checkpoint include f+1 honest replicas whose timers run.
        let is_timed = !self.is_over() && self.executed >= self.low();
        let oldest = if is_timed { self.timers.pending_work(&self.kernel.pool) } else { None };
        let running = self.awaited();
        // If any execution reset the timer, a primary could starve one client forever.
        let any_execution = has_executed && !self.config.rules.on(Rule::PbftTimerOfOneRequest);
        match oldest {
            Some(oldest) if running == Some(oldest) && !any_execution => {}
            Some(oldest) => {
                if running.is_some() {
                    self.timers.attempts = 0;
                }
                self.arm_timer(now, Some(oldest), out);
            }
            None => {
                if running.is_some() {
                    self.timers.attempts = 0;
                }
                self.timers.request = None;
            }
        }
    }

    /// On an idle primary, proposes an empty batch to advance log time if an expiry is due or log time lags the clock
    /// by `tolerance.jump`.
    pub(super) fn tick_if_due(&mut self, now: Now, out: &mut Effects) {
        let idle = self.order.through == self.executed && self.kernel.pool.is_empty() && self.may_propose();
        if !idle || !self.leads() {
            return;
        }
        let is_due = self.tick_due_at().is_some_and(|due| due <= now.wall);
        if is_due || self.timers.may_miss_expiry(now, &self.kernel) {
            self.propose(now, Vec::new(), out);
        }
    }

    fn tick_due_at(&self) -> Option<quorumscope_base::types::WallTime> {
        // An instance that has ordered nothing yet continues from the log time of its initial state.
        let time = self.order.time.or(self.kernel.log_time)?;
        Some(self.kernel.tick_due(time, self.config.settings.tolerance.jump))
    }
}
