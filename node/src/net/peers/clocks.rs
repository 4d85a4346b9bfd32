//! Exchanges clock readings between peers and reports clock problems to the operator.
//!
//! The hello carries the first reading and each ping a new one. This adds no overhead to payloads and also works on an
//! idle cluster.
//!
//! The core's [`Clocks`] computes the agreed time. This module supplies its input and logs each finding once.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use quorumscope_core::clocks::{AgreedTime, ClockReading, ClockSurvey, Clocks, TOLERANCE};
use quorumscope_core::rules::AllOn;
use quorumscope_core::types::{MonoTime, NodeId, Now, TimeDelta, WallTime};

use super::Peers;
use crate::os::clock::{Clock, local_now};
use crate::os::lock;
use crate::setup::config::ProtocolKind;

/// A finding is reported once it has persisted this long. The effect of one late ping lasts half as long.
const REPORT_AFTER: TimeDelta = TimeDelta::from_secs(2);

/// A node's view of the cluster's clocks.
#[derive(Clone, Debug, Default)]
pub struct ClockReport {
    /// The latest clock comparison. `None` while the node has no readings from a majority.
    pub survey: Option<ClockSurvey>,
    /// The number of times that the local wall clock has jumped.
    pub jumps: u64,
    /// The persistent findings with their descriptions, most severe first.
    pub findings: Vec<(ClockFinding, String)>,
}

/// A clock problem. Variants are ordered from most to least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClockFinding {
    /// No quorum accepts this replica's timestamps.
    Opposed,
    /// Log time is ahead of the majority's clocks.
    Lead,
    /// The given node's clock is skewed.
    Skew(NodeId),
}

/// Clock state shared by the links and the event loop.
pub(super) struct SharedClock {
    monitor: Mutex<ClockMonitor>,
    /// The majority's wall clock minus the local monotonic clock, wrapping. 0 until a majority has reported.
    majority_us: AtomicU64,
}

struct ClockMonitor {
    node: NodeId,
    clocks: Clocks,
    /// The log time of the last entry as of the last review. A restarted node has not applied that entry yet.
    last_logged: WallTime,
    /// When each finding began, and whether it has been logged.
    open: BTreeMap<ClockFinding, (MonoTime, bool)>,
    report: ClockReport,
}

impl Peers {
    /// Continues from `log_time`, the latest in the node's stores. Call it once, at startup.
    pub(crate) fn resume_clock(&self, log_time: WallTime) {
        lock(&self.shared.time.monitor).clocks.resume(local_now().mono, log_time);
    }

    /// Sets `clock` to the time that a majority of `voters` confirms. Call it once per event loop iteration.
    ///
    /// `applied` is the log time of the last applied entry, and `logged` returns that of the last entry in the log.
    pub fn sync_clock(&self, clock: &mut Clock, voters: &[NodeId], applied: WallTime, logged: impl Fn() -> WallTime) {
        let mut watch = lock(&self.shared.time.monitor);
        let now = local_now();
        watch.clocks.on_commit(now.mono, applied);
        if !watch.clocks.is_due(now) {
            return;
        }
        watch.last_logged = logged();
        let has_jumped = watch.review(now, voters);
        clock.follow(watch.clocks.agreed());
        if let Some(survey) = &watch.report.survey {
            self.shared.time.majority_us.store(survey.wall.0.wrapping_sub(now.mono.0), Relaxed);
        }
        drop(watch);
        if has_jumped {
            self.shared.table().ping_all();
        }
    }

    /// The Unix time from the local wall clock, or from the majority if the two differ by more than the tolerance.
    #[must_use]
    pub fn wall(&self) -> WallTime {
        let (now, offset) = (local_now(), self.shared.time.majority_us.load(Relaxed));
        let majority = now.mono.0.wrapping_add(offset);
        if offset != 0 && majority.abs_diff(now.wall.0) > TOLERANCE.0 { WallTime(majority) } else { now.wall }
    }

    /// The log time that an entry would get now. It is never behind this node's log.
    pub fn log_time(&self) -> WallTime {
        let monitor = lock(&self.shared.time.monitor);
        monitor.clocks.log_time(local_now()).max(monitor.last_logged).max(self.wall())
    }

