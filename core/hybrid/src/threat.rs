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

impl Level {
    /// Returns the level for `suspicions` suspicious messages from one peer.
    #[must_use]
    pub fn of(suspicions: u64) -> Self {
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
    /// Returns the dwell time after `returns` returns to the two-round protocol. `grows` is the value of the rule
    /// `hybrid.dwell-doubles`.
    #[must_use]
    pub fn dwell_after(&self, returns: u64, grows: bool) -> TimeDelta {
        let doublings = if grows { returns.min(32) } else { 0 };
        TimeDelta(self.dwell.0.saturating_mul(1 << doublings).min(self.longest_dwell.0.max(self.dwell.0)))
    }

    fn leak(&self) -> u64 {
        (self.window.0 / MAX_COUNT).max(1)
    }
}

/// One peer's count of suspicious messages at a point in time.
#[derive(Clone, Copy, Debug)]
struct PeerCount {
    peer: NodeId,
    suspicions: u64,
    /// The time up to which the decay is applied.
    since: MonoTime,
}

impl PeerCount {
    /// The count after applying the decay up to `now`.
    fn at(self, now: MonoTime, settings: &Settings) -> Self {
        let leaked = (now - self.since).0 / settings.leak();
        if leaked >= self.suspicions {
            return Self { suspicions: 0, since: now, ..self };
        }
        Self { suspicions: self.suspicions - leaked, since: self.since + TimeDelta(leaked * settings.leak()), ..self }
    }
}

/// Tracks suspicious messages, convictions and stalled terms to compute one replica's threat level.
#[derive(Clone, Debug)]
pub struct ThreatMonitor {
    settings: Settings,
    counts: Vec<PeerCount>,
    /// The time of the last conviction. `stalled` is the last time that consecutive terms made no progress.
    convicted: Option<MonoTime>,
    stalled: Option<MonoTime>,
}

impl ThreatMonitor {
    /// Creates a monitor at threat level `None`.
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self { settings, counts: Vec::new(), convicted: None, stalled: None }
    }

    /// Counts a forged signature or a malformed message from this authenticated peer.
    pub fn suspect(&mut self, peer: NodeId, now: MonoTime) {
        let settings = self.settings;
        match self.counts.iter_mut().find(|count| count.peer == peer) {
            Some(count) => {
                *count = count.at(now, &settings);
                count.suspicions = (count.suspicions + 1).min(MAX_COUNT);
            }
            None => self.counts.push(PeerCount { peer, suspicions: 1, since: now }),
        }
    }

    /// Records a conviction, which makes the level *critical* for one window.
    pub fn convict(&mut self, now: MonoTime) {
        self.convicted = Some(now);
    }

    /// Records that `terms` consecutive terms have failed to execute the oldest pending request.
    pub fn on_stalled_terms(&mut self, terms: u32, now: MonoTime) {
        if terms >= STALLED_TERMS {
            self.stalled = Some(now);
        }
    }

    /// Returns each peer's current count of suspicious messages, omitting counts of zero.
    pub fn suspicions(&self, now: MonoTime) -> impl Iterator<Item = (NodeId, u64)> {
        let counts = self.counts.iter().map(move |count| (count.peer, count.at(now, &self.settings).suspicions));
        counts.filter(|(_, suspicions)| *suspicions > 0)
    }

    /// Returns the level based only on the suspicious messages from `peer`.
    #[must_use]
    pub fn level_of(&self, peer: NodeId, now: MonoTime) -> Level {
        let count = self.counts.iter().find(|count| count.peer == peer);
        count.map_or(Level::None, |count| Level::of(count.at(now, &self.settings).suspicions))
    }

    /// Returns when the level falls below *high* if nothing else is recorded, or `None` if the monitor has no record of
    /// a level that high.
    #[must_use]
    pub fn calm_from(&self) -> Option<MonoTime> {
        let (window, leak) = (self.settings.window, self.settings.leak());
        let lasts = [self.convicted, self.stalled].into_iter().flatten().map(|since| since + window);
        let high = self.counts.iter().filter(|count| count.suspicions >= HIGH_THRESHOLD);
        lasts.chain(high.map(|count| count.since + TimeDelta((count.suspicions + 1 - HIGH_THRESHOLD) * leak))).max()
    }

