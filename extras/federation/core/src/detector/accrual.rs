//! The φ-accrual suspicion level.
//!
//! The φ-accrual detector (Hayashibara et al. 2004) fits a normal distribution to the recent intervals between acks. φ
//! is −log₁₀ of the probability that an ack arrives even later. A lookup table replaces the paper's floating-point
//! arithmetic, so that every platform computes the same φ.

use core::fmt;
use std::collections::VecDeque;

use quorumscope_core::types::TimeDelta;
use serde::{Deserialize, Serialize};

/// φ in thousandths, from −3 to 8 standard deviations in steps of a quarter.
const PHI_TABLE: [u64; 45] = [
    1, 1, 3, 5, 10, 18, 30, 48, 75, 112, 160, 223, 301, 397, 511, 645, 800, 976, 1175, 1397, 1643, 1913, 2207, 2526,
    2870, 3239, 3633, 4053, 4499, 4971, 5469, 5993, 6543, 7119, 7721, 8350, 9006, 9688, 10396, 11131, 11893, 12681,
    13496, 14338, 15206,
];

/// The table reaches [`Phi::THRESHOLD`] at this many thousandths of a standard deviation.
const THRESHOLD_DEVIATIONS: u64 = 5_611;

/// Intervals are capped at one minute, so that the sum of squares fits in 64 bits.
const MAX_INTERVAL: TimeDelta = TimeDelta::from_secs(60);

/// The maximum number of samples, also to keep the sum of squares within 64 bits.
const MAX_HISTORY: u16 = 1_000;

/// A level of suspicion, in thousandths.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Phi(pub u16);

impl Phi {
    /// The threshold at which indirect probing begins.
    pub const THRESHOLD: Self = Self(8_000);
    /// The maximum level. Uncapped, φ would become infinite, which JSON cannot represent.
    pub const MAX: Self = Self(15_000);
}

impl fmt::Display for Phi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "φ = {}.{}", self.0 / 1_000, self.0 % 1_000 / 100)
    }
}

/// The settings of a detector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DetectorSettings {
    /// The interval between probes of the same node.
    pub probe: TimeDelta,
    /// The acceptable pause, which is added to the mean interval.
    pub allowed_pause: TimeDelta,
    /// The minimum standard deviation. Without it, the first late ack on a very regular link would cause a verdict.
    pub min_deviation: TimeDelta,
    /// The number of intervals in the sampling window. Zero makes the detector a fixed timeout.
    pub history: u16,
    /// The number of nodes asked to probe an unresponsive node indirectly.
    pub helpers: u8,
}

/// The φ estimator for one node, based on the recent intervals between its acks.
#[derive(Clone, Debug)]
pub struct Accrual {
    settings: DetectorSettings,
    intervals: VecDeque<u64>,
    sum: u64,
    sum_of_squares: u64,
    /// The mean interval plus the allowed pause, in microseconds.
    expected_us: u64,
    deviation_us: u64,
}

impl Accrual {
    /// Creates an estimator seeded with the probe interval, so that it also works for a node that never responds.
    #[must_use]
    pub fn new(settings: DetectorSettings) -> Self {
        let mut accrual =
            Self { settings, intervals: VecDeque::new(), sum: 0, sum_of_squares: 0, expected_us: 0, deviation_us: 1 };
        accrual.push(settings.probe);
        accrual
    }

    /// Adds an interval to the sampling window.
    pub fn add_sample(&mut self, interval: TimeDelta) {
        if self.settings.history > 0 {
            self.push(interval);
        }
    }

    /// Returns φ for the given time since the last ack.
    #[must_use]
    pub fn phi(&self, silence: TimeDelta) -> Phi {
        // The table starts three standard deviations before the expected time.
        let shifted_silence = silence.0.saturating_add(self.deviation_us.saturating_mul(3));
        let Some(since_table_start) = shifted_silence.checked_sub(self.expected_us) else { return Phi(0) };

        // The position in the table, in thousandths of a row. There are four rows per standard deviation.
        let offset = since_table_start.saturating_mul(4_000) / self.deviation_us;
        let rows = usize::try_from(offset / 1_000).ok().and_then(|row| PHI_TABLE.get(row..));
        let Some([low, high, ..]) = rows else { return Phi::MAX };
        let interpolated = low + (high - low) * (offset % 1_000) / 1_000;
        Phi(interpolated as u16).min(Phi::MAX)
    }

    /// Returns the time since the last ack at which φ reaches [`Phi::THRESHOLD`].
    #[must_use]
    pub fn timeout(&self) -> TimeDelta {
        TimeDelta(
            self.expected_us.saturating_add(self.deviation_us.saturating_mul(THRESHOLD_DEVIATIONS).div_ceil(1_000)),
        )
    }

    fn push(&mut self, interval: TimeDelta) {
        if self.intervals.len() >= usize::from(self.settings.history.min(MAX_HISTORY))
            && let Some(oldest) = self.intervals.pop_front()
        {
            self.sum -= oldest;
            self.sum_of_squares -= oldest * oldest;
        }
        let interval = interval.min(MAX_INTERVAL).0;
        self.intervals.push_back(interval);
        self.sum += interval;
        self.sum_of_squares += interval * interval;

        let count = self.intervals.len() as u64;
        let mean = self.sum / count;
        self.expected_us = mean.saturating_add(self.settings.allowed_pause.0);
        let variance = self.sum_of_squares / count - mean * mean;
        self.deviation_us = variance.isqrt().max(self.settings.min_deviation.0).max(1);
    }
}
