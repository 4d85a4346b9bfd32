//! Timers.
//!
//! The request timer runs for the oldest pending request, and only the execution of *that* request resets it.
//! Heartbeats do not, and neither does progress for other clients. The timeout doubles with each consecutive term that
//! fails to execute the request, up to a cap. A leader with a stalled disk is replaced like a crashed one, because all
//! its messages wait for the disk. A second timer polls the peers for missing data.

use std::sync::Arc;

use super::event::WishReason;
use super::{Effects, Rounds};
use crate::crypto::Hash256;
use crate::replica::Bundle;
use crate::replica::epoch::change;
use crate::rules::{Rule, Rules};
use crate::types::{Now, Sequence, Term, WallTime};

/// A replica has made progress when one of these values changes.
pub(super) type Progress = (Term, bool, bool, Sequence, Sequence, u64);

impl<R: Rules> Rounds<R> {
    pub(super) fn on_deadline(&mut self, now: Now, out: &mut Effects) {
        if let Some(running) = self.timers.request.take_if(|running| running.deadline <= now.mono) {
            let waited = running.deadline - running.armed;
            let reason = if self.active { WishReason::RequestWaited(waited) } else { WishReason::LeadMissing(waited) };
            self.wish(now, reason, out);
        }
        if self.timers.poll_at <= now.mono {
            self.poll_peers(now, out);
            self.timers.polled(now, self.is_waiting());
        }
    }

    /// Updates the timers at the end of a step.
    pub(super) fn update_timers(&mut self, now: Now) {
        self.update_request_timer(now);
        let received = self.snapshots.received();
        let progress = (self.term, self.active, self.rooted, self.committed, self.chain.last(), received);
        if let Some(at) = self.timers.reset_polling(now, progress != self.progress, self.is_waiting()) {
            self.timers.poll_at = self.timers.poll_at.min(at);
        }
        self.progress = progress;
        self.timers.schedule_tick(now, self.tick_due_at().filter(|_| self.leads()));
    }

    fn update_request_timer(&mut self, now: Now) {
        let is_done = |awaited: &mut Hash256| self.kernel.pool.get(awaited).is_none();
        if self.timers.awaited.take_if(is_done).is_some() {
            (self.timers.attempts, self.timers.request) = (0, None);
        } else if self.committed > self.progress.3 && !self.on(Rule::HybridTimerOfOneRequest) {
            // If any execution reset the timer, a leader could starve one client forever.
            self.timers.request = None;
        }
        let oldest = self.kernel.pool.waiting().find(|bundle| !self.is_deferred(bundle)).map(|bundle| bundle.hash());
        if self.is_over() || self.awaited().is_some_and(|bundle| self.is_deferred(bundle)) {
            (self.timers.request, self.timers.awaited) = (None, None);
        }
        if self.is_over() || (oldest.is_none() && !self.kernel.pool.is_empty()) {
            // The pending requests are deferred until the next epoch, or until the threat level drops.
            self.timers.attempts = 0;
        }
        if self.is_over() {
            return;
        }
        if self.wished > self.term || self.is_silent() || (self.active && oldest.is_none()) {
            // No timer is needed: the replica has already sent a wish, has stopped, or has no pending request.
            self.timers.request = None;
            return;
        }
        self.timers.awaited = self.timers.awaited.or(oldest);
        if self.timers.request.is_none() {
            self.timers.arm(now, true);
        }
    }

    /// The bundle for which the request timer is running.
    fn awaited(&self) -> Option<&Arc<Bundle>> {
        self.kernel.pool.get(&self.timers.awaited?)
    }

    /// Returns the number of consecutive terms that have failed to execute the oldest pending request. Zero if that
    /// request is a membership change, which a leader may legitimately defer under threat.
    #[must_use]
    pub fn stalled_terms(&self) -> u32 {
        let attempts = self.timers.attempts;
        let is_of_change = attempts > 0 && self.awaited().is_some_and(|bundle| change::has_change(bundle));
        if is_of_change { 0 } else { attempts }
    }

    /// On an idle leader, proposes a tick if an expiry is due, or if the clock is at least `tolerance.jump` ahead of
    /// log time.
    pub(super) fn tick_if_due(&mut self, now: Now, out: &mut Effects) {
        let has_none = self.kernel.pool.waiting().all(|bundle| self.is_deferred(bundle));
        let idle = self.chain.last() == self.committed && has_none && self.may_propose();
        if idle && self.tick_due_at().is_some_and(|due| due <= now.wall) {
            self.propose(now, Vec::new(), out);
        }
    }

    fn tick_due_at(&self) -> Option<WallTime> {
        Some(self.kernel.tick_due(self.tip_time()?, self.config.settings.tolerance.jump))
    }
}
