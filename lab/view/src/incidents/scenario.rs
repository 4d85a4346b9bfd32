//! Turns an incident into a scenario with the same faults.
//!
//! The symptoms contain neither the nodes' settings nor their requests, so the scenario has defaults and generated
//! requests. It keeps the faults' order and durations, and the node that was the leader.

use quorumscope_core::internal::small_sort;
use quorumscope_core::record::{Symptom, SymptomKind};
use quorumscope_core::types::{ClientId, NodeId, Time, TimeDelta};
use quorumscope_lab::scenario::{Links, MAX_NODES, ProtocolName, Scenario, Selector, Step, StepCommand};
use quorumscope_lab::sim::{ClientSetup, Workload};

use super::causes::{Fault, Period};
use super::{Draft, Incident};
use crate::text::text;

/// The length of the run after the last fault.
const RECOVERY: TimeDelta = TimeDelta::from_secs(4);

/// A longer time between two steps is shortened. It exceeds every default timeout.
const MAX_INTERVAL: TimeDelta = TimeDelta::from_secs(15);

/// The intervals are shortened further if their sum could exceed this.
const MAX_LENGTH: TimeDelta = TimeDelta::from_secs(600);

/// Several clients, so that requests continue while one waits for a faulty node.
const CLIENTS: u64 = 3;
const THINK_TIME: (TimeDelta, TimeDelta) = (TimeDelta::from_millis(300), TimeDelta::from_millis(700));
const REQUEST_TIMEOUT: TimeDelta = TimeDelta::from_secs(10);

/// What a scenario needs to know about the time of an incident.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Circumstances {
    /// The faults that overlap the incident, each with its nodes, in the order of their starts.
    faults: Vec<(Period, Vec<NodeId>, Fault)>,
    /// The leader before the first of them.
    leader: Option<NodeId>,
}

impl Circumstances {
    pub(super) fn during(period: Period, drafts: &[Draft], symptoms: &[Symptom]) -> Self {
        let mut faults = Vec::new();
        for Draft { cause, .. } in drafts {
            if let Some(fault) = &cause.fault
                && cause.period.touches(period)
            {
                let position = faults.partition_point(|(other, ..): &(Period, _, _)| other.start <= cause.period.start);
                faults.insert(position, (cause.period, cause.nodes.clone(), fault.clone()));
            }
        }
        let start = faults.first().map_or(period.start, |(first, ..)| first.start);
        let leader = symptoms.iter().rev().find_map(|symptom| match symptom.kind {
            SymptomKind::NewLeader { new, .. } if symptom.end_unix_us() <= start => Some(new),
            _ => None,
        });
        Self { faults, leader }
    }
}

impl Incident {
    /// The time of the first fault in a scenario. By then, the leader has committed some requests.
    pub const FIRST_FAULT: Time = Time(2_000_000);

    /// Whether the simulator has any of the faults at the time of this incident.
    #[must_use]
    pub fn has_scenario(&self) -> bool {
        !self.circumstances.faults.is_empty()
    }

