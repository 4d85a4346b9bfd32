//! Draws the cluster.
//!
//! From back to front: partition sides, zones and links, then timers and messages, then clients and nodes with their labels.
//! Moving shapes therefore never cover a name. A [`ClusterPicture`] holds the state that is constant between two
//! events.

use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_view::View;
use quorumscope_view::causes::committed::CommitSupport;

pub use super::details::Details;
use super::labels::{LabelContent, NodeLabel};
use super::traffic::LabelHistory;
use super::{client, faces, failure, labels, node, node_set, slow_disk, violation, zones};
use crate::scene::bundle::{self, Bundle};
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::{Layout, PartitionSide, ZoneBox};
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
    /// The nodes that the current step names. If there are any, the others recede.
    pub named: Vec<NodeId>,
}

/// The fully laid out cluster between two events.
#[derive(Clone, Debug)]
pub struct ClusterPicture {
    /// The positions of nodes and clients.
    pub layout: Layout,
    /// The optional elements to show.
    pub details: Details,
    pub(super) occupancy: Occupancy,
    pub(super) bundles: Vec<Bundle>,
    /// The message labels of the previous frame. Replace it with that of the previous picture during playback.
    pub label_history: LabelHistory,
    /// The routes of messages, which avoid the nodes' labels.
    pub routes: Routes,
    names: Names,
    nodes: Vec<(NodeShape, Vec<Shape>)>,
    /// Annotations below the messages, and above the nodes.
    below: Vec<Shape>,
    above: Vec<Shape>,
    quorum_checks: Vec<QuorumCheck>,
    /// Whether each side of a partition has a caption that says if it has a quorum.
    has_captions: bool,
}

/// The two parts of an annotation: shapes below the messages, and labels above the nodes.
#[derive(Default)]
pub(super) struct Layers {
    pub below: Vec<Shape>,
    pub above: Vec<Shape>,
}

/// The result of one attempt to place the labels of all nodes.
struct PlacedLabels {
    labels: Vec<NodeLabel>,
    /// The speech bubbles of the clients.
    requests: Vec<Shape>,
    occupancy: Occupancy,
}

impl ClusterPicture {
    /// Places the labels of `view`. `weakened` means that quorums are one vote too small.
    #[must_use]
    pub fn new(view: &View, layout: Layout, details: Details, weakened: bool) -> Self {
        let shapes = ring::nodes(view, &layout);
        let fixed_space = fixed_occupancy(&shapes, &layout, details);
        let stale = details.stale_read(view);
        let place_labels = |has_notes: bool, has_requests: bool| {
            let mut occupancy = fixed_space.clone();
            let requests = if has_requests {
                client::draw_requests(view, &layout, details, stale.as_ref(), &mut occupancy)
            } else {
                Vec::new()
            };
            let content = LabelContent { details, has_notes };
            let mut labels = Vec::new();
            for shape in &shapes {
                labels.push(labels::place_node_label(view, shape, &layout, content, &mut occupancy));
            }
            PlacedLabels { labels, requests, occupancy }
        };

        // If a label does not fit, omit the clients' requests, and then the notes of all nodes. A table has
        // most of what the labels say, but not a request that has reached no log.
        let fallbacks: &[(bool, bool)] = if details.table.is_some() && view.violations.is_empty() {
            &[(false, true)]
        } else {
            &[(true, false), (false, true), (false, false)]
        };
        let mut placed = place_labels(true, true);
        for &(has_notes, has_requests) in fallbacks {
            if placed.labels.iter().all(|label| label.is_complete) {
                break;
            }
            placed = place_labels(has_notes, has_requests);
        }

        let PlacedLabels { mut labels, requests, mut occupancy } = placed;
        let mut boxes: Vec<Bounds> = labels.iter().filter_map(|label| label.bounds).collect();
        boxes.extend(name_boxes(&layout));
        for (shape, label) in shapes.iter().zip(&mut labels) {
            label.shapes.extend(labels::draw_name(shape, &layout));
            if let Some((tag, bounds)) = slow_disk::draw_tag(shape, &layout, &mut occupancy) {
                label.shapes.push(tag);
                boxes.push(bounds);
            }
        }
        let violation = violation::draw(view, &layout, details, stale.as_ref(), &mut occupancy);
        let sets =
            if details.quorums { node_set::draw(view, &layout, details, &mut occupancy) } else { Layers::default() };
        let faces = faces::draw(view, &layout, details, &mut occupancy);
        let failures = failure::draw(view, &layout, &boxes, &mut occupancy);
        let routes = Routes::new(boxes);
        Self {
            bundles: bundle::in_flight(view),
            label_history: LabelHistory::default(),
            routes,
            names: view.names.clone(),
            nodes: shapes.into_iter().zip(labels.into_iter().map(|label| label.shapes)).collect(),
            quorum_checks: layout.sides.iter().map(|side| sides::check_quorum(view, &side.nodes, weakened)).collect(),
            has_captions: details.commits || !weakened,
            below: [sets.below, failures.below, violation.below].concat(),
            above: [requests, faces, sets.above, failures.above, violation.above].concat(),
            layout,
            details,
            occupancy,
        }
    }

