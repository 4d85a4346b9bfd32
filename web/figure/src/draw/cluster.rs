//! Draws the cluster.
//!
//! From back to front: partition sides and links, then timers and messages, then clients and nodes with their labels.
//! Moving shapes therefore never cover a name. A [`ClusterPicture`] holds the state that is constant between two
//! events.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_lab::presentation::explanation::committed::CommitSupport;
use quorumscope_lab::view::View;

use super::card::Card;
pub use super::details::Details;
use super::labels::NodeLabel;
use super::log_tail::LogTailRows;
use super::{card, client, failure, labels, node, node_set, violation};
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::{Layout, PartitionSide};
use crate::scene::occupancy::Occupancy;
use crate::scene::ring::{self, LaneShape, LaneState, NodeShape};
use crate::scene::route::Routes;
use crate::scene::sides::{self, QuorumCheck};
use crate::shape::colour::{ACCENT, BACKGROUND, BAD, FAINT, GOOD, LINE, MUTED};
use crate::shape::{Bounds, Layer, Motion, Paint, Selection, Shape, fill, font, stroke, tint};

/// The items that the user has selected or highlighted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Highlights {
    /// The selection.
    pub selection: Option<Selection>,
    /// The nodes selected for one side of a new partition.
    pub chosen: Vec<NodeId>,
    /// The glossary word for the term shown inside each node, and the element id of its definition.
    pub term: Option<(String, String)>,
}

/// The fully laid out cluster between two events.
#[derive(Clone, Debug)]
pub struct ClusterPicture {
    /// The positions of nodes and clients.
    pub layout: Layout,
    /// The optional elements to show.
    pub details: Details,
    pub(super) floor: Occupancy,
    pub(super) cards: Vec<Card>,
    /// The routes of messages, which avoid the nodes' labels and logs.
    pub routes: Routes,
    nodes: Vec<(NodeShape, Vec<Shape>)>,
    /// Annotations below the messages, and above the nodes.
    below: Vec<Shape>,
    above: Vec<Shape>,
    verdicts: Vec<QuorumCheck>,
    /// Whether each side of a partition has a caption that says if it has a quorum.
    captioned: bool,
}

/// The two parts of an annotation: shapes below the messages, and labels above the nodes.
#[derive(Default)]
pub(super) struct Layers {
    pub below: Vec<Shape>,
    pub above: Vec<Shape>,
}

impl ClusterPicture {
    /// Places the labels of `view`. `weakened` means that quorums are one vote too small.
    #[must_use]
    pub fn new(view: &View, layout: Layout, details: Details, weakened: bool) -> Self {
        let (shapes, mut floor) = (ring::nodes(view, &layout), Occupancy::default());
        for (shape, goal) in shapes.iter().filter_map(|shape| Some((shape, layout.goal(shape.id)?))) {
            floor.discs.extend(node::discs(shape, layout.radius).map(|(at, radius)| (goal.moved(at.x, at.y), radius)));
        }
        floor.boxes.extend(layout.clients().map(|(id, at)| client::bounds(id, at, &layout, details)));
        let caption =
            |side: &PartitionSide| Bounds { to: Point::new(side.bounds.to.x, side.inside.from.y - 3.0), ..side.bounds };
        floor.boxes.extend(layout.sides.iter().map(caption));
        let logs = details.entries.then(|| LogTailRows::new(view, details));
        let stale = details.stale_read(view);
        let arranged = |(notes, has_requests): (bool, bool)| {
            let mut floor = floor.clone();
            let requests = if has_requests {
                client::requests(view, &layout, details, stale.as_ref(), &mut floor)
            } else {
                Vec::new()
            };
            let label = |shape: &NodeShape| {
                let name = view.tabs.name(Endpoint::Node(shape.id));
                labels::of_node(view, (shape, name), &layout, (details, notes, logs.as_ref()), &mut floor)
            };
            let labels: Vec<NodeLabel> = shapes.iter().map(label).collect();
            (labels, requests, floor)
        };
        // If a label does not fit, omit the clients' requests, and then the notes of all nodes.
        let mut attempts = [(true, true), (true, false), (false, true)].into_iter().map(arranged);
        let (labels, requests, mut floor) = attempts
            .find(|(labels, ..)| labels.iter().all(|label| label.is_complete))
            .unwrap_or_else(|| arranged((false, false)));
        let violation = violation::draw(view, &layout, details, stale.as_ref(), &mut floor);
        let sets = if details.quorums { node_set::draw(view, &layout, details, &mut floor) } else { Layers::default() };
        let boxes: Vec<Bounds> = labels.iter().filter_map(|label| label.bounds).collect();
        let failures = failure::draw(view, &layout, &boxes, &mut floor);
        let routes = Routes::new(boxes);
        Self {
            cards: card::all(view, &layout, &routes, details),
            routes,
            nodes: shapes.into_iter().zip(labels.into_iter().map(|label| label.shapes)).collect(),
            verdicts: layout.sides.iter().map(|side| sides::verdict(view, &side.nodes, weakened)).collect(),
            captioned: details.commits || !weakened,
            below: [sets.below, failures.below, violation.below].concat(),
            above: [requests, sets.above, failures.above, violation.above].concat(),
            layout,
            details,
            floor,
        }
    }

