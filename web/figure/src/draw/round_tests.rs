//! Checks the contents and label legibility of the round, board and log panels.

use quorumscope_core::types::{Term, Time};
use quorumscope_lab::scenario::Run;
use quorumscope_view::chart::Charts;
use quorumscope_view::timeline::Timeline;

use super::{board, lanes, logs, round};
use crate::draw::TableOptions;
use crate::scene::lanes::{LanesLayout, window};
use crate::scene::layout::Size;
use crate::scene::motion::{Micros, Pace};
use crate::shape::colour::TERMS;
use crate::shape::{Colour, Geometry, Motion, Shape, legibility_faults};
use crate::{Figure, FrameOptions, Overrides, Panel, Script};

/// The picture size on a desktop, in lecture mode, on a phone, and in a figure.
const SIZES: [(f64, f64); 4] = [(706.0, 520.0), (666.0, 215.0), (390.0, 480.0), (340.0, 340.0)];

/// Runs the scenario or lesson page `source` for `ms` milliseconds, and returns its records.
pub(super) fn run_timeline(source: &str, ms: u64) -> Timeline {
    let scenario = Script::read(source, &Overrides::default()).expect(source).scenario;
    let mut run = Run::new(&scenario).expect(source);
    let mut timeline = Timeline::new();
    run.set_lenient(true);
    run.run_until(Time(ms * 1_000));
    timeline.push(run.take_records());
    timeline
}

/// The non-empty texts in `shapes`, at any depth.
pub(super) fn texts(shapes: &[Shape]) -> Vec<String> {
    let mut found_texts = Vec::new();
    for shape in shapes {
        match &shape.geometry {
            Geometry::Text(_, text, _) if !text.is_empty() => found_texts.push(text.clone()),
            _ => found_texts.extend(texts(shape.children())),
        }
    }
    found_texts
}

/// The shapes with this test id, at any depth.
pub(super) fn find_by_test_id<'a>(shapes: &'a [Shape], id: &str) -> Vec<&'a Shape> {
    let mut matches = Vec::new();
    for shape in shapes {
        let shape_id = shape.interaction.as_ref().and_then(|interaction| interaction.test_id.as_deref());
        if shape_id == Some(id) {
            matches.push(shape);
        } else {
            matches.extend(find_by_test_id(shape.children(), id));
        }
    }
    matches
}

/// The term colours that the shapes use, in palette order.
fn term_colours(shapes: &[Shape]) -> Vec<Colour> {
    fn uses_colour(shapes: &[Shape], colour: Colour) -> bool {
        let paints =
            |shape: &Shape| [shape.paint.fill, shape.paint.stroke].iter().flatten().any(|(used, _)| *used == colour);
        shapes.iter().any(|shape| paints(shape) || uses_colour(shape.children(), colour))
    }
    TERMS.into_iter().filter(|colour| uses_colour(shapes, *colour)).collect()
}

fn board_at(page: &str, ms: u64) -> Vec<Shape> {
    board::within(run_timeline(page, ms).view_at(u64::MAX), Size { width: 488.0, height: 368.0 }, false, None)
}

/// The texts of a replica's row, or of another part of the board.
fn joined_texts(shapes: &[Shape], id: &str) -> String {
    find_by_test_id(shapes, id).iter().flat_map(|shape| texts(shape.children())).collect::<Vec<_>>().join("|")
}

fn round_at(timeline: &mut Timeline, ms: u64, (width, height): (f64, f64)) -> Vec<Shape> {
    let at = Time(ms * 1_000);
    let chart = Charts::default().chart_if_changed(timeline, at).unwrap_or_default();
    let view = timeline.view_at(timeline.position_at(at));
    round::draw(view, &chart, Size { width, height }, 0.0, Micros::from(at), Pace::Smooth, false)
}

