//! Places each node's tally beside it in the cluster picture, and the table of a new view beside its primary.
//!
//! They take the space that nodes, labels and logs have left, as far outside the ring as possible, and reserve it so
//! that messages keep clear. A tally that finds no space shrinks to its rows of seats, and is omitted only after that.

use core::f64::consts::TAU;

use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::step::Compared;
use quorumscope_lab::presentation::view_model::{self, NewViewTable, Tally, Topic};
use quorumscope_lab::view::View;

use super::cluster::{Details, Layers};
use super::lanes;
use super::new_view::TableDrawing;
use super::tally::{Form, MIN_SCALE, TallyStyle, frame_colour};
use crate::scene::geometry::Point;
use crate::scene::layout::{Layout, MAX_RING_NODES, NARROW, RIM_WIDTH, Size};
use crate::scene::occupancy::Occupancy;
use crate::shape::{Bounds, Colour, Selection, Shape, stroke};

/// The forms of a tally with their scales, in order of preference.
const FORMS: [(Form, f64); 4] =
    [(Form::Full, 1.0), (Form::Full, MIN_SCALE), (Form::Seats, 1.0), (Form::Seats, MIN_SCALE)];

/// The scales of a table, in order of preference.
const TABLE_SCALES: [f64; 3] = [1.0, MIN_SCALE, 0.72];

/// The smallest font size of a tally or a table, in pixels.
const MIN_FONT_SIZE: f64 = 9.6;

/// The number of directions around a node in which a box is tried.
const DIRECTION_COUNT: u8 = 24;

/// The distances from a node's rim at which a box is tried, in multiples of the font size. The last is beyond a log.
const GAPS: [f64; 4] = [0.2, 0.8, 1.6, 2.8];

/// The costs of a position, in the same unit as its gap: for facing the centre of the ring, where the messages travel,
/// and for leaving the node's side of a partition.
const INWARD_COST: f64 = 2.5;
const OUTSIDE_COST: f64 = 4.0;

/// The tallies and tables of a picture.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeTallies {
    /// The space of each tally and table.
    pub boxes: Vec<Bounds>,
    stems: Vec<Shape>,
    shapes: Vec<Shape>,
    tallies: Vec<PlacedTally>,
}

#[derive(Clone, Debug)]
struct PlacedTally {
    node: NodeId,
    tally: Tally,
    style: TallyStyle,
    corner: Point,
}

impl NodeTallies {
    /// Places the tallies of `view`, and reserves their space. `weakened` means that quorums are one vote too small.
    pub fn new(view: &View, layout: &Layout, details: Details, weakened: bool, occupancy: &mut Occupancy) -> Self {
        let mut placed = Self::default();
        if !details.tallies || layout.transition_progress < 1.0 {
            return placed;
        }

        // The tables go first, because they are larger. A table replaces the tally of its primary.
        let mut tallies = Vec::new();
        for (node, _) in layout.nodes() {
            if let Some(table) = view_model::new_view_table(view, node)
                && placed.place_table(node, &table, layout, occupancy)
            {
                continue;
            }
            if let Some(tally) = view_model::tally(view, node, None, weakened) {
                tallies.push((node, tally));
            }
        }

        // A grid of nodes has no space for a tally at each of them.
        if tallies.len() <= MAX_RING_NODES {
            for (node, tally) in tallies {
                let colour = details.colour(view, Some(tally.term));
                placed.place_tally(node, tally, colour, layout, occupancy);
            }
        }
        placed
    }

    /// The lines from the nodes to their boxes, and the boxes.
    pub fn layers(&self) -> Layers {
        Layers { below: self.stems.clone(), above: vec![Shape::group(self.shapes.clone()).key("tallies")] }
    }

    /// Draws a ring around each seat that the debugger's selected rule has read.
    pub fn compared_seats(&self, compared: &Compared) -> Vec<Shape> {
        let mut rings = Vec::new();
        for PlacedTally { node, tally, style, corner } in &self.tallies {
            rings.extend(style.compared_seats(*node, tally, *corner, compared));
        }
        rings
    }

    /// Returns whether the table has found space.
    fn place_table(&mut self, node: NodeId, table: &NewViewTable, layout: &Layout, occupancy: &mut Occupancy) -> bool {
        for scale in TABLE_SCALES {
            let drawing = TableDrawing { table, font_size: scaled_font_size(layout, scale) };
            if let Some(bounds) = find_space(node, drawing.size(), layout, occupancy) {
                self.add(node, drawing.draw(bounds.from), bounds, lanes::colour(table.term), layout, occupancy);
                return true;
            }
        }
        false
    }

