//! Tests of links, Back and undo across screens, with the real engine and a session history in memory.

use std::collections::VecDeque;

use quorumscope_core::record::Command;
use quorumscope_core::rng::Rng;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::NodeId;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::share::{self, ShareLink};
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_lab::state::Liveness;

use super::address::{Address, History};
use super::link::{self, Route, Target};
use crate::challenge::model::ChallengeAction;
use crate::compare::model::{CompareWith, PairAction, Side};
use crate::home::model::{Home, HomeAction};
use crate::lesson::model::LessonAction;
use crate::lessons::{self, Lesson};
use crate::model::cursor::to_record_time;
use crate::model::faults::Fault;
use crate::model::selection::{Selection, Sheet, Views};
use crate::model::speed::Speed;
use crate::model::{Action, Effect, Model};
use crate::narration::model::NarrationAction;
use crate::scene::motion::{Micros, Pace};
use crate::source::simulation::Engine;
use crate::source::{Capabilities, Request, Response};
use crate::traces::model::Trace;
use crate::{notice, shortcuts, sweep};

#[derive(Default)]
struct MemoryHistory {
    earlier_entries: Vec<String>,
    current_entry: String,
}

impl History for MemoryHistory {
    fn fragment(&self) -> String {
        self.current_entry.clone()
    }

    fn set_fragment(&mut self, fragment: &str, is_new_entry: bool) {
        let fragment = if fragment == "#" { "" } else { fragment };
        let previous = core::mem::replace(&mut self.current_entry, fragment.to_owned());
        if is_new_entry {
            self.earlier_entries.push(previous);
        }
    }
}

/// A browser tab. It connects the model, the URL and the engine as `App` does.
struct Tab {
    model: Model,
    address: Address<MemoryHistory>,
    engine: Engine,
    /// The requests that the engine has not handled yet.
    requests: VecDeque<Request>,
    responses: VecDeque<Response>,
    /// Whether requests wait for [`Self::settle`], as if the engine were slow.
    is_slow: bool,
}

impl Tab {
    fn load(fragment: &str) -> Self {
        let mut tab = Self {
            model: Model::new(Capabilities::SIMULATION, Pace::Smooth),
            address: Address::default(),
            engine: Engine::default(),
            requests: VecDeque::new(),
            responses: VecDeque::new(),
            is_slow: false,
        };
        tab.address.history.set_fragment(fragment, false);
        tab.on_url_change();
        tab
    }

    fn url(&self) -> &str {
        &self.address.history.current_entry
    }

    fn follow_link(&mut self, fragment: &str) {
        if self.url() != fragment {
            self.address.history.set_fragment(fragment, true);
            self.on_url_change();
        }
    }

    fn go_back(&mut self) {
        let history = &mut self.address.history;
        history.current_entry = history.earlier_entries.pop().expect("there is an earlier entry");
        self.on_url_change();
    }

    fn on_url_change(&mut self) {
        let route = self.address.read(&self.model);
        let effects = self.address.open(&mut self.model, route);
        self.perform_and_settle(effects);
    }

    fn dispatch(&mut self, action: Action) {
        self.address.before_action(&self.model, &action);
        let effects = self.model.update(action);
        self.perform_and_settle(effects);
    }

    /// Sends the command of a key.
    fn send_key_command(&mut self, name: &str, value: &str) {
        if let Some(shortcuts::Command::Dispatch(action)) = shortcuts::resolve_command(name, value, &self.model) {
            self.dispatch(action);
        }
    }

    fn perform_and_settle(&mut self, effects: Vec<Effect>) {
        self.perform(effects);
        if !self.is_slow {
            self.settle();
        }
    }

    fn perform(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            if let Effect::Send(request) = effect {
                self.requests.push_back(request);
            }
        }
        self.address.sync(&self.model);
    }

    /// Lets the engine handle all requests.
    fn settle(&mut self) {
        while let Some(request) = self.requests.pop_front() {
            self.engine.handle(request, &mut |response| self.responses.push_back(response));
            while let Some(response) = self.responses.pop_front() {
                let effects = self.model.update(Action::Response(response));
                self.perform(effects);
            }
        }
    }

    fn liveness(&self) -> Vec<Liveness> {
        self.model.run().cursor.view.nodes.values().map(|node| node.liveness).collect()
    }

    fn error_notice(&self) -> Option<&str> {
        self.model.player().notice.as_ref().filter(|notice| notice.is_error).map(|notice| notice.text.as_str())
    }
}

