//! Tests that the board shows exactly the votes that replicas have received.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{ClientId, NodeId, Time};

use super::{
    Board, Grid, Tree, VoteColumn, VoteMark, VoteProgress, board, board_name, possible_victims, targeted_endpoints,
    threat_display,
};
use crate::scenario::{Run, Scenario};
use crate::view::{Liveness, View};

const PBFT: &str = include_str!("../../../../scenarios/pbft-silent-primary.toml");
const HOTSTUFF: &str = include_str!("../../../../scenarios/hotstuff-silent-leader.toml");
const FAULT_FREE: &str = include_str!("../../../../scenarios/hybrid-calm.toml");
const ATTACK: &str = include_str!("../../../../scenarios/hybrid-under-attack.toml");
const RAFT: &str = include_str!("../../../../scenarios/reads.toml");

/// Runs a scenario until `until_ms` and calls `inspect` with the view after each event.
fn run_and_inspect(toml: &str, until_ms: u64, mut inspect: impl FnMut(&View)) -> View {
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

fn board_grids(view: &View) -> Vec<Grid> {
    match board(view, 8) {
        Some(Board::Grids(grids)) => grids,
        other => panic!("PBFT has grids, and here is {other:?}"),
    }
}

fn board_tree(view: &View) -> Tree {
    match board(view, 8) {
        Some(Board::Tree(tree)) => tree,
        other => panic!("HotStuff has a tree, and here is {other:?}"),
    }
}

#[test]
fn prepare_column_is_full_only_with_quorum() {
    let mut partial_columns = 0;
    let mut full_columns = 0;
    let inspect = |view: &View| {
        for grid in board_grids(view) {
            for group in
                grid.groups.iter().filter(|group| group.columns.len() == 3 && group.progress != VoteProgress::Done)
            {
                let has_quorum = |column: &VoteColumn| column.received() >= column.needed as usize;
                for column in &group.columns {
                    assert_eq!(column.marks.len(), 4);
                    if column.has_quorum {
                        full_columns += 1;
                    } else if column.received() > 0 {
                        partial_columns += 1;
                    }
                }
                let [pre_prepare, prepare, _] = &group.columns[..] else { panic!("three phases") };
                assert_eq!(prepare.has_quorum, pre_prepare.has_quorum && has_quorum(prepare), "{group:?}");
                assert_eq!(group.progress == VoteProgress::Partial, prepare.has_quorum, "{group:?}");
            }
        }
    };
    run_and_inspect(PBFT, 900, inspect);
    assert!(
        partial_columns > 10 && full_columns > 10,
        "the run shows quorums that grow: {partial_columns} {full_columns}"
    );
}

#[test]
fn primary_pre_prepare_counts_as_prepare() {
    let view = run_and_inspect(PBFT, 100, |_| {});
    let grids = board_grids(&view);
    assert_eq!(grids.len(), 4);
    for grid in &grids {
        let group = grid.groups.last().expect("one request was ordered");
        assert_eq!((group.label.as_str(), group.progress), ("s1", VoteProgress::Done), "{}", group.description);
        assert_eq!(
            group.columns[0].marks,
            [VoteMark::Received, VoteMark::NotExpected, VoteMark::NotExpected, VoteMark::NotExpected]
        );
        assert_eq!(group.columns[1].marks[0], VoteMark::CarriedOver);
        assert_eq!(group.columns[2].needed, 3);
    }
    assert_eq!(grids[0].description, "view 0, primary n1");
}

#[test]
fn grid_shows_view_change_votes() {
    let mut view_change_votes = 0;
    let view = run_and_inspect(PBFT, 3_000, |view| {
        for grid in board_grids(view) {
            if let Some(group) = grid.groups.iter().find(|group| group.columns.len() == 1) {
                view_change_votes = view_change_votes.max(group.columns[0].received());
                assert_eq!(group.label, "view 1");
            }
        }
    });
    assert!(view_change_votes >= 2, "{view_change_votes} replicas requested view 1");
    let crashed_grid = board_grids(&view).into_iter().find(|grid| !grid.up).expect("n1 has crashed");
    assert_eq!((crashed_grid.node, crashed_grid.groups.len()), (NodeId(1), 0));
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
                assert!(block.certified || block.parent.is_none(), "{}", block.description);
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
    let mut heading = String::new();
    run_and_inspect(FAULT_FREE, 900, |view| {
        for grid in board_grids(view).iter().filter(|grid| grid.up) {
            heading.clone_from(&grid.description);
            for group in grid.groups.iter().filter(|group| group.columns.len() == 3) {
                let [append, acknowledged, commit] = &group.columns[..] else { panic!("three steps") };
                assert!(append.has_quorum && append.received() == 1);
                assert!(
                    !commit.has_quorum || acknowledged.has_quorum,
                    "no commit certificate without a prepare certificate"
                );
                assert!(!acknowledged.has_quorum || acknowledged.received() >= 3, "{group:?}");
                assert_eq!(group.progress == VoteProgress::Done, commit.has_quorum);
                let is_leader = grid.node == NodeId(1);
                if is_leader && acknowledged.received() == 2 {
                    partial_tallies += 1;
                }
                if !is_leader && acknowledged.received() == 3 {
                    certificates += 1;
                }
                assert!(is_leader || acknowledged.received() != 2, "a follower sees only complete certificates");
            }
        }
    });
    assert!(partial_tallies > 0 && certificates > 0, "{partial_tallies} {certificates}");
    assert_eq!(heading, "two-round, term 0, leader n1");
}

#[test]
fn hybrid_grid_names_current_instance() {
    let mut instances = Vec::new();
    let mut alarms = 0;
    let mut stops = 0;
    run_and_inspect(ATTACK, 6_500, |view| {
        for grid in board_grids(view).into_iter().filter(|grid| grid.node == NodeId(2)) {
            for group in &grid.groups {
                match group.label.as_str() {
                    "alarm" => alarms = alarms.max(group.columns[0].received()),
                    "stop" => stops = stops.max(group.columns[0].received()),
                    _ => {}
                }
            }
            let instance = grid.description.split([':', ',']).next().unwrap_or_default().to_owned();
            if instances.last() != Some(&instance) {
                instances.push(instance);
            }
        }
    });
    assert_eq!(instances, ["two-round", "switching", "PBFT"].map(String::from), "one after the other");
    assert!(alarms >= 1 && stops >= 3, "{alarms} alarms, {stops} stop statements");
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

const TWO_BYZANTINE: &str = include_str!("../../../../scenarios/pbft-two-liars.toml");
const STANDBY: &str = include_str!("../../../../scenarios/hotstuff-members.toml");

/// A batch in one replica's grid.
struct BoardBatch {
    position: String,
    node: NodeId,
    hash: Hash256,
    letter: Option<char>,
}

fn board_batches(view: &View) -> Vec<BoardBatch> {
    let mut batches = Vec::new();
    for grid in board_grids(view) {
        for group in grid.groups {
            if let Some(hash) = group.hash {
                batches.push(BoardBatch { position: group.label, node: grid.node, hash, letter: group.batch });
            }
        }
    }
    batches
}

#[test]
fn only_conflicting_batches_get_distinct_letters() {
    let hybrid = TWO_BYZANTINE.replace("protocol = \"pbft\"", "protocol = \"hybrid\"");
    // The scenario's expectations hold only for PBFT.
    let hybrid = hybrid.split("[[expect]]").next().expect("there is a part before").to_owned();
    for toml in [TWO_BYZANTINE, hybrid.as_str()] {
        let mut conflicts = 0;
        run_and_inspect(toml, 1_500, |view| {
            let batches = board_batches(view);
            for BoardBatch { position, node, hash, letter } in &batches {
                let at_same_position = || batches.iter().filter(|other| other.position == *position);
                let has_conflict = at_same_position().any(|other| other.hash != *hash);
                assert_eq!(letter.is_some(), has_conflict, "{position} at {node}");
                if has_conflict {
                    conflicts += 1;
                    for other in at_same_position() {
                        assert_eq!(other.hash == *hash, other.letter == *letter, "{position} at {node}");
                    }
                }
            }
        });
        assert!(conflicts > 0, "the replicas hold different batches: {toml}");
    }

    // Without equivocation, no batch has a letter.
    run_and_inspect(PBFT, 900, |view| assert!(board_batches(view).iter().all(|batch| batch.letter.is_none())));
}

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
