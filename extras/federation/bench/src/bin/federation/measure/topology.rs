//! Measures a topology's message cost and how quickly a failure verdict propagates in it.
//!
//! Runs the full simulation, with both groups and all leases but without agents. The last node crashes.

use std::collections::BTreeSet;

use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_federation::cluster::Decision;
use quorumscope_federation::node::Event;
use quorumscope_federation::topology::Topology;
use quorumscope_federation::types::Zone;
use quorumscope_federation_lab::agents::script::{Action, When};
use quorumscope_federation_lab::agents::{Options, Script, TimelineEntry, named, run_metered};
use quorumscope_federation_lab::sim::FOREVER;

/// The start of the measurement, by which time the cluster has settled.
const MEASURE_FROM: Time = Time(8_000_000);
/// The duration of the measurement. The crash follows immediately.
const MEASURE_SECS: u64 = 5;

/// The traffic that one node sends per second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SendRate {
    /// The number of messages.
    pub messages: u64,
    /// The size of these messages.
    pub bytes: u64,
}

/// The results of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Metrics {
    /// The mean number of messages and bytes that a node sends per second without faults, excluding transport headers.
    pub mean: SendRate,
    /// The same for the busiest node.
    pub busiest: SendRate,
    /// The time from the crash to the first verdict.
    pub verdict: TimeDelta,
    /// The time from the first verdict until all other nodes have it. `None` if some node never gets it.
    pub spread: Option<TimeDelta>,
    /// The time from the crash to its confirmation in the log.
    pub confirmed: TimeDelta,
}

/// Simulates `nodes` nodes (at least four) with latencies of 1 to 20 ms. Returns `None` if the run fails.
#[must_use]
pub fn measure(nodes: u32, topology: Topology) -> Option<Metrics> {
    let victim = NodeId(nodes);
    let crash = MEASURE_FROM + TimeDelta::from_secs(MEASURE_SECS);
    let script = Script {
        founders: (0..nodes).map(|index| (Zone(index % 3), named::resources_for(1))).collect(),
        topology: Some(topology),
        latency: (TimeDelta::from_millis(1), TimeDelta::from_millis(20)),
        agents: Vec::new(),
        clients: Vec::new(),
        steps: vec![(When::At(crash), Action::Crash(victim, FOREVER))],
        ..named::fault_free()
    };
    let options = Options { timeline: true, ..Options::default() };
    let (report, sent_by_node) = run_metered(&script, &options, MEASURE_FROM..crash);
    if report.violation.is_some() {
        return None;
    }

    let mut informed_nodes = BTreeSet::new();
    let mut verdict_times = Vec::new();
    let mut confirmed = None;
    for (time, entry) in &report.timeline {
        if let TimelineEntry::Node(node, Event::Detected(verdict) | Event::Gossiped(verdict)) = entry {
            if verdict.node == victim && informed_nodes.insert(*node) {
                verdict_times.push(*time);
            }
        } else if *entry == TimelineEntry::Decided(Decision::Confirmed(victim)) {
            confirmed = Some(*time);
        }
    }

    let first_verdict_time = *verdict_times.first()?;
    let last_verdict_time = *verdict_times.last()?;
    let rate_per_node = |(messages, bytes): (u64, u64), nodes: u32| {
        let rounded_rate = |sum: u64| (2 * sum / (MEASURE_SECS * u64::from(nodes))).div_ceil(2);
        SendRate { messages: rounded_rate(messages), bytes: rounded_rate(bytes) }
    };
    let total_messages: u64 = sent_by_node.iter().map(|(messages, _)| messages).sum();
    let total_bytes: u64 = sent_by_node.iter().map(|(_, bytes)| bytes).sum();
    let has_reached_all = verdict_times.len() + 1 == nodes as usize;
    Some(Metrics {
        mean: rate_per_node((total_messages, total_bytes), nodes),
        busiest: rate_per_node(*sent_by_node.iter().max()?, 1),
        verdict: first_verdict_time - crash,
        spread: if has_reached_all { Some(last_verdict_time - first_verdict_time) } else { None },
        confirmed: confirmed? - crash,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gossip_spreads_verdict_with_lower_peak_load() {
        let [hub, gossip] = [Topology::HubAndSpoke, Topology::Gossip].map(|topology| measure(50, topology).unwrap());
        assert!(gossip.spread.is_some() && hub.spread.is_none(), "{hub:?} {gossip:?}");
        assert!(gossip.busiest.messages < hub.busiest.messages, "{hub:?} {gossip:?}");
    }
}
