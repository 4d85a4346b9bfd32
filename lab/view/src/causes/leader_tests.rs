//! Tests of each protocol's explanation of a change of leader.

use super::*;
use crate::View;
use quorumscope_core::record::Names;
use quorumscope_lab::scenario::{Run, Scenario};

/// Explains why `old_leader` no longer leads at the end of a scenario.
fn leader_change_sentence(scenario: &str, old_leader: NodeId) -> String {
    leader_change_at_end(scenario, old_leader).explanation.sentence
}

fn leader_change_at_end(scenario: &str, old_leader: NodeId) -> LeaderChange {
    let mut run = Run::new(&Scenario::from_toml(scenario).expect("a scenario")).expect("it can run");
    run.run_to_end();
    let records = run.take_records();
    let view: View = View::of(run.simulation());
    let new_leader = view.leader().expect("there is a leader");
    let lookup = |id| records.iter().find(|record| record.id == id);
    explain_leader_change(records.iter().rev(), lookup, view.protocol_name(), old_leader, new_leader, Names::NONE)
        .expect("the leader has changed")
}

/// A scenario of five Raft nodes with these steps.
fn raft_scenario(steps: &str) -> String {
    format!("name = \"leaders\"\nprotocol = \"raft\"\nnodes = 5\nseed = 4\nuntil = \"3s\"\n{steps}")
}

#[test]
fn raft_change_explains_fault_timeout_and_votes() {
    let first_leader = {
        let mut run = Run::new(&Scenario::from_toml(&raft_scenario("")).expect("a scenario")).expect("it can run");
        run.run_to_end();
        View::of(run.simulation()).leader().expect("there is a leader")
    };

    // The leader crashes.
    let sentence = leader_change_sentence(&raft_scenario("[[step]]\nat = \"1s\"\ncrash = \"leader\"\n"), first_leader);
    assert!(sentence.starts_with(&format!("{first_leader} crashed; n")), "{sentence}");
    let (_, after_silence) = sentence.split_once(" heard nothing for ").expect("how long it was silent");
    let silence_ms: f64 = after_silence.split(' ').next().and_then(|number| number.parse().ok()).expect("a number");
    assert!((100.0..1_000.0).contains(&silence_ms), "{sentence}");
    assert!(
        after_silence.contains(" ms and asked for votes. It won term ") && after_silence.contains(" votes: n"),
        "{sentence}"
    );

    // The leader is paused.
    let pause_sentence =
        leader_change_sentence(&raft_scenario("[[step]]\nat = \"1s\"\npause = \"leader\"\n"), first_leader);
    assert!(pause_sentence.starts_with(&format!("{first_leader} was paused; n")), "{pause_sentence}");

    // The leader is cut off. The causes are listed newest first.
    let partition =
        leader_change_at_end(&raft_scenario("[[step]]\nat = \"1s\"\npartition = [[\"leader\"]]\n"), first_leader);
    let sentence = &partition.explanation.sentence;
    assert!(sentence.starts_with(&format!("The link from {first_leader} to n")), "{sentence}");
    let causes: Vec<&str> = partition.causes.iter().map(|link| link.explanation.sentence.as_str()).collect();
    let cause_index = |phrase: &str| causes.iter().position(|cause| cause.contains(phrase)).expect(phrase);
    assert!(
        cause_index("for its vote") < cause_index("timer expired")
            && cause_index("timer expired") < cause_index("Network partition")
    );
    assert!(partition.causes.is_sorted_by(|later, earlier| later.at >= earlier.at), "{causes:?}");
}

#[test]
fn pbft_change_explains_view_change_reason() {
    let sentence = leader_change_sentence(include_str!("../../../../scenarios/pbft-silent-primary.toml"), NodeId(1));
    assert!(sentence.starts_with("n1 crashed. "), "{sentence}");
    assert!(sentence.contains(" left view 0 for view 1: a request timed out after "), "{sentence}");
}
