//! Draws zones: a quiet region around their nodes in the cluster, and behind the names of their rows in other panels.

use quorumscope_core::record::Names;
use quorumscope_core::types::NodeId;

use super::names::draw_lines;
use super::wording;
use crate::scene::geometry::Point;
use crate::scene::layout::{Anchor, Size, ZoneBox};
use crate::scene::names::{self, Name};
use crate::scene::zones::{self, ROW_TITLE_PADDING, ROW_TITLE_SIZE};
use crate::shape::colour::{LINE, SOFT};
use crate::shape::{Bounds, Layer, Shape, font, tint};

/// The opacity of a zone's region.
const TINT: f64 = 0.06;

/// The left edge of the region behind the names of rows, in pixels.
const ROW_LEFT: f64 = 1.5;

fn region(Bounds { from, to }: Bounds, corner_radius: f64) -> Shape {
    Shape::rect(from, (to.x - from.x, to.y - from.y), corner_radius, tint(SOFT, TINT).stroke(LINE, 1.0))
}

/// Draws the region of a zone in the cluster.
pub(super) fn draw_box(zone: &ZoneBox, names: &Names) -> Shape {
    let shape = region(zone.bounds, 10.0).class("zone").test("zone");
    shape.with("role", "img").with("aria-label", wording::describe_zone(zone.index, &zone.nodes, names))
}

/// Draws the name of a zone in the cluster, if it has one.
pub(super) fn draw_title(zone: &ZoneBox) -> Option<Shape> {
    let title = zone.title.as_ref()?;
    let lines = draw_lines(title, zone.title_bounds()?.from, SOFT, Anchor::Start);
    Some(Shape::group(lines).class("zone").test("zone-name").aria_hidden())
}

/// Draws a region behind the names of each zone's rows, up to `right`. `rows` has the upper and lower edge of each node's
/// name. The zones' names take the first `title_width` pixels.
pub(super) fn draw_behind_rows(names: &Names, rows: &[(NodeId, f64, f64)], title_width: f64, right: f64) -> Vec<Shape> {
    let mut shapes = Vec::new();
    let mut titles: Vec<Name> = Vec::new();
    let mut title_middles = Vec::new();
    let mut min_height = f64::INFINITY;
    for zone_rows in rows.chunk_by(|(upper, ..), (lower, ..)| names.zone_index(*upper) == names.zone_index(*lower)) {
        let (first_node, top, _) = zone_rows[0];
        let (.., bottom) = zone_rows[zone_rows.len() - 1];
        let Some(index) = names.zone_index(first_node) else { continue };
        let nodes: Vec<NodeId> = zone_rows.iter().map(|(node, ..)| *node).collect();
        let shape = region(Bounds { from: Point::new(ROW_LEFT, top), to: Point::new(right, bottom) }, 5.0);
        shapes.push(shape.test("zone").title(wording::describe_zone(index, &nodes, names)).on_layer(Layer::Background));
        if let Some(title) = zones::title(index, names, false) {
            titles.push(title);
            title_middles.push(top.midpoint(bottom));
            min_height = min_height.min(bottom - top);
        }
    }
    if title_width == 0.0 {
        return shapes;
    }

    let space = Size { width: title_width - 2.0 * ROW_TITLE_PADDING, height: min_height };
    let fitted = names::fit(&titles, font(SOFT, ROW_TITLE_SIZE.min(min_height)), space);
    for (title, middle) in fitted.iter().zip(title_middles) {
        let corner = Point::new(ROW_LEFT + ROW_TITLE_PADDING, middle - title.height() / 2.0);
        shapes.push(Shape::group(draw_lines(title, corner, SOFT, Anchor::Start)).class("zone").test("zone-name"));
    }
    shapes
}
