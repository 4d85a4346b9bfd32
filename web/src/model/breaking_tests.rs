//! Tests of rule switches and the counterexample search, with the real engine and the repository's witnesses.

use std::collections::VecDeque;
use std::path::Path;

use quorumscope_lab::scenario::ProtocolName;

use super::*;
use crate::link;
use crate::model::Action;
use crate::model::pair::{CompareWith, PairAction};
use crate::model::tests::Page;
use crate::source::{Capabilities, Response};
use crate::{sweep, words};

/// The environment of a search. A slice count replaces the clock.
#[derive(Clone, Copy)]
struct World {
    /// The number of slices after which each timer fires.
    slices: usize,
    fetch: fn(&str) -> Option<String>,
}

const HURRIED: World = World { slices: 1, fetch: from_disk };
const PATIENT: World = World { slices: 6, fetch: from_disk };

fn from_disk(address: &str) -> Option<String> {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/scenarios").join(address)).ok()
}

/// Opens the laboratory with a `#without=` link, as the documentation does.
fn without(rule: Rule) -> Page {
    let opened = link::open(&format!("#without={}", rule.name())).expect("a link").expect("it opens");
    let mut page = Page::open();
    page.run(Action::Open { scenario: opened.scenario, at: None });
    assert_eq!(page.model.scenario.off(), [rule]);
    page
}

/// Applies an action and all its effects. Returns the search's status messages.
fn run(page: &mut Page, action: SearchAction, world: World) -> Vec<String> {
    let (mut actions, mut timers) = (VecDeque::from([Action::Break(action)]), VecDeque::new());
    let (mut slices, mut told) = (0, Vec::new());
    while let Some(action) = actions.pop_front() {
        for effect in page.model.update(action) {
            match effect {
                Effect::Break(number, SearchTask::Wake(ms)) => timers.push_back(SearchAction::Elapsed(number, ms)),
                Effect::Break(number, SearchTask::Fetch(address)) => {
                    actions.push_back(Action::Break(SearchAction::Fetched(number, (world.fetch)(&address))));
                }
                Effect::Send(request) => {
                    slices += 1;
                    if slices % world.slices == 0 {
                        actions.extend(timers.pop_front().map(Action::Break));
                    }
                    page.engine.handle(request, &mut |response| actions.push_back(Action::Response(response)));
                }
                _ => {}
            }
        }
        told.extend(page.model.active_search().map(words::rules::search));
    }
    told
}

/// Checks that the page plays a pinned run and that the violation occurs at the pinned time.
fn plays_its_pin(page: &mut Page, rule: Rule) -> PinnedViolation {
    let name = rule.name();
    let pin = page.model.pin().unwrap_or_else(|| panic!("{name}: {:?}", page.model.active_search())).clone();
    let at = pin.found.at.0 as f64;
    assert!(page.model.playing && page.model.cursor.time < at, "{name} plays towards its violation");
    assert!(page.model.scenario.off().contains(&rule), "{name}");
    assert!(rule.kind() == RuleKind::Liveness || pin.found.property != property::LIVENESS, "{name}");
    assert!(!words::rules::happens(&pin.found).contains("a simulator check"), "{name}: {pin:?}");
    page.run(Action::Break(SearchAction::Jump));
    assert_eq!(page.model.cursor.time, at, "{name}");
    assert_eq!(page.model.verdicts(), [Some(true)], "{name}: {:?}", *page.model.expectations);
    pin
}

#[test]
fn every_witness_plays_with_its_violation_pinned() {
    for rule in Rule::ALL {
        let file =
            format!("witness/{}.toml", rule.name().replace("raft.", "").replace("session.", "").replace('.', "-"));
        assert_eq!(witness_address(rule), from_disk(&file).map(|_| file));
    }
    for rule in Rule::ALL.into_iter().filter(|rule| witness_address(*rule).is_some()).step_by(sweep::stride()) {
        let mut page = without(rule);
        run(&mut page, SearchAction::Witness(rule), PATIENT);
        assert_eq!(plays_its_pin(&mut page, rule).origin, PinOrigin::Witness { runs: 0 });
    }
}

