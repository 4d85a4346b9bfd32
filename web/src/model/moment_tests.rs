//! Checks that the page describes each moment correctly, and reveals nothing that comes later.

use std::collections::VecDeque;

use quorumscope_core::record::Command;
use quorumscope_core::types::NodeId;
use quorumscope_lab::scenario::Scenario;
use quorumscope_view::lanes::Flight;
use quorumscope_view::timeline::MarkKind;

use super::selection::{Selection, Views};
use super::tests::{Page, open_built_in_at};
use super::*;
use crate::event_list::model::EventListAction;
use crate::inspector::model::UnsentReason;
use crate::scenarios;
use crate::source::Response;

/// A page whose source responds only on demand.
struct ManualPage {
    page: Page,
    responses: VecDeque<Response>,
}

impl ManualPage {
    fn open(scenario: &str, at: Micros) -> Self {
        let mut manual_page = Self { page: Page::with_first_scenario(), responses: VecDeque::new() };
        manual_page.request_run(scenario, at);
        manual_page
    }

    fn request_run(&mut self, scenario: &str, at: Micros) {
        for effect in self.page.model.update(Action::Open { scenario: scenario.into(), at: Some(at) }) {
            if let Effect::Send(request) = effect {
                self.page.engine.handle(request, &mut |response| self.responses.push_back(response));
            }
        }
    }

    fn deliver_next_response(&mut self) -> bool {
        let Some(response) = self.responses.pop_front() else { return false };
        self.page.dispatch(Action::Response(response));
        true
    }
}

#[test]
fn requested_run_stays_hidden_until_computed() {
    let built_in = scenarios::by_id("leader-lost").expect("a built-in scenario");
    let mut manual_page = ManualPage::open(built_in.toml, Micros(1_100_000.0));
    assert_eq!(manual_page.page.model.run_name(), scenarios::first().title, "another run is still seen");

    let mut response_count = 0;
    while manual_page.page.model.run().cursor.view.name != built_in.title {
        let computing = manual_page.page.model.player().computing().expect("the run is still being computed");
        assert_eq!(computing.name.as_str(), built_in.title);
        assert_eq!(computing.until, Micros(1_100_000.0));
        assert!(manual_page.deliver_next_response(), "the run never appeared");
        response_count += 1;
    }
    assert!(response_count > 4, "the run needs several responses");
    assert_eq!(manual_page.page.model.player().computing(), None);
    assert_eq!(manual_page.page.model.run().cursor.time, Micros(1_100_000.0));
}

#[test]
fn later_of_two_requested_runs_is_shown() {
    let toml = |id| scenarios::by_id(id).expect("a built-in scenario").toml;
    let mut manual_page = ManualPage::open(toml("leader-lost"), Micros(1_100_000.0));
    manual_page.request_run(toml("lossy"), Micros(700_000.0));
    while manual_page.deliver_next_response() {}
    let model = &manual_page.page.model;
    assert_eq!(model.run().cursor.view.name.as_str(), "Lossy network");
    assert_eq!(model.run().cursor.time, Micros(700_000.0));
    assert_eq!(model.player().computing(), None);
}

#[test]
fn commands_are_ignored_while_computing() {
    let mut manual_page =
        ManualPage::open(scenarios::by_id("leader-lost").expect("a built-in scenario").toml, Micros(1_100_000.0));
    assert!(manual_page.page.model.update(Action::Execute(Command::Crash(NodeId(1)))).is_empty());
}

#[test]
fn undo_to_another_run_resets_ui_state() {
    let mut page = open_built_in_at("wide-area", Micros(6_000_000.0));
    let speed = page.model.player().playback.speed;
    page.dispatch(Action::Select(Some(Selection::Node(NodeId(5)))));
    page.dispatch(Action::EventList(EventListAction::Filter("n5".into())));
    page.dispatch(Action::Note("Who is far away?".into()));
    page.dispatch(Action::Undo);
    let Player { selection, events, note, .. } = page.model.player();
    assert!(selection.is_none());
    assert!(events.filter.is_empty());
    assert!(note.is_empty());
    assert_ne!(page.model.player().playback.speed, speed, "each network has a speed that suits it");
}

