//! Tests of the reducer with the real engine and no browser.

use std::collections::VecDeque;

use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::record::{Body, Command, Direction, Endpoint, Record, Role};
use quorumscope_core::types::{MonoTime, NodeId, RecordId, Time};
use quorumscope_lab::scenario::Scenario;
use quorumscope_lab::state::Liveness;

use super::selection::{Selection, Tool};
use super::*;
use crate::document::Document;
use crate::scenarios;
use crate::source::simulation::Engine;
use crate::source::{Request, Response};
use crate::timeline::playback::OPENING_LEAD_MS;

/// A model with an engine that responds synchronously.
pub(crate) struct Page {
    pub(crate) model: Model,
    pub(crate) engine: Engine,
}

impl Page {
    /// A page that has not opened anything yet.
    pub(crate) fn empty() -> Self {
        Self { model: Model::new(Capabilities::SIMULATION, Pace::Smooth), engine: Engine::default() }
    }

    pub(crate) fn with_first_scenario() -> Self {
        let mut page = Self::empty();
        page.dispatch(Action::Open { scenario: Document::from(scenarios::first().toml).prolonged(), at: None });
        page
    }

    pub(crate) fn dispatch(&mut self, action: Action) {
        let effects = self.model.update(action);
        self.perform(effects);
    }

    /// Follows a link.
    pub(crate) fn navigate(&mut self, fragment: &str) {
        let effects = self.model.navigate(crate::share::link::parse(fragment));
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
    pub(crate) fn seek(&mut self, time: Micros) {
        while self.model.run().cursor.known_until < time && !self.model.run().is_finished {
            self.dispatch(Action::Seek(self.model.run().cursor.known_until));
        }
        self.dispatch(Action::Seek(time));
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
    let page = Page::with_first_scenario();
    let deadline = page.model.run().cursor.first_deadline().expect("a timer ends in the first second and a half");
    let time_to_deadline = deadline - page.model.run().cursor.time;
    let expected = page.model.player().playback.speed.span(OPENING_LEAD_MS);
    assert!((time_to_deadline - expected).abs() < Micros(1.0));
    assert!(!page.model.player().playback.playing);
    assert_eq!(page.model.run().cursor.view.nodes.len(), 5);
}

#[test]
fn step_back_reverses_step_forward() {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::StepForward);
    let position = page.model.run().cursor.position;
    let view = page.model.run().cursor.view.clone();
    page.dispatch(Action::StepForward);
    assert!(page.model.run().cursor.position > position);
    page.dispatch(Action::StepBack);
    assert_eq!(page.model.run().cursor.position, position);
    assert!(*page.model.run().cursor.view == *view);
}

#[test]
fn past_edit_replaces_future_and_is_undoable() {
    let mut page = Page::with_first_scenario();
    let original_marks = page.mark_times();
    page.dispatch(Action::Seek(Micros(300_000.0)));
    page.dispatch(Action::Execute(Command::Crash(NodeId(1))));
    assert_eq!(page.liveness(1), Liveness::Crashed);
    assert_ne!(page.mark_times(), original_marks);

    let offers_undo = page.model.player().notice.as_ref().is_some_and(|notice| notice.offers_undo);
    let had_later_marks = original_marks.iter().any(|at| *at > 300_000);
    assert!(offers_undo || !had_later_marks);
    page.dispatch(Action::Undo);
    assert_eq!(page.liveness(1), Liveness::Up);
    assert_eq!(page.mark_times()[..original_marks.len()], original_marks);
    page.dispatch(Action::Redo);
    assert_eq!(page.liveness(1), Liveness::Crashed);
}

#[test]
fn later_edit_keeps_earlier_edits() {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Seek(Micros(300_000.0)));
    page.dispatch(Action::Execute(Command::Crash(NodeId(1))));
    page.dispatch(Action::Seek(Micros(340_000.0)));
    page.dispatch(Action::Execute(Command::Crash(NodeId(2))));
    page.dispatch(Action::Seek(Micros(400_000.0)));
    assert_eq!(page.liveness(1), Liveness::Crashed);
    assert_eq!(page.liveness(2), Liveness::Crashed);
}

#[test]
fn rejected_command_only_shows_notice() {
    let mut page = Page::with_first_scenario();
    let records = page.model.run().cursor.marks.records;
    page.dispatch(Action::Execute(Command::Restart(NodeId(1))));
    assert_eq!(page.model.run().cursor.marks.records, records);
    assert!(page.model.player().notice.as_ref().is_some_and(|notice| notice.is_error));
    assert!(!page.model.player().can_undo());
}

