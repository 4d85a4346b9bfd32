//! Plays the first screen's cluster frame by frame. Durations are sums of frame times, not wall time.

use quorumscope_core::record::Command;
use quorumscope_core::types::NodeId;
use quorumscope_figure::draw::cluster::{ClusterPicture, Highlights};
use quorumscope_figure::draw::logs;
use quorumscope_figure::draw::stage::Stage;
use quorumscope_figure::draw::traffic::TrafficFrame;
use quorumscope_figure::shape::{Bounds, Geometry, Shape, legibility_faults};
use quorumscope_lab::scenario::Scenario;
use quorumscope_view::View;
use quorumscope_view::captions::Caption;
use quorumscope_view::view_model;

use super::model::{Home, HomeAction, MAX_AGE, PROTOCOLS};
use super::view::{picture_details, picture_space};
use crate::model::Action;
use crate::model::faults::Fault;
use crate::model::selection::Sheet;
use crate::model::speed::Speed;
use crate::model::tests::Page;
use crate::narration::model::NarrationAction;
use crate::scene::layout::{Layout, Size, Space};
use crate::scene::motion::{Micros, Pace};
use crate::share::link;

pub(super) const FRAME_MS: f64 = 50.0;
const PLAY_TIMEOUT_MS: f64 = 240_000.0;

// Indices into `PROTOCOLS`.
pub(super) const RAFT: usize = 0;
const PAXOS: usize = 1;
pub(super) const PBFT: usize = 2;
pub(super) const HOTSTUFF: usize = 3;

/// The picture's size after the first action, in windows of 1440×900, 1366×650 and 390×664.
pub(super) const PICTURE_SIZES: [Size; 3] = [
    Size { width: 1432.0, height: 655.0 },
    Size { width: 1358.0, height: 409.0 },
    Size { width: 390.0, height: 374.0 },
];

/// A page that shows the first screen with `PROTOCOLS[protocol]`.
pub(super) fn open_home_page(protocol: usize) -> Page {
    let mut page = Page::empty();
    page.navigate("");
    if protocol != RAFT {
        page.dispatch(Action::Home(HomeAction::Start(PROTOCOLS[protocol].0)));
    }
    page
}

impl Page {
    pub(super) fn home(&self) -> &Home {
        self.model.home().expect("the first screen is shown")
    }

    pub(super) fn narration(&self) -> String {
        let Caption { headline, detail, principle, .. } = &*self.model.run().narration.caption;
        format!("{headline} {detail} {principle}")
    }

    pub(super) fn inject(&mut self, fault: Fault) {
        self.dispatch(Action::Fault(fault));
    }
}

/// Plays until `is_done` is true, and returns the milliseconds played. Panics after four minutes, or if the score
/// differs from the acknowledged writes by more than the outstanding ones.
pub(super) fn play_until(page: &mut Page, is_done: impl Fn(&Page) -> bool) -> f64 {
    let mut played_ms = 0.0;
    while !is_done(page) {
        page.dispatch(Action::Frame(FRAME_MS));
        played_ms += FRAME_MS;
        let Home { view, committed, .. } = page.home();
        let is_counted = matches!(committed.checked_sub(acknowledged_writes(view)), Some(0..=2));
        assert!(is_counted || !view.violations.is_empty(), "{}: {committed} writes", view.name);
        assert!(played_ms < PLAY_TIMEOUT_MS, "{}: {}", page.home().view.name, page.narration());
    }
    played_ms
}

/// The first screen's picture. The table has its own coordinates.
pub(super) struct Frame {
    pub cluster: ClusterPicture,
    pub background: Vec<Shape>,
    pub nodes: Vec<Shape>,
    pub messages: Vec<Shape>,
    pub table: Vec<Shape>,
    /// The shapes that move over the table.
    pub table_overlay: Vec<Shape>,
    pub table_place: Bounds,
    pub table_size: Size,
    /// The space for the ring. Its layout is higher if it has to scroll.
    pub ring_size: Size,
}

impl Frame {
    pub(super) fn new(page: &Page, space: Space) -> Self {
        let view = &page.home().view;
        let run = page.model.run();
        let step = &*run.narration.step;
        let stage = Stage::new(view, space, picture_details(Pace::Smooth), false, step.focus.as_ref());
        let (table_place, options) = stage.table.expect("every picture has space for the table");
        let layout = Layout::scrollable(stage.ring, &stage.details.participants(view));
        let cluster = ClusterPicture::new(view, layout, stage.details, false);
        Self {
            background: cluster.background(view, None),
            nodes: cluster.nodes(&Highlights { named: step.named_nodes(), ..Highlights::default() }),
            messages: cluster.messages(view, Self::traffic(page), &[]),
            table: logs::draw(view, &options, None, None),
            table_overlay: logs::moving(view, &options, None, run.cursor.time, Pace::Smooth),
            table_place,
            ring_size: stage.ring.size,
            table_size: options.space.size,
            cluster,
        }
    }

