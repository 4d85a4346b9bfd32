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
    majority_offset_us: AtomicU64,
}

struct ClockMonitor {
    node: NodeId,
    clocks: Clocks,
    /// The log time of the last entry as of the last review. A restarted node has not applied that entry yet.
    last_entry_time: WallTime,
    open_findings: BTreeMap<ClockFinding, OpenFinding>,
    report: ClockReport,
}

/// A finding that has not been resolved yet.
struct OpenFinding {
    since: MonoTime,
    is_logged: bool,
}

/// The current magnitude of a possible finding.
struct Measurement {
    finding: ClockFinding,
    magnitude_us: u64,
    /// Only set if the magnitude is above half the tolerance.
    description: Option<String>,
}

impl Peers {
    /// Continues from `log_time`, the latest in the node's stores. Call it once, at startup.
    pub(crate) fn resume_clock(&self, log_time: WallTime) {
        lock(&self.shared.clock.monitor).clocks.resume(local_now().mono, log_time);
    }

    /// Sets `clock` to the time that a majority of `voters` confirms. Call it once per event loop iteration.
    ///
    /// `applied_time` is the log time of the last applied entry, and `last_entry_time` returns that of the last entry
    /// in the log.
    pub fn sync_clock(
        &self,
        clock: &mut Clock,
        voters: &[NodeId],
        applied_time: WallTime,
        last_entry_time: impl Fn() -> WallTime,
    ) {
        let mut monitor = lock(&self.shared.clock.monitor);
        let now = local_now();
        monitor.clocks.on_commit(now.mono, applied_time);
        if !monitor.clocks.is_due(now) {
            return;
        }

        monitor.last_entry_time = last_entry_time();
        let has_jumped = monitor.review(now, voters);
        clock.set_agreed_time(monitor.clocks.agreed());
        if let Some(survey) = &monitor.report.survey {
            self.shared.clock.majority_offset_us.store(survey.wall.0.wrapping_sub(now.mono.0), Relaxed);
        }
        drop(monitor);
        if has_jumped {
            self.shared.table().ping_all();
        }
    }

    /// The Unix time from the local wall clock, or from the majority if the two differ by more than the tolerance.
    #[must_use]
    pub fn wall_time(&self) -> WallTime {
        let now = local_now();
        let offset = self.shared.clock.majority_offset_us.load(Relaxed);
        let majority = now.mono.0.wrapping_add(offset);
        if offset != 0 && majority.abs_diff(now.wall.0) > TOLERANCE.0 { WallTime(majority) } else { now.wall }
    }

    /// The log time that an entry would get now. It is never behind this node's log.
    pub fn log_time(&self) -> WallTime {
        let monitor = lock(&self.shared.clock.monitor);
        monitor.clocks.log_time(local_now()).max(monitor.last_entry_time).max(self.wall_time())
    }

    /// The time for a group whose only voter is this node.
    pub(crate) fn local_time(&self) -> AgreedTime {
        lock(&self.shared.clock.monitor).clocks.local()
    }

    pub fn clock_report(&self) -> ClockReport {
        lock(&self.shared.clock.monitor).report.clone()
    }
}

impl SharedClock {
    pub(super) fn new(node: NodeId, protocol: ProtocolKind) -> Self {
        Self {
            monitor: Mutex::new(ClockMonitor::new(node, protocol, local_now())),
            majority_offset_us: AtomicU64::new(0),
        }
    }

    pub(super) fn reading(&self) -> ClockReading {
        lock(&self.monitor).clocks.reading(local_now())
    }

    /// Records the clock reading from an accepted peer's hello or ping.
    pub(super) fn on_reading(&self, from: NodeId, reading: ClockReading) {
        lock(&self.monitor).clocks.on_reading(local_now().mono, from, reading);
    }

    /// The payload of a ping.
    pub(super) fn ping_payload(&self) -> Vec<u8> {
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
        // A node with peers runs each Byzantine protocol with its default tolerance.
        let tolerance = if protocol.is_byzantine() { Some(TOLERANCE) } else { None };
        let clocks = Clocks::new(node, tolerance, &AllOn, now);
        Self {
            node,
            clocks,
            last_entry_time: WallTime(0),
            open_findings: BTreeMap::new(),
            report: ClockReport::default(),
        }
    }

    /// Compares the clocks and updates the report. Returns whether the local wall clock has jumped.
    fn review(&mut self, now: Now, voters: &[NodeId]) -> bool {
        let jump_us = self.clocks.jump_us(now);
        let has_jumped = jump_us.unsigned_abs() > TOLERANCE.0;
        if has_jumped {
            self.report.jumps += 1;
            let direction = if jump_us < 0 { "back" } else { "ahead" };
            tracing::warn!(
                "the wall clock of {} jumped {} {direction}",
                self.node,
                format_seconds(jump_us.unsigned_abs())
            );
        }

        self.clocks.review(now, voters);
        self.report.survey = self.clocks.survey(now, voters);
        self.report.findings.clear();
        let measurements = self.report.survey.as_ref().map(measure_findings).unwrap_or_default();
        for measurement in measurements {
            self.track_finding(now.mono, measurement);
        }
        has_jumped
    }

    /// A finding opens above the tolerance and closes below half of it, so a borderline clock is logged only once.
    fn track_finding(&mut self, now: MonoTime, Measurement { finding, magnitude_us, description }: Measurement) {
        let is_logged = self.open_findings.get(&finding).is_some_and(|open| open.is_logged);
        let description = match description {
            Some(description) if is_logged || magnitude_us > TOLERANCE.0 => description,
            _ => {
                self.open_findings.remove(&finding);
                if is_logged {
                    self.log_resolution(finding);
                }
                return;
            }
        };

        let open = self.open_findings.entry(finding).or_insert(OpenFinding { since: now, is_logged: false });
        if now - open.since >= REPORT_AFTER {
            if !open.is_logged {
                open.is_logged = true;
                tracing::warn!("{description}");
            }
            self.report.findings.push((finding, description));
        }
    }