#[test]
fn jump_moves_to_adjacent_mark() {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Seek(Micros::ZERO));
    let marks = page.mark_times();
    page.dispatch(Action::NextMark);
    page.dispatch(Action::NextMark);
    page.dispatch(Action::PreviousMark);
    assert_eq!(page.model.run().cursor.time, Micros(marks[0] as f64));
}

#[test]
fn jump_past_known_records_extends_run() {
    let mut page = open_built_in_at("members", Micros(100_000.0));
    for _ in 0..20 {
        let old_position = page.model.run().cursor.position;
        let old_time = page.model.run().cursor.time;
        page.dispatch(Action::NextMark);
        let cursor = &page.model.run().cursor;
        assert!(cursor.position > old_position, "{old_position}, {}", cursor.position);
        assert!(cursor.time >= old_time, "{old_time:?}, {:?}", cursor.time);
    }
    assert!(page.model.run().cursor.time > Micros(2_000_000.0));
}

#[test]
fn partition_tool_splits_and_heals() {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Tool(Tool::Partition(std::collections::BTreeSet::new())));
    page.dispatch(Action::ToggleNode(NodeId(1)));
    page.dispatch(Action::ToggleNode(NodeId(2)));
    page.dispatch(Action::ConfirmChoice);
    assert_eq!(crate::scene::ring::groups(&page.model.run().cursor.view).len(), 2);
    page.dispatch(Action::Execute(Command::Heal));
    assert_eq!(crate::scene::ring::groups(&page.model.run().cursor.view).len(), 1);
}

#[test]
fn second_partition_keeps_earlier_sides_and_cuts() {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open { scenario: "protocol = 'raft'\nnodes = 9".into(), at: Some(Micros(400_000.0)) });
    let partition = |page: &mut Page, side: &[u32]| {
        page.dispatch(Action::Tool(Tool::Partition(side.iter().copied().map(NodeId).collect())));
        page.dispatch(Action::ConfirmChoice);
        let sides = crate::scene::ring::groups(&page.model.run().cursor.view);
        Vec::from_iter(sides.iter().map(|side| Vec::from_iter(side.iter().map(|node| node.0))))
    };
    let link = Direction { from: Endpoint::Node(NodeId(8)), to: Endpoint::Node(NodeId(9)) };
    page.dispatch(Action::Execute(Command::Cut(link)));

    partition(&mut page, &[1, 2, 3]);
    assert_eq!(partition(&mut page, &[4, 5, 6]), [[1, 2, 3], [4, 5, 6], [7, 8, 9]]);
    assert_eq!(partition(&mut page, &[3, 4]), [&[1, 2][..], &[3, 4], &[5, 6], &[7, 8, 9]]);
    assert!(page.model.run().cursor.view.cut.contains(&(link.from, link.to)));

    page.dispatch(Action::Undo);
    assert_eq!(crate::scene::ring::groups(&page.model.run().cursor.view).len(), 3, "a partition is one edit");
}

