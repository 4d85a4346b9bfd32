//! Tests of the protocol debugger, with the real engine.

use quorumscope_core::protocol::RuleOutcome;
use quorumscope_core::record::Command;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::Time;
use quorumscope_figure::{challenges, glossary};
use quorumscope_lab::protocols::ProtocolName;

use super::*;
use crate::document::Document;
use crate::link;
use crate::model::challenge::ChallengeAction;
use crate::model::guide::GuideAction;
use crate::model::pair::{CompareWith, PairAction, Side};
use crate::model::tests::Page;
use crate::model::{Action, Model};
use crate::scenarios::papers::{self, PAPER_RUNS};
use crate::scene::motion::{Micros, Pace};
use crate::source::{Capabilities, Response};

const PREVIOUS_ENTRY_CHECK: &str = "append.previous-entry";

fn consistency_check() -> Rule {
    Rule::named("raft.consistency-check").unwrap()
}

/// Stops where n3, whose log conflicts, is about to reject an `AppendEntries` from n2.
fn at_rejection() -> Page {
    let witness = Document::from(include_str!("../../../../scenarios/witness/consistency-check.toml"));
    let mut page = Page::open();
    page.run(Action::Open { scenario: witness.with_rule(consistency_check(), true).unwrap(), at: Some(Micros::ZERO) });
    page.run(Action::Step(StepAction::RunUntil(PREVIOUS_ENTRY_CHECK)));
    page
}

fn current_step(page: &Page) -> Shared<Step> {
    page.model.player().stepper.step.clone().expect("a step is shown")
}

fn selected_outcome(page: &Page) -> Option<RuleOutcome> {
    page.model.player().stepper.selected().expect("a rule is selected").outcome
}

#[test]
fn breakpoint_stops_before_rejection() {
    let mut page = at_rejection();
    let first = current_step(&page);
    assert_eq!(first.node, NodeId(3));
    assert_eq!(page.model.player().step_moment(), Some(Moment::Before));
    assert_eq!(page.model.player().stepper.selected().unwrap().values, "log[3].term = 1, prevLogTerm = 2");
    assert!(first.rules.iter().any(|row| row.rule.name == "append.store" && row.outcome.is_none()));
    assert_eq!(page.model.player().compared().unwrap().entries.len(), 2);

    page.run(Action::Step(StepAction::Go(Selection::Message(first.sent[0].id, 0))));
    assert_eq!(current_step(&page).node, NodeId(2));
    page.run(Action::Seek(Micros(900_000.0)));
    assert!(page.model.player().compared().is_none());
    page.run(Action::Step(StepAction::RunUntil(PREVIOUS_ENTRY_CHECK)));
    let earlier = page.model.player().stepper.earlier_hit.expect("an earlier rejection is offered");
    page.run(Action::Step(StepAction::Go(Selection::Record(earlier))));
    assert_eq!(current_step(&page).node, first.node);
    assert_eq!(selected_outcome(&page), Some(RuleOutcome::Failed));
}

#[test]
fn previous_reverses_next() {
    let mut page = at_rejection();
    let start = current_step(&page);
    for is_same_node in [false, true] {
        page.run(Action::Step(StepAction::SameNode(is_same_node)));
        page.run(Action::Step(StepAction::Next));
        assert_eq!(current_step(&page).node == start.node, is_same_node);
        page.run(Action::Step(StepAction::Previous));
        assert_eq!(current_step(&page).id, start.id);
    }
}

#[test]
fn replay_waives_check_and_returns() {
    let mut page = at_rejection();
    let original = (page.model.run().scenario.clone(), page.model.run().cursor.place());
    let at = current_step(&page).at;
    page.run(Action::Step(StepAction::Replay));
    assert_eq!(current_step(&page).at, at);
    assert_eq!(selected_outcome(&page), Some(RuleOutcome::Waived));
    assert!(page.model.run().first_violation().is_some());
    page.run(Action::Step(StepAction::Replay));
    assert_eq!((page.model.run().scenario.clone(), page.model.run().cursor.place()), original);
    assert_eq!(selected_outcome(&page), Some(RuleOutcome::Failed));
    assert_eq!(page.model.run().first_violation(), None);
}