    fn log_resolution(&self, finding: ClockFinding) {
        match finding {
            ClockFinding::Opposed => tracing::info!("a quorum agrees with the clock of {} again", self.node),
            ClockFinding::Lead => tracing::info!("the wall clocks have caught up with log time"),
            ClockFinding::Skew(node) => tracing::info!("the wall clock of {node} is back in sync"),
        }
    }
}

impl Measurement {
    fn new(finding: ClockFinding, magnitude_us: u64, describe: impl FnOnce() -> String) -> Self {
        let description = if magnitude_us > TOLERANCE.0 / 2 { Some(describe()) } else { None };
        Self { finding, magnitude_us, description }
    }
}

/// Measures each possible finding, most severe first.
fn measure_findings(survey: &ClockSurvey) -> Vec<Measurement> {
    let opposed_us = if survey.opposed_by.is_empty() { 0 } else { u64::MAX };
    let opposition = Measurement::new(ClockFinding::Opposed, opposed_us, || {
        let names: Vec<_> = survey.opposed_by.iter().map(NodeId::to_string).collect();
        format!(
            "{} report a later time, so no quorum accepts this node's timestamps; synchronize all wall clocks",
            names.join(", ")
        )
    });
    let lead = Measurement::new(ClockFinding::Lead, survey.lead.0, || {
        format!(
            "log time is {} ahead of the majority's wall clocks; it runs 10% slower until they catch up",
            format_seconds(survey.lead.0)
        )
    });
    let mut measurements = vec![opposition, lead];

    // If no majority agrees, the survey's time lies between the clocks. Treat the nearest clock as correct.
    let skews_us = survey.skews_us.iter().map(|(_, skew_us)| *skew_us);
    let reference_us = skews_us.min_by_key(|skew_us| skew_us.unsigned_abs()).unwrap_or_default();
    for &(node, skew_us) in &survey.skews_us {
        let magnitude_us = skew_us.abs_diff(reference_us);
        let direction = if skew_us < reference_us { "behind" } else { "ahead of" };
        measurements.push(Measurement::new(ClockFinding::Skew(node), magnitude_us, || {
            format!(
                "the wall clock of {node} is {} {direction} the majority's; synchronize it",
                format_seconds(magnitude_us)
            )
        }));
    }
    measurements
}

fn format_seconds(micros: u64) -> String {
    format!("{:.1} s", micros as f64 / 1e6)
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
    const DAY_S: u64 = 86_400;

    /// Simulates one `second` on n1, with each clock ahead by the given number of seconds. Returns the findings.
    fn simulate_second(monitor: &mut ClockMonitor, second: u64, ahead_s: [u64; 3]) -> Vec<String> {
        let wall = |node: usize| WallTime(0) + TimeDelta::from_secs(DAY_S + second + ahead_s[node]);
        let now = Now { mono: MonoTime(0) + TimeDelta::from_secs(second), wall: wall(0) };
        let floor = monitor.clocks.reading(now).floor;
        for (node, voter) in VOTERS.into_iter().enumerate().skip(1) {
            monitor.clocks.on_reading(now.mono, voter, ClockReading { wall: wall(node), floor });
        }
        monitor.review(now, &VOTERS);
        monitor.report.findings.iter().map(|(_, description)| description.clone()).collect()
    }

    fn new_monitor() -> ClockMonitor {
        ClockMonitor::new(
            VOTERS[0],
            ProtocolKind::Raft,
            Now { mono: MonoTime(0), wall: WallTime(0) + TimeDelta::from_secs(DAY_S) },
        )
    }

    #[test]
    fn persistent_skew_is_reported_until_corrected() {
        let mut monitor = new_monitor();
        let n3_ahead_s = [0, 0, 3];
        for second in 0..2 {
            assert!(simulate_second(&mut monitor, second, n3_ahead_s).is_empty(), "one late ping is not reported");
        }

        let expected = "the wall clock of n3 is 3.0 s ahead of the majority's; synchronize it";
        assert_eq!(simulate_second(&mut monitor, 2, n3_ahead_s), [expected]);

        // The clock of n3 is corrected.
        assert!(simulate_second(&mut monitor, 3, [0; 3]).is_empty());
        assert!(monitor.open_findings.is_empty());
        assert_eq!(monitor.report.jumps, 0);
    }

    #[test]
    fn reverted_clock_jump_reports_log_time_ahead() {
        let mut monitor = new_monitor();
        for (second, ahead_s) in [0, 3_600, 0, 0].into_iter().enumerate() {
            assert!(simulate_second(&mut monitor, second as u64, [ahead_s; 3]).is_empty());
        }
        assert!(simulate_second(&mut monitor, 4, [0; 3])[0].starts_with("log time is 3599.7 s ahead"));
        assert_eq!(monitor.report.jumps, 2);
    }

    /// One voter is down and another is behind. Only the clock that is behind is reported.
    #[test]
    fn correct_clock_is_not_blamed_without_majority() {
        let skews_us = vec![(VOTERS[0], 2_200_000), (VOTERS[1], -3_597_800_000)];
        let measurements = measure_findings(&ClockSurvey { skews_us, ..ClockSurvey::default() });
        let descriptions: Vec<_> = measurements.into_iter().filter_map(|measurement| measurement.description).collect();
        assert_eq!(descriptions, ["the wall clock of n2 is 3600.0 s behind the majority's; synchronize it"]);
    }
}
