//! Swarm testing (Groce et al., ISSTA 2012): each seed has its own subset of faults, its own load and its own settings.
//!
//! A run that has every fault hides bugs, because one fault repairs the damage of another: a restart repeats a lost
//! message, and a request wakes an idle cluster. So each kind of fault is absent from many of the runs.
//!
//! This module draws a plan, has the parent module schedule it, and adds the faults that a plan cannot express.
//! `settings` draws the settings, `ending` the fault-free period, and `driver` the load on the nodes' drivers.
//! `power_loss` crashes all nodes at once, and `wrong_clocks` corrects wall clocks at a restart. `bandwidth` limits
//! the links.

pub(crate) mod bandwidth;
mod driver;
mod ending;
mod power_loss;
mod settings;
#[cfg(test)]
mod tests;
mod workloads;
mod wrong_clocks;

use quorumscope_core::machine::any::{AnyCommand, MachineKind};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, NodeId, Time, TimeDelta};

use self::bandwidth::LinkPlan;
use self::ending::FaultFreePlan;
use self::power_loss::PowerLoss;
use super::{fault_free_at, schedule_faults};
use crate::adversary::pick;
use crate::protocols::{Feature, ProtocolName};
use crate::scenario::document::{Pattern, Scenario, Selector, Step, StepCommand};
use crate::scenario::profile::{ByzantineCount, FaultPlan};
use crate::sim::ClientSetup;

/// The RNG stream for these runs.
const RNG_STREAM: u64 = 0x_5A42;

/// The number of writes, each followed by reads, that probe one partition.
const PROBES_PER_PARTITION: u64 = 6;

/// The kinds of messages that every request needs, besides a protocol's votes.
const NORMAL_CASE_KINDS: [&str; 5] = ["request", "answer", "append-entries", "proposal", "certificate"];

/// Completes a scenario that has only its protocol, nodes, seed, rules and minimum length.
pub(super) fn generate(scenario: Scenario, full_plan: &FaultPlan) -> Scenario {
    match LinkPlan::draw(scenario.seed) {
        LinkPlan::Unlimited => generate_faults(scenario, full_plan),
        LinkPlan::Limited(bandwidth) => {
            let mut scenario = generate_faults(scenario, full_plan);
            bandwidth::limit_links(&mut scenario, bandwidth);
            scenario
        }
        LinkPlan::Bulk => bandwidth::generate_swarm_bulk(scenario),
    }
}

/// Adds a subset of the plan's faults, a load and settings.
fn generate_faults(scenario: Scenario, full_plan: &FaultPlan) -> Scenario {
    let rng = &mut Rng::new(scenario.seed, RNG_STREAM);
    let faults_end = fault_free_at(&scenario);
    let outage = if one_in(rng, 4) { Some(random_voter(&scenario, rng)) } else { None };
    // Together, an outage and attackers would only stall the cluster.
    let has_attackers = scenario.protocol.is_bft() && outage.is_none() && one_in(rng, 2);
    let fault_free_plan = FaultFreePlan::draw(outage, has_attackers, rng);

    let mut plan = full_plan.clone();
    settings::draw_preset(&mut plan.settings, scenario.protocol, scenario.seed);
    draw_faults(&mut plan, rng);
    draw_load(&mut plan, faults_end, rng);
    if has_attackers {
        plan.byzantine = ByzantineCount::UpToFaulty;
        // A wrong clock and f attackers would exceed the faults that the agreed time tolerates.
        plan.wall_clock_jumps = false;
    }
    fault_free_plan.constrain(&mut plan);
    // A power loss waits for a response, so it could come after the minority has failed.
    let power_loss = if fault_free_plan.has_faulty_minority() { None } else { PowerLoss::draw(scenario.seed) };
    if power_loss.is_some() {
        PowerLoss::constrain(&mut plan);
    }

    let mut scenario = schedule_faults(scenario, &plan);
    // Steps get a client of their own, so that they do not disturb a workload.
    let step_client = next_client_id(&scenario);
    scenario.clients.push(ClientSetup { timeout: plan.client_timeout, ..ClientSetup::manual(step_client) });
    workloads::draw_workloads(&mut scenario);
    settings::draw_settings(&mut scenario, rng);

    // Add the faults that a plan cannot express.
    if let Some(power_loss) = power_loss {
        power_loss.add_steps(&mut scenario, faults_end);
    } else {
        for kind in draw_lost_kinds(scenario.protocol, rng) {
            lose_message_kind(&mut scenario, kind, faults_end, rng);
        }
    }
    if !plan.wall_clock_jumps {
        wrong_clocks::add_wrong_clocks(&mut scenario, faults_end);
    }
    if let Some(node) = outage {
        add_outage(&mut scenario, node, faults_end, rng);
    }
    if scenario.protocol.supports(Feature::Transfers) && !one_in(rng, 4) {
        transfer_before_partitions(&mut scenario, &plan, rng);
    }
    if scenario.machine.kind == MachineKind::Kv {
        probe_partitions(&mut scenario, rng);
    }
    fault_free_plan.add_steps(&mut scenario, faults_end, rng);
    if one_in(rng, 3) {
        driver::add_driver_clients(&mut scenario, faults_end, rng);
    }
    scenario.steps.sort_by_key(|step| step.at);
    scenario
}

