//! Threat levels.
//!
//! A replica counts suspicious messages (`suspicions`), i.e. forged or malformed ones, for each authenticated peer, so
//! no peer can raise another's count. Counts decay over the window, so occasional corruption does not accumulate. The
//! highest count determines the level. A conviction makes the level *critical*. Consecutive terms without progress make
//! it *high*.
//!
//! The return to the two-round protocol requires replicas whose level has stayed below *high* for the *dwell time*.
//! This time is measured from the moment the level decays, not from when the replica checks it. The dwell time doubles
//! with each switch, so a Byzantine node that attacks after each return causes switches less and less often. A cap
//! ensures that a return remains possible.
//!
//! The counts are never used as evidence for a conviction. The monitor uses only integer arithmetic and the replica's
//! monotonic clock.

use quorumscope_base::types::{MonoTime, NodeId, TimeDelta};
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

/// A replica's threat level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Level {
    /// No suspicious messages.
    #[default]
    None,
    /// One or two suspicious messages from one peer.
    Low,
    /// Three to five suspicious messages from one peer.
    Medium,
    /// Six or more suspicious messages from one peer, or consecutive terms without progress. The replica raises an
    /// alarm to switch to PBFT.
    High,
    /// Evidence proves that a node is Byzantine.
    Critical,
}

/// The number of suspicious messages from one peer at which each level starts.
const LOW_THRESHOLD: u64 = 1;
const MEDIUM_THRESHOLD: u64 = 3;
const HIGH_THRESHOLD: u64 = 6;

/// The cap on a peer's count, so that even a flood of messages decays within one window.
const MAX_COUNT: u64 = 10;

/// This many consecutive terms that fail to execute a pending request make the level *high*.
const STALLED_TERMS: u32 = 2;

/// The maximum number of times that the dwell time is doubled. Keeps the shift from overflowing.
const MAX_DOUBLINGS: u64 = 32;

impl Level {
    /// Returns the level for `suspicions` suspicious messages from one peer.
    #[must_use]
    pub fn from_suspicions(suspicions: u64) -> Self {
        match suspicions {
            0 => Self::None,
            LOW_THRESHOLD..MEDIUM_THRESHOLD => Self::Low,
            MEDIUM_THRESHOLD..HIGH_THRESHOLD => Self::Medium,
            HIGH_THRESHOLD.. => Self::High,
        }
    }
}

/// Timing parameters of the threat monitor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Settings {
    /// The decay window. A peer's count drops by one after each tenth of the window. A conviction, or consecutive terms
    /// without progress, raise the level for the whole window.
    pub window: TimeDelta,
    /// How long the level must stay below *high* before the first return to the two-round protocol. Doubles with each
    /// further switch.
    pub dwell: TimeDelta,
    /// The maximum dwell time.
    pub longest_dwell: TimeDelta,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            window: TimeDelta::from_secs(60),
            dwell: TimeDelta::from_secs(120),
            longest_dwell: TimeDelta::from_secs(4 * 3_600),
        }
    }
}

impl Settings {
    /// Returns the dwell time after `return_count` returns to the two-round protocol. `is_doubling` is the value of the
    /// rule `hybrid.dwell-doubles`.
    #[must_use]
    pub fn dwell_after(&self, return_count: u64, is_doubling: bool) -> TimeDelta {
        let doublings = if is_doubling { return_count.min(MAX_DOUBLINGS) } else { 0 };
        let doubled = TimeDelta(self.dwell.0.saturating_mul(1 << doublings));
        let cap = self.longest_dwell.max(self.dwell);
        doubled.min(cap)
    }

    /// The time in which a peer's count drops by one, in microseconds.
    fn decay_interval_us(&self) -> u64 {
        (self.window.0 / MAX_COUNT).max(1)
    }
}

/// One peer's count of suspicious messages at a point in time.
#[derive(Clone, Copy, Debug)]
struct PeerCount {
    peer: NodeId,
    suspicions: u64,
    /// The time up to which the decay is applied.
    decayed_until: MonoTime,
}

