//! Tests of the geometry and the reducer on hand-written `Analysis` values.

use quorumscope_analysis::{
    Analysis, Arrow, Axis, Cause, Check, Ending, Lane, LaneId, LaneKind, Leadership, LineId, Mark, MarkKind, Span,
    SpanKind, Timestamp, Value,
};

use crate::index::{Event, Index};
use crate::model::{Action, Finding, Model, Notice, Surface, View};
use crate::scene::{self, MAX_LANES, MAX_SHAPES, RowSubject, Scene};
use crate::window::{Scale, Window};

const SECOND: Timestamp = 1_000_000;

fn numbered_lanes(count: u32, kind: LaneKind) -> Vec<Lane> {
    (0..count).map(|number| Lane { name: format!("n{number}"), kind, ..Lane::default() }).collect()
}

fn span(lane: u32, from: Timestamp, until: Timestamp, kind: SpanKind) -> Span {
    Span { lane: LaneId(lane), from, until, kind, term: None, text: String::new(), lines: vec![] }
}

fn mark(lane: u32, at: Timestamp, kind: MarkKind) -> Mark {
    Mark { lane: Some(LaneId(lane)), at, kind, text: "event".into(), count: 1, lines: vec![] }
}

/// Builds an analysis that ends at `end_s` seconds. One member leads until 40 s, and the other from 42 s.
fn analysis_with_leader_change(end_s: Timestamp) -> Analysis {
    let ending = Ending {
        cause: Cause::Paused,
        is_confirmed: false,
        explanation: "".into(),
        advice: "".into(),
        lines: vec![],
        sides: Vec::new(),
        nearby: Vec::new(),
    };
    let leader =
        |lane, from, until, ending| Leadership { term: None, leader: LaneId(lane), from, until, lines: vec![], ending };
    Analysis {
        axis: Axis::Elapsed,
        end: end_s * SECOND,
        lanes: numbered_lanes(2, LaneKind::Member),
        leaders: vec![leader(0, 0, Some(40 * SECOND), Some(ending)), leader(1, 42 * SECOND, None, None)],
        spans: vec![span(0, 0, 40 * SECOND, SpanKind::Leader), span(1, 42 * SECOND, end_s * SECOND, SpanKind::Leader)],
        marks: vec![mark(1, 41 * SECOND, MarkKind::Election)],
        ..Analysis::default()
    }
}

fn show_new(analysis: Analysis) -> Action {
    Action::Show { index: Index::new(analysis), live: false, update: false }
}

fn show_live_update(analysis: Analysis) -> Action {
    Action::Show { index: Index::new(analysis), live: true, update: true }
}

fn view_after(analysis: Analysis, actions: impl IntoIterator<Item = Action>) -> View {
    let mut model = Model::default();
    model.apply(show_new(analysis));
    for action in actions {
        model.apply(action);
    }
    model.view.expect("the analysis has lanes")
}

fn scene_of(view: &View) -> Scene {
    Scene::new(&view.index, view.scale())
}

/// The number of shapes is bounded, and the merged shapes account for every span and mark.
#[test]
fn large_input_merges_into_bounded_scene() {
    let points = || (0..60_000).map(|index: u32| (index % 30, Timestamp::from(index) * 10));
    let arrow = |(lane, sent): (u32, Timestamp)| {
        let to = LaneId((sent / 300 % 30) as u32);
        Arrow { from: LaneId(lane), to, sent, received: Some(sent + 5), is_lost: false, text: "".into(), lines: vec![] }
    };
    let analysis = Analysis {
        end: 600_000,
        lanes: numbered_lanes(30, LaneKind::Client),
        spans: points().map(|(lane, at)| span(lane, at, at + 2000, SpanKind::Done)).collect(),
        marks: points().map(|(lane, at)| mark(lane, at, MarkKind::Step)).collect(),
        arrows: points().map(arrow).collect(),
        ..Analysis::default()
    };

    let scene = scene_of(&view_after(analysis, [Action::Resize(3000.0)]));
    for shapes in [scene.bars.len(), scene.flags.len(), scene.arrow_shapes.len()] {
        assert!((MAX_SHAPES / 2..=MAX_SHAPES).contains(&shapes), "{shapes}");
    }
    assert_eq!(scene.bars.iter().map(|bar| bar.count).sum::<usize>(), 60_000);
    assert_eq!(scene.flags.iter().map(|flag| flag.count).sum::<usize>(), 60_000);
}

