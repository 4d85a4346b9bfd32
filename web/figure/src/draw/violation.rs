//! Draws a violated property: a red banner and frame, with a line between two nodes that disagree, or with the
//! intervals of a stale read and of the write that it missed.

use quorumscope_core::record::Names;
use quorumscope_view::View;
use quorumscope_view::view_model::{self, Conflict, ConflictSide};

use super::cluster::{Details, Layers};
use super::text_fit::{first_fit, label, shrink_to_fit};
use crate::scene::geometry::{FixedDecimal, Point};
use crate::scene::layout::{Anchor, Layout, Space};
use crate::scene::names::{Name, ShortNames, shorten};
use crate::scene::occupancy::Occupancy;
use crate::scene::ring::find_conflict;
use crate::scene::stale_read::StaleRead;
use crate::shape::colour::{BACKGROUND, BAD, GOOD, SOFT};
use crate::shape::{Bounds, Font, Shape, fill, font, stroke};

/// The SVG path of the ≠ sign.
const NOT_EQUAL: &str = "M-5.5-2.5h11M-5.5 2.5h11M3-6.5-3 6.5";

/// The space at both ends of a banner's line together, in pixels.
const BANNER_PADDING: f64 = 16.0;

/// The share of its size to which a banner's line shrinks before it is cut.
const MIN_BANNER_SCALE: f64 = 0.85;

/// Draws `stale`, or else the main violation of `view`, if the layout has a banner. Reserves the space of the ≠ sign in
/// `occupancy`.
pub(super) fn draw(
    view: &View,
    layout: &Layout,
    details: Details,
    stale: Option<&StaleRead<'_>>,
    occupancy: &mut Occupancy,
) -> Layers {
    let Some(banner) = layout.banner else { return Layers::default() };
    let font_size = layout.space.font_size;
    let conflict = find_conflict(view).filter(|conflict| conflict.sides.len() > 1);
    let is_allowed = stale.is_some_and(|stale| stale.is_allowed);
    let colour = if is_allowed { SOFT } else { BAD };
    let width = banner.to.x - banner.from.x;
    let height = banner.to.y - banner.from.y;

    let mut above = vec![Shape::rect(banner.from, (width, height), 7.0, fill(colour))];
    if let Some(stale) = stale {
        let title =
            if is_allowed { "Stale read: this read mode allows it" } else { "Stale read: linearizability is violated" };
        above.push(draw_heading(banner, title, layout.space));
        let panel = Bounds { from: banner.from.moved(2.0, font_size * 1.9), to: banner.to.moved(-2.0, -2.0) };
        above.extend(draw_intervals(stale, &view.names, panel, font_size));
    } else if let Some(violation) = view.main_violation() {
        let title = format!("Violated: {}", violation.property);
        let fits_detail = height > font_size * 3.0;
        if fits_detail {
            let detail = match &conflict {
                Some(conflict) => describe_disagreement(view, conflict, details, banner, font(BACKGROUND, font_size)),
                None => violation.detail.clone(),
            };
            above.push(draw_banner_line(
                banner,
                &title,
                font(BACKGROUND, font_size * 1.35).bold(),
                font_size * 1.7,
                layout.space,
            ));
            above.push(draw_banner_line(banner, &detail, font(BACKGROUND, font_size), font_size * 3.25, layout.space));
        } else {
            above.push(draw_heading(banner, &title, layout.space));
        }
    }

    let (_, reserved_bottom) = layout.space.reserved;
    let frame_height = layout.space.size.height - reserved_bottom - banner.from.y - 4.0;
    let mut below =
        vec![Shape::rect(banner.from.moved(1.0, 1.0), (width - 2.0, frame_height), 7.0, stroke(colour, 2.0))];
    if let Some(conflict) = &conflict
        && let Some((from, to)) = closest_pair(conflict, layout)
    {
        let radius = (layout.radius * 0.42).max(11.0);
        let halfway = from.towards(to, 0.5);
        let symbol_bounds = occupancy.find_space_near(halfway, (2.0 * radius, 2.0 * radius), layout.area);
        let middle = symbol_bounds.map_or(halfway, Bounds::center);
        below.push(Shape::path(format!("M{from}L{middle}L{to}"), stroke(BAD, radius * 0.25)));
        if let Some(bounds) = symbol_bounds {
            occupancy.boxes.push(bounds);
            above.push(Shape::circle(middle, radius, fill(BAD)));
            above.push(Shape::glyph(NOT_EQUAL, middle, radius / 11.0, stroke(BACKGROUND, 1.7)));
        }
    }

    let below = Shape::group(below).class("violation-mark");
    let above = Shape::group(above).class("violation-mark").test("violation-banner").key("violation");
    Layers { below: vec![below], above: vec![above] }
}

/// Draws a title in the first line of `banner`.
fn draw_heading(banner: Bounds, text: &str, space: Space) -> Shape {
    draw_banner_line(banner, text, font(BACKGROUND, space.font_size * 1.15).bold(), space.font_size * 1.35, space)
}

