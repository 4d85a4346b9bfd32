//! Tests that the board matches the state of the replicas.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{ClientId, NodeId, Time};
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_lab::state::Liveness;

use super::{Board, Topic, Tree, board, board_name, possible_victims, tally, targeted_endpoints, threat_display};
use crate::View;

const PBFT: &str = include_str!("../../../../scenarios/pbft-silent-primary.toml");
const HOTSTUFF: &str = include_str!("../../../../scenarios/hotstuff-silent-leader.toml");
const FAULT_FREE: &str = include_str!("../../../../scenarios/hybrid-calm.toml");
const ATTACK: &str = include_str!("../../../../scenarios/hybrid-under-attack.toml");
const RAFT: &str = include_str!("../../../../scenarios/reads.toml");

/// Runs a scenario until `until_ms` and calls `inspect` with the view after each event.
pub(super) fn run_and_inspect(toml: &str, until_ms: u64, mut inspect: impl FnMut(&View)) -> View {
    let scenario = Scenario::from_toml(toml).expect("the scenario can be read");
    let mut run = Run::new(&scenario).expect("the scenario can run");
    let mut view = View::default();
    loop {
        for record in run.take_records() {
            view.fold(&record);
        }
        inspect(&view);
        if run.simulation().now() >= Time(until_ms * 1_000) || !run.step() {
            return view;
        }
    }
}

fn board_tree(view: &View) -> Tree {
    match board(view, 8) {
        Some(Board::Tree(tree)) => tree,
        other => panic!("HotStuff has a tree, and here is {other:?}"),
    }
}

#[test]
fn tree_orders_committed_locked_and_high_blocks() {
    let mut locked_blocks = 0;
    let mut committed_blocks = 0;
    run_and_inspect(HOTSTUFF, 900, |view| {
        let Tree { blocks, .. } = board_tree(view);
        for block in &blocks {
            assert!(block.parent.is_none_or(|parent| blocks[parent].term < block.term));
            if !block.locked.is_empty() || !block.committed.is_empty() {
                assert!(!block.certified.is_empty() || block.parent.is_none(), "{}", block.description);
            }
            if !block.locked.is_empty() {
                locked_blocks += 1;
            }
            if !block.committed.is_empty() {
                committed_blocks += 1;
            }
        }

        // In each replica's chain, the commit precedes the lock, and the lock the highest QC.
        for node in view.nodes.keys() {
            let high = blocks.iter().position(|block| block.high.contains(node));
            let locked = blocks.iter().position(|block| block.locked.contains(node));
            let committed = blocks.iter().rposition(|block| block.committed.contains(node));
            assert!(locked <= high || high.is_none(), "{node} is locked on no block after its highest certificate");
            assert!(
                committed < locked || committed.is_none() || locked.is_none(),
                "{node} has committed before its lock"
            );
        }
    });
    assert!(locked_blocks > 10 && committed_blocks > 10, "{locked_blocks} locked, {committed_blocks} committed");
}

#[test]
fn tree_omits_blocks_of_crashed_nodes() {
    let mut view = run_and_inspect(HOTSTUFF, 500, |_| {});
    for (_, node) in view.nodes.iter_mut() {
        node.liveness = Liveness::Crashed;
    }
    assert_eq!(board_tree(&view).blocks, []);
}

#[test]
fn hybrid_leader_counts_votes_followers_see_certificates() {
    let mut partial_tallies = 0;
    let mut certificates = 0;
    run_and_inspect(FAULT_FREE, 900, |view| {
        for id in view.nodes.keys() {
            let Some(tally) = tally(view, *id, None, false) else { continue };
            let acknowledgements = tally.rows[0].count();
            let is_leader = *id == NodeId(1);
            if is_leader && acknowledgements == 2 {
                partial_tallies += 1;
            }
            if !is_leader && acknowledgements == 3 {
                certificates += 1;
            }
            assert!(is_leader || acknowledgements != 2, "a follower sees only complete certificates");
        }
    });
    assert!(partial_tallies > 0 && certificates > 0, "{partial_tallies} {certificates}");
}