#[test]
fn built_in_scenarios_open_with_their_titles() {
    for built_in in scenarios::all().step_by(crate::sweep::stride()) {
        let mut page = Page::with_first_scenario();
        page.dispatch(Action::Open { scenario: built_in.toml.into(), at: Some(Micros(1_500_000.0)) });
        assert_eq!(page.model.run().cursor.view.name, built_in.title);
        assert_eq!(page.model.player().notice, None, "{}", built_in.id);
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn built_in_scenarios_survive_reseeding_and_crashes() {
    for built_in in scenarios::all() {
        for seed in crate::sweep::long::seeds(1..13) {
            for crash_time in [None, Some(Micros(430_000.0)), Some(Micros(1_000_000.0))] {
                let mut scenario = Scenario { seed, ..Scenario::from_toml(built_in.toml).expect("it is a scenario") };
                // Ed25519 would take most of this test's time, so only the first seed uses it.
                if seed > 1 && scenario.protocol.is_bft() {
                    scenario.signer = quorumscope_lab::keys::Scheme::Cheap;
                }

                let end = Micros::from(scenario.until);
                let mut page = Page::with_first_scenario();
                page.dispatch(Action::Open { scenario: scenario.into(), at: crash_time });
                if crash_time.is_some()
                    && let Some(leader) = page.first_node_in_leader_role()
                {
                    page.dispatch(Action::Execute(Command::Crash(leader)));
                }
                page.dispatch(Action::Seek(page.model.run().cursor.known_until));
                while !page.model.run().is_finished {
                    page.dispatch(Action::Seek(page.model.run().cursor.known_until));
                }

                let error = page.model.player().notice.as_ref().filter(|notice| notice.is_error);
                assert_eq!(error, None, "{} with seed {seed}, a crash at {crash_time:?}", built_in.id);
                assert!(page.model.run().cursor.known_until >= end, "{} with seed {seed}", built_in.id);
            }
        }
    }
}

#[test]
fn skipped_step_is_reported_when_passed() {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open {
        scenario: scenarios::by_id("leader-lost").expect("a built-in scenario").toml.into(),
        at: Some(Micros(410_000.0)),
    });
    let leader = page.first_node_in_leader_role();
    page.dispatch(Action::Execute(Command::Crash(leader.expect("a leader"))));
    page.dispatch(Action::Notice(None));
    page.dispatch(Action::Seek(Micros(415_000.0)));
    assert_eq!(page.model.player().notice, None);

    page.dispatch(Action::Seek(Micros(425_000.0)));
    let notice = page.model.player().notice.clone().expect("the step was passed");
    assert!(notice.text.contains("420"), "{notice:?}");
    assert!(notice.text.contains("no running node is leader"), "{notice:?}");
    assert!(!notice.is_error, "{notice:?}");
}

#[test]
fn operation_is_pending_until_session_opens() {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open { scenario: "protocol = 'raft'\nnodes = 3".into(), at: Some(Micros::ZERO) });
    let operation = Operation::Set { key: "x".into(), value: "1".into() };
    page.dispatch(Action::Execute(Command::Propose { to: None, operation: operation.encode() }));
    assert_eq!(page.model.run().unsent_operations(), [operation.to_string()]);
    page.dispatch(Action::Seek(Micros(1_400_000.0)));
    assert_eq!(page.model.run().unsent_operations(), Vec::<String>::new(), "the client has sent it");
}

/// A live cluster whose first record is at 50 s.
fn live_model() -> Model {
    let mut model = Model::new(Capabilities::LIVE, Pace::Smooth);
    let capabilities = Capabilities { crash: true, ..Capabilities::LIVE };
    model.update(Action::Response(Response::Attached { capabilities }));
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
    model.update(Action::Response(Response::Streamed {
        records: records.into(),
        known_until: Time(53_000_000),
        sizes: Default::default(),
    }));
    model
}

#[test]
fn live_timeline_starts_at_first_record() {
    let mut model = live_model();
    assert_eq!(model.player().timeline_window(), (Micros(50_000_000.0), Micros(53_000_000.0)));
    model.update(Action::Seek(Micros::ZERO));
    assert_eq!(model.run().cursor.time, Micros(50_000_000.0));
    assert_eq!(model.run().cursor.position, 1);
}

#[test]
fn live_command_while_rewound_shows_notice() {
    let mut model = live_model();
    model.update(Action::Seek(Micros(51_000_000.0)));
    model.update(Action::Execute(Command::Crash(NodeId(2))));
    model.update(Action::Response(Response::Executed { at: Time(53_000_000), scenario: String::new() }));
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
    assert_eq!(model.run().source_capabilities(), Capabilities::LIVE);
}

pub(super) fn open_built_in_at(id: &str, at: Micros) -> Page {
    let mut page = Page::with_first_scenario();
    let scenario = scenarios::by_id(id).expect("a built-in scenario").toml.into();
    page.dispatch(Action::Open { scenario, at: Some(at) });
    page
}

#[test]
fn workflow_command_is_pending_until_sent() {
    let mut page = open_built_in_at("workflow", Micros(100_000.0));
    assert_eq!(page.model.run().scenario.machine(), MachineKind::Workflow);
    let command = AnyCommand::parse(MachineKind::Workflow, "update case c1 v9 open").expect("a command");
    page.dispatch(Action::Execute(Command::Propose { to: None, operation: command.encode() }));
    assert_eq!(page.model.run().unsent_operations(), ["update case c1 v9 open"]);
    page.seek(Micros(1_990_000.0));
    assert!(page.model.run().unsent_operations().is_empty());
}

