//! Tests of the picture's data against real runs.

use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::types::Time;

use super::*;
use crate::protocols::ProtocolName;
use crate::scenario::{Run, Scenario};

/// Returns the view after each event of a scenario.
fn views(scenario: &str) -> Vec<View> {
    let mut run = Run::new(&Scenario::from_toml(scenario).expect("a valid scenario")).expect("it can run");
    core::iter::from_fn(|| run.step().then(|| run.simulation().view())).collect()
}

fn one_write(protocol: ProtocolName) -> String {
    let signer = if protocol.signs() { "signer = 'cheap'" } else { "" };
    format!(
        "protocol = '{}'\nnodes = 4\nuntil = '900ms'\nopen_sessions = true\n{signer}\n\
         [[step]]\nat = '600ms'\npropose = {{ to = 'leader', set = {{ key = 'x', value = '1' }} }}",
        protocol.name()
    )
}

fn labels(view: &View) -> impl Iterator<Item = (&MessageView, MessageLabel)> {
    view.messages.values().map(|sent| (sent, message_label(view, sent, &super::super::message(&sent.content))))
}

#[test]
fn write_is_visible_from_request_to_commit() {
    let is_write = |value: &ShownValue| value.client == Some(ClientId(1)) && value.label == "x=1";
    for protocol in ProtocolName::ALL {
        let views = views(&one_write(protocol));
        let first =
            |holds: &dyn Fn(&View) -> bool| views.iter().position(holds).unwrap_or_else(|| panic!("{protocol:?}"));
        let carried = |from_client: bool| {
            let is_carrier = |(sent, label): (&MessageView, MessageLabel)| {
                matches!(sent.from, Endpoint::Client(_)) == from_client && label.values.iter().any(is_write)
            };
            first(&|view| labels(view).any(is_carrier))
        };
        let is_committed = |(_, slots): &(NodeId, Vec<LogSlot>)| {
            slots.iter().any(|slot| matches!(slot, LogSlot::Committed(value) if is_write(value)))
        };
        let committed = first(&|view| log_tails(view, 4).iter().all(is_committed));
        assert!(carried(true) < carried(false) && carried(false) < committed, "{protocol:?}");

        let states: Vec<String> = views
            .iter()
            .filter_map(|view| Some(request_status(view.clients.values().next()?.operations.last()?).state))
            .collect();
        assert_eq!((states[0].as_str(), states[states.len() - 1].as_str()), ("waiting", "ok"), "{protocol:?}");
    }
}

#[test]
fn accepted_value_shows_before_it_commits() {
    for protocol in [ProtocolName::Raft, ProtocolName::Paxos, ProtocolName::Pbft, ProtocolName::HotStuff] {
        let is_accepted = |slot: &LogSlot| matches!(slot, LogSlot::Accepted(value) if value.label == "x=1");
        let accepts = |view: &View| log_tails(view, 4).iter().any(|(_, slots)| slots.iter().any(is_accepted));
        assert!(views(&one_write(protocol)).iter().any(accepts), "{protocol:?}");
    }
}

#[test]
fn idle_raft_traffic_has_no_labels() {
    let views = views(&one_write(ProtocolName::Raft));
    let idle: Vec<_> = views.iter().filter(|view| view.at > Time(750_000)).flat_map(labels).collect();
    assert!(!idle.is_empty() && idle.iter().all(|(_, label)| label.name.is_empty()), "{idle:?}");
}

#[test]
fn holders_overlap_voters_of_next_leader() {
    let scenario = format!("{}\n[[step]]\nat = '700ms'\ncrash = 'leader'", one_write(ProtocolName::Raft));
    let last = views(&scenario.replace("900ms", "2s")).pop().expect("it has events");
    let [holders, voters] = &node_sets(&last)[..] else { panic!("{:?}", node_sets(&last)) };
    assert_eq!((holders.predicate.as_str(), holders.nodes.len()), ("hold x=1", 4));
    assert_eq!(voters.predicate, format!("voted for {}", last.leader().expect("a new leader")));
    assert_eq!(voters.nodes.len(), 3);
}

#[test]
fn rival_pbft_quorums_share_only_byzantine_nodes() {
    let views = views(include_str!("../../../../scenarios/pbft-two-liars.toml"));
    let violated = views.iter().find(|view| !view.violations.is_empty()).expect("two of four are too many");
    let [one, other] = &node_sets(violated)[..] else { panic!("{:?}", node_sets(violated)) };
    let shared: Vec<_> = one.nodes.iter().filter(|node| other.nodes.contains(node)).collect();
    assert!(!shared.is_empty() && shared.iter().all(|node| violated.nodes[*node].is_byzantine), "{one:?} {other:?}");
}

#[test]
fn request_label_abbreviates_key_value_commands() {
    let set = |value: &str| ClientOperation::from(Operation::Set { key: "x".into(), value: value.into() });
    let operations = [
        set("1"),
        set("two words"),
        Operation::from_text("set seat = Ann if absent").unwrap().into(),
        ClientOperation::Kv {
            operation: Operation::Get { key: "x".into() },
            consistency: Some(ReadConsistency::Lease),
        },
        Operation::Delete { key: "x".into() }.into(),
        ClientOperation::Opaque { label: "set x = 1".into() },
    ];
    let labels = operations.each_ref().map(request_label);
    assert_eq!(labels, ["x=1", "x=two words", "seat=Ann", "x?", "delete x", "set x = 1"]);
}
