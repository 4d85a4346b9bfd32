//! Tests of the reducer with the real engine and no browser.

use std::collections::VecDeque;

use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::record::{Body, Command, Record, Role};
use quorumscope_core::types::{MonoTime, NodeId, RecordId, Time};
use quorumscope_lab::scenario::Scenario;
use quorumscope_lab::view::Liveness;

use super::playing::BEFORE_MS;
use super::selection::{Selection, Tool};
use super::*;
use crate::document::Document;
use crate::scenarios;
use crate::source::simulation::Engine;
use crate::source::{Request, Response};

/// A model with an engine that responds synchronously.
pub(crate) struct Page {
    pub(crate) model: Model,
    pub(super) engine: Engine,
}

impl Page {
    /// A page that has not opened anything yet.
    pub(crate) fn empty() -> Self {
        Self { model: Model::new(Capabilities::SIMULATION, Pace::Smooth), engine: Engine::default() }
    }

    pub(crate) fn open() -> Self {
        let mut page = Self::empty();
        page.run(Action::Open { scenario: Document::from(scenarios::first().toml).prolonged(), at: None });
        page
    }

    pub(crate) fn run(&mut self, action: Action) {
        let effects = self.model.update(action);
        self.perform(effects);
    }

    /// Follows a link.
    pub(crate) fn navigate(&mut self, fragment: &str) {
        let effects = self.model.navigate(crate::link::parse(fragment));
        self.perform(effects);
    }

    /// Sends the requests among `effects`, and applies the responses until there are no more.
    pub(crate) fn perform(&mut self, mut effects: Vec<Effect>) {
        // Responses arrive in FIFO order, as they do from a worker.
        let mut responses = VecDeque::new();
        loop {
            for effect in effects {
                if let Effect::Send(request) = effect {
                    self.engine.handle(request, &mut |response| responses.push_back(response));
                }
            }
            let Some(response) = responses.pop_front() else { return };
            effects = self.model.update(Action::Response(response));
        }
    }

    pub(crate) fn lesson(&self) -> &LessonScreen {
        let Screen::Lesson(lesson) = &self.model.screen else { panic!("no lesson is shown") };
        lesson
    }

    pub(crate) fn challenge(&self) -> &ChallengeScreen {
        let Screen::Challenge(challenge) = &self.model.screen else { panic!("no challenge is shown") };
        challenge
    }

    /// Seeks to a time that may lie beyond the known records.
    pub(super) fn seek(&mut self, time: Micros) {
        while self.model.run().cursor.known < time && !self.model.run().finished {
            self.run(Action::Seek(self.model.run().cursor.known));
        }
        self.run(Action::Seek(time));
    }

    fn liveness(&self, node: u32) -> Liveness {
        self.model.run().cursor.view.nodes[&NodeId(node)].liveness
    }

    fn first_node_in_leader_role(&self) -> Option<NodeId> {
        let nodes = &self.model.run().cursor.view.nodes;
        nodes.iter().find(|(_, node)| node.status.role == Role::Leader).map(|(id, _)| *id)
    }

    fn mark_times(&self) -> Vec<u64> {
        self.model.run().cursor.marks.marks.iter().map(|mark| mark.at.0).collect()
    }
}

#[test]
fn first_visit_pauses_before_first_timeout() {
    let page = Page::open();
    let deadline = page.model.run().cursor.first_deadline().expect("a timer ends in the first second and a half");
    let time_to_deadline = deadline - page.model.run().cursor.time;
    let expected = page.model.player().playback.speed.span(BEFORE_MS);
    assert!((time_to_deadline - expected).abs() < Micros(1.0));
    assert!(!page.model.player().playback.playing);
    assert_eq!(page.model.run().cursor.view.nodes.len(), 5);
}

#[test]
fn step_back_reverses_step_forward() {
    let mut page = Page::open();
    page.run(Action::StepForward);
    let position = page.model.run().cursor.position;
    let view = page.model.run().cursor.view.clone();
    page.run(Action::StepForward);
    assert!(page.model.run().cursor.position > position);
    page.run(Action::StepBack);
    assert_eq!(page.model.run().cursor.position, position);
    assert!(*page.model.run().cursor.view == *view);
}

