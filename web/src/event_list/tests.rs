//! Tests of the event list, the time windows and the editor's completion, with the real engine.

use quorumscope_core::record::Command;
use quorumscope_core::types::{NodeId, Time};
use quorumscope_lab::scenario::{Scenario, completions};

use super::index::{ListView, RENDERED_ROWS};
use super::model::EventListAction;
use crate::document::Document;
use crate::model::selection::{Sheet, Views};
use crate::model::tests::Page;
use crate::model::{Action, Effect};
use crate::scenarios;
use crate::scene::motion::Micros;
use crate::source::Request;
use crate::timeline::zoom::{Gesture, ZoomAction};

fn open_scenario(toml: &str) -> Page {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open { scenario: toml.into(), at: None });
    page
}

fn open_built_in(id: &str) -> Page {
    open_scenario(scenarios::by_id(id).expect("a built-in scenario").toml)
}

fn apply_to_list(page: &mut Page, action: EventListAction) -> ListView {
    page.dispatch(Action::Sheet(Some(Sheet::Events)));
    page.dispatch(Action::EventList(action));
    page.model.player().events.list.as_ref().expect("the list is open").view.clone()
}

#[test]
fn selected_event_is_explained_at_its_time() {
    let mut page = Page::with_first_scenario();
    let list = apply_to_list(&mut page, EventListAction::Filter("became leader".into()));
    let [elected] = &list.rows[..] else { panic!("{:?}", list.rows) };
    assert_eq!(list.passed, 0);
    assert_eq!(page.model.run().cursor.view.leader(), None);
    assert_eq!(*page.model.player().events.hits().expect("one hit"), [elected.at]);

    let after = apply_to_list(&mut page, EventListAction::Go(elected.position));
    assert_eq!(after.passed, 1);
    assert_eq!(after.selected, Some(0));
    assert_eq!(page.model.run().cursor.time, Micros::from(elected.at));
    assert_eq!(page.model.run().insight.explanations[0].at, Some(elected.at));
}

#[test]
fn moves_visit_simultaneous_messages() {
    for (scenario, query) in [("leader-lost", "vote request"), ("pbft-normal-case", "prepare")] {
        let mut page = open_built_in(scenario);
        apply_to_list(&mut page, EventListAction::Messages(true));
        let total = apply_to_list(&mut page, EventListAction::Filter(query.into())).total;
        assert!(total > 3, "{scenario}");
        apply_to_list(&mut page, EventListAction::Move(isize::MIN));
        for row in 1..total {
            assert_eq!(apply_to_list(&mut page, EventListAction::Move(1)).selected, Some(row));
        }
        assert_eq!(apply_to_list(&mut page, EventListAction::Move(-1)).selected, Some(total - 2));
    }
}

#[test]
fn long_list_is_complete_and_survives_dropped_records() {
    let mut page = open_scenario("protocol = 'raft'\nnodes = 5\nuntil = '30s'");
    page.seek(Micros(30_000_000.0));
    let mut list = apply_to_list(&mut page, EventListAction::Messages(true));
    assert!(list.unindexed > 0);
    while list.unindexed > 0 {
        list = apply_to_list(&mut page, EventListAction::Index);
    }
    assert_eq!(list.rows[0].at, Time(0));
    assert_eq!(list.rows.len(), RENDERED_ROWS);
    assert_eq!(list.passed, list.total);

    let before = apply_to_list(&mut page, EventListAction::Scroll(list.total / 2));
    page.model.player_mut().run_mut().cursor.drop_oldest(1_000, Micros::ZERO);
    let after = apply_to_list(&mut page, EventListAction::Go(before.rows[0].position));
    assert!(after.is_truncated);
    assert!(!before.is_truncated);
    assert_eq!(*after.rows, *before.rows);
    assert_eq!(after.first + after.removed, before.first);
    assert_eq!(after.selected, Some(after.first));
}

#[test]
fn list_forgets_events_of_undone_edit() {
    let mut page = Page::with_first_scenario();
    apply_to_list(&mut page, EventListAction::Filter("crashed".into()));
    page.dispatch(Action::Execute(Command::Crash(NodeId(2))));
    assert_eq!(apply_to_list(&mut page, EventListAction::Index).rows[0].text, "n2 crashed");
    page.dispatch(Action::Undo);
    let list = apply_to_list(&mut page, EventListAction::Index);
    assert_eq!(list.total, 0);
    assert_eq!(list.rows.len(), 0);
}

#[test]
fn idle_client_lists_one_session_attempt() {
    for protocol in ["raft", "paxos"] {
        let mut page = open_scenario(&format!(
            "protocol = '{protocol}'\nnodes = 7\nprotocol-config.election_timeout = ['10s', '20s']"
        ));
        page.dispatch(Action::Sheet(Some(Sheet::Events)));
        let list = &page.model.player().events.list.as_ref().expect("the list is open").view;
        assert_eq!(list.rows.iter().filter(|row| row.text.contains("c1")).count(), 1, "{:?}", list.rows);
    }
}

