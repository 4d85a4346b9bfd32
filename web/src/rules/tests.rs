//! Tests of rule switches and the counterexample search, with the real engine and the repository's witnesses.

use std::collections::VecDeque;
use std::path::Path;

use quorumscope_core::rules::{Rule, RuleKind};
use quorumscope_lab::check::property;
use quorumscope_lab::scenario::{ProtocolName, Run};
use quorumscope_view::{View, view_model};

use super::captions::{CaptionKind, MAX_CAPTIONS};
use super::model::{PinOrigin, PinnedViolation, SearchAction, SearchTask};
use super::search::{MAIN_SAFETY_RULES, SearchProgress, SearchReply, SearchRequest, witness_url};
use super::text;
use crate::compare::model::{CompareWith, PairAction};
use crate::editor::model::EditAction;
use crate::editor::model::sliders::Setting;
use crate::model::tests::Page;
use crate::model::{Action, Effect, Origin};
use crate::scene::motion::Micros;
use crate::share::link;
use crate::source::{Capabilities, Request, Response};
use crate::{notice, sweep};

/// The environment of a search. A slice count replaces the clock.
#[derive(Clone, Copy)]
struct SearchEnvironment {
    /// The number of slices after which each timer fires.
    slices_per_timer: usize,
    fetch: fn(&str) -> Option<String>,
}

const FAST_TIMERS: SearchEnvironment = SearchEnvironment { slices_per_timer: 1, fetch: read_witness_file };
const SLOW_TIMERS: SearchEnvironment = SearchEnvironment { slices_per_timer: 6, fetch: read_witness_file };

fn read_witness_file(url: &str) -> Option<String> {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios").join(url)).ok()
}

/// Opens the laboratory with a `#without=` link, as the documentation does.
fn open_with_rule_off(rule: Rule) -> Page {
    let opened = link::linked_run(&format!("#without={}", rule.name())).expect("it opens");
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open { scenario: opened.scenario, at: None });
    assert_eq!(page.model.run().scenario.disabled_rules(), [rule]);
    page
}

/// Applies an action and all its effects. Returns the search's status messages.
fn run_search(page: &mut Page, action: SearchAction, environment: SearchEnvironment) -> Vec<String> {
    let mut actions = VecDeque::from([Action::Search(action)]);
    let mut timers = VecDeque::new();
    let mut slices = 0;
    let mut messages = Vec::new();
    while let Some(action) = actions.pop_front() {
        for effect in page.model.update(action) {
            match effect {
                Effect::Search(number, SearchTask::Wake(ms)) => timers.push_back(SearchAction::Elapsed(number, ms)),
                Effect::Search(number, SearchTask::Fetch(url)) => {
                    actions.push_back(Action::Search(SearchAction::Fetched(number, (environment.fetch)(&url))));
                }
                Effect::Send(request) => {
                    slices += 1;
                    if slices % environment.slices_per_timer == 0
                        && let Some(timer) = timers.pop_front()
                    {
                        actions.push_back(Action::Search(timer));
                    }
                    page.engine.handle(request, &mut |response| actions.push_back(Action::Response(response)));
                }
                _ => {}
            }
        }
        if let Some(search) = page.model.laboratory.active_search() {
            messages.push(text::search_status(search));
        }
    }
    messages
}

fn go_to_violation(page: &mut Page) {
    let captions = &page.model.laboratory.pin().expect("a pin").counterexample.captions;
    let index = captions.iter().position(|caption| caption.kind == CaptionKind::Violation).expect("a violation");
    page.dispatch(Action::Search(SearchAction::Caption(index)));
}

/// Plays until the page pauses, for at most a minute. Returns the cursor's time after each frame of 100 ms.
fn play_until_paused(page: &mut Page) -> Vec<Micros> {
    let mut times = Vec::new();
    while page.model.player().playback.playing {
        assert!(times.len() < 900, "it still plays after 90 s");
        page.dispatch(Action::Frame(100.0));
        times.push(page.model.run().cursor.time);
    }
    times
}

fn caption_times(pin: &PinnedViolation) -> Vec<Micros> {
    pin.counterexample.captions.iter().map(|caption| Micros::from(caption.at)).collect()
}