    /// Draws the background layer: partition sides, zones and links.
    #[must_use]
    pub fn background(&self, view: &View, selection: Option<Selection>) -> Vec<Shape> {
        let Layout { sides, transition_progress, .. } = &self.layout;
        let mut boxes = Vec::new();
        for (side, quorum_check) in sides.iter().zip(&self.quorum_checks) {
            boxes.push(self.side_box(side, quorum_check));
        }
        // Without captions, mark the partition with a cross between the two sides.
        if !self.has_captions
            && let [left, right] = &sides[..]
            && left.bounds.to.x < right.bounds.from.x
        {
            let position = Point::new(left.bounds.to.x.midpoint(right.bounds.from.x), left.inside.center().y);
            let half_size = ((right.bounds.from.x - left.bounds.to.x) * 0.22).min(12.0);
            boxes.push(Shape::path(glyph::cross(position, half_size), stroke(BAD, 3.0)));
        }
        let sides = Shape::group(boxes);

        let selected_node = match selection {
            Some(Selection::Node(node) | Selection::Link(node, _)) if self.details.actions => Some(node),
            Some(_) | None => None,
        };
        // The selected node shows all of its links, except those across a partition, which are implied by the gap.
        let is_drawn = |link: &LaneShape| match link.state {
            _ if link.is_shown => true,
            LaneState::Open | LaneState::Idle | LaneState::Cut | LaneState::CutOneWay => {
                selected_node == Some(link.from) || selected_node == Some(link.to)
            }
            LaneState::Apart => selection == Some(Selection::Link(link.from, link.to)),
        };
        let mut links = Vec::new();
        for link in ring::lanes(view, &self.layout).into_iter().filter(is_drawn) {
            let is_selected = selection == Some(Selection::Link(link.from, link.to));
            links.push(draw_link(&link, is_selected));
        }

        let sides = sides.with_motion(Motion::Opacity(transition_progress * transition_progress));
        let annotations = Shape::group(self.below.clone()).with_motion(Motion::Opacity(*transition_progress));
        let mut shapes = vec![sides];
        if !self.layout.zones.is_empty() {
            shapes
                .push(Shape::group(self.layout.zones.iter().map(|zone| zones::draw_box(zone, &view.names)).collect()));
        }
        shapes.extend([Shape::group(links), annotations]);
        shapes.into_iter().map(|shape| shape.on_layer(Layer::Background)).collect()
    }

