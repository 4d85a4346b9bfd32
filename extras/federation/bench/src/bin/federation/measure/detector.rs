//! Measures the false positive rate and the detection time of failure detectors.
//!
//! One node monitors another in a cluster of nine. Every method sees the same pauses and network degradations:
//!
//! - A message takes 1 to 3 ms, and one in a thousand is lost.
//! - Each link degrades for 5 to 60 s about every ten minutes, with up to 30 % loss and up to 400 ms delay.
//! - All links of the monitored node degrade in the same way about every 30 minutes.
//! - The monitored node pauses about once a minute, for 50 ms / u^⅔ with u uniform in (0, 1], capped at 10 s.
//!
//! A false verdict is a new verdict on the live node. To measure the detection time, a copy of the detector continues
//! from a random moment without receiving responses. The model is synthetic and was not fitted to a real network.

use core::cmp::Reverse;
use std::collections::BinaryHeap;

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{LogIndex, MonoTime, NodeId, TimeDelta};
use quorumscope_federation::detector::{Detector, DetectorSettings, Phi, Probe};
use quorumscope_federation::rules::Rules;
use quorumscope_federation::topology::Timing;

const SEED: u64 = 5;
const NODES: usize = 9;
const MONITOR: usize = 0;
const MONITORED: usize = 1;
/// The mean number of ticks between detection time trials.
const TRIAL_TICKS: u64 = 2_000;

/// A failure detection method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Direct probes and a fixed timeout.
    Fixed,
    /// Like `Fixed`, with indirect probes before the verdict.
    FixedIndirect,
    /// φ over direct probes.
    Phi,
    /// φ over heartbeat counters. In each probe interval, every node exchanges all its counters with one random peer.
    PhiGossip,
    /// Like `PhiGossip`, but with this lower φ threshold, which gossip needs to be as fast as probes.
    HastyGossip(Phi),
    /// φ over direct probes, with indirect probes before the verdict. Real nodes use this method.
    PhiIndirect,
}

impl Method {
    /// The methods that use φ = 8 or a timeout, with their display names.
    pub const ALL: [(Self, &str); 5] = [
        (Self::Fixed, "fixed timeout"),
        (Self::FixedIndirect, "fixed timeout, indirect probes"),
        (Self::Phi, "φ"),
        (Self::PhiGossip, "φ over gossip"),
        (Self::PhiIndirect, "φ, indirect probes (ours)"),
    ];
}

/// One point of a method's curve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Point {
    /// The mean time from a crash to the verdict.
    pub detection: TimeDelta,
    /// The number of false verdicts in the whole run.
    pub false_verdicts: u64,
    /// The number of pauses of the monitored node that were longer than `detection`. Such a pause is indistinguishable
    /// from a crash, so no detector of this speed can expect far fewer false verdicts.
    pub long_pauses: u64,
}

/// A pause of a node, or a degradation of a link.
#[derive(Clone, Copy, Debug, Default)]
struct Episode {
    start: MonoTime,
    end: MonoTime,
    /// From 0 to 999.
    severity: u64,
}

/// Episodes that start at random times.
#[derive(Debug)]
struct EpisodeGenerator {
    rng: Rng,
    mean_gap: TimeDelta,
    length: fn(&mut Rng) -> TimeDelta,
    current: Episode,
}

impl EpisodeGenerator {
    fn new(stream: u64, mean_gap_secs: u64, length: fn(&mut Rng) -> TimeDelta) -> Self {
        Self {
            rng: Rng::new(SEED, stream),
            mean_gap: TimeDelta::from_secs(mean_gap_secs),
            length,
            current: Default::default(),
        }
    }

    /// Returns the episode in progress at `now`, if any.
    fn active_at(&mut self, now: MonoTime) -> Option<Episode> {
        while self.current.end <= now {
            let start = self.current.end + self.rng.duration((TimeDelta(0), TimeDelta(2 * self.mean_gap.0)));
            let end = start + (self.length)(&mut self.rng);
            self.current = Episode { start, end, severity: self.rng.below(1_000) };
        }
        if self.current.start <= now { Some(self.current) } else { None }
    }
}

fn degradation_length(rng: &mut Rng) -> TimeDelta {
    rng.duration((TimeDelta::from_secs(5), TimeDelta::from_secs(60)))
}

