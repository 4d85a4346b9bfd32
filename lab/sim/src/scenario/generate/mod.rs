//! Generates random fault schedules for explorations.
//!
//! The seed determines the schedule. The result is a scenario with one step per fault, so a user can inspect, share and
//! shrink a failed run. Faults occur in the first 60 % of a run. The rest is fault-free, so that liveness can be
//! checked. `members` generates membership changes, and the plan (see `profile`) sets the number of faults.
//! `sustained` generates runs of another kind, in which the load and the faults never end. `swarm` gives each seed
//! its own part of the plan. `lecture` generates runs like those of the first screen.

mod byzantine;
mod clocks;
#[cfg(not(target_family = "wasm"))]
pub(super) mod lecture;
mod members;
mod sustained;
pub(crate) mod swarm;
#[cfg(test)]
mod tests;
pub(super) mod variation;

use quorumscope_core::internal::small_sort;
use quorumscope_core::machine::any::{AnyCommand, MachineKind};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::protocols::raft::Rule;
use quorumscope_core::record::Zone;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, NodeId, Time, TimeDelta};

use self::variation::Variation;
use super::document::{
    Groups, Links, MAX_NODES, MemberChange, ProtocolName, Scenario, Selector, Step, StepCommand, missing_feature,
};
use super::profile::{ByzantineCount, FaultPlan};
use crate::protocols::Feature;
use crate::sim::{ClientSetup, HUNG_LATENCY, Network, TRUE_RATE_PPM, Workload};

/// The RNG stream for faults.
const RNG_STREAM: u64 = 0x_FA17;

/// The duration of a temporary disk hang: up to many default election timeouts.
const HANG_TIME: (TimeDelta, TimeDelta) = (TimeDelta::from_millis(200), TimeDelta::from_millis(5_000));

/// How long before a crash the node's disk becomes slow.
const SLOW_DISK_BEFORE_CRASH: TimeDelta = TimeDelta::from_millis(300);

/// The share of a run in which faults occur, in tenths.
const FAULT_PERIOD_TENTHS: u64 = 6;

/// The distance by which a skew advances a node's clocks.
const SKEW_RANGE: (TimeDelta, TimeDelta) = (TimeDelta::from_millis(10), TimeDelta::from_millis(500));

/// Generates a scenario. The same arguments always give the same one.
#[must_use]
pub fn generate(
    protocol: ProtocolName,
    nodes: u32,
    seed: u64,
    plan: &FaultPlan,
    until: Time,
    rules_off: &[Rule],
) -> Scenario {
    let plan = &plan.restricted_to(protocol);
    let scenario = empty_scenario(protocol, nodes, seed, plan, until, rules_off);
    if plan.sustained {
        sustained::generate(Scenario { until, ..scenario }, plan)
    } else if plan.swarm {
        swarm::generate(scenario, plan)
    } else {
        schedule_faults(scenario, plan)
    }
}

/// Like [`generate`] for the shortest run of a targeted search, whose plan is neither sustained nor a swarm. The page
/// calls this, so that its download omits those generators.
#[must_use]
pub fn generate_targeted(
    protocol: ProtocolName,
    nodes: u32,
    seed: u64,
    plan: &FaultPlan,
    rules_off: &[Rule],
) -> Scenario {
    let plan = &plan.restricted_to(protocol);
    schedule_faults(empty_scenario(protocol, nodes, seed, plan, Time(0), rules_off), plan)
}

/// A scenario that has only its protocol, nodes, seed, rules and length.
fn empty_scenario(
    protocol: ProtocolName,
    nodes: u32,
    seed: u64,
    plan: &FaultPlan,
    until: Time,
    rules_off: &[Rule],
) -> Scenario {
    let mut scenario = Scenario::new(protocol, nodes, seed);
    scenario.name = format!("Seed {seed}");
    scenario.until = until.max(plan.min_run_length(protocol, nodes));
    scenario.rules_off = rules_off.iter().chain(&plan.rules_off).copied().collect();
    small_sort::sort(&mut scenario.rules_off, |a, b| a < b);
    scenario.rules_off.dedup();
    scenario
}

