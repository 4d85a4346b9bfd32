//! Tests of Raft's explanations.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::entry::{DurabilityClass, Entry, EntryKind, Tags};
use quorumscope_core::membership::Membership;
use quorumscope_core::record::{DropReason, Names, Role};
use quorumscope_core::types::{ClientId, MonoTime, RequestNumber, Time, WallTime};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::state::{Liveness, NodeView};

use super::*;
use crate::causes::committed::explain_commit;
use crate::causes::explain;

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

#[test]
fn dropped_message_names_endpoints_and_reason() {
    let sent = new_record(
        1,
        NodeId(1),
        Body::ResponseSent {
            client: ClientId(2),
            number: RequestNumber(3),
            outcome: quorumscope_core::protocol::Outcome::Unknown,
        },
    );
    let records = [
        sent,
        new_record(
            2,
            NodeId(1),
            Body::Dropped { message: RecordId { origin: NodeId(0), sequence: 1 }, reason: DropReason::Cut },
        ),
    ];
    let lookup = |id| records.iter().find(|record| record.id == id);
    let explanation = explain(&records[1], ProtocolName::Raft, lookup, Names::NONE);
    assert_eq!(explanation.sentence, "“unknown” from n1 to c2 was lost: the link from n1 to c2 is cut.");
}

/// A node's log, given by the terms of its entries.
struct TestLog {
    terms: &'static [u64],
    durable: u64,
}

fn synced_log(terms: &'static [u64]) -> TestLog {
    TestLog { terms, durable: terms.len() as u64 }
}

/// Builds a view of five running nodes.
fn view_with_logs(logs: [TestLog; 5]) -> View {
    let mut view = View::default();
    for (id, TestLog { terms, durable }) in (1..).zip(logs) {
        let entry = |(index, term): (u64, &u64)| {
            Arc::new(Entry {
                index: LogIndex(index),
                term: Term(*term),
                kind: EntryKind::Command,
                log_time: WallTime(0),
                client: ClientId(1),
                number: RequestNumber(1),
                class: DurabilityClass::Critical,
                tags: Tags::new(),
                payload: Bytes::new(),
            })
        };
        let node = NodeView {
            liveness: Liveness::Up,
            log: (1..).zip(terms).map(entry).collect(),
            durable: LogIndex(durable),
            ..NodeView::default()
        };
        view.nodes.insert(NodeId(id), node);
    }
    view
}

fn commit_sentence(view: &View, node: NodeId, index: LogIndex) -> String {
    explain_commit(core::iter::empty(), view, node, index).expect("the node is there").sentence
}

#[test]
fn uncommitted_entry_lists_missing_copies() {
    let view = view_with_logs([
        synced_log(&[1, 1]),
        synced_log(&[1, 1]),
        TestLog { terms: &[1, 1], durable: 1 },
        synced_log(&[1]),
        synced_log(&[1, 2]),
    ]);
    assert_eq!(
        commit_sentence(&view, NodeId(1), LogIndex(2)),
        "Entry 2 of term 1 is not committed: 2 of the 3 required voters hold it on disk (n1, n2). In memory only: n3. \
         Missing on: n4, n5."
    );
}

/// Makes `members` the configuration of all nodes, by replacing the first entry of each log.
fn set_membership(view: &mut View, members: &Membership) {
    for node in (1..6).map(NodeId) {
        let node = view.nodes.get_mut(&node).expect("one of five");
        let first = node.log.first().expect("an entry");
        let configuration = Entry { kind: EntryKind::Configuration, payload: members.encode(), ..(**first).clone() };
        node.log[0] = Arc::new(configuration);
    }
}

