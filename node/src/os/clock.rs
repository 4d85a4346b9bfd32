//! The clocks of a native node.
//!
//! The monotonic clock must count suspended time, or a leader could trust an expired lease. Linux provides
//! CLOCK_BOOTTIME for this. Systems without such a clock fall back to `Instant`.

use std::time::{Duration, SystemTime};

use quorumscope_core::clocks::AgreedTime;
use quorumscope_core::executor;
use quorumscope_core::types::{MonoTime, Now, Time, WallTime};

/// A process's clocks and its estimate of the cluster's global time.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// The monotonic time at which this clock was created.
    start_mono: MonoTime,
    /// The global time at that moment.
    start_global: Time,
    epoch_unix_us: u64,
    agreed: AgreedTime,
}

impl Clock {
    /// Creates a clock whose global time starts at `epoch_unix_us`, in microseconds since the Unix epoch.
    #[must_use]
    pub fn since_epoch(epoch_unix_us: u64) -> Self {
        let start_global = Time(unix_now_us().saturating_sub(epoch_unix_us));
        Self { start_mono: monotonic_now(), start_global, epoch_unix_us, agreed: AgreedTime::default() }
    }

    /// Reads the monotonic and wall clocks. With direct peer connections, the wall time is the one a majority confirms.
    #[must_use]
    pub fn now(&self) -> Now {
        self.agreed.read(local_now())
    }

    /// Counts global time from another epoch. The agreed wall time is kept.
    pub fn set_epoch(&mut self, epoch_unix_us: u64) {
        *self = Self { agreed: self.agreed, ..Self::since_epoch(epoch_unix_us) };
    }

    pub(crate) fn agreed_time(&self) -> AgreedTime {
        self.agreed
    }

    /// Adopts the wall time that a majority has confirmed.
    pub fn set_agreed_time(&mut self, agreed: AgreedTime) {
        self.agreed = agreed;
    }

    /// Converts a monotonic reading to estimated global time, which never goes backwards.
    #[must_use]
    pub fn global(&self, mono: MonoTime) -> Time {
        self.start_global + (mono - self.start_mono)
    }

    /// Converts a monotonic reading to microseconds since the Unix epoch.
    pub fn unix_us(&self, mono: MonoTime) -> u64 {
        self.epoch_unix_us.saturating_add(self.global(mono).0)
    }

    /// The time remaining until `deadline`, or zero if it has passed.
    #[must_use]
    pub fn time_until(&self, deadline: MonoTime) -> Duration {
        Duration::from_micros((deadline - monotonic_now()).0)
    }
}

impl executor::Clock for Clock {
    fn now(&self) -> Now {
        self.now()
    }

    fn global(&self, mono: MonoTime) -> Time {
        self.global(mono)
    }
}

/// Reads the local clocks, without adjusting them to the cluster's time.
pub fn local_now() -> Now {
    Now { mono: monotonic_now(), wall: WallTime(unix_now_us()) }
}

/// The wall-clock time in microseconds since the Unix epoch, or 0 if the clock is set before 1970.
#[must_use]
pub fn unix_now_us() -> u64 {
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_epoch.as_micros()).unwrap_or(u64::MAX)
}

/// The CPU time of the calling thread. Zero on systems without such a clock.
pub fn thread_cpu_time() -> Duration {
    #[cfg(unix)]
    return rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime).try_into().unwrap_or_default();
    #[cfg(not(unix))]
    Duration::ZERO
}

#[cfg(unix)]
fn monotonic_now() -> MonoTime {
    use rustix::time::{ClockId, clock_gettime};
    #[cfg(any(target_os = "linux", target_os = "android"))]
    const COUNTS_SUSPEND: ClockId = ClockId::Boottime;
    // On Apple systems, `CLOCK_MONOTONIC` includes time spent suspended.
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    const COUNTS_SUSPEND: ClockId = ClockId::Monotonic;
    let reading = clock_gettime(COUNTS_SUSPEND);
    let seconds = u64::try_from(reading.tv_sec).unwrap_or_default();
    let nanos = u64::try_from(reading.tv_nsec).unwrap_or_default();
    MonoTime(seconds.saturating_mul(1_000_000).saturating_add(nanos / 1_000))
}

#[cfg(not(unix))]
fn monotonic_now() -> MonoTime {
    use std::sync::OnceLock;
    use std::time::Instant;
    static START: OnceLock<Instant> = OnceLock::new();
    let elapsed = START.get_or_init(Instant::now).elapsed();
    MonoTime(u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn global_time_follows_monotonic_clock_from_epoch() {
        let clock = Clock::since_epoch(unix_now_us() - 5_000_000);
        let now = clock.now().mono;
        let global_now = clock.global(now);
        assert!((Time(5_000_000)..Time(6_000_000)).contains(&global_now), "{global_now:?}");
        assert_eq!(clock.global(MonoTime(now.0 + 7)), Time(global_now.0 + 7));
        assert!(clock.global(MonoTime(0)) <= global_now);
    }

    #[test]
    fn future_epoch_starts_at_zero() {
        let clock = Clock::since_epoch(u64::MAX);
        assert!(clock.global(clock.now().mono) < Time(1_000_000));
    }

    #[test]
    fn past_deadline_is_due_immediately() {
        assert_eq!(Clock::since_epoch(0).time_until(MonoTime(0)), Duration::ZERO);
    }
}
