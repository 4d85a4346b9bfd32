//! Checks the contents and label legibility of the round, board and log panels.

use quorumscope_core::types::{Term, Time};
use quorumscope_lab::presentation::chart::Charts;
use quorumscope_lab::presentation::timeline::Timeline;
use quorumscope_lab::scenario::Run;

use super::{board, lanes, logs, round};
use crate::scene::lanes::{LanesLayout, window};
use crate::scene::layout::Size;
use crate::scene::motion::{Micros, Pace};
use crate::shape::colour::TERMS;
use crate::shape::{Colour, Geometry, Motion, Shape, faults};
use crate::{Figure, FrameOptions, Overrides, Panel, Script};

/// The picture size on a desktop, in lecture mode, on a phone, and in a figure.
const SIZES: [(f64, f64); 4] = [(706.0, 520.0), (666.0, 215.0), (390.0, 480.0), (340.0, 340.0)];

pub(super) fn played(source: &str, ms: u64) -> Timeline {
    let scenario = Script::read(source, &Overrides::default()).expect(source).scenario;
    let mut run = Run::new(&scenario).expect(source);
    let mut timeline = Timeline::new();
    run.set_lenient(true);
    run.run_until(Time(ms * 1_000));
    timeline.push(run.take_records());
    timeline
}

pub(super) fn texts(shapes: &[Shape]) -> Vec<String> {
    let of = |shape: &Shape| match &shape.geometry {
        Geometry::Text(_, text, _) => vec![text.clone()],
        _ => texts(shape.children()),
    };
    shapes.iter().flat_map(of).filter(|text| !text.is_empty()).collect()
}

/// The shapes with this test id, at any depth.
pub(super) fn tagged<'a>(shapes: &'a [Shape], id: &str) -> Vec<&'a Shape> {
    let has = |shape: &Shape| shape.hooks.as_ref().is_some_and(|hooks| hooks.test.as_deref() == Some(id));
    shapes.iter().flat_map(|shape| if has(shape) { vec![shape] } else { tagged(shape.children(), id) }).collect()
}

/// The term colours that the shapes use, in palette order.
fn term_colours(shapes: &[Shape]) -> Vec<Colour> {
    fn uses(shapes: &[Shape], colour: Colour) -> bool {
        let paints =
            |shape: &Shape| [shape.paint.fill, shape.paint.stroke].iter().flatten().any(|part| part.0 == colour);
        shapes.iter().any(|shape| paints(shape) || uses(shape.children(), colour))
    }
    TERMS.into_iter().filter(|colour| uses(shapes, *colour)).collect()
}

fn board_at(page: &str, ms: u64) -> Vec<Shape> {
    board::within(played(page, ms).view_at(u64::MAX), Size { width: 488.0, height: 368.0 }, None)
}

/// The texts of a replica's row, or of another part of the board.
fn part(shapes: &[Shape], id: &str) -> String {
    tagged(shapes, id).iter().flat_map(|shape| texts(shape.children())).collect::<Vec<_>>().join("|")
}

fn round_at(timeline: &mut Timeline, ms: u64, (width, height): (f64, f64)) -> Vec<Shape> {
    let at = Time(ms * 1_000);
    let chart = Charts::default().chart_if_changed(timeline, at).unwrap_or_default();
    let view = timeline.view_at(timeline.position_at(at));
    round::draw(view, &chart, Size { width, height }, 0.0, Micros::from(at), Pace::Smooth)
}

