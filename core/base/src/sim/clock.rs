//! Simulated clocks with skew and drift.
//!
//! A node never sees global time. Its monotonic and wall clocks advance together at the node's own rate. All arithmetic
//! uses integers, so that readings are identical on every platform.

use crate::types::{MonoTime, Now, Time, TimeDelta, WallTime};

/// The rate of a perfect clock, in parts per million of global time.
pub const TRUE_RATE_PPM: u32 = 1_000_000;

/// A node's clocks.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// The global time of the last adjustment.
    pub at: Time,
    /// The monotonic clock's reading at that time.
    pub mono: MonoTime,
    wall: WallTime,
    /// The clock rate, in parts per million of global time.
    pub rate_ppm: u32,
}

impl Default for Clock {
    /// A clock without skew or drift, at the start of a run.
    fn default() -> Self {
        Self { at: Time(0), mono: MonoTime(0), wall: WallTime(0), rate_ppm: TRUE_RATE_PPM }
    }
}

impl Clock {
    /// Creates a clock that starts `skew` ahead of global time and runs at `rate_ppm`.
    pub fn new(skew: TimeDelta, rate_ppm: u32) -> Self {
        Self { mono: MonoTime(skew.0), wall: WallTime(skew.0), rate_ppm, ..Self::default() }
    }

    #[inline]
    fn elapsed(&self, now: Time) -> TimeDelta {
        let micros = (now - self.at).0;
        if self.rate_ppm == TRUE_RATE_PPM {
            return TimeDelta(micros);
        }
        // Computes `micros * rate / true_rate` without 128-bit multiplication, which WebAssembly lacks.
        let rate = u64::from(self.rate_ppm);
        let true_rate = u64::from(TRUE_RATE_PPM);
        let whole_micros = (micros / true_rate).saturating_mul(rate);
        let fraction_micros = micros % true_rate * rate / true_rate;
        TimeDelta(whole_micros.saturating_add(fraction_micros))
    }

    /// Both readings at global time `now`.
    #[inline]
    pub fn read(&self, now: Time) -> Now {
        let elapsed = self.elapsed(now);
        Now { mono: self.mono + elapsed, wall: self.wall + elapsed }
    }

    /// The first global time at which the monotonic clock reads at least `mono`.
    #[inline]
    pub fn time_of(&self, mono: MonoTime) -> Time {
        let micros = (mono - self.mono).0;
        if self.rate_ppm == TRUE_RATE_PPM {
            return self.at + TimeDelta(micros);
        }
        let rate = u64::from(self.rate_ppm.max(1));
        let true_rate = u64::from(TRUE_RATE_PPM);
        let whole_micros = (micros / rate).saturating_mul(true_rate);
        let fraction_micros = (micros % rate * true_rate).div_ceil(rate);
        self.at + TimeDelta(whole_micros.saturating_add(fraction_micros))
    }

    /// Rebases the clock on `now`, so that a later adjustment does not affect time that has already elapsed.
    fn rebase(&mut self, now: Time) {
        let reading = self.read(now);
        *self = Self { at: now, mono: reading.mono, wall: reading.wall, ..*self };
    }

    /// Moves both clocks forward.
    pub fn skew(&mut self, now: Time, offset: TimeDelta) {
        self.rebase(now);
        self.mono = self.mono + offset;
        self.wall = self.wall + offset;
    }

    /// Moves the monotonic clock forward to `mono`; it never goes back.
    pub fn advance_to(&mut self, now: Time, mono: MonoTime) {
        self.rebase(now);
        self.mono = self.mono.max(mono);
    }

    /// Changes the clock's rate from `now` on.
    pub fn drift(&mut self, now: Time, rate_ppm: u32) {
        self.rebase(now);
        self.rate_ppm = rate_ppm;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_of_returns_first_instant_reaching_deadline() {
        for rate in [1, 333_333, 999_999, 1_000_000, 1_000_001, 7_654_321] {
            let mut clock = Clock::default();
            clock.drift(Time(17), rate);
            let deadline_time = clock.time_of(MonoTime(1_234));
            assert!(clock.read(deadline_time).mono >= MonoTime(1_234));
            assert!(clock.read(Time(deadline_time.0 - 1)).mono < MonoTime(1_234));
        }
    }

    #[test]
    fn clock_never_goes_backwards() {
        let mut clock = Clock::default();
        clock.skew(Time(10), TimeDelta(100));
        clock.advance_to(Time(20), MonoTime(5));
        assert_eq!(clock.read(Time(20)).mono, MonoTime(120));
    }
}
