//! The request timer, which suspects the leader, and the timer for polling peers.
//!
//! The request timer doubles with each view in a row that fails to execute the awaited request (PBFT §4.5.2). A second,
//! faster timer asks the peers for what is missing, and backs off while nothing changes.

use crate::crypto::Hash256;
use crate::protocol::{Timer, TimerKind};
use crate::types::{Mono, Now, Span, Wall};

/// The polling interval doubles after this many polls without progress.
const ROUNDS_PER_DOUBLING: u64 = 4;

/// All timers of one replica.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Timers {
    /// The shortest and the longest request timeout.
    timeout: (Span, Span),
    /// The polling interval of a replica that waits, and of an idle one.
    polling: (Span, Span),
    pub(crate) request: Option<Timer>,
    /// The bundle that the request timer runs for.
    pub(crate) awaited: Option<Hash256>,
    /// Views in a row that did not execute it.
    pub(crate) attempts: u32,
    pub(crate) poll_at: Mono,
    polled_at: Option<Mono>,
    /// Polls since the last progress.
    pub(crate) rounds: u64,
    was_waiting: bool,
    tick_at: Option<Mono>,
}

impl Timers {
    /// A replica polls as soon as it starts, unless its store is blank.
    pub(crate) fn new(now: Now, timeout: (Span, Span), polling: (Span, Span), is_blank: bool) -> Self {
        Self { timeout, polling, poll_at: if is_blank { now.mono + polling.1 } else { now.mono }, ..Self::default() }
    }

    /// The current request timeout, whether or not the timer runs.
    pub(crate) fn request_timeout(&self, grows: bool) -> Span {
        let doublings = if grows { self.attempts.saturating_sub(1).min(32) } else { 0 };
        backed_off(self.timeout, u64::from(doublings))
    }

    /// Starts the request timer and returns its length.
    pub(crate) fn arm(&mut self, now: Now, grows: bool) -> Span {
        let timeout = self.request_timeout(grows);
        self.request = Some(Timer { kind: TimerKind::Request, armed: now.mono, deadline: now.mono + timeout });
        timeout
    }

    pub(crate) fn left_view(&mut self) {
        self.request = None;
        self.attempts = self.attempts.saturating_add(1);
    }

    pub(crate) fn entered_view(&mut self) {
        self.request = None;
    }

    /// Polls as soon as the shortest interval allows: a peer seems to be ahead.
    pub(crate) fn hurry(&mut self, now: Now) {
        let soon = self.polled_at.map_or(now.mono, |polled| now.mono.max(polled + self.polling.0));
        self.poll_at = self.poll_at.min(soon);
    }

    /// Counts a poll and plans the next.
    pub(crate) fn polled(&mut self, now: Now, waits: bool) {
        self.polled_at = Some(now.mono);
        self.rounds += 1;
        self.poll_at = now.mono + self.interval(waits);
    }

    /// Resets the back-off if the replica made progress, or began or ceased to wait. Then returns the time of a next poll.
    pub(crate) fn reset_polling(&mut self, now: Now, progressed: bool, waits: bool) -> Option<Mono> {
        let changed = std::mem::replace(&mut self.was_waiting, waits) != waits;
        let first_is_due = self.polled_at.is_none() && self.poll_at <= now.mono;
        ((progressed || changed) && !first_is_due).then(|| {
            self.rounds = 0;
            now.mono + self.interval(waits)
        })
    }

    fn interval(&self, waits: bool) -> Span {
        if waits { backed_off(self.polling, (self.rounds / ROUNDS_PER_DOUBLING).min(16)) } else { self.polling.1 }
    }

    /// Wakes the replica when the log time must advance.
    pub(crate) fn plan_tick(&mut self, now: Now, due: Option<Wall>) {
        self.tick_at = due.filter(|due| *due > now.wall).map(|due| now.mono + (due - now.wall));
    }

    pub(crate) fn next(&self) -> Mono {
        let request = self.request.map(|timer| timer.deadline);
        request.into_iter().chain(self.tick_at).fold(self.poll_at, Mono::min)
    }
}

fn backed_off((base, cap): (Span, Span), doublings: u64) -> Span {
    Span(base.0.saturating_mul(1 << doublings).min(cap.0))
}

/// When each peer was answered last.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pace(Vec<Option<Mono>>);

impl Pace {
    /// Whether the voter at this index may be answered now. If so, records the answer.
    pub(crate) fn may(&mut self, place: usize, voters: usize, now: Now, pause: Span) -> bool {
        self.0.resize(voters, None);
        let Some(last) = self.0.get_mut(place) else { return false };
        let may = last.is_none_or(|last| now.mono - last >= pause);
        if may {
            *last = Some(now.mono);
        }
        may
    }
}