#[test]
#[ignore = "slow without optimisation"]
fn opening_past_the_end_clamps_cursor() {
    let toml = scenarios::by_id("leader-lost").expect("a built-in scenario").toml;
    let end = Micros::from(Scenario::from_toml(toml).expect("it is a scenario").until);
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open { scenario: toml.into(), at: Some(end + Micros(1_000_000.0)) });
    assert_eq!(page.model.player().computing(), None);
    assert_eq!(page.model.run().cursor.time, end);
}

#[test]
#[ignore = "slow without optimisation"]
fn expectation_verdict_appears_once_settled() {
    let mut settled_count = 0;
    let mut held_count = 0;
    let mut hidden_count = 0;
    for built_in in scenarios::all() {
        let mut page = open_built_in_at(built_in.id, Micros::ZERO);
        page.seek(Micros(4_500_000.0));
        let expectations = page.model.run().expectations.clone();
        for (index, expectation) in expectations.iter().enumerate() {
            let Some(settled_at) = expectation.settled else { continue };
            let at = Micros::from(settled_at);
            let held = expectation.held;
            settled_count += 1;

            page.dispatch(Action::Seek(at));
            assert_eq!(page.model.run().verdicts()[index], held, "{}", built_in.id);
            if held == Some(true) {
                held_count += 1;
            }

            page.dispatch(Action::Seek(at - Micros(1.0)));
            if at > Micros::ZERO {
                assert_eq!(page.model.run().verdicts()[index], None, "{}: no verdict before {at:?}", built_in.id);
                hidden_count += 1;
            }
        }
    }
    let counts = [settled_count, held_count, hidden_count];
    assert!(counts.iter().all(|count| *count > 20), "{counts:?}");
}

#[test]
fn future_message_is_unsent_and_unexplained() {
    let mut page = open_built_in_at("pbft-silent-primary", Micros(20_000.0));
    page.dispatch(Action::Views(Views::Lanes));
    let flights = page.model.run().cursor.lanes.flights.clone();
    let waits_for_disk = |flight: &&Flight| {
        page.model.run().cursor.view.nodes.values().any(|node| node.waiting.contains_key(&flight.key.0))
    };
    let (waiting_id, waiting_copy) = flights.iter().find(waits_for_disk).expect("one waits for its sender's disk").key;
    let later_flight = flights.last().filter(|flight| flight.departed.0 > 20_000).expect("one leaves later");

    page.dispatch(Action::Select(Some(Selection::Message(waiting_id, waiting_copy))));
    assert_eq!(page.model.run().insight.unsent, Some(UnsentReason::Disk));

    let (later_id, later_copy) = later_flight.key;
    page.dispatch(Action::Select(Some(Selection::Message(later_id, later_copy))));
    assert_eq!(page.model.run().insight.unsent, Some(UnsentReason::Until(later_flight.departed)));
    assert!(page.model.run().insight.explanations.is_empty());
    assert!(page.model.run().insight.chain.is_empty());

    // From its departure on, the message no longer counts as unsent.
    page.dispatch(Action::Seek(Micros::from(later_flight.departed)));
    assert_eq!(page.model.run().insight.unsent, None);
    assert!(page.model.run().cursor.view.messages.contains_key(&later_flight.key));
    page.dispatch(Action::Seek(Micros(1_000_000.0)));
    assert!(page.model.run().insight.unsent.is_none());
    assert!(!page.model.run().cursor.view.messages.contains_key(&later_flight.key));
}

