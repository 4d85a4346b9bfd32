//! Generates the fault-free period, in which each check of `check::recovery` can fail.
//!
//! A tolerated minority may stay faulty, and attackers keep attacking. The cluster may first be idle while a key is due
//! to expire. Requests then arrive for longer than the liveness bound, and the operator may replace a voter. The run
//! ends idle, with another expiry pending.

use quorumscope_core::internal::small_sort;
use quorumscope_core::machine::any::{AnyCommand, MachineKind};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Time, TimeDelta};

use super::{one_in, one_of, random_voter};
use crate::adversary::pick;
use crate::scenario::document::{Groups, Links, MAX_NODES, MemberChange, Scenario, Selector, Step, StepCommand};
use crate::scenario::generate::{byzantine, liveness_command, reconfigure};
use crate::scenario::profile::FaultPlan;
use crate::scenario::run::fault_free_period;
use crate::sim::{HUNG_LATENCY, NodeSetup};

/// Steps are a fixed interval apart. The liveness bound is this many intervals long.
const INTERVALS_PER_BOUND: u64 = 8;

/// The number of intervals after which a check has certainly sampled an obligation both at its start and past its
/// deadline.
const INTERVALS_UNTIL_CHECKED: u64 = INTERVALS_PER_BOUND + 2;

/// A partial fault lasts for at least this many of the cluster's longest timeouts, so that terms can fail to settle.
const PARTIAL_FAULT_TIMEOUTS: u64 = 100;

/// How often the operator sends each change to a crash-tolerant leader.
const CHANGE_ATTEMPTS: u64 = 5;

/// A fault that lasts until the end of the run.
#[derive(Clone, Copy, Debug)]
enum LastingFault {
    Crash,
    HungDisk,
    Partition,
    /// Each node keeps running, with its own faults of links and disk.
    Partial,
}

/// The choices for the fault-free period.
#[derive(Clone, Copy, Debug)]
pub(super) struct FaultFreePlan {
    /// The voter that returns from a long outage when the faults end.
    outage: Option<NodeId>,
    minority_fault: Option<LastingFault>,
    begins_idle: bool,
    replaces_voter: bool,
}

impl FaultFreePlan {
    /// After an outage, a minority always fails, so that the quorum depends on the voter that has just returned.
    pub(super) fn draw(outage: Option<NodeId>, has_attackers: bool, rng: &mut Rng) -> Self {
        use LastingFault::{Crash, HungDisk, Partial, Partition};
        let fault = one_of(rng, [Crash, HungDisk, Partition, Partial, Partial, Partial]);
        let minority_fault = if outage.is_some() || one_in(rng, 4) { Some(fault) } else { None };
        let begins_idle = one_in(rng, 2);
        let replaces_voter = if has_attackers { one_in(rng, 2) } else { one_in(rng, 4) };
        Self { outage, minority_fault, begins_idle, replaces_voter }
    }

    pub(super) fn has_faulty_minority(self) -> bool {
        self.minority_fault.is_some()
    }

    /// Removes the faults after which this period could lack a quorum or a spare node.
    pub(super) fn constrain(self, plan: &mut FaultPlan) {
        plan.permanent_disk_hang = false;
        if self.minority_fault.is_some() || self.replaces_voter {
            plan.membership_changes = 0;
            plan.observers = 0;
            plan.lost_disks = 0;
        }
        if self.replaces_voter {
            plan.edges = 0;
        }
    }

    /// Replaces the requests after `faults_end`, and extends the run until all checks can fail.
    pub(super) fn add_steps(self, scenario: &mut Scenario, faults_end: Time, rng: &mut Rng) {
        let is_proposal = |step: &Step| matches!(step.command, Some(StepCommand::Propose { .. }));
        scenario.steps.retain(|step| step.at < faults_end || !is_proposal(step));

        let interval = TimeDelta(fault_free_period(scenario).within.0 / INTERVALS_PER_BOUND);
        let intervals = |count: u64| TimeDelta(interval.0 * count);
        let mut faulty = byzantine::byzantine_nodes(&scenario.steps);
        self.fail_minority(scenario, faults_end, &mut faulty, rng);

        let mut start = faults_end + interval;
        if self.begins_idle {
            write_expiring_key(scenario, Time(faults_end.0.saturating_sub(interval.0)), intervals(2));
            start = start + intervals(INTERVALS_UNTIL_CHECKED + 1);
        }
        for number in 0..INTERVALS_UNTIL_CHECKED {
            propose(scenario, start + intervals(number), &liveness_command(scenario.machine.kind, number + 1));
        }
        if self.replaces_voter {
            replace_voter(scenario, start, interval, &faulty, rng);
        }

        let last_request = start + intervals(INTERVALS_UNTIL_CHECKED);
        write_expiring_key(scenario, last_request, interval);
        scenario.until = scenario.until.max(last_request + intervals(INTERVALS_UNTIL_CHECKED + 1));
    }