    pub(super) fn traffic(page: &Page) -> TrafficFrame<'_> {
        let run = page.model.run();
        TrafficFrame { step: Some(&run.narration.step), ..TrafficFrame::at(run.cursor.time) }
    }

    pub(super) fn of_size(page: &Page, size: Size) -> Self {
        Self::new(page, picture_space(size, false))
    }

    /// The texts that overlap or leave their part of the picture.
    pub(super) fn faults(&self) -> Vec<String> {
        let ring = [&self.background[..], &self.nodes].concat();
        [
            legibility_faults(&ring, self.cluster.layout.space.size, &[]),
            legibility_faults(&self.table, self.table_size, &[]),
        ]
        .concat()
    }
}

/// All texts in `shapes`, each followed by a bar.
pub(super) fn texts(shapes: &[Shape]) -> String {
    let mut joined = String::new();
    for shape in shapes {
        if let Geometry::Text(_, text, _) = &shape.geometry {
            joined.extend([text, "|"]);
        }
        joined += &texts(shape.children());
    }
    joined
}

#[test]
fn third_write_moves_from_the_first_frame() {
    let mut page = open_home_page(RAFT);
    assert!(!page.home().view.messages.is_empty() && page.home().committed == 2, "the third write is in flight");
    let opening_time = page.model.run().cursor.time;
    page.dispatch(Action::Frame(FRAME_MS));
    assert!(page.model.run().cursor.time > opening_time);
    play_until(&mut page, |page| page.home().committed == 3);
}

#[test]
fn every_protocol_commits_through_each_fault() {
    for protocol in 0..PROTOCOLS.len() {
        let mut page = open_home_page(protocol);
        for fault in [Fault::CrashLeader, Fault::RestartAll, Fault::TogglePartition, Fault::TogglePartition] {
            play_until(&mut page, |page| page.home().view.leader().is_some());
            page.inject(fault);
            let committed_before = page.home().committed;
            play_until(&mut page, |page| page.home().committed > committed_before);
            play_until(&mut page, |page| page.home().committed > committed_before + 1);
            for size in PICTURE_SIZES {
                let case = format!("{} after {fault:?} in {size:?}", page.home().view.name);
                assert_eq!(Frame::of_size(&page, size).faults(), [""; 0], "{case}");
            }
        }
        assert_eq!(page.home().view.violations, []);
    }
}

#[test]
fn two_leaders_and_their_resolution_are_narrated() {
    let narrates = |text: &'static str| move |page: &Page| page.narration().contains(text);
    // After 20 writes, the old leader needs a snapshot.
    for (protocol, writes) in [(RAFT, 1), (RAFT, 20), (PAXOS, 1), (PBFT, 1)] {
        let mut page = open_home_page(protocol);
        page.inject(Fault::TogglePartition);
        play_until(
            &mut page,
            narrates(if protocol == RAFT {
                "both act as leader. n1 cannot reach a quorum"
            } else {
                "cannot reach a quorum"
            }),
        );
        for _ in 0..writes {
            let committed_before = page.home().committed;
            play_until(&mut page, |page| page.home().committed > committed_before);
        }

        // Heal the partition.
        page.inject(Fault::TogglePartition);
        if protocol == RAFT {
            play_until(&mut page, narrates("x=3 from term 1 is gone"));
            assert!(page.model.run().narration.episodes.iter().any(|episode| episode.text.contains("n1 stepped down")));
        }
        play_until(&mut page, narrates("has the result"));
    }
}

#[test]
fn minority_commits_nothing_and_narration_explains() {
    let mut page = open_home_page(RAFT);
    for node in 1..=3 {
        page.inject(Fault::Toggle(NodeId(node)));
    }
    for _ in 0..400 {
        page.dispatch(Action::Frame(FRAME_MS));
    }
    assert_eq!(page.home().committed, 2);
    assert!(page.narration().contains("A decision needs 3 of 5 voters"));
    page.inject(Fault::Toggle(NodeId(2)));
    play_until(&mut page, |page| page.home().committed == 3);
}

