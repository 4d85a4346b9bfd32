//! Tests of the protocol debugger, with the real engine.

use quorumscope_core::protocol::RuleOutcome;
use quorumscope_core::record::Command;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::NodeId;
use quorumscope_core::types::Time;
use quorumscope_figure::{challenges, glossary};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_view::ProtocolExt as _;
use quorumscope_view::step::Step;

use super::model::{Moment, StepAction, Tab};
use super::text;
use crate::challenge::model::ChallengeAction;
use crate::compare::model::{CompareWith, PairAction, Side};
use crate::document::Document;
use crate::model::selection::{Selection, Sheet};
use crate::model::tests::Page;
use crate::model::{Action, Model};
use crate::paper_figures::model::GuideAction;
use crate::scenarios::papers::{self, PAPER_RUNS};
use crate::scene::motion::{Micros, Pace};
use crate::share::link;
use crate::shared::Shared;
use crate::source::{Capabilities, Response};

const PREVIOUS_ENTRY_CHECK: &str = "append.previous-entry";

fn consistency_check_rule() -> Rule {
    Rule::named("raft.consistency-check").unwrap()
}

/// Stops where n3, whose log conflicts, is about to reject an `AppendEntries` from n2.
fn open_at_rejection() -> Page {
    let witness = Document::from(include_str!("../../../scenarios/witness/consistency-check.toml"));
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open {
        scenario: witness.with_rule(consistency_check_rule(), true).unwrap(),
        at: Some(Micros::ZERO),
    });
    page.dispatch(Action::Step(StepAction::RunUntil(PREVIOUS_ENTRY_CHECK)));
    page
}

fn current_step(page: &Page) -> Shared<Step> {
    page.model.player().debugger.step.clone().expect("a step is shown")
}

fn selected_outcome(page: &Page) -> Option<RuleOutcome> {
    page.model.player().debugger.selected_row().expect("a rule is selected").outcome
}

#[test]
fn breakpoint_stops_before_rejection() {
    let mut page = open_at_rejection();
    let rejecting_step = current_step(&page);
    assert_eq!(rejecting_step.node, NodeId(3));
    assert_eq!(page.model.player().step_moment(), Some(Moment::Before));
    assert_eq!(page.model.player().debugger.selected_row().unwrap().values, "log[3].term = 1, prevLogTerm = 2");
    assert!(rejecting_step.rules.iter().any(|row| row.rule.name == "append.store" && row.outcome.is_none()));
    assert_eq!(page.model.player().compared().unwrap().entries.len(), 2);

    page.dispatch(Action::Step(StepAction::Go(Selection::Message(rejecting_step.sent[0].id, 0))));
    assert_eq!(current_step(&page).node, NodeId(2));

    // Without a later hit, the debugger offers the earlier one.
    page.dispatch(Action::Seek(Micros(900_000.0)));
    assert!(page.model.player().compared().is_none());
    page.dispatch(Action::Step(StepAction::RunUntil(PREVIOUS_ENTRY_CHECK)));
    let earlier_hit = page.model.player().debugger.earlier_hit.expect("an earlier rejection is offered");
    page.dispatch(Action::Step(StepAction::Go(Selection::Record(earlier_hit))));
    assert_eq!(current_step(&page).node, rejecting_step.node);
    assert_eq!(selected_outcome(&page), Some(RuleOutcome::Failed));
}

#[test]
fn previous_reverses_next() {
    let mut page = open_at_rejection();
    let start = current_step(&page);
    for is_same_node in [false, true] {
        page.dispatch(Action::Step(StepAction::SameNode(is_same_node)));
        page.dispatch(Action::Step(StepAction::Next));
        assert_eq!(current_step(&page).node == start.node, is_same_node);
        page.dispatch(Action::Step(StepAction::Previous));
        assert_eq!(current_step(&page).id, start.id);
    }
}

#[test]
fn replay_waives_check_and_returns() {
    let mut page = open_at_rejection();
    let original = (page.model.run().scenario.clone(), page.model.run().cursor.location());
    let at = current_step(&page).at;
    page.dispatch(Action::Step(StepAction::Replay));
    assert_eq!(current_step(&page).at, at);
    assert_eq!(selected_outcome(&page), Some(RuleOutcome::Waived));
    assert!(page.model.run().first_violation().is_some());
    page.dispatch(Action::Step(StepAction::Replay));
    assert_eq!((page.model.run().scenario.clone(), page.model.run().cursor.location()), original);
    assert_eq!(selected_outcome(&page), Some(RuleOutcome::Failed));
    assert_eq!(page.model.run().first_violation(), None);
}

