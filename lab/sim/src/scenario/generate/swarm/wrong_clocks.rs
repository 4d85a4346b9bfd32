//! Generates wall clocks that are wrong until a restart, as on hosts that synchronize their clocks when they boot.
//!
//! The restart is the run's power loss. In a run without one, the affected voters restart as the faults end, when no
//! other fault keeps a node down.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{Time, TimeDelta};

use super::{one_in, one_of, random_voter};
use crate::scenario::document::{Scenario, Selector, Step, StepCommand};

/// The RNG stream for this fault.
const RNG_STREAM: u64 = 0x_B007;

/// The time for which the clocks are wrong is halved a random number of times below this limit, so that short periods
/// are common.
const HALVING_LIMIT: u64 = 8;

/// Adds the fault to half of the seeds. Must be called after the power loss has been added.
pub(super) fn add_wrong_clocks(scenario: &mut Scenario, faults_end: Time) {
    let rng = &mut Rng::new(scenario.seed, RNG_STREAM);
    if one_in(rng, 2) {
        return;
    }
    let mut affected_voters = scenario.voters.clone();
    if one_in(rng, 4) {
        let first = random_voter(scenario, rng);
        affected_voters.retain(|node| *node == first || one_in(rng, 2));
    }
    let nodes: Vec<Selector> = affected_voters.into_iter().map(Selector::Node).collect();
    let offset = TimeDelta::from_secs(one_of(rng, [5, 60, 300, 3_600, 86_400]));
    let is_behind = one_in(rng, 4);

    let steps = &mut scenario.steps;
    let restart_all = Some(StepCommand::Restart(vec![Selector::All]));
    let restart_index = if let Some(position) = steps.iter().position(|step| step.command == restart_all) {
        position
    } else {
        let at = Time(faults_end.0 - 1);
        steps.push(Step::new(at, StepCommand::Crash(nodes.clone())));
        steps.push(Step::new(at, StepCommand::Restart(nodes.clone())));
        steps.len() - 1
    };
    let end = steps[restart_index].at;
    let correction = StepCommand::Jump { node: nodes.clone(), by: offset, back: !is_behind };
    steps.insert(restart_index, Step { command: Some(correction), ..steps[restart_index].clone() });

    if is_behind {
        // Clocks start at 0, so advance them first.
        steps.push(Step::new(Time(0), StepCommand::Jump { node: vec![Selector::All], by: offset, back: false }));
    }
    let duration_us = 1 + (rng.below(end.0) >> rng.below(HALVING_LIMIT));
    steps.push(Step::new(Time(end.0 - duration_us), StepCommand::Jump { node: nodes, by: offset, back: is_behind }));
}
