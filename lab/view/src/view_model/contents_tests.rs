//! Tests of the picture's data against real runs.

use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::Names;
use quorumscope_core::types::Time;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::{Run, Scenario};

use super::*;
use crate::view_model::MessageKind;

/// Returns the view after each event of a scenario.
fn views_after_each_event(scenario: &str) -> Vec<View> {
    let mut run = Run::new(&Scenario::from_toml(scenario).expect("a valid scenario")).expect("it can run");
    core::iter::from_fn(|| run.step().then(|| View::of(run.simulation()))).collect()
}

fn single_write_scenario(protocol: ProtocolName) -> String {
    let signer = if protocol.is_bft() { "signer = 'cheap'" } else { "" };
    format!(
        "protocol = '{}'\nnodes = 4\nuntil = '900ms'\nopen_sessions = true\n{signer}\n\
         [[step]]\nat = '600ms'\npropose = {{ to = 'leader', set = {{ key = 'x', value = '1' }} }}",
        protocol.name()
    )
}

fn message_labels(view: &View) -> impl Iterator<Item = (&MessageView, MessageLabel)> {
    view.messages.values().map(|message| {
        (message, message_label(view, message, &super::super::message_display(&message.content, Names::NONE)))
    })
}

/// No commit arrives, so the request of view 0 is prepared again in view 1.
#[test]
fn view_change_shows_the_view_of_its_certificate() {
    let views = views_after_each_event(
        "protocol = 'pbft'\nnodes = 4\nuntil = '400ms'\nopen_sessions = true\nsigner = 'cheap'\ndisk = '1ms'\n\
         network.latency = '10ms'\n\
         protocol-config = { preset = 'paper', request_timeout = ['60ms', '2s'], retransmit = '59ms' }\n\
         step = [{ at = '1ms', drop = { kind = 'commit', for = '1s' } }, \
                 { at = '20ms', propose = { to = 'n1', set = { key = 'x', value = '1' } } }]",
    );
    for (name, certificate_view) in [("View-change 1", Term(0)), ("View-change 2", Term(1))] {
        let (_, label) = views.iter().flat_map(message_labels).find(|(_, label)| label.name == name).expect(name);
        assert_eq!(label.values[0].term, Some(certificate_view), "{name}");
    }
}

#[test]
fn write_is_visible_from_request_to_commit() {
    let is_write = |value: &ShownValue| value.client == Some(ClientId(1)) && value.label == "x=1";
    for protocol in ProtocolName::ALL {
        let views = views_after_each_event(&single_write_scenario(protocol));
        let first_view_where = |predicate: &dyn Fn(&View) -> bool| {
            views.iter().position(predicate).unwrap_or_else(|| panic!("{protocol:?}"))
        };
        let first_carried_at = |from_client: bool| {
            let is_carrier = |(message, label): (&MessageView, MessageLabel)| {
                matches!(message.from, Endpoint::Client(_)) == from_client && label.values.iter().any(is_write)
            };
            first_view_where(&|view| message_labels(view).any(is_carrier))
        };
        let has_committed = |view: &View, node| {
            slots(view, node).iter().any(|slot| matches!(slot, LogSlot::Committed(value) if is_write(value)))
        };
        let committed_at = first_view_where(&|view| view.nodes.keys().all(|node| has_committed(view, *node)));
        let requested_at = first_carried_at(true);
        let replicated_at = first_carried_at(false);
        assert!(requested_at < replicated_at && replicated_at < committed_at, "{protocol:?}");

        let states: Vec<String> = views
            .iter()
            .filter_map(|view| Some(request_status(view.clients.values().next()?.operations.last()?).state))
            .collect();
        assert_eq!((states[0].as_str(), states[states.len() - 1].as_str()), ("waiting", "ok"), "{protocol:?}");
    }
}

/// The first slots of a node's log.
fn slots(view: &View, node: NodeId) -> Vec<LogSlot> {
    let log = NodeLog::new(view, &view.nodes[&node]);
    (1..=4).map(|index| log.slot(LogIndex(index))).collect()
}