#[test]
fn held_or_dropped_message_has_no_verdict() {
    let mut page = open_at_rejection();
    let message = current_step(&page).input.message.unwrap();
    page.dispatch(Action::Seek(page.model.run().cursor.time - Micros(4_000.0)));
    page.dispatch(Action::Select(Some(Selection::Message(message, 0))));
    assert_eq!(selected_outcome(&page), Some(RuleOutcome::Failed));
    for (command, reason) in [(Command::Hold(message), text::NOT_DELIVERED), (Command::Drop(message), text::LOST)] {
        page.dispatch(Action::Execute(command));
        assert_eq!(page.model.player().unhandled_message(), Some(reason));
    }
}

#[test]
fn breakpoint_without_hit_is_bounded() {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open {
        scenario: "protocol = 'raft'\nnodes = 2\nuntil = '600s'".into(),
        at: Some(Micros::ZERO),
    });
    page.dispatch(Action::Step(StepAction::RunUntil("snapshot.term")));
    let cursor = &page.model.run().cursor;
    let debugger = &page.model.player().debugger;
    assert!(debugger.status.contains("does not reject anything"), "{}", debugger.status);
    assert!(page.model.run().has_reached_seek_target());
    assert_eq!(cursor.time, Micros::ZERO);
    assert!((10e6..15e6).contains(&cursor.known_until.0));
}

#[test]
fn breakpoint_waits_for_live_records() {
    let page = open_at_rejection();
    let mut earlier_records = page.model.run().cursor.records();
    let later_records = earlier_records.split_off(current_step(&page).position as usize);

    let mut live = Model::new(Capabilities::LIVE, Pace::Smooth);
    live.update(Action::Response(Response::Streamed {
        records: earlier_records.into(),
        known_until: current_step(&page).at,
        sizes: Default::default(),
    }));
    live.update(Action::ToEnd);
    live.update(Action::Step(StepAction::RunUntil(PREVIOUS_ENTRY_CHECK)));
    live.update(Action::Execute(Command::Heal));
    assert!(live.player().awaits_breakpoint());
    assert!(live.player().playback.following);

    live.update(Action::Response(Response::Streamed {
        records: later_records.into(),
        known_until: Time(1_000_000),
        sizes: Default::default(),
    }));
    assert_eq!(live.player().selection, page.model.player().selection);
    assert!(!live.player().playback.following);
    assert!(live.laboratory.step_switch().is_none());
}

#[test]
fn link_restores_step_and_tab() {
    let mut page = open_at_rejection();
    page.dispatch(Action::Step(StepAction::Row(0)));
    page.dispatch(Action::Step(StepAction::Tab(Tab::State)));
    let mut restored = Page::with_first_scenario();
    restored.navigate(&link::make_fragment(&page.model, true).unwrap());
    assert!(restored.model.preferences.lecture);
    assert_eq!(current_step(&restored).id, current_step(&page).id);
    assert_eq!(restored.model.player().debugger.row, Some(0));
    assert_eq!(restored.model.player().debugger.tab, Tab::State);
}

#[test]
fn comparison_debugs_inspected_side() {
    let mut page = open_at_rejection();
    page.dispatch(Action::Pair(PairAction::Open(CompareWith::Rule(consistency_check_rule()))));
    for (side, expected) in [(Side::B, RuleOutcome::Waived), (Side::A, RuleOutcome::Failed)] {
        page.dispatch(Action::Pair(PairAction::Inspect(side)));
        page.dispatch(Action::Seek(Micros::ZERO));
        page.dispatch(Action::Step(StepAction::RunUntil(PREVIOUS_ENTRY_CHECK)));
        assert_eq!(selected_outcome(&page), Some(expected));
    }
}

