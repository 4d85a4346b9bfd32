//! Tests of each protocol's explanation of a change of leader.

use super::*;
use crate::scenario::{Run, Scenario};
use crate::view::View;

/// Explains why `before` no longer leads at the end of a scenario.
fn told(scenario: &str, before: u32) -> String {
    change(scenario, before).explanation.sentence
}

fn change(scenario: &str, before: u32) -> LeaderChange {
    let mut run = Run::new(&Scenario::from_toml(scenario).expect("a scenario")).expect("it can run");
    run.run_to_end();
    let records = run.take_records();
    let view: View = run.simulation().view();
    let now = view.leader().expect("somebody leads");
    let lookup = |id| records.iter().find(|record| record.id == id);
    explain_leader_change(records.iter().rev(), lookup, view.protocol_name(), NodeId(before), now).expect("it is told")
}

/// A scenario of five Raft nodes with these steps.
fn raft(steps: &str) -> String {
    format!("name = \"leaders\"\nprotocol = \"raft\"\nnodes = 5\nseed = 4\nuntil = \"3s\"\n{steps}")
}

#[test]
fn raft_change_explains_fault_timeout_and_votes() {
    let first = {
        let mut run = Run::new(&Scenario::from_toml(&raft("")).expect("a scenario")).expect("it can run");
        run.run_to_end();
        run.simulation().view().leader().expect("somebody leads")
    };
    let sentence = told(&raft("[[step]]\nat = \"1s\"\ncrash = \"leader\"\n"), first.0);
    assert!(sentence.starts_with(&format!("{first} crashed; n")), "{sentence}");
    let (_, rest) = sentence.split_once(" heard nothing for ").expect("how long it was silent");
    let silence: f64 = rest.split(' ').next().and_then(|number| number.parse().ok()).expect("a number");
    assert!((100.0..1_000.0).contains(&silence), "{sentence}");
    assert!(rest.contains(" ms and asked for votes. It won term ") && rest.contains(" votes: n"), "{sentence}");
    let paused = told(&raft("[[step]]\nat = \"1s\"\npause = \"leader\"\n"), first.0);
    assert!(paused.starts_with(&format!("{first} was paused; n")), "{paused}");

    let cut = change(&raft("[[step]]\nat = \"1s\"\npartition = [[\"leader\"]]\n"), first.0);
    let sentence = &cut.explanation.sentence;
    assert!(sentence.starts_with(&format!("The link from {first} to n")), "{sentence}");
    let causes: Vec<&str> = cut.causes.iter().map(|link| link.explanation.sentence.as_str()).collect();
    let index = |words: &str| causes.iter().position(|cause| cause.contains(words)).expect(words);
    assert!(index("for its vote") < index("timer expired") && index("timer expired") < index("Network partition"));
    assert!(cut.causes.is_sorted_by(|later, earlier| later.at >= earlier.at), "{causes:?}");
}

#[test]
fn pbft_change_explains_view_change_reason() {
    let sentence = told(include_str!("../../../../scenarios/pbft-silent-primary.toml"), 1);
    assert!(sentence.starts_with("n1 crashed. "), "{sentence}");
    assert!(sentence.contains(" left view 0 for view 1: a request timed out after "), "{sentence}");
}