    /// Draws the background layer: partition sides and links.
    #[must_use]
    pub fn background(&self, view: &View, selection: Option<Selection>) -> Vec<Shape> {
        let Layout { sides, settled, .. } = &self.layout;
        let side = |(side, verdict): (&PartitionSide, &QuorumCheck)| {
            let (Bounds { from, to }, colour) =
                (side.bounds, if verdict.has_quorum && self.captioned { GOOD } else { MUTED });
            let from = if self.captioned { from } else { Point::new(from.x, side.inside.from.y - 6.0) };
            // A side with a quorum has a solid outline.
            let paint = tint(colour, 0.07).stroke(colour, 1.4);
            let paint = if verdict.has_quorum { paint } else { paint.dashed(5.0, 6.0) };
            Shape::rect(from, (to.x - from.x, to.y - from.y), 16.0, paint).class("hull")
        };
        let mut boxes: Vec<Shape> = sides.iter().zip(&self.verdicts).map(side).collect();
        // Without captions, mark the partition with a cross between the two sides.
        if let ([left, right], false) = (&sides[..], self.captioned)
            && left.bounds.to.x < right.bounds.from.x
        {
            let at = Point::new(left.bounds.to.x.midpoint(right.bounds.from.x), left.inside.center().y);
            let half = ((right.bounds.from.x - left.bounds.to.x) * 0.22).min(12.0);
            boxes.push(Shape::path(glyph::cross(at, half), stroke(BAD, 3.0)));
        }
        let sides = Shape::group(boxes);
        let selected = match selection {
            Some(Selection::Node(node) | Selection::Link(node, _)) if self.details.actions => Some(node),
            Some(_) | None => None,
        };
        // Only the selected node shows its open links. Links across a partition are implied by the gap.
        let is_drawn = |link: &LaneShape| match link.state {
            LaneState::Open | LaneState::Idle => selected == Some(link.from) || selected == Some(link.to),
            LaneState::Cut | LaneState::CutOneWay => true,
            LaneState::Apart => selection == Some(Selection::Link(link.from, link.to)),
        };
        let links = ring::lanes(view, &self.layout).into_iter().filter(is_drawn);
        let links = links.map(|shape| link(&shape, selection == Some(Selection::Link(shape.from, shape.to))));
        let sides = sides.moving(Motion::Opacity(settled * settled));
        let annotations = Shape::group(self.below.clone()).moving(Motion::Opacity(*settled));
        [sides, Shape::group(links.collect()), annotations].map(|shape| shape.on(Layer::Background)).into()
    }

    /// Draws the clients, the nodes and the captions of the partition sides.
    #[must_use]
    pub fn nodes(&self, pointed: &Highlights) -> Vec<Shape> {
        let (layout, mut shapes) = (&self.layout, Vec::new());
        for (id, at) in layout.clients() {
            let selected = pointed.selection == Some(Selection::Client(id));
            shapes.push(client::draw((id, at), layout, self.details, selected));
        }
        shapes.extend(self.nodes.iter().map(|(shape, words)| node::node(shape, words, layout, self.details, pointed)));
        let sides = layout.sides.iter().zip(&self.verdicts).filter(|_| layout.settled >= 1.0 && self.captioned);
        let captions = sides.map(|(side, verdict)| labels::of_side(side, verdict, layout.space.font_size));
        shapes.push(Shape::group(captions.collect()).key("sides"));
        shapes.extend(self.above.iter().cloned());
        shapes
    }