/// Samples a pause length. The maximum of three uniform variables is distributed like the cube root of one.
fn pause_length(rng: &mut Rng) -> TimeDelta {
    let root = (0..3).map(|_| 1 + rng.below(1_000_000)).max().unwrap_or(1);
    TimeDelta(50_000 * 1_000_000_000_000 / (root * root)).min(TimeDelta::from_secs(10))
}

fn pause_generator() -> EpisodeGenerator {
    EpisodeGenerator::new(2, 60, pause_length)
}

/// Counts the pauses that last longer than `threshold`, in a run of this length.
fn count_long_pauses(threshold: TimeDelta, length: TimeDelta) -> u64 {
    let mut pauses = pause_generator();
    let mut count = 0;
    loop {
        pauses.active_at(pauses.current.end);
        let Episode { start, end, .. } = pauses.current;
        if start.0 >= length.0 {
            return count;
        }
        if end - start > threshold {
            count += 1;
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Packet {
    /// The monitored node's response reaches the monitor, directly or through a helper.
    Response { is_direct: bool },
    /// A node's latest heartbeat counter for the monitored node reaches a peer, which may have to reply.
    Counter { from: usize, to: usize, counter: u64, needs_reply: bool },
}

#[derive(Debug)]
struct Network {
    rng: Rng,
    links: Vec<EpisodeGenerator>,
    uplink: EpisodeGenerator,
    pauses: EpisodeGenerator,
    in_flight: BinaryHeap<Reverse<(MonoTime, Packet)>>,
}

impl Network {
    /// Returns the time at which a message sent along `path` is handled, or `None` if it is lost.
    fn arrival_time(&mut self, sent: MonoTime, path: &[usize]) -> Option<MonoTime> {
        let mut time = sent;
        for (&from, &to) in path.iter().zip(path.iter().skip(1)) {
            let uplink_episode = self.uplink.active_at(sent);
            let link = from.min(to) * NODES + from.max(to);
            let mut severity = self.links[link].active_at(sent).map_or(0, |episode| episode.severity);
            if let Some(episode) = uplink_episode
                && (from == MONITORED || to == MONITORED)
            {
                severity = severity.max(episode.severity);
            }
            if self.rng.chance_ppm(1_000 + 300 * severity as u32) {
                return None;
            }
            time = time + self.rng.duration((TimeDelta(1_000), TimeDelta(3_000 + 400 * severity)));
            if let Some(episode) = self.pauses.active_at(sent)
                && to == MONITORED
            {
                time = time.max(episode.end);
            }
        }
        Some(time)
    }

    fn send(&mut self, now: MonoTime, path: &[usize], packet: Packet) {
        if let Some(arrival) = self.arrival_time(now, path) {
            self.in_flight.push(Reverse((arrival, packet)));
        }
    }

    fn probe(&mut self, now: MonoTime, to: NodeId, probe: Probe) {
        let helper = to.0 as usize;
        if probe == Probe::PingFor(node_id(MONITORED)) {
            self.send(now, &[MONITOR, helper, MONITORED, helper, MONITOR], Packet::Response { is_direct: false });
        } else {
            self.send(now, &[MONITOR, MONITORED, MONITOR], Packet::Response { is_direct: true });
        }
    }

    fn gossip(&mut self, now: MonoTime, from: usize, counters: &mut [u64; NODES]) {
        if from == MONITORED {
            if self.pauses.active_at(now).is_some() {
                return;
            }
            counters[from] += 1;
        }
        let to = (from + 1 + self.rng.below(NODES as u64 - 1) as usize) % NODES;
        self.send(now, &[from, to], Packet::Counter { from, to, counter: counters[from], needs_reply: true });
    }

    /// Delivers all messages that arrive by `now`.
    fn deliver(&mut self, now: MonoTime, counters: &mut [u64; NODES], detector: &mut Detector) {
        while let Some(&Reverse((time, packet))) = self.in_flight.peek() {
            if time > now {
                break;
            }
            self.in_flight.pop();
            let is_direct = match packet {
                Packet::Response { is_direct } => is_direct,
                Packet::Counter { from, to, counter, needs_reply } => {
                    let is_newer = counter > counters[to];
                    counters[to] = counters[to].max(counter);
                    if needs_reply {
                        self.send(
                            time,
                            &[to, from],
                            Packet::Counter { from: to, to: from, counter: counters[to], needs_reply: false },
                        );
                    }
                    if !is_newer || to != MONITOR {
                        continue;
                    }
                    true
                }
            };
            let response = if is_direct {
                Probe::Ack { origin: None, leased: true }
            } else {
                Probe::AckFor { node: node_id(MONITORED), leased: true }
            };
            detector.receive(time, node_id(MONITORED), response, true);
        }
    }
}

fn node_id(node: usize) -> NodeId {
    NodeId(node as u32)
}

/// Runs a method for `length`. A longer `allowed_pause` makes detection slower but more accurate.
#[must_use]
pub fn measure(method: Method, allowed_pause: TimeDelta, length: TimeDelta) -> Point {
    let timing = Timing::SMALL;
    let defaults = Timing::SMALL.detection;
    let history = if matches!(method, Method::Fixed | Method::FixedIndirect) { 0 } else { defaults.history };
    let helpers = if matches!(method, Method::FixedIndirect | Method::PhiIndirect) { defaults.helpers } else { 0 };
    let settings = DetectorSettings { allowed_pause, history, helpers, ..defaults };
    let mut detector = Detector::new(node_id(MONITOR), settings, timing.lease, Rules::default(), MonoTime(0));
    detector.watch(MonoTime(0), &[(node_id(MONITORED), LogIndex(1))], &(1..NODES).map(node_id).collect::<Vec<_>>());
    let mut network = Network {
        rng: Rng::new(SEED, 0),
        links: (0..NODES * NODES)
            .map(|link| EpisodeGenerator::new(10 + link as u64, 600, degradation_length))
            .collect(),
        uplink: EpisodeGenerator::new(1, 1_800, degradation_length),
        pauses: pause_generator(),
        in_flight: BinaryHeap::new(),
    };

    let uses_gossip = matches!(method, Method::PhiGossip | Method::HastyGossip(_));
    let tick = timing.tick_interval();
    let mut trial_rng = Rng::new(SEED, 3);
    let has_verdict = |detector: &Detector, now| match method {
        Method::HastyGossip(level) => detector.suspicion_levels(now).any(|(_, phi)| phi >= level),
        _ => detector.verdicts().next().is_some(),
    };

    let mut counters = [0; NODES];
    let mut had_verdict = false;
    let mut false_verdicts = 0;
    let mut total_detection_micros = 0;
    let mut trial_count = 0_u64;
    for round in 0..length.0 / tick.0 {
        let now = MonoTime(round * tick.0);
        network.deliver(now, &mut counters, &mut detector);
        detector.tick(now, |to, probe| {
            if !uses_gossip {
                network.probe(now, to, probe)
            }
        });
        if uses_gossip {
            let ticks_per_probe = defaults.probe.0 / tick.0;
            for node in 0..NODES {
                if (round + node as u64).is_multiple_of(ticks_per_probe) {
                    network.gossip(now, node, &mut counters);
                }
            }
        }

        let is_suspected = has_verdict(&detector, now);
        if is_suspected && !had_verdict {
            false_verdicts += 1;
        }
        had_verdict = is_suspected;

        // In a trial, a copy of the detector gets no more responses, as if the node had crashed now.
        if trial_rng.below(TRIAL_TICKS) == 0 {
            let mut trial_detector = detector.clone();
            let mut time = now;
            while !has_verdict(&trial_detector, time) {
                time = time + tick;
                trial_detector.tick(time, |_, _| ());
            }
            total_detection_micros += (time - now).0;
            trial_count += 1;
        }
    }
    let detection = TimeDelta(total_detection_micros / trial_count.max(1));
    Point { detection, false_verdicts, long_pauses: count_long_pauses(detection, length) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fourfold_pause_is_eight_times_rarer() {
        let count = |millis| count_long_pauses(TimeDelta::from_millis(millis), TimeDelta::from_secs(100 * 3_600));
        assert!(
            (5_800..6_200).contains(&count(49)) && (650..850).contains(&count(200)),
            "{} {}",
            count(49),
            count(200)
        );
    }

    /// The detector gives fewer false verdicts than a fixed timeout, and its detection time is no longer.
    #[test]
    fn phi_detector_beats_fixed_timeout() {
        let hour = TimeDelta::from_secs(3_600);
        let ours = measure(Method::PhiIndirect, TimeDelta(0), hour);
        let fixed = measure(Method::Fixed, TimeDelta::from_millis(350), hour);
        assert!(ours.detection <= fixed.detection && ours.false_verdicts < fixed.false_verdicts, "{ours:?} {fixed:?}");
    }
}
