//! Tests of reads by name from the workflow and cluster state machines.

use quorumscope_core::machine::any::{AnyCommand, MachineKind};
use quorumscope_core::record::Command;

use super::*;

const CASES: &str = "protocol = \"raft\"\nmachine = \"workflow\"\nnodes = 3\nuntil = \"3s\"\n\
    [[step]]\nat = \"1s\"\npropose = { to = \"leader\", command = \"create case c1 open\" }\n\
    [[step]]\nat = \"2s\"\nread = { to = \"any-follower\", key = \"c1\" }\n\
    [[step]]\nat = \"2100ms\"\npropose = { command = \"get c1/owner\" }\n\
    [[expect]]\nat = \"3s\"\ntold = { operation = \"get c1 (read index)\", is = \"open v1\" }\n\
    [[expect]]\nat = \"3s\"\ntold = { operation = \"get c1/owner\", is = \"nothing\" }\n";

fn run(text: &str) -> Run {
    let mut run = Run::new(&Scenario::from_toml(text).expect("the input is valid")).expect("valid scenario");
    run.run_to_end();
    assert!(run.error().is_none(), "{:?}", run.error());
    run
}

/// A case can be read through the log, or with ReadIndex, which appends no entry.
#[test]
fn workflow_case_is_readable_by_name() {
    let whole = run(CASES);
    assert!(whole.succeeded(), "{:?}", whole.expectations());
    let never_made = CASES.replace("create case c1 open", "create case c2 open");
    assert!(!run(&never_made).succeeded(), "the response comes from the state machine");
    let read_beside = "read = { to = \"any-follower\", key = \"c1\" }";
    let last = |run: &Run| run.simulation().decided().keys().next_back().copied();
    let without = run(&CASES.replace(read_beside, "heal = true").replace("get c1 (read index)", "get c1/owner"));
    assert_eq!(last(&whole), last(&without), "the read appends no log entry");
}

#[test]
fn named_read_round_trips_and_runs_interactively() {
    let scenario = Scenario::from_toml(CASES).expect("the input is valid");
    let printed = scenario.to_toml();
    assert_eq!(Scenario::from_toml(&printed).as_ref(), Ok(&scenario));
    let mut by_hand = Run::new(&scenario).expect("valid scenario");
    by_hand.run_until(Time(2_500_000));
    let Some(StepCommand::Read { query, consistency, .. }) = scenario.steps[1].command.clone() else {
        panic!("the second client reads")
    };
    by_hand.command(Command::Read { to: None, consistency, query }).expect("a client can read");
    let elsewhere = AnyCommand::lookup(MachineKind::Cluster, "epoch").expect("a name").encode();
    let changes = AnyCommand::read(MachineKind::Workflow, "update case c1 v2 done").expect("a command").encode();
    for query in [elsewhere, changes] {
        assert!(
            by_hand.command(Command::Read { to: None, consistency, query }).is_err(),
            "a foreign query is rejected"
        );
    }
    by_hand.run_to_end();
    let written = by_hand.scenario().to_toml();
    assert_eq!(run(&written).simulation().digest(), by_hand.simulation().digest());
}

#[test]
fn invalid_name_is_rejected_with_line_number() {
    let rejection = |text: &str| Scenario::from_toml(text).expect_err("the input is invalid").to_string();
    assert_eq!(
        rejection(&CASES.replace("key = \"c1\"", "key = \"c1/\"")),
        "line 10: key: expected a case such as \"c1\", or one of its fields: \"c1/owner\", \"c1/policies\" or \
         \"c1/overlays\""
    );
    let cluster = "protocol = \"raft\"\nmachine = \"cluster\"\nnodes = 3\n[[step]]\nat = \"1s\"\n";
    let kinds = "expected \"epoch\", \"node/n1\", \"agent/a1\", \"resource/r1\", \"setting/size\" or \"evidence/e1\"";
    for (key, step) in [("key", "read = { key = \"n1\" }"), ("command", "propose = { command = \"get nodes/n1\" }")] {
        assert_eq!(rejection(&format!("{cluster}{step}")), format!("line 6: {key}: {kinds}"));
    }
}
