//! Timers.
//!
//! The request timer runs for the oldest pending request, and only the execution of *that* request resets it.
//! Heartbeats do not, and neither does progress for other clients. The timeout doubles with each consecutive term that
//! fails to execute the request, up to a cap. A leader with a stalled disk is replaced like a crashed one, because all
//! its messages wait for the disk. A second timer polls the peers for missing data.
//!
//! Without a pending request, the timer tracks an overdue expiry, for which the leader owes a tick.
//!
//! The next request starts from the timeout that worked. Terms that time out raise the threat level, but slow links and
//! overloaded machines are not an attack. So a term does not count if its leader's messages arrive after it has ended,
//! as long as the timeout can still grow.

use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Now, Sequence, Term, WallTime};
use quorumscope_bft::internal::AdaptiveTimeout;

use super::event::WishReason;
use super::{Effects, Rounds};

/// Makes the request timeout double with each failed term.
pub(super) const WITH_BACKOFF: bool = true;

/// A replica has made progress when one of these values changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    term: Term,
    is_active: bool,
    is_aligned: bool,
    committed: Sequence,
    last_link: Sequence,
    /// The bytes that the state transfer has received.
    transferred_bytes: u64,
}

/// The terms that ended although their leaders were running.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LateTerms {
    /// How many of the consecutive failed terms were late.
    count: u32,
    /// The latest term that was late.
    last: Option<Term>,
}

impl<R: Rules> Rounds<R> {
    /// The request timeout, which the next instance inherits.
    pub(crate) fn timeout(&self) -> AdaptiveTimeout {
        self.timers.timeout
    }

    /// Continues with the request timeout of the previous instance.
    pub(crate) fn inherit_timeout(&mut self, timeout: AdaptiveTimeout) {
        self.timers.timeout = timeout;
    }

    pub(super) fn on_deadline(&mut self, now: Now, out: &mut Effects) {
        if let Some(timer) = self.timers.running_request_timer()
            && timer.deadline <= now.mono
        {
            self.timers.request = None;
            let waited = timer.deadline - timer.armed;
            let reason =
                if self.is_active { WishReason::RequestWaited(waited) } else { WishReason::LeadMissing(waited) };
            self.wish_for_next_term(now, reason, out);
        }
        if self.timers.poll_at <= now.mono {
            self.poll_peers(now, out);
            self.timers.on_polled(now, self.is_waiting());
        }
    }

    /// Updates the timers at the end of a step.
    pub(super) fn update_timers(&mut self, now: Now) {
        // A request that the switch completes has waited for that switch, so PBFT must not inherit its duration.
        if self.on(Rule::HybridKeepTimeout) && !self.has_stopped_participating() {
            self.timers.adapt(now, &self.kernel.pool, self.committed, self.chain.last_sequence());
        }
        self.update_request_timer(now);
        self.late_terms.count = self.late_terms.count.min(self.timers.failed_views);

        let progress = Progress {
            term: self.term,
            is_active: self.is_active,
            is_aligned: self.is_aligned,
            committed: self.committed,
            last_link: self.chain.last_sequence(),
            transferred_bytes: self.snapshots.received_bytes(),
        };
        if let Some(poll_at) = self.timers.reset_polling(now, progress != self.progress, self.is_waiting()) {
            self.timers.poll_at = self.timers.poll_at.min(poll_at);
        }

        let is_paused = self.is_active && self.awaits_checkpoint();
        self.timers.set_paused(now, is_paused);
        if is_paused {
            self.leader_monitor.cancel_wait();
        }
        self.progress = progress;

        let next_tick = if self.is_leading() { self.tick_due_at() } else { None };
        self.timers.schedule_tick(now, next_tick);
    }

    fn update_request_timer(&mut self, now: Now) {
        self.timers.track_expiry(now, &self.kernel, &self.config.settings.tolerance);
        let oldest_work = self.timers.pending_work(&self.kernel.pool);
        if self.timers.awaited.is_some() && self.timers.awaited != oldest_work {
            // The timed work is done.
            self.timers.awaited = None;
            self.timers.failed_views = 0;
            self.timers.request = None;
        } else if self.committed > self.progress.committed && !self.on(Rule::HybridTimerOfOneRequest) {
            // If any execution reset the timer, a leader could starve one client forever.
            self.timers.request = None;
        }
        if self.has_epoch_ended() {
            // Pending work waits for the next epoch.
            self.timers.request = None;
            self.timers.awaited = None;
            self.timers.failed_views = 0;
            return;
        }

        // Behind a stable checkpoint, a pending request may be executed already.
        let has_work_to_time = oldest_work.is_some() && self.committed >= self.stable_sequence();
        let has_wished = self.wished_term > self.term;
        let is_idle = self.is_active && !has_work_to_time;
        if has_wished || self.has_stopped_participating() || is_idle {
            // No timer is needed: the replica has already sent a wish, has stopped, or has no request to time.
            self.timers.request = None;
            return;
        }
        self.timers.awaited = oldest_work;
        if self.timers.request.is_none() {
            self.timers.start_request_timer(now, WITH_BACKOFF);
        }
    }

    /// Records a message that `from` sent as the leader of `term`, if that term has ended.
    pub(super) fn record_late_term(&mut self, from: NodeId, term: Term) {
        let is_late = term < self.term && self.late_terms.last < Some(term) && self.leader_of(term) == Some(from);
        let (_, max_timeout) = self.config.settings.request_timeout;
        let can_grow = self.timers.request_timeout(WITH_BACKOFF) < max_timeout;
        if is_late && can_grow && self.on(Rule::HybridKeepTimeout) {
            self.late_terms = LateTerms { count: self.late_terms.count + 1, last: Some(term) };
        }
    }

    /// On a follower, probes the leader, and wishes for the next term if the leader is persistently slow.
    pub(super) fn monitor_leader(&mut self, now: Now, out: &mut Effects) {
        self.leader_monitor.prober.time_write(now, &self.kernel);
        let Some(leader) = self.active_leader().filter(|leader| *leader != self.kernel.id) else { return };
        if self.has_epoch_ended() || !self.on(Rule::HybridReplaceSlowLeader) {
            return;
        }
        if let Some(delay) =
            self.leader_monitor.evaluate(now, leader, &self.quorum, &self.kernel.pool, &self.timers.timeout)
        {
            self.wish_for_next_term(now, WishReason::LeaderSlow(delay), out);
        }
        self.leader_monitor.probe_if_due(now, self.kernel.id, leader, &self.quorum, out);
    }

    /// Returns the number of consecutive terms that have failed to execute the oldest pending request, except for late
    /// ones.
    #[must_use]
    pub fn stalled_terms(&self) -> u32 {
        self.timers.failed_views.saturating_sub(self.late_terms.count)
    }

    /// On an idle leader, proposes a tick if an expiry is due, or if the clock is at least `tolerance.jump` ahead of
    /// log time.
    pub(super) fn tick_if_due(&mut self, now: Now, out: &mut Effects) {
        let is_idle = self.chain.last_sequence() == self.committed && self.kernel.pool.is_empty() && self.may_propose();
        if !is_idle {
            return;
        }
        let is_due = self.tick_due_at().is_some_and(|due| due <= now.wall);
        if is_due || self.timers.may_miss_expiry(now, &self.kernel) {
            self.propose(now, Vec::new(), out);
        }
    }

    fn tick_due_at(&self) -> Option<WallTime> {
        let log_time = self.tip_timestamp()?;
        Some(self.kernel.next_tick_time(log_time, self.config.settings.tolerance.jump))
    }
}
