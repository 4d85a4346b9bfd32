//! Tests of the explanation of a node's role.

use std::collections::BTreeMap;

use quorumscope_core::edge::Edge;
use quorumscope_core::event::{Event, FollowerReason};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::hybrid::Phase;
use quorumscope_core::protocols::raft;
use quorumscope_core::record::Detail;
use quorumscope_core::snapshot::SnapshotMeta;
use quorumscope_core::types::{Digest, LogIndex, MonoTime, Term, Time, WallTime};

use super::*;
use crate::presentation::explanation::Explanation;
use crate::scenario::{Run as ScenarioRun, Scenario};
use crate::view::NodeView;

fn phase(node: &NodeView) -> Option<Phase> {
    if let Detail::Hybrid(replica) = node.status.detail.as_deref()? { Some(replica.phase) } else { None }
}

fn record(sequence: u64, node: u32, body: Body) -> Record {
    Record {
        id: RecordId { origin: NodeId(0), sequence },
        cause: None,
        at: Time(sequence),
        node: Some(NodeId(node)),
        mono: MonoTime(0),
        body,
        evaluations: Vec::new(),
    }
}

/// A view of running nodes with these voters.
fn view(nodes: u32, voters: &[u32]) -> View {
    let up = || NodeView { liveness: Liveness::Up, ..NodeView::default() };
    View {
        nodes: (1..=nodes).map(|node| (NodeId(node), up())).collect(),
        voters: voters.iter().copied().map(NodeId).collect(),
        ..View::default()
    }
}

fn cause_and_sentence(records: &[Record], view: &View, node: u32) -> Option<(u64, String)> {
    let explained = explain_role(records.iter().rev(), |_| None, view, NodeId(node))?;
    Some((explained.record.sequence, explained.explanation.sentence))
}

fn cause(records: &[Record], view: &View, node: u32) -> Option<u64> {
    cause_and_sentence(records, view, node).map(|(sequence, _)| sequence)
}

#[test]
fn role_is_explained_by_latest_change_or_crash() {
    let leader =
        Body::Event(Event::Raft(raft::Event::BecameLeader { term: Term(1), votes: vec![NodeId(1), NodeId(2)] }));
    let reason = FollowerReason::HigherTerm;
    let follower = Body::Event(Event::Raft(raft::Event::BecameFollower { term: Term(2), leader: None, reason }));
    let records = [record(1, 1, leader), record(2, 1, follower), record(3, 2, Body::Crashed { survived: None })];
    let mut view = view(3, &[1, 2, 3]);
    assert_eq!(cause(&records[..1], &view, 1), Some(1));
    assert_eq!(cause(&records, &view, 1), Some(2));
    view.nodes.get_mut(&NodeId(2)).expect("n2").liveness = Liveness::Crashed;
    assert_eq!(cause_and_sentence(&records, &view, 2), Some((3, "n2 crashed. The data on its disk survives.".into())));
    assert_eq!(cause(&records, &view, 3), None);
}

#[test]
fn pause_explains_role_until_resumed() {
    let leader =
        Body::Event(Event::Raft(raft::Event::BecameLeader { term: Term(1), votes: vec![NodeId(1), NodeId(2)] }));
    let records = [record(1, 1, leader), record(2, 1, Body::Paused), record(3, 1, Body::Resumed)];
    let mut view = view(2, &[1, 2]);
    assert_eq!((cause(&records[..1], &view, 1), cause(&records, &view, 1)), (Some(1), Some(1)));
    view.nodes.get_mut(&NodeId(1)).expect("n1").liveness = Liveness::Paused;
    assert_eq!(cause(&records[..2], &view, 1), Some(2));
}

fn activation(index: u64, members: &Membership) -> Body {
    Body::Event(Event::Raft(raft::Event::MembershipActivated {
        index: LogIndex(index),
        members: members.clone().into(),
    }))
}

