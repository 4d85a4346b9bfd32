//! Compares the runs with the papers' figures.

use quorumscope_core::record::{Command, Names};
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_lab::state::NodeView;
use quorumscope_view::{View, view_model};

use super::*;

fn start_run(id: &str) -> Run {
    let scenario = Scenario::from_toml(&crate::source_of(id).expect(id)).expect(id);
    Run::new(&scenario).expect(id)
}

fn run_to_stage(id: &str, label: &str) -> Run {
    let stage = by_id(id).expect(id).stages.iter().find(|stage| stage.label == label).expect(label);
    let mut run = start_run(id);
    run.run_until(stage.time());
    run
}

/// Each node's log, with one digit for the term of each entry.
fn log_terms(run: &Run) -> Vec<String> {
    let term_digits = |node: &NodeView| node.log.iter().map(|entry| entry.term.0.to_string()).collect();
    run.simulation().state().nodes.values().map(term_digits).collect()
}

fn commands_of_n1(run: &Run) -> Vec<String> {
    let view = View::of(run.simulation());
    view.nodes[&NodeId(1)]
        .log
        .iter()
        .map(|entry| view_model::entry_display(entry.borrowed(), Names::NONE).label)
        .collect()
}

#[test]
fn runs_meet_their_expectations() {
    for PaperRun { scenario, stages, .. } in &PAPER_RUNS {
        let mut run = start_run(scenario.id);
        run.run_to_end();
        assert!(run.succeeded(), "{}: {:?} {:#?}", scenario.id, run.error(), run.expectations());
        assert!(stages.is_sorted_by_key(|stage| stage.at_ms), "{}", scenario.id);
        assert!(stages.iter().all(|stage| stage.time() <= run.until()), "{}", scenario.id);
    }
}

#[test]
fn figure_6_has_the_papers_logs() {
    let run = run_to_stage("raft-figure-6", "Figure 6");
    assert_eq!(log_terms(&run), ["11123333", "11123", "11123333", "11", "1112333"]);
    assert_eq!(commands_of_n1(&run), ["x=3", "y=1", "y=9", "x=2", "x=0", "y=7", "x=5", "x=4"]);
}

#[test]
fn figure_7_logs_are_repaired() {
    let logs_at = |label| log_terms(&run_to_stage("raft-figure-7", label));
    let paper_logs = ["1114455666", "111445566", "1114", "11144556666", "111445566677", "1114444", "11122233333"];
    let leader_log = paper_logs[0];
    assert_eq!(logs_at("Figure 7"), paper_logs);
    assert_eq!(logs_at("Retry"), paper_logs);
    assert_eq!(
        logs_at("Repair"),
        [leader_log, leader_log, leader_log, paper_logs[3], paper_logs[4], leader_log, leader_log]
    );
    assert_eq!(logs_at("Write"), ["11144556668"; 7]);
}

#[test]
fn figure_7_lets_any_node_campaign() {
    for (candidate, expected_voters) in (1..).zip(["12367", "2367", "37", "123467", "1234567", "367", "7"]) {
        let candidate = NodeId(candidate);
        let mut run = run_to_stage("raft-figure-7", "Figure 7");
        run.command(Command::Timeout(candidate)).expect("the node is up");
        run.run_until(Time(150_000));
        let view = View::of(run.simulation());
        let voters = view.nodes.iter().filter(|(_, node)| node.status.voted_for == Some(candidate));
        assert_eq!(voters.map(|(id, _)| id.0.to_string()).collect::<String>(), expected_voters);
        run.run_until(Time(350_000));
        assert_eq!(run.leader() == Some(candidate), expected_voters.len() >= 4, "{candidate}");
    }
}

#[test]
fn figure_8_has_the_papers_logs() {
    for id in ["raft-figure-8d", "raft-figure-8e"] {
        assert_eq!(log_terms(&run_to_stage(id, "(a)")), ["12", "12", "1", "1", "1"]);
        assert_eq!(log_terms(&run_to_stage(id, "(b)")), ["12", "12", "1", "1", "13"]);
        assert_eq!(log_terms(&run_to_stage(id, "(c)")), ["124", "12", "12", "1", "13"]);
    }
    assert_eq!(log_terms(&run_to_stage("raft-figure-8d", "(d)")), ["13"; 5]);
    assert_eq!(log_terms(&run_to_stage("raft-figure-8e", "(e)")), ["124", "124", "124", "1", "13"]);
}

#[test]
fn figure_12_compacts_five_entries() {
    let before = run_to_stage("raft-figure-12", "Before");
    assert_eq!(log_terms(&before)[0], "1112333");
    assert_eq!(commands_of_n1(&before), ["x=3", "y=1", "y=9", "x=2", "x=0", "y=7", "x=5"]);
    let after = run_to_stage("raft-figure-12", "Snapshot");
    assert_eq!(commands_of_n1(&after), ["y=7", "x=5"]);
    let base = after.simulation().state().nodes[&NodeId(1)].base;
    assert_eq!((base.index.0, base.term.0), (5, 3));
}

#[test]
fn runs_use_papers_preset() {
    for run in &PAPER_RUNS {
        let scenario = Scenario::from_toml(run.scenario.toml).expect(run.scenario.id);
        assert!(scenario.settings.matches_paper_preset(scenario.protocol), "{}", run.scenario.id);
    }
}