#[test]
fn reopening_same_scenario_adds_no_undo_entry() {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open {
        scenario: crate::share::link::LinkContent::from_built_in(scenarios::first()).scenario,
        at: None,
    });
    assert!(!page.model.player().can_undo());
    page.dispatch(Action::Execute(Command::Crash(NodeId(1))));
    page.dispatch(Action::Open {
        scenario: crate::share::link::LinkContent::from_built_in(scenarios::first()).scenario,
        at: None,
    });
    assert!(page.model.player().can_undo());
    page.dispatch(Action::Undo);
    assert!(page.model.run().scenario.text().contains("crash"), "undo restores the manual crash");
}

#[test]
fn hybrid_fallback_caption_is_not_view_change() {
    let mut page = open_built_in_at("hybrid-under-attack", Micros(2_200_000.0));
    let mut hints = Vec::new();
    while page.model.run().cursor.time < Micros(2_330_000.0) {
        if page.model.run().cursor.view.leader().is_none() {
            hints.push(page.model.run().narration.caption.detail.clone());
        }
        page.dispatch(Action::StepForward);
    }
    assert!(!hints.is_empty(), "the run has a leaderless period");
    assert!(hints.iter().all(|hint| hint.starts_with("Two-round mode has ended and PBFT has not begun")), "{hints:?}");
}

#[test]
fn byzantine_fault_has_distinct_timeline_mark() {
    let mut page = open_built_in_at("hybrid-under-attack", Micros(1_400_000.0));
    page.seek(Micros(1_600_000.0));
    let mark_kinds = |page: &Page| {
        let marks = page.model.run().cursor.marks.marks.iter().filter(|mark| mark.at.0 == 1_500_000);
        marks.map(|mark| mark.kind).collect::<Vec<_>>()
    };
    assert!(mark_kinds(&page).contains(&MarkKind::Byzantine), "{:?}", mark_kinds(&page));
    page.dispatch(Action::Execute(Command::Pause(NodeId(3))));
    let marks = &page.model.run().cursor.marks.marks;
    assert!(marks.iter().any(|mark| mark.node == Some(NodeId(3)) && mark.kind == MarkKind::Fault), "{marks:?}");
}

/// PBFT opens in the round view unless the user has chosen other views.
#[test]
fn pbft_defaults_to_round_view() {
    let mut model = Model::new(Capabilities::SIMULATION, Pace::Smooth);
    let mut views_after_opening = |chosen: Option<Views>, id: &str| {
        let built_in = scenarios::all().find(|built_in| built_in.id == id).expect(id);
        model.player_mut().views = chosen.unwrap_or(model.player().views);
        model.update(Action::Open { scenario: built_in.toml.into(), at: None });
        // Simulate the source's `Opened` response.
        model.player_mut().run_mut().scenario = built_in.toml.into();
        model.player().views
    };
    assert_eq!(views_after_opening(None, "pbft-normal-case"), Views::Round);
    assert_eq!(views_after_opening(None, "leader-lost"), Views::Both);
    assert_eq!(views_after_opening(Some(Views::Log), "pbft-normal-case"), Views::Log);
}

fn open_at_300_ms(id: &str) -> Page {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open { scenario: scenarios::by_id(id).expect(id).toml.into(), at: Some(Micros(300_000.0)) });
    page
}

#[test]
fn single_decree_paxos_timeline_is_leaderless() {
    for (id, leaderless) in [("paxos-single-decree", true), ("paxos-stable-leader", false)] {
        let marks = open_at_300_ms(id).model.run().cursor.marks.clone();
        assert!(marks.marks.iter().any(|mark| mark.kind == MarkKind::Leader), "{id}");
        assert_eq!(marks.leaderless, leaderless, "{id}");
    }
}

#[test]
fn small_window_and_lecture_mode_keep_the_table() {
    for id in ["hotstuff-chain", "log-replication"] {
        let mut model = open_at_300_ms(id).model;
        model.preferences.fits_two_views = false;
        model.update(Action::Lecture(true));
        assert_eq!(model.shown_views(), Views::Both, "{id}");
    }
}