/// A run that is cheap to compute.
fn tiny_scenario(seed: u64) -> Scenario {
    let text = format!("name = 'Tiny {seed}'\nprotocol = 'raft'\nnodes = 3\nseed = {seed}\nuntil = '20ms'");
    Scenario::from_toml(&text).expect("a valid scenario")
}

fn tiny_link() -> String {
    share::encode(&ShareLink::new(tiny_scenario(1)))
}

/// A lesson that is cheap to compute.
fn tiny_lesson() -> Lesson {
    let text = "name = 'Alone'\nprotocol = 'raft'\nnodes = 1\nstep = [{ at = '1ms', heal = true }]\n\
                [[page]]\nat = '0ms'\ntext = 'One node.'\nask = 'How many lead?'\nwhy = 'None.'\n\
                choices = [{ say = 'None', at = '5ms', leaders = 0 }, { say = 'Two', at = '5ms', leaders = 2 }]";
    Lesson::read(text).expect("a valid lesson")
}

fn tiny_trace() -> Trace {
    let mut run = Run::new(&tiny_scenario(9)).expect("it runs");
    run.run_to_end();
    let mut trace = Trace::new("tiny.qs-trace".into());
    trace.scenario = tiny_scenario(9).to_toml();
    trace.push(run.take_records());
    trace
}

fn crash(node: u32) -> Action {
    Action::Execute(Command::Crash(NodeId(node)))
}

#[test]
fn only_edits_update_url_immediately() {
    let mut tab = Tab::load(&tiny_link());
    tab.dispatch(Action::Seek(Micros(4_000.0)));
    assert_eq!(tab.url(), tiny_link());
    tab.address.on_timer(&tab.model);
    assert_ne!(tab.url(), tiny_link());
    for edit in [crash(1), Action::Undo, Action::Views(Views::Log)] {
        let before = tab.url().to_owned();
        tab.dispatch(edit.clone());
        assert_ne!(tab.url(), before, "{edit:?}");
    }
}

#[test]
fn undo_after_lesson_restores_laboratory_run() {
    let mut tab = Tab::load("#scenario=three");
    tab.send_key_command("number", "2");
    tab.send_key_command("crash", "");
    tab.follow_link("#learn=stale-read");
    assert!(!tab.model.player().can_undo());
    tab.follow_link("#laboratory");
    assert_eq!(tab.liveness(), [Liveness::Up, Liveness::Crashed, Liveness::Up]);
    tab.send_key_command("undo", "");
    assert_eq!(tab.liveness(), [Liveness::Up; 3]);
    assert!(!tab.model.player().can_undo());
}

#[test]
fn navigation_ends_blank_screen() {
    let mut tab = Tab::load("");
    tab.follow_link("#laboratory");
    tab.send_key_command("lecture", "");
    tab.send_key_command("blank", "");
    assert!(tab.model.is_blank);
    tab.go_back();
    assert!(tab.model.home().is_some());
    assert!(!tab.model.is_blank);
    tab.follow_link("#laboratory");
    assert!(tab.model.is_laboratory());
    assert!(!tab.model.is_blank);
    assert_eq!(tab.liveness().len(), 5);
}

#[test]
fn back_to_laboratory_link_opens_first_scenario() {
    let mut tab = Tab::load("#laboratory");
    tab.follow_link(&tiny_link());
    tab.go_back();
    assert_eq!(tab.model.run_name(), crate::scenarios::first().title);
}

#[test]
fn lesson_continues_in_laboratory_above_its_run() {
    let mut tab = Tab::load(&tiny_link());
    tab.dispatch(crash(2));
    tab.follow_link(&lessons::link::fragment(&tiny_lesson(), 0));
    tab.dispatch(Action::Lesson(LessonAction::Leave));
    assert!(tab.model.is_laboratory());
    assert!(tab.url().starts_with(share::PREFIX));
    assert_eq!(tab.liveness(), [Liveness::Up]);
    tab.dispatch(Action::Undo);
    assert_eq!(tab.liveness(), [Liveness::Up, Liveness::Crashed, Liveness::Up]);
}