#[test]
fn past_edit_replaces_future_and_is_undoable() {
    let mut page = Page::open();
    let before = page.mark_times();
    page.run(Action::Seek(Micros(300_000.0)));
    page.run(Action::Act(Command::Crash(NodeId(1))));
    assert_eq!(page.liveness(1), Liveness::Crashed);
    assert_ne!(page.mark_times(), before);
    let offers_undo = page.model.player().notice.as_ref().is_some_and(|notice| notice.undo);
    let had_later_marks = before.iter().any(|at| *at > 300_000);
    assert!(offers_undo || !had_later_marks);
    page.run(Action::Undo);
    assert_eq!(page.liveness(1), Liveness::Up);
    assert_eq!(page.mark_times()[..before.len()], before);
    page.run(Action::Redo);
    assert_eq!(page.liveness(1), Liveness::Crashed);
}

#[test]
fn later_edit_keeps_earlier_edits() {
    let mut page = Page::open();
    page.run(Action::Seek(Micros(300_000.0)));
    page.run(Action::Act(Command::Crash(NodeId(1))));
    page.run(Action::Seek(Micros(340_000.0)));
    page.run(Action::Act(Command::Crash(NodeId(2))));
    page.run(Action::Seek(Micros(400_000.0)));
    assert_eq!(page.liveness(1), Liveness::Crashed);
    assert_eq!(page.liveness(2), Liveness::Crashed);
}

#[test]
fn rejected_command_only_shows_notice() {
    let mut page = Page::open();
    let records = page.model.run().cursor.marks.records;
    page.run(Action::Act(Command::Restart(NodeId(1))));
    assert_eq!(page.model.run().cursor.marks.records, records);
    assert!(page.model.player().notice.as_ref().is_some_and(|notice| notice.bad));
    assert!(!page.model.player().can_undo());
}

#[test]
fn jump_moves_to_adjacent_mark() {
    let mut page = Page::open();
    page.run(Action::Seek(Micros::ZERO));
    let marks = page.mark_times();
    page.run(Action::NextMark);
    page.run(Action::NextMark);
    page.run(Action::PreviousMark);
    assert_eq!(page.model.run().cursor.time, Micros(marks[0] as f64));
}

#[test]
fn jump_past_known_records_extends_run() {
    let mut page = opened("members", Micros(100_000.0));
    for _ in 0..20 {
        let old_position = page.model.run().cursor.position;
        let old_time = page.model.run().cursor.time;
        page.run(Action::NextMark);
        let cursor = &page.model.run().cursor;
        assert!(cursor.position > old_position, "{old_position}, {}", cursor.position);
        assert!(cursor.time >= old_time, "{old_time:?}, {:?}", cursor.time);
    }
    assert!(page.model.run().cursor.time > Micros(2_000_000.0));
}

#[test]
fn partition_tool_splits_and_heals() {
    let mut page = Page::open();
    page.run(Action::Tool(Tool::Partition(std::collections::BTreeSet::new())));
    page.run(Action::Choose(NodeId(1)));
    page.run(Action::Choose(NodeId(2)));
    page.run(Action::Split);
    assert_eq!(crate::scene::ring::groups(&page.model.run().cursor.view).len(), 2);
    page.run(Action::Act(Command::Heal));
    assert_eq!(crate::scene::ring::groups(&page.model.run().cursor.view).len(), 1);
}

#[test]
fn built_in_scenarios_open_with_their_titles() {
    for built_in in scenarios::all().step_by(crate::sweep::stride()) {
        let mut page = Page::open();
        page.run(Action::Open { scenario: built_in.toml.into(), at: Some(Micros(1_500_000.0)) });
        assert_eq!(page.model.run().cursor.view.name, built_in.title);
        assert_eq!(page.model.player().notice, None, "{}", built_in.id);
    }
}

