//! Places the action menu in the cluster picture.
//!
//! The menu is a grid of equal buttons. Each number of columns is tried at positions around the subject, and the
//! cheapest wins. In a small picture the menu scrolls or covers other nodes, but its buttons never shrink.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::NodeId;
use quorumscope_figure::shape::{Bounds, Selection};

use crate::scene::geometry::Point;
use crate::scene::layout::{Layout, MAX_RING_NODES, RIM_WIDTH, Size};

/// The height of a button, in pixels. `menu.css` has the same value.
const BUTTON_HEIGHT: f64 = 44.0;
/// The width of two opposite borders, in pixels.
const BORDERS: f64 = 2.0;
const MAX_COLUMNS: usize = 6;
/// The distance from the subject, in pixels.
const GAP: f64 = 3.0;
/// The distance from a selected message to the outside of its outline, in pixels.
const MESSAGE_OUTLINE: f64 = 6.0;
/// The number of positions between centred on the subject and beside it.
const POSITION_STEPS: i8 = 5;

// Costs are in pixels of distance from the subject.

/// The cost of covering the subject.
const SUBJECT_COST: f64 = 1e6;
/// The cost of covering a node up to its centre.
const NODE_COST: f64 = 900.0;
/// The cost of covering another shape.
const SHAPE_COST: f64 = 100.0;
/// The cost of covering a part of the subject's links.
const LINK_COST: f64 = 15.0;
/// The cost of hiding all buttons behind a scroll bar.
const SCROLL_COST: f64 = 20_000.0;
/// The cost of each pixel between the centres of the menu and its subject.
const OFF_CENTRE_COST: f64 = 0.2;

/// The number of segments that approximate each link of a selected node.
const NODE_LINK_SEGMENTS: u8 = 4;
/// The number of segments that approximate a selected link.
const SELECTED_LINK_SEGMENTS: u8 = 16;

/// The parts of a picture that determine the menu's position, in pixels.
#[derive(Clone, Debug, PartialEq)]
pub struct Surroundings {
    /// The region that the menu stays in.
    region: Bounds,
    /// The box that the menu is next to.
    anchor: Bounds,
    /// The boxes that make up the subject.
    subject: Vec<Bounds>,
    /// Boxes along the links of a selected node.
    links: Vec<Bounds>,
    nodes: Vec<Point>,
    radius: f64,
    /// Other shapes that should stay visible.
    pub shapes: Vec<Bounds>,
}

fn square(centre: Point, half_side: f64) -> Bounds {
    Bounds::new(centre, 0.0, 0.0).grown(half_side)
}

/// Returns boxes along a link, which divide it into `segments`.
fn boxes_along_link(layout: &Layout, from: NodeId, to: NodeId, segments: u8) -> Vec<Bounds> {
    const HALF_WIDTH: f64 = 8.0;
    let Some(lane) = layout.lane(Endpoint::Node(from), Endpoint::Node(to)) else { return Vec::new() };
    (1..segments).map(|step| square(lane.point_at(f64::from(step) / f64::from(segments)), HALF_WIDTH)).collect()
}

impl Surroundings {
    /// Returns `None` if `selection` is not drawn. `message` is the box of the selected message, and `visible` is the
    /// part of the picture that is scrolled into view.
    #[must_use]
    pub fn new(layout: &Layout, selection: Selection, message: Option<Bounds>, visible: Bounds) -> Option<Self> {
        let mut shapes = Vec::from_iter(layout.banner);
        for (_, at) in layout.clients() {
            shapes.push(square(at, layout.client_radius));
        }
        for side in &layout.sides {
            shapes.push(Bounds { to: Point::new(side.bounds.to.x, side.inside.from.y), ..side.bounds });
        }

        let mut links = Vec::new();
        let subject = match selection {
            Selection::Node(node) => {
                for (other, _) in layout.nodes().filter(|(other, _)| *other != node).take(MAX_RING_NODES) {
                    links.append(&mut boxes_along_link(layout, node, other, NODE_LINK_SEGMENTS));
                }
                vec![square(layout.final_position(node)?, layout.radius + RIM_WIDTH)]
            }
            Selection::Link(from, to) => boxes_along_link(layout, from, to, SELECTED_LINK_SEGMENTS),
            Selection::Message(..) => {
                let message = message?.grown(MESSAGE_OUTLINE);
                vec![message.union(square(message.center(), BUTTON_HEIGHT / 2.0))]
            }
            Selection::Entry(..) | Selection::Client(_) | Selection::Record(_) => return None,
        };

        let anchor = subject.get(subject.len() / 2)?.grown(GAP);
        let mut region = visible.grown(-BORDERS);
        region.from.y = region.from.y.max(layout.space.reserved.0);
        let nodes = layout.nodes().filter_map(|(node, _)| layout.final_position(node)).collect();
        Some(Self { region, anchor, subject, links, nodes, radius: layout.radius, shapes })
    }

