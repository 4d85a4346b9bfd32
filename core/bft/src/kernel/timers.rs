//! The request timer, which detects a faulty leader, and the timer for polling peers.
//!
//! The request timeout doubles with each consecutive view that fails to execute the awaited request (PBFT §4.5.2).
//! [`AdaptiveTimeout`] decides how much of that to keep. A second, shorter timer polls the peers for missing messages,
//! and backs off while there is no progress.
//!
//! A slow state machine is not the leader's fault. The request timer pauses while the window is used up, and a replica
//! whose state machine lags does not rely on its next expiry.

use quorumscope_base::clocks;
use quorumscope_base::crypto::Hash256;
use quorumscope_base::protocol::{Timer, TimerKind};
use quorumscope_base::types::{MonoTime, Now, Sequence, TimeDelta, WallTime};

use super::{AdaptiveTimeout, Kernel};
use crate::Pool;
use crate::log_time::Tolerance;

/// The polling interval doubles after this many polls without progress.
const POLLS_PER_DOUBLING: u64 = 4;

/// A bound on the exponent of the polling backoff.
const MAX_POLL_DOUBLINGS: u64 = 16;

/// A state machine lags once it has had entries to apply for this long. Half of the grace period of an expiry leaves a
/// lagging leader the time for a tick.
const MACHINE_LAG_THRESHOLD: TimeDelta = TimeDelta(clocks::TOLERANCE.0 / 2);

/// The work whose duration a replica is measuring, with its start.
#[derive(Clone, Copy, Debug)]
enum Measurement {
    /// The oldest pending bundle.
    Request { hash: Hash256, since: MonoTime },
    /// An accepted batch. A backup that gets no requests from clients has nothing else to measure.
    Batch { sequence: Sequence, since: MonoTime },
}

/// Work that the leader must complete before the request timer expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PendingWork {
    /// Executing the bundle with this hash.
    Request(Hash256),
    /// Advancing log time to this overdue expiry.
    Expiry(WallTime),
    /// Executing the batch at this sequence number.
    Batch(Sequence),
}

/// All timers of one replica.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timers {
    pub timeout: AdaptiveTimeout,
    measurement: Option<Measurement>,
    /// When the replica last entered a view.
    entered_at: MonoTime,
    /// The initial polling interval while the replica waits for messages.
    min_poll_interval: TimeDelta,
    /// The polling interval of an idle replica, which also caps the backoff.
    idle_poll_interval: TimeDelta,
    pub request: Option<Timer>,
    /// When the request timer was paused.
    paused_since: Option<MonoTime>,
    /// Since when the state machine has had entries to apply, without a break.
    applying_since: Option<MonoTime>,
    /// The work that the request timer is tracking.
    pub awaited: Option<PendingWork>,
    /// The expiry that log time should have reached by now, if any.
    overdue_expiry: Option<WallTime>,
    /// When the next expiry becomes overdue.
    overdue_at: Option<MonoTime>,
    /// The number of consecutive views that failed to execute the awaited bundle.
    pub failed_views: u32,
    pub poll_at: MonoTime,
    polled_at: Option<MonoTime>,
    /// Polls since the last progress.
    pub polls_without_progress: u64,
    was_waiting: bool,
    tick_at: Option<MonoTime>,
}

impl Timers {
    /// Creates the timers. The first poll is due immediately, unless the store is empty.
    pub fn new(
        now: Now,
        timeout: (TimeDelta, TimeDelta),
        polling: (TimeDelta, TimeDelta),
        is_store_empty: bool,
    ) -> Self {
        let timeout = AdaptiveTimeout::new(timeout);
        let (min_poll_interval, idle_poll_interval) = polling;
        let poll_at = if is_store_empty { now.mono + idle_poll_interval } else { now.mono };
        Self { timeout, min_poll_interval, idle_poll_interval, poll_at, ..Self::default() }
    }

    /// The current request timeout, whether or not the timer runs.
    pub fn request_timeout(&self, uses_backoff: bool) -> TimeDelta {
        let doublings = if uses_backoff { self.failed_views.saturating_sub(1) } else { 0 };
        self.timeout.after_doublings(doublings)
    }