#[test]
#[ignore = "slow without optimisation"]
fn old_run_is_replaced_with_its_faults() {
    for (protocol, fault) in
        [(RAFT, Fault::Toggle(NodeId(2))), (PAXOS, Fault::TogglePartition), (PBFT, Fault::AddByzantine)]
    {
        let fault_state = |view: &View| {
            let nodes: Vec<_> = view.nodes.values().map(|node| (node.liveness, node.is_byzantine)).collect();
            (nodes, view.cut.clone())
        };
        let mut page = open_home_page(protocol);
        page.inject(fault);
        assert_eq!(page.model.player().notice, None);
        let injected_faults = fault_state(&page.home().view);

        // Play until the run is due for replacement.
        page.dispatch(Action::Speed(Speed::REAL));
        play_until(&mut page, |page| page.model.run().cursor.time >= MAX_AGE);
        let records = page.model.run().cursor.marks.records;
        assert!(page.home().committed > 50, "{} writes, {records} records", page.home().committed);
        assert!(records < 100_000, "{} writes, {records} records", page.home().committed);

        // The next frame starts a new run with the same faults and speed.
        page.dispatch(Action::Frame(FRAME_MS));
        assert!(page.model.run().cursor.marks.records < records / 5);
        assert_eq!(fault_state(&page.home().view), injected_faults);
        assert_eq!(page.model.player().playback.speed, Speed::REAL);
        play_until(&mut page, |page| page.home().committed > 3);
    }
}

fn acknowledged_writes(view: &View) -> u64 {
    let operations = view.clients.values().flat_map(|client| &client.operations);
    operations.filter(|operation| operation.completion.is_some()).count() as u64
}

#[test]
fn rewinding_restores_score_and_narration() {
    let mut page = open_home_page(RAFT);
    let time = page.model.run().cursor.time;
    page.inject(Fault::TogglePartition);
    play_until(&mut page, |page| page.home().committed > 3);
    page.inject(Fault::TogglePartition);
    play_until(&mut page, |page| page.narration().contains("is gone"));
    let furthest_position = page.model.run().cursor.location();
    page.dispatch(Action::Seek(time - Micros(1.0)));
    assert!(page.home().view.cut.is_empty());
    assert_eq!(page.home().committed, 2);
    assert!(page.narration().contains("Bob has the result of y=2"));
    page.dispatch(Action::Seek(MAX_AGE));
    assert_eq!(page.model.run().cursor.location(), furthest_position);
}

#[test]
fn episode_replays_and_stays_listed() {
    let mut page = open_home_page(PBFT);
    page.inject(Fault::CrashLeader);
    play_until(&mut page, |page| page.narration().contains("entered view 1"));
    let episodes = page.model.run().narration.episodes.to_vec();

    page.dispatch(Action::Narration(NarrationAction::Replay(episodes[0].at)));
    assert_eq!(page.model.run().narration.begun_count, 1);
    assert!(page.narration().starts_with(&episodes[0].text) && page.model.player().playback.playing);
    assert_eq!(*page.model.run().narration.episodes, episodes);
}

#[test]
fn rule_link_opens_the_step_in_the_laboratory() {
    for (protocol, rule) in [(RAFT, Some("tally.majority")), (PBFT, Some("plan.prepared")), (PAXOS, None)] {
        let mut page = open_home_page(protocol);
        page.inject(Fault::CrashLeader);
        play_until(&mut page, |page| page.home().view.leader().is_some());
        let link = page.model.run().narration.caption.rule.expect("a node has applied a rule");
        page.dispatch(Action::Narration(NarrationAction::ShowRule(link)));

        let player = page.model.player();
        let selected_row = player.debugger.step.as_ref().zip(player.debugger.row).map(|(step, row)| &step.rules[row]);
        assert!(page.model.is_laboratory() && player.selection.is_some());
        assert_eq!(player.sheet, Some(if rule.is_some() { Sheet::Debugger } else { Sheet::Inspector }));
        assert_eq!(selected_row.map(|row| row.rule.name.as_str()), rule);
    }
}

#[test]
fn screen_readers_hear_episodes_and_paused_writes() {
    let mut page = open_home_page(RAFT);
    page.inject(Fault::CrashLeader);
    play_until(&mut page, |page| page.model.player().announcement().starts_with("The leader, n1, crashed."));
    play_until(&mut page, |page| page.narration().contains("has the result"));
    assert!(!page.model.player().announcement().contains("has the result"));
    page.dispatch(Action::TogglePlay);
    assert_eq!(page.model.player().announcement(), page.narration().trim_end());
}

