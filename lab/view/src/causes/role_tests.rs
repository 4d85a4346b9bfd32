//! Tests of the explanation of a node's role.

use std::collections::BTreeMap;

use quorumscope_core::edge::Edge;
use quorumscope_core::event::{Event, FollowerReason};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::hybrid::Phase;
use quorumscope_core::protocols::raft;
use quorumscope_core::record::{Detail, Names};
use quorumscope_core::snapshot::SnapshotMeta;
use quorumscope_core::types::{Digest, LogIndex, MonoTime, Term, Time, WallTime};
use quorumscope_lab::scenario::{Run as ScenarioRun, Scenario};
use quorumscope_lab::state::NodeView;

use super::*;
use crate::causes::Explanation;

fn hybrid_phase(node: &NodeView) -> Option<Phase> {
    if let Detail::Hybrid(replica) = node.status.detail.as_deref()? { Some(replica.phase) } else { None }
}

fn new_record(sequence: u64, node: NodeId, body: Body) -> Record {
    Record {
        id: RecordId { origin: NodeId(0), sequence },
        cause: None,
        at: Time(sequence),
        node: Some(node),
        mono: MonoTime(0),
        body,
        evaluations: Vec::new(),
    }
}

/// A view of running nodes with these voters.
fn view_of_running_nodes(node_count: u32, voters: &[u32]) -> View {
    let running_node = || NodeView { liveness: Liveness::Up, ..NodeView::default() };
    View {
        nodes: (1..=node_count).map(|node| (NodeId(node), running_node())).collect(),
        voters: voters.iter().copied().map(NodeId).collect(),
        ..View::default()
    }
}

fn cause_and_sentence(records: &[Record], view: &View, node: NodeId) -> Option<(u64, String)> {
    let explained = explain_role(records.iter().rev(), |_| None, view, node)?;
    Some((explained.record.sequence, explained.explanation.sentence))
}

fn cause_sequence(records: &[Record], view: &View, node: NodeId) -> Option<u64> {
    cause_and_sentence(records, view, node).map(|(sequence, _)| sequence)
}

#[test]
fn role_is_explained_by_latest_change_or_crash() {
    let became_leader =
        Body::Event(Event::Raft(raft::Event::BecameLeader { term: Term(1), votes: vec![NodeId(1), NodeId(2)] }));
    let reason = FollowerReason::HigherTerm;
    let became_follower = Body::Event(Event::Raft(raft::Event::BecameFollower { term: Term(2), leader: None, reason }));
    let records = [
        new_record(1, NodeId(1), became_leader),
        new_record(2, NodeId(1), became_follower),
        new_record(3, NodeId(2), Body::Crashed { survived: None }),
    ];
    let mut view = view_of_running_nodes(3, &[1, 2, 3]);
    assert_eq!(cause_sequence(&records[..1], &view, NodeId(1)), Some(1));
    assert_eq!(cause_sequence(&records, &view, NodeId(1)), Some(2));
    view.nodes.get_mut(&NodeId(2)).expect("n2").liveness = Liveness::Crashed;
    assert_eq!(
        cause_and_sentence(&records, &view, NodeId(2)),
        Some((3, "n2 crashed. The data on its disk survives.".into()))
    );
    assert_eq!(cause_sequence(&records, &view, NodeId(3)), None);
}

#[test]
fn pause_explains_role_until_resumed() {
    let became_leader =
        Body::Event(Event::Raft(raft::Event::BecameLeader { term: Term(1), votes: vec![NodeId(1), NodeId(2)] }));
    let records = [
        new_record(1, NodeId(1), became_leader),
        new_record(2, NodeId(1), Body::Paused),
        new_record(3, NodeId(1), Body::Resumed),
    ];
    let mut view = view_of_running_nodes(2, &[1, 2]);
    assert_eq!(
        (cause_sequence(&records[..1], &view, NodeId(1)), cause_sequence(&records, &view, NodeId(1))),
        (Some(1), Some(1))
    );
    view.nodes.get_mut(&NodeId(1)).expect("n1").liveness = Liveness::Paused;
    assert_eq!(cause_sequence(&records[..2], &view, NodeId(1)), Some(2));
}

fn membership_activation(index: u64, members: &Membership) -> Body {
    Body::Event(Event::Raft(raft::Event::MembershipActivated {
        index: LogIndex(index),
        members: members.clone().into(),
    }))
}