/// Draws a centred line whose baseline is `y` pixels below the top of `banner`.
fn draw_banner_line(banner: Bounds, text: &str, font: Font, y: f64, Space { min_font_size, .. }: Space) -> Shape {
    let width = banner.to.x - banner.from.x;
    // Shrink a long line slightly before truncating it.
    let scale = ((width - BANNER_PADDING - 1.0) / font.width(text)).clamp(MIN_BANNER_SCALE, 1.0);
    let font = Font { size: (font.size * scale).max(min_font_size), ..font };
    Shape::text(Point::new(banner.center().x, banner.from.y + y), font.fit(text, width - BANNER_PADDING), font).label()
}

/// Draws the write and the read to scale on one time axis, each from its request to its response.
fn draw_intervals(stale: &StaleRead<'_>, names: &Names, panel: Bounds, font_size: f64) -> Vec<Shape> {
    let StaleRead { write, read, key, .. } = stale;
    let value = stale.value_text();
    let size = (panel.to.x - panel.from.x, panel.to.y - panel.from.y);
    let (panel_width, _) = size;
    let axis_length = (panel_width - font_size * 3.0).min(font_size * 36.0);
    let left = panel.center().moved(-axis_length / 2.0, font_size * 0.1);
    let right = left.moved(axis_length, 0.0);
    let start_micros = write.operation.invoked_at.0 as f64;
    let point_at =
        |micros: f64| left.towards(right, (micros - start_micros) / (read.end.0 as f64 - start_micros).max(1.0));
    let small_font = font(SOFT, font_size * 0.85);
    let mut shapes = vec![
        Shape::rect(panel.from, size, 5.0, fill(BACKGROUND)),
        Shape::path(format!("M{left}L{}m-5-4l5 4-5 4", right.moved(font_size, 0.0)), stroke(SOFT, 1.2)),
        label(left.moved(axis_length / 2.0, font_size), "time", small_font),
    ];

    // A long name must leave space for what its client did.
    let clients = [write.client, read.client].map(|id| Name { text: names.client(id), id: id.to_string() });
    let distinct_clients = if write.client == read.client { &clients[..1] } else { &clients[..] };
    let short_names = shorten(distinct_clients, font(GOOD, font_size * 0.85).bold(), axis_length * 0.2);
    let writer = &short_names[0];
    let reader = &short_names[short_names.len() - 1];
    let change = if stale.is_delete {
        format!("deleted {key}")
    } else {
        format!("wrote {}", view_model::request_status(write.operation).request)
    };
    for (interval, text, colour, edge, anchor) in [
        (write, format!("{writer} {change} ✓"), GOOD, left, Anchor::Start),
        (read, format!("then {reader} read {key}={value}"), BAD, right, Anchor::End),
    ] {
        let start = interval.operation.invoked_at.0 as f64;
        let end = interval.end.0 as f64;
        let bar_width = (point_at(end).x - point_at(start).x).max(3.0);
        let bar_height = font_size * 0.8;
        let bar_corner = point_at(start).moved(0.0, -bar_height / 2.0);
        shapes.push(Shape::rect(bar_corner, (bar_width, bar_height), 2.0, fill(colour)).test("interval"));

        let bold_font = shrink_to_fit(&text, font(colour, font_size * 1.05).bold().anchor(anchor), axis_length * 0.49);
        shapes.push(label(edge.moved(0.0, -font_size * 1.15), bold_font.fit(&text, axis_length * 0.49), bold_font));
        let times = format!("{}–{} ms", FixedDecimal(start / 1_000.0, 0), FixedDecimal(end / 1_000.0, 0));
        shapes.push(label(edge.moved(0.0, font_size * 1.05), times, small_font.anchor(anchor)));
    }
    shapes
}

/// The positions of the closest two nodes that disagree. A line between others could cross a node.
fn closest_pair(conflict: &Conflict, layout: &Layout) -> Option<(Point, Point)> {
    let positions = |side: usize| conflict.sides[side].nodes.iter().filter_map(|node| layout.node_position(*node));
    let pairs = positions(0).flat_map(|from| positions(1).map(move |to| (from, to)));
    pairs.min_by_key(|(from, to)| from.distance(*to) as u32)
}

/// Describes `conflict` in one line of `banner`, with as much of each value as fits.
fn describe_disagreement(view: &View, conflict: &Conflict, details: Details, banner: Bounds, font: Font) -> String {
    /// The maximum width of a name in the shortest form, in multiples of the font size.
    const MAX_NAME_WIDTH: f64 = 5.5;
    let nodes = |side: &ConflictSide| view.names.list(&side.nodes);
    // The first entry that differs need not be the one that wrote the values in the picture.
    if details.values && !details.commits {
        return format!("The copies have diverged: {}", Vec::from_iter(conflict.sides.iter().map(nodes)).join(" ≠ "));
    }
    let sentence = |label_of: fn(&ConflictSide) -> &str| {
        let sides = conflict.sides.iter().map(|side| format!("{} on {}", label_of(side), nodes(side)));
        format!("Committed entry {} is {}", conflict.index.0, Vec::from_iter(sides).join(", but "))
    };
    let max_width = (banner.to.x - banner.from.x - BANNER_PADDING - 1.0) / MIN_BANNER_SCALE;
    let text = first_fit([sentence(|side| &side.long_label), sentence(|side| &side.label)], font, max_width);
    if !text.is_empty() {
        return text;
    }
    let names = ShortNames::new(view, MAX_NAME_WIDTH);
    Vec::from_iter(conflict.sides.iter().map(|side| format!("{} on {}", side.label, names.list(&side.nodes))))
        .join(" ≠ ")
}