#[test]
fn link_and_laboratory_continue_the_run() {
    for protocol in 0..PROTOCOLS.len() {
        let mut page = open_home_page(protocol);
        for fault in [Fault::Toggle(NodeId(2)), Fault::Toggle(NodeId(3)), Fault::RestartAll, Fault::AddByzantine] {
            page.dispatch(Action::Frame(FRAME_MS));
            page.inject(fault);
        }
        play_until(&mut page, |page| page.home().committed > 3);
        assert_eq!(page.model.player().notice, None);

        // Both a share link and the header's link continue from this view.
        let view = page.home().view.clone();
        let link = link::make_share_fragment(&page.model, false).expect("the run has a scenario");
        let mut recipient = Page::with_first_scenario();
        recipient.navigate(&link);
        assert!(*recipient.home().view == *view && !recipient.model.player().playback.playing, "{}", view.name);
        recipient.navigate("#laboratory");
        page.navigate("#laboratory");
        for mut laboratory in [page, recipient] {
            assert!(*laboratory.model.run().cursor.view == *view, "{}", view.name);
            assert!(laboratory.model.laboratory.is_editable(), "{}", view.name);
            laboratory.dispatch(Action::Seek(laboratory.model.run().cursor.time + Micros(2_000_000.0)));
            assert!(
                acknowledged_writes(&laboratory.model.run().cursor.view) > acknowledged_writes(&view) + 1,
                "{}",
                view.name
            );
        }
    }
}

#[test]
fn first_screen_resumes_only_its_own_run() {
    for (command, is_resumed) in [(Command::Crash(NodeId(2)), true), (Command::Pause(NodeId(2)), false)] {
        let mut page = open_home_page(PBFT);
        page.navigate("#laboratory");
        page.dispatch(Action::Execute(command));
        let scenario = page.model.run().scenario.clone();
        page.navigate("");
        assert_eq!(page.model.run().scenario == scenario, is_resumed);
        assert_eq!(page.home().view.is_bft(), is_resumed);
    }
}

#[test]
fn one_byzantine_node_is_tolerated_but_not_two() {
    assert_eq!(Fault::AddByzantine.commands(&open_home_page(RAFT).home().view), None);
    for protocol in [PBFT, HOTSTUFF] {
        let mut page = open_home_page(protocol);
        page.inject(Fault::AddByzantine);
        assert!(page.narration().contains("began to lie"));
        page.dispatch(Action::Speed(Speed::NORMAL.faster().faster()));
        play_until(&mut page, |page| page.home().committed > 6);
        assert_eq!(page.home().view.violations, []);

        // A second Byzantine node is more than four nodes tolerate.
        page.inject(Fault::AddByzantine);
        assert_eq!(Fault::AddByzantine.commands(&page.home().view), None);
        // Whether HotStuff forks depends on the order of its leaders.
        let outcomes = if protocol == PBFT { &["is violated"][..] } else { &["is violated", "no guarantee holds"] };
        play_until(&mut page, |page| outcomes.iter().any(|text| page.narration().contains(text)));
    }
}

/// Sessions open at different times here, and one client runs out of operations first.
#[test]
fn clients_take_turns_until_each_has_finished() {
    let toml = |operations: &str| {
        format!(
            "protocol = 'raft'\nnodes = 3\n\
             client = [{{ operations = {operations}, takes_turns = true }}, {{ operations = 3, takes_turns = true }}]"
        )
    };
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open { scenario: toml("1").as_str().into(), at: Some(Micros(5_000_000.0)) });
    let writes = page.model.run().cursor.view.clients.values().flat_map(|client| &client.operations[1..]);
    let labels: Vec<_> = writes.map(|write| view_model::request_status(write).request).collect();
    assert_eq!(labels, ["x=1", "y=2", "y=3", "y=4"]);
    for operations in ["'endless'", "1, swaps = true"] {
        assert!(Scenario::from_toml(&toml(operations)).is_err_and(|error| error.message.contains("takes_turns")));
    }
}

#[test]
fn opening_logs_hold_a_write_of_each_client() {
    for protocol in 0..PROTOCOLS.len() {
        let page = open_home_page(protocol);
        let view = &page.home().view;
        let table = texts(&Frame::of_size(&page, PICTURE_SIZES[1]).table);
        // HotStuff's table shows the newest blocks, and a write takes four.
        for value in ["x=1|", "y=2|"].into_iter().skip(usize::from(protocol == HOTSTUFF)) {
            assert_eq!(table.matches(value).count(), view.nodes.len(), "{}: {table}", view.name);
        }
    }
}