/// The client sends its second request while the responses to the first are in flight.
#[test]
fn response_to_an_earlier_request_names_it() {
    let views = views_after_each_event(
        "protocol = 'pbft'\nnodes = 4\nuntil = '300ms'\nopen_sessions = true\nsigner = 'cheap'\ndisk = '1ms'\n\
         network.latency = '10ms'\n\
         step = [{ at = '100ms', propose = { command = 'set x = 1' } }, { at = '148ms', propose = { command = 'set y = 2' } }]",
    );
    let mut names = Vec::new();
    for (message, label) in views.iter().flat_map(message_labels) {
        if matches!(message.content, Content::Response { .. }) {
            names.push(label.name);
        }
    }
    names.dedup();
    assert_eq!(names, ["ok", "ok for x=1", "ok"]);
}

#[test]
fn votes_name_their_request() {
    let cases = [
        (ProtocolName::Pbft, MessageKind::Prepare),
        (ProtocolName::Pbft, MessageKind::Commit),
        (ProtocolName::HotStuff, MessageKind::Vote),
    ];
    for (protocol, kind) in cases {
        let is_vote_for_write = |(message, label): (&MessageView, MessageLabel)| {
            super::super::message_display(&message.content, Names::NONE).kind == kind
                && label.request.as_deref() == Some("x=1")
        };
        let views = views_after_each_event(&single_write_scenario(protocol));
        assert!(views.iter().flat_map(message_labels).any(is_vote_for_write), "{kind:?}");
    }
}

#[test]
fn accepted_value_shows_before_it_commits() {
    for protocol in ProtocolName::ALL {
        let is_accepted = |slot: &LogSlot| matches!(slot, LogSlot::Accepted(value) if value.label == "x=1");
        let shows_accepted_value =
            |view: &View| view.nodes.keys().any(|node| slots(view, *node).iter().any(is_accepted));
        assert!(
            views_after_each_event(&single_write_scenario(protocol)).iter().any(shows_accepted_value),
            "{protocol:?}"
        );
    }
}

#[test]
fn idle_raft_traffic_has_no_labels() {
    let views = views_after_each_event(&single_write_scenario(ProtocolName::Raft));
    let idle: Vec<_> = views.iter().filter(|view| view.at > Time(750_000)).flat_map(message_labels).collect();
    assert!(!idle.is_empty() && idle.iter().all(|(_, label)| label.name.is_empty()), "{idle:?}");
}

#[test]
fn holders_overlap_voters_of_next_leader() {
    let scenario = format!("{}\n[[step]]\nat = '700ms'\ncrash = 'leader'", single_write_scenario(ProtocolName::Raft));
    let final_view = views_after_each_event(&scenario.replace("900ms", "2s")).pop().expect("it has events");
    let [holders, voters] = &node_sets(&final_view)[..] else { panic!("{:?}", node_sets(&final_view)) };
    assert_eq!((holders.predicate.as_str(), holders.nodes.len()), ("hold x=1", 4));
    assert_eq!(voters.predicate, format!("voted for {}", final_view.leader().expect("a new leader")));
    assert_eq!(voters.nodes.len(), 3);
}

#[test]
fn rival_pbft_quorums_share_only_byzantine_nodes() {
    let views = views_after_each_event(include_str!("../../../../scenarios/pbft-two-liars.toml"));
    let violating_view = views.iter().find(|view| !view.violations.is_empty()).expect("two of four are too many");
    let [first_quorum, second_quorum] = &node_sets(violating_view)[..] else {
        panic!("{:?}", node_sets(violating_view))
    };
    let shared_nodes: Vec<_> = first_quorum.nodes.iter().filter(|node| second_quorum.nodes.contains(node)).collect();
    assert!(
        !shared_nodes.is_empty() && shared_nodes.iter().all(|node| violating_view.nodes[*node].is_byzantine),
        "{first_quorum:?} {second_quorum:?}"
    );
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
