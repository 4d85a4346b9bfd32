//! The clock of a room.
//!
//! Nodes, the host and tabs timestamp their records with their own estimate of the time since the cluster's epoch. An
//! estimate can be wrong by years, and one such time would stretch the page's timeline. So the relay's clock bounds the
//! time of every record.

use std::time::{Instant, SystemTime};

use quorumscope_core::types::{Time, TimeDelta};

/// A record that claims to be older than this when it enters the stream is assumed to come from a wrong clock.
const MAX_RECORD_AGE: TimeDelta = TimeDelta::from_secs(10);

/// The time since a cluster's epoch, on the relay's machine.
#[derive(Debug)]
pub(crate) struct RoomClock {
    epoch_unix_us: u64,
    start_instant: Instant,
    start_time: Time,
}

impl RoomClock {
    pub(crate) fn since_epoch(epoch_unix_us: u64) -> Self {
        Self { epoch_unix_us, start_instant: Instant::now(), start_time: wall_time_since_epoch(epoch_unix_us) }
    }

    pub(crate) fn epoch_unix_us(&self) -> u64 {
        self.epoch_unix_us
    }

    /// The later of two readings: the wall clock may be set back, and `Instant` may stop while the machine is
    /// suspended.
    pub(crate) fn now(&self) -> Time {
        let elapsed = TimeDelta(u64::try_from(self.start_instant.elapsed().as_micros()).unwrap_or(u64::MAX));
        wall_time_since_epoch(self.epoch_unix_us).max(self.start_time + elapsed)
    }
}

/// The wall clock, in microseconds since the Unix epoch.
pub(crate) fn unix_now_us() -> u64 {
    let since_unix_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_unix_epoch.as_micros()).unwrap_or(u64::MAX)
}

fn wall_time_since_epoch(epoch_unix_us: u64) -> Time {
    Time(unix_now_us().saturating_sub(epoch_unix_us))
}

/// The stream's time for a record that claims the time `claimed_time` and arrives at `now`.
///
/// An implausible time is replaced by `now`. The result is not before `previous_time`, the time of the stream's last
/// record, because lookups by time need sorted records. The exception is a new epoch, which puts `previous_time` after
/// `now`.
pub(crate) fn record_time(claimed_time: Time, previous_time: Time, now: Time) -> Time {
    let is_too_old = now - claimed_time > MAX_RECORD_AGE;
    if is_too_old {
        return now;
    }
    claimed_time.max(previous_time).min(now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_times_are_sorted_and_bounded() {
        let seconds = |seconds: u64| Time(seconds * 1_000_000);
        let time_of = |claimed_time| record_time(seconds(claimed_time), seconds(97), seconds(100));
        assert_eq!(time_of(98), seconds(98), "a plausible time is kept");
        assert_eq!(time_of(95), seconds(97), "time never decreases");
        assert_eq!([0, 101, 1_798_466_808].map(time_of), [seconds(100); 3]);
    }
}