    /// Measures one request or batch at a time, and adapts the timeout when it is executed. `executed` and `accepted`
    /// are the replica's last executed and last accepted sequence numbers.
    ///
    /// A measurement continues during a view change. Work that then completes in the old view shows that the timeout
    /// was too short.
    pub fn adapt(&mut self, now: Now, pool: &Pool, executed: Sequence, accepted: Sequence) {
        self.timeout.allow_for(pool);
        let duration = match self.measurement {
            Some(Measurement::Request { hash, .. }) if pool.get(&hash).is_some() => return,
            Some(Measurement::Request { since, .. }) => Some(now.mono - since),
            // Other batches must not end the backoff while a request is pending: the leader may be censoring it.
            Some(Measurement::Batch { .. }) if !pool.is_empty() => None,
            Some(Measurement::Batch { sequence, .. }) if executed < sequence => return,
            // A request also travels to the leader and back, which can take as long as the voting.
            Some(Measurement::Batch { since, .. }) => Some(TimeDelta((now.mono - since).0.saturating_mul(2))),
            None => None,
        };
        if let Some(duration) = duration {
            self.timeout.record(self.failed_views, duration);
            self.failed_views = 0;
        }

        self.measurement = if let Some(bundle) = pool.pending_bundles().next()
            && let Some(arrived_at) = pool.oldest_arrival()
        {
            Some(Measurement::Request { hash: bundle.hash(), since: arrived_at.max(self.entered_at) })
        } else if accepted > executed {
            Some(Measurement::Batch { sequence: accepted, since: now.mono })
        } else {
            None
        };
    }

    /// Starts the request timer and returns its length.
    pub fn start_request_timer(&mut self, now: Now, uses_backoff: bool) -> TimeDelta {
        let timeout = self.request_timeout(uses_backoff);
        self.request = Some(Timer { kind: TimerKind::Request, armed: now.mono, deadline: now.mono + timeout });
        timeout
    }

    /// Pauses or resumes the request timer. It resumes with its remaining time: if each checkpoint restarted it, a
    /// leader could starve one client forever.
    pub fn set_paused(&mut self, now: Now, is_paused: bool) {
        if is_paused {
            self.paused_since.get_or_insert(now.mono);
        } else if let Some(since) = self.paused_since.take()
            && let Some(timer) = &mut self.request
        {
            let pause = now.mono - since.max(timer.armed);
            timer.armed = timer.armed + pause;
            timer.deadline = timer.deadline + pause;
        }
    }

    /// The request timer, unless it is paused.
    pub fn running_request_timer(&self) -> Option<Timer> {
        if self.paused_since.is_some() { None } else { self.request }
    }

    /// Stops the request timer, and counts the view as failed.
    pub fn on_view_left(&mut self) {
        self.request = None;
        self.failed_views = self.failed_views.saturating_add(1);
    }

    /// Stops the request timer, and restarts the measurement for the new view.
    pub fn on_view_entered(&mut self, now: Now) {
        self.request = None;
        self.measurement = None;
        self.entered_at = now.mono;
    }

    /// Schedules the next poll as early as the minimum interval allows. Called when a peer appears to be ahead.
    pub fn poll_soon(&mut self, now: Now) {
        let earliest = match self.polled_at {
            Some(polled_at) => now.mono.max(polled_at + self.min_poll_interval),
            None => now.mono,
        };
        self.poll_at = self.poll_at.min(earliest);
    }

    /// Records a poll and schedules the next one.
    pub fn on_polled(&mut self, now: Now, is_waiting: bool) {
        self.polled_at = Some(now.mono);
        self.polls_without_progress += 1;
        self.poll_at = now.mono + self.poll_interval(is_waiting);
    }

    /// Resets the backoff if the replica made progress, or started or stopped waiting. In that case, returns the time
    /// of the next poll.
    pub fn reset_polling(&mut self, now: Now, has_progressed: bool, is_waiting: bool) -> Option<MonoTime> {
        let has_changed = has_progressed || self.was_waiting != is_waiting;
        self.was_waiting = is_waiting;
        let is_first_poll_due = self.polled_at.is_none() && self.poll_at <= now.mono;
        if !has_changed || is_first_poll_due {
            return None;
        }
        self.polls_without_progress = 0;
        Some(now.mono + self.poll_interval(is_waiting))
    }