#[test]
fn non_voter_copies_are_listed_separately() {
    let mut view = view_with_logs([
        synced_log(&[1, 1]),
        synced_log(&[1]),
        synced_log(&[1]),
        synced_log(&[1, 1]),
        synced_log(&[1, 1]),
    ]);
    let voters = vec![NodeId(1), NodeId(2), NodeId(3)];
    set_membership(
        &mut view,
        &Membership { voters, learners: vec![NodeId(4)], observers: vec![NodeId(5)], ..Membership::default() },
    );
    let explanation = explain_commit(core::iter::empty(), &view, NodeId(1), LogIndex(2)).expect("n1");
    assert_eq!(
        explanation.sentence,
        "Entry 2 of term 1 is not committed: 1 of the 2 required voters hold it on disk (n1). Missing on: n2, n3. \
         Copies on non-voters, which do not count: n4, n5."
    );
    assert_eq!(explanation.values, [("on disk", "1 of 3".into()), ("needed", "2".into())]);
}

#[test]
fn non_members_are_not_listed_as_missing() {
    let mut view = view_with_logs([
        synced_log(&[1, 1]),
        synced_log(&[1]),
        synced_log(&[1]),
        synced_log(&[1]),
        synced_log(&[1, 1]),
    ]);
    set_membership(&mut view, &Membership::from_voters(vec![NodeId(1), NodeId(2), NodeId(3)]));
    assert_eq!(
        commit_sentence(&view, NodeId(1), LogIndex(2)),
        "Entry 2 of term 1 is not committed: 1 of the 2 required voters hold it on disk (n1). Missing on: n2, n3."
    );
}

#[test]
fn joint_configuration_counts_each_half() {
    let mut view = view_with_logs([
        synced_log(&[1, 1]),
        synced_log(&[1]),
        synced_log(&[1]),
        synced_log(&[1, 1]),
        synced_log(&[1, 1]),
    ]);
    let voters = vec![NodeId(1), NodeId(4), NodeId(5)];
    let outgoing = vec![NodeId(1), NodeId(2), NodeId(3)];
    set_membership(&mut view, &Membership { voters, outgoing, ..Membership::default() });
    let explanation = explain_commit(core::iter::empty(), &view, NodeId(1), LogIndex(2)).expect("n1");
    assert_eq!(
        explanation.sentence,
        "Entry 2 of term 1 is not committed: joint consensus needs 2 new and 2 old voters, but 3 and 1 hold it on disk \
         (n1, n4, n5). Missing on: n2, n3."
    );
    assert_eq!(explanation.values, [("on disk", "3 of 3 and 1 of 3".into()), ("needed", "2 and 2".into())]);
    assert_eq!(explanation.rules, ["raft.joint-consensus"]);
}

#[test]
fn older_term_entry_on_majority_is_uncommitted() {
    let mut view = view_with_logs([
        synced_log(&[1, 2]),
        synced_log(&[1, 2]),
        synced_log(&[1, 2]),
        synced_log(&[1]),
        synced_log(&[1, 3]),
    ]);
    let leader = view.nodes.get_mut(&NodeId(1)).expect("n1");
    leader.status.role = Role::Leader;
    leader.status.term = Term(4);
    let explanation = explain_commit(core::iter::empty(), &view, NodeId(2), LogIndex(2)).expect("n2");
    assert_eq!(
        explanation.sentence,
        "Entry 2 of term 2 is not committed although 3 hold it on disk (n1, n2, n3): it is from an older term, and n1 \
         leads term 4."
    );
    assert_eq!(explanation.rules, ["raft.commit-own-term-only"]);
}

#[test]
fn explanation_separates_commit_from_local_knowledge() {
    let mut view =
        view_with_logs([synced_log(&[1]), synced_log(&[1]), synced_log(&[1]), synced_log(&[2]), synced_log(&[])]);
    view.decided.insert(LogIndex(1), Term(1));
    assert!(commit_sentence(&view, NodeId(1), LogIndex(1)).contains("has not learned it"));

    view.nodes.get_mut(&NodeId(1)).expect("n1").status.commit = LogIndex(1);
    assert!(commit_sentence(&view, NodeId(1), LogIndex(1)).ends_with("a majority stored it during term 1."));

    assert!(commit_sentence(&view, NodeId(4), LogIndex(1)).contains("can no longer be committed"));
    assert_eq!(commit_sentence(&view, NodeId(5), LogIndex(1)), "n5 holds no entry at index 1: its log ends at 0.");
    assert_eq!(explain_commit(core::iter::empty(), &view, NodeId(9), LogIndex(1)), None);
}