#[test]
fn first_screen_faults_are_undone_before_laboratory_run() {
    let mut tab = Tab::load(&tiny_link());
    tab.follow_link("");
    tab.dispatch(Action::Fault(Fault::Toggle(NodeId(2))));
    tab.follow_link("#laboratory");
    assert_eq!(tab.liveness()[1], Liveness::Crashed);
    tab.dispatch(Action::Undo);
    assert_eq!(tab.liveness(), [Liveness::Up; 5]);
    tab.dispatch(Action::Undo);
    assert_eq!(tab.liveness(), [Liveness::Up; 3]);
    assert!(!tab.model.player().can_undo());
}

#[test]
fn watched_first_screen_leaves_nothing_to_undo() {
    for next in ["#laboratory".to_owned(), tiny_link()] {
        let mut tab = Tab::load("");
        tab.dispatch(Action::Home(HomeAction::Start(ProtocolName::Paxos)));
        tab.follow_link(&next);
        assert!(tab.model.is_laboratory(), "{next}");
        assert!(!tab.model.player().can_undo(), "{next}");
    }
}

#[test]
fn back_returns_from_a_rule_to_the_same_moment() {
    for fragment in ["", "#protocol=pbft", "#laboratory"] {
        let mut tab = Tab::load(fragment);
        if !tab.model.player().playback.playing {
            tab.dispatch(Action::TogglePlay);
        }
        let rule = (0..10_000).find_map(|_| {
            tab.dispatch(Action::Frame(20.0));
            tab.model.run().narration.caption.rule
        });
        let moment = |tab: &Tab| (tab.model.is_laboratory(), tab.model.run().cursor.position);
        let before = moment(&tab);

        tab.dispatch(Action::Narration(NarrationAction::ShowRule(rule.expect("a caption has a rule"))));
        assert_eq!(tab.model.player().sheet, Some(Sheet::Debugger), "{fragment}");
        tab.dispatch(Action::StepBack);
        assert_ne!(moment(&tab), before, "{fragment}");
        tab.go_back();
        assert_eq!(moment(&tab), before, "{fragment}");
    }
}

#[test]
fn reload_keeps_first_screen_protocol() {
    let mut tab = Tab::load("");
    assert_eq!(tab.url(), "");
    tab.dispatch(Action::Home(HomeAction::Start(ProtocolName::Paxos)));
    assert_eq!(tab.url(), "#protocol=paxos");
    let reloaded = Tab::load(tab.url());
    assert_eq!(reloaded.model.home().map(|home| home.view.protocol_name()), Some(ProtocolName::Paxos));
    tab.dispatch(Action::Home(HomeAction::Start(ProtocolName::Raft)));
    assert_eq!(tab.url(), "");
    assert!(tab.address.history.earlier_entries.is_empty());
}

/// Each link opens the same content with the option before and after it, and a reload keeps both.
#[test]
fn lecture_option_combines_with_every_link() {
    let mut comparison_tab = Tab::load(&tiny_link());
    comparison_tab.dispatch(crash(1));
    comparison_tab.dispatch(Action::Pair(PairAction::Open(CompareWith::Before)));
    let links = [
        "#",
        "#protocol=paxos",
        "#laboratory",
        "#scenario=three",
        "#scenario=pbft-view-change",
        "#scenario=three&rule=vote.grant",
        "#without=raft.majority-quorum",
        &tiny_link(),
        comparison_tab.url(),
        "#learn",
        "#learn=stale-read/2",
        "#challenges",
        "#challenge=two-leaders/partition.n1",
    ];
    for link in links {
        let plain_tab = Tab::load(link);
        assert!(!plain_tab.model.preferences.lecture, "{link}");
        let expected = link::make_fragment(&plain_tab.model, true);
        for fragment in [format!("{link}&lecture"), format!("#lecture&{}", &link[1..])] {
            let tab = Tab::load(&fragment);
            assert!(tab.model.preferences.lecture, "{fragment}");
            assert!(link::parse(tab.url()).lecture, "{fragment}");
            assert_eq!(tab.error_notice(), None, "{fragment}");
            assert_eq!(link::make_fragment(&tab.model, true), expected.clone(), "{fragment}");
        }
    }
    for fragment in ["#live&lecture", "#lecture&live", "#live=main&lecture&token=abc"] {
        assert!(matches!(link::parse(fragment), Route { target: Target::Live(_), lecture: true }), "{fragment}");
    }
}