/// Removes each kind of fault from half of the plans, and halves or doubles it in some of the others.
fn draw_faults(plan: &mut FaultPlan, rng: &mut Rng) {
    let scalable_amounts = [
        &mut plan.drop_ppm,
        &mut plan.duplicate_ppm,
        &mut plan.partitions,
        &mut plan.one_way_cuts,
        &mut plan.slow_disks,
        &mut plan.hung_disks,
        &mut plan.drifts,
        &mut plan.skews,
        &mut plan.transfers,
    ];
    for amount in scalable_amounts {
        *amount = one_of(rng, [0, 0, 0, amount.div_ceil(2), *amount, *amount * 2]);
    }
    // More of these would not fit into the run without overlapping.
    let limited_amounts = [
        &mut plan.crashes,
        &mut plan.pauses,
        &mut plan.membership_changes,
        &mut plan.epochs,
        &mut plan.observers,
        &mut plan.edges,
    ];
    for amount in limited_amounts {
        *amount = one_of(rng, [0, 0, amount.div_ceil(2), *amount]);
    }
    // The schedule replaces a node that lost its disk only in a run with membership changes.
    if plan.crashes == 0 || plan.membership_changes + plan.observers == 0 {
        plan.lost_disks = 0;
    }
    plan.wall_clock_jumps &= one_in(rng, 2);
    plan.at_leader_percent = one_of(rng, [20, 50, 90]);

    let (min_latency, max_latency) = plan.latency;
    let reduced_max = TimeDelta(max_latency.0 / one_of(rng, [1, 1, 2, 6]));
    plan.latency = (min_latency, reduced_max.max(min_latency));
}

/// Draws the number of operations and their pace. A sparse load leaves idle periods in which keys and sessions expire.
fn draw_load(plan: &mut FaultPlan, faults_end: Time, rng: &mut Rng) {
    plan.operations /= one_of(rng, [1, 1, 2, 10]);
    plan.keys = one_of(rng, [1, plan.keys, 2 * plan.keys]);
    let duration = faults_end.0 * one_of(rng, [10, 40, 70]) / 100;
    let mean_think = duration * plan.clients / u64::from(plan.operations.max(1));
    plan.think = (TimeDelta(mean_think / 4), TimeDelta(mean_think * 7 / 4));
}

/// Draws up to two kinds of messages to lose. Those outside the normal case are more likely: the cluster keeps
/// committing without them, so their loss has time to build up damage.
fn draw_lost_kinds(protocol: ProtocolName, rng: &mut Rng) -> Vec<&'static str> {
    let mut kinds = protocol.message_kinds();
    let mut lost_kinds = Vec::new();
    if one_in(rng, 4)
        && let Some(kind) = pick(rng, &kinds)
    {
        lost_kinds.push(*kind);
    }
    kinds.retain(|kind| !NORMAL_CASE_KINDS.contains(kind) && !protocol.spec().vote_kinds.contains(kind));
    if !one_in(rng, 3)
        && let Some(kind) = pick(rng, &kinds)
    {
        lost_kinds.push(*kind);
    }
    lost_kinds
}

/// Drops all messages of one kind for more than a third of the faults' time. Under load, that outlasts every window.
fn lose_message_kind(scenario: &mut Scenario, kind: &str, faults_end: Time, rng: &mut Rng) {
    let start = Time(rng.below(faults_end.0 / 4));
    // If the loss lasts to the end, no later fault can repair its damage.
    let remaining_time = faults_end - start;
    let length = if one_in(rng, 3) { TimeDelta(remaining_time.0 / 2) } else { remaining_time };
    let mut pattern = Pattern { kind: Some(kind.into()), lasting: Some(length), ..Pattern::default() };
    let node = Selector::Node(random_voter(scenario, rng));
    match rng.below(8) {
        0 => pattern.from.push(node),
        1 => pattern.to.push(node),
        _ => {}
    }
    scenario.steps.push(Step::new(start, StepCommand::Drop(pattern)));
}