    /// Draws the box around one side of a partition.
    fn side_box(&self, side: &PartitionSide, quorum_check: &QuorumCheck) -> Shape {
        let Bounds { from, to } = side.bounds;
        let from = if self.has_captions { from } else { Point::new(from.x, side.inside.from.y - 6.0) };
        let colour = if quorum_check.has_quorum && self.has_captions { GOOD } else { MUTED };
        // A side with a quorum has a solid outline.
        let paint = tint(colour, 0.07).stroke(colour, 1.4);
        let paint = if quorum_check.has_quorum { paint } else { paint.dashed(5.0, 6.0) };
        Shape::rect(from, (to.x - from.x, to.y - from.y), 16.0, paint).class("hull")
    }

    /// Draws the clients, the nodes and the captions of the partition sides.
    #[must_use]
    pub fn nodes(&self, highlights: &Highlights) -> Vec<Shape> {
        let layout = &self.layout;
        let mut shapes = Vec::new();
        if !layout.zones.is_empty() {
            shapes.push(Shape::group(layout.zones.iter().filter_map(zones::draw_title).collect()).key("zones"));
        }
        for (id, position) in layout.clients() {
            let is_selected = highlights.selection == Some(Selection::Client(id));
            let name = self.names.given(Endpoint::Client(id));
            shapes.push(client::draw((id, position), name, layout, self.details, is_selected));
        }
        for (shape, label) in &self.nodes {
            shapes.push(node::draw(shape, label, layout, self.details, highlights));
        }

        let mut captions = Vec::new();
        if layout.transition_progress >= 1.0 && self.has_captions {
            for (side, quorum_check) in layout.sides.iter().zip(&self.quorum_checks) {
                captions.push(labels::draw_side_caption(side, quorum_check, layout.space));
            }
        }
        shapes.push(Shape::group(captions).key("sides"));
        shapes.extend(self.above.iter().cloned());
        shapes
    }

    /// Draws a badge with `index` on the disk of each node that stores the entry.
    #[must_use]
    pub fn copy_badges(&self, index: LogIndex, support: &CommitSupport, opacity: f64) -> Shape {
        let (offset, scale) = node::disk_position(self.layout.radius);
        let text = index.0.to_string();
        let half_width = 6.0 + 3.5 * text.len() as f64;
        let badge = |position: Point| {
            let backdrop = Shape::rect(
                Point::new(-half_width, -9.0),
                (half_width * 2.0, 18.0),
                4.0,
                fill(GOOD).stroke(BACKGROUND, 2.0),
            );
            let number = Shape::text(Point::new(0.0, 4.2), &text, font(BACKGROUND, 12.5).bold().mono());
            Shape::placed(position.moved(offset.x, offset.y), scale.max(0.7), vec![backdrop, number]).test("copy")
        };
        let copies = support.nodes.iter().filter_map(|node| self.layout.node_position(*node)).map(badge);
        Shape::group(copies.collect()).class("copies").with_motion(Motion::Opacity(opacity))
    }

    /// Draws a brief commit notice among `supporters`. Returns `None` if its text does not fit, and after a violation,
    /// which must not look like a success. A table shows commits itself.
    #[must_use]
    pub fn commit_notice(&self, [title, support]: [&str; 2], supporters: &[NodeId], opacity: f64) -> Option<Shape> {
        let Layout { area, space, banner: None, .. } = self.layout else { return None };
        if self.details.table.is_some_and(|parts| parts.logs) {
            return None;
        }
        let middle = match supporters.first() {
            Some(node) => {
                let (_, centroid) = self.layout.group_region(*node);
                centroid
            }
            None => area.center(),
        };
        let text_font = font(GOOD, space.text_size(0.95)).bold();
        let width = text_font.width(title).max(text_font.width(support));
        let height = text_font.size * 2.5;

        let bounds_with_check_mark =
            Bounds::new(middle.moved(-width / 2.0, -24.0 - height / 2.0), width, height + 48.0);
        let has_check_mark = self.occupancy.is_free(bounds_with_check_mark, area);
        let bounds = if has_check_mark {
            bounds_with_check_mark
        } else {
            self.occupancy.find_space_near(middle, (width, height), area)?
        };

        let baseline = Point::new(bounds.center().x, bounds.to.y - text_font.size * 0.3);
        // An opaque background hides the messages that pass beneath the text.
        let corner = Point::new(bounds.from.x - 3.0, bounds.to.y - height);
        let mut shapes = vec![
            Shape::rect(corner, (width + 6.0, height + 1.0), 6.0, fill(BACKGROUND)).class("plate"),
            Shape::text(baseline.moved(0.0, -text_font.size * 1.25), title, text_font).class("index").label(),
            Shape::text(baseline, support, text_font).class("index").test("support").label(),
        ];
        if has_check_mark {
            let position = Point::new(baseline.x, bounds.from.y + 22.0);
            shapes.push(Shape::circle(position, 22.0 - 5.0 * opacity, fill(BACKGROUND).stroke(GOOD, 1.6)));
            shapes.push(Shape::path(format!("M{position}m-7 0l5 6 9-12"), stroke(GOOD, 2.6)));
        }
        Some(Shape::group(shapes).class("decided").with_motion(Motion::Opacity(opacity)))
    }
}

