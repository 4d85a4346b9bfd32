//! Tests of the scheduler.

use quorumscope_core::rng::Rng;

use super::*;
use crate::sweep;

fn resources(amount: u32) -> Resources {
    Resources { cpu_milli: amount, memory_mib: amount }
}

fn candidate(zone: u32, free: u32) -> Candidate {
    let profile = NodeProfile { zone: Zone(zone), kind: NodeKind::Observer, capacity: resources(100) };
    Candidate { profile, free: resources(free), up: true, may_host: true, is_leaving: false }
}

fn scheduler_with(nodes: &[Candidate]) -> Scheduler {
    Scheduler::new((1..).map(NodeId).zip(nodes.iter().copied()), Rules::default())
}

#[test]
fn explanation_lists_filter_or_score_per_node() {
    let eligible = candidate(1, 50);
    let edge = Candidate { profile: NodeProfile { kind: NodeKind::Edge, ..eligible.profile }, ..eligible };
    let down = Candidate { up: false, ..eligible };
    let unpermitted = Candidate { may_host: false, ..eligible };
    let scheduler = scheduler_with(&[down, unpermitted, edge, eligible, candidate(1, 9), candidate(2, 100), eligible]);
    let node_7 = [NodeId(7)];
    let kind = Some(NodeKind::Observer);
    let demand =
        Demand { need: resources(10), kind, zone: Some(Zone(1)), hosts_with_copy: &[NodeId(4)], ..Demand::default() };
    let explanation = scheduler.explain(&Demand { data: &node_7, related: &node_7, ..demand });

    let reasons = [
        FilterReason::NotUp,
        FilterReason::NoPermission,
        FilterReason::Kind,
        FilterReason::HasCopy,
        FilterReason::Full,
    ];
    assert_eq!(explanation.filtered, (1..).map(NodeId).zip(reasons).collect::<Vec<_>>());
    let best = Score { copies_in_zone: 0, data: 1_000, zone: 400, affinity: 500, load: 500 };
    assert_eq!(explanation.ranked, [(NodeId(7), best), (NodeId(6), Score { load: 1_000, ..Score::default() })]);
}

#[test]
fn scarcest_resource_determines_load_score() {
    let short_of_memory = Candidate { free: Resources { cpu_milli: 100, memory_mib: 20 }, ..candidate(1, 0) };
    assert_eq!(scheduler_with(&[short_of_memory]).evaluate(NodeId(1), &Demand::default()).unwrap().load, 200);
}

#[test]
fn unused_zone_outranks_other_scores() {
    let node_1 = [NodeId(1)];
    let demand =
        Demand { data: &node_1, related: &node_1, zone: Some(Zone(1)), zones: &[Zone(1)], ..Demand::default() };
    assert_eq!(scheduler_with(&[candidate(1, 100), candidate(2, 1)]).choose(&demand).unwrap().0, NodeId(2));
}

#[test]
fn equal_agents_spread_evenly_until_nodes_are_full() {
    let mut scheduler = scheduler_with(&[candidate(1, 100), candidate(1, 100), candidate(2, 100)]);
    let demand = Demand { need: resources(50), ..Demand::default() };
    let mut order = Vec::new();
    while let Some((id, _)) = scheduler.choose(&demand) {
        scheduler.reserve(id, demand.need);
        order.push(id.0);
    }
    assert_eq!(order, [1, 2, 3, 1, 2, 3]);
}

#[test]
fn indexed_choice_matches_explanation_ranking() {
    let mut rng = Rng::new(1, 0);
    let mut random_below = |bound: u32| rng.below(bound.into()) as u32;
    let kinds = [NodeKind::Voter, NodeKind::Observer, NodeKind::Edge];
    let mut placed = 0;
    let mut pending = 0;
    for _ in 0..sweep::cases(200) {
        let mut nodes = [candidate(0, 0); 12];
        for node in &mut nodes {
            let profile = NodeProfile {
                zone: Zone(random_below(3)),
                kind: kinds[random_below(3) as usize],
                capacity: resources(40 * random_below(4)),
            };
            *node = Candidate {
                profile,
                free: profile.capacity,
                up: random_below(8) > 0,
                may_host: random_below(8) > 0,
                is_leaving: random_below(16) == 0,
            };
        }

        let mut scheduler = scheduler_with(&nodes);
        for _ in 0..30 {
            let [data, related, hosts_with_copy] =
                [(); 3].map(|()| [NodeId(random_below(30)), NodeId(random_below(30))]);
            let demand = Demand {
                need: Resources { cpu_milli: random_below(40), memory_mib: random_below(40) },
                kind: kinds.get(random_below(8) as usize).copied(),
                zone: Some(Zone(random_below(5))),
                data: &data,
                related: &related,
                hosts_with_copy: &hosts_with_copy,
                zones: &[Zone(random_below(5)), Zone(random_below(5))],
            };
            let chosen = scheduler.choose(&demand);
            assert_eq!(chosen, scheduler.explain(&demand).ranked.first().copied());
            if let Some((id, _)) = chosen {
                scheduler.reserve(id, demand.need);
                placed += 1;
            } else {
                pending += 1;
            }
        }
    }
    if sweep::is_complete() {
        assert!(placed > 1_000 && pending > 100, "{placed} placed, {pending} pending");
    }
}