#[test]
fn labels_are_not_covered_or_clipped() {
    let mut problems = Vec::new();
    for (source, moments) in [
        ("pbft-silent-primary", &[0, 525, 560, 1_915, 1_960][..]),
        ("pbft-two-liars", &[1_030, 1_100]),
        ("hotstuff-silent-leader", &[0, 130, 300, 1_300]),
        ("paxos-duelling-proposers", &[5, 125, 145, 175, 230]),
        ("hybrid-under-attack", &[30, 70]),
        ("snapshot", &[200, 2_500, 4_030]),
        ("nodes = 1", &[400]),
        ("protocol = 'pbft'\nnodes = 7\n[[client]]\nid = 'c1'", &[30, 70]),
        ("nodes = 11\n[[client]]\nid = 'c1'", &[300]),
    ] {
        let mut timeline = run_timeline(source, moments[moments.len() - 1] + 100);
        for (ms, (width, height)) in moments.iter().flat_map(|ms| SIZES.map(|size| (*ms, size))) {
            let size = Size { width, height };
            let time = Micros(ms as f64 * 1_000.0);
            let round_shapes = round_at(&mut timeline, ms, (width, height));
            let (from, to) = window(time, Micros(120_000.0), Micros::ZERO);
            let lane_events = timeline.lanes(Time(from.whole_micros()), Time(to.whole_micros()));
            let view = timeline.view_at(timeline.position_at(Time(ms * 1_000)));
            let table_size = Size { width, height: logs::height(view, width) };
            let (board_shapes, board_height) = board::draw(view, width, false, None, None).unwrap_or_default();
            for (name, shapes, size) in [
                ("round", round_shapes, size),
                (
                    "lanes",
                    lanes::draw(view, &lane_events, &LanesLayout::compact(size, view, (from, to)), Some(time)),
                    size,
                ),
                ("logs", logs::draw(view, &TableOptions::logs(table_size), None, None), table_size),
                ("large logs", logs::draw(view, &TableOptions::logs(size), None, None), size),
                ("board", board_shapes, Size { width, height: board_height }),
                ("fitted board", board::within(view, size, false, None), size),
            ] {
                let describe_fault = |fault| format!("{source:?} at {ms} ms, {name} in {width}: {fault}");
                problems.extend(legibility_faults(&shapes, size, &[]).into_iter().take(2).map(describe_fault));
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn message_and_vote_counts_follow_cursor() {
    let mut timeline = run_timeline("pbft-normal-case", 250);
    let mut count_text = |ms, text: &str| {
        texts(&round_at(&mut timeline, ms, SIZES[0])).iter().filter(|drawn_text| *drawn_text == text).count()
    };
    assert_eq!([115, 126, 137, 170].map(|ms| count_text(ms, "9 sent")), [0, 1, 1, 1]);
    assert_eq!([115, 126, 137, 170].map(|ms| count_text(ms, "✓ prepared")), [0, 0, 4, 0]);
    assert_eq!([137, 170].map(|ms| count_text(ms, "✓ committed")), [0, 4]);
}

#[test]
fn square_seat_legend_appears_when_needed() {
    let mut timeline = run_timeline("pbft-normal-case", 250);
    for size in SIZES.into_iter().take(3) {
        let mut has_legend =
            |ms| texts(&round_at(&mut timeline, ms, size)).iter().any(|text| text.ends_with("s pre-prepare"));
        assert_eq!([has_legend(101), has_legend(137)], [false, true], "{size:?}");
    }
}

#[test]
fn duelling_proposers_show_promises_and_rejections() {
    let mut figure =
        Figure::new(Script::read("paxos-duelling-proposers", &Overrides::default()).expect("it is built in"))
            .expect("it runs");
    while !figure.prepare(Time(300_000)) {}
    let mut frame = |ms: u64| figure.frame(Time(ms * 1_000), &FrameOptions { width: 900.0, ..FrameOptions::default() });
    assert!(!frame(95).contains("learned"));
    for (ms, expected) in [(115, [true, false]), (134, [true, true]), (139, [false, true])] {
        assert_eq!(["Promise ", ">✕ Rejected"].map(|name| frame(ms).contains(name)), expected, "at {ms} ms");
    }
}

#[test]
fn three_chain_shows_commands_and_block_status() {
    let mut timeline = run_timeline("hotstuff-chain", 211);
    for width in [340.0, 700.0] {
        let (shapes, _) = board::draw(timeline.view_at(u64::MAX), width, false, None, None).expect("a tree");
        let drawn_text = texts(&shapes).join("|");
        for expected_text in ["x=1|committed", "y=2|locked", "z=3|prepared", "three"] {
            assert!(drawn_text.contains(expected_text), "{expected_text}: {drawn_text}");
        }
    }
}

#[test]
fn log_flags_commits_unknown_to_all_nodes() {
    let mut timeline = run_timeline("log-replication", 1_200);
    let size = Size { width: 700.0, height: 170.0 };
    let mut notice_count = 0;
    for position in (0..timeline.len()).step_by(5) {
        let view = timeline.view_at(position);
        let known_commit = view.nodes.values().map(|node| node.status.commit.0).max().unwrap_or(0);
        let shows_notice = texts(&logs::draw(view, &TableOptions::logs(size), None, None))
            .iter()
            .any(|text| text.ends_with("no node knows it yet"));
        assert_eq!(shows_notice, view.decided.len() as u64 > known_commit, "position {position}");
        notice_count += usize::from(shows_notice);
    }
    assert!(notice_count > 0);
}

#[test]
fn snapshot_chunk_moves_towards_follower_row() {
    let mut timeline = run_timeline("snapshot", 4_200);
    let size = Size { width: 700.0, height: 120.0 };
    let mut heights = Vec::new();
    for at in (4_000_000..4_200_000).step_by(2_000) {
        let chunks = logs::moving(
            timeline.view_at(timeline.position_at(Time(at))),
            &TableOptions::logs(size),
            None,
            Micros(at as f64),
            Pace::Smooth,
        );
        match find_by_test_id(&chunks, "chunk").first().map(|chunk| chunk.motion) {
            Some(Motion::At(at)) => heights.push(at.y),
            _ if heights.is_empty() => {}
            _ => break,
        }
    }
    assert!(heights.len() > 2 && heights.is_sorted_by(|a, b| a < b), "n3 has the last row: {heights:?}");
}

#[test]
fn uncaptioned_figure_opens_with_messages_in_flight() {
    for protocol in ["pbft", "hotstuff", "hybrid"] {
        let script = Script::read(&format!("protocol = '{protocol}'\n[[client]]\nid = 'c1'"), &Overrides::default());
        let mut figure = Figure::new(script.expect(protocol)).expect(protocol);
        while !figure.prepare(figure.script().poster_time()) {}
        let at = figure.initial_time();
        assert!(!figure.view(at).messages.is_empty(), "{protocol} at {at:?}");
        let options = FrameOptions { panels: vec![Panel::Round, Panel::Board], ..FrameOptions::default() };
        assert!(figure.frame(at, &options).contains(" sent</text>"), "{protocol}");
    }
}

#[test]
fn round_and_boards_use_only_colour_of_their_view() {
    let mut timeline = run_timeline("pbft-normal-case", 250);
    let round = round_at(&mut timeline, 140, SIZES[0]);
    let view = timeline.view_at(timeline.position_at(Time(140_000)));
    let (board, _) = board::draw(view, 700.0, false, None, None).expect("PBFT has a board");
    for shapes in [round, board, board::within(view, Size { width: 700.0, height: 200.0 }, false, None)] {
        assert_eq!(term_colours(&shapes), [lanes::colour(Term(0))]);
    }
}

#[test]
fn blocks_have_colour_of_their_view() {
    let shapes = board_at("hotstuff-chain/1", 199);
    let colours: Vec<_> =
        find_by_test_id(&shapes, "block").iter().map(|block| term_colours(block.children())).collect();
    assert_eq!(colours[..3], [1, 2, 3].map(|view| vec![lanes::colour(Term(view))]));
}

#[test]
fn only_replica_with_quorum_is_prepared() {
    let shapes = board_at("pbft-normal-case/3", 135);
    assert!(joined_texts(&shapes, "tally-n4").ends_with("✓ prepared"));
    assert!(joined_texts(&shapes, "tally-n3").ends_with("has 2, needs 3"));
}

/// In both runs n1 and n3 hold a certificate. With the rule off, their view-change messages omit it.
#[test]
fn new_view_shows_certificates_that_its_messages_carry() {
    let cells = |page, kind| joined_texts(&board_at(page, 256), kind);
    assert_eq!(cells("pbft-normal-case/4", "certificate"), "seat=Ann|seat=Ann");
    assert_eq!(cells("pbft-normal-case/4", "proposal"), "seat=Ann");
    assert_eq!(cells("pbft-view-change/3", "nothing"), "none|none|none|free");

    let has_footnote = |page| cells(page, "new-view").contains("One proof");
    assert!(has_footnote("pbft-normal-case/4") && !has_footnote("pbft-view-change/3"));
}

#[test]
fn board_keeps_last_result_while_next_batch_is_voted_on() {
    let text = texts(&board_at("pbft-normal-case/4", 287)).join("|");
    assert_eq!(text.matches("seat=Ann|seat=Bob").count(), 4, "{text}");
}

#[test]
fn only_conflicting_commits_of_honest_replicas_are_flagged() {
    let board_text = |page| texts(&board_at(page, 552)).join("|");
    assert!(!board_text("pbft-two-faced-primary/1").contains("committed ≠"));
    let conflict = board_text("pbft-two-faced-primary/3");
    for value in ["seat=Ann", "seat=Bob"] {
        assert_eq!(conflict.matches(&format!("{value}|1|2|3|4|committed ≠")).count(), 1, "{conflict}");
    }
}

#[test]
fn board_text_stays_legible_in_figure_on_phone() {
    fn smallest_font_size(shapes: &[Shape]) -> f64 {
        let size = |shape: &Shape| match &shape.geometry {
            Geometry::Text(_, _, font) => font.size,
            Geometry::Group { scale, shapes, .. } => scale * smallest_font_size(shapes),
            Geometry::Circle(..) | Geometry::Rect(..) | Geometry::Path(_) => f64::INFINITY,
        };
        shapes.iter().map(size).fold(f64::INFINITY, f64::min)
    }
    let mut timeline = run_timeline("pbft-normal-case/4", 256);
    let size = Size { width: 340.0, height: 180.0 };
    let shapes = board::within(timeline.view_at(u64::MAX), size, false, None);
    assert!(
        smallest_font_size(&shapes) >= 9.5 && !find_by_test_id(&shapes, "new-view").is_empty(),
        "{}",
        smallest_font_size(&shapes)
    );
}

#[test]
fn lesson_tables_are_legible_at_every_caption() {
    let mut problems = Vec::new();
    for lesson in crate::lessons::all() {
        for (slide, page) in lesson.slides.iter().zip(1..).filter(|(slide, _)| slide.show.below.is_some()) {
            let name = format!("{}/{page}", lesson.id().expect("it is built in"));
            let mut timeline = run_timeline(&name, slide.until.0 / 1_000 + 1);
            for at in slide.captions.iter().map(|(at, _)| *at).chain([slide.start]) {
                let view = timeline.view_at(timeline.position_at(at));
                for (width, height) in [(795.0, 574.0), (795.0, 210.0), (488.0, 368.0), (390.0, 354.0)] {
                    let size = Size { width, height };
                    let is_log = slide.show.below == Some(Panel::Logs);
                    let shapes = if is_log {
                        logs::draw(view, &TableOptions::logs(size), None, None)
                    } else {
                        board::within(view, size, false, None)
                    };
                    let truncated_texts = texts(&shapes).into_iter().filter(|text| text.ends_with('…'));
                    let page_faults = legibility_faults(&shapes, size, &[]).into_iter().chain(truncated_texts);
                    problems.extend(page_faults.map(|fault| format!("{name} at {at:?} in {width}x{height}: {fault}")));
                }
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