/// The space of the nodes, the clients, the names and the captions of partition sides, which no label may cover.
fn fixed_occupancy(nodes: &[NodeShape], layout: &Layout, details: Details) -> Occupancy {
    let mut occupancy = Occupancy::default();
    for shape in nodes {
        let Some(center) = layout.final_position(shape.id) else { continue };
        for (offset, radius) in node::occupied_discs(shape, layout.radius) {
            occupancy.discs.push((center.moved(offset.x, offset.y), radius));
        }
    }
    for (id, position) in layout.clients() {
        occupancy.boxes.push(client::bounds(id, position, layout, details));
    }
    occupancy.boxes.extend(name_boxes(layout));
    for side in &layout.sides {
        let caption_end = Point::new(side.bounds.to.x, side.inside.from.y - 3.0);
        occupancy.boxes.push(Bounds { to: caption_end, ..side.bounds });
    }
    occupancy
}

/// The space of the names of nodes and zones.
fn name_boxes(layout: &Layout) -> impl Iterator<Item = Bounds> {
    let node_names =
        layout.nodes().filter_map(|(id, _)| Some(layout.node_name(id)?.bounds(layout.final_position(id)?)));
    node_names.chain(layout.zones.iter().filter_map(ZoneBox::title_bounds))
}

/// Draws one direction of a link. A wide, invisible stroke serves as the click target.
fn draw_link(LaneShape { from, to, lane, state, is_shown }: &LaneShape, is_selected: bool) -> Shape {
    let (paint, cut_mark) = match state {
        LaneState::Open if *is_shown => (stroke(MUTED, 1.4), None),
        LaneState::Open => (stroke(LINE, 1.0), None),
        LaneState::Idle => (stroke(LINE, 1.0).dashed(1.0, 7.0), None),
        LaneState::Cut | LaneState::Apart => (stroke(FAINT, 1.0).dashed(2.0, 5.0), Some("M0-6v12")),
        LaneState::CutOneWay => (stroke(BAD, 1.1).dashed(2.0, 5.0), Some(glyph::BLADE)),
    };
    let paint = if is_selected { paint.stroke(ACCENT, 2.0).opacity(1.0) } else { paint };
    let full_path = lane.path();
    let line = Shape::path(if cut_mark.is_some() { lane.path_until(0.46) } else { full_path.clone() }, paint);
    let mut shapes = vec![Shape::path(full_path, Paint::default()).class("reach"), line.class("line")];
    if let Some(path) = cut_mark {
        let mark = vec![Shape::path(path, stroke(BAD, 1.8))];
        shapes.push(Shape::rotated(lane.point_at(0.47), lane.heading(0.47), mark).class("blade"));
    }
    let link = Shape::group(shapes).class("lane").class_if(cut_mark.is_some(), "cut").class_if(is_selected, "selected");
    link.key(format!("{from}-{to}")).selects(Selection::Link(*from, *to))
}