/// The time at which the scheduled faults end.
fn fault_free_at(scenario: &Scenario) -> Time {
    Time(scenario.until.0 / 10 * FAULT_PERIOD_TENTHS)
}

/// Adds the plan's settings, clients and faults to an empty scenario.
fn schedule_faults(mut scenario: Scenario, plan: &FaultPlan) -> Scenario {
    let Scenario { protocol, seed, .. } = scenario;
    let nodes = scenario.nodes.len() as u32;
    let min_run_length = plan.min_run_length(protocol, nodes);
    let variation = Variation::from_seed(seed);
    let plan = constrain_hangs(plan.clone(), scenario.protocol, nodes, &variation);
    let plan = constrain_disks(&plan, nodes, &variation);
    let plan = constrain_leases(plan, protocol, &variation);
    let plan = &constrain_single_node(plan, nodes);
    configure(&mut scenario, plan, &variation);

    let initial_nodes = scenario.nodes.clone();
    let spare = NodeId(nodes.saturating_add(1));
    if (plan.replaces_lost_node || plan.edges > 0) && nodes < MAX_NODES {
        scenario.nodes.push(spare);
    }
    let swaps_voters = plan.epochs > 0 && nodes < MAX_NODES && members::swaps_voters(seed);
    if swaps_voters {
        scenario.voters = initial_nodes.clone();
        scenario.nodes.push(spare);
    }
    if plan.zones && variation.zones {
        let (odd_nodes, even_nodes) = scenario.nodes.iter().partition(|node| node.0 % 2 == 1);
        scenario.zones = vec![Zone::unnamed(odd_nodes), Zone::unnamed(even_nodes)];
        scenario.zones.retain(|zone| !zone.nodes.is_empty());
    }

    let fault_free_at = fault_free_at(&scenario);
    let mut generator = FaultGenerator {
        rng: Rng::new(seed, RNG_STREAM),
        nodes: initial_nodes,
        // Leave time to elect a leader before the first fault.
        faults_begin_at: Time(scenario.until.0.min(min_run_length.0) / 30),
        fault_free_at,
        until: scenario.until,
        steps: Vec::new(),
        machine: scenario.machine.kind,
        plan,
    };
    generator.add_all_faults(scenario.nodes.contains(&spare).then_some(spare));
    if plan.wall_clock_jumps {
        generator.add_clock_faults(seed);
    }

    let mut steps = generator.steps;
    // Drop unsupported steps. In a protocol without learners, the promotion alone adds a node.
    steps.retain(|step| step.command.as_ref().is_none_or(|command| missing_feature(command, protocol).is_none()));
    let byzantine_steps = byzantine::generate(&scenario, plan, seed, fault_free_at);
    if swaps_voters {
        steps.extend(members::generate_epoch_changes(&scenario, plan, seed, fault_free_at, &byzantine_steps));
    }
    steps.extend(byzantine_steps);
    byzantine::add_client(&mut scenario, plan, seed);
    steps.sort_by_key(|step| step.at);
    scenario.steps = steps;
    scenario
}

/// Generates only the plan's partitions, one-way cuts and pauses, between `from` and `fault_free_at`. Each step that
/// starts a fault is followed by the step that ends it.
#[must_use]
pub fn cuts_and_pauses(nodes: u32, seed: u64, plan: &FaultPlan, from: Time, fault_free_at: Time) -> Vec<Step> {
    let mut generator = FaultGenerator {
        rng: Rng::new(seed, RNG_STREAM),
        nodes: (1..=nodes).map(NodeId).collect(),
        faults_begin_at: from,
        fault_free_at,
        until: fault_free_at,
        steps: Vec::new(),
        machine: MachineKind::Kv,
        plan,
    };
    generator.add_pauses();
    generator.add_cuts();
    generator.steps
}