/// Drops all messages to and from one voter until the faults end, so that it misses more than its peers retain.
fn add_outage(scenario: &mut Scenario, node: NodeId, faults_end: Time, rng: &mut Rng) {
    let node = vec![Selector::Node(node)];
    let start = Time(rng.below(faults_end.0 / 4));
    let all_messages = Pattern { lasting: Some(faults_end - start), ..Pattern::default() };
    for pattern in [Pattern { from: node.clone(), ..all_messages.clone() }, Pattern { to: node, ..all_messages }] {
        scenario.steps.push(Step::new(start, StepCommand::Drop(pattern)));
    }
}

/// Makes a node with its own settings the leader before each partition. Elections alone favour short timeouts.
fn transfer_before_partitions(scenario: &mut Scenario, plan: &FaultPlan, rng: &mut Rng) {
    if scenario.voters.len() == 1 {
        return;
    }
    let custom_nodes = scenario.node_overrides.iter().filter(|setup| setup.settings.is_some()).map(|setup| setup.node);
    let candidates: Vec<NodeId> = custom_nodes.filter(|node| scenario.voters.contains(node)).collect();
    let (shortest_cut, _) = plan.cut_time;
    for (start, _) in partition_windows(scenario) {
        let lead_time = rng.below(shortest_cut.0);
        let at = Time(start.0.saturating_sub(lead_time));
        let Some(to) = pick(rng, &candidates).copied().map(Selector::Node) else { return };
        scenario.steps.push(Step::new(at, StepCommand::Transfer { from: Selector::Foremost, to }));
    }
}

/// During each partition or cut, writes through the newest leader and reads from the node that led before it. A
/// workload rarely does so, because its client leaves a node at the first timeout.
fn probe_partitions(scenario: &mut Scenario, rng: &mut Rng) {
    let modes = scenario.clients.iter().filter_map(ClientSetup::reads);
    let modes: Vec<_> = modes.filter(|mode| *mode != ReadConsistency::Stale).collect();
    // A single node may be down, and `foremost` would then match no node.
    if modes.is_empty() || scenario.voters.len() == 1 {
        return;
    }

    let key = String::from("p");
    let query = AnyCommand::from(Operation::Get { key: key.clone() }).encode();
    for (number, (start, end)) in partition_windows(scenario).into_iter().enumerate() {
        let name = format!("leader-{}", number + 1);
        let bind = vec![(name.clone(), Selector::Foremost)];
        scenario.steps.push(Step { at: start, after: None, wait: None, bind, command: None, expect: Vec::new() });
        let slot_us = (end - start).0 / PROBES_PER_PARTITION;
        for probe in 0..PROBES_PER_PARTITION {
            let write_time = start + TimeDelta(slot_us * probe + rng.below(slot_us / 2 + 1));
            let write = AnyCommand::from(Operation::Set { key: key.clone(), value: format!("{number}.{probe}") });
            let write = StepCommand::Propose { to: Some(Selector::Foremost), operation: write.encode() };
            scenario.steps.push(Step::new(write_time, write));
            for consistency in modes.iter().copied() {
                let read =
                    StepCommand::Read { to: Some(Selector::Bound(name.clone())), consistency, query: query.clone() };
                scenario.steps.push(Step::new(write_time + TimeDelta(slot_us / 2), read));
            }
        }
    }
}

/// The start and the end of each partition or cut.
fn partition_windows(scenario: &Scenario) -> Vec<(Time, Time)> {
    let steps = || scenario.steps.iter();
    let starts = steps().filter(|step| matches!(step.command, Some(StepCommand::Partition(_) | StepCommand::Cut(_))));
    let ends = steps().filter(|step| step.command == Some(StepCommand::Heal));
    starts.zip(ends).map(|(start, end)| (start.at, end.at)).collect()
}

fn next_client_id(scenario: &Scenario) -> ClientId {
    let highest = scenario.clients.iter().map(|client| client.id.0).max().unwrap_or(0);
    ClientId(highest + 1)
}

fn random_voter(scenario: &Scenario, rng: &mut Rng) -> NodeId {
    pick(rng, &scenario.voters).copied().unwrap_or(NodeId(1))
}

fn one_in(rng: &mut Rng, count: u64) -> bool {
    rng.below(count) == 0
}

/// Picks one of `choices`, which must not be empty. A repeated choice is more likely.
fn one_of<T: Copy, const N: usize>(rng: &mut Rng, choices: [T; N]) -> T {
    choices[rng.below(N as u64) as usize]
}