    fn poll_interval(&self, is_waiting: bool) -> TimeDelta {
        if !is_waiting {
            return self.idle_poll_interval;
        }
        let doublings = (self.polls_without_progress / POLLS_PER_DOUBLING).min(MAX_POLL_DOUBLINGS);
        TimeDelta(self.min_poll_interval.0.saturating_mul(1 << doublings)).min(self.idle_poll_interval)
    }

    /// Schedules a wake-up for when log time must advance.
    pub fn schedule_tick(&mut self, now: Now, due: Option<WallTime>) {
        self.tick_at = match due {
            Some(due) if due > now.wall => Some(now.mono + (due - now.wall)),
            Some(_) | None => None,
        };
    }

    fn is_machine_lagging(&self, now: Now) -> bool {
        self.applying_since.is_some_and(|since| now.mono - since >= MACHINE_LAG_THRESHOLD)
    }

    /// Whether an idle leader should advance log time, because its unapplied entries may have set an expiry. This
    /// needs no wake-up: a backup that waits for the tick polls the leader.
    pub fn may_miss_expiry<H: Default>(&self, now: Now, kernel: &Kernel<H>) -> bool {
        let is_log_time_old = kernel.log_time.is_some_and(|time| time + MACHINE_LAG_THRESHOLD <= now.wall);
        self.is_machine_lagging(now) && is_log_time_old && kernel.may_expiry_change()
    }

    /// Tracks the next expiry that log time has not reached. Without this, no timer would run in an idle cluster, and a
    /// dead leader would keep every key alive.
    ///
    /// The expiry becomes overdue after a grace period, because the clock of an honest leader may be behind.
    pub fn track_expiry<H: Default>(&mut self, now: Now, kernel: &Kernel<H>, tolerance: &Tolerance) {
        let is_applying = kernel.applied < kernel.persist.durable().max(kernel.apply_requested);
        if is_applying {
            self.applying_since.get_or_insert(now.mono);
        } else {
            self.applying_since = None;
        }

        self.overdue_expiry = None;
        self.overdue_at = None;
        if self.is_machine_lagging(now) {
            // An unapplied entry may have postponed the expiry.
            return;
        }
        let Some(expiry) = kernel.pending_expiry() else { return };
        let grace_end = expiry + tolerance.clocks.min(clocks::TOLERANCE);
        if grace_end <= now.wall {
            self.overdue_expiry = Some(expiry);
        } else {
            self.overdue_at = Some(now.mono + (grace_end - now.wall));
        }
    }

    /// The oldest request in `pool`, or else an overdue expiry. Executing a request advances log time too.
    pub fn pending_work(&self, pool: &Pool) -> Option<PendingWork> {
        // An arriving request must not restart the timer of an expiry that is still overdue.
        if self.awaited.is_some() && self.awaited == self.overdue_expiry.map(PendingWork::Expiry) {
            return self.awaited;
        }
        match pool.pending_bundles().next() {
            Some(bundle) => Some(PendingWork::Request(bundle.hash())),
            None => self.overdue_expiry.map(PendingWork::Expiry),
        }
    }

    /// The earliest deadline of all timers.
    pub fn next_deadline(&self) -> MonoTime {
        let request = self.running_request_timer().map(|timer| timer.deadline);
        let running_deadlines = [request, self.tick_at, self.overdue_at].into_iter().flatten();
        running_deadlines.fold(self.poll_at, MonoTime::min)
    }
}

/// A per-peer rate limiter that stores the time of the last response to each voter.
#[derive(Clone, Debug, Default)]
pub struct RateLimiter {
    last_responses: Vec<Option<MonoTime>>,
}

impl RateLimiter {
    /// Returns whether a response to the voter at `index` is allowed now, and if so records it.
    pub fn try_acquire(&mut self, index: usize, voter_count: usize, now: Now, pause: TimeDelta) -> bool {
        self.last_responses.resize(voter_count, None);
        let Some(last_response) = self.last_responses.get_mut(index) else { return false };
        let is_allowed = last_response.is_none_or(|last_response| now.mono - last_response >= pause);
        if is_allowed {
            *last_response = Some(now.mono);
        }
        is_allowed
    }
}