    /// Fails as many voters as the cluster tolerates besides `faulty`, or fewer, and adds them to that list.
    fn fail_minority(self, scenario: &mut Scenario, at: Time, faulty: &mut Vec<NodeId>, rng: &mut Rng) {
        let Some(fault) = self.minority_fault else { return };
        let tolerated = scenario.protocol.tolerated_faults(scenario.voters.len() as u32) as usize;
        let candidates: Vec<NodeId> =
            scenario.voters.iter().copied().filter(|node| Some(*node) != self.outage).collect();
        let victims = small_sort::distinct((faulty.len()..tolerated).filter_map(|_| pick(rng, &candidates).copied()));
        let mut targets: Vec<Selector> = victims.iter().copied().map(Selector::Node).collect();
        let Some(first) = targets.first_mut() else { return };
        let has_stable_leader = !scenario.settings.for_protocol(scenario.protocol).rotates_leaders();
        // A replacement must know the faulty nodes in advance.
        if has_stable_leader && !self.replaces_voter && !one_in(rng, 4) {
            *first = Selector::Foremost;
        }
        faulty.extend(victims);

        let command = match fault {
            LastingFault::Crash => StepCommand::Crash(targets),
            LastingFault::HungDisk => StepCommand::Disk { node: targets, latency: (HUNG_LATENCY, HUNG_LATENCY) },
            LastingFault::Partition => StepCommand::Partition(Groups::Listed(vec![targets, vec![Selector::Rest]])),
            LastingFault::Partial => return add_partial_faults(scenario, at, targets, rng),
        };
        scenario.steps.push(Step::new(at, command));
    }
}

/// Gives each of `nodes` a slow or hung disk, cuts some of its links in one or both directions, or does both.
fn add_partial_faults(scenario: &mut Scenario, at: Time, nodes: Vec<Selector>, rng: &mut Rng) {
    let protocol = scenario.protocol;
    let timeout = scenario.settings.for_protocol(protocol).longest_timeout();
    scenario.until = scenario.until.max(at + TimeDelta(timeout.0 * PARTIAL_FAULT_TIMEOUTS));

    // Raft and Paxos keep a leader that syncs within a timeout, and then have no bound on a request.
    let node_settings = scenario.node_overrides.iter().flat_map(NodeSetup::all_settings);
    let longest_timeout =
        node_settings.map(|settings| settings.for_protocol(protocol).longest_timeout()).fold(timeout, TimeDelta::max);
    let percent = if protocol.is_bft() { one_of(rng, [20, 50, 150]) } else { one_of(rng, [150, 400]) };
    let slow_latency = TimeDelta(longest_timeout.0 * percent / 100);

    let mut disk_latencies: Vec<_> =
        nodes.into_iter().map(|node| (node, one_of(rng, [None, Some(slow_latency), Some(HUNG_LATENCY)]))).collect();
    // If two selectors match the same node, the slower disk stays.
    disk_latencies.sort_by_key(|(_, latency)| *latency);
    for (node, latency) in disk_latencies {
        if let Some(latency) = latency {
            let slow_down = StepCommand::Disk { node: vec![node.clone()], latency: (latency, latency) };
            scenario.steps.push(Step::new(at, slow_down));
            if one_in(rng, 3) {
                continue;
            }
        }
        let can_campaign = latency != Some(HUNG_LATENCY);
        let links = if can_campaign && !scenario.settings.sweep(protocol).resists_disruption() {
            // Progress is guaranteed only if no other voter hears this node.
            Links::one_way(vec![node], vec![Selector::Rest])
        } else {
            draw_links(node, &scenario.voters, rng)
        };
        scenario.steps.push(Step::new(at, StepCommand::Cut(links)));
    }
}

/// Draws links between `node` and two or more `voters`, one of which may turn out to be the node itself.
fn draw_links(node: Selector, voters: &[NodeId], rng: &mut Rng) -> Links {
    let mut peers: Vec<Selector> = voters.iter().copied().map(Selector::Node).collect();
    // Cutting all links is a partition, which other runs have.
    for _ in 0..=rng.below(voters.len() as u64 - 2) {
        peers.swap_remove(rng.below(peers.len() as u64) as usize);
    }
    match rng.below(3) {
        0 => Links::one_way(vec![node], peers),
        1 => Links::one_way(peers, vec![node]),
        _ => Links { from: vec![node], to: peers, both_ways: true },
    }
}

/// Replaces a voter with the spare node. The voter is usually one of `faulty`.
fn replace_voter(scenario: &mut Scenario, start: Time, interval: TimeDelta, faulty: &[NodeId], rng: &mut Rng) {
    let spare = NodeId(scenario.voters.len() as u32 + 1);
    if spare.0 > MAX_NODES {
        return;
    }
    if !scenario.nodes.contains(&spare) {
        scenario.nodes.push(spare);
    }

    let leaving = match pick(rng, faulty) {
        Some(node) if !one_in(rng, 4) => *node,
        Some(_) | None => random_voter(scenario, rng),
    };
    let joining = vec![Selector::Node(spare)];
    let swap = MemberChange { promote: joining.clone(), remove: vec![Selector::Node(leaving)], ..Default::default() };
    if scenario.protocol.has_epochs() {
        // No single replica can be trusted to pass the request on.
        for voter in scenario.voters.iter().filter(|voter| !faulty.contains(voter)) {
            let request = StepCommand::Reconfigure { node: Selector::Node(*voter), change: swap.clone() };
            scenario.steps.push(Step::new(start + interval, request));
        }
        return;
    }

    let mut at = start;
    for change in [MemberChange { add: joining, ..Default::default() }, swap] {
        for _ in 0..CHANGE_ATTEMPTS {
            scenario.steps.push(Step::new(at, reconfigure(change.clone())));
            at = at + interval;
        }
    }
}

/// Writes a key with a time to live. In the other state machines, sessions and the workload's allocations expire.
fn write_expiring_key(scenario: &mut Scenario, at: Time, ttl: TimeDelta) {
    if scenario.machine.kind == MachineKind::Kv {
        let value = (at.0 / 1_000).to_string();
        propose(scenario, at, &Operation::SetFor { key: "t".into(), value, ttl }.into());
    }
}

fn propose(scenario: &mut Scenario, at: Time, command: &AnyCommand) {
    scenario.steps.push(Step::new(at, StepCommand::Propose { to: None, operation: command.encode() }));
}
