//! The time type of pictures and playback.

use core::ops::{Add, Div, Mul, MulAssign, Sub};

use quorumscope_core::types::{MonoTime, Time};

/// A time or a duration of a run, in microseconds. Unlike the [`Time`] of records it has fractions, which matter at low
/// playback speeds. Pixels and the milliseconds of real time are plain numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, PartialOrd)]
pub struct Micros(pub f64);

impl Micros {
    /// The start of a run, or no time at all.
    pub const ZERO: Self = Self(0.0);
    /// Later than every time.
    pub const INFINITY: Self = Self(f64::INFINITY);

    /// Converts milliseconds of the run.
    #[must_use]
    #[inline]
    pub const fn from_millis(milliseconds: f64) -> Self {
        Self(milliseconds * 1_000.0)
    }

    /// Returns the earlier of two times.
    #[must_use]
    #[inline]
    pub fn min(self, other: Self) -> Self {
        Self(self.0.min(other.0))
    }

    /// Returns the later of two times.
    #[must_use]
    #[inline]
    pub fn max(self, other: Self) -> Self {
        Self(self.0.max(other.0))
    }

    /// Restricts the time to a range.
    ///
    /// # Panics
    /// If `min` is greater than `max`.
    #[must_use]
    #[inline]
    pub fn clamp(self, min: Self, max: Self) -> Self {
        Self(self.0.clamp(min.0, max.0))
    }

    /// Rounds down to a whole microsecond.
    #[must_use]
    #[inline]
    pub fn floor(self) -> Self {
        Self(self.0.floor())
    }

    /// Rounds up to a whole microsecond.
    #[must_use]
    #[inline]
    pub fn ceil(self) -> Self {
        Self(self.0.ceil())
    }

    /// Returns the number of whole microseconds, or 0 for a negative time.
    #[must_use]
    #[inline]
    pub fn whole_micros(self) -> u64 {
        self.0 as u64
    }

    /// Returns the length of a duration that may be negative.
    #[must_use]
    #[inline]
    pub fn abs(self) -> Self {
        Self(self.0.abs())
    }
}

impl From<Time> for Micros {
    #[inline]
    fn from(time: Time) -> Self {
        Self(time.0 as f64)
    }
}

impl From<MonoTime> for Micros {
    #[inline]
    fn from(time: MonoTime) -> Self {
        Self(time.0 as f64)
    }
}

impl Add for Micros {
    type Output = Self;

    #[inline]
    fn add(self, other: Self) -> Self {
        Self(self.0 + other.0)
    }
}

impl Sub for Micros {
    type Output = Self;

    #[inline]
    fn sub(self, other: Self) -> Self {
        Self(self.0 - other.0)
    }
}

impl Mul<f64> for Micros {
    type Output = Self;

    #[inline]
    fn mul(self, factor: f64) -> Self {
        Self(self.0 * factor)
    }
}

impl MulAssign<f64> for Micros {
    #[inline]
    fn mul_assign(&mut self, factor: f64) {
        self.0 *= factor;
    }
}

impl Div<f64> for Micros {
    type Output = Self;

    #[inline]
    fn div(self, divisor: f64) -> Self {
        Self(self.0 / divisor)
    }
}

/// The ratio of two durations.
impl Div for Micros {
    type Output = f64;

    #[inline]
    fn div(self, other: Self) -> f64 {
        self.0 / other.0
    }
}