/// Applies the plan's network, settings and clients.
fn configure(scenario: &mut Scenario, plan: &FaultPlan, variation: &Variation) {
    let protocol = scenario.protocol;
    if protocol.is_bft() {
        scenario.signer = plan.signer;
    }
    scenario.network = Network {
        latency: plan.latency,
        drop_ppm: plan.drop_ppm,
        duplicate_ppm: plan.duplicate_ppm,
        ..Network::default()
    };
    scenario.disk = plan.disk;
    let mut settings = plan.settings.clone();
    settings.for_each(|settings| settings.apply_variation(plan, variation, &scenario.voters));
    scenario.settings = settings.keep_only(protocol);
    scenario.clients = build_clients(plan);
    if plan.varied {
        variation.apply_to(scenario, plan.swaps);
    }
    if !protocol.supports(Feature::EarlyAcks) {
        for workload in scenario.clients.iter_mut().filter_map(|client| client.workload.as_mut()) {
            workload.mixed = false;
        }
    }
}

/// A run either loses a disk or removes members, because both together could destroy the quorum. A two-node cluster
/// cannot tolerate a lost disk.
fn constrain_disks(plan: &FaultPlan, nodes: u32, variation: &Variation) -> FaultPlan {
    let mut plan = plan.clone();
    if plan.lost_disks > 0 && plan.membership_changes + plan.observers > 0 {
        if variation.loses_disk && nodes > 2 {
            plan.membership_changes = 0;
            plan.observers = 0;
            plan.replaces_lost_node = true;
        } else {
            plan.lost_disks = 0;
        }
    }
    plan
}

/// Allows a permanent disk hang only if the cluster can tolerate losing that node: no other node is absent for long,
/// and no node is Byzantine.
fn constrain_hangs(plan: FaultPlan, protocol: ProtocolName, nodes: u32, variation: &Variation) -> FaultPlan {
    let tolerated_faults = protocol.tolerated_faults(nodes);
    if !plan.permanent_disk_hang
        || !variation.hangs_permanently
        || tolerated_faults == 0
        || plan.byzantine != ByzantineCount::None
    {
        return FaultPlan { permanent_disk_hang: false, ..plan };
    }
    FaultPlan { membership_changes: 0, observers: 0, lost_disks: 0, epochs: 0, ..plan }
}

/// Keeps lease reads only if leases are safe: with check-quorum, and without clock jumps.
fn constrain_leases(mut plan: FaultPlan, protocol: ProtocolName, variation: &Variation) -> FaultPlan {
    let has_leases = plan.settings.sweep(protocol).has_leases();
    let has_lease_reads = plan.reads.contains(&Some(ReadConsistency::Lease));
    let has_monotonic_jumps = plan.skews + plan.timeouts > 0;
    if has_lease_reads && has_leases && has_monotonic_jumps && variation.uses_leases {
        plan.skews = 0;
        plan.timeouts = 0;
    } else if has_lease_reads && (has_monotonic_jumps || !has_leases) {
        plan.reads = plan.reads.map(|consistency| {
            if consistency == Some(ReadConsistency::Lease) { Some(ReadConsistency::Index) } else { consistency }
        });
    }
    plan
}

/// A single node cannot transfer leadership, and cannot be partitioned unless an edge joins.
fn constrain_single_node(mut plan: FaultPlan, nodes: u32) -> FaultPlan {
    if nodes == 1 {
        plan.transfers = 0;
        plan.timeouts = 0;
        if plan.edges == 0 {
            plan.partitions = 0;
            plan.one_way_cuts = 0;
        }
    }
    plan
}

fn build_clients(plan: &FaultPlan) -> Vec<ClientSetup> {
    let count = plan.clients.max(1);
    let total_operations = u64::from(plan.operations);
    let client_options = plan.reads.into_iter().zip(plan.attempts).zip(plan.classes).cycle();

    let mut clients = Vec::new();
    for (number, ((reads, attempts), class)) in (1..=count).zip(client_options) {
        // The first clients take the remainder.
        let mut operations = total_operations / count;
        if number <= total_operations % count {
            operations += 1;
        }
        let operations = u32::try_from(operations).unwrap_or(u32::MAX);
        clients.push(ClientSetup {
            workload: Some(Workload { reads, ..Workload::new(operations, plan.keys, plan.think) }),
            timeout: plan.client_timeout,
            attempts,
            class,
            ..ClientSetup::manual(ClientId(number))
        });
    }
    clients
}