#[test]
fn selected_node_state_follows_cursor() {
    let mut page = open_built_in_at("ttl", Micros(1_500_000.0));
    let stored_keys = |page: &Page| {
        let (_, contents) = page.model.run().insight.state.as_ref().expect("the state is known");
        contents.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>()
    };
    page.dispatch(Action::Select(Some(Selection::Node(NodeId(1)))));
    assert_eq!(stored_keys(&page), ["x", "y"]);
    page.seek(Micros(2_900_000.0));
    assert_eq!(stored_keys(&page), ["y"]);
    page.dispatch(Action::Seek(Micros(1_500_000.0)));
    assert_eq!(stored_keys(&page), ["x", "y"]);
}

#[test]
fn manual_membership_change_is_undoable() {
    let mut page = open_built_in_at("members", Micros(900_000.0));
    let leader = page.model.run().cursor.view.leader().expect("a leader");
    let change = MembershipChange { observe: vec![NodeId(5)], ..MembershipChange::default() };
    page.dispatch(Action::Execute(Command::Reconfigure { node: leader, change }));
    page.dispatch(Action::Seek(Micros(990_000.0)));
    assert_eq!(page.model.run().cursor.view.members().observers, [NodeId(5)]);
    page.dispatch(Action::Undo);
    page.dispatch(Action::Seek(Micros(990_000.0)));
    assert!(page.model.run().cursor.view.members().observers.is_empty());
}

#[test]
fn manual_edge_subscription_is_undoable() {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open {
        scenario: scenarios::by_id("members").expect("a built-in scenario").toml.into(),
        at: Some(Micros(900_000.0)),
    });
    let leader = page.model.run().cursor.view.leader().expect("a leader");
    assert!(page.model.run().subscribed.is_empty());
    let keys = vec!["cart/1".to_owned(), "user".to_owned()];
    page.dispatch(Action::Execute(Command::Subscribe { node: leader, edges: vec![NodeId(4)], keys }));
    page.dispatch(Action::Seek(Micros(980_000.0)));
    assert!(page.model.run().cursor.view.members().edge(NodeId(4)).is_some());
    assert_eq!(*page.model.run().subscribed, ["cart", "user"]);
    page.dispatch(Action::Undo);
    assert!(page.model.run().subscribed.is_empty());
}

#[test]
fn pbft_has_own_capabilities_and_checks() {
    let page = open_built_in_at("pbft-silent-primary", Micros(600_000.0));
    let capabilities = page.model.run().capabilities();
    assert!(capabilities.crash);
    assert!(capabilities.propose);
    assert!(!(capabilities.reads || capabilities.transfer || capabilities.snapshot));
    assert!(capabilities.members, "voters change by epochs");
    let properties = page.model.run().cursor.view.checked_properties();
    assert!(properties.contains(&"Agreement"), "{properties:?}");
    assert!(!properties.contains(&"Election safety"), "{properties:?}");

    let raft = open_built_in_at("leader-lost", Micros(600_000.0));
    assert!(raft.model.run().capabilities().reads);
    assert!(raft.model.run().cursor.view.checked_properties().contains(&"Election safety"));
}

/// The jump lands after the event, so the node's state matches the event's description.
#[test]
fn hybrid_board_matches_event_at_marks() {
    use quorumscope_view::timeline::MarkKind;
    use quorumscope_view::view_model::{Board, board};
    let mut page = open_built_in_at("hybrid-members", Micros(20_000_000.0));
    page.seek(Micros(20_000_000.0));
    let marks = page.model.run().cursor.marks.marks.clone();
    let description = |page: &Page, node: NodeId| {
        let Some(Board::Tallies(replicas)) = board(&page.model.run().cursor.view, 8) else { panic!("no tallies") };
        let (_, activity) = replicas.into_iter().find(|(id, _)| *id == node).expect("the board has every node");
        activity
    };

    // Jump from mark to mark, and compare each mark with the board of its node.
    let mut counts_by_kind = std::collections::BTreeMap::new();
    page.dispatch(Action::Seek(Micros::ZERO));
    while page.model.run().cursor.time < Micros(20_000_000.0) {
        let old_position = page.model.run().cursor.position;
        page.dispatch(Action::NextMark);
        let position = page.model.run().cursor.position;
        assert!(position > old_position);
        for mark in marks.iter().filter(|mark| mark.position > old_position && mark.position <= position) {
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
    page.dispatch(Action::PreviousMark);
    assert!(page.model.run().cursor.position < position, "the cursor moves back");
    assert!(page.model.run().cursor.time <= time, "the cursor moves back");

    let switch = marks.iter().find(|mark| mark.kind == MarkKind::Switch).expect("a switch mark");
    page.model.player_mut().run_mut().cursor.seek_position(switch.position, Micros::ZERO);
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
