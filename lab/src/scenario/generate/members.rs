//! Random membership changes for explorations.
//!
//! Nodes leave and rejoin, observe for a while, replace a node that lost its disk, or hold part of the state as an
//! edge. Every change goes through the log, so a fault may lose it. The schedule repeats the important requests.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Time, TimeDelta};

use super::{FaultGenerator, crashed, reconfigure};
use crate::scenario::document::{MemberChange, Scenario, Selector, Step, StepCommand};
use crate::scenario::profile::FaultPlan;

/// The RNG stream for voter changes.
const RNG_STREAM: u64 = 0x_E70C;

/// Whether voters change in this seed's run, if its protocol has epochs.
pub(super) fn swaps(seed: u64) -> bool {
    Rng::new(seed, RNG_STREAM).below(2) == 0
}

/// Generates `plan.epochs` rounds in which the spare node replaces a voter and the voter then returns. In about half of
/// the seeds with Byzantine nodes, the replaced voter is Byzantine. Each request is sent three times, because a fault
/// may drop the first. A request for a past epoch has no effect.
pub(super) fn epochs(
    scenario: &Scenario,
    plan: &FaultPlan,
    seed: u64,
    fault_free_at: Time,
    byzantine: &[Step],
) -> Vec<Step> {
    let mut rng = Rng::new(seed, RNG_STREAM);
    // Skip the draw that `swaps` has used.
    let _ = rng.below(2);
    let mut one_of = |nodes: &[NodeId]| {
        let index = usize::try_from(rng.below(nodes.len().max(1) as u64)).unwrap_or_default();
        nodes.get(index).copied().unwrap_or(NodeId(1))
    };
    let byzantine = super::byzantine::nodes(byzantine);
    let honest: Vec<NodeId> = scenario.voters.iter().filter(|node| !byzantine.contains(node)).copied().collect();
    let Some(spare) = scenario.nodes.iter().find(|node| !scenario.voters.contains(node)) else { return Vec::new() };
    let replaces_byzantine = !byzantine.is_empty() && one_of(&[NodeId(1), NodeId(2)]) == NodeId(1);
    let slot = fault_free_at.0 / u64::from(plan.epochs + 1);
    let mut steps = Vec::new();
    for number in 0..plan.epochs {
        let leaving_voter = one_of(if replaces_byzantine { &byzantine } else { &honest });
        let start = slot / 2 + slot * u64::from(number);
        for (half, promote, remove) in [(0, *spare, leaving_voter), (1, leaving_voter, *spare)] {
            for attempt in 0..3 {
                let at = Time(start + slot / 2 * half + slot / 8 * attempt);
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
    pub(super) fn replacement(&mut self, spare: NodeId) {
        let lost = vec![Selector::Bound(crashed(0))];
        let restart_command = Some(StepCommand::Restart(lost.clone()));
        let Some(restart) = self.steps.iter().find(|step| step.command == restart_command).map(|step| step.at) else {
            return;
        };
        let spare = vec![Selector::Node(spare)];
        for begin in [restart.0, restart.0 + 4_000_000, self.fault_free_at.0] {
            for (delay_us, add, promote, remove) in [
                (300_000, vec![], vec![], lost.clone()),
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
    pub(super) fn changes(&mut self) {
        let count = if self.nodes.len() > 1 { self.plan.changes } else { 0 };
        for number in 0..count {
            let (start, end) =
                self.window(number, count, (TimeDelta::from_millis(1_500), TimeDelta::from_millis(4_000)));
            let nodes = self.one_or_two();
            let request = |add: &[Selector], promote: &[Selector], remove: &[Selector]| {
                reconfigure(MemberChange {
                    add: add.to_vec(),
                    promote: promote.to_vec(),
                    remove: remove.to_vec(),
                    ..MemberChange::default()
                })
            };
            let quarter_us = (end - start).0 / 4;
            for (quarter, command) in [
                (0, request(&[], &[], &nodes)),
                (1, request(&[], &[], &nodes)),
                (2, request(&nodes, &[], &[])),
                (3, request(&nodes, &[], &[])),
                (4, request(&[], &nodes, &[])),
            ] {
                self.push(Time(start.0 + quarter_us * quarter), command);
            }
        }
    }

    /// One or two nodes leave and temporarily rejoin as observers. Some requests are sent twice.
    pub(super) fn observers(&mut self) {
        let count = if self.nodes.len() > 1 { self.plan.observers } else { 0 };
        for number in 0..count {
            let (start, end) = self.window(number, count, self.plan.observing);
            let nodes = self.one_or_two();
            let request = |remove: &[Selector], observe: &[Selector]| {
                reconfigure(MemberChange {
                    remove: remove.to_vec(),
                    observe: observe.to_vec(),
                    ..MemberChange::default()
                })
            };
            let tenth_us = (end - start).0 / 10;
            for (tenth, command) in [
                (0, request(&nodes, &[])),
                (1, request(&nodes, &[])),
                (2, request(&[], &nodes)),
                (3, request(&[], &nodes)),
                (10, request(&nodes, &[])),
            ] {
                self.push(Time(start.0 + tenth_us * tenth), command);
            }
        }
    }

    /// A spare node joins as an edge, crashes, restarts and leaves, with new random keys in each round. The node stays
    /// after the last round. Each request is repeated, because a fault may drop the first.
    pub(super) fn edges(&mut self, edge: NodeId) {
        let count = self.plan.edges;
        let node = vec![Selector::Node(edge)];
        for number in 0..count {
            let (start, end) = self.window(number, count, self.plan.observing);
            let key_count = u64::from(self.plan.keys.max(1));
            let first_key = self.rng.below(key_count);
            let keys = (first_key..=first_key + key_count / 3).map(|key| format!("k{}", key % key_count + 1)).collect();
            let subscribe = StepCommand::Subscribe { node: Selector::Foremost, edges: node.clone(), keys };
            let remove = reconfigure(MemberChange { remove: node.clone(), ..MemberChange::default() });
            let tenth_us = (end - start).0 / 10;
            let at = |tenth: u64| Time(start.0 + tenth_us * tenth);
            for tenth in [0, 1, 2] {
                self.push(at(tenth), subscribe.clone());
            }
            self.push(at(5), StepCommand::Crash(node.clone()));
            self.push(at(6), StepCommand::Restart(node.clone()));
            if number + 1 < count {
                self.push(at(9), remove.clone());
                self.push(at(10), remove);
            } else {
                self.push(self.fault_free_at, subscribe);
            }
        }
    }

    /// Picks one node, or two if enough remain and the plan allows it.
    fn one_or_two(&mut self) -> Vec<Selector> {
        let first = Selector::Node(self.node());
        let second = Selector::Node(self.node());
        let allows_two = self.nodes.len() > 3 && !self.plan.one_by_one;
        if allows_two && second != first { vec![first, second] } else { vec![first] }
    }
}