#[test]
fn built_in_scenarios_survive_reseeding_and_crashes() {
    for built_in in scenarios::all() {
        for seed in crate::sweep::seeds(1..13) {
            for crash_time in [None, Some(Micros(430_000.0)), Some(Micros(1_000_000.0))] {
                let mut scenario = Scenario { seed, ..Scenario::from_toml(built_in.toml).expect("it is a scenario") };
                // Ed25519 would take most of this test's time, so only the first seed uses it.
                if seed > 1 && scenario.protocol.signs() {
                    scenario.signer = quorumscope_lab::keys::Scheme::Cheap;
                }
                let end = Micros::from(scenario.until);
                let mut page = Page::open();
                page.run(Action::Open { scenario: scenario.into(), at: crash_time });
                if crash_time.is_some()
                    && let Some(leader) = page.first_node_in_leader_role()
                {
                    page.run(Action::Act(Command::Crash(leader)));
                }
                page.run(Action::Seek(page.model.run().cursor.known));
                while !page.model.run().finished {
                    page.run(Action::Seek(page.model.run().cursor.known));
                }
                let error = page.model.player().notice.as_ref().filter(|notice| notice.bad);
                assert_eq!(error, None, "{} with seed {seed}, a crash at {crash_time:?}", built_in.id);
                assert!(page.model.run().cursor.known >= end, "{} with seed {seed}", built_in.id);
            }
        }
    }
}

#[test]
fn skipped_step_is_reported_when_passed() {
    let mut page = Page::open();
    page.run(Action::Open {
        scenario: scenarios::by_id("leader-lost").expect("a built-in scenario").toml.into(),
        at: Some(Micros(410_000.0)),
    });
    let leader = page.first_node_in_leader_role();
    page.run(Action::Act(Command::Crash(leader.expect("a leader"))));
    page.run(Action::Notice(None));
    page.run(Action::Seek(Micros(415_000.0)));
    assert_eq!(page.model.player().notice, None);
    page.run(Action::Seek(Micros(425_000.0)));
    let notice = page.model.player().notice.clone().expect("the step was passed");
    assert!(notice.text.contains("420"), "{notice:?}");
    assert!(notice.text.contains("no running node is leader"), "{notice:?}");
    assert!(!notice.bad, "{notice:?}");
}

#[test]
fn operation_is_pending_until_session_opens() {
    let mut page = Page::open();
    page.run(Action::Open { scenario: "protocol = 'raft'\nnodes = 3".into(), at: Some(Micros::ZERO) });
    let operation = Operation::Set { key: "x".into(), value: "1".into() };
    page.run(Action::Act(Command::Propose { to: None, operation: operation.encode() }));
    assert_eq!(page.model.run().pending(), [operation.to_string()]);
    page.run(Action::Seek(Micros(1_400_000.0)));
    assert_eq!(page.model.run().pending(), Vec::<String>::new(), "the client has sent it");
}

/// A live cluster whose first record is at 50 s.
fn live_model() -> Model {
    let mut model = Model::new(Capabilities::LIVE, Pace::Smooth);
    let offers = Capabilities { crash: true, ..Capabilities::LIVE };
    model.update(Action::Response(Response::Attached { offers }));
    let record = |sequence, at| Record {
        id: RecordId { origin: NodeId(1), sequence },
        cause: None,
        at: Time(at),
        node: Some(NodeId(1)),
        mono: MonoTime(at),
        body: Body::Paused,
        evaluations: Vec::new(),
    };
    let records = vec![record(1, 50_000_000), record(2, 52_000_000)];
    model.update(Action::Response(Response::Streamed { records, known: Time(53_000_000), wire_bytes: 0 }));
    model
}

#[test]
fn live_timeline_starts_at_first_record() {
    let mut model = live_model();
    assert_eq!(model.player().shown(), (Micros(50_000_000.0), Micros(53_000_000.0)));
    model.update(Action::Seek(Micros::ZERO));
    assert_eq!(model.run().cursor.time, Micros(50_000_000.0));
    assert_eq!(model.run().cursor.position, 1);
}