/// A view in which n1 leads with this configuration.
fn view_with_members(node_count: u32, members: &Membership) -> View {
    let mut view = view_of_running_nodes(node_count, &[1, 2]);
    let leader = view.nodes.get_mut(&NodeId(1)).expect("n1");
    leader.status.role = Role::Leader;
    leader.snapshot = Some(SnapshotMeta {
        index: LogIndex(0),
        term: Term(0),
        log_time: WallTime(0),
        membership: members.clone(),
        digest: Digest(0),
        subscription: None,
    });
    view
}

#[test]
fn non_voter_role_cites_first_matching_configuration() {
    let without_n4 = Membership { voters: vec![NodeId(1), NodeId(2)], ..Membership::default() };
    let with_n4_as_edge = Membership { edges: vec![Edge::new(NodeId(4), [7])], ..without_n4.clone() };
    let with_observer = Membership { observers: vec![NodeId(3)], ..with_n4_as_edge.clone() };
    let reason = FollowerReason::LeaderOfThisTerm;
    let became_follower =
        Body::Event(Event::Raft(raft::Event::BecameFollower { term: Term(2), leader: Some(NodeId(1)), reason }));
    let bodies = [
        membership_activation(0, &without_n4),
        became_follower.clone(),
        membership_activation(5, &with_n4_as_edge),
        became_follower.clone(),
        membership_activation(8, &with_observer),
        became_follower,
    ];
    let mut records: Vec<Record> =
        (1..).zip(bodies).map(|(sequence, body)| new_record(sequence, NodeId(4), body)).collect();

    // The configuration that added the observer did not change n4's status.
    let (sequence, sentence) =
        cause_and_sentence(&records, &view_with_members(4, &with_observer), NodeId(4)).expect("the role has a cause");
    assert_eq!(sequence, 3);
    assert!(sentence.starts_with("n4 uses the configuration at index 5, in which it is an edge: "));

    // Before it became an edge, n4 was not a member.
    let (sequence, sentence) =
        cause_and_sentence(&records[..2], &view_with_members(4, &without_n4), NodeId(4)).expect("the role has a cause");
    assert_eq!(sequence, 1);
    assert!(sentence.starts_with("n4 uses the configuration that it started with, in which it is not a member: "));

    let with_n4_as_voter = Membership { voters: vec![NodeId(1), NodeId(4)], ..Membership::default() };
    assert_eq!(
        cause_sequence(&records, &view_with_members(4, &with_n4_as_voter), NodeId(4)),
        Some(6),
        "a voter's own event explains its role"
    );

    // A crash takes precedence over the membership.
    records.push(new_record(7, NodeId(4), Body::Crashed { survived: None }));
    let mut view = view_with_members(4, &with_observer);
    view.nodes.get_mut(&NodeId(4)).expect("n4").liveness = Liveness::Crashed;
    assert_eq!(cause_sequence(&records, &view, NodeId(4)), Some(7));
}

/// A removed node gets no more entries, not even the one that removes it.
#[test]
fn unaware_removed_node_cites_peer_configuration() {
    let old_members = Membership { voters: vec![NodeId(1), NodeId(2), NodeId(3)], ..Membership::default() };
    let new_members = Membership { voters: vec![NodeId(1), NodeId(2)], ..Membership::default() };
    let reason = FollowerReason::LeaderOfThisTerm;
    let became_follower =
        Body::Event(Event::Raft(raft::Event::BecameFollower { term: Term(2), leader: Some(NodeId(1)), reason }));
    let reactivation = membership_activation(0, &old_members);
    let bodies = [
        (3, membership_activation(0, &old_members)),
        (1, membership_activation(4, &new_members)),
        (2, membership_activation(4, &new_members)),
        (3, became_follower),
        (3, reactivation),
    ];
    let records: Vec<Record> =
        (1..).zip(bodies).map(|(sequence, (node, body))| new_record(sequence, NodeId(node), body)).collect();
    assert_eq!(cause_sequence(&records[..4], &view_with_members(3, &new_members), NodeId(3)), Some(2));
    assert_eq!(
        cause_sequence(&records, &view_with_members(3, &new_members), NodeId(3)),
        Some(2),
        "also after a restart"
    );
}