#[test]
fn lessons_and_challenges_hide_their_future() {
    let mut page = Page::with_first_scenario();
    page.navigate("#learn");
    page.dispatch(Action::Sheet(Some(Sheet::Debugger)));
    assert_eq!(page.model.player().sheet, None);

    let (challenge, _) = challenges::link::parse("#challenge=elect-n5").unwrap();
    page.dispatch(Action::Challenge(ChallengeAction::Open(challenge, String::new())));
    page.dispatch(Action::Sheet(Some(Sheet::Debugger)));
    page.dispatch(Action::Step(StepAction::Next));
    assert!(page.model.player().debugger.status.starts_with("There is no further step"));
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
    let mut page = Page::with_first_scenario();
    let scenario = Document::from(papers::by_id(id).unwrap().scenario.toml).prolonged();
    page.dispatch(Action::Open { scenario, at: None });
    page
}

#[test]
fn rule_links_open_at_their_rules() {
    let mut missing = Vec::new();
    for run in &PAPER_RUNS {
        let mut page = Page::with_first_scenario();
        page.dispatch(Action::Open { scenario: run.scenario.toml.into(), at: None });
        let paper = page.model.player().paper().unwrap();
        for rule in paper.rules().filter(|rule| papers::by_rule(paper.protocol, rule) == Some(run)) {
            page.dispatch(Action::Step(StepAction::AllRules("")));
            page.model.player_mut().open_at_rule(&rule.name);
            page.dispatch(Action::Frame(0.0));
            let selected_row = page.model.player().debugger.selected_row();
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
    page.dispatch(Action::Guide(GuideAction::Explain(2)));
    assert_eq!(current_step(&page).input.name, "the reply “AppendEntries matched 2”");
    page.dispatch(Action::Step(StepAction::Replay));
    assert_eq!(selected_outcome(&page), Some(RuleOutcome::Waived));
    assert_eq!(page.model.player().debugger.status.as_str(), "");
}

#[test]
fn replay_reports_earlier_divergence() {
    for (id, stage, rule, status) in [
        ("raft-figure-8d", 2, Some("commit.own-term"), text::DIVERGES_EARLIER),
        ("raft-figure-7", 1, None, text::IGNORED_EARLIER),
    ] {
        let mut page = open_paper_run(id);
        page.dispatch(Action::Guide(GuideAction::Explain(stage)));
        if let Some(rule) = rule {
            page.dispatch(Action::Step(StepAction::RunUntil(rule)));
        }
        page.dispatch(Action::Step(StepAction::Replay));
        assert_eq!(page.model.player().debugger.status, status);
    }
}

#[test]
fn stepping_continues_from_moved_cursor() {
    for action in [StepAction::Next, StepAction::Previous] {
        let mut page = open_paper_run("raft-figure-7");
        page.dispatch(Action::Sheet(Some(Sheet::Debugger)));
        page.dispatch(Action::Step(StepAction::Next));
        page.dispatch(Action::Seek(Micros(375_000.0)));
        page.dispatch(Action::Step(action));
        assert!(current_step(&page).at > Time(360_000));
    }
}

#[test]
fn step_marks_the_copy_that_it_handles() {
    let text = "protocol = 'raft'\nnodes = 3\nuntil = '1s'\nnetwork = { latency = ['5ms', '20ms'], duplicate = 0.5 }";
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open { scenario: text.into(), at: Some(Micros::ZERO) });
    page.dispatch(Action::Sheet(Some(Sheet::Debugger)));
    let mut duplicates = 0;
    for _ in 0..40 {
        page.dispatch(Action::Step(StepAction::Next));
        if let Some(Selection::Message(id, copy)) = page.model.player().drawn_selection() {
            assert_eq!(page.model.run().cursor.view.messages[&(id, copy)].arrives, Some(current_step(&page).at));
            duplicates += copy;
        }
    }
    assert!(duplicates > 0);
}

#[test]
fn hard_challenge_debugs_message_of_earlier_turn() {
    let mut page = Page::with_first_scenario();
    let (challenge, moves) = challenges::link::parse("#challenge=late-append/ann.n1/run").unwrap();
    page.dispatch(Action::Challenge(ChallengeAction::Open(challenge, moves.to_owned())));
    page.dispatch(Action::Sheet(Some(Sheet::Debugger)));
    page.dispatch(Action::Step(StepAction::Previous));
    page.dispatch(Action::Select(page.model.player().drawn_selection()));
    assert_eq!(page.model.player().step_moment(), Some(Moment::Before));
}
