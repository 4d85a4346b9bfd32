//! Fault plans for targeted searches, which try to expose a disabled rule.
//!
//! Other rules often mask a disabled rule, and some rules matter only after rare, well-timed faults. For each rule, the
//! protocol lists the masking rules to disable as well, and how to bias the faults. The witness scenarios prove that
//! each rule is needed. A targeted search measures how long random testing takes to find a violation.

use quorumscope_core::entry::DurabilityClass;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::TimeDelta;

use crate::adversary::Attack;
use crate::protocols::{ProtocolName, Settings};
use crate::scenario::profile::{ByzantineCount, FaultPlan, Profile};

/// An fsync latency that is longer than a message round trip.
pub(crate) const SLOW_DISK: (TimeDelta, TimeDelta) = (TimeDelta::from_millis(10), TimeDelta::from_millis(50));

/// The fault plan most likely to cause a violation if `rule` is disabled.
#[must_use]
pub fn plan(rule: Rule) -> FaultPlan {
    Settings::default().sweep(ProtocolName::best_for_rule(rule)).targeted_plan(rule)
}

/// Heavy faults, except those that mask bugs: a removed node cannot cause a violation, snapshots truncate logs, and an
/// abandoned operation fits any linearization.
pub(crate) fn heavy_plan() -> FaultPlan {
    FaultPlan {
        operations: 200,
        think: FaultPlan::default().think,
        clients: 3,
        crashes: 5,
        lost_disks: 0,
        pauses: 0,
        membership_changes: 0,
        observers: 0,
        edges: 0,
        zones: false,
        hung_disks: 0,
        permanent_disk_hang: false,
        wall_clock_jumps: false,
        settings: Profile::None.settings(),
        attempts: [0; 4],
        classes: [DurabilityClass::Critical; 4],
        varied: false,
        ..Profile::Heavy.plan()
    }
}

/// Like `heavy_plan`, with many more operations.
pub(crate) fn busy_plan() -> FaultPlan {
    FaultPlan { think: (TimeDelta::from_millis(5), TimeDelta::from_millis(60)), operations: 600, ..heavy_plan() }
}

/// The Byzantine profile, restricted to these attacks.
pub(crate) fn with_attacks(attacks: &[Attack]) -> FaultPlan {
    FaultPlan { attacks: attacks.to_vec(), ..Profile::Byzantine.plan() }
}

/// Many partitions and no Byzantine nodes, for rules that only honest replicas apply.
pub(crate) fn partition_plan() -> FaultPlan {
    FaultPlan { byzantine: ByzantineCount::None, partitions: 8, one_way_cuts: 0, ..Profile::Byzantine.plan() }
}

/// Byzantine nodes on a network with high message loss.
pub(crate) fn lossy_plan() -> FaultPlan {
    FaultPlan { drop_ppm: 150_000, partitions: 6, ..Profile::Byzantine.plan() }
}

/// Adds disks that are slower than a message round trip, and frequent crashes with quick restarts.
pub(crate) fn slow_disk_crashes(plan: FaultPlan) -> FaultPlan {
    FaultPlan {
        disk: SLOW_DISK,
        slow_disk: (TimeDelta::from_millis(100), TimeDelta::from_millis(800)),
        crashes: 60,
        downtime: (TimeDelta::from_millis(1), TimeDelta::from_millis(30)),
        at_leader_percent: 30,
        ..plan
    }
}

/// Merges the plans of several rules into one.
#[must_use]
pub fn plan_for(rules: &[Rule]) -> FaultPlan {
    let plans = rules.iter().map(|rule| FaultPlan { swaps: false, ..plan(*rule) });
    plans.reduce(merge_plans).unwrap_or_else(|| Profile::Heavy.plan())
}

/// Takes the larger count of each fault, and the other settings from `first`.
fn merge_plans(first: FaultPlan, second: FaultPlan) -> FaultPlan {
    FaultPlan {
        crashes: first.crashes.max(second.crashes),
        membership_changes: first.membership_changes.max(second.membership_changes),
        observers: first.observers.max(second.observers),
        edges: first.edges.max(second.edges),
        zones: first.zones || second.zones,
        partitions: first.partitions.max(second.partitions),
        one_way_cuts: first.one_way_cuts.max(second.one_way_cuts),
        lost_disks: first.lost_disks.max(second.lost_disks),
        operations: first.operations.max(second.operations),
        rules_off: first.rules_off.iter().chain(&second.rules_off).copied().collect(),
        ..first
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::protocols::raft::RuleKind;

    use super::*;
    use crate::check::property;
    use crate::explore::explore;
    use crate::scenario::profile::{SHORTEST_RUN, generate};
    use crate::sweep;

    /// The plan for a safety rule may violate liveness, because it may disable rules that liveness needs, such as the
    /// pre-vote that keeps removed nodes from disrupting the cluster.
    #[test]
    #[ignore = "slow without optimisation"]
    fn targeted_plans_pass_with_rule_enabled() {
        for rule in ProtocolName::switchable_rules().step_by(sweep::long::stride()) {
            let plan = plan(rule);
            for seed in sweep::long::seeds(0..10) {
                let protocol = ProtocolName::best_for_rule(rule);
                let nodes = if protocol.is_bft() { 4 } else { 5 };
                let scenario = generate(protocol, nodes, seed, &plan, SHORTEST_RUN, &[]);
                let outcome = explore(&scenario).expect("it can run");
                let is_liveness = |name: &str| name == property::LIVENESS || property::RECOVERY.contains(&name);
                let is_relevant = |name: &str| rule.kind() == RuleKind::Liveness || !is_liveness(name);
                let violations: Vec<_> =
                    outcome.violations.iter().filter(|violation| is_relevant(&violation.property)).collect();
                assert!(violations.is_empty(), "{} seed {seed}: {violations:?}", rule.name());
            }
        }
    }
}
