//! Tests of the debugger's view of a step, on recorded runs.

use quorumscope_core::protocol::{Evaluation, Operand, RuleOutcome};
use quorumscope_core::types::LogIndex;
use quorumscope_core::wire::{Frame, RecordBatch};
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_lab::trace::{self, Header};

use super::*;
use crate::view_model::{Standing, VotePhase};

fn new_run(protocol: &str, settings: &str) -> Run {
    let text = format!(
        "protocol = '{protocol}'\nnodes = 4\nuntil = '700ms'\n{settings}\n[[client]]\nid = 'c1'\noperations = 2"
    );
    Run::new(&Scenario::from_toml(&text).unwrap()).unwrap()
}

fn recorded_run(protocol: &str, settings: &str) -> Vec<Record> {
    let mut run = new_run(protocol, settings);
    run.run_to_end();
    run.take_records()
}

fn timeline_and_steps(records: Vec<Record>) -> (Timeline, Vec<Step>) {
    let positions: Vec<usize> =
        (0..records.len()).filter(|position| !records[*position].evaluations.is_empty()).collect();
    let mut timeline = Timeline::new();
    timeline.push(records);
    let steps =
        positions.into_iter().map(|position| Step::starting_at(&mut timeline, position as u64).unwrap()).collect();
    (timeline, steps)
}

fn first_hit<'a>(steps: &'a [Step], rule: &str) -> (&'a Step, &'a RuleRow) {
    let hit_in_step =
        |step: &'a Step| Some((step, step.rules.iter().find(|row| row.rule.name == rule && row.is_hit())?));
    steps.iter().find_map(hit_in_step).expect(rule)
}

fn values_before_and_after<'a>(step: &'a Step, name: &str) -> [&'a str; 2] {
    let variable = step.variables.iter().find(|variable| variable.name == name).expect(name);
    [&variable.before, &variable.after].map(|value| value.as_deref().unwrap_or_default())
}

#[test]
fn vote_shows_state_write_and_reply() {
    let (_, steps) = timeline_and_steps(recorded_run("raft", ""));
    let (step, _) = first_hit(&steps, "vote.grant");
    let candidate = step.input.sender.unwrap();
    assert_eq!(step.input.name, "RequestVote t1");
    assert_eq!(values_before_and_after(step, "votedFor"), ["none", &candidate.to_string()]);
    assert!(step.effects[0].contains("its term and vote"), "{:?}", step.effects);
    let [reply] = &step.sent[..] else { panic!("one reply") };
    assert!(Endpoint::Node(reply.to) == candidate && reply.after_write.is_some());

    let (step, row) = first_hit(&steps, "append.store");
    let stored = ComparedEntries { node: step.node, first: LogIndex(1), last: LogIndex(1), term: None };
    assert_eq!(row.compared.entries, [stored]);
}

#[test]
fn prepared_quorum_names_its_voters() {
    let (_, steps) = timeline_and_steps(recorded_run("pbft", ""));
    let (step, row) = first_hit(&steps, "prepared.quorum");
    assert_eq!(values_before_and_after(step, "s1 prepared"), ["false", "true"]);
    assert_eq!((row.compared.phase, row.compared.sequence), (Some(VotePhase::Prepare), Some(1)));
    assert!(row.compared.voters.iter().any(|voter| Some(Endpoint::Node(*voter)) == step.input.sender));
}

#[test]
fn debugger_counts_and_names_as_the_tally_does() {
    let (mut timeline, steps) = timeline_and_steps(recorded_run("pbft", ""));
    let mut compared_rows = 0;
    for step in &steps {
        for row in step.rules.iter().filter(|row| row.outcome.is_some()) {
            assert!(!row.values.contains("n = "), "a sequence number looks like a node: {}", row.values);
            let view = timeline.view_at(step.after);
            let Some(tally) = view_model::tally(view, step.node, row.compared.topic(), false) else { continue };
            if row.rule.name == "prepare.log" && !matches!(tally.standing, Standing::Waiting(_)) {
                assert!(row.values.contains(&format!("({})", tally.subject)), "{}", row.values);
            }
            if ["prepared.quorum", "committed.quorum"].contains(&row.rule.name.as_str()) {
                let seats = tally.rows.iter().find(|seats| seats.phase == row.compared.phase).expect("a row");
                assert!(row.values.contains(&format!("{} of {}", seats.count(), seats.needed)), "{}", row.values);
                assert!(seats.seats.iter().all(|(voter, seat)| seat.counts() == row.compared.voters.contains(voter)));
                compared_rows += 1;
            }
        }
    }
    assert!(compared_rows > 10, "{compared_rows}");
}