/// Returns a command to propose in the fault-free period. `number` counts from 1.
fn liveness_command(machine: MachineKind, number: u64) -> AnyCommand {
    let text = match (machine, number) {
        (MachineKind::Kv, _) => String::new(),
        (MachineKind::Workflow, 1) => "create case calm w1".into(),
        (MachineKind::Workflow, number) => format!("update case calm v{number} w{number}"),
        (MachineKind::Cluster, number) => format!("configure setting calm v {number}"),
    };
    let set = || Operation::Set { key: "calm".into(), value: number.to_string() }.into();
    AnyCommand::parse(machine, &text).unwrap_or_else(|_| set())
}

/// Builds a membership change request for the leader.
fn reconfigure(change: MemberChange) -> StepCommand {
    StepCommand::Reconfigure { node: Selector::Foremost, change }
}

/// The name bound to the node that crash `number` targets.
fn crash_victim_name(number: u32) -> String {
    format!("crashed-{}", number + 1)
}

/// The state of the fault generator.
struct FaultGenerator<'a> {
    rng: Rng,
    nodes: Vec<NodeId>,
    faults_begin_at: Time,
    fault_free_at: Time,
    until: Time,
    steps: Vec<Step>,
    machine: MachineKind,
    plan: &'a FaultPlan,
}

