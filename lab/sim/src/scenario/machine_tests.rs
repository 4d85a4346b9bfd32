//! Tests of reads by name from the workflow and cluster state machines.

use quorumscope_core::machine::any::{AnyCommand, MachineKind};
use quorumscope_core::record::Command;

use super::*;

const WORKFLOW_SCENARIO: &str = "protocol = \"raft\"\nmachine = \"workflow\"\nnodes = 3\nuntil = \"3s\"\n\
    [[step]]\nat = \"1s\"\npropose = { to = \"leader\", command = \"create case c1 open\" }\n\
    [[step]]\nat = \"2s\"\nread = { to = \"any-follower\", key = \"c1\" }\n\
    [[step]]\nat = \"2100ms\"\npropose = { command = \"get c1/owner\" }\n\
    [[expect]]\nat = \"3s\"\ntold = { operation = \"get c1 (read index)\", is = \"open v1\" }\n\
    [[expect]]\nat = \"3s\"\ntold = { operation = \"get c1/owner\", is = \"nothing\" }\n";

fn completed_run(text: &str) -> Run {
    let mut run = Run::new(&Scenario::from_toml(text).expect("the input is valid")).expect("valid scenario");
    run.run_to_end();
    assert!(run.error().is_none(), "{:?}", run.error());
    run
}

/// A case can be read through the log, or with ReadIndex, which appends no entry.
#[test]
fn workflow_case_is_readable_by_name() {
    let with_read = completed_run(WORKFLOW_SCENARIO);
    assert!(with_read.succeeded(), "{:?}", with_read.expectations());
    let missing_case = WORKFLOW_SCENARIO.replace("create case c1 open", "create case c2 open");
    assert!(!completed_run(&missing_case).succeeded(), "the response comes from the state machine");

    let read_step = "read = { to = \"any-follower\", key = \"c1\" }";
    let last_index = |run: &Run| run.simulation().decided().keys().next_back().copied();
    let without_read = completed_run(
        &WORKFLOW_SCENARIO.replace(read_step, "heal = true").replace("get c1 (read index)", "get c1/owner"),
    );
    assert_eq!(last_index(&with_read), last_index(&without_read), "the read appends no log entry");
}

#[test]
fn named_read_round_trips_and_runs_interactively() {
    let scenario = Scenario::from_toml(WORKFLOW_SCENARIO).expect("the input is valid");
    let printed = scenario.to_toml();
    assert_eq!(Scenario::from_toml(&printed).as_ref(), Ok(&scenario));

    let mut interactive = Run::new(&scenario).expect("valid scenario");
    interactive.run_until(Time(2_500_000));
    let Some(StepCommand::Read { query, consistency, .. }) = scenario.steps[1].command.clone() else {
        panic!("the second client reads")
    };
    interactive.command(Command::Read { to: None, consistency, query }).expect("a client can read");

    let other_machine_query = AnyCommand::lookup(MachineKind::Cluster, "epoch").expect("a name").encode();
    let write_command = AnyCommand::parse(MachineKind::Workflow, "update case c1 v2 done").expect("a command").encode();
    for query in [other_machine_query, write_command] {
        assert!(
            interactive.command(Command::Read { to: None, consistency, query }).is_err(),
            "a foreign query is rejected"
        );
    }

    interactive.run_to_end();
    let saved = interactive.scenario().to_toml();
    assert_eq!(completed_run(&saved).simulation().digest(), interactive.simulation().digest());
}

#[test]
fn invalid_name_is_rejected_with_line_number() {
    let parse_error = |text: &str| Scenario::from_toml(text).expect_err("the input is invalid").to_string();
    assert_eq!(
        parse_error(&WORKFLOW_SCENARIO.replace("key = \"c1\"", "key = \"c1/\"")),
        "line 10: key: expected a case such as \"c1\", or one of its fields: \"c1/owner\", \"c1/policies\" or \
         \"c1/overlays\""
    );
    let cluster = "protocol = \"raft\"\nmachine = \"cluster\"\nnodes = 3\n[[step]]\nat = \"1s\"\n";
    let expected_names =
        "expected \"epoch\", \"node/n1\", \"agent/a1\", \"resource/r1\", \"setting/size\" or \"evidence/e1\"";
    for (key, step) in [("key", "read = { key = \"n1\" }"), ("command", "propose = { command = \"get nodes/n1\" }")] {
        assert_eq!(parse_error(&format!("{cluster}{step}")), format!("line 6: {key}: {expected_names}"));
    }
}