    /// The time for a group whose only voter is this node.
    pub(crate) fn local_time(&self) -> AgreedTime {
        lock(&self.shared.time.monitor).clocks.local()
    }

    pub fn clock_report(&self) -> ClockReport {
        lock(&self.shared.time.monitor).report.clone()
    }
}

impl SharedClock {
    pub(super) fn new(node: NodeId, protocol: ProtocolKind) -> Self {
        Self { monitor: Mutex::new(ClockMonitor::new(node, protocol, local_now())), majority_us: AtomicU64::new(0) }
    }

    pub(super) fn reading(&self) -> ClockReading {
        lock(&self.monitor).clocks.reading(local_now())
    }

    /// Records the clock reading from an accepted peer's hello or ping.
    pub(super) fn on_reading(&self, from: NodeId, reading: ClockReading) {
        lock(&self.monitor).clocks.on_reading(local_now().mono, from, reading);
    }

    /// The payload of a ping.
    pub(super) fn ping(&self) -> Vec<u8> {
        postcard::to_allocvec(&self.reading()).unwrap_or_default()
    }

    pub(super) fn on_ping(&self, from: NodeId, payload: &[u8]) {
        if let Ok(reading) = postcard::from_bytes(payload) {
            self.on_reading(from, reading);
        }
    }
}

impl ClockMonitor {
    fn new(node: NodeId, protocol: ProtocolKind, now: Now) -> Self {
        let (open, report) = Default::default();
        // A node with peers runs each Byzantine protocol with its default tolerance.
        let clocks = Clocks::new(node, protocol.is_byzantine().then_some(TOLERANCE), &AllOn, now);
        Self { node, clocks, last_logged: WallTime(0), open, report }
    }

    /// Compares the clocks and updates the report. Returns whether the local wall clock has jumped.
    fn review(&mut self, now: Now, voters: &[NodeId]) -> bool {
        let jump_us = self.clocks.jump_us(now);
        let has_jumped = jump_us.unsigned_abs() > TOLERANCE.0;
        if has_jumped {
            self.report.jumps += 1;
            let way = if jump_us < 0 { "back" } else { "ahead" };
            tracing::warn!("the wall clock of {} jumped {} {way}", self.node, seconds(jump_us.unsigned_abs()));
        }
        self.clocks.review(now, voters);
        self.report.survey = self.clocks.survey(now, voters);
        self.report.findings.clear();
        for (finding, size_us, text) in self.report.survey.as_ref().map(measure).unwrap_or_default() {
            self.track(now.mono, finding, size_us, text);
        }
        has_jumped
    }

    /// A finding opens above the tolerance and closes below half of it, so a borderline clock is logged only once.
    fn track(&mut self, now: MonoTime, finding: ClockFinding, size_us: u64, text: Option<String>) {
        let is_logged = self.open.get(&finding).is_some_and(|(_, is_logged)| *is_logged);
        let Some(text) = text.filter(|_| is_logged || size_us > TOLERANCE.0) else {
            self.open.remove(&finding);
            return match finding {
                _ if !is_logged => {}
                ClockFinding::Opposed => tracing::info!("a quorum agrees with the clock of {} again", self.node),
                ClockFinding::Lead => tracing::info!("the wall clocks have caught up with log time"),
                ClockFinding::Skew(node) => tracing::info!("the wall clock of {node} is back in sync"),
            };
        };
        let (since, is_logged) = self.open.entry(finding).or_insert((now, false));
        if now - *since >= REPORT_AFTER {
            if !std::mem::replace(is_logged, true) {
                tracing::warn!("{text}");
            }
            self.report.findings.push((finding, text));
        }
    }
}