/// Checks that the page plays a pinned run and that the violation occurs at the pinned time.
fn assert_plays_pinned_violation(page: &mut Page, rule: Rule) -> PinnedViolation {
    let name = rule.name();
    let Some(pin) = page.model.laboratory.pin().cloned() else {
        panic!("{name}: {:?}", page.model.laboratory.active_search())
    };
    let at = Micros::from(pin.counterexample.at);
    assert!(page.model.player().playback.playing, "{name} plays towards its violation");
    assert!(page.model.run().cursor.time < at, "{name} plays towards its violation");
    assert!(page.model.run().scenario.disabled_rules().contains(&rule), "{name}");
    assert!(rule.kind() == RuleKind::Liveness || pin.counterexample.property != property::LIVENESS, "{name}");
    assert!(!text::violation_summary(&pin.counterexample).contains("a simulator check"), "{name}: {pin:?}");
    assert!(pin.counterexample.captions.len() <= MAX_CAPTIONS, "{name}: {pin:?}");
    assert!(caption_times(&pin).is_sorted(), "{name}: {pin:?}");

    go_to_violation(page);
    assert_eq!(page.model.run().cursor.time, at, "{name}");
    assert_eq!(page.model.run().verdicts(), [Some(true)], "{name}: {:?}", *page.model.run().expectations);
    pin
}

/// The counterexample that "Find a counterexample" shows for each of the ten main safety rules has at most five nodes
/// and three client requests, and ends with two different values at one index.
#[test]
fn main_rules_show_small_counterexamples() {
    for rule in MAIN_SAFETY_RULES {
        let name = rule.name();
        assert_eq!(rule.kind(), RuleKind::Safety, "{name}");
        let mut page = open_with_rule_off(rule);
        run_search(&mut page, SearchAction::Find, FAST_TIMERS);
        let pin = assert_plays_pinned_violation(&mut page, rule);
        assert!(text::origin_description(&pin).contains("hand-written"), "{name}");
        for kind in [CaptionKind::Rule, CaptionKind::Violation, CaptionKind::Client] {
            assert_eq!(
                pin.counterexample.captions.iter().filter(|caption| caption.kind == kind).count(),
                1,
                "{name}: {kind:?}"
            );
        }

        // At the last caption, the picture shows two different values at one index.
        page.dispatch(Action::Search(SearchAction::Caption(pin.counterexample.captions.len() - 1)));
        let conflict = view_model::first_conflict(&page.model.run().cursor.view).expect(name);
        assert!(conflict.sides.len() > 1, "{name}: {conflict:?}");
        assert!(conflict.sides[0].label != conflict.sides[1].label, "{name}: {conflict:?}");
        let texts = String::from_iter(pin.counterexample.captions.iter().map(|caption| caption.text.as_str()));
        assert!(texts.contains("x=1"), "{name}: {texts}");
        assert!(texts.contains("x=2"), "{name}: {texts}");

        // Count well past the last caption, because the user can play on.
        let mut full_run = Run::new(pin.scenario.parsed().expect("a scenario")).expect("it can run");
        full_run.run_until(quorumscope_core::types::Time(3_000_000));
        let view = View::of(full_run.simulation());
        let requests: usize = view.clients.values().map(|client| client.operations.len()).sum();
        assert!(view.nodes.len() <= 5, "{name}: {} nodes, {requests} requests", view.nodes.len());
        assert!(requests <= 3, "{name}: {} nodes, {requests} requests", view.nodes.len());
    }
}

/// The rules of the Raft and PBFT papers.
fn rules_of_papers() -> Vec<Rule> {
    let is_in_paper = |rule: &Rule| {
        let citation = rule.description().citation;
        citation.starts_with("Raft ") || citation.starts_with("PBFT ")
    };
    ProtocolName::switchable_rules().filter(is_in_paper).collect()
}

/// Each counterexample is a small hand-written run, whose captions name the step that the rule would have stopped.
#[test]
fn rules_of_papers_show_minimal_runs() {
    for rule in rules_of_papers().into_iter().step_by(sweep::stride()) {
        let name = rule.name();
        let mut page = open_with_rule_off(rule);
        run_search(&mut page, SearchAction::Find, FAST_TIMERS);
        let pin = page.model.laboratory.pin().expect(name);
        assert_eq!(pin.origin, PinOrigin::Witness { runs: 0 }, "{name}");
        assert!(page.model.run().cursor.view.nodes.len() <= 5, "{name}");

        let captions = &pin.counterexample.captions;
        assert!(captions.iter().any(|caption| caption.kind == CaptionKind::Rule), "{name}: {captions:?}");
        for distraction in ["open a session", "“open c", "pre-vote", "this node", "With the rule on"] {
            assert!(captions.iter().all(|caption| !caption.text.contains(distraction)), "{name}: {captions:?}");
        }
    }
}

