//! Playback speeds.
//!
//! The speeds range from 1/1000 of real time to as fast as records arrive. The initial speed depends on the network
//! latency: a message should take about a second on screen, so that an election takes about four.

use quorumscope_lab::scenario::Scenario;

use crate::scene::motion::Micros;

/// How long playback stays at normal speed after and before a narrated event, in milliseconds.
const AFTER_EVENT_MS: f64 = 1_400.0;
const BEFORE_EVENT_MS: f64 = 1_000.0;
/// Idle periods shorter than this, in milliseconds of playback, are not fast-forwarded.
const MIN_IDLE_MS: f64 = 1_500.0;
/// The fast-forward speed: a multiple of the current speed, and a lower bound as a fraction of real time.
const FAST_FORWARD_FACTOR: f64 = 40.0;
const MIN_FAST_FORWARD_RATIO: f64 = 0.4;

/// The mean latency of a scenario's slowest link.
#[must_use]
pub fn latency(Scenario { network, .. }: &Scenario) -> Micros {
    let latencies = network.between.iter().map(|pair| pair.latency).chain([network.latency]);
    let means = latencies.map(|(min, max)| (min.0 + max.0) / 2);
    Micros(means.max().unwrap_or_default() as f64)
}

/// A playback speed, chosen from a fixed list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Speed(usize);

/// The name of each speed and its ratio to real time. `None` means as fast as possible.
const SPEEDS: [(&str, Option<f64>); 10] = [
    ("1/1000", Some(0.001)),
    ("1/400", Some(0.0025)),
    ("1/200", Some(0.005)),
    ("1/100", Some(0.01)),
    ("1/40", Some(0.025)),
    ("1/20", Some(0.05)),
    ("1/10", Some(0.1)),
    ("1/4", Some(0.25)),
    ("1", Some(1.0)),
    ("max", None),
];

impl Speed {
    /// 1/100 of real time, which suits a latency of 10 ms.
    pub const NORMAL: Self = Self(3);
    /// Real time, the initial speed for a live cluster.
    pub const REAL: Self = Self(8);

    /// Picks a speed at which a message with the given latency is easy to follow on screen.
    #[must_use]
    pub fn for_latency(latency: Micros) -> Self {
        /// The target on-screen flight time. The actual time may be shorter.
        const TRAVEL_MS: f64 = 1_300.0;
        let is_fast_enough = |speed: &Self| *speed == Self::REAL || speed.span(TRAVEL_MS) >= latency;
        Self::all().find(is_fast_enough).unwrap_or(Self::NORMAL)
    }

    /// All speeds, slowest first.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..SPEEDS.len()).map(Self)
    }

    /// Returns the speed at `index`, or `None` if it is out of range.
    #[must_use]
    pub fn nth(index: usize) -> Option<Self> {
        if index < SPEEDS.len() { Some(Self(index)) } else { None }
    }

    /// The index of this speed in `all`.
    #[must_use]
    pub fn index(self) -> usize {
        self.0
    }

    /// The next slower speed, saturating at the slowest.
    #[must_use]
    pub fn slower(self) -> Self {
        Self(self.0.saturating_sub(1))
    }

    /// The next faster speed, saturating at the fastest.
    #[must_use]
    pub fn faster(self) -> Self {
        Self((self.0 + 1).min(SPEEDS.len() - 1))
    }

    /// The display name, such as `1/100`.
    #[must_use]
    pub fn name(self) -> &'static str {
        let (name, _) = SPEEDS[self.0];
        name
    }

    /// The ratio of simulated time to real time, or `None` for as fast as possible.
    #[must_use]
    pub fn factor(self) -> Option<f64> {
        let (_, factor) = SPEEDS[self.0];
        factor
    }

    /// Converts milliseconds of real time to microseconds of simulated time. The unbounded speed counts as four times
    /// real time.
    #[must_use]
    pub fn span(self, real_ms: f64) -> Micros {
        const UNBOUNDED_FACTOR: f64 = 4.0;
        Micros(real_ms * 1_000.0 * self.factor().unwrap_or(UNBOUNDED_FACTOR))
    }

    /// Like [`span`](Self::span), but while fast-forwarding through an idle period.
    #[must_use]
    pub fn fast_span(self, real_ms: f64) -> Micros {
        let min_span = Micros(real_ms * 1_000.0 * MIN_FAST_FORWARD_RATIO);
        (self.span(real_ms) * FAST_FORWARD_FACTOR).max(min_span)
    }

    /// Returns the time up to which playback may fast-forward from `time`, given the `previous_event` and `next_event`
    /// events. `is_fast_forwarding` is true if playback is already fast-forwarding.
    #[must_use]
    pub fn idle_until(
        self,
        time: Micros,
        (previous_event, next_event): (Micros, Micros),
        is_fast_forwarding: bool,
    ) -> Option<Micros> {
        let idle_start = previous_event + self.span(AFTER_EVENT_MS);
        let idle_end = next_event - self.span(BEFORE_EVENT_MS);
        let min_duration = if is_fast_forwarding { Micros::ZERO } else { self.span(MIN_IDLE_MS) };
        if time >= idle_start && idle_end > time + min_duration { Some(idle_end) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_speed_shows_messages_for_about_one_second() {
        for latency in [1_000.0, 2_000.0, 10_000.0, 50_000.0, 100_000.0, 250_000.0].map(Micros) {
            let flight_ms = latency / Speed::for_latency(latency).span(1.0);
            assert!((300.0..=1_300.0).contains(&flight_ms), "{latency:?}: {flight_ms} ms");
        }
        assert_eq!(Speed::for_latency(Micros(10_000.0)), Speed::NORMAL);
    }

    #[test]
    fn slower_and_faster_saturate() {
        assert_eq!(Speed::nth(0).map(Speed::slower), Speed::nth(0));
        let last = Speed::all().last().expect("there are speeds");
        assert_eq!(last.faster(), last);
        assert_eq!(last.factor(), None);
    }
}
