//! Places each node's tally beside it in the cluster picture, and the table of a new view beside its primary.
//!
//! They take the space that nodes, labels and logs have left, as far outside the ring as possible, and reserve it so
//! that messages keep clear. A tally that finds no space loses its heading, then the names of its rows, and at last
//! shrinks to dots.

use core::f64::consts::TAU;

use quorumscope_core::types::NodeId;
use quorumscope_view::View;
use quorumscope_view::step::Compared;
use quorumscope_view::view_model::{self, NewViewTable, Tally, Topic};

use super::cluster::{Details, Layers};
use super::lanes;
use super::new_view::TableDrawing;
use super::tally::{Form, MIN_SCALE, TallyStyle, frame_colour};
use crate::scene::geometry::Point;
use crate::scene::layout::{Layout, MAX_RING_NODES, NARROW, RIM_WIDTH, Size};
use crate::scene::names::Abbreviations;
use crate::scene::occupancy::Occupancy;
use crate::shape::{Bounds, Colour, Selection, Shape, stroke};

/// The forms of a tally, each with its scale and its cost. A tally takes the form and the position whose costs have the
/// lowest sum.
const FORMS: [(Form, f64, f64); 7] = [
    (Form::Full, 1.0, 0.0),
    (Form::Full, MIN_SCALE, 1.0),
    (Form::Full, 0.72, 2.0),
    (Form::Rows, 0.72, 3.0),
    (Form::Seats, 1.0, 4.0),
    (Form::Seats, MIN_SCALE, 4.5),
    (Form::Dots, 1.0, 8.0),
];

/// The forms of a table: whether it is compact, its scale and its cost.
const TABLE_FORMS: [(bool, f64, f64); 6] = [
    (false, 1.0, 0.0),
    (false, MIN_SCALE, 1.0),
    (false, 0.72, 2.5),
    (true, MIN_SCALE, 3.5),
    (false, 0.6, 4.5),
    (true, 0.6, 6.0),
];

/// The smallest font size of a tally or a table, in pixels.
const MIN_FONT_SIZE: f64 = 9.6;

/// The font size from which the size of dots is derived, in pixels.
const DOTS_FONT_SIZE: f64 = 5.4;

/// The space between a box and the edge of the picture, in pixels.
const EDGE_MARGIN: f64 = 4.0;

/// The number of directions around a node in which a box is tried.
const DIRECTION_COUNT: u8 = 24;

/// The distances from a node's rim at which a box is tried, in multiples of the font size. The larger ones reach past
/// the node's log.
const GAPS: [f64; 8] = [0.2, 0.8, 1.6, 2.8, 4.5, 7.0, 10.0, 13.0];

/// The cost of a gap of one font size.
const GAP_COST: f64 = 0.3;
/// The cost of a position inside the ring, where the messages travel.
const INWARD_COST: f64 = 5.0;
/// The cost of a position that is nearer to another node.
const AMBIGUITY_COST: f64 = 5.0;
/// The cost of a position that leaves the node's side of a partition.
const OUTSIDE_COST: f64 = 1.2;

