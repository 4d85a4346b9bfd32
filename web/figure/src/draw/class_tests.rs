//! Checks the projector's picture of a classroom cluster in which agreement is broken.

use quorumscope_core::types::NodeId;
use quorumscope_lab::view::View;

use super::cluster::{ClusterPicture, Details, Highlights};
use super::round_tests::{find_by_test_id, run_timeline, texts};
use crate::scene::layout::{Layout, Size, Space};
use crate::scene::ring::find_conflict;
use crate::shape::colour::CONFLICT;
use crate::shape::{Geometry, Shape};

const NAMES: [&str; 4] = ["Ada", "Grace", "Leslie", "Barbara"];

fn classroom_with_conflict() -> (View, Vec<Shape>) {
    let mut view = run_timeline("pbft-two-faced-primary/3", 600).view_at(u64::MAX).clone();
    view.tabs.roster.tabs = view.nodes.keys().copied().zip(NAMES.map(String::from)).collect();
    let details = Details { entries: true, ..Details::default() };
    let space = Space { font_size: 14.0, ..Size { width: 986.0, height: 520.0 }.into() };
    let picture = ClusterPicture::new(&view, Layout::new(space, &details.participants(&view)), details, false);
    (view, picture.nodes(&Highlights::default()))
}

/// All shapes within a node's group.
fn node_shapes(shapes: &[Shape], node: NodeId) -> Vec<&Shape> {
    fn flatten(shape: &Shape) -> Vec<&Shape> {
        shape.children().iter().flat_map(flatten).chain([shape]).collect()
    }
    flatten(find_by_test_id(shapes, &format!("node-{node}"))[0])
}

#[test]
fn conflicting_values_of_one_view_differ_in_colour() {
    let (view, shapes) = classroom_with_conflict();
    let sides = find_conflict(&view).expect("a conflict").sides;
    assert_eq!(sides.len(), 2);
    for (side, colour) in sides.iter().zip(CONFLICT) {
        let is_cell = |shape: &&Shape| {
            shape.interaction.as_ref().is_some_and(|interaction| interaction.class == "value committed")
        };
        let mut cells = node_shapes(&shapes, side.nodes[0]).into_iter().filter(is_cell);
        let cell = cells.find(|cell| texts(cell.children()).contains(&side.label)).expect("the value is drawn");
        assert!(cell.children().iter().any(|part| part.paint.fill == Some((colour, 1.0))));
    }
}

#[test]
fn names_are_more_prominent_than_ids() {
    let (view, shapes) = classroom_with_conflict();
    let banner = texts(find_by_test_id(&shapes, "violation-banner")[0].children()).concat();
    for (id, name) in &view.tabs.roster.tabs {
        let font_of = |expected_text: &str| {
            let matching_font = node_shapes(&shapes, *id).into_iter().find_map(|shape| {
                let Geometry::Text(_, text, font) = &shape.geometry else { return None };
                (text == expected_text).then_some(*font)
            });
            matching_font.expect(expected_text)
        };
        let id = id.to_string();
        assert!(font_of(name).size > font_of(&id).size && !font_of(&id).bold, "{name}");
        assert!(!banner.contains(&id), "{banner}");
    }
}
