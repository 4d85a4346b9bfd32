//! Draws a tag with the latency beside each node whose disk is slow or hangs.

use quorumscope_core::record::DiskSpeed;

use super::text_fit::label;
use super::{node, wording};
use crate::scene::geometry::Point;
use crate::scene::layout::{Layout, RIM_WIDTH};
use crate::scene::names::MIN_FONT_SIZE;
use crate::scene::occupancy::Occupancy;
use crate::scene::ring::NodeShape;
use crate::shape::colour::{BACKGROUND, BAD, WARN};
use crate::shape::{Bounds, Colour, Shape, fill, font};

/// The colour of the icon and the tag of a disk, unless its speed is normal.
pub(super) fn colour(speed: DiskSpeed) -> Option<Colour> {
    match speed {
        DiskSpeed::Normal => None,
        DiskSpeed::Slow(_) => Some(WARN),
        DiskSpeed::Hung => Some(BAD),
    }
}

/// Draws the tag of a node relative to its centre, in the longest form that finds space, and reserves that space. A node
/// without space keeps the coloured icon of its disk.
pub(super) fn draw_tag(shape: &NodeShape, layout: &Layout, occupancy: &mut Occupancy) -> Option<(Shape, Bounds)> {
    let colour = colour(shape.disk)?;
    let center = layout.final_position(shape.id)?;
    let (region, _) = layout.group_region(shape.id);
    let mut forms = Vec::new();
    for lines in wording::slow_disk_tags(shape.disk) {
        forms.push((lines.clone(), layout.space.font_size * 0.92));
        forms.push((lines, (layout.space.font_size * 0.76).max(MIN_FONT_SIZE)));
    }

    for (lines, font_size) in forms {
        let font = font(BACKGROUND, font_size).bold();
        let line_height = font_size * 1.15;
        let width = lines.iter().map(|line| font.width(line)).fold(0.0, f64::max) + font_size * 0.5;
        let height = lines.len() as f64 * line_height + font_size * 0.35;
        let is_clear = |bounds: &Bounds| {
            let own_distance = bounds.distance(center);
            let is_nearest = |(node, _)| layout.final_position(node).is_none_or(|other| bounds.distance(other) >= own_distance);
            occupancy.is_free(*bounds, region) && layout.nodes().all(is_nearest)
        };
        let mut candidates = corners(layout.radius, width, height).into_iter();
        let found = candidates.find_map(|corner| Some(Bounds::new(center.moved(corner.x, corner.y), width, height)).filter(is_clear));
        let Some(bounds) = found else { continue };
        occupancy.boxes.push(bounds);

        let corner = bounds.from.moved(-center.x, -center.y);
        let mut shapes = vec![Shape::rect(corner, (width, height), font_size * 0.4, fill(colour))];
        for (index, line) in lines.into_iter().enumerate() {
            let middle = corner.moved(width / 2.0, font_size * 0.175 + (index as f64 + 0.5) * line_height);
            shapes.push(label(middle, line, font));
        }
        return Some((Shape::group(shapes).test(format!("slow-disk-{}", shape.id)), bounds));
    }
    None
}

/// The possible upper left corners of a tag, relative to its node. The first ones are next to the disk's icon.
fn corners(radius: f64, width: f64, height: f64) -> Vec<Point> {
    let (icon, scale) = node::disk_position(radius);
    let icon_radius = node::ICON_RADIUS * scale + 0.5;
    let rim = radius + RIM_WIDTH + 0.5;
    // The right edge of the rim, at a height within `top..top + height`.
    let rim_at = |top: f64| {
        let y = top.max((top + height).min(0.0));
        (rim * rim - y * y).max(0.0).sqrt()
    };

    let mut corners = Vec::new();
    let tops = [icon.y - height / 2.0, icon.y + icon_radius - height, -height / 2.0, -rim, icon.y];
    for top in tops {
        let is_level_with_icon = top + height > icon.y - icon_radius;
        let left = if is_level_with_icon { rim_at(top).max(icon.x + icon_radius) } else { rim_at(top) };
        corners.push(Point::new(left, top));
    }
    corners.push(Point::new(-width / 2.0, rim));
    corners.extend(tops.map(|top| Point::new(-rim_at(top) - width, top)));
    corners.push(Point::new(-width / 2.0, -rim - height));
    corners
}