#[test]
fn brief_leadership_stays_visible_when_zoomed_out() {
    let mut analysis = analysis_with_leader_change(86_400);
    let roles = [(0, 1000, SpanKind::Follower), (1000, 1001, SpanKind::Candidate), (1001, 1002, SpanKind::Leader)];
    analysis.spans = roles.map(|(from, until, kind)| span(0, from * SECOND, until * SECOND, kind)).into();
    let kinds: Vec<_> = scene_of(&view_after(analysis, [])).bars.iter().map(|bar| bar.kind).collect();
    assert_eq!(kinds, [SpanKind::Follower, SpanKind::Leader]);
}

#[test]
fn overlapping_operations_get_tracks_above_members() {
    let mut analysis = analysis_with_leader_change(100);
    analysis.lanes.extend(numbered_lanes(1, LaneKind::Client));
    analysis.spans = [(0, 30), (10, 20), (30, 50)]
        .map(|(from_s, until_s)| span(2, from_s * SECOND, until_s * SECOND, SpanKind::Done))
        .into();

    let scene = scene_of(&view_after(analysis, []));
    let subjects: Vec<_> = scene.rows.iter().map(|row| row.subject).collect();
    assert_eq!(
        subjects,
        [RowSubject::Changes, RowSubject::Lane(LaneId(2)), RowSubject::Lane(LaneId(0)), RowSubject::Lane(LaneId(1))]
    );
    let [first, third, second] = [0, 1, 2].map(|index| scene.bars[index].area);
    assert!(first.top == third.top && second.top >= first.top + first.height);
}

#[test]
fn large_history_opens_on_outlined_violation() {
    let mut spans: Vec<_> = (0..500).map(|lane| span(lane, Timestamp::from(lane), SECOND, SpanKind::Done)).collect();
    spans[499].lines = vec![LineId(7)];
    let check = Check { name: "".into(), holds: Some(false), text: "".into(), at: Some(600), lines: vec![LineId(7)] };
    let lanes = numbered_lanes(500, LaneKind::Client);
    let view = view_after(Analysis { end: 100 * SECOND, lanes, spans, checks: vec![check], ..Analysis::default() }, []);
    assert_eq!((view.selected, view.cursor), (Some(Finding::Check(0)), 600));
    assert!(view.window.length() < 3e6);

    let scene = scene_of(&view);
    assert_eq!((scene.rows.len(), scene.hidden_lane_count, scene.outlines.len()), (MAX_LANES, 500 - MAX_LANES, 1));
}

#[test]
fn violating_messages_survive_thinning() {
    let mut analysis = analysis_with_leader_change(100);
    analysis.lanes.extend(numbered_lanes(1, LaneKind::Client));
    let arrow = |line: u32| {
        let sent = Timestamp::from(line) * 1_000;
        Arrow {
            from: LaneId(0),
            to: LaneId(1),
            sent,
            received: None,
            is_lost: true,
            text: "".into(),
            lines: vec![LineId(line)],
        }
    };
    analysis.arrows = (0..100_000).map(arrow).collect();
    let at = Some(analysis.arrows[60_002].sent);
    let lines = [40_001, 60_001, 60_002].map(LineId).into();
    analysis.checks = vec![Check { name: "".into(), holds: Some(false), text: "".into(), at, lines }];

    let scene = scene_of(&view_after(analysis, []));
    assert_eq!(scene.arrow_shapes.iter().filter(|arrow| arrow.is_violating).count(), 3);
    assert_eq!(scene.rows.last().map(|row| row.subject), Some(RowSubject::Lane(LaneId(2))));
}

#[test]
fn ticks_use_round_values_and_minimal_precision() {
    let labels = |axis, from: Timestamp, length: Timestamp| {
        let window = Window { from: from as f64, until: (from + length) as f64 };
        Scale { window, left: 0.0, right: 320.0 }.ticks(axis).into_iter().map(|(_, label)| label).collect::<Vec<_>>()
    };
    let noon = 1_797_595_200 * SECOND;
    assert_eq!(labels(Axis::Wall, noon + 1, 80 * SECOND), ["12:00:30", "12:01:00"]);
    assert_eq!(labels(Axis::Wall, noon + 1, 50_000), ["12:00:00.02", "12:00:00.04"]);
    assert_eq!(labels(Axis::Wall, noon + 1, 86_400 * SECOND), ["2026-12-19", "12:00:00"]);
    assert_eq!(labels(Axis::Elapsed, -SECOND / 2, SECOND), ["-0.5 s", "0.0 s", "0.5 s"]);
    assert_eq!(labels(Axis::Step, 0, 2), ["0", "1", "2"]);
}

