//! Validation of the timestamps (log time) that proposers put on batches.
//!
//! A Byzantine proposer could advance log time to end leases and expire values. A replica therefore accepts a stamp
//! only if it is close to its own time, which a majority has confirmed ([`clocks`]). While log time is ahead of
//! that, only the previous stamp is valid, so honest nodes agree.
//!
//! A stamp ages while its proposal is in flight. So it may be Δ ahead, but Δ plus the replica's current timeout behind.
//! The timeout grows with each failed view until it covers the message delay. A larger Δ would not do: any fixed bound
//! halts the cluster at some delay, and it would let a Byzantine proposer expire every key earlier.
//!
//! An old stamp does not shorten existing leases. It shortens a lease that its own batch grants, by the stamp's age.

use quorumscope_base::clocks;
use quorumscope_base::types::{TimeDelta, WallTime};
use serde::{Deserialize, Serialize};

/// Bounds on the timestamps that a replica accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Tolerance {
    /// Δ: how far a stamp may be ahead of the time of an honest node that accepts it. It may be behind by Δ plus the
    /// node's current timeout.
    pub clocks: TimeDelta,
    /// J: the step by which an idle leader advances log time.
    pub jump: TimeDelta,
}

impl Tolerance {
    /// Whether a node whose time is `clock` accepts `stamp` after `previous`. The very first stamp has no `previous`.
    /// `timeout` is the node's current request timeout or view timeout.
    ///
    /// A step of exactly `jump` towards the clock is also valid, however old it is: an honest proposer stamps a late
    /// tick that way. See [`Self::stamp`].
    #[must_use]
    pub fn accepts(&self, clock: WallTime, timeout: TimeDelta, previous: Option<WallTime>, stamp: WallTime) -> bool {
        let is_not_ahead = stamp - clock <= self.clocks;
        let is_recent = clock <= stamp + self.clocks + timeout;
        let Some(previous) = previous else { return is_not_ahead && is_recent };
        let is_log_time_ahead = previous - clock > self.clocks;
        if is_log_time_ahead {
            return stamp == previous;
        }
        let is_late_tick = stamp == previous + self.jump;
        stamp >= previous && is_not_ahead && (is_recent || is_late_tick)
    }

    /// Returns the timestamp that an honest proposer uses after `previous`. A slightly late tick advances by exactly
    /// `jump`.
    #[must_use]
    pub fn stamp(&self, clock: WallTime, previous: WallTime) -> WallTime {
        let after_jump = previous + self.jump;
        let is_far_behind = clock - after_jump > self.clocks.min(clocks::TOLERANCE);
        if is_far_behind { clock } else { clock.max(previous).min(after_jump) }
    }
}