/// A view in which n1 leads with this configuration.
fn view_with(nodes: u32, members: &Membership) -> View {
    let mut view = view(nodes, &[1, 2]);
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
    let spare = Membership { voters: vec![NodeId(1), NodeId(2)], ..Membership::default() };
    let edge = Membership { edges: vec![Edge::new(NodeId(4), [7])], ..spare.clone() };
    let wider = Membership { observers: vec![NodeId(3)], ..edge.clone() };
    let reason = FollowerReason::LeaderOfThisTerm;
    let follows =
        Body::Event(Event::Raft(raft::Event::BecameFollower { term: Term(2), leader: Some(NodeId(1)), reason }));
    let bodies =
        [activation(0, &spare), follows.clone(), activation(5, &edge), follows.clone(), activation(8, &wider), follows];
    let mut records: Vec<Record> = (1..).zip(bodies).map(|(sequence, body)| record(sequence, 4, body)).collect();
    let (sequence, sentence) = cause_and_sentence(&records, &view_with(4, &wider), 4).expect("the role has a cause");
    assert_eq!(sequence, 3);
    assert!(sentence.starts_with("n4 uses the configuration at index 5, in which it is an edge: "));
    let (sequence, sentence) =
        cause_and_sentence(&records[..2], &view_with(4, &spare), 4).expect("the role has a cause");
    assert_eq!(sequence, 1);
    assert!(sentence.starts_with("n4 uses the configuration that it started with, in which it is not a member: "));
    let voter = Membership { voters: vec![NodeId(1), NodeId(4)], ..Membership::default() };
    assert_eq!(cause(&records, &view_with(4, &voter), 4), Some(6), "a voter's own event explains its role");
    records.push(record(7, 4, Body::Crashed { survived: None }));
    let mut view = view_with(4, &wider);
    view.nodes.get_mut(&NodeId(4)).expect("n4").liveness = Liveness::Crashed;
    assert_eq!(cause(&records, &view, 4), Some(7));
}

/// A removed node gets no more entries, not even the one that removes it.
#[test]
fn unaware_removed_node_cites_peer_configuration() {
    let before = Membership { voters: vec![NodeId(1), NodeId(2), NodeId(3)], ..Membership::default() };
    let after = Membership { voters: vec![NodeId(1), NodeId(2)], ..Membership::default() };
    let reason = FollowerReason::LeaderOfThisTerm;
    let follows =
        Body::Event(Event::Raft(raft::Event::BecameFollower { term: Term(2), leader: Some(NodeId(1)), reason }));
    let reactivation = activation(0, &before);
    let bodies = [
        (3, activation(0, &before)),
        (1, activation(4, &after)),
        (2, activation(4, &after)),
        (3, follows),
        (3, reactivation),
    ];
    let records: Vec<Record> = (1..).zip(bodies).map(|(sequence, (node, body))| record(sequence, node, body)).collect();
    assert_eq!(cause(&records[..4], &view_with(3, &after), 3), Some(2));
    assert_eq!(cause(&records, &view_with(3, &after), 3), Some(2), "also after a restart");
}

/// The records of a scenario up to an instant, and the view at that instant.
fn run_until(text: &str, millis: u64) -> (Vec<Record>, View) {
    let mut run = ScenarioRun::new(&Scenario::from_toml(text).expect("a scenario")).expect("it can run");
    run.run_until(Time(millis * 1_000));
    let records = run.take_records();
    let mut view = View::default();
    for record in &records {
        view.fold(record);
    }
    (records, view)
}

fn explained_role(records: &[Record], view: &View, node: u32) -> ExplainedRecord {
    let lookup = |id| records.iter().find(|record| record.id == id);
    explain_role(records.iter().rev(), lookup, view, NodeId(node)).expect("the role has a cause")
}

const PBFT: &str = include_str!("../../../../scenarios/pbft-members.toml");
const HOTSTUFF: &str = include_str!("../../../../scenarios/hotstuff-members.toml");
const HYBRID: &str = include_str!("../../../../scenarios/hybrid-members.toml");

/// PBFT §4.4: the view change explains why n2 is primary, not n2's start.
#[test]
fn primary_role_cites_view_change() {
    let (records, view) = run_until(include_str!("../../../../scenarios/pbft-silent-primary.toml"), 10_000);
    let sentence = explained_role(&records, &view, 2).explanation.sentence;
    assert!(sentence.contains("view 1 with primary n2"), "{sentence}");
}

/// Runs the scenario without the crash of the replaced voter, so that the voter learns of its removal.
fn explanation_after_removal(text: &str, node: u32, millis: u64) -> Explanation {
    let text = text.replace("crash = \"n4\"", "heal = true");
    let (records, view) = run_until(&text, millis);
    assert_eq!(view.epoch, 1);
    explained_role(&records, &view, node).explanation
}