#[test]
fn search_finds_counterexample_or_reports_no_witness() {
    for rule in Rule::ALL.into_iter().step_by(if sweep::is_whole() { 1 } else { 59 }) {
        let mut page = without(rule);
        let told = run(&mut page, SearchAction::Find, HURRIED);
        if page.model.pin().is_none() && witness_address(rule).is_none() {
            assert!(told.last().is_some_and(|told| told.contains("No witness exists")), "{told:?}");
            continue;
        }
        let pin = plays_its_pin(&mut page, rule);
        let is_witness = matches!(pin.origin, PinOrigin::Witness { .. });
        assert_eq!(words::rules::origin(&pin).contains("witness"), is_witness, "{}", rule.name());
    }
}

#[test]
fn search_reports_progress_and_pauses_at_violation() {
    let mut page = without(Rule::UpToDateCheck);
    let before = page.model.scenario.clone();
    let told = run(&mut page, SearchAction::Find, World { slices: 2, ..PATIENT });
    assert!(told[0].starts_with("Trying") && told.last().is_some_and(|last| last.contains("Shrinking")), "{told:?}");
    let pin = page.model.pin().expect("a run").clone();
    assert!(matches!(pin.origin, PinOrigin::Search { from, .. } if pin.scenario.steps().len() < from), "{pin:?}");
    let detail = words::rules::detail(&pin.found, ProtocolName::Raft);
    assert!(detail.contains(" leads term ") && detail.contains("(term "), "{detail}");
    for _ in 0..200 {
        page.run(Action::Frame(100.0));
    }
    assert_eq!((page.model.playing, page.model.cursor.time), (false, pin.found.at.0 as f64));
    assert!(page.model.cursor.view.violations.iter().any(|found| found.property == property::LEADER_COMPLETENESS));

    page.run(Action::Break(SearchAction::Switch(Rule::UpToDateCheck, true)));
    assert!(page.model.pin().is_none() && page.model.cursor.view.violations.is_empty());
    assert!(page.model.expectations.is_empty(), "it no longer expects the violation");
    page.run(Action::Undo);
    assert_eq!(page.model.pin(), Some(&pin));
    page.run(Action::Undo);
    assert_eq!(page.model.scenario, before);
}

/// Toggling a rule is an edit that keeps the cursor time and appears in share links.
#[test]
fn rule_toggle_is_undoable_and_shareable() {
    let mut page = Page::open();
    page.seek(400_000.0);
    page.run(Action::Break(SearchAction::Switch(Rule::MajorityQuorum, false)));
    page.run(Action::Break(SearchAction::Switch(Rule::UpToDateCheck, false)));
    page.run(Action::Break(SearchAction::Switch(Rule::UpToDateCheck, false)));
    page.run(Action::Break(SearchAction::Switch(Rule::PbftQuorum, false)));
    assert_eq!(page.model.cursor.time, 400_000.0);
    let link = link::open(&link::make(&page.model, false).expect("a link")).expect("a link").expect("it opens");
    assert_eq!(link.scenario.off(), [Rule::UpToDateCheck, Rule::MajorityQuorum]);
    page.run(Action::Undo);
    assert_eq!(page.model.scenario.off(), [Rule::MajorityQuorum]);
    page.run(Action::Redo);
    assert_eq!(page.model.scenario, link.scenario);
}

/// A witness can be compared with the run that has its rule enabled, and toggling a rule ends the comparison.
#[test]
fn rule_toggle_ends_witness_comparison() {
    let mut page = without(Rule::UpToDateCheck);
    run(&mut page, SearchAction::Witness(Rule::UpToDateCheck), PATIENT);
    page.run(Action::Break(SearchAction::Jump));
    page.run(Action::Pair(PairAction::Open(CompareWith::Rule(Rule::UpToDateCheck))));
    let broken = page.model.both().expect("a pair").map(|run| !run.cursor.view.violations.is_empty());
    assert_eq!(broken, [false, true]);
    page.run(Action::Break(SearchAction::Switch(Rule::UpToDateCheck, true)));
    assert!(page.model.pair.is_none() && page.model.scenario.off().is_empty());
    assert!(page.model.goal.is_none() && page.model.cursor.view.violations.is_empty());
}

#[test]
fn search_stops_on_cancel_or_rule_change() {
    for end in
        [Action::Break(SearchAction::Cancel), Action::Undo, Action::Break(SearchAction::Switch(Rule::VoteLease, true))]
    {
        let mut page = without(Rule::VoteLease);
        page.model.update(Action::Break(SearchAction::Find));
        let slice =
            Action::Response(Response::Hunted(1, SearchReply { runs: 3, from: 0, progress: SearchProgress::Trying }));
        assert_eq!(page.model.update(slice.clone()), [Effect::Send(Request::Hunt(1, SearchRequest::More))]);
        page.run(end);
        assert_eq!((page.model.update(slice), page.model.active_search()), (Vec::new(), None));
    }
}

