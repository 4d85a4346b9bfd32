//! Draws a violated property: a red banner and frame, with a line between two nodes that disagree, or with the
//! intervals of a stale read and of the write that it missed.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::view_model::{self, Conflict, ConflictSide};
use quorumscope_lab::view::View;

use super::cluster::{Details, Layers};
use super::text_fit::{label, shrunk};
use crate::scene::geometry::{FixedDecimal, Point};
use crate::scene::layout::{Anchor, Layout};
use crate::scene::occupancy::Occupancy;
use crate::scene::ring::{find_conflict, main_violation};
use crate::scene::stale_read::{Interval, StaleRead};
use crate::shape::colour::{BACKGROUND, BAD, GOOD, SOFT};
use crate::shape::{Bounds, Font, Shape, fill, font, stroke};

/// Draws `stale`, or else the main violation of `view`, if the layout has a banner. Reserves the space of the ≠ sign in
/// `floor`.
pub(super) fn draw(
    view: &View,
    layout: &Layout,
    details: Details,
    stale: Option<&StaleRead<'_>>,
    floor: &mut Occupancy,
) -> Layers {
    let Some(banner) = layout.banner else { return Layers::default() };
    let (letters, conflict) = (layout.space.font_size, find_conflict(view).filter(|conflict| conflict.sides.len() > 1));
    let (width, height) = (banner.to.x - banner.from.x, banner.to.y - banner.from.y);
    let line = |text: &str, font: Font, y: f64| {
        // Shrink a long line slightly before truncating it.
        let font = Font { size: font.size * ((width - 17.0) / font.width(text)).clamp(0.85, 1.0), ..font };
        Shape::text(Point::new(banner.center().x, banner.from.y + y), font.fit(text, width - 16.0), font).label()
    };
    let heading = |text: &str| line(text, font(BACKGROUND, letters * 1.15).bold(), letters * 1.35);
    let tone = if stale.is_some_and(|stale| stale.is_allowed) { SOFT } else { BAD };
    let mut above = vec![Shape::rect(banner.from, (width, height), 7.0, fill(tone))];
    if let Some(stale) = stale {
        above.push(heading(if stale.is_allowed {
            "Stale read: this read mode allows it"
        } else {
            "Stale read: linearizability is violated"
        }));
        let panel = Bounds { from: banner.from.moved(2.0, letters * 1.9), to: banner.to.moved(-2.0, -2.0) };
        above.extend(intervals(stale, panel, letters));
    } else if let Some(violation) = main_violation(view) {
        let title = format!("Violated: {}", violation.property);
        if height > letters * 3.0 {
            let detail =
                conflict.as_ref().map_or_else(|| violation.detail.clone(), |it| disagreement(view, it, details));
            above.push(line(&title, font(BACKGROUND, letters * 1.35).bold(), letters * 1.7));
            above.push(line(&detail, font(BACKGROUND, letters), letters * 3.25));
        } else {
            above.push(heading(&title));
        }
    }

    let frame = (width - 2.0, layout.space.size.height - layout.space.reserved.1 - banner.from.y - 4.0);
    let mut below = vec![Shape::rect(banner.from.moved(1.0, 1.0), frame, 7.0, stroke(tone, 2.0))];
    if let Some((one, other)) = conflict.and_then(|conflict| closest_pair(&conflict, layout)) {
        let radius = (layout.radius * 0.42).max(11.0);
        let sign = floor.near(one.towards(other, 0.5), (2.0 * radius, 2.0 * radius), layout.area);
        let middle = sign.map_or(one.towards(other, 0.5), Bounds::center);
        below.push(Shape::path(format!("M{one}L{middle}L{other}"), stroke(BAD, radius * 0.25)));
        if let Some(sign) = sign {
            floor.boxes.push(sign);
            above.push(Shape::circle(middle, radius, fill(BAD)));
            above.push(Shape::glyph(
                "M-5.5-2.5h11M-5.5 2.5h11M3-6.5-3 6.5",
                middle,
                radius / 11.0,
                stroke(BACKGROUND, 1.7),
            ));
        }
    }
    let part = |shapes| Shape::group(shapes).class("violation-mark");
    Layers { below: vec![part(below)], above: vec![part(above).test("violation-banner").key("violation")] }
}