#[test]
fn long_name_is_elided_in_the_middle() {
    assert_eq!(scene::elide_name("etcd-control-plane-2", 80.0), "etc…ne-2");
}

#[test]
fn selecting_leader_change_zooms_to_transition() {
    let view = view_after(analysis_with_leader_change(100), [Action::NextLeader]);
    assert_eq!((view.selected, view.cursor), (Some(Finding::Leader(0)), 40 * SECOND));
    assert_eq!(view.window, Window { from: 37e6, until: 45e6 });
    assert_eq!(scene_of(&view).flags[0].label, "probably paused or starved");
}

#[test]
fn zoom_keeps_anchor_and_respects_limits() {
    let whole = view_after(analysis_with_leader_change(100), []);
    let zoomed = view_after(analysis_with_leader_change(100), [Action::Zoom(0.25, Some(300.0))]);
    assert!((whole.scale().time_at(300.0) - zoomed.scale().time_at(300.0)).abs() < 1.0);
    assert_eq!(zoomed.window.length().round(), (whole.window.length() / 4.0).round());
    assert_eq!(view_after(analysis_with_leader_change(100), vec![Action::ZOOM_IN; 60]).window.length().round(), 100.0);
    assert_eq!(
        view_after(analysis_with_leader_change(100), [Action::ZOOM_IN, Action::ZOOM_OUT, Action::ZOOM_OUT]).window,
        whole.window
    );
}

#[test]
fn drag_pans_click_snaps_and_pinch_zooms() {
    let press = |id, x| Action::Press { id, surface: Surface::Lanes, x };
    let move_to = |id, x| Action::Move { id, x };
    let release = Action::Release { id: 1, is_click: true };
    let start = view_after(analysis_with_leader_change(100), [Action::NextLeader]);
    let continue_with =
        |actions: &[Action]| view_after(analysis_with_leader_change(100), [&[Action::NextLeader], actions].concat());

    let dragged = continue_with(&[press(1, 400.0), move_to(1, 300.0), release.clone()]);
    assert_eq!(dragged.cursor, start.cursor);
    assert!((dragged.scale().time_at(300.0) - start.scale().time_at(400.0)).abs() < 1.0);

    let x = start.scale().x_of(41e6) + 3.0;
    let clicked = continue_with(&[press(1, x), move_to(1, x + 1.0), release.clone()]);
    assert_eq!((clicked.cursor, clicked.window), (41 * SECOND, start.window));

    let pinched = continue_with(&[press(1, 300.0), press(2, 400.0), move_to(2, 500.0), release]);
    assert_eq!((pinched.window.length().round(), pinched.cursor), (4e6, start.cursor));
}

#[test]
fn playback_scrolls_window_and_stops_at_end() {
    let view = view_after(
        analysis_with_leader_change(100),
        [Action::NextLeader, Action::TogglePlay].into_iter().chain(vec![Action::Tick; 3000]),
    );
    assert_eq!((view.cursor, view.tick_ms()), (100 * SECOND, 0));
    assert!(view.window.contains(view.cursor) && view.window.length() < 9e6);
}

#[test]
fn step_highlights_only_changed_variables() {
    let value = |at, name: &str, value: &str| Value { lane: None, at, name: name.into(), value: value.into() };
    let values =
        vec![value(0, "x", "0"), value(0, "y", "0"), value(1, "x", "1"), value(1, "y", "0"), value(2, "y", "1")];
    let index = Index::new(Analysis { axis: Axis::Step, end: 2, values, ..Analysis::default() });
    let state = |at| {
        index.values_at(None, at).map(|(variable, changed)| (variable.value.as_str(), changed)).collect::<Vec<_>>()
    };
    assert_eq!(state(0), [("0", false), ("0", false)]);
    assert_eq!(state(1), [("1", true), ("0", false)]);
    assert_eq!(state(2), [("1", false), ("1", true)]);
}

