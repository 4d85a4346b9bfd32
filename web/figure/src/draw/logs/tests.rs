//! Checks that the log panel shows what the run holds, and that its cells use the available space.

use quorumscope_core::types::Time;
use quorumscope_lab::presentation::timeline::{MarkKind, Timeline};

use super::{draw, moving};
use crate::draw::round_tests::{played, tagged, texts};
use crate::scene::layout::Size;
use crate::scene::motion::{Micros, Pace};
use crate::shape::{Geometry, Motion, Shape};

/// The stage of a lesson on a laptop.
pub(super) const STAGE: Size = Size { width: 795.0, height: 574.0 };

/// The shapes with this class, at any depth.
pub(super) fn classed<'a>(shapes: &'a [Shape], class: &str) -> Vec<&'a Shape> {
    let has = |shape: &Shape| shape.hooks.as_ref().is_some_and(|hooks| hooks.class.split(' ').any(|of| of == class));
    shapes.iter().flat_map(|shape| if has(shape) { vec![shape] } else { classed(shape.children(), class) }).collect()
}

fn still(timeline: &mut Timeline, ms: u64) -> Vec<Shape> {
    draw(timeline.view_at(timeline.position_at(Time(ms * 1_000))), STAGE, None, None)
}

fn in_motion(timeline: &mut Timeline, ms: u64, pace: Pace) -> Vec<Shape> {
    let at = Time(ms * 1_000);
    moving(timeline.view_at(timeline.position_at(at)), STAGE, None, Micros::from(at), pace)
}

fn positions(shapes: &[Shape], id: &str) -> Vec<(f64, f64)> {
    let at = |shape: &Shape| if let Motion::At(at) = shape.motion { Some((at.x, at.y)) } else { None };
    tagged(shapes, id).into_iter().filter_map(at).collect()
}

#[test]
fn short_logs_fill_stage_with_prominent_terms() {
    let shapes = still(&mut played("figure-8/2", 995), 995);
    let area = |shape: &Shape| if let Geometry::Rect(_, (w, h), _) = shape.geometry { w * h } else { 0.0 };
    let share = classed(&shapes, "back").into_iter().map(area).sum::<f64>() / (STAGE.width * STAGE.height);
    assert!(share > 0.3, "the entries cover {share} of the stage");
    let is_large = |shape: &&Shape| matches!(shape.geometry, Geometry::Text(_, _, font) if font.size >= 20.0);
    assert_eq!(classed(&shapes, "entry-term").into_iter().filter(is_large).count(), classed(&shapes, "entry").len());
}

/// The page's caption says that three of five nodes have stored the entry.
#[test]
fn entry_in_memory_differs_from_entry_on_disk() {
    let shapes = still(&mut played("log-replication/1", 441), 441);
    let copies = classed(&shapes, "entry").into_iter().filter(|entry| texts(entry.children()).contains(&"x=1".into()));
    let is_filled = |entry: &Shape| classed(entry.children(), "back")[0].paint.fill.is_some();
    let filled: Vec<bool> = copies.map(is_filled).collect();
    assert_eq!((filled.iter().filter(|filled| **filled).count(), filled.len()), (3, 4));
}

/// The scenario retains two entries, so its snapshot covers more than its log has discarded.
#[test]
fn snapshot_block_names_what_it_covers() {
    let shapes = still(&mut played("snapshot", 3_900), 3_900);
    let blocks: Vec<_> = classed(&shapes, "compacted").iter().map(|block| texts(block.children())).collect();
    assert_eq!(blocks, [["snapshot 1–6", "x=2 y=2 (+1)"]; 2]);
}

#[test]
fn entries_fold_into_snapshot() {
    let mut timeline = played("snapshot/1", 540);
    let spread = |ms| {
        let cards = positions(&in_motion(&mut timeline, ms, Pace::Smooth), "folding");
        (cards.len(), cards.last().zip(cards.first()).map_or(0.0, |(last, first)| last.0 - first.0))
    };
    let [before, early, late, after] = [509, 512, 527, 540].map(spread);
    assert_eq!([before.0, early.0, late.0, after.0], [0, 12, 4, 0], "only x=3 and y=2 reach the two snapshots");
    assert!(late.1 < early.1 / 2.0, "{early:?} {late:?}");
    assert_eq!(in_motion(&mut timeline, 520, Pace::Steps), [], "reduced motion");
}

#[test]
fn snapshot_is_marked_sent_and_installed_with_same_state() {
    let mut timeline = played("snapshot/2", 800);
    let at = |kind| timeline.marks().iter().find(|mark| mark.kind == kind).expect("a mark").at.0 / 1_000;
    let [taken, sent, installed] =
        [MarkKind::SnapshotTaken, MarkKind::SnapshotSent, MarkKind::SnapshotInstalled].map(at);
    assert!(taken < sent && sent < installed);
    let flying = in_motion(&mut timeline, installed - 3, Pace::Smooth);
    assert_eq!(texts(tagged(&flying, "chunk")[0].children()), ["snapshot", "x=3 y=2"]);
    let blocks = texts(&still(&mut timeline, installed + 1));
    assert_eq!(blocks.iter().filter(|text| *text == "x=3 y=2").count(), 3);
}

#[test]
fn entry_travels_from_leader_to_each_follower() {
    let mut timeline = played("log-replication/1", 441);
    let [early, late] = [431, 433].map(|ms| positions(&in_motion(&mut timeline, ms, Pace::Smooth), "carried"));
    assert_eq!((early.len(), late.len()), (4, 4));
    assert!(early.iter().zip(late).all(|(early, late)| early.1 < late.1), "n1 has the first row");
}