    /// Draws a badge with `index` on the disk of each node that stores the entry.
    #[must_use]
    pub fn copies(&self, index: LogIndex, support: &CommitSupport, strength: f64) -> Shape {
        let ((offset, scale), text) = (node::disk_position(self.layout.radius), index.0.to_string());
        let half = 6.0 + 3.5 * text.len() as f64;
        let copy = |at: Point| {
            let plate =
                Shape::rect(Point::new(-half, -9.0), (half * 2.0, 18.0), 4.0, fill(GOOD).stroke(BACKGROUND, 2.0));
            let number = Shape::text(Point::new(0.0, 4.2), &text, font(BACKGROUND, 12.5).bold().mono());
            Shape::placed(at.moved(offset.x, offset.y), scale.max(0.7), vec![plate, number]).test("copy")
        };
        let copies = support.by.iter().filter_map(|node| self.layout.node(*node)).map(copy);
        Shape::group(copies.collect()).class("copies").moving(Motion::Opacity(strength))
    }

    /// Draws the nodes whose copies or votes have just committed an entry, as one set.
    #[must_use]
    pub fn commit_quorum(&self, by: &[NodeId], strength: f64) -> Option<Shape> {
        let is_wanted = !self.details.quorums && self.layout.banner.is_none();
        is_wanted.then(|| node_set::hull(by, &self.layout, GOOD, 0).moving(Motion::Opacity(strength)))
    }

    /// Draws a brief commit notice among the nodes in `by`. Returns `None` if its text does not fit, and after a
    /// violation, which must not look like a success.
    #[must_use]
    pub fn commit(&self, [what, how]: [&str; 2], by: &[NodeId], strength: f64) -> Option<Shape> {
        let Layout { area, space, banner: None, .. } = self.layout else { return None };
        let middle = by.first().map_or(area.center(), |node| self.layout.home(*node).1);
        let plain = font(GOOD, space.font_size * 0.95).bold();
        let (width, height) = (plain.width(what).max(plain.width(how)), plain.size * 2.5);
        let with_tick = Bounds::new(middle.moved(-width / 2.0, -24.0 - height / 2.0), width, height + 48.0);
        let has_tick = self.floor.is_free(with_tick, area);
        let bounds = if has_tick { with_tick } else { self.floor.near(middle, (width, height), area)? };
        let last = Point::new(bounds.center().x, bounds.to.y - plain.size * 0.3);
        // An opaque background hides the messages that pass beneath the text.
        let corner = Point::new(bounds.from.x - 3.0, bounds.to.y - height);
        let mut shapes = vec![
            Shape::rect(corner, (width + 6.0, height + 1.0), 6.0, fill(BACKGROUND)).class("plate"),
            Shape::text(last.moved(0.0, -plain.size * 1.25), what, plain).class("index").label(),
            Shape::text(last, how, plain).class("index").test("support").label(),
        ];
        if has_tick {
            let at = Point::new(last.x, bounds.from.y + 22.0);
            shapes.push(Shape::circle(at, 22.0 - 5.0 * strength, fill(BACKGROUND).stroke(GOOD, 1.6)));
            shapes.push(Shape::path(format!("M{at}m-7 0l5 6 9-12"), stroke(GOOD, 2.6)));
        }
        Some(Shape::group(shapes).class("decided").moving(Motion::Opacity(strength)))
    }
}

/// Draws one direction of a link. A wide, invisible stroke serves as the click target.
fn link(LaneShape { from, to, lane, state }: &LaneShape, selected: bool) -> Shape {
    let (paint, blade) = match state {
        LaneState::Open => (stroke(LINE, 1.0), None),
        LaneState::Idle => (stroke(LINE, 1.0).dashed(1.0, 7.0), None),
        LaneState::Cut | LaneState::Apart => (stroke(FAINT, 1.0).dashed(2.0, 5.0), Some("M0-6v12")),
        LaneState::CutOneWay => (stroke(BAD, 1.1).dashed(2.0, 5.0), Some(glyph::BLADE)),
    };
    let paint = if selected { paint.stroke(ACCENT, 2.0).opacity(1.0) } else { paint };
    let whole = lane.path();
    let line = Shape::path(if blade.is_some() { lane.path_until(0.46) } else { whole.clone() }, paint);
    let mut shapes = vec![Shape::path(whole, Paint::default()).class("reach"), line.class("line")];
    shapes.extend(blade.map(|blade| {
        Shape::turned(lane.at(0.47), lane.heading(0.47), vec![Shape::path(blade, stroke(BAD, 1.8))]).class("blade")
    }));
    let link = Shape::group(shapes).class("lane").class_if(blade.is_some(), "cut").class_if(selected, "selected");
    link.key(format!("{from}-{to}")).selects(Selection::Link(*from, *to))
}
