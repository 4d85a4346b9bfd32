//! Draws a failure: a callout with the reason, and an arrow from each rejecting node back to the sender.

use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_view::{Failure, View};

use super::cell::{CellRect, cell_box};
use super::cluster::Layers;
use super::text_fit::label;
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::Layout;
use crate::scene::names::ShortNames;
use crate::scene::occupancy::Occupancy;
use crate::scene::route::route;
use crate::shape::colour::{BACKGROUND, BAD, FOREGROUND};
use crate::shape::{Bounds, Shape, fill, font, stroke};

/// Names the nodes and their action: `n2, n3 voted no`.
#[must_use]
pub fn title(failure: &Failure, names: &Names) -> String {
    format!("{} {}", names.list(&failure.nodes), failure.predicate)
}

/// Draws the failures of `view`, and reserves their callouts in `occupancy`. The arrows avoid `labels`.
pub(super) fn draw(view: &View, layout: &Layout, labels: &[Bounds], occupancy: &mut Occupancy) -> Layers {
    let mut arrows = Vec::new();
    let mut callouts = Vec::new();
    for failure in &view.failures {
        let mut anchor = None;
        for node in &failure.nodes {
            let lane = failure.sender.and_then(|sender| route(layout, labels, Endpoint::Node(*node), sender));
            anchor = lane.map(|lane| lane.point_at(0.5)).or(layout.final_position(*node));
            let Some(lane) = lane else { continue };
            let arrowhead = glyph::arrowhead(lane.control.moved(-lane.to.x, -lane.to.y), Point::default());
            arrows.push(Shape::path(lane.path_until(0.97), stroke(BAD, 2.0).dashed(5.0, 5.0)));
            arrows.push(Shape::glyph(&arrowhead, lane.to, 1.6, fill(BAD)));
            arrows.push(Shape::circle(lane.point_at(0.1), 8.0, fill(BAD)));
            arrows.push(Shape::path(glyph::cross(lane.point_at(0.1), 3.2), stroke(BACKGROUND, 2.0)));
        }
        if let Some(anchor) = anchor
            && let Some(shape) = draw_callout(view, failure, anchor, layout, occupancy)
        {
            callouts.push(shape);
        }
    }
    let above = if callouts.is_empty() { callouts } else { vec![Shape::group(callouts).key("failures")] };
    Layers { below: arrows, above }
}

/// Returns `None` if even a small callout would cover a node or a label.
fn draw_callout(
    view: &View,
    failure: &Failure,
    anchor: Point,
    layout: &Layout,
    occupancy: &mut Occupancy,
) -> Option<Shape> {
    /// The maximum width of a name in a small callout, in multiples of the font size.
    const MAX_NAME_WIDTH: f64 = 7.0;
    let short_title = format!("{} {}", ShortNames::new(view, MAX_NAME_WIDTH).list(&failure.nodes), failure.predicate);
    for (title, scale) in [(title(failure, &view.names), 1.1), (short_title, 0.85)] {
        let font_size = layout.space.text_size(scale);
        let title_font = font(BAD, font_size).bold();
        let reason_font = font(FOREGROUND, font_size);
        let text_width = title_font.width(&title).max(reason_font.width(&failure.reason));
        let box_size = (text_width + font_size, font_size * 2.9);
        let Some(bounds) = occupancy.find_nearest_space(anchor, box_size, layout.area) else { continue };
        occupancy.boxes.push(bounds);
        let shapes = vec![
            Shape::rect(bounds.from, box_size, font_size * 0.5, fill(BACKGROUND).stroke(BAD, 2.0)),
            label(bounds.center().moved(0.0, -font_size * 0.6), title, title_font),
            label(bounds.center().moved(0.0, font_size * 0.6), &failure.reason, reason_font),
        ];
        return Some(Shape::group(shapes).test("failure"));
    }
    None
}

/// The index of the entry in the log of `node` that is the reason for a failure.
pub(super) fn decisive_entry(view: &View, node: NodeId) -> Option<LogIndex> {
    view.failures.iter().find(|failure| failure.nodes.contains(&node))?.entry
}

/// Draws the frame around the cell of a decisive entry.
pub(super) fn highlight((corner, (width, height)): CellRect) -> Shape {
    cell_box((corner.moved(-2.5, -2.5), (width + 5.0, height + 5.0)), stroke(BAD, 3.0)).test("decisive-entry")
}