#[test]
fn every_message_leads_to_its_step() {
    for protocol in ["raft", "pbft"] {
        let (timeline, steps) = timeline_and_steps(recorded_run(protocol, ""));
        assert!(steps.iter().any(|step| matches!(step.input.sender, Some(Endpoint::Client(_)))));
        for step in &steps {
            assert_eq!(step.unknown, 0);
            let Some(message) = step.input.message else { continue };
            let end = find::end_of_flight(&timeline, message, 0).unwrap();
            assert_eq!((end, find::step_containing(&timeline, end)), (step.before, Some(step.position)));
        }
    }
}

#[test]
fn evaluations_survive_trace_file_and_wire() {
    let records = recorded_run("pbft", "");
    assert!(records.iter().any(|record| !record.evaluations.is_empty()));

    let text = trace::write(Header::recording("pbft", "run"), &records);
    assert!(trace::read(&text).unwrap().1 == records);

    let frames = RecordBatch::frames(records.clone(), Time(0));
    assert!(matches!(Frame::decode(&frames[0]), Ok(Frame::Records(decoded)) if decoded.records == records));
}

#[test]
fn evaluations_do_not_depend_on_slicing() {
    let settings = "apply_latency = '5ms'";
    let mut run = new_run("raft", settings);
    let mut sliced_records = Vec::new();
    for milliseconds in 0..=700 {
        run.run_until(Time(milliseconds * 1_000));
        sliced_records.append(&mut run.take_records());
    }
    assert!(sliced_records == recorded_run("raft", settings));
}

#[test]
fn foreign_evaluations_are_counted() {
    let evaluation =
        |rule: &'static str, operands| Evaluation { rule: rule.into(), outcome: RuleOutcome::Failed, operands };
    let mut records = recorded_run("raft", "");
    let first_step = records.iter_mut().find(|record| !record.evaluations.is_empty()).unwrap();
    first_step.evaluations = vec![
        evaluation("no.such-rule", Vec::new()),
        evaluation("append.term", Vec::new()),
        evaluation("append.term", vec![Operand::Absent; 9]),
        evaluation("append.previous-entry", vec![Operand::Node(NodeId(99)); 3]),
    ];
    for offset in 0..10 {
        first_step.evaluations.push(evaluation("append.previous-entry", vec![Operand::Number(u64::MAX - offset); 3]));
    }

    let (_, steps) = timeline_and_steps(records);
    assert_eq!(steps[0].unknown, 3, "the first three evaluations match no rule");
    assert_eq!(steps[0].repeated, 3, "8 of the other 11 are listed");
    assert!(steps[0].rules.iter().all(|row| row.rule.name != "append.term"));
}

#[test]
fn long_step_omits_only_repetitions() {
    let mut records = recorded_run("raft", "");
    records.truncate(1);
    records[0].evaluations.clear();
    let step_id = records[0].id;
    let evaluation = |rule: &'static str, outcome| Evaluation { rule: rule.into(), outcome, operands: Vec::new() };
    let repeated_evaluations = vec![evaluation("request.new", RuleOutcome::Passed); 10_000];
    let distinct_evaluations =
        [evaluation("request.new", RuleOutcome::Failed), evaluation("order.assign", RuleOutcome::Passed)];
    for evaluation in repeated_evaluations.into_iter().chain(distinct_evaluations.clone()) {
        quorumscope_core::record::attach_evaluation(&mut records, step_id, evaluation);
    }

    let kept_repetitions = 512;
    assert_eq!(records[0].evaluations[kept_repetitions..], distinct_evaluations);
}