/// The records of a scenario up to an instant, and the view at that instant.
fn run_until(scenario: &str, millis: u64) -> (Vec<Record>, View) {
    let mut run = ScenarioRun::new(&Scenario::from_toml(scenario).expect("a scenario")).expect("it can run");
    run.run_until(Time(millis * 1_000));
    let records = run.take_records();
    let mut view = View::default();
    for record in &records {
        view.fold(record);
    }
    (records, view)
}

fn explained_role(records: &[Record], view: &View, node: NodeId) -> ExplainedRecord {
    let lookup = |id| records.iter().find(|record| record.id == id);
    explain_role(records.iter().rev(), lookup, view, node).expect("the role has a cause")
}

const PBFT: &str = include_str!("../../../../scenarios/pbft-members.toml");
const HOTSTUFF: &str = include_str!("../../../../scenarios/hotstuff-members.toml");
const HYBRID: &str = include_str!("../../../../scenarios/hybrid-members.toml");

/// PBFT §4.4: the view change explains why n2 is primary, not n2's start.
#[test]
fn primary_role_cites_view_change() {
    let (records, view) = run_until(include_str!("../../../../scenarios/pbft-silent-primary.toml"), 10_000);
    let sentence = explained_role(&records, &view, NodeId(2)).explanation.sentence;
    assert!(sentence.contains("view 1 with primary n2"), "{sentence}");
}

/// What survives a crash does not explain the role with which a node starts.
#[test]
fn initial_role_cites_its_own_rule() {
    for (protocol, sentence, principle) in [
        ("raft", "n1 has had this role since it started.", "starts as a [[follower]]"),
        ("paxos", "n1 has had this role since it started.", "is an [[acceptor]]"),
        ("pbft", "n1 started in view 0, whose primary is n1.", "take turns"),
        ("hotstuff", "n1 started in view 1, whose leader is n2.", "a different leader"),
        ("hybrid", "n1 started in term 0, whose leader is n1.", "take turns"),
    ] {
        let restart = "step = [{ at = '2ms', crash = 'n1' }, { at = '3ms', restart = 'n1' }]";
        for millis in [1, 4] {
            let (records, view) = run_until(&format!("protocol = '{protocol}'\nnodes = 4\n{restart}"), millis);
            let explanation = explained_role(&records, &view, NodeId(1)).explanation;
            assert_eq!(explanation.sentence, sentence, "{protocol} at {millis} ms");
            assert!(explanation.principle.contains(principle), "{protocol}: {}", explanation.principle);
        }
    }
}

/// Runs the scenario without the crash of the replaced voter, so that the voter learns of its removal.
fn explanation_after_removal(scenario: &str, node: NodeId, millis: u64) -> Explanation {
    let scenario = scenario.replace("crash = \"n4\"", "heal = true");
    let (records, view) = run_until(&scenario, millis);
    assert_eq!(view.epoch, 1);
    explained_role(&records, &view, node).explanation
}

#[test]
fn retired_voter_role_cites_epoch_change() {
    for scenario in [PBFT, HOTSTUFF] {
        let explanation = explanation_after_removal(scenario, NodeId(4), 4_500);
        assert!(
            explanation.sentence.starts_with("n4 is not a voter in epoch 1, which begins after "),
            "{}",
            explanation.sentence
        );
        assert_eq!(explanation.rules, ["epoch.link-of-quorum"]);
    }

    let (records, view) = run_until(HYBRID, 19_000);
    assert_eq!(view.epoch, 1);
    let explanation = explained_role(&records, &view, NodeId(1)).explanation;
    assert!(explanation.sentence.contains("epoch 1"), "{}", explanation.sentence);
    assert!(explanation.sentence.contains("voters are n2, n3, n4, n5"), "{}", explanation.sentence);
}

#[test]
fn promoted_voter_role_cites_epoch_start() {
    let (records, view) = run_until(PBFT, 4_000);
    let sentence = explained_role(&records, &view, NodeId(5)).explanation.sentence;
    assert!(sentence.contains("begins epoch 1"), "{sentence}");
}

#[test]
fn standby_role_cites_start_of_run() {
    for scenario in [PBFT, HOTSTUFF, HYBRID] {
        let (records, view) = run_until(scenario, 900);
        let explained = explained_role(&records, &view, NodeId(5));
        assert_eq!(explained.explanation.sentence, "n5 is on standby: the initial voters are n1, n2, n3, n4.");
        assert_eq!(explained.record, records[0].id);
    }
}