    /// A scenario for a cluster of `voters`, with the pauses, outages, slow disks and cut links at the time of this
    /// incident. Its description says that it is not the same run.
    #[must_use]
    pub fn scenario(&self, protocol: ProtocolName, voters: &[NodeId]) -> Scenario {
        let Circumstances { faults, leader } = &self.circumstances;
        let mut real_nodes = voters.to_vec();
        for (_, nodes, fault) in faults {
            real_nodes.extend(nodes);
            if let Fault::Cut(links) = fault {
                real_nodes.extend(links.iter().flat_map(|(from, to)| [*from, *to]));
            }
        }
        let mut real_nodes = small_sort::distinct(real_nodes);
        real_nodes.truncate(MAX_NODES as usize);
        // The first voter is the first primary, and no timer can choose another.
        if protocol.is_bft() {
            let position = real_nodes.iter().position(|node| Some(*node) == *leader);
            real_nodes.rotate_left(position.unwrap_or(0));
        }

        let mut scenario = Scenario::new(protocol, real_nodes.len() as u32, 1);
        let ids = Vec::from_iter(real_nodes.iter().copied().zip(scenario.nodes.iter().copied()));
        if real_nodes != scenario.nodes {
            let name = |(real, simulated): &(NodeId, NodeId)| (*simulated, text!("node {id}", id = real.0));
            scenario.node_names = ids.iter().map(name).collect();
        }
        let select = |nodes: &[NodeId]| -> Vec<Selector> {
            ids.iter().filter(|(real, _)| nodes.contains(real)).map(|(_, id)| Selector::Node(*id)).collect()
        };
        if let Some(leader) = leader.filter(|leader| real_nodes.contains(leader))
            && !protocol.is_bft()
        {
            scenario.steps.push(Step::new(Time(0), StepCommand::Timeout(select(&[leader]))));
        }

        let commands = fault_commands(faults, &select, scenario.disk);
        let max_interval = MAX_INTERVAL.0.min(MAX_LENGTH.0 / commands.len().max(1) as u64);
        let mut at = Self::FIRST_FAULT;
        let mut previous_us = commands.first().map_or(0, |(unix_us, _)| *unix_us);
        let mut is_shortened = false;
        for (unix_us, command) in commands {
            let interval = unix_us - previous_us;
            is_shortened |= interval > max_interval;
            at = at + TimeDelta::from_millis(interval.min(max_interval) / 1_000);
            previous_us = unix_us;
            scenario.steps.push(Step::new(at, command));
        }
        scenario.until = at + RECOVERY;

        add_clients(&mut scenario);
        scenario.name = "The faults of an incident".into();
        scenario.about = text!(
            "{incident}. This is not the same run. It has the pauses, outages, slow disks and cut links that the nodes \
             observed at that time, with default settings and generated requests.{shortened}",
            incident = self.text,
            shortened = if is_shortened { " Long periods are shortened." } else { "" }
        );
        scenario
    }
}

/// The commands that begin and end the faults, each with its time on the wall clock, in order.
fn fault_commands(
    faults: &[(Period, Vec<NodeId>, Fault)],
    select: &dyn Fn(&[NodeId]) -> Vec<Selector>,
    normal_disk: (TimeDelta, TimeDelta),
) -> Vec<(u64, StepCommand)> {
    let mut commands: Vec<(u64, StepCommand)> = Vec::new();
    let mut add = |period: Period, begin, end| {
        for (unix_us, command) in [(period.start, begin), (period.end.max(period.start), end)] {
            commands.insert(commands.partition_point(|(other, _)| *other <= unix_us), (unix_us, command));
        }
    };
    // The measured periods of one node may overlap, but the simulator cannot pause a node that is down.
    let mut stopped_until: Vec<(NodeId, u64)> = Vec::new();
    for (period, nodes, fault) in faults {
        if let Fault::Cut(links) = fault {
            for (from, to) in links {
                let link = Links::one_way(select(&[*from]), select(&[*to]));
                add(*period, StepCommand::Cut(link.clone()), StepCommand::HealLink(link));
            }
            continue;
        }
        for real_node in nodes {
            let node = select(&[*real_node]);
            if let Fault::SlowDisk(slowest) = fault {
                let latency = TimeDelta::from_millis(slowest.0.min(MAX_INTERVAL.0) / 1_000);
                let slow = StepCommand::Disk { node: node.clone(), latency: (latency, latency) };
                add(*period, slow, StepCommand::Disk { node, latency: normal_disk });
                continue;
            }
            let earlier = stopped_until.iter().rfind(|(stopped, _)| stopped == real_node);
            let period = Period { start: period.start.max(earlier.map_or(0, |(_, end)| *end)), ..*period };
            stopped_until.push((*real_node, period.end.max(period.start)));
            if *fault == Fault::Pause {
                add(period, StepCommand::Pause(node.clone()), StepCommand::Resume(node));
            } else {
                add(period, StepCommand::Crash(node.clone()), StepCommand::Restart(node));
            }
        }
    }
    commands
}

/// Adds clients that call the nodes' drivers, which also replace a leader with a slow disk as on a native node.
fn add_clients(scenario: &mut Scenario) {
    let workload = Workload::new((scenario.until.0 / THINK_TIME.1.0) as u32, 3, THINK_TIME);
    let client = |id| ClientSetup {
        workload: Some(workload),
        driver: true,
        timeout: REQUEST_TIMEOUT,
        ..ClientSetup::manual(ClientId(id))
    };
    scenario.clients = (1..=CLIENTS).map(client).collect();
    match scenario.protocol {
        ProtocolName::Pbft => scenario.settings.pbft.complain_on_timeout = true,
        ProtocolName::Hybrid => scenario.settings.hybrid.bft.complain_on_timeout = true,
        ProtocolName::Raft | ProtocolName::Paxos | ProtocolName::HotStuff => {}
    }
}