impl PeerCount {
    /// The count after applying the decay up to `now`.
    fn decayed_to(self, now: MonoTime, settings: &Settings) -> Self {
        let interval_us = settings.decay_interval_us();
        let intervals = (now - self.decayed_until).0 / interval_us;
        if intervals >= self.suspicions {
            return Self { suspicions: 0, decayed_until: now, ..self };
        }
        Self {
            suspicions: self.suspicions - intervals,
            decayed_until: self.decayed_until + TimeDelta(intervals * interval_us),
            ..self
        }
    }
}

/// Tracks suspicious messages, convictions and stalled terms to compute one replica's threat level.
#[derive(Clone, Debug)]
pub struct ThreatMonitor {
    settings: Settings,
    counts: Vec<PeerCount>,
    /// The time of the last conviction.
    convicted_at: Option<MonoTime>,
    /// The last time that consecutive terms made no progress.
    stalled_at: Option<MonoTime>,
}

impl ThreatMonitor {
    /// Creates a monitor at threat level `None`.
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self { settings, counts: Vec::new(), convicted_at: None, stalled_at: None }
    }

    /// Counts a forged signature or a malformed message from this authenticated peer.
    pub fn record_suspicion(&mut self, peer: NodeId, now: MonoTime) {
        let settings = self.settings;
        match self.counts.iter_mut().find(|count| count.peer == peer) {
            Some(count) => {
                *count = count.decayed_to(now, &settings);
                count.suspicions = (count.suspicions + 1).min(MAX_COUNT);
            }
            None => self.counts.push(PeerCount { peer, suspicions: 1, decayed_until: now }),
        }
    }

    /// Records a conviction, which makes the level *critical* for one window.
    pub fn record_conviction(&mut self, now: MonoTime) {
        self.convicted_at = Some(now);
    }

    /// Records that `terms` consecutive terms have failed to execute the oldest pending request.
    pub fn on_stalled_terms(&mut self, terms: u32, now: MonoTime) {
        if terms >= STALLED_TERMS {
            self.stalled_at = Some(now);
        }
    }

    /// Returns each peer's current count of suspicious messages, omitting counts of zero.
    pub fn suspicions(&self, now: MonoTime) -> impl Iterator<Item = (NodeId, u64)> {
        let counts =
            self.counts.iter().map(move |count| (count.peer, count.decayed_to(now, &self.settings).suspicions));
        counts.filter(|(_, suspicions)| *suspicions > 0)
    }

    /// Returns the level based only on the suspicious messages from `peer`.
    #[must_use]
    pub fn level_of(&self, peer: NodeId, now: MonoTime) -> Level {
        let count = self.counts.iter().find(|count| count.peer == peer);
        count.map_or(Level::None, |count| Level::from_suspicions(count.decayed_to(now, &self.settings).suspicions))
    }

    /// Returns when the level falls below *high* if nothing else is recorded, or `None` if the monitor has no record of
    /// a level that high.
    #[must_use]
    pub fn below_high_at(&self) -> Option<MonoTime> {
        // A conviction or stalled terms keep the level high for one window.
        let last_incident = self.convicted_at.max(self.stalled_at);
        let mut below_high_at = last_incident.map(|time| time + self.settings.window);

        // A count must decay to just below the threshold.
        for count in self.counts.iter().filter(|count| count.suspicions >= HIGH_THRESHOLD) {
            let excess = count.suspicions + 1 - HIGH_THRESHOLD;
            let decayed_at = count.decayed_until + TimeDelta(excess * self.settings.decay_interval_us());
            below_high_at = below_high_at.max(Some(decayed_at));
        }
        below_high_at
    }

    /// Returns the replica's overall threat level.
    #[must_use]
    pub fn level(&self, now: MonoTime) -> Level {
        let is_recent = |time: MonoTime| now - time < self.settings.window;
        if self.convicted_at.is_some_and(is_recent) {
            return Level::Critical;
        }
        if self.stalled_at.is_some_and(is_recent) {
            return Level::High;
        }
        let peer_levels =
            self.counts.iter().map(|count| Level::from_suspicions(count.decayed_to(now, &self.settings).suspicions));
        peer_levels.max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTINGS: Settings =
        Settings { window: TimeDelta(1_000), dwell: TimeDelta(300), longest_dwell: TimeDelta(1_000) };

    fn monitor_with_suspicions(suspicions: u64) -> ThreatMonitor {
        let mut monitor = ThreatMonitor::new(SETTINGS);
        for _ in 0..suspicions {
            monitor.record_suspicion(NodeId(2), MonoTime(0));
        }
        monitor
    }

    /// Threat levels: low (1–2 signature failures), medium (3–5), high (6–10), critical (tampering or equivocation).
    #[test]
    fn threat_level_follows_suspicion_thresholds() {
        let levels: Vec<Level> =
            (0..=12).map(|suspicions| monitor_with_suspicions(suspicions).level(MonoTime(0))).collect();
        let mut expected = vec![Level::None, Level::Low, Level::Low, Level::Medium, Level::Medium, Level::Medium];
        expected.resize(13, Level::High);
        assert_eq!(levels, expected);

        let mut monitor = monitor_with_suspicions(1);
        monitor.record_conviction(MonoTime(0));
        assert_eq!((monitor.level(MonoTime(999)), monitor.level(MonoTime(1_000))), (Level::Critical, Level::None));
    }

    #[test]
    fn suspicion_decays_within_window() {
        let monitor = monitor_with_suspicions(6);
        let levels = [99, 100, 399, 400, 599, 600].map(|time| monitor.level(MonoTime(time)));
        use Level::{High, Low, Medium, None};
        assert_eq!(levels, [High, Medium, Medium, Low, Low, None]);
        assert_eq!(monitor_with_suspicions(1_000_000).level(MonoTime(1_000)), None);

        let mut slowly_fed_monitor = ThreatMonitor::new(SETTINGS);
        for time in 0..1_000 {
            slowly_fed_monitor.record_suspicion(NodeId(2), MonoTime(time * 100));
        }
        assert_eq!(slowly_fed_monitor.level(MonoTime(99_900)), Low, "rare suspicions decay as fast as they arrive");
    }

    #[test]
    fn suspicion_is_counted_per_peer() {
        let mut monitor = monitor_with_suspicions(2);
        for _ in 0..2 {
            monitor.record_suspicion(NodeId(3), MonoTime(0));
        }
        assert_eq!(monitor.level(MonoTime(0)), Level::Low);
        let levels = [2, 3, 4].map(|peer| monitor.level_of(NodeId(peer), MonoTime(0)));
        assert_eq!(levels, [Level::Low, Level::Low, Level::None]);
        assert_eq!(monitor.suspicions(MonoTime(0)).collect::<Vec<_>>(), [(NodeId(2), 2), (NodeId(3), 2)]);
        assert_eq!(monitor.suspicions(MonoTime(1_000)).next(), None, "expired suspicions are not listed");
    }

    /// docs/reference/hybrid.md, section 2: two consecutive terms without progress make the threat level *high*.
    #[test]
    fn two_consecutive_failed_terms_raise_high_threat() {
        let mut monitor = ThreatMonitor::new(SETTINGS);
        monitor.on_stalled_terms(1, MonoTime(0));
        assert_eq!(monitor.level(MonoTime(0)), Level::None);
        monitor.on_stalled_terms(2, MonoTime(0));
        assert_eq!((monitor.level(MonoTime(0)), monitor.level(MonoTime(1_000))), (Level::High, Level::None));
    }

    #[test]
    fn calm_starts_when_level_drops_below_high() {
        let mut monitor = ThreatMonitor::new(SETTINGS);
        assert_eq!(monitor.below_high_at(), None);
        for _ in 0..8 {
            monitor.record_suspicion(NodeId(2), MonoTime(50));
        }
        let calm_at = monitor.below_high_at().expect("the level was high");
        assert_eq!((monitor.level(MonoTime(calm_at.0 - 1)), monitor.level(calm_at)), (Level::High, Level::Medium));
        monitor.record_conviction(MonoTime(70));
        assert_eq!(monitor.below_high_at(), Some(MonoTime(1_070)));
    }

    /// docs/reference/hybrid.md, section 5: the dwell time doubles with each switch.
    #[test]
    fn dwell_time_doubles_up_to_cap() {
        let dwell_times =
            |is_doubling| [0, 1, 2, 60].map(|return_count| SETTINGS.dwell_after(return_count, is_doubling).0);
        assert_eq!(dwell_times(true), [300, 600, 1_000, 1_000]);
        assert_eq!(dwell_times(false), [300; 4], "without the rule, the dwell time does not grow");
    }
}
