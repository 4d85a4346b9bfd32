//! Tests of the scheduler.

use quorumscope_core::rng::Rng;

use super::*;
use crate::sweep;

fn resources(amount: u32) -> Resources {
    Resources { cpu_milli: amount, memory_mib: amount }
}

fn node(zone: u32, free: u32) -> Candidate {
    let profile = NodeProfile { zone: Zone(zone), kind: NodeKind::Observer, capacity: resources(100) };
    Candidate { profile, free: resources(free), up: true, may_host: true, is_leaving: false }
}

fn board(nodes: &[Candidate]) -> Scheduler {
    Scheduler::new((1..).map(NodeId).zip(nodes.iter().copied()), Rules::default())
}

#[test]
fn explanation_lists_filter_or_score_per_node() {
    let fine = node(1, 50);
    let edge = Candidate { profile: NodeProfile { kind: NodeKind::Edge, ..fine.profile }, ..fine };
    let (down, guest) = (Candidate { up: false, ..fine }, Candidate { may_host: false, ..fine });
    let board = board(&[down, guest, edge, fine, node(1, 9), node(2, 100), fine]);
    let (seventh, kind) = ([NodeId(7)], Some(NodeKind::Observer));
    let demand = Demand { need: resources(10), kind, zone: Some(Zone(1)), taken: &[NodeId(4)], ..Demand::default() };
    let explanation = board.explain(&Demand { data: &seventh, related: &seventh, ..demand });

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
    let lopsided = Candidate { free: Resources { cpu_milli: 100, memory_mib: 20 }, ..node(1, 0) };
    assert_eq!(board(&[lopsided]).evaluate(NodeId(1), &Demand::default()).unwrap().load, 200);
}

#[test]
fn unused_zone_outranks_other_scores() {
    let first = [NodeId(1)];
    let demand = Demand { data: &first, related: &first, zone: Some(Zone(1)), zones: &[Zone(1)], ..Demand::default() };
    assert_eq!(board(&[node(1, 100), node(2, 1)]).choose(&demand).unwrap().0, NodeId(2));
}

#[test]
fn equal_agents_spread_evenly_until_nodes_are_full() {
    let (mut board, demand) = (board(&[node(1, 100), node(1, 100), node(2, 100)]), Demand::default());
    let demand = Demand { need: resources(50), ..demand };
    let mut order = Vec::new();
    while let Some((id, _)) = board.choose(&demand) {
        board.reserve(id, demand.need);
        order.push(id.0);
    }
    assert_eq!(order, [1, 2, 3, 1, 2, 3]);
}

#[test]
fn indexed_choice_matches_explanation_ranking() {
    let mut rng = Rng::new(1, 0);
    let mut draw = |bound: u32| rng.below(bound.into()) as u32;
    let (kinds, mut placed, mut pending) = ([NodeKind::Voter, NodeKind::Observer, NodeKind::Edge], 0, 0);
    for _ in 0..sweep::cases(200) {
        let mut nodes = [node(0, 0); 12];
        for node in &mut nodes {
            let profile =
                NodeProfile { zone: Zone(draw(3)), kind: kinds[draw(3) as usize], capacity: resources(40 * draw(4)) };
            *node = Candidate {
                profile,
                free: profile.capacity,
                up: draw(8) > 0,
                may_host: draw(8) > 0,
                is_leaving: draw(16) == 0,
            };
        }
        let mut board = board(&nodes);
        for _ in 0..30 {
            let [data, related, taken] = [(); 3].map(|()| [NodeId(draw(30)), NodeId(draw(30))]);
            let demand = Demand {
                need: Resources { cpu_milli: draw(40), memory_mib: draw(40) },
                kind: kinds.get(draw(8) as usize).copied(),
                zone: Some(Zone(draw(5))),
                data: &data,
                related: &related,
                taken: &taken,
                zones: &[Zone(draw(5)), Zone(draw(5))],
            };
            let chosen = board.choose(&demand);
            assert_eq!(chosen, board.explain(&demand).ranked.first().copied());
            match chosen {
                Some((id, _)) => (board.reserve(id, demand.need), placed += 1),
                None => ((), pending += 1),
            };
        }
    }
    assert!(!sweep::is_whole() || placed > 1_000 && pending > 100, "{placed} placed, {pending} pending");
}