/// The element's debugger opens names through the same function as these links.
#[test]
fn every_built_in_name_is_a_link() {
    for name in quorumscope_figure::catalogue::all_names() {
        let content = link::linked_run(&link::scenario_fragment(&name)).expect(&name);
        let figure = quorumscope_figure::Script::read(&name, &Default::default()).expect(&name);
        assert_eq!(content.scenario.parsed().expect(&name).steps, figure.scenario.steps, "{name}");
        let has_description = crate::scenarios::by_name(content.scenario.name()).is_some();
        assert_eq!(has_description, !name.contains('/'), "{name}");
    }
}

#[test]
fn invalid_link_shows_one_reason_and_keeps_run() {
    let mut tab = Tab::load(&tiny_link());
    for (fragment, reason) in [
        ("#nowhere", notice::text::UNKNOWN_ADDRESS),
        ("#nowhere&lecture", notice::text::UNKNOWN_ADDRESS),
        ("#scenario=thre&loud", "no scenario is named \"thre\"; did you mean \"three\"?"),
        ("#scenario=three&loud", notice::text::UNKNOWN_OPTION),
        ("#learn&challenges", notice::text::UNKNOWN_OPTION),
        ("#challenges&rule=vote.grant", notice::text::UNKNOWN_OPTION),
        ("#laboratory&token=abc", notice::text::UNKNOWN_OPTION),
    ] {
        tab.follow_link(fragment);
        assert_eq!(
            tab.error_notice(),
            Some(notice::text::with_fallback(reason, notice::text::RUN_STAYS_OPEN).as_str()),
            "{fragment}"
        );
        assert_eq!(tab.model.run_name(), "Tiny 1", "{fragment}");
        assert!(!tab.model.player().can_undo(), "{fragment}");
    }
    tab.follow_link("#protocol=zab");
    assert!(tab.error_notice().is_some_and(|error| error.contains("zab")), "{:?}", tab.error_notice());
}

fn flip_coin(rng: &mut Rng) -> bool {
    rng.below(2) == 0
}

fn choose<T: Clone>(rng: &mut Rng, items: &[T]) -> T {
    items[rng.below(items.len() as u64) as usize].clone()
}

/// Generates an action in the Laboratory.
fn generate_edit(rng: &mut Rng) -> Action {
    let node = NodeId(choose(rng, &[1, 2, 3]));
    let side = choose(rng, &Side::BOTH);
    let rule = Rule::named("raft.majority-quorum").expect("a rule");
    match rng.below(16) {
        0..=2 => Action::Execute(Command::Crash(node)),
        3 => Action::Execute(Command::Restart(node)),
        4 | 5 => Action::Undo,
        6 => Action::Redo,
        7 | 8 => Action::Seek(Micros(rng.below(20_000) as f64)),
        9 => Action::Open { scenario: tiny_scenario(rng.below(3)).into(), at: Some(Micros::ZERO) },
        10 => Action::Pair(PairAction::Open(CompareWith::Rule(rule))),
        11 => Action::Pair(choose(rng, &[PairAction::Inspect(side), PairAction::Keep(side)])),
        12 => Action::Views(choose(rng, &[Views::Both, Views::Lanes, Views::Log])),
        13 => Action::Select(Some(Selection::Node(node))),
        14 => Action::Note(format!("Watch {node}")),
        _ => Action::Trace(tiny_trace()),
    }
}

/// Generates an action on another screen. Each would change the Laboratory if it were applied there.
fn generate_other_screen_action(rng: &mut Rng) -> Action {
    let actions = [
        Action::Undo,
        Action::Redo,
        Action::TogglePlay,
        Action::Frame(50.0),
        Action::Seek(Micros(3_000.0)),
        Action::Speed(Speed::REAL),
        Action::Views(Views::Round),
        Action::Sheet(Some(Sheet::Debugger)),
        Action::Select(Some(Selection::Node(NodeId(1)))),
        Action::Note("Elsewhere".into()),
        Action::Blank(true),
        Action::Lesson(LessonAction::Predict(0)),
        Action::Challenge(ChallengeAction::Hint),
        Action::Fault(Fault::CrashLeader),
    ];
    choose(rng, &actions)
}