/// Returns each possible finding with its magnitude in microseconds and, above half the tolerance, its description.
fn measure(survey: &ClockSurvey) -> Vec<(ClockFinding, u64, Option<String>)> {
    let opposed_us = if survey.opposed_by.is_empty() { 0 } else { u64::MAX };
    // If no majority agrees, the survey's time lies between the clocks. Treat the nearest clock as correct.
    let right = survey.skews_us.iter().map(|(_, skew_us)| *skew_us).min_by_key(|skew_us| skew_us.unsigned_abs());
    let right = right.unwrap_or_default();
    let skews = survey
        .skews_us
        .iter()
        .map(|(node, skew_us)| (ClockFinding::Skew(*node), skew_us.abs_diff(right), *skew_us < right));
    let all = [(ClockFinding::Opposed, opposed_us, false), (ClockFinding::Lead, survey.lead.0, false)]
        .into_iter()
        .chain(skews);
    let sentence = |finding, size_us, is_behind| match finding {
        ClockFinding::Opposed => {
            let names: Vec<_> = survey.opposed_by.iter().map(NodeId::to_string).collect();
            format!(
                "{} report a later time, so no quorum accepts this node's timestamps; synchronize all wall clocks",
                names.join(", ")
            )
        }
        ClockFinding::Lead => format!(
            "log time is {} ahead of the majority's wall clocks; it runs 10% slower until they catch up",
            seconds(size_us)
        ),
        ClockFinding::Skew(node) => {
            let way = if is_behind { "behind" } else { "ahead of" };
            format!("the wall clock of {node} is {} {way} the majority's; synchronize it", seconds(size_us))
        }
    };
    all.map(|(finding, size_us, is_behind)| {
        (finding, size_us, (size_us > TOLERANCE.0 / 2).then(|| sentence(finding, size_us, is_behind)))
    })
    .collect()
}

fn seconds(micros: u64) -> String {
    format!("{:.1} s", micros as f64 / 1e6)
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
    const DAY: u64 = 86_400;

    /// Simulates second `at` on n1, with each clock ahead by the given number of seconds. Returns the findings.
    fn second(watch: &mut ClockMonitor, at: u64, ahead: [u64; 3]) -> Vec<String> {
        let wall = |node: usize| WallTime(0) + TimeDelta::from_secs(DAY + at + ahead[node]);
        let now = Now { mono: MonoTime(0) + TimeDelta::from_secs(at), wall: wall(0) };
        let floor = watch.clocks.reading(now).floor;
        (1..3)
            .for_each(|node| watch.clocks.on_reading(now.mono, VOTERS[node], ClockReading { wall: wall(node), floor }));
        watch.review(now, &VOTERS);
        watch.report.findings.iter().map(|(_, text)| text.clone()).collect()
    }

    fn watch() -> ClockMonitor {
        ClockMonitor::new(
            VOTERS[0],
            ProtocolKind::Raft,
            Now { mono: MonoTime(0), wall: WallTime(0) + TimeDelta::from_secs(DAY) },
        )
    }

    #[test]
    fn persistent_skew_is_reported_until_corrected() {
        let mut watch = watch();
        assert!((0..2).all(|at| second(&mut watch, at, [0, 0, 3]).is_empty()), "one late ping is not reported");
        let named = "the wall clock of n3 is 3.0 s ahead of the majority's; synchronize it";
        assert_eq!(second(&mut watch, 2, [0, 0, 3]), [named]);
        assert_eq!((second(&mut watch, 3, [0; 3]).len(), watch.open.len(), watch.report.jumps), (0, 0, 0));
    }

    #[test]
    fn reverted_clock_jump_reports_log_time_ahead() {
        let mut watch = watch();
        for (at, ahead) in [0, 3_600, 0, 0].into_iter().enumerate() {
            assert!(second(&mut watch, at as u64, [ahead; 3]).is_empty());
        }
        assert!(second(&mut watch, 4, [0; 3])[0].starts_with("log time is 3599.7 s ahead"));
        assert_eq!(watch.report.jumps, 2);
    }

    /// One voter is down and another is behind. Only the clock that is behind is reported.
    #[test]
    fn correct_clock_is_not_blamed_without_majority() {
        let skews_us = vec![(VOTERS[0], 2_200_000), (VOTERS[1], -3_597_800_000)];
        let named: Vec<_> =
            measure(&ClockSurvey { skews_us, ..ClockSurvey::default() }).into_iter().filter_map(|it| it.2).collect();
        assert_eq!(named, ["the wall clock of n2 is 3600.0 s behind the majority's; synchronize it"]);
    }
}
