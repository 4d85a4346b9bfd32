//! Draws a tag with the latency beside each node whose disk is slow or hangs.

use quorumscope_core::record::DiskSpeed;

use super::{names, node, wording};
use crate::scene::geometry::Point;
use crate::scene::layout::{Anchor, Layout, RIM_WIDTH, Size};
use crate::scene::names::{FittedName, MIN_FONT_SIZE};
use crate::scene::occupancy::Occupancy;
use crate::scene::ring::NodeShape;
use crate::shape::colour::{BACKGROUND, BAD, WARN};
use crate::shape::{Bounds, Colour, Shape, fill, font};

/// The colour of the icon and the tag of a disk, unless its speed is normal.
pub(super) fn colour(speed: DiskSpeed) -> Option<Colour> {
    match speed {
        DiskSpeed::Normal => None,
        DiskSpeed::Slow(..) => Some(WARN),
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
        for scale in [0.92, 0.76] {
            let font = font(BACKGROUND, (layout.space.font_size * scale).max(MIN_FONT_SIZE)).bold();
            forms.push(FittedName { lines: lines.clone(), font });
        }
    }

    // In a crowded picture, the tag may cover timers and the disk's icon.
    let others: Vec<Point> = layout.nodes().filter_map(|(node, _)| layout.final_position(node)).collect();
    let bodies = others.iter().map(|other| (*other, layout.radius)).collect();
    let crowded = Occupancy { discs: bodies, boxes: occupancy.boxes.clone() };
    let (icon, scale) = node::disk_position(layout.radius);
    let attempts = [
        (&*occupancy, region, layout.radius + RIM_WIDTH, icon.x + node::ICON_RADIUS * scale),
        (&crowded, layout.area, layout.radius, 0.0),
    ];
    let (text, bounds) = attempts.into_iter().find_map(|(obstacles, region, rim, icon_right)| {
        let is_clear = |bounds: &Bounds| {
            let is_nearest = others.iter().all(|other| bounds.distance(*other) >= bounds.distance(center));
            is_nearest && obstacles.is_free(*bounds, region)
        };
        forms.iter().find_map(|text| {
            let size =
                Size { width: text.width() + text.font.size * 0.5, height: text.height() + text.font.size * 0.3 };
            let at = |corner: Point| Bounds::new(center.moved(corner.x, corner.y), size.width, size.height);
            let bounds =
                corners(size, rim + 0.5, Point::new(icon_right + 0.5, icon.y)).into_iter().map(at).find(is_clear)?;
            Some((text, bounds))
        })
    })?;
    occupancy.boxes.push(bounds);

    let Bounds { from, to } = bounds.moved(-center.x, -center.y);
    let mut shapes = vec![Shape::rect(from, (to.x - from.x, to.y - from.y), text.font.size * 0.4, fill(colour))];
    shapes.extend(names::draw_centred(text, from.towards(to, 0.5), BACKGROUND, Anchor::Middle));
    Some((Shape::group(shapes).test(format!("slow-disk-{}", shape.id)), bounds))
}

/// The possible upper left corners of a tag outside a circle of radius `rim`, relative to its centre. The first ones are
/// next to `icon`, the right end of the disk's icon.
fn corners(Size { width, height }: Size, rim: f64, icon: Point) -> Vec<Point> {
    // The right edge of the circle, at the height of a tag that starts at `top`.
    let rim_at = |top: f64| {
        let y = top.max((top + height).min(0.0));
        (rim * rim - y * y).max(0.0).sqrt()
    };

    let tops = [icon.y - height / 2.0, rim - height, icon.y, -height / 2.0, -rim];
    let mut corners = Vec::from(tops.map(|top| Point::new(rim_at(top).max(icon.x), top)));
    corners.push(Point::new(-width / 2.0, rim));
    corners.extend(tops.map(|top| Point::new(-rim_at(top) - width, top)));
    corners.push(Point::new(-width / 2.0, -rim - height));
    corners
}
