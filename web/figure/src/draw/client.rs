//! Draws a client: a person with a name, and a bubble with the latest request and its outcome.

use quorumscope_core::record::Names;
use quorumscope_core::types::ClientId;
use quorumscope_lab::state::ClientView;
use quorumscope_view::View;
use quorumscope_view::view_model::{self, Glyph, RequestStatus};

use super::cluster::Details;
use crate::scene::geometry::Point;
use crate::scene::layout::{Layout, client_font};
use crate::scene::names::{FittedName, LINE_HEIGHT};
use crate::scene::occupancy::Occupancy;
use crate::scene::stale_read::StaleRead;
use crate::shape::colour::{ACCENT, BACKGROUND, BAD, FOREGROUND, GOOD, SOFT};
use crate::shape::{Bounds, Font, Selection, Shape, fill, font, tint};

/// A head and shoulders. The shoulders end on the x axis and are 20 units wide.
pub(super) const PERSON: &str = "M-10 0a10 9 0 0 1 20 0ZM0-10.5a5.2 5.2 0 1 1 .01 0Z";

/// The width of a bubble's text, in multiples of the font size. The minimum keeps the labels around it in place.
const MIN_TEXT_WIDTH: f64 = 5.6;
const MAX_TEXT_WIDTH: f64 = 12.0;

/// The lines of the name below a client, each with its baseline, and their font.
fn name_label(id: ClientId, center: Point, layout: &Layout, details: Details) -> (Vec<(Point, String)>, Font) {
    let bold_font = client_font(layout.space);
    let baseline = center.moved(0.0, layout.client_radius - bold_font.size * 0.25);
    if let Some(FittedName { lines, font }) = layout.client_name(id) {
        let baseline_of = |index: usize| baseline.moved(0.0, index as f64 * font.size * LINE_HEIGHT);
        return (lines.iter().enumerate().map(|(index, line)| (baseline_of(index), line.clone())).collect(), *font);
    }
    let shows_id = details.client_ids && !layout.space.is_narrow();
    let text = match Names::NONE.client_name(id) {
        Some(name) if shows_id => format!("{name} ({id})"),
        Some(name) => name.into(),
        None => id.to_string(),
    };
    (vec![(baseline, text)], Font { bold: !shows_id, ..bold_font })
}

/// The space that a client and its name occupy.
pub(super) fn bounds(id: ClientId, center: Point, layout: &Layout, details: Details) -> Bounds {
    let (lines, font) = name_label(id, center, layout, details);
    let line_bounds = lines.iter().map(|(baseline, text)| Bounds::of_text(*baseline, text, font));
    line_bounds.fold(Bounds::new(center, 0.0, 0.0).grown(layout.client_radius), Bounds::union)
}

/// Draws a client. `chosen_name` is the whole name that its author has given it.
pub(super) fn draw(
    (id, center): (ClientId, Point),
    chosen_name: Option<&str>,
    layout: &Layout,
    details: Details,
    is_selected: bool,
) -> Shape {
    let radius = layout.client_radius;
    let (lines, font) = name_label(id, center, layout, details);
    let (baseline, first_line) = &lines[0];
    let Bounds { from, to } = bounds(id, center, layout, details);
    let paint = if is_selected { tint(BACKGROUND, 0.0).stroke(ACCENT, 1.5) } else { tint(BACKGROUND, 0.0) };
    let backdrop = Shape::rect(from, (to.x - from.x, to.y - from.y), 5.0, paint);
    let feet = baseline.moved(0.0, -client_font(layout.space).size * 0.95);
    let person = Shape::glyph(PERSON, feet, (feet.y - center.y + radius - 1.0) / 21.0, fill(SOFT));

    let label = format!("client {}", chosen_name.unwrap_or(first_line));
    let mut shapes = vec![backdrop, person];
    shapes.extend(lines.into_iter().map(|(baseline, text)| Shape::text(baseline, text, font).label()));
    let client = Shape::group(shapes).class("client").test(format!("client-{id}")).key(id.to_string());
    let selection = Selection::Client(id);
    if details.controls && details.tools {
        client.button(selection, label, is_selected).selects(selection)
    } else {
        client
    }
}