impl FaultGenerator<'_> {
    /// Generates all faults. Changing the order changes every seed's run.
    fn add_all_faults(&mut self, spare: Option<NodeId>) {
        self.add_crashes();
        self.add_pauses();
        if let Some(spare) = spare
            && self.plan.replaces_lost_node
        {
            self.add_replacement(spare);
        }
        self.add_cuts();
        self.add_timing_faults();
        self.add_membership_changes();
        self.add_observers();
        if let Some(spare) = spare
            && !self.plan.replaces_lost_node
        {
            self.add_edges(spare);
        }
        self.add_disk_hangs();
        self.end_faults();
    }

    fn random_node(&mut self) -> NodeId {
        let index = self.rng.below(self.nodes.len() as u64);
        usize::try_from(index).ok().and_then(|index| self.nodes.get(index)).copied().unwrap_or(NodeId(1))
    }

    /// The leader, or a random node.
    fn random_target(&mut self) -> Selector {
        if self.targets_leader() { Selector::Foremost } else { Selector::Node(self.random_node()) }
    }

    /// Whether a fault targets the leader. A single node is always named by id, because `foremost` matches no node
    /// while it is down.
    fn targets_leader(&mut self) -> bool {
        self.rng.below(100) < self.plan.at_leader_percent && self.nodes.len() > 1
    }

    /// The time window of fault `number` of `count`. Faults of one kind do not overlap.
    fn random_window(&mut self, number: u32, count: u32, length: (TimeDelta, TimeDelta)) -> (Time, Time) {
        // Each fault has a slot of its own. It takes at most 3/4 of the slot, and ends before the slot's last eighth.
        let slot_us = (self.fault_free_at - self.faults_begin_at).0 / u64::from(count.max(1));
        let slot_start_us = self.faults_begin_at.0 + slot_us * u64::from(number);
        let length_us = self.rng.duration(length).0.clamp(1, slot_us * 3 / 4);
        let start_us = slot_start_us + self.rng.below(slot_us * 7 / 8 - length_us + 1);
        (Time(start_us), Time(start_us + length_us))
    }

    /// The time of instantaneous fault `number` of `count`.
    fn random_instant(&mut self, number: u32, count: u32) -> Time {
        let (start, _) = self.random_window(number, count, (TimeDelta(1), TimeDelta(1)));
        start
    }

    fn push(&mut self, at: Time, command: StepCommand) {
        self.steps.push(Step::new(at, command));
    }

    /// Generates non-overlapping crashes and restarts. The node's disk is slowed first, so that the crash loses writes.
    fn add_crashes(&mut self) {
        let FaultPlan { crashes, pauses, .. } = *self.plan;
        for number in 0..crashes {
            let slot = if number < crashes / 2 { number } else { number + pauses };
            let (crash, restart) = self.random_window(slot, crashes + pauses, self.plan.downtime);
            let name = crash_victim_name(number);
            let slow_at = Time(crash.0.saturating_sub(SLOW_DISK_BEFORE_CRASH.0).max(self.faults_begin_at.0));
            let target = self.random_target();
            let victim = || vec![Selector::Bound(name.clone())];
            let slow_down = StepCommand::Disk { node: victim(), latency: self.plan.slow_disk };
            self.steps.push(Step { bind: vec![(name.clone(), target)], ..Step::new(slow_at, slow_down) });

            self.push(crash, StepCommand::Crash(victim()));
            if number < self.plan.lost_disks {
                self.push(crash, StepCommand::LoseDisk(victim()));
            }
            self.push(restart, StepCommand::Disk { node: victim(), latency: self.plan.disk });
            self.push(restart, StepCommand::Restart(victim()));
        }
    }

    /// Generates pauses. They are scheduled between the crashes, because a crashed node cannot resume.
    fn add_pauses(&mut self) {
        let FaultPlan { crashes, pauses, .. } = *self.plan;
        for number in 0..pauses {
            let (pause, resume) = self.random_window(crashes / 2 + number, crashes + pauses, self.plan.cut_time);
            let name = format!("paused-{}", number + 1);
            let bind = vec![(name.clone(), self.random_target())];
            let node = vec![Selector::Bound(name)];
            self.steps.push(Step { bind, ..Step::new(pause, StepCommand::Pause(node.clone())) });
            self.push(resume, StepCommand::Resume(node));
        }
    }

    /// Generates partitions and one-way cuts. They do not overlap, because a partition replaces all existing cuts.
    fn add_cuts(&mut self) {
        let FaultPlan { partitions, one_way_cuts, .. } = *self.plan;
        let count = partitions + one_way_cuts;
        for number in 0..count {
            let (cut, heal) = self.random_window(number, count, self.plan.cut_time);
            // The two kinds alternate, so that both overlap with early and late crashes.
            let is_one_way_turn = number % 2 == 1 && number / 2 < one_way_cuts;
            let only_one_way_remain = partitions < one_way_cuts && number >= 2 * partitions;
            if is_one_way_turn || only_one_way_remain {
                let target = self.random_target();
                let name = format!("cut-{}", number + 1);
                let victim = vec![Selector::Bound(name.clone())];
                let (from, to) = match self.rng.below(2) {
                    0 => (victim, vec![Selector::Rest]),
                    _ => (vec![Selector::Rest], victim),
                };
                self.steps.push(Step {
                    bind: vec![(name, target)],
                    ..Step::new(cut, StepCommand::Cut(Links::one_way(from, to)))
                });
            } else {
                let group = self.random_group();
                self.push(cut, StepCommand::Partition(Groups::Listed(vec![group, vec![Selector::Rest]])));
            }
            self.push(heal, StepCommand::Heal);
        }
    }

    /// Picks one side of a partition: at most half of the nodes, including the leader if the fault targets it.
    fn random_group(&mut self) -> Vec<Selector> {
        let max_size = (self.nodes.len() as u64 / 2).max(1);
        let size = 1 + self.rng.below(max_size);
        let mut candidates = self.nodes.clone();
        let mut group: Vec<Selector> = Vec::new();
        for _ in 0..size {
            let index = usize::try_from(self.rng.below(candidates.len() as u64)).unwrap_or(0);
            group.push(Selector::Node(candidates.swap_remove(index)));
        }
        if self.targets_leader() {
            // `rest` must match a node, so the leader replaces one of the group.
            group.pop();
            group.push(Selector::Foremost);
        }
        group
    }

    /// Generates slow disks, clock faults, forced timeouts and leadership transfers.
    fn add_timing_faults(&mut self) {
        let plan = self.plan;
        for number in 0..plan.slow_disks {
            let (start, end) = self.random_window(number, plan.slow_disks, plan.cut_time);
            let node = vec![Selector::Node(self.random_node())];
            self.push(start, StepCommand::Disk { node: node.clone(), latency: plan.slow_disk });
            self.push(end, StepCommand::Disk { node, latency: plan.disk });
        }
        for number in 0..plan.drifts {
            let at = self.random_instant(number, plan.drifts);
            let max_drift_ppm = u64::from(plan.drift_ppm);
            let rate_ppm = u64::from(TRUE_RATE_PPM) - max_drift_ppm + self.rng.below(2 * max_drift_ppm + 1);
            let rate_ppm = u32::try_from(rate_ppm).unwrap_or(TRUE_RATE_PPM);
            let node = vec![Selector::Node(self.random_node())];
            self.push(at, StepCommand::Drift { node, rate_ppm });
        }
        for number in 0..plan.skews {
            let at = self.random_instant(number, plan.skews);
            let by = self.rng.duration(SKEW_RANGE);
            let node = vec![Selector::Node(self.random_node())];
            self.push(at, StepCommand::Skew { node, by });
        }
        for number in 0..plan.timeouts {
            let at = self.random_instant(number, plan.timeouts);
            self.push(at, StepCommand::Timeout(vec![Selector::AnyFollower]));
        }
        for number in 0..plan.transfers {
            let at = self.random_instant(number, plan.transfers);
            let to = Selector::Node(self.random_node());
            self.push(at, StepCommand::Transfer { from: Selector::Foremost, to });
        }
    }

    /// Generates disks that hang during a sync, temporarily or permanently.
    fn add_disk_hangs(&mut self) {
        let plan = self.plan;
        for number in 0..plan.hung_disks {
            let (hang, heal) = self.random_window(number, plan.hung_disks, HANG_TIME);
            let node = self.hang_disk(hang, number);
            self.push(heal, StepCommand::Disk { node, latency: plan.disk });
        }
        if plan.permanent_disk_hang {
            self.hang_disk(self.fault_free_at, plan.hung_disks);
        }
    }

    /// Hangs one disk and returns its node.
    fn hang_disk(&mut self, at: Time, number: u32) -> Vec<Selector> {
        let name = format!("hung-{}", number + 1);
        let node = vec![Selector::Bound(name.clone())];
        let bind = vec![(name, self.random_target())];
        let command = StepCommand::Disk { node: node.clone(), latency: (HUNG_LATENCY, HUNG_LATENCY) };
        self.steps.push(Step { bind, ..Step::new(at, command) });
        node
    }

    /// Ends all faults and sends two requests to test liveness.
    fn end_faults(&mut self) {
        let fault_free_at = self.fault_free_at;
        if self.plan.drop_ppm > 0 {
            self.push(fault_free_at, StepCommand::Loss { ppm: 0 });
        }
        if self.plan.duplicate_ppm > 0 {
            self.push(fault_free_at, StepCommand::Duplication { ppm: 0 });
        }
        if self.plan.partitions + self.plan.one_way_cuts > 0 {
            self.push(fault_free_at, StepCommand::Heal);
        }
        if self.plan.membership_changes + self.plan.observers > 0 {
            // Removed nodes rejoin after the liveness check.
            let nodes = self.nodes.clone();
            let tenth_us = (self.until - fault_free_at).0 / 10;
            let interval_us = tenth_us * 5 / nodes.len() as u64;
            for (index, node) in (0..).zip(nodes) {
                let add = reconfigure(MemberChange { add: vec![Selector::Node(node)], ..MemberChange::default() });
                let promote =
                    reconfigure(MemberChange { promote: vec![Selector::Node(node)], ..MemberChange::default() });
                let at = fault_free_at.0 + tenth_us * 4 + interval_us * index;
                self.push(Time(at), add);
                self.push(Time(at + interval_us / 2), promote);
            }
        }
        for (delay_us, number) in [(100_000, 1), (1_000_000, 2)] {
            let operation = liveness_command(self.machine, number).encode();
            self.push(Time(fault_free_at.0 + delay_us), StepCommand::Propose { to: None, operation });
        }
    }
}