#[test]
fn live_command_while_rewound_shows_notice() {
    let mut model = live_model();
    model.update(Action::Seek(Micros(51_000_000.0)));
    model.update(Action::Act(Command::Crash(NodeId(2))));
    model.update(Action::Response(Response::Acted { at: Time(53_000_000), scenario: String::new() }));
    let notice = model.player().notice.clone().expect("a notice confirms the command");
    assert!(notice.text.contains("n2 was crashed now"), "{notice:?}");
    assert!(notice.text.contains("51.000 s"), "{notice:?}");
    model.update(Action::ToEnd);
    assert!(model.player().playback.following, "the view follows the stream again");
    assert_eq!(model.player().notice, None, "the view follows the stream again");
}

#[test]
fn disconnect_resets_live_capabilities() {
    let mut model = live_model();
    model.update(Action::Response(Response::Detached { reason: "gone".into() }));
    assert!(model.run().is_disconnected());
    assert_eq!(model.run().offers(), Capabilities::LIVE);
}

pub(super) fn opened(id: &str, at: Micros) -> Page {
    let mut page = Page::open();
    let scenario = scenarios::by_id(id).expect("a built-in scenario").toml.into();
    page.run(Action::Open { scenario, at: Some(at) });
    page
}

#[test]
fn workflow_command_is_pending_until_sent() {
    let mut page = opened("workflow", Micros(100_000.0));
    assert_eq!(page.model.run().scenario.machine(), MachineKind::Workflow);
    let command = AnyCommand::parse(MachineKind::Workflow, "update case c1 v9 open").expect("a command");
    page.run(Action::Act(Command::Propose { to: None, operation: command.encode() }));
    assert_eq!(page.model.run().pending(), ["update case c1 v9 open"]);
    page.seek(Micros(1_990_000.0));
    assert!(page.model.run().pending().is_empty());
}

#[test]
fn selected_node_state_follows_cursor() {
    let mut page = opened("ttl", Micros(1_500_000.0));
    let names = |page: &Page| {
        let state = page.model.run().insight.state.as_ref().expect("the state is known");
        state.1.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>()
    };
    page.run(Action::Select(Some(Selection::Node(NodeId(1)))));
    assert_eq!(names(&page), ["x", "y"]);
    page.seek(Micros(2_900_000.0));
    assert_eq!(names(&page), ["y"]);
    page.run(Action::Seek(Micros(1_500_000.0)));
    assert_eq!(names(&page), ["x", "y"]);
}

#[test]
fn manual_membership_change_is_undoable() {
    let mut page = opened("members", Micros(900_000.0));
    let leader = page.model.run().cursor.view.leader().expect("a leader");
    let change = MembershipChange { observe: vec![NodeId(5)], ..MembershipChange::default() };
    page.run(Action::Act(Command::Reconfigure { node: leader, change }));
    page.run(Action::Seek(Micros(990_000.0)));
    assert_eq!(page.model.run().cursor.view.members().observers, [NodeId(5)]);
    page.run(Action::Undo);
    page.run(Action::Seek(Micros(990_000.0)));
    assert!(page.model.run().cursor.view.members().observers.is_empty());
}

#[test]
fn manual_edge_subscription_is_undoable() {
    let mut page = Page::open();
    page.run(Action::Open {
        scenario: scenarios::by_id("members").expect("a built-in scenario").toml.into(),
        at: Some(Micros(900_000.0)),
    });
    let leader = page.model.run().cursor.view.leader().expect("a leader");
    assert!(page.model.run().subscribed.is_empty());
    let keys = vec!["cart/1".to_owned(), "user".to_owned()];
    page.run(Action::Act(Command::Subscribe { node: leader, edges: vec![NodeId(4)], keys }));
    page.run(Action::Seek(Micros(980_000.0)));
    assert!(page.model.run().cursor.view.members().edge(NodeId(4)).is_some());
    assert_eq!(*page.model.run().subscribed, ["cart", "user"]);
    page.run(Action::Undo);
    assert!(page.model.run().subscribed.is_empty());
}