/// Draws the write and the read to scale on one time axis, each from its request to its response.
fn intervals(stale: &StaleRead<'_>, panel: Bounds, letters: f64) -> Vec<Shape> {
    let StaleRead { write, read, key, .. } = stale;
    let value = stale.value_text();
    let size = (panel.to.x - panel.from.x, panel.to.y - panel.from.y);
    let length = (size.0 - letters * 3.0).min(letters * 36.0);
    let left = panel.center().moved(-length / 2.0, letters * 0.1);
    let right = left.moved(length, 0.0);
    let first = write.operation.invoked_at.0 as f64;
    let position = |micros: f64| left.towards(right, (micros - first) / (read.end.0 as f64 - first).max(1.0));
    let small = font(SOFT, letters * 0.85);
    let mut shapes = vec![
        Shape::rect(panel.from, size, 5.0, fill(BACKGROUND)),
        Shape::path(format!("M{left}L{}m-5-4l5 4-5 4", right.moved(letters, 0.0)), stroke(SOFT, 1.2)),
        label(left.moved(length / 2.0, letters), "time", small),
    ];
    let name = |of: &Interval<'_>| view_model::client_name(of.client).map_or_else(|| of.client.to_string(), Into::into);
    let change = if stale.is_delete {
        format!("deleted {key}")
    } else {
        format!("wrote {}", view_model::request_status(write.operation).request)
    };
    for (interval, text, colour, edge, anchor) in [
        (write, format!("{} {change} ✓", name(write)), GOOD, left, Anchor::Start),
        (read, format!("then {} read {key}={value}", name(read)), BAD, right, Anchor::End),
    ] {
        let start = interval.operation.invoked_at.0 as f64;
        let end = interval.end.0 as f64;
        let bar = ((position(end).x - position(start).x).max(3.0), letters * 0.8);
        shapes.push(Shape::rect(position(start).moved(0.0, -bar.1 / 2.0), bar, 2.0, fill(colour)).test("interval"));
        let bold = shrunk(&text, font(colour, letters * 1.05).bold().anchor(anchor), length * 0.49);
        shapes.push(label(edge.moved(0.0, -letters * 1.15), bold.fit(&text, length * 0.49), bold));
        let times = format!("{}–{} ms", FixedDecimal(start / 1_000.0, 0), FixedDecimal(end / 1_000.0, 0));
        shapes.push(label(edge.moved(0.0, letters * 1.05), times, small.anchor(anchor)));
    }
    shapes
}

/// The positions of the closest two nodes that disagree. A line between others could cross a node.
fn closest_pair(conflict: &Conflict, layout: &Layout) -> Option<(Point, Point)> {
    let positions = |side: usize| conflict.sides[side].nodes.iter().filter_map(|node| layout.node(*node));
    let pairs = positions(0).flat_map(|one| positions(1).map(move |other| (one, other)));
    pairs.min_by_key(|(one, other)| one.distance(*other) as u32)
}

fn disagreement(view: &View, conflict: &Conflict, details: Details) -> String {
    let name = |node: &NodeId| view.tabs.name(Endpoint::Node(*node)).map_or_else(|| node.to_string(), String::from);
    let nodes = |side: &ConflictSide| Vec::from_iter(side.nodes.iter().map(name)).join(", ");
    // The first entry that differs need not be the one that wrote the values in the picture.
    if details.values && !details.commits {
        return format!("The copies have diverged: {}", Vec::from_iter(conflict.sides.iter().map(nodes)).join(" ≠ "));
    }
    let sides = Vec::from_iter(conflict.sides.iter().map(|side| format!("{} on {}", side.label, nodes(side))));
    format!("Committed entry {} is {}", conflict.index.0, sides.join(", but "))
}
