//! How unlikely is this silence?
//!
//! The φ-accrual detector (Hayashibara et al. 2004) fits a normal distribution to the recent intervals between answers.
//! φ is −log₁₀ of the chance that an answer comes later still. A table replaces the floats of the paper, so every
//! machine computes the same φ.

use core::fmt;
use std::collections::VecDeque;

use quorumscope_core::types::Span;
use serde::{Deserialize, Serialize};

/// φ in thousandths, from −3 to 8 standard deviations in steps of a quarter.
const TABLE: [u64; 45] = [
    1, 1, 3, 5, 10, 18, 30, 48, 75, 112, 160, 223, 301, 397, 511, 645, 800, 976, 1175, 1397, 1643, 1913, 2207, 2526,
    2870, 3239, 3633, 4053, 4499, 4971, 5469, 5993, 6543, 7119, 7721, 8350, 9006, 9688, 10396, 11131, 11893, 12681,
    13496, 14338, 15206,
];

/// The table reaches [`Phi::DOUBT`] at this many thousandths of a standard deviation.
const DOUBT_DEVIATIONS: u64 = 5_611;

/// A longer interval is learnt as one minute, so that the sums of squares fit 64 bits.
const MAX_INTERVAL: Span = Span::from_secs(60);

/// The most intervals that a detector keeps, for the same reason.
const MAX_HISTORY: u16 = 1_000;

/// A level of suspicion, in thousandths.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Phi(pub u16);

impl Phi {
    /// From this level on a node is in doubt.
    pub const DOUBT: Self = Self(8_000);
    /// The highest level. Without a cap φ becomes infinite, which JSON cannot hold.
    pub const MAX: Self = Self(15_000);
}

impl fmt::Display for Phi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "φ = {}.{}", self.0 / 1_000, self.0 % 1_000 / 100)
    }
}

/// The settings of a detector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Detection {
    /// The time between two probes of one node.
    pub probe: Span,
    /// This much silence beyond the mean interval does not count.
    pub allowed_pause: Span,
    /// The least standard deviation. Without it a perfectly regular link makes the first late answer a verdict.
    pub least_deviation: Span,
    /// How many intervals it learns from. With none it is a fixed timeout.
    pub history: u16,
    /// How many other nodes probe a node that is in doubt.
    pub helpers: u8,
}

/// The recent intervals between one node's answers.
#[derive(Clone, Debug)]
pub struct Accrual {
    settings: Detection,
    intervals: VecDeque<u64>,
    sum: u64,
    squares: u64,
    /// The mean and the allowed pause.
    expected: u64,
    deviation: u64,
}

impl Accrual {
    /// A detector whose first interval is that of the probes. So it also judges a node that never answers.
    #[must_use]
    pub fn new(settings: Detection) -> Self {
        let mut accrual = Self { settings, intervals: VecDeque::new(), sum: 0, squares: 0, expected: 0, deviation: 1 };
        accrual.push(settings.probe);
        accrual
    }

    /// Learns one interval.
    pub fn learn(&mut self, interval: Span) {
        if self.settings.history > 0 {
            self.push(interval);
        }
    }

    /// φ after this silence.
    #[must_use]
    pub fn phi(&self, silence: Span) -> Phi {
        let Some(above) = silence.0.saturating_add(self.deviation.saturating_mul(3)).checked_sub(self.expected) else {
            return Phi(0);
        };
        // The place in the table, in thousandths of a row.
        let place = above.saturating_mul(4_000) / self.deviation;
        let row = usize::try_from(place / 1_000).ok().and_then(|row| TABLE.get(row..));
        let Some([low, high, ..]) = row else { return Phi::MAX };
        Phi((low + (high - low) * (place % 1_000) / 1_000) as u16).min(Phi::MAX)
    }

    /// The silence at which φ reaches [`Phi::DOUBT`].
    #[must_use]
    pub fn patience(&self) -> Span {
        Span(self.expected.saturating_add(self.deviation.saturating_mul(DOUBT_DEVIATIONS).div_ceil(1_000)))
    }

    fn push(&mut self, interval: Span) {
        if self.intervals.len() >= usize::from(self.settings.history.min(MAX_HISTORY))
            && let Some(oldest) = self.intervals.pop_front()
        {
            (self.sum, self.squares) = (self.sum - oldest, self.squares - oldest * oldest);
        }
        let interval = interval.min(MAX_INTERVAL).0;
        self.intervals.push_back(interval);
        (self.sum, self.squares) = (self.sum + interval, self.squares + interval * interval);
        let count = self.intervals.len() as u64;
        let mean = self.sum / count;
        self.expected = mean.saturating_add(self.settings.allowed_pause.0);
        self.deviation = (self.squares / count - mean * mean).isqrt().max(self.settings.least_deviation.0).max(1);
    }
}