#[test]
fn pbft_has_own_capabilities_and_checks() {
    let page = opened("pbft-silent-primary", Micros(600_000.0));
    let offered = page.model.run().offered();
    assert!(offered.crash);
    assert!(offered.propose);
    assert!(!(offered.reads || offered.transfer || offered.snapshot));
    assert!(offered.members, "voters change by epochs");
    let checked = page.model.run().cursor.view.checked_properties();
    assert!(checked.contains(&"Agreement"), "{checked:?}");
    assert!(!checked.contains(&"Election safety"), "{checked:?}");
    let raft = opened("leader-lost", Micros(600_000.0));
    assert!(raft.model.run().offered().reads);
    assert!(raft.model.run().cursor.view.checked_properties().contains(&"Election safety"));
}

/// The jump lands after the event, so the node's state matches the event's description.
#[test]
fn hybrid_board_matches_event_at_marks() {
    use quorumscope_lab::presentation::timeline::MarkKind;
    use quorumscope_lab::presentation::view_model::{Board, board};
    let mut page = opened("hybrid-members", Micros(20_000_000.0));
    page.seek(Micros(20_000_000.0));
    let marks = page.model.run().cursor.marks.marks.clone();
    let description = |page: &Page, node: NodeId| {
        let Some(Board::Grids(grids)) = board(&page.model.run().cursor.view, 8) else { panic!("the hybrid has grids") };
        grids.into_iter().find(|grid| grid.node == node).expect("a grid each").description
    };
    let mut counts_by_kind = std::collections::BTreeMap::new();
    page.run(Action::Seek(Micros::ZERO));
    while page.model.run().cursor.time < Micros(20_000_000.0) {
        let before = page.model.run().cursor.position;
        page.run(Action::NextMark);
        let position = page.model.run().cursor.position;
        assert!(position > before);
        for mark in marks.iter().filter(|mark| mark.position > before && mark.position <= position) {
            let Some(node) = mark.node else { continue };
            if page.model.run().cursor.view.nodes[&node].is_byzantine {
                continue;
            }
            let text = description(&page, node);
            match mark.kind {
                MarkKind::Switch => assert!(text.starts_with("PBFT:"), "{text}"),
                MarkKind::Return => assert!(!text.contains("PBFT") && !text.contains("stopped"), "{text}"),
                MarkKind::Epoch => assert!(text.starts_with("epoch 1"), "{text}"),
                _ => continue,
            }
            *counts_by_kind.entry(mark.kind).or_insert(0) += 1;
        }
    }
    assert_eq!(counts_by_kind.len(), 3, "{counts_by_kind:?}");
    let position = page.model.run().cursor.position;
    let time = page.model.run().cursor.time;
    page.run(Action::PreviousMark);
    assert!(page.model.run().cursor.position < position, "the cursor moves back");
    assert!(page.model.run().cursor.time <= time, "the cursor moves back");
    let switch = marks.iter().find(|mark| mark.kind == MarkKind::Switch).expect("a switch mark");
    page.model.player_mut().run_mut().cursor.go_to(switch.position, Micros::ZERO);
    let early_text = description(&page, switch.node.expect("a node has switched"));
    assert!(early_text.starts_with("switching"), "within one event, the note precedes the status: {early_text}");
}

#[test]
fn end_key_waits_for_records_in_flight() {
    let until = Time(1_500_000);
    let scenario = Document::from(scenarios::first().toml).prolonged();
    let open = || Action::Open { scenario: scenario.clone(), at: None };
    let mut responses = Vec::new();
    let request = Request::Open { scenario: scenario.text().into(), until, choices: String::new() };
    Engine::default().handle(request, &mut |response| responses.push(response));
    for delivered in 0..responses.len() {
        let mut model = Model::new(Capabilities::SIMULATION, Pace::Smooth);
        let mut actions: Vec<_> = responses.iter().cloned().map(Action::Response).collect();
        actions.insert(delivered, Action::ToEnd);
        model.update(open());
        for action in actions {
            model.update(action);
        }
        assert_eq!(model.run().cursor.time, Micros::from(until), "End after {delivered} responses");
    }
}