#[test]
fn timeline_fits_duel_and_grows_with_cursor() {
    let mut page = open_built_in("paxos-duelling-proposers");
    let fitted = page.model.player().timeline_window();
    let [first, .., last] = page.model.run().cursor.marks.marks[..] else { panic!("the duel has marks") };
    let (_, fitted_end) = fitted;
    let duel_duration = Micros::from(last.at) - Micros::from(first.at);
    assert!(duel_duration > fitted_end / 3.0, "{fitted:?}");
    assert!(Micros::from(last.at) < fitted_end, "{fitted:?}");

    // The timeline grows only once the cursor passes its end, and does not shrink by itself.
    page.dispatch(Action::Seek(fitted_end));
    assert_eq!(page.model.player().timeline_window(), fitted);
    page.dispatch(Action::Seek(Micros(1_000_000.0)));
    page.dispatch(Action::Seek(Micros::ZERO));
    let (_, grown_end) = page.model.player().timeline_window();
    assert!(grown_end >= Micros(1_000_000.0));

    page.dispatch(Action::Zoom(ZoomAction::Fit));
    assert_eq!(page.model.player().timeline_window(), fitted);
}

#[test]
fn zoom_keeps_time_under_pointer() {
    let mut page = open_built_in("leader-lost");
    page.dispatch(Action::Views(Views::Lanes));
    let windows = |page: &Page| [page.model.player().timeline_window(), page.model.run().cursor.window];
    let before = windows(&page);

    // Zoom in tenfold around the point at a quarter of each window.
    let gesture = Gesture::parse("100000 250000 0").expect("three numbers");
    page.dispatch(Action::Zoom(ZoomAction::Timeline(gesture)));
    page.dispatch(Action::Zoom(ZoomAction::Lanes(gesture)));
    for ((from, to), (new_from, new_to)) in before.into_iter().zip(windows(&page)) {
        assert!(((new_to - new_from) * 10.0 - (to - from)).abs() < Micros(1.0));
        assert!(((new_from - from) * 0.75 + (new_to - to) * 0.25).abs() < Micros(1.0));
    }

    // Both windows follow the cursor.
    page.dispatch(Action::Seek(Micros(1_400_000.0)));
    assert!(windows(&page).iter().all(|(from, to)| (*from..*to).contains(&Micros(1_400_000.0))));
}

#[test]
fn extreme_gestures_stay_within_run() {
    let mut page = Page::with_first_scenario();
    for text in ["0 0 0", "1000000 0 -2000000000", "1000000 0 2000000000", "-5 9000000 0", "2000000000 0 0"] {
        page.dispatch(Action::Zoom(ZoomAction::Timeline(Gesture::parse(text).expect("three numbers"))));
        let (from, to) = page.model.player().timeline_window();
        assert!(Micros::ZERO <= from, "{text}");
        assert!(from < to, "{text}");
        assert!(to <= page.model.run().cursor.known_until, "{text}");
    }
}

#[test]
fn completion_depends_on_table_and_protocol() {
    // The caret is at `|`.
    for (protocol, text, offered, omitted) in [
        ("raft", "|", "seed", "crash"),
        ("raft", "[|]", "network", "step"),
        ("raft", "[[|", "step", "seed"),
        ("raft", "network.|", "latency", "seed"),
        ("raft", "open_sessions = |", "true", "seed"),
        ("raft", "[protocol-config]\n|\nbroken =", "heartbeat", "seed"),
        ("pbft", "[node.n1]\n|", "disk", "heartbeat"),
        ("raft", "[rules]\n|", "\"raft.up-to-date-check\"", "seed"),
        ("raft", "[[step]]\n| = 'n1'", "crash", "seed"),
        ("raft", "[[step]]\npartition = [['n1'], [|", "\"n4\"", "\"n5\""),
        ("raft", "[[step]]\npropose = { set = { key = \"é{\", |", "value", "to"),
        ("pbft", "[[step]]\nafter = { sent = | }", "\"prepare\"", "\"heartbeat\""),
    ] {
        let (before, after) = text.split_once('|').expect("a caret");
        let suggestions = completions(&format!("protocol = '{protocol}'\nnodes = 4\n{before}"), after);
        assert!(suggestions.contains(&offered.into()), "{text}: {suggestions:?}");
        assert!(!suggestions.contains(&omitted.into()), "{text}: {suggestions:?}");
    }

    assert!(completions("protocol = ", "").contains(&"\"pbft\"".into()));
    assert!(completions("# ", "").is_empty());
    assert!(completions("about = 'a ", "'").is_empty());
}

#[test]
fn unrelated_key_gets_one_suggestion() {
    let error = Scenario::from_toml("protocol = 'raft'\nnodes = 3\n[[step]]\ncrash_the_node = 1").expect_err("unknown");
    assert!(error.message.contains("the nearest is \"crash\""), "{error}");
    assert!(!error.message.contains("partition"), "{error}");
}

#[test]
fn search_and_end_cover_the_scenario_script() {
    let mut page = Page::empty();
    page.navigate("#scenario=pbft-silent-primary");
    let list = apply_to_list(&mut page, EventListAction::Filter("became primary".into()));
    let view_change = list.rows.first().expect("the view change is listed").at;
    assert_eq!(list.searched_until, Some(Time(6_000_000)));
    assert!(page.model.player().timeline_window().1 > Micros::from(view_change));

    page.dispatch(Action::ToEnd);
    assert_eq!(page.model.run().cursor.view.leader(), Some(NodeId(2)));
}

#[test]
fn built_in_scenarios_open_with_all_their_steps() {
    for built_in in scenarios::all() {
        let scenario = Document::from(built_in.toml);
        let effects = Page::empty().model.update(Action::Open { scenario: scenario.prolonged(), at: None });
        let [Effect::Send(Request::Open { until, .. })] = &effects[..] else { panic!("{}: {effects:?}", built_in.id) };
        assert!(scenario.steps().iter().all(|step| step.at < *until), "{}", built_in.id);
    }
}