#[test]
fn retired_voter_role_cites_epoch_change() {
    for text in [PBFT, HOTSTUFF] {
        let explanation = explanation_after_removal(text, 4, 4_500);
        assert!(
            explanation.sentence.starts_with("n4 is not a voter in epoch 1, which begins after "),
            "{}",
            explanation.sentence
        );
        assert_eq!(explanation.rules, ["epoch.link-of-quorum"]);
    }
    let (records, view) = run_until(HYBRID, 19_000);
    assert_eq!(view.epoch, 1);
    let explanation = explained_role(&records, &view, 1).explanation;
    assert!(explanation.sentence.contains("epoch 1"), "{}", explanation.sentence);
    assert!(explanation.sentence.contains("voters are n2, n3, n4, n5"), "{}", explanation.sentence);
}

#[test]
fn promoted_voter_role_cites_epoch_start() {
    let (records, view) = run_until(PBFT, 4_000);
    let sentence = explained_role(&records, &view, 5).explanation.sentence;
    assert!(sentence.contains("begins epoch 1"), "{sentence}");
}

#[test]
fn standby_role_cites_start_of_run() {
    for text in [PBFT, HOTSTUFF, HYBRID] {
        let (records, view) = run_until(text, 900);
        let explained = explained_role(&records, &view, 5);
        assert_eq!(explained.explanation.sentence, "n5 is on standby: the initial voters are n1, n2, n3, n4.");
        assert_eq!(explained.record, records[0].id);
    }
}

#[test]
fn stopped_hybrid_replica_cites_stop_event() {
    let mut stopped_replicas = 0;
    for millis in (1_500..4_000).step_by(25) {
        let (records, view) = run_until(HYBRID, millis);
        for node in 2..=4 {
            let state = &view.nodes[&NodeId(node)];
            if matches!(phase(state), Some(Phase::Stopped | Phase::Opened)) {
                let explanation = explained_role(&records, &view, node).explanation;
                assert!(explanation.sentence.contains("left two-round mode"), "{millis} ms: {}", explanation.sentence);
                assert_eq!(explanation.paper, "Hybrid, 4; Abstract §4");
                stopped_replicas += 1;
            }
        }
        if stopped_replicas > 0 && view.nodes.values().any(|node| phase(node) == Some(Phase::Bft)) {
            break;
        }
    }
    assert!(stopped_replicas > 0, "nobody was seen between the two rounds and PBFT");
}

#[test]
fn hybrid_role_after_switch_cites_pbft() {
    let (records, view) = run_until(HYBRID, 4_000);
    let sentence = explained_role(&records, &view, 3).explanation.sentence;
    assert!(["continues with PBFT", "view "].iter().any(|part| sentence.contains(part)), "{sentence}");
    assert!(!sentence.contains("from its store: "), "{sentence}");
}

/// Each protocol has its own persistent state.
#[test]
fn restart_explanation_is_protocol_specific() {
    use crate::scenario::ProtocolName;
    let started = Body::Started {
        incarnation: quorumscope_core::types::Incarnation(2),
        mono: MonoTime(0),
        rate_ppm: 0,
        new_disk: false,
    };
    let record = record(1, 1, started);
    let rationale_of = |protocol| {
        let explanation = explain(&record, protocol, |_| None);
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
        [
            "Raft Figure 2, persistent state",
            "PBFT §4.2",
            "HotStuff §5; DiemBFT v4, Safety",
            "Hybrid, 1, 2 and 4",
            "Paxos §2.5"
        ]
    );
    for (phrase, (principle, _)) in
        ["vote and [[log]] survive", "pre-prepares", "the lock", "stop statements"].iter().zip(rationales)
    {
        assert!(principle.contains(phrase), "{principle}");
    }
}

#[test]
fn view_based_protocols_never_say_term() {
    for text in [PBFT, HOTSTUFF] {
        let (records, view) = run_until(text, 6_000);
        let by_id: BTreeMap<RecordId, &Record> = records.iter().map(|record| (record.id, record)).collect();
        let lookup = |id| by_id.get(&id).copied();
        for record in &records {
            let line = crate::presentation::narrate::line(record, view.protocol_name(), lookup)
                .map(|line| line.text)
                .unwrap_or_default();
            for text in [explain(record, view.protocol_name(), lookup).sentence, line] {
                assert!(!text.contains(" term "), "{text}");
            }
        }
    }
}

/// Byzantine protocols cite other papers for disks, the network, clients and commits.
#[test]
fn byzantine_explanations_never_cite_raft() {
    for text in [PBFT, HOTSTUFF, HYBRID] {
        let (records, view) = run_until(text, 6_000);
        let by_id: BTreeMap<RecordId, &Record> = records.iter().map(|record| (record.id, record)).collect();
        let lookup = |id| by_id.get(&id).copied();
        for record in &records {
            let explanation = explain(record, view.protocol_name(), lookup);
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