#[test]
fn labels_are_not_covered_or_clipped() {
    let mut found = Vec::new();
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
        let mut timeline = played(source, moments[moments.len() - 1] + 100);
        for (ms, (width, height)) in moments.iter().flat_map(|ms| SIZES.map(|size| (*ms, size))) {
            let size = Size { width, height };
            let time = Micros(ms as f64 * 1_000.0);
            let by_phase = round_at(&mut timeline, ms, (width, height));
            let span = window(time, Micros(120_000.0), Micros::ZERO);
            let in_time = timeline.lanes(Time(span.0.whole()), Time(span.1.whole()));
            let view = timeline.view_at(timeline.position_at(Time(ms * 1_000)));
            let table = Size { width, height: logs::height(view, width) };
            let (votes, high) = board::draw(view, width, false, None, None).unwrap_or_default();
            for (name, shapes, size) in [
                ("round", by_phase, size),
                ("lanes", lanes::draw(view, &in_time, &LanesLayout::compact(size, view, span), Some(time)), size),
                ("logs", logs::draw(view, table, None, None), table),
                ("large logs", logs::draw(view, size, None, None), size),
                ("board", votes, Size { width, height: high }),
                ("fitted board", board::within(view, size, None), size),
            ] {
                let told = |fault| format!("{source:?} at {ms} ms, {name} in {width}: {fault}");
                found.extend(faults(&shapes, size, &[]).into_iter().take(2).map(told));
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn message_and_vote_counts_follow_cursor() {
    let mut timeline = played("pbft-normal-case", 250);
    let mut count =
        |ms, text: &str| texts(&round_at(&mut timeline, ms, SIZES[0])).iter().filter(|of| *of == text).count();
    assert_eq!([115, 126, 137, 170].map(|ms| count(ms, "9 sent")), [0, 1, 1, 1]);
    assert_eq!([115, 126, 137, 170].map(|ms| count(ms, "✓ prepared")), [0, 0, 4, 4]);
    assert_eq!([137, 170].map(|ms| count(ms, "✓ committed")), [0, 4]);
}

#[test]
fn half_filled_cell_legend_appears_when_needed() {
    let mut timeline = played("pbft-normal-case", 250);
    for size in SIZES.into_iter().take(3) {
        let mut has =
            |ms| texts(&round_at(&mut timeline, ms, size)).iter().any(|text| text.ends_with("previous phase"));
        assert_eq!([has(101), has(137)], [false, true], "{size:?}");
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
    for (ms, named) in [(115, [true, false]), (134, [true, true]), (139, [false, true])] {
        assert_eq!(["Promise ", ">✕ Rejected<"].map(|name| frame(ms).contains(name)), named, "at {ms} ms");
    }
    // Without space for the names, the legend explains the symbols.
    for (ms, legend) in [(115, "promise"), (134, "+ promise, − rejection"), (139, "rejection")] {
        let view = figure.view(Time(ms * 1_000));
        let mut kinds =
            view.messages.values().map(|it| quorumscope_lab::presentation::view_model::message_display(&it.content).kind);
        assert!(kinds.any(|kind| super::wording::kind(view, kind) == legend), "{legend} at {ms} ms");
    }
}

#[test]
fn three_chain_shows_commands_and_block_status() {
    let mut timeline = played("hotstuff-chain", 211);
    for width in [340.0, 700.0] {
        let (shapes, _) = board::draw(timeline.view_at(u64::MAX), width, false, None, None).expect("a tree");
        let told = texts(&shapes).join("|");
        for part in ["x=1|committed", "y=2|locked", "z=3|prepared", "three"] {
            assert!(told.contains(part), "{part}: {told}");
        }
    }
}

#[test]
fn log_flags_commits_unknown_to_all_nodes() {
    let mut timeline = played("log-replication", 1_200);
    let size = Size { width: 700.0, height: 170.0 };
    let mut seen = 0;
    for position in (0..timeline.len()).step_by(5) {
        let view = timeline.view_at(position);
        let known = view.nodes.values().map(|node| node.status.commit.0).max().unwrap_or(0);
        let says = texts(&logs::draw(view, size, None, None)).iter().any(|text| text.ends_with("no node knows it yet"));
        assert_eq!(says, view.decided.len() as u64 > known, "position {position}");
        seen += usize::from(says);
    }
    assert!(seen > 0);
}

#[test]
fn snapshot_chunk_moves_towards_follower_row() {
    let mut timeline = played("snapshot", 4_200);
    let size = Size { width: 700.0, height: 120.0 };
    let mut heights = Vec::new();
    for at in (4_000_000..4_200_000).step_by(2_000) {
        let chunks =
            logs::moving(timeline.view_at(timeline.position_at(Time(at))), size, None, Micros(at as f64), Pace::Smooth);
        match tagged(&chunks, "chunk").first().map(|chunk| chunk.motion) {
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
        while !figure.prepare(figure.script().poster()) {}
        let at = figure.opening();
        assert!(!figure.view(at).messages.is_empty(), "{protocol} at {at:?}");
        let options = FrameOptions { panels: vec![Panel::Round, Panel::Board], ..FrameOptions::default() };
        assert!(figure.frame(at, &options).contains(" sent</text>"), "{protocol}");
    }
}

#[test]
fn round_and_boards_use_only_colour_of_their_view() {
    let mut timeline = played("pbft-normal-case", 250);
    let round = round_at(&mut timeline, 140, SIZES[0]);
    let view = timeline.view_at(timeline.position_at(Time(140_000)));
    let (grids, _) = board::draw(view, 700.0, false, None, None).expect("PBFT has a board");
    for shapes in [round, grids, board::within(view, Size { width: 700.0, height: 200.0 }, None)] {
        assert_eq!(term_colours(&shapes), [lanes::colour(Term(0))]);
    }
}

#[test]
fn blocks_have_colour_of_their_view() {
    let shapes = board_at("hotstuff-chain/1", 199);
    let colours: Vec<_> = tagged(&shapes, "block").iter().map(|block| term_colours(block.children())).collect();
    assert_eq!(colours[..3], [1, 2, 3].map(|view| vec![lanes::colour(Term(view))]));
}

#[test]
fn only_prepared_replica_shows_certificate() {
    let shapes = board_at("pbft-normal-case/3", 135);
    assert_eq!(tagged(&shapes, "certificate").len(), 1);
    assert!(part(&shapes, "votes-n4").ends_with("certificate|s1 seat=Ann"), "{}", part(&shapes, "votes-n4"));
    assert!(part(&shapes, "votes-n3").contains("prepare 2/3"), "{}", part(&shapes, "votes-n3"));
}

/// In both runs n1 and n3 hold a certificate. With the rule off, their view-change messages omit it.
#[test]
fn new_view_shows_certificates_that_its_messages_carry() {
    let carried = |page| part(&board_at(page, 256), "new-view").matches("s1 seat=Ann").count();
    assert_eq!(["pbft-normal-case/4", "pbft-view-change/3"].map(carried), [2, 0]);
    assert_eq!(part(&board_at("pbft-view-change/3", 256), "new-view").matches("no certificate").count(), 3);
}

#[test]
fn only_conflicting_commits_of_honest_replicas_are_flagged() {
    assert!(tagged(&board_at("pbft-two-faced-primary/1", 548), "conflict").is_empty());
    let conflict = part(&board_at("pbft-two-faced-primary/3", 548), "conflict");
    assert_eq!(["seat=Ann", "seat=Bob"].map(|value| conflict.matches(value).count()), [1, 1], "{conflict}");
}

#[test]
fn board_text_stays_legible_in_figure_on_phone() {
    fn smallest(shapes: &[Shape]) -> f64 {
        let size = |shape: &Shape| match &shape.geometry {
            Geometry::Text(_, _, font) => font.size,
            Geometry::Group { scale, shapes, .. } => scale * smallest(shapes),
            Geometry::Circle(..) | Geometry::Rect(..) | Geometry::Path(_) => f64::INFINITY,
        };
        shapes.iter().map(size).fold(f64::INFINITY, f64::min)
    }
    let mut timeline = played("pbft-normal-case/4", 256);
    let size = Size { width: 340.0, height: 180.0 };
    let shapes = board::within(timeline.view_at(u64::MAX), size, None);
    assert!(smallest(&shapes) >= 10.0 && !tagged(&shapes, "new-view").is_empty(), "{}", smallest(&shapes));
}

#[test]
fn lesson_tables_are_legible_at_every_caption() {
    let mut found = Vec::new();
    for lesson in crate::lessons::all() {
        for (slide, page) in lesson.slides.iter().zip(1..).filter(|(slide, _)| slide.show.below.is_some()) {
            let name = format!("{}/{page}", lesson.id().expect("it is built in"));
            let mut timeline = played(&name, slide.until.0 / 1_000 + 1);
            for at in slide.captions.iter().map(|(at, _)| *at).chain([slide.start]) {
                let view = timeline.view_at(timeline.position_at(at));
                for (width, height) in [(795.0, 574.0), (795.0, 210.0), (488.0, 368.0), (390.0, 354.0)] {
                    let size = Size { width, height };
                    let is_log = slide.show.below == Some(Panel::Logs);
                    let shapes =
                        if is_log { logs::draw(view, size, None, None) } else { board::within(view, size, None) };
                    let cut = texts(&shapes).into_iter().filter(|text| text.ends_with('…'));
                    let all = faults(&shapes, size, &[]).into_iter().chain(cut);
                    found.extend(all.map(|fault| format!("{name} at {at:?} in {width}x{height}: {fault}")));
                }
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}