    /// Returns the best box for a menu that can have any of `sizes`. A box that is lower than its size scrolls.
    #[must_use]
    pub fn place_menu(&self, sizes: &[Size]) -> Bounds {
        let Self { region, anchor, .. } = *self;
        let full_height = region.to.y - region.from.y;
        let height_above_or_below = (anchor.from.y - region.from.y).max(region.to.y - anchor.to.y).min(full_height);
        let centre = anchor.center();

        let mut best_bounds = region;
        let mut best_cost = f64::INFINITY;
        for max_height in [full_height, height_above_or_below] {
            for size in sizes.iter().filter(|size| size.width <= region.to.x - region.from.x) {
                let width = size.width;
                let height = size.height.min(max_height).max(BUTTON_HEIGHT + BORDERS);
                // Of two sizes that fit equally well, the smaller area wins.
                let size_cost = SCROLL_COST * (1.0 - height / size.height) + (width * size.height).sqrt();
                let step_x = (anchor.to.x - centre.x + width / 2.0) / f64::from(POSITION_STEPS);
                let step_y = (anchor.to.y - centre.y + height / 2.0) / f64::from(POSITION_STEPS);
                for row in -2 * POSITION_STEPS..=2 * POSITION_STEPS {
                    let top = centre.y - height / 2.0 + step_y * f64::from(row);
                    let top = top.min(region.to.y - height).max(region.from.y);
                    for column in -2 * POSITION_STEPS..=2 * POSITION_STEPS {
                        let left = centre.x - width / 2.0 + step_x * f64::from(column);
                        let left = left.min(region.to.x - width).max(region.from.x);
                        let bounds = Bounds::new(Point::new(left, top), width, height);

                        // The covering cost is slow to compute, so skip it for a position that has already lost.
                        let mut cost =
                            size_cost + bounds.distance(centre) + OFF_CENTRE_COST * bounds.center().distance(centre);
                        if cost < best_cost {
                            cost += self.covering_cost(bounds);
                        }
                        if cost < best_cost {
                            best_cost = cost;
                            best_bounds = bounds;
                        }
                    }
                }
            }
        }
        best_bounds
    }

    fn covering_cost(&self, menu: Bounds) -> f64 {
        let count_covered = |boxes: &[Bounds]| boxes.iter().filter(|other| other.overlaps(menu)).count() as f64;
        let mut cost = SUBJECT_COST * count_covered(&self.subject) + SHAPE_COST * count_covered(&self.shapes);
        cost += LINK_COST * count_covered(&self.links);
        for node in &self.nodes {
            let depth = (1.0 - menu.distance(*node) / (self.radius + RIM_WIDTH)).max(0.0);
            cost += NODE_COST * depth * depth;
        }
        cost
    }
}

/// Returns the sizes of the grids that hold `count` buttons, each `button_width` pixels wide.
#[must_use]
pub fn grid_sizes(count: usize, button_width: f64) -> Vec<Size> {
    let size = |columns: usize| Size {
        width: button_width * columns as f64 + BORDERS,
        height: BUTTON_HEIGHT * count.div_ceil(columns) as f64 + BORDERS,
    };
    (1..=count.min(MAX_COLUMNS)).map(size).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorumscope_core::types::{ClientId, RecordId};

    use super::*;
    use crate::scene::layout::{Participants, Space};

    proptest! {
        #![proptest_config(quorumscope_testing::property_config!(256))]

        #[test]
        fn menu_stays_in_view_and_off_its_subject(
            width in prop_oneof![360.0..420.0, 420.0..2560.0],
            height in prop_oneof![200.0..320.0, 320.0..1300.0],
            nodes in 2..=7_u32,
            first_side in 0..7_u32,
            index in 0..7_u32,
            buttons in 1..=12_usize,
            scrolled in 0.0..=1.0,
        ) {
            let (first_group, second_group): (Vec<_>, Vec<_>) = (1..=nodes).map(NodeId).partition(|node| node.0 <= first_side);
            let groups = [first_group, second_group].into_iter().filter(|side| !side.is_empty()).collect();
            let participants = Participants { groups, clients: vec![ClientId(1)], label_lines: 1, ..Participants::default() };
            let space = Space { font_size: 12.0, ..Size { width, height }.into() };
            let layout = Layout::scrollable(space, &participants);
            let visible = Bounds::new(Point::new(0.0, scrolled * (layout.space.size.height - height)), width, height);
            let node = NodeId(index % nodes + 1);
            let peer = NodeId((index + nodes / 2) % nodes + 1);
            let message = boxes_along_link(&layout, node, peer, 2)[0].grown(20.0);
            for (selection, count) in [
                (Selection::Node(node), buttons),
                (Selection::Link(node, peer), 3),
                (Selection::Message(RecordId::default(), 0), 5),
            ] {
                let surroundings = Surroundings::new(&layout, selection, Some(message), visible).expect("it is drawn");
                let menu = surroundings.place_menu(&grid_sizes(count, 84.0));
                prop_assert_eq!(visible.union(menu), visible);
                prop_assert!(surroundings.subject.iter().all(|part| !part.overlaps(menu)), "{selection:?}: {menu:?}");
            }
        }
    }
}