/// Visits up to three other screens, and returns by Back or by the header's link. Returns whether it used Back.
fn visit_other_screens(tab: &mut Tab, rng: &mut Rng, lesson: &str) -> bool {
    for _ in 0..=rng.below(3) {
        // The first screen and the challenge take the longest to compute.
        let fragment = match rng.below(16) {
            0 => "",
            1 => "#challenge=split-vote",
            2..=7 => "#challenges",
            8 => "#challenge=missing",
            _ => lesson,
        };
        tab.follow_link(fragment);
        for _ in 0..rng.below(4) {
            if flip_coin(rng) {
                tab.settle();
            }
            tab.dispatch(generate_other_screen_action(rng));
        }
        if flip_coin(rng) {
            tab.address.on_timer(&tab.model);
        }
    }
    if flip_coin(rng) {
        tab.settle();
    }

    // The header's link would continue the first screen's run, if that has the visitor's faults.
    let uses_back = flip_coin(rng) || tab.model.home().is_some_and(Home::has_visitor_faults);
    if uses_back {
        while !tab.model.is_laboratory() {
            tab.go_back();
        }
    } else {
        tab.follow_link("#laboratory");
    }
    uses_back
}

/// Whether a command has the same result in both tabs. The page offers none for a trace file. A command drops the later
/// commands, unless the run has been computed from its text since then, as after an undo or an excursion.
fn accepts_command(tab: &Tab) -> bool {
    let player = tab.model.player();
    let now = to_record_time(player.run().cursor.time);
    let runs = player.both_runs().unwrap_or([player.run(); 2]);
    runs.iter().all(|run| run.file().is_none() && run.scenario.steps().iter().all(|step| step.at <= now))
}

/// Asserts that both tabs show the same Laboratory.
fn assert_same_laboratory(tab: &Tab, reference: &Tab, seed: u64) {
    let describe = |tab: &Tab| {
        let player = tab.model.player();
        let run = player.run();
        let inspected_run =
            (run.scenario.text().to_owned(), run.file().map(str::to_owned), run.cursor.location(), tab.liveness());
        let other_run = player
            .pair()
            .map(|pair| (pair.inspected, pair.other.scenario.text().to_owned(), pair.other.cursor.location()));
        let history = (player.can_undo(), player.can_redo(), player.is_computing());
        let settings = (player.views, player.sheet, player.selection, player.note.clone(), player.playback.speed);
        let screen = (tab.model.is_laboratory(), tab.model.is_blank, player.playback.playing);
        (inspected_run, other_run, history, settings, screen)
    };
    assert_eq!(describe(tab), describe(reference), "seed {seed}");
    assert!(*tab.model.run().cursor.view == *reference.model.run().cursor.view, "seed {seed}");
}

/// The reference makes the same edits, but never leaves the Laboratory. Half of the excursions begin before the engine
/// has responded to the last edit.
#[test]
fn laboratory_survives_generated_excursions() {
    let lesson = lessons::link::fragment(&tiny_lesson(), 0);
    let mut returns_by_back = 0;
    let mut excursions_with_pair = 0;
    let mut excursions_with_trace = 0;
    let mut undo_steps = 0;
    for seed in sweep::long::seeds(0..1_000) {
        let mut rng = Rng::new(seed, 0);
        let mut tab = Tab::load(&tiny_link());
        let mut reference = Tab::load(&tiny_link());
        tab.is_slow = true;
        for _ in 0..8 {
            let edit = generate_edit(&mut rng);
            if matches!(edit, Action::Execute(_)) && !accepts_command(&reference) {
                continue;
            }
            reference.dispatch(edit.clone());
            tab.dispatch(edit);
            if flip_coin(&mut rng) {
                tab.settle();
            }
            if rng.below(4) == 0 {
                let used_back = visit_other_screens(&mut tab, &mut rng, &lesson);
                if used_back {
                    returns_by_back += 1;
                }
                if reference.model.player().pair().is_some() {
                    excursions_with_pair += 1;
                }
                if reference.model.run().file().is_some() {
                    excursions_with_trace += 1;
                }
            }
            tab.settle();
            assert_same_laboratory(&tab, &reference, seed);
        }

        // Walk through the whole undo history: that of a comparison first, and then the one below it.
        while reference.model.player().can_undo() || reference.model.player().pair().is_some() {
            let can_undo = reference.model.player().can_undo();
            let action = if can_undo { Action::Undo } else { Action::Pair(PairAction::Keep(Side::A)) };
            reference.dispatch(action.clone());
            tab.dispatch(action);
            tab.settle();
            assert_same_laboratory(&tab, &reference, seed);
            undo_steps += 1;
        }
    }
    let counts = [returns_by_back, excursions_with_pair, excursions_with_trace, undo_steps];
    assert!(!sweep::long::is_complete() || counts.iter().all(|count| *count >= 100), "{counts:?}");
}
