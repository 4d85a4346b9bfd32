//! Checks the contents and label legibility of the round, board and log panels.

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::Run;
use quorumscope_lab::trace::chart::Charts;
use quorumscope_lab::trace::timeline::Timeline;

use super::{board, lanes, logs, round};
use crate::scene::lanes::{LanesLayout, window};
use crate::scene::layout::Size;
use crate::scene::motion::Pace;
use crate::shape::{Geometry, Motion, Shape, faults};
use crate::{Figure, FrameOptions, Overrides, Panel, Script};

/// The picture size on a desktop, in lecture mode, on a phone, and in a figure.
const SIZES: [(f64, f64); 4] = [(706.0, 520.0), (666.0, 215.0), (390.0, 480.0), (340.0, 340.0)];

fn played(source: &str, ms: u64) -> Timeline {
    let scenario = Script::read(source, &Overrides::default()).expect(source).scenario;
    let (mut run, mut timeline) = (Run::new(&scenario).expect(source), Timeline::new());
    run.set_lenient(true);
    run.run_until(Time(ms * 1_000));
    timeline.push(run.take_records());
    timeline
}

fn texts(shapes: &[Shape]) -> Vec<String> {
    let of = |shape: &Shape| match &shape.geometry {
        Geometry::Text(_, text, _) => vec![text.clone()],
        _ => texts(shape.children()),
    };
    shapes.iter().flat_map(of).filter(|text| !text.is_empty()).collect()
}

fn round_at(timeline: &mut Timeline, ms: u64, (width, height): (f64, f64)) -> Vec<Shape> {
    let at = Time(ms * 1_000);
    let chart = Charts::default().follow(timeline, at).unwrap_or_default();
    let view = timeline.view_at(timeline.position_at(at));
    round::draw(view, &chart, Size { width, height }, 0.0, at.0 as f64, Pace::Smooth)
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
            let (size, time) = (Size { width, height }, ms as f64 * 1_000.0);
            let (by_phase, span) = (round_at(&mut timeline, ms, (width, height)), window(time, 120_000.0, 0.0));
            let in_time = timeline.lanes(Time(span.0 as u64), Time(span.1 as u64));
            let view = timeline.view_at(timeline.position_at(Time(ms * 1_000)));
            let table = Size { width, height: logs::height(view, width) };
            let (votes, high) = board::draw(view, width, false, None).unwrap_or_default();
            for (name, shapes, size) in [
                ("round", by_phase, size),
                ("lanes", lanes::draw(view, &in_time, &LanesLayout::compact(size, view, span), Some(time)), size),
                ("logs", logs::draw(view, table, None), table),
                ("board", votes, Size { width, height: high }),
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
        let mut has = |ms| texts(&round_at(&mut timeline, ms, size)).iter().any(|text| text.ends_with("step before"));
        assert_eq!([has(101), has(137)], [false, true], "{size:?}");
    }
}

#[test]
fn duelling_proposers_legend_shows_promises_and_rejections() {
    let mut figure =
        Figure::new(Script::read("paxos-duelling-proposers", &Overrides::default()).expect("it is built in"))
            .expect("it runs");
    while !figure.prepare(Time(300_000)) {}
    let mut frame = |ms: u64| figure.frame(Time(ms * 1_000), &FrameOptions { width: 900.0, ..FrameOptions::default() });
    assert!(!frame(95).contains("learned"));
    for (ms, legend) in [(115, ">promise<"), (134, ">+ promise, − rejection<"), (139, ">rejection<")] {
        assert!(frame(ms).contains(legend), "{legend} at {ms} ms");
    }
}

#[test]
fn three_chain_shows_commands_and_block_status() {
    let mut timeline = played("hotstuff-chain", 211);
    for width in [340.0, 700.0] {
        let (shapes, _) = board::draw(timeline.view_at(u64::MAX), width, false, None).expect("a tree");
        let told = texts(&shapes).join("|");
        for part in ["x=1|committed", "y=2|locked", "z=3|prepared", "three-chain"] {
            assert!(told.contains(part), "{part}: {told}");
        }
    }
}

#[test]
fn log_flags_commits_unknown_to_all_nodes() {
    let mut timeline = played("log-replication", 1_200);
    let (size, mut seen) = (Size { width: 700.0, height: 170.0 }, 0);
    for position in (0..timeline.len()).step_by(5) {
        let view = timeline.view_at(position);
        let known = view.nodes.values().map(|node| node.status.commit.0).max().unwrap_or(0);
        let says = texts(&logs::draw(view, size, None)).iter().any(|text| text.ends_with("no node knows yet"));
        assert_eq!(says, view.decided.len() as u64 > known, "position {position}");
        seen += usize::from(says);
    }
    assert!(seen > 0);
}

#[test]
fn snapshot_chunk_moves_towards_follower_row() {
    let (mut timeline, size) = (played("snapshot", 4_200), Size { width: 700.0, height: 120.0 });
    let mut heights = Vec::new();
    for at in (4_000_000..4_200_000).step_by(2_000) {
        let chunks = logs::chunks(timeline.view_at(timeline.position_at(Time(at))), size, at as f64, Pace::Smooth);
        match chunks.first().map(|chunk| chunk.motion) {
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