/// The stale read's captions are seconds apart, which would take many minutes at the scenario's speed.
#[test]
fn playback_holds_at_each_caption_and_pauses_at_last() {
    for rule in [Rule::OneVotePerTerm, Rule::ReadIndexConfirmsLeadership] {
        let mut page = open_with_rule_off(rule);
        run_search(&mut page, SearchAction::Witness(rule), SLOW_TIMERS);
        let captions = caption_times(page.model.laboratory.pin().expect("a run"));
        assert!(page.model.run().cursor.time < captions[0]);

        let frames = play_until_paused(&mut page);
        assert!(frames.is_sorted(), "{frames:?}");
        assert!(frames.last() == captions.last(), "{frames:?}");
        for caption in &page.model.laboratory.pin().expect("a run").counterexample.captions {
            let at = Micros::from(caption.at);
            let held_ms = frames.iter().filter(|time| **time == at).count() * 100;
            let reading_ms = caption.text.split_whitespace().count() * 250;
            assert!(held_ms >= reading_ms || Some(&at) == captions.last(), "{held_ms} ms for {caption:?}");
        }

        page.dispatch(Action::Search(SearchAction::Replay));
        assert!(page.model.player().playback.playing);
        assert!(page.model.run().cursor.time < captions[0]);
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn every_witness_plays_with_its_violation_pinned() {
    for rule in Rule::ALL {
        let stem = rule.name().replace("raft.", "").replace("session.", "").replace('.', "-");
        let file = format!("witness/{stem}.toml");
        let expected_url = if read_witness_file(&file).is_some() { Some(file) } else { None };
        assert_eq!(witness_url(rule), expected_url);
    }

    for rule in Rule::ALL.into_iter().filter(|rule| witness_url(*rule).is_some()).step_by(sweep::long::stride()) {
        let mut page = open_with_rule_off(rule);
        run_search(&mut page, SearchAction::Witness(rule), SLOW_TIMERS);
        assert_eq!(assert_plays_pinned_violation(&mut page, rule).origin, PinOrigin::Witness { runs: 0 });
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn search_finds_counterexample_or_reports_no_witness() {
    let stride = if sweep::long::is_complete() { 1 } else { 59 };
    for rule in Rule::ALL.into_iter().step_by(stride) {
        let mut page = open_with_rule_off(rule);
        let messages = run_search(&mut page, SearchAction::Search, FAST_TIMERS);
        if page.model.laboratory.pin().is_none() && witness_url(rule).is_none() {
            assert!(messages.last().is_some_and(|last| last.contains("No witness exists")), "{messages:?}");
            continue;
        }
        let pin = assert_plays_pinned_violation(&mut page, rule);
        let is_witness = matches!(pin.origin, PinOrigin::Witness { .. });
        assert_eq!(text::origin_description(&pin).contains("witness"), is_witness, "{}", rule.name());
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn search_reports_progress_and_pauses_at_last_caption() {
    let mut page = open_with_rule_off(Rule::UpToDateCheck);
    let original_scenario = page.model.run().scenario.clone();
    let messages =
        run_search(&mut page, SearchAction::Search, SearchEnvironment { slices_per_timer: 2, ..SLOW_TIMERS });
    assert!(messages[0].starts_with("Trying"), "{messages:?}");
    assert!(messages.last().is_some_and(|last| last.contains("Shrinking")), "{messages:?}");

    // The result is a shrunken run with captions.
    let pin = page.model.laboratory.pin().expect("a run").clone();
    let PinOrigin::Search { original_steps, .. } = pin.origin else { panic!("{pin:?}") };
    assert!(pin.scenario.steps().len() < original_steps, "{pin:?}");
    let detail = text::violation_detail(&pin.counterexample);
    assert!(detail.contains(" leads term "), "{detail}");
    assert!(detail.contains(" in term "), "{detail}");
    assert!(pin.counterexample.captions.iter().any(|caption| caption.text.contains(", although ")), "{pin:?}");

    assert_eq!(play_until_paused(&mut page).last(), caption_times(&pin).last());
    let violations = &page.model.run().cursor.view.violations;
    assert!(violations.iter().any(|violation| violation.property == property::LEADER_COMPLETENESS));

    // Switching the rule on removes the violation, and undo brings it back.
    page.dispatch(Action::Search(SearchAction::Switch(Rule::UpToDateCheck, true)));
    assert!(page.model.laboratory.pin().is_none());
    assert!(page.model.run().cursor.view.violations.is_empty());
    assert!(page.model.run().expectations.is_empty(), "it no longer expects the violation");
    page.dispatch(Action::Undo);
    assert_eq!(page.model.laboratory.pin(), Some(&pin));
    page.dispatch(Action::Undo);
    assert_eq!(page.model.run().scenario, original_scenario);
}

#[test]
fn edit_that_prevents_violation_removes_pin() {
    let mut page = open_with_rule_off(Rule::named("raft.one-vote-per-term").expect("a rule"));
    run_search(&mut page, SearchAction::Find, FAST_TIMERS);
    go_to_violation(&mut page);
    page.dispatch(Action::Edit(EditAction::Slide(Setting::Latency, 200_000)));
    assert!(page.model.run().cursor.view.violations.is_empty());
    assert!(page.model.laboratory.pin().is_none());
}

/// Toggling a rule is an edit that keeps the cursor time and appears in share links.
#[test]
fn rule_toggle_is_undoable_and_shareable() {
    let mut page = Page::with_first_scenario();
    page.seek(Micros(400_000.0));
    page.dispatch(Action::Search(SearchAction::Switch(Rule::MajorityQuorum, false)));
    page.dispatch(Action::Search(SearchAction::Switch(Rule::UpToDateCheck, false)));
    page.dispatch(Action::Search(SearchAction::Switch(Rule::UpToDateCheck, false)));
    page.dispatch(Action::Search(SearchAction::Switch(Rule::PbftQuorum, false)));
    assert_eq!(page.model.run().cursor.time, Micros(400_000.0));
    let link = link::linked_run(&link::make_fragment(&page.model, false).expect("a link")).expect("it opens");
    assert_eq!(link.scenario.disabled_rules(), [Rule::UpToDateCheck, Rule::MajorityQuorum]);
    page.dispatch(Action::Undo);
    assert_eq!(page.model.run().scenario.disabled_rules(), [Rule::MajorityQuorum]);
    page.dispatch(Action::Redo);
    assert_eq!(page.model.run().scenario, link.scenario);
}

/// A witness can be compared with the run that has its rule enabled, and toggling a rule ends the comparison.
#[test]
fn rule_toggle_ends_witness_comparison() {
    let mut page = open_with_rule_off(Rule::UpToDateCheck);
    run_search(&mut page, SearchAction::Witness(Rule::UpToDateCheck), SLOW_TIMERS);
    go_to_violation(&mut page);
    page.dispatch(Action::Pair(PairAction::Open(CompareWith::Rule(Rule::UpToDateCheck))));
    let has_violation =
        page.model.player().both_runs().expect("a pair").map(|run| !run.cursor.view.violations.is_empty());
    assert_eq!(has_violation, [false, true]);
    page.dispatch(Action::Search(SearchAction::Switch(Rule::UpToDateCheck, true)));
    assert!(page.model.player().pair().is_none());
    assert!(page.model.run().scenario.disabled_rules().is_empty());
    assert!(page.model.run().seek_target.is_none());
    assert!(page.model.run().cursor.view.violations.is_empty());
}

#[test]
#[ignore = "slow without optimisation"]
fn search_stops_on_cancel_or_rule_change() {
    for interruption in [
        Action::Search(SearchAction::Cancel),
        Action::Undo,
        Action::Search(SearchAction::Switch(Rule::VoteLease, true)),
    ] {
        let mut page = open_with_rule_off(Rule::VoteLease);
        page.model.update(Action::Search(SearchAction::Search));
        let slice_reply = Action::Response(Response::Searched(
            1,
            SearchReply { runs: 3, original_steps: 0, progress: SearchProgress::Trying },
        ));
        assert_eq!(page.model.update(slice_reply.clone()), [Effect::Send(Request::Search(1, SearchRequest::More))]);
        page.dispatch(interruption);
        assert_eq!(page.model.update(slice_reply), []);
        assert_eq!(page.model.laboratory.active_search(), None);
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn search_with_all_rules_reports_no_violation() {
    let mut page = Page::with_first_scenario();
    let messages = run_search(&mut page, SearchAction::Find, FAST_TIMERS);
    assert!(
        messages.last().is_some_and(|last| last.contains("found no violation") && last.contains("prove nothing")),
        "{messages:?}"
    );
    assert!(page.model.laboratory.pin().is_none());
}

#[test]
fn failed_witness_fetch_keeps_current_run() {
    let fetches: [fn(&str) -> Option<String>; 2] = [|_| None, |_| Some("<!doctype html>".into())];
    for fetch in fetches {
        let mut page = open_with_rule_off(Rule::LeaseFromSend);
        let original_scenario = page.model.run().scenario.clone();
        let messages = run_search(
            &mut page,
            SearchAction::Witness(Rule::LeaseFromSend),
            SearchEnvironment { fetch, ..FAST_TIMERS },
        );
        assert!(messages.last().is_some_and(|last| last.contains("could not be loaded")), "{messages:?}");
        assert_eq!(page.model.run().scenario, original_scenario);
    }
}

#[test]
fn live_and_recorded_runs_ignore_rule_switches() {
    for origin in [Origin::Live(Capabilities::LIVE), Origin::Trace("run.qs-trace".into())] {
        let mut page = Page::with_first_scenario();
        page.model.player_mut().run_mut().origin = origin;
        for action in [SearchAction::Switch(Rule::MajorityQuorum, false), SearchAction::Find] {
            assert_eq!(page.model.update(Action::Search(action)), []);
        }
    }
}

#[test]
fn rule_link_selects_protocol_and_rejects_unknown_rule() {
    assert_eq!(
        open_with_rule_off(Rule::PaxosPersistPromise).model.run().cursor.view.protocol_name(),
        ProtocolName::Paxos
    );
    let rejected = link::linked_run("#without=raft.nothing").expect_err("there is no such rule");
    assert!(rejected.contains("Unknown rule “raft.nothing”"), "{rejected}");
    for (reason, expected) in
        [("no rule", "No rule. Go."), ("No rule.", "No rule. Go."), ("this one?", "This one? Go.")]
    {
        assert_eq!(notice::text::with_fallback(reason, "Go."), expected);
    }
}

#[test]
fn shared_counterexample_pauses_at_violation() {
    let mut page = open_with_rule_off(Rule::OneVotePerTerm);
    run_search(&mut page, SearchAction::Witness(Rule::OneVotePerTerm), SLOW_TIMERS);
    let counterexample = page.model.laboratory.pin().expect("a run").counterexample.clone();
    let link = link::make_fragment(&page.model, false).expect("a link");

    let mut page = Page::with_first_scenario();
    page.navigate(&link);
    page.dispatch(Action::TogglePlay);
    for _ in 0..200 {
        page.dispatch(Action::Frame(100.0));
    }
    let pin = page.model.laboratory.pin().expect("a pin");
    assert_eq!(pin.origin, PinOrigin::Expected);
    assert_eq!(pin.counterexample.detail, counterexample.detail);
    assert_eq!(pin.counterexample.node, counterexample.node);
    assert!(!page.model.player().playback.playing);
    assert_eq!(page.model.run().cursor.time, Micros::from(counterexample.at));
    assert_eq!(pin.counterexample.captions, counterexample.captions);
}

#[test]
fn counterexamples_of_reads_show_the_stale_read() {
    let rules = [
        "raft.read-index-confirms-leadership",
        "raft.read-waits-for-own-term-commit",
        "raft.lease-drift-bound",
        "raft.lease-from-send",
        "paxos.read-after-recovery",
    ];
    let mut missed_rules = Vec::new();
    for name in rules {
        let rule = Rule::named(name).expect(name);
        let mut page = open_with_rule_off(rule);
        run_search(&mut page, SearchAction::Witness(rule), SLOW_TIMERS);
        page.seek(Micros::from(page.model.laboratory.pin().expect(name).counterexample.at));
        let stale_read = quorumscope_figure::scene::stale_read::find(&page.model.run().cursor.view);
        if stale_read.is_none_or(|read| read.is_allowed) {
            missed_rules.push(name);
        }
    }
    assert!(missed_rules.is_empty(), "{missed_rules:?}");
}

#[test]
fn shared_counterexample_pins_unrecorded_violation() {
    for (name, violated_property) in
        [("raft.read-index-confirms-leadership", property::LINEARIZABILITY), ("raft.check-quorum", property::LIVENESS)]
    {
        let rule = Rule::named(name).expect("a rule");
        let mut page = open_with_rule_off(rule);
        run_search(&mut page, SearchAction::Witness(rule), SLOW_TIMERS);
        let pin = page.model.laboratory.pin().expect("a run");
        let scenario = pin.scenario.clone();
        let at = pin.counterexample.at;

        let mut page = Page::with_first_scenario();
        page.dispatch(Action::Open { scenario, at: Some(Micros::from(at) - Micros(1_000.0)) });
        assert_eq!(page.model.laboratory.pin(), None, "{name}");
        page.dispatch(Action::TogglePlay);
        for _ in 0..20 {
            page.dispatch(Action::Frame(100.0));
        }
        let counterexample = &page.model.laboratory.pin().expect(name).counterexample;
        assert_eq!(counterexample.property.as_str(), violated_property);
        assert_eq!(counterexample.at, at);
        assert_eq!(text::violation_detail(counterexample), "");
        assert!(!page.model.player().playback.playing, "{name}");
        assert_eq!(page.model.run().cursor.time, Micros::from(at), "{name}");
    }
}