#[test]
fn held_or_dropped_message_has_no_verdict() {
    let mut page = at_rejection();
    let message = current_step(&page).input.message.unwrap();
    page.run(Action::Seek(page.model.run().cursor.time - Micros(4_000.0)));
    page.run(Action::Select(Some(Selection::Message(message, 0))));
    assert_eq!(selected_outcome(&page), Some(RuleOutcome::Failed));
    for (command, reason) in [(Command::Hold(message), words::NOT_DELIVERED), (Command::Drop(message), words::LOST)] {
        page.run(Action::Act(command));
        assert_eq!(page.model.player().unhandled_message(), Some(reason));
    }
}

#[test]
fn breakpoint_without_hit_is_bounded() {
    let mut page = Page::open();
    page.run(Action::Open { scenario: "protocol = 'raft'\nnodes = 2\nuntil = '600s'".into(), at: Some(Micros::ZERO) });
    page.run(Action::Step(StepAction::RunUntil("snapshot.term")));
    let cursor = &page.model.run().cursor;
    let stepper = &page.model.player().stepper;
    assert!(stepper.status.contains("does not reject anything"), "{}", stepper.status);
    assert!(page.model.run().has_arrived());
    assert_eq!(cursor.time, Micros::ZERO);
    assert!((10e6..15e6).contains(&cursor.known.0));
}

#[test]
fn breakpoint_waits_for_live_records() {
    let page = at_rejection();
    let mut earlier = page.model.run().cursor.records(u64::MAX);
    let later = earlier.split_off(current_step(&page).position as usize);
    let mut live = Model::new(Capabilities::LIVE, Pace::Smooth);
    live.update(Action::Response(Response::Streamed {
        records: earlier,
        known: current_step(&page).at,
        wire_bytes: 0,
    }));
    live.update(Action::ToEnd);
    live.update(Action::Step(StepAction::RunUntil(PREVIOUS_ENTRY_CHECK)));
    live.update(Action::Act(Command::Heal));
    assert!(live.player().awaits_breakpoint());
    assert!(live.player().playback.following);
    live.update(Action::Response(Response::Streamed { records: later, known: Time(1_000_000), wire_bytes: 0 }));
    assert_eq!(live.player().selection, page.model.player().selection);
    assert!(!live.player().playback.following);
    assert!(live.laboratory.step_switch().is_none());
}

#[test]
fn link_restores_step_and_tab() {
    let mut page = at_rejection();
    page.run(Action::Step(StepAction::Row(0)));
    page.run(Action::Step(StepAction::Tab(Tab::State)));
    let mut other = Page::open();
    other.navigate(&link::make(&page.model, true).unwrap());
    assert!(other.model.preferences.lecture);
    assert_eq!(current_step(&other).id, current_step(&page).id);
    assert_eq!(other.model.player().stepper.row, Some(0));
    assert_eq!(other.model.player().stepper.tab, Tab::State);
}

#[test]
fn comparison_debugs_inspected_side() {
    let mut page = at_rejection();
    page.run(Action::Pair(PairAction::Open(CompareWith::Rule(consistency_check()))));
    for (side, expected) in [(Side::B, RuleOutcome::Waived), (Side::A, RuleOutcome::Failed)] {
        page.run(Action::Pair(PairAction::Inspect(side)));
        page.run(Action::Seek(Micros::ZERO));
        page.run(Action::Step(StepAction::RunUntil(PREVIOUS_ENTRY_CHECK)));
        assert_eq!(selected_outcome(&page), Some(expected));
    }
}

#[test]
fn lessons_and_challenges_hide_their_future() {
    let mut page = Page::open();
    page.navigate("#learn");
    page.run(Action::Sheet(Some(Sheet::Debugger)));
    assert_eq!(page.model.player().sheet, None);

    let (challenge, _) = challenges::link::parse("#challenge=elect-n5").unwrap();
    page.run(Action::Challenge(ChallengeAction::Open(challenge, String::new())));
    page.run(Action::Sheet(Some(Sheet::Debugger)));
    page.run(Action::Step(StepAction::Next));
    assert!(page.model.player().stepper.status.starts_with("There is no further step"));
}