/// The tallies and tables of a picture.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeTallies {
    /// The space of each tally and table.
    pub boxes: Vec<Bounds>,
    /// Whether the table of a new view has found no space.
    pub lacks_table: bool,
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
            if let Some(table) = view_model::new_view_table(view, node) {
                if placed.place_table(view, node, &table, layout, occupancy) {
                    continue;
                }
                placed.lacks_table = true;
            }
            if let Some(tally) = view_model::tally(view, node, None, weakened) {
                tallies.push((node, tally));
            }
        }

        // A grid of nodes has no space for a tally at each of them.
        if tallies.len() <= MAX_RING_NODES {
            for (node, tally) in tallies {
                let colour = details.colour(view, Some(tally.term));
                placed.place_tally(view, node, tally, colour, layout, occupancy);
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
    fn place_table(
        &mut self,
        view: &View,
        node: NodeId,
        table: &NewViewTable,
        layout: &Layout,
        occupancy: &mut Occupancy,
    ) -> bool {
        // A table names its view, so it is understood even in another side of a partition.
        let mut search = Search::new(node, layout, AMBIGUITY_COST);
        let names = TableDrawing::short_names(view);
        let mut best = None;
        for (is_compact, scale, cost) in TABLE_FORMS {
            let drawing = TableDrawing { table, names: &names, is_compact, font_size: scaled_font_size(layout, scale) };
            if let Some(bounds) = search.find_better(drawing.size(), cost, occupancy) {
                best = Some((drawing, bounds));
            }
        }
        let Some((drawing, bounds)) = best else { return false };
        self.add(node, drawing.draw(bounds.from, &view.names), bounds, lanes::colour(table.term), layout, occupancy);
        true
    }

    fn place_tally(
        &mut self,
        view: &View,
        node: NodeId,
        tally: Tally,
        colour: Colour,
        layout: &Layout,
        occupancy: &mut Occupancy,
    ) {
        // On a phone, the log beside the tally has to name the batch.
        let prefers_seats = layout.space.size.width < NARROW && matches!(tally.topic, Topic::Batch(_));
        // In another side of a partition, a tally would seem to count that side's votes.
        let mut search = Search::new(node, layout, f64::INFINITY);
        let mut best = None;
        for (form, scale, cost) in FORMS {
            if prefers_seats && form == Form::Full {
                continue;
            }
            let font_size = if form == Form::Dots { DOTS_FONT_SIZE } else { scaled_font_size(layout, scale) };
            let style = TallyStyle { form, font_size, colour };
            if let Some(bounds) = search.find_better(style.size(&tally), cost, occupancy) {
                best = Some((style, bounds));
            }
        }
        let Some((style, bounds)) = best else { return };
        self.add(
            node,
            style.draw(node, &view.names, &Abbreviations::new(view), &tally, bounds.from),
            bounds,
            frame_colour(tally.standing),
            layout,
            occupancy,
        );
        self.tallies.push(PlacedTally { node, tally, style, corner: bounds.from });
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

/// The search for the cheapest free box beside one node.
struct Search<'a> {
    layout: &'a Layout,
    center: Point,
    /// The region of the node's group, and the centre of its ring.
    region: Bounds,
    ring_center: Point,
    /// The cost of a position that reaches into another side of a partition.
    other_side_cost: f64,
    /// The cost of the best box so far.
    best_cost: f64,
}

impl<'a> Search<'a> {
    fn new(node: NodeId, layout: &'a Layout, other_side_cost: f64) -> Self {
        let (region, ring_center) = layout.group_region(node);
        let center = layout.final_position(node).unwrap_or_default();
        Self { layout, center, region, ring_center, other_side_cost, best_cost: f64::INFINITY }
    }

    /// Finds a free box of `size` that is cheaper than the best one so far, even with `base_cost` added.
    fn find_better(&mut self, size: Size, base_cost: f64, occupancy: &Occupancy) -> Option<Bounds> {
        let Layout { space, area, radius, .. } = *self.layout;
        let (_, reserved_bottom) = space.reserved;
        // The strips of the clients are mostly empty, so a box may use them.
        let picture = Bounds {
            from: Point::new(EDGE_MARGIN, area.from.y),
            to: Point::new(space.size.width - EDGE_MARGIN, space.size.height - reserved_bottom - EDGE_MARGIN),
        };

        let mut best = None;
        for gap in GAPS {
            let gap_cost = base_cost + gap * GAP_COST;
            if gap_cost >= self.best_cost {
                break;
            }
            for step in 0..DIRECTION_COUNT {
                let direction = Point::default().polar(TAU * f64::from(step) / f64::from(DIRECTION_COUNT), 1.0);
                let distance = radius + RIM_WIDTH + gap * space.font_size;
                let bounds = box_beside(self.center, direction, distance, size, picture);
                let cost = gap_cost + self.position_cost(bounds);
                if cost < self.best_cost && occupancy.is_free(bounds, picture) {
                    best = Some(bounds);
                    self.best_cost = cost;
                }
            }
        }
        best
    }

    fn position_cost(&self, bounds: Bounds) -> f64 {
        let Self { layout, center, region, ring_center, .. } = *self;
        let middle = bounds.center();
        let product =
            (middle.x - center.x) * (center.x - ring_center.x) + (middle.y - center.y) * (center.y - ring_center.y);
        // The cosine of the angle between the direction to the box and the direction out of the ring.
        let outwardness = product / (center.distance(middle) * center.distance(ring_center)).max(1.0);

        let mut cost = 1.0 - outwardness;
        if outwardness < -0.5 {
            cost += INWARD_COST;
        }
        let own_distance = bounds.distance(center);
        if layout.nodes().any(|(_, other)| bounds.distance(other) < own_distance) {
            cost += AMBIGUITY_COST;
        }
        if !layout.sides.is_empty() && region.union(bounds) != region {
            cost += OUTSIDE_COST;
        }
        if layout.sides.iter().any(|side| side.inside != region && side.bounds.overlaps(bounds)) {
            cost += self.other_side_cost;
        }
        cost
    }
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