    /// Returns the replica's overall threat level.
    #[must_use]
    pub fn level(&self, now: MonoTime) -> Level {
        let lasts = |since: Option<MonoTime>| since.is_some_and(|since| now - since < self.settings.window);
        if lasts(self.convicted) {
            return Level::Critical;
        }
        let worst = self.counts.iter().map(|count| Level::of(count.at(now, &self.settings).suspicions)).max();
        let fruitless = if lasts(self.stalled) { Level::High } else { Level::None };
        worst.unwrap_or_default().max(fruitless)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Settings =
        Settings { window: TimeDelta(1_000), dwell: TimeDelta(300), longest_dwell: TimeDelta(1_000) };

    fn after(suspicions: u64) -> ThreatMonitor {
        let mut monitor = ThreatMonitor::new(WINDOW);
        (0..suspicions).for_each(|_| monitor.suspect(NodeId(2), MonoTime(0)));
        monitor
    }

    /// Threat levels: low (1–2 signature failures), medium (3–5), high (6–10), critical (tampering or equivocation).
    #[test]
    fn threat_level_follows_suspicion_thresholds() {
        let levels: Vec<Level> = (0..=12).map(|suspicions| after(suspicions).level(MonoTime(0))).collect();
        let mut expected = vec![Level::None, Level::Low, Level::Low, Level::Medium, Level::Medium, Level::Medium];
        expected.resize(13, Level::High);
        assert_eq!(levels, expected);
        let mut monitor = after(1);
        monitor.convict(MonoTime(0));
        assert_eq!((monitor.level(MonoTime(999)), monitor.level(MonoTime(1_000))), (Level::Critical, Level::None));
    }

    #[test]
    fn suspicion_decays_within_window() {
        let monitor = after(6);
        let levels = [99, 100, 399, 400, 599, 600].map(|at| monitor.level(MonoTime(at)));
        use Level::{High, Low, Medium, None};
        assert_eq!(levels, [High, Medium, Medium, Low, Low, None]);
        assert_eq!(after(1_000_000).level(MonoTime(1_000)), None);
        let mut slow = ThreatMonitor::new(WINDOW);
        (0..1_000).for_each(|at| slow.suspect(NodeId(2), MonoTime(at * 100)));
        assert_eq!(slow.level(MonoTime(99_900)), Low, "rare suspicions decay as fast as they arrive");
    }

    #[test]
    fn suspicion_is_counted_per_peer() {
        let mut monitor = after(2);
        (0..2).for_each(|_| monitor.suspect(NodeId(3), MonoTime(0)));
        assert_eq!(monitor.level(MonoTime(0)), Level::Low);
        let of = [2, 3, 4].map(|peer| monitor.level_of(NodeId(peer), MonoTime(0)));
        assert_eq!(of, [Level::Low, Level::Low, Level::None]);
        assert_eq!(monitor.suspicions(MonoTime(0)).collect::<Vec<_>>(), [(NodeId(2), 2), (NodeId(3), 2)]);
        assert_eq!(monitor.suspicions(MonoTime(1_000)).next(), None, "expired suspicions are not listed");
    }

    /// docs/reference/hybrid.md, section 2: two consecutive terms without progress make the threat level *high*.
    #[test]
    fn two_consecutive_failed_terms_raise_high_threat() {
        let mut monitor = ThreatMonitor::new(WINDOW);
        monitor.on_stalled_terms(1, MonoTime(0));
        assert_eq!(monitor.level(MonoTime(0)), Level::None);
        monitor.on_stalled_terms(2, MonoTime(0));
        assert_eq!((monitor.level(MonoTime(0)), monitor.level(MonoTime(1_000))), (Level::High, Level::None));
    }

    #[test]
    fn calm_starts_when_level_drops_below_high() {
        let mut monitor = ThreatMonitor::new(WINDOW);
        assert_eq!(monitor.calm_from(), None);
        (0..8).for_each(|_| monitor.suspect(NodeId(2), MonoTime(50)));
        let calm = monitor.calm_from().expect("the level was high");
        assert_eq!((monitor.level(MonoTime(calm.0 - 1)), monitor.level(calm)), (Level::High, Level::Medium));
        monitor.convict(MonoTime(70));
        assert_eq!(monitor.calm_from(), Some(MonoTime(1_070)));
    }

    /// docs/reference/hybrid.md, section 5: the dwell time doubles with each switch.
    #[test]
    fn dwell_time_doubles_up_to_cap() {
        let of = |grows| [0, 1, 2, 60].map(|returns| WINDOW.dwell_after(returns, grows).0);
        assert_eq!(of(true), [300, 600, 1_000, 1_000]);
        assert_eq!(of(false), [300; 4], "without the rule, the dwell time does not grow");
    }
}