#[test]
fn hybrid_board_names_current_instance() {
    let mut instances = Vec::new();
    let mut switch_rows = Vec::new();
    run_and_inspect(ATTACK, 6_500, |view| {
        if let Some(tally) = tally(view, NodeId(2), Some(Topic::ModeSwitch), false) {
            switch_rows.push(tally.rows[0].label.clone());
        }
        let Some(Board::Tallies(replicas)) = board(view, 1) else { return };
        let (_, activity) = &replicas[1];
        instances.push(activity.split([':', ',']).next().unwrap_or_default().to_owned());
    });
    instances.dedup();
    switch_rows.dedup();
    assert_eq!(instances, ["two-round", "switching", "PBFT"], "one after the other");
    assert_eq!(switch_rows, ["alarms", "stopped"]);
}

#[test]
fn threat_level_rises_and_names_suspect() {
    let mut steps = Vec::new();
    let mut reasons = String::new();
    run_and_inspect(ATTACK, 4_000, |view| {
        let Some(threat) = view.nodes.get(&NodeId(2)).and_then(|node| threat_display(view, node)) else { return };
        if steps.last() != Some(&threat.step) {
            steps.push(threat.step);
            reasons = threat.reasons;
        }
    });
    assert!(steps.starts_with(&[0, 1, 2, 3]), "{steps:?}");
    assert!(reasons.contains("on the link from n1"), "{reasons}");

    let fault_free = run_and_inspect(FAULT_FREE, 900, |_| {});
    let threat_steps: Vec<u8> = fault_free
        .nodes
        .values()
        .filter_map(|node| threat_display(&fault_free, node))
        .map(|threat| threat.step)
        .collect();
    assert_eq!(threat_steps, [0; 3], "three run, and n1 has crashed by then");

    let pbft = run_and_inspect(PBFT, 100, |_| {});
    assert!(pbft.nodes.values().all(|node| threat_display(&pbft, node).is_none()), "PBFT measures no threat");
}

#[test]
fn raft_has_no_vote_board() {
    let view = run_and_inspect(RAFT, 500, |_| {});
    assert_eq!((board_name(&view), board(&view, 8)), (None, None));
    assert!(board_name(&run_and_inspect(PBFT, 1, |_| {})).is_some());
}

const STANDBY: &str = include_str!("../../../../scenarios/hotstuff-members.toml");

#[test]
fn tree_excludes_non_voters() {
    let mut committed_by_all = 0;
    run_and_inspect(STANDBY, 900, |view| {
        for block in board_tree(view).blocks {
            let mut replicas = block.committed.iter().chain(&block.locked).chain(&block.high);
            assert!(replicas.all(|node| view.voters.contains(node)), "{}", block.description);
            if block.committed.len() == view.voters.len() {
                committed_by_all += 1;
            }
            assert!(block.committed.len() < view.voters.len() || block.description.contains("committed at all"));
        }
    });
    assert!(committed_by_all > 0, "all four voters commit");
}

/// A targeted attack can target honest nodes or clients. Other attacks have no victims.
#[test]
fn victims_depend_on_attack_kind() {
    let mut view = run_and_inspect(PBFT, 500, |_| {});
    view.nodes.get_mut(&NodeId(4)).expect("n4 is there").is_byzantine = true;
    let victim_names = |attack: &str, byzantine: &[NodeId]| {
        possible_victims(&view, attack, byzantine).iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(victim_names("withhold", &[NodeId(1)]), "n2 n3");
    assert_eq!(victim_names("twins", &[NodeId(1), NodeId(2)]), "n3");
    assert_eq!(victim_names("censor", &[NodeId(1)]), "c1");
    assert_eq!(
        (victim_names("delay", &[NodeId(1)]), victim_names("no such attack", &[NodeId(1)])),
        (String::new(), String::new())
    );
}

#[test]
fn targeted_keeps_only_targets_of_attacks() {
    let view = run_and_inspect(PBFT, 500, |_| {});
    let against = [Endpoint::Node(NodeId(3)), Endpoint::Client(ClientId(1))];
    let targets = |attacks: &[&str]| {
        let attacks: Vec<String> = attacks.iter().map(|name| (*name).to_owned()).collect();
        targeted_endpoints(&view, &attacks, &against)
    };
    assert_eq!((targets(&["twins"]), targets(&["censor"])), (against[..1].to_vec(), against[1..].to_vec()));
    assert_eq!((targets(&["forge", "silent"]), targets(&["censor", "withhold"])), (Vec::new(), against.to_vec()));
}