#[test]
fn purposes_use_known_glossary_terms() {
    for protocol in [ProtocolName::Raft, ProtocolName::Pbft] {
        for rule in protocol.paper().unwrap().rules() {
            assert!(glossary::unknown(&rule.why).is_empty(), "{}", rule.name);
            assert!(!rule.title.contains("[["), "{}", rule.name);
        }
    }
}

fn open_paper_run(id: &str) -> Page {
    let mut page = Page::open();
    let scenario = Document::from(papers::by_id(id).unwrap().scenario.toml).prolonged();
    page.run(Action::Open { scenario, at: None });
    page
}

#[test]
fn rule_links_open_at_their_rules() {
    let mut missing = Vec::new();
    for run in &PAPER_RUNS {
        let mut page = Page::open();
        page.run(Action::Open { scenario: run.scenario.toml.into(), at: None });
        let paper = page.model.player().paper().unwrap();
        for rule in paper.rules().filter(|rule| papers::by_rule(paper.protocol, rule) == Some(run)) {
            page.run(Action::Step(StepAction::AllRules("")));
            page.model.player_mut().open_at_rule(&rule.name);
            page.run(Action::Frame(0.0));
            let selected_row = page.model.player().stepper.selected();
            let is_at_rule = selected_row.is_some_and(|row| row.rule.name == rule.name && row.outcome.is_some());
            if !is_at_rule {
                missing.push((run.scenario.id, &rule.name));
            }
        }
    }
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn stage_explains_first_rejection() {
    let mut page = open_paper_run("raft-figure-8d");
    page.run(Action::Guide(GuideAction::Explain(2)));
    assert_eq!(current_step(&page).input.name, "the reply “AppendEntries matched 2”");
    page.run(Action::Step(StepAction::Replay));
    assert_eq!(selected_outcome(&page), Some(RuleOutcome::Waived));
    assert_eq!(page.model.player().stepper.status.as_str(), "");
}

#[test]
fn replay_reports_earlier_divergence() {
    for (id, stage, rule, status) in [
        ("raft-figure-8d", 2, Some("commit.own-term"), words::DIVERGES_EARLIER),
        ("raft-figure-7", 1, None, words::IGNORED_EARLIER),
    ] {
        let mut page = open_paper_run(id);
        page.run(Action::Guide(GuideAction::Explain(stage)));
        if let Some(rule) = rule {
            page.run(Action::Step(StepAction::RunUntil(rule)));
        }
        page.run(Action::Step(StepAction::Replay));
        assert_eq!(page.model.player().stepper.status, status);
    }
}

#[test]
fn stepping_continues_from_moved_cursor() {
    for action in [StepAction::Next, StepAction::Previous] {
        let mut page = open_paper_run("raft-figure-7");
        page.run(Action::Sheet(Some(Sheet::Debugger)));
        page.run(Action::Step(StepAction::Next));
        page.run(Action::Seek(Micros(375_000.0)));
        page.run(Action::Step(action));
        assert!(current_step(&page).at > Time(360_000));
    }
}

#[test]
fn step_marks_the_copy_that_it_handles() {
    let text = "protocol = 'raft'\nnodes = 3\nuntil = '1s'\nnetwork = { latency = ['5ms', '20ms'], duplicate = 0.5 }";
    let mut page = Page::open();
    page.run(Action::Open { scenario: text.into(), at: Some(Micros::ZERO) });
    page.run(Action::Sheet(Some(Sheet::Debugger)));
    let mut duplicates = 0;
    for _ in 0..40 {
        page.run(Action::Step(StepAction::Next));
        if let Some(Selection::Message(id, copy)) = page.model.player().drawn_selection() {
            assert_eq!(page.model.run().cursor.view.messages[&(id, copy)].arrives, Some(current_step(&page).at));
            duplicates += copy;
        }
    }
    assert!(duplicates > 0);
}

#[test]
fn hard_challenge_debugs_message_of_earlier_turn() {
    let mut page = Page::open();
    let (challenge, moves) = challenges::link::parse("#challenge=late-append/ann.n1/run").unwrap();
    page.run(Action::Challenge(ChallengeAction::Open(challenge, moves.to_owned())));
    page.run(Action::Sheet(Some(Sheet::Debugger)));
    page.run(Action::Step(StepAction::Previous));
    page.run(Action::Select(page.model.player().drawn_selection()));
    assert_eq!(page.model.player().step_moment(), Some(Moment::Before));
}