#[test]
fn stopped_hybrid_replica_cites_stop_event() {
    let mut stopped_replicas = 0;
    for millis in (1_500..4_000).step_by(25) {
        let (records, view) = run_until(HYBRID, millis);
        for node in (2..=4).map(NodeId) {
            let state = &view.nodes[&node];
            if matches!(hybrid_phase(state), Some(Phase::Stopped | Phase::Opened)) {
                let explanation = explained_role(&records, &view, node).explanation;
                assert!(explanation.sentence.contains("left two-round mode"), "{millis} ms: {}", explanation.sentence);
                assert_eq!(explanation.paper, "Hybrid, 4; The Next 700 BFT Protocols");
                stopped_replicas += 1;
            }
        }
        if stopped_replicas > 0 && view.nodes.values().any(|node| hybrid_phase(node) == Some(Phase::Bft)) {
            break;
        }
    }
    assert!(stopped_replicas > 0, "nobody was seen between the two rounds and PBFT");
}

#[test]
fn hybrid_role_after_switch_cites_pbft() {
    let (records, view) = run_until(HYBRID, 4_000);
    let sentence = explained_role(&records, &view, NodeId(3)).explanation.sentence;
    assert!(["continues with PBFT", "view "].iter().any(|part| sentence.contains(part)), "{sentence}");
    assert!(!sentence.contains("from its store: "), "{sentence}");
}

/// Each protocol has its own persistent state.
#[test]
fn restart_explanation_is_protocol_specific() {
    use quorumscope_lab::scenario::ProtocolName;
    let started = Body::Started {
        incarnation: quorumscope_core::types::Incarnation(2),
        mono: MonoTime(0),
        rate_ppm: 0,
        new_disk: false,
    };
    let record = new_record(1, NodeId(1), started);
    let rationale_of = |protocol| {
        let explanation = explain(&record, protocol, |_| None, Names::NONE);
        assert_eq!(explanation.sentence, "n1 restarted from the state on its disk.");
        assert!(
            explanation.rules.iter().all(|rule| rule.starts_with(protocol.name())) && !explanation.rules.is_empty()
        );
        (explanation.principle, explanation.paper)
    };

    let rationales = ProtocolName::ALL.map(rationale_of);
    let papers = rationales.map(|(_, paper)| paper);
    assert_eq!(
        papers,
        ["Raft Figure 2, persistent state", "", "DiemBFT v4, “Safety”", "Hybrid, 1, 2 and 4", "Paxos §2.5"]
    );
    for (phrase, (principle, _)) in
        ["vote and [[log]] survive", "pre-prepares", "the lock", "stop statements"].iter().zip(rationales)
    {
        assert!(principle.contains(phrase), "{principle}");
    }
}

#[test]
fn view_based_protocols_never_say_term() {
    for scenario in [PBFT, HOTSTUFF] {
        let (records, view) = run_until(scenario, 6_000);
        let by_id: BTreeMap<RecordId, &Record> = records.iter().map(|record| (record.id, record)).collect();
        let lookup = |id| by_id.get(&id).copied();
        for record in &records {
            let line = crate::event_list::event_line(record, view.protocol_name(), lookup, Names::NONE)
                .map(|line| line.text)
                .unwrap_or_default();
            for text in [explain(record, view.protocol_name(), lookup, Names::NONE).sentence, line] {
                assert!(!text.contains(" term "), "{text}");
            }
        }
    }
}

/// Byzantine protocols cite other papers for disks, the network, clients and commits.
#[test]
fn byzantine_explanations_never_cite_raft() {
    for scenario in [PBFT, HOTSTUFF, HYBRID] {
        let (records, view) = run_until(scenario, 6_000);
        let by_id: BTreeMap<RecordId, &Record> = records.iter().map(|record| (record.id, record)).collect();
        let lookup = |id| by_id.get(&id).copied();
        for record in &records {
            let explanation = explain(record, view.protocol_name(), lookup, Names::NONE);
            assert!(!explanation.paper.contains("Raft"), "{}: {}", explanation.sentence, explanation.paper);
            assert!(
                explanation.rules.iter().all(|rule| !rule.starts_with("raft.")),
                "{}: {:?}",
                explanation.sentence,
                explanation.rules
            );
        }
    }
}
