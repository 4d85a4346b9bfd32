//! Generates random Byzantine behaviour for explorations.
//!
//! A run normally has at most f Byzantine nodes, which act alone or collude. If the plan requests more, they are all
//! colluding twins and include the first primary, and a temporary partition splits the honest nodes in two.

use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Term, Time};

use crate::adversary::Attack;
use crate::scenario::document::{Links, Scenario, Selector, Step, StepCommand};
use crate::scenario::profile::{ByzantineCount, FaultPlan};

/// The RNG stream for Byzantine behaviour.
const RNG_STREAM: u64 = 0x_11A5;

/// The maximum number of attacks per Byzantine node.
const MAX_ATTACKS: u64 = 3;

/// Generates the steps that turn nodes Byzantine. They fall into the first half of the time before `fault_free_at`.
pub(super) fn generate(scenario: &Scenario, plan: &FaultPlan, seed: u64, fault_free_at: Time) -> Vec<Step> {
    let quorum = ByzantineQuorum::of(&scenario.voters, false);
    let bearable = u64::from(quorum.max_faulty());
    let mut rng = Rng::new(seed, RNG_STREAM);
    let count = match plan.byzantine {
        ByzantineCount::None => 0,
        ByzantineCount::UpToFaulty => rng.below(bearable) + u64::from(bearable > 0),
        ByzantineCount::Exactly(count) => u64::from(count),
    };
    let mut pool = scenario.voters.clone();
    let mut chosen: Vec<NodeId> = Vec::new();
    if count > bearable {
        chosen.extend(quorum.primary_of(Term(0)));
        pool.retain(|node| !chosen.contains(node));
    }
    while (chosen.len() as u64) < count && !pool.is_empty() {
        chosen.push(pool.swap_remove(usize::try_from(rng.below(pool.len() as u64)).unwrap_or_default()));
    }
    if count > bearable {
        pool.retain(|node| !chosen.contains(node));
        return colluding_twins(&chosen, &pool);
    }
    let together = rng.below(2) == 0;
    let groups: Vec<&[NodeId]> = if together { vec![&chosen] } else { chosen.chunks(1).collect() };
    let groups = groups.into_iter().filter(|group| !group.is_empty());
    groups
        .map(|group| {
            let at = if rng.below(2) == 0 { Time(0) } else { Time(rng.below(fault_free_at.0 / 2)) };
            let attacks = if plan.attacks.is_empty() { attacks(scenario, &mut rng) } else { plan.attacks.clone() };
            step(at, group, attacks)
        })
        .collect()
}

/// Turns all Byzantine nodes into twins. Each half of the honest nodes forms a quorum with them.
fn colluding_twins(byzantine: &[NodeId], honest: &[NodeId]) -> Vec<Step> {
    let named = |nodes: &[NodeId]| nodes.iter().copied().map(Selector::Node).collect::<Vec<_>>();
    let (one, other) = honest.split_at(honest.len() / 2);
    let lie = |against| StepCommand::Byzantine {
        nodes: named(byzantine),
        tricks: vec![Attack::Twins.name().into()],
        against,
    };
    // A single honest node cannot be split into two sides.
    let commands = match one.is_empty() {
        true => vec![lie(Vec::new())],
        false => {
            let apart = Links { from: named(one), to: named(other), both_ways: true };
            vec![lie(named(other)), StepCommand::Cut(apart)]
        }
    };
    commands.into_iter().map(|command| Step::new(Time(0), command)).collect()
}

fn attacks(scenario: &Scenario, rng: &mut Rng) -> Vec<Attack> {
    let mut known: Vec<Attack> = Attack::of(scenario.protocol).collect();
    let mut drawn = Vec::new();
    for _ in 0..1 + rng.below(MAX_ATTACKS) {
        if !known.is_empty() {
            drawn.push(known.swap_remove(usize::try_from(rng.below(known.len() as u64)).unwrap_or_default()));
        }
    }
    drawn
}

fn step(at: Time, nodes: &[NodeId], attacks: Vec<Attack>) -> Step {
    let attacks = attacks.iter().map(|attack| attack.name().into()).collect();
    let nodes = nodes.iter().copied().map(Selector::Node).collect();
    Step::new(at, StepCommand::Byzantine { nodes, tricks: attacks, against: Vec::new() })
}
