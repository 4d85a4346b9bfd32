//! Checks that the log panel shows what the run holds, and that its cells use the available space.

use quorumscope_core::types::Time;
use quorumscope_view::timeline::{MarkKind, Timeline};

use super::{draw, moving};
use crate::draw::TableOptions;
use crate::draw::round_tests::{find_by_test_id, run_timeline, texts};
use crate::scene::geometry::Point;
use crate::scene::layout::Size;
use crate::scene::motion::{Micros, Pace};
use crate::shape::{Geometry, Motion, Shape};

/// The stage of a lesson on a laptop.
pub(super) const PANEL_SIZE: Size = Size { width: 795.0, height: 574.0 };

/// The shapes with this class, at any depth.
pub(super) fn find_by_class<'a>(shapes: &'a [Shape], class: &str) -> Vec<&'a Shape> {
    let mut matches = Vec::new();
    for shape in shapes {
        let classes = shape.interaction.as_ref().map_or("", |interaction| &interaction.class);
        if classes.split(' ').any(|name| name == class) {
            matches.push(shape);
        } else {
            matches.extend(find_by_class(shape.children(), class));
        }
    }
    matches
}

fn static_shapes(timeline: &mut Timeline, ms: u64) -> Vec<Shape> {
    draw(timeline.view_at(timeline.position_at(Time(ms * 1_000))), &TableOptions::logs(PANEL_SIZE), None, None)
}

fn moving_shapes(timeline: &mut Timeline, ms: u64, pace: Pace) -> Vec<Shape> {
    let at = Time(ms * 1_000);
    moving(timeline.view_at(timeline.position_at(at)), &TableOptions::logs(PANEL_SIZE), None, Micros::from(at), pace)
}

fn positions(shapes: &[Shape], test_id: &str) -> Vec<Point> {
    let position_of = |shape: &Shape| if let Motion::At(position) = shape.motion { Some(position) } else { None };
    find_by_test_id(shapes, test_id).into_iter().filter_map(position_of).collect()
}

#[test]
fn short_logs_fill_stage_with_prominent_terms() {
    let shapes = static_shapes(&mut run_timeline("figure-8/2", 995), 995);
    let area =
        |shape: &Shape| if let Geometry::Rect(_, (width, height), _) = shape.geometry { width * height } else { 0.0 };
    let share =
        find_by_class(&shapes, "back").into_iter().map(area).sum::<f64>() / (PANEL_SIZE.width * PANEL_SIZE.height);
    assert!(share > 0.3, "the entries cover {share} of the stage");
    let is_large = |shape: &&Shape| matches!(shape.geometry, Geometry::Text(_, _, font) if font.size >= 20.0);
    assert_eq!(
        find_by_class(&shapes, "entry-term").into_iter().filter(is_large).count(),
        find_by_class(&shapes, "entry").len()
    );
}

/// The page's caption says that three of five nodes have stored the entry.
#[test]
fn entry_in_memory_differs_from_entry_on_disk() {
    let shapes = static_shapes(&mut run_timeline("log-replication/1", 441), 441);
    let copies =
        find_by_class(&shapes, "entry").into_iter().filter(|entry| texts(entry.children()).contains(&"x=1".into()));
    let is_filled = |entry: &Shape| find_by_class(entry.children(), "back")[0].paint.fill.is_some();
    let filled: Vec<bool> = copies.map(is_filled).collect();
    assert_eq!((filled.iter().filter(|filled| **filled).count(), filled.len()), (3, 4));
}

/// The scenario retains two entries, so its snapshot covers more than its log has discarded.
#[test]
fn snapshot_block_names_what_it_covers() {
    let shapes = static_shapes(&mut run_timeline("snapshot", 3_900), 3_900);
    let blocks: Vec<_> = find_by_class(&shapes, "compacted").iter().map(|block| texts(block.children())).collect();
    assert_eq!(blocks, [["snapshot 1–6", "x=2 y=2 (+1)"]; 2]);
}

#[test]
fn entries_fold_into_snapshot() {
    let mut timeline = run_timeline("snapshot/1", 555);
    let mut cards_at = |ms| positions(&moving_shapes(&mut timeline, ms, Pace::Smooth), "folding");
    let before = cards_at(524);
    let early = cards_at(527);
    let late = cards_at(542);
    let after = cards_at(555);
    let counts = [before.len(), early.len(), late.len(), after.len()];
    assert_eq!(counts, [0, 12, 4, 0], "only x=3 and y=2 reach the two snapshots");

    let spread = |cards: &[Point]| cards[cards.len() - 1].x - cards[0].x;
    assert!(spread(&late) < spread(&early) / 2.0, "{early:?} {late:?}");
    assert_eq!(moving_shapes(&mut timeline, 535, Pace::Steps), [], "reduced motion");
}

#[test]
fn snapshot_is_marked_sent_and_installed_with_same_state() {
    let mut timeline = run_timeline("snapshot/2", 800);
    let mark_time_ms = |kind| timeline.marks().iter().find(|mark| mark.kind == kind).expect("a mark").at.0 / 1_000;
    let [taken, sent, installed] =
        [MarkKind::SnapshotTaken, MarkKind::SnapshotSent, MarkKind::SnapshotInstalled].map(mark_time_ms);
    assert!(taken < sent && sent < installed);
    let in_flight = moving_shapes(&mut timeline, installed - 3, Pace::Smooth);
    assert_eq!(texts(find_by_test_id(&in_flight, "chunk")[0].children()), ["snapshot", "x=3 y=2"]);
    let blocks = texts(&static_shapes(&mut timeline, installed + 1));
    assert_eq!(blocks.iter().filter(|text| *text == "x=3 y=2").count(), 3);
}

#[test]
fn entry_travels_from_leader_to_each_follower() {
    let mut timeline = run_timeline("log-replication/1", 441);
    let [early, late] = [431, 433].map(|ms| positions(&moving_shapes(&mut timeline, ms, Pace::Smooth), "carried"));
    assert_eq!((early.len(), late.len()), (4, 4));
    assert!(early.iter().zip(late).all(|(early, late)| early.y < late.y), "n1 has the first row");
}