#[test]
fn search_with_all_rules_reports_no_violation() {
    let mut page = Page::open();
    let told = run(&mut page, SearchAction::Find, HURRIED);
    assert!(
        told.last().is_some_and(|last| last.contains("found no violation") && last.contains("prove nothing")),
        "{told:?}"
    );
    assert!(page.model.pin().is_none());
}

#[test]
fn failed_witness_fetch_keeps_current_run() {
    let fetches: [fn(&str) -> Option<String>; 2] = [|_| None, |_| Some("<!doctype html>".into())];
    for fetch in fetches {
        let mut page = without(Rule::LeaseFromSend);
        let before = page.model.scenario.clone();
        let told = run(&mut page, SearchAction::Witness(Rule::LeaseFromSend), World { fetch, ..HURRIED });
        assert!(told.last().is_some_and(|last| last.contains("could not be loaded")), "{told:?}");
        assert_eq!(page.model.scenario, before);
    }
}

#[test]
fn live_and_recorded_runs_ignore_rule_switches() {
    for (offers, file) in [(Capabilities::LIVE, None), (Capabilities::RECORDED, Some("run.qs-trace".to_owned()))] {
        let mut page = Page::open();
        (page.model.offers, page.model.file) = (offers, file);
        for action in [SearchAction::Switch(Rule::MajorityQuorum, false), SearchAction::Find] {
            assert_eq!(page.model.update(Action::Break(action)), []);
        }
    }
}

#[test]
fn rule_link_selects_protocol_and_rejects_unknown_rule() {
    assert_eq!(without(Rule::PaxosPersistPromise).model.cursor.view.protocol_name(), ProtocolName::Paxos);
    let refused = link::open("#without=raft.nothing").expect("a link").expect_err("there is no such rule");
    assert!(refused.contains("Unknown rule “raft.nothing”"), "{refused}");
    for (reason, told) in [("no rule", "No rule. Go."), ("No rule.", "No rule. Go."), ("this one?", "This one? Go.")] {
        assert_eq!(words::notice::and(reason, "Go."), told);
    }
}

#[test]
fn shared_counterexample_pauses_at_violation() {
    let mut page = without(Rule::OneVotePerTerm);
    run(&mut page, SearchAction::Witness(Rule::OneVotePerTerm), PATIENT);
    let found = page.model.pin().expect("a run").found.clone();
    let link = link::open(&link::make(&page.model, false).expect("a link")).expect("a link").expect("it opens");

    let mut page = Page::open();
    page.run(Action::Return { scenario: link.scenario, place: link.cursor.expect("a place") });
    page.run(Action::TogglePlay);
    for _ in 0..200 {
        page.run(Action::Frame(100.0));
    }
    let pin = page.model.pin().expect("a pin");
    assert_eq!((pin.origin, &pin.found.detail, pin.found.node), (PinOrigin::Expected, &found.detail, found.node));
    assert_eq!((page.model.playing, page.model.cursor.time), (false, found.at.0 as f64));
}

#[test]
fn shared_counterexample_pins_unrecorded_violation() {
    for (name, broken) in
        [("raft.read-index-confirms-leadership", property::LINEARIZABILITY), ("raft.check-quorum", property::LIVENESS)]
    {
        let rule = Rule::named(name).expect("a rule");
        let mut page = without(rule);
        run(&mut page, SearchAction::Witness(rule), PATIENT);
        let (scenario, at) = page.model.pin().map(|pin| (pin.scenario.clone(), pin.found.at)).expect("a run");

        let mut page = Page::open();
        page.run(Action::Return { scenario, place: CursorPosition { time: at.0 as f64 - 1_000.0, position: None } });
        assert_eq!(page.model.pin(), None, "{name}");
        page.run(Action::TogglePlay);
        for _ in 0..20 {
            page.run(Action::Frame(100.0));
        }
        let found = &page.model.pin().expect(name).found;
        assert_eq!((found.property.as_str(), found.at), (broken, at));
        assert_eq!(words::rules::detail(found, ProtocolName::Raft), "");
        assert_eq!((page.model.playing, page.model.cursor.time), (false, at.0 as f64), "{name}");
    }
}
