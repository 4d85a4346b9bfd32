//! Random membership changes for explorations.
//!
//! Nodes leave and rejoin, observe for a while, replace a node that lost its disk, or hold part of the state as an
//! edge. Every change goes through the log, so a fault may lose it. The schedule repeats the important requests.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Time, TimeDelta};

use super::{FaultGenerator, crash_victim_name, reconfigure};
use crate::scenario::document::{MemberChange, Scenario, Selector, Step, StepCommand};
use crate::scenario::profile::FaultPlan;

/// The RNG stream for voter changes.
const RNG_STREAM: u64 = 0x_E70C;

/// How often each request for a new epoch is sent.
const EPOCH_CHANGE_ATTEMPTS: u64 = 3;

/// The time from a node's removal to its promotion.
const REJOIN_TIME: (TimeDelta, TimeDelta) = (TimeDelta::from_millis(1_500), TimeDelta::from_millis(4_000));

/// The time between the first two attempts to replace a node.
const REPLACEMENT_RETRY_US: u64 = 4_000_000;

/// Whether voters change in this seed's run, if its protocol has epochs.
pub(super) fn swaps_voters(seed: u64) -> bool {
    Rng::new(seed, RNG_STREAM).below(2) == 0
}

/// Generates `plan.epochs` rounds in which the spare node replaces a voter and the voter then returns. In about half of
/// the seeds with Byzantine nodes, the replaced voter is Byzantine. Each request is sent three times, because a fault
/// may drop the first. A request for a past epoch has no effect.
pub(super) fn generate_epoch_changes(
    scenario: &Scenario,
    plan: &FaultPlan,
    seed: u64,
    fault_free_at: Time,
    byzantine_steps: &[Step],
) -> Vec<Step> {
    let mut rng = Rng::new(seed, RNG_STREAM);
    // Skip the draw that `swaps_voters` has used.
    let _ = rng.below(2);
    let mut pick_node = |nodes: &[NodeId]| {
        let index = usize::try_from(rng.below(nodes.len().max(1) as u64)).unwrap_or_default();
        nodes.get(index).copied().unwrap_or(NodeId(1))
    };

    let byzantine = super::byzantine::byzantine_nodes(byzantine_steps);
    let honest: Vec<NodeId> = scenario.voters.iter().filter(|node| !byzantine.contains(node)).copied().collect();
    let Some(spare) = scenario.nodes.iter().find(|node| !scenario.voters.contains(node)) else { return Vec::new() };
    // Picking one of two nodes serves as a coin toss.
    let replaces_byzantine = !byzantine.is_empty() && pick_node(&[NodeId(1), NodeId(2)]) == NodeId(1);

    let slot_us = fault_free_at.0 / u64::from(plan.epochs + 1);
    let mut steps = Vec::new();
    for number in 0..plan.epochs {
        let leaving_voter = pick_node(if replaces_byzantine { &byzantine } else { &honest });
        let start = slot_us / 2 + slot_us * u64::from(number);
        for (half, promote, remove) in [(0, *spare, leaving_voter), (1, leaving_voter, *spare)] {
            for attempt in 0..EPOCH_CHANGE_ATTEMPTS {
                let at = Time(start + slot_us / 2 * half + slot_us / 8 * attempt);
                let promote = vec![Selector::Node(promote)];
                let remove = vec![Selector::Node(remove)];
                let command = reconfigure(MemberChange { promote, remove, ..MemberChange::default() });
                steps.push(Step::new(at, command));
            }
        }
    }
    steps
}