#[test]
fn live_update_follows_only_from_the_end() {
    let before = view_after(analysis_with_leader_change(100), [Action::NextLeader]);
    let kept = view_after(
        analysis_with_leader_change(100),
        [Action::NextLeader, show_live_update(analysis_with_leader_change(110))],
    );
    assert_eq!((kept.window, kept.cursor, kept.selected), (before.window, before.cursor, before.selected));
    let following = view_after(
        analysis_with_leader_change(100),
        [Action::Seek(Timestamp::MAX), Action::ZOOM_IN, show_live_update(analysis_with_leader_change(200))],
    );
    assert!(following.cursor == 200 * SECOND && following.window.contains(following.cursor));
}

#[test]
fn empty_import_keeps_current_view() {
    let mut model = Model::default();
    model.apply(show_new(analysis_with_leader_change(100)));
    model.apply(show_new(Analysis { problems: vec!["a.bin is binary.".into()], ..Analysis::default() }));
    assert_eq!(model.notice, Some(Notice::Problems(vec!["a.bin is binary.".into()])));
    assert_eq!(model.view.map(|view| view.analysis().leaders.len()), Some(2));
}

#[test]
fn extreme_timestamps_do_not_panic() {
    for (begin, end) in [(Timestamp::MIN, Timestamp::MAX), (Timestamp::MAX, Timestamp::MAX), (5, -5)] {
        for axis in [Axis::Wall, Axis::Elapsed, Axis::Step] {
            let keys = ["end", "less-time", "step-back", "play", "next-mark", "more-time", "lead-on", "start"]
                .map(|name| Action::from_command(name, "").unwrap());
            let view = view_after(
                Analysis { axis, begin, end, ..analysis_with_leader_change(100) },
                keys.into_iter().chain([Action::Tick]),
            );
            assert!(view.scale().ticks(axis).len() < 20 && scene_of(&view).bars.len() <= 2);
        }
    }
}

#[test]
fn play_to_next_stops_at_leader_change() {
    for speed in [0, 1, 99] {
        let view = view_after(
            analysis_with_leader_change(100),
            [Action::SetSpeed(speed), Action::PlayToNextLeader].into_iter().chain(vec![Action::Tick; 600]),
        );
        assert_eq!((view.cursor, view.is_playing, view.selected), (40 * SECOND, false, Some(Finding::Leader(0))));
    }
    assert_eq!(
        view_after(analysis_with_leader_change(100), [Action::PlayToNextLeader, Action::PlayToNextLeader]).cursor,
        40 * SECOND
    );
}

#[test]
fn simultaneous_vote_precedes_election_win() {
    let logged_mark = |lane, line| Mark { lines: vec![LineId(line)], ..mark(lane, 5, MarkKind::Election) };
    let from = LaneId(0);
    let to = LaneId(1);
    let text = "vote".to_owned();
    let arrows = vec![Arrow { from, to, sent: 5, received: Some(5), is_lost: false, text, lines: vec![LineId(0)] }];
    let order = |marks| {
        let index = Index::new(Analysis { marks, arrows: arrows.clone(), ..analysis_with_leader_change(60) });
        index.events.iter().map(|(_, event)| *event).collect::<Vec<_>>()
    };
    assert_eq!(order(vec![logged_mark(0, 0), logged_mark(1, 1)]), [Event::Mark(0), Event::Arrow(0), Event::Mark(1)]);
    assert_eq!(order(vec![logged_mark(1, 1)]), [Event::Arrow(0), Event::Mark(0)]);
}

#[test]
fn paste_box_stays_open_until_import_succeeds() {
    let mut model = Model::default();
    for action in [
        show_new(analysis_with_leader_change(60)),
        Action::TogglePaste,
        show_new(Analysis::default()),
        show_live_update(analysis_with_leader_change(70)),
    ] {
        model.apply(action);
    }
    assert!(model.is_paste_box_open);
    model.apply(show_new(analysis_with_leader_change(60)));
    assert!(!model.is_paste_box_open);
}

#[test]
fn each_group_has_its_own_view() {
    let whole = || Analysis { other_groups: vec![analysis_with_leader_change(70)], ..analysis_with_leader_change(60) };
    let view = view_after(whole(), [Action::SetStored(true), Action::Select(Finding::Leader(1)), Action::ShowGroup(1)]);
    assert_eq!((view.analysis().end, view.selected, view.is_stored), (70 * SECOND, None, Some(true)));
    assert_eq!(view_after(whole(), [Action::ShowGroup(1), Action::ShowGroup(0)]).analysis().end, 60 * SECOND);
}