/// Draws each client's latest request above or beside it, and reserves the space in `occupancy`. A request that finds
/// no space for its bubble has only its text, or is left out.
pub(super) fn draw_requests(
    view: &View,
    layout: &Layout,
    details: Details,
    stale: Option<&StaleRead<'_>>,
    occupancy: &mut Occupancy,
) -> Vec<Shape> {
    let mut bubbles = Vec::new();
    for (id, center) in layout.clients() {
        let Some(operation) = view.clients.get(&id).and_then(ClientView::latest_request) else { continue };
        let mut status = view_model::request_status(operation);
        if let Some(stale) = stale
            && stale.read.client == id
            && stale.read.operation.number == operation.number
        {
            status.glyph = Some(Glyph::Minus);
            status.state = format!("stale: {}", stale.value_text());
        }
        let bubble = draw_bubble(&status, bounds(id, center, layout, details), layout, occupancy);
        if let Some(bubble) = bubble {
            bubbles.push(bubble.class("request").test(format!("request-{id}")).key(format!("request {id}")));
        }
    }
    bubbles
}

fn draw_bubble(
    status: &RequestStatus,
    client_bounds: Bounds,
    layout: &Layout,
    occupancy: &mut Occupancy,
) -> Option<Shape> {
    let size = layout.space.size;
    let font_size = layout.space.text_size(0.9).max(10.5);
    let (sign, state_colour) = match status.glyph {
        // A read can succeed and still return a stale value, so its result gets no check mark.
        Some(Glyph::Plus) if status.is_read => ("", FOREGROUND),
        Some(Glyph::Plus) => ("✓ ", GOOD),
        Some(Glyph::Minus) => ("✕ ", BAD),
        Some(Glyph::Question) => ("? ", FOREGROUND),
        None => ("", SOFT),
    };
    let ellipsis = if status.glyph.is_none() { "…" } else { "" };

    let max_text_width = font_size * MAX_TEXT_WIDTH;
    let request_font = font(FOREGROUND, font_size).bold();
    let request = request_font.fit_value(&status.request, max_text_width);
    let state_font = Font { bold: status.glyph.is_some(), ..font(state_colour, font_size) };
    let state = state_font.fit(&format!("{sign}{}{ellipsis}", status.state), max_text_width);
    let text_width = request_font.width(&request).max(state_font.width(&state));
    let width = text_width.max(font_size * MIN_TEXT_WIDTH) + font_size;
    let height = font_size * 2.75;

    let middle = client_bounds.center();
    let left_if_above = (middle.x - width / 2.0).min(size.width - width - 4.0).max(4.0);
    let corner_above = Point::new(left_if_above, client_bounds.from.y - height - 5.0);
    let is_in_left_half = middle.x < size.width / 2.0;
    let left_if_beside = if is_in_left_half { client_bounds.to.x + 5.0 } else { client_bounds.from.x - width - 5.0 };
    let corner_beside = Point::new(left_if_beside, middle.y - height / 2.0);

    let (_, reserved_bottom) = layout.space.reserved;
    let picture =
        Bounds { from: Point::new(0.0, layout.area.from.y), to: Point::new(size.width, size.height - reserved_bottom) };
    let corners = if layout.space.is_narrow() { [corner_beside, corner_above] } else { [corner_above, corner_beside] };
    let candidates = corners.map(|corner| Bounds::new(corner, width, height));
    let Some(bounds) = candidates.into_iter().find(|bounds| occupancy.is_free(*bounds, picture)) else {
        // The request may be in no log yet, so its text takes any gap nearby.
        let size = (request_font.width(&request), font_size * LINE_HEIGHT);
        let surroundings = client_bounds.grown(width).intersection(picture);
        let bounds = occupancy.find_nearest_space(middle, size, surroundings)?;
        occupancy.boxes.push(bounds);
        let baseline = Point::new(bounds.center().x, bounds.to.y - font_size * 0.3);
        return Some(Shape::group(vec![Shape::text(baseline, request, request_font).label()]));
    };
    occupancy.boxes.push(bounds);

    let paint = fill(BACKGROUND).stroke(SOFT, 1.4);
    let paint = if status.glyph.is_none() { paint.dashed(3.0, 3.5) } else { paint };
    let baseline = |offset_em: f64| Point::new(bounds.center().x, bounds.from.y + font_size * offset_em);
    Some(Shape::group(vec![
        Shape::rect(bounds.from, (width, height), font_size * 0.7, paint),
        Shape::text(baseline(1.15), request, request_font).label(),
        Shape::text(baseline(2.3), state, state_font).label(),
    ]))
}