impl FaultGenerator<'_> {
    /// Removes the first node that lost its disk and replaces it with a new node (thesis §4.4). Each request is
    /// repeated, because a fault may drop the first.
    pub(super) fn add_replacement(&mut self, spare: NodeId) {
        let lost_node = vec![Selector::Bound(crash_victim_name(0))];
        let restart_command = Some(StepCommand::Restart(lost_node.clone()));
        let Some(restart) = self.steps.iter().find(|step| step.command == restart_command).map(|step| step.at) else {
            return;
        };
        let spare = vec![Selector::Node(spare)];
        for begin in [restart.0, restart.0 + REPLACEMENT_RETRY_US, self.fault_free_at.0] {
            for (delay_us, add, promote, remove) in [
                (300_000, vec![], vec![], lost_node.clone()),
                (1_300_000, spare.clone(), vec![], vec![]),
                (2_800_000, vec![], spare.clone(), vec![]),
            ] {
                let change = reconfigure(MemberChange { add, promote, remove, ..MemberChange::default() });
                self.push(Time(begin + delay_us), change);
            }
        }
    }

    /// One or two nodes leave, rejoin as learners and are promoted. Some requests are sent twice, because a fault may
    /// lose the first. A single-node cluster has no node to remove.
    pub(super) fn add_membership_changes(&mut self) {
        let count = if self.nodes.len() > 1 { self.plan.membership_changes } else { 0 };
        for number in 0..count {
            let (start, end) = self.random_window(number, count, REJOIN_TIME);
            let nodes = self.random_one_or_two_nodes();
            let remove = reconfigure(MemberChange { remove: nodes.clone(), ..MemberChange::default() });
            let add = reconfigure(MemberChange { add: nodes.clone(), ..MemberChange::default() });
            let promote = reconfigure(MemberChange { promote: nodes, ..MemberChange::default() });

            let quarter_us = (end - start).0 / 4;
            for (quarter, command) in [(0, &remove), (1, &remove), (2, &add), (3, &add), (4, &promote)] {
                self.push(Time(start.0 + quarter_us * quarter), command.clone());
            }
        }
    }

    /// One or two nodes leave and temporarily rejoin as observers. Some requests are sent twice.
    pub(super) fn add_observers(&mut self) {
        let count = if self.nodes.len() > 1 { self.plan.observers } else { 0 };
        for number in 0..count {
            let (start, end) = self.random_window(number, count, self.plan.non_voter_time);
            let nodes = self.random_one_or_two_nodes();
            let remove = reconfigure(MemberChange { remove: nodes.clone(), ..MemberChange::default() });
            let observe = reconfigure(MemberChange { observe: nodes, ..MemberChange::default() });

            let tenth_us = (end - start).0 / 10;
            for (tenth, command) in [(0, &remove), (1, &remove), (2, &observe), (3, &observe), (10, &remove)] {
                self.push(Time(start.0 + tenth_us * tenth), command.clone());
            }
        }
    }

    /// A spare node joins as an edge, crashes, restarts and leaves, with new random keys in each round. The node stays
    /// after the last round. Each request is repeated, because a fault may drop the first.
    pub(super) fn add_edges(&mut self, edge: NodeId) {
        let count = self.plan.edges;
        let node = vec![Selector::Node(edge)];
        for number in 0..count {
            let (start, end) = self.random_window(number, count, self.plan.non_voter_time);
            let key_count = u64::from(self.plan.keys.max(1));
            let first_key = self.rng.below(key_count);
            let keys = (first_key..=first_key + key_count / 3).map(|key| format!("k{}", key % key_count + 1)).collect();
            let subscribe = StepCommand::Subscribe { node: Selector::Foremost, edges: node.clone(), keys };
            let remove = reconfigure(MemberChange { remove: node.clone(), ..MemberChange::default() });
            let tenth_us = (end - start).0 / 10;
            let at_tenth = |tenth: u64| Time(start.0 + tenth_us * tenth);
            for tenth in [0, 1, 2] {
                self.push(at_tenth(tenth), subscribe.clone());
            }
            self.push(at_tenth(5), StepCommand::Crash(node.clone()));
            self.push(at_tenth(6), StepCommand::Restart(node.clone()));
            if number + 1 < count {
                self.push(at_tenth(9), remove.clone());
                self.push(at_tenth(10), remove);
            } else {
                self.push(self.fault_free_at, subscribe);
            }
        }
    }

    /// Picks one node, or two if enough remain and the plan allows it.
    fn random_one_or_two_nodes(&mut self) -> Vec<Selector> {
        let first = Selector::Node(self.random_node());
        let second = Selector::Node(self.random_node());
        let allows_two = self.nodes.len() > 3 && !self.plan.single_node_changes;
        if allows_two && second != first { vec![first, second] } else { vec![first] }
    }
}