    fn place_tally(&mut self, node: NodeId, tally: Tally, colour: Colour, layout: &Layout, occupancy: &mut Occupancy) {
        // On a phone, the log beside the tally has to name the batch.
        let prefers_seats = layout.space.size.width < NARROW && matches!(tally.topic, Topic::Batch(_));
        for (form, scale) in FORMS {
            if prefers_seats && form != Form::Seats {
                continue;
            }
            let style = TallyStyle { form, font_size: scaled_font_size(layout, scale), colour };
            let Some(bounds) = find_space(node, style.size(&tally), layout, occupancy) else { continue };
            let shape = style.draw(node, &tally, bounds.from);
            self.add(node, shape, bounds, frame_colour(tally.standing), layout, occupancy);
            self.tallies.push(PlacedTally { node, tally, style, corner: bounds.from });
            return;
        }
    }

    /// Adds a box with a line to its node.
    fn add(
        &mut self,
        node: NodeId,
        shape: Shape,
        bounds: Bounds,
        colour: Colour,
        layout: &Layout,
        occupancy: &mut Occupancy,
    ) {
        let center = layout.final_position(node).unwrap_or_default();
        // The line ends inside the box, because the box has round corners.
        let inside = bounds.grown(-layout.space.font_size / 2.0);
        let end =
            Point::new(center.x.max(inside.from.x).min(inside.to.x), center.y.max(inside.from.y).min(inside.to.y));
        let start = center.towards(end, layout.radius / center.distance(end));
        self.stems.push(Shape::line(start, end, stroke(colour, 1.3)));
        self.shapes.push(shape.key(node.to_string()).selects(Selection::Node(node)));
        self.boxes.push(bounds);
        occupancy.boxes.push(bounds);
    }
}

fn scaled_font_size(layout: &Layout, scale: f64) -> f64 {
    (layout.space.font_size * scale).max(MIN_FONT_SIZE)
}

/// Finds the best free position for a box of `size` beside `node`.
fn find_space(node: NodeId, size: Size, layout: &Layout, occupancy: &Occupancy) -> Option<Bounds> {
    let center = layout.final_position(node)?;
    let (side, ring_center) = layout.group_region(node);
    let font_size = layout.space.font_size;
    // The strips of the clients are mostly empty, so a box may use them.
    let picture = Bounds {
        from: Point::new(2.0, layout.area.from.y),
        to: Point::new(layout.space.size.width - 2.0, layout.space.size.height - layout.space.reserved.1 - 2.0),
    };
    let outward_length = center.distance(ring_center).max(1.0);

    let mut best = None;
    let mut best_cost = f64::INFINITY;
    for gap in GAPS {
        for step in 0..DIRECTION_COUNT {
            let direction = Point::default().polar(TAU * f64::from(step) / f64::from(DIRECTION_COUNT), 1.0);
            let distance = layout.radius + RIM_WIDTH + gap * font_size;
            let bounds = box_beside(center, direction, distance, size, picture);

            let outward = direction.x * (center.x - ring_center.x) + direction.y * (center.y - ring_center.y);
            let mut cost = gap + INWARD_COST * (1.0 - outward / outward_length);
            if !layout.sides.is_empty() && side.union(bounds) != side {
                cost += OUTSIDE_COST;
            }
            if cost < best_cost && occupancy.is_free(bounds, picture) {
                best = Some(bounds);
                best_cost = cost;
            }
        }
    }
    best
}

/// The box of `size` that touches a circle around `center` in the unit `direction`, moved into `picture`.
fn box_beside(center: Point, direction: Point, radius: f64, size: Size, picture: Bounds) -> Bounds {
    // Near an axis the box slides along the circle. Elsewhere it touches the circle with a corner.
    let shift =
        |component: f64, length: f64| component * radius + ((2.0 * component).clamp(-1.0, 1.0) - 1.0) * length / 2.0;
    let left = (center.x + shift(direction.x, size.width)).min(picture.to.x - size.width).max(picture.from.x);
    let top = (center.y + shift(direction.y, size.height)).min(picture.to.y - size.height).max(picture.from.y);
    Bounds::new(Point::new(left, top), size.width, size.height)
}
