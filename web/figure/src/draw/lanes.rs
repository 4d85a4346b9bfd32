//! Draws a space-time diagram: a lane for each client and node, and an arrow for each message. Time runs to the right.
//!
//! The output of [`static_layer`] is constant until the time window moves, and the [`cursor`] is drawn on top of it.
//! See `round` for the same lanes with one equal-width column per phase.

use core::ops::Range;

use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::{Term, Time};
use quorumscope_lab::state::Liveness;
use quorumscope_view::View;
use quorumscope_view::lanes::{Flight, FlightEnd, Lanes, Round, StateInterval};
use quorumscope_view::view_model::{Glyph, MessageDisplay, MessageKind, VoteTags};

use super::text_fit::{SMALL, label, shrink_to_fit, small};
use super::{card, names, wording};
use crate::scene::geometry::Point;
use crate::scene::lanes::{LanesLayout, MessageLine, PHASE_ROW_HEIGHT};
use crate::scene::layout::Anchor;
use crate::scene::motion::Micros;
use crate::scene::ring::non_grey_hue;
use crate::scene::{glyph, ruler};
use crate::shape::colour::{ACCENT, BACKGROUND, BAD, FAINT, FOREGROUND, GOOD, LINE, MUTED, SOFT, SURFACE, TERMS};
use crate::shape::{Bounds, Colour, Layer, Motion, Paint, Selection, Shape, bounding_box, fill, font, stroke, tint};

/// Above this number of messages, only their lines are drawn, without names.
const MAX_NAMED_MESSAGES: usize = 260;
/// The places for a message's name, as shares of its line, in order of preference.
const NAME_POSITIONS: [f64; 5] = [0.5, 0.7, 0.3, 0.85, 0.15];
/// The minimum width of a phase for its name to be shown, in pixels.
const MIN_NAMED_WIDTH: f64 = 12.0;

/// Draws the whole diagram, with a cursor if `time` is given.
#[must_use]
pub fn draw(view: &View, lanes: &Lanes, layout: &LanesLayout, time: Option<Micros>) -> Vec<Shape> {
    let mut shapes = static_layer(lanes, layout, None);
    if let Some(time) = time {
        shapes.extend(cursor(layout, time));
    }
    shapes.extend(names::draw(view, layout, None));
    shapes
}

/// The colour of a term. Term 0 gets a colour too, because otherwise all of its lines would be grey.
pub(super) fn colour(term: Term) -> Colour {
    TERMS[non_grey_hue(term) as usize]
}

/// Draws everything that does not depend on the cursor.
#[must_use]
pub fn static_layer(lanes: &Lanes, layout: &LanesLayout, selection: Option<Selection>) -> Vec<Shape> {
    let mut background = draw_round_labels(&lanes.rounds, layout);
    background.extend(draw_time_axis(layout));
    background.extend(lanes.intervals.iter().filter_map(|interval| draw_state_segment(interval, layout)));

    let mut arrows = Vec::new();
    for flight in &lanes.flights {
        let Some(line) = layout.visible_line(flight) else { continue };
        let (record, copy) = flight.key;
        let is_selected = selection == Some(Selection::Message(record, copy));
        arrows.push(draw_arrow(flight, &layout.names, line, flight.display.term.map_or(SOFT, colour), is_selected));
    }

    let mut symbols = Vec::new();
    for (node, index, time) in &lanes.learned {
        let Some(y) = layout.y(Endpoint::Node(*node)) else { continue };
        let center = Point::new(clamped_x(layout, Some(*time)), y);
        let circle = Shape::circle(center, 5.3, fill(BACKGROUND).stroke(GOOD, 1.3));
        let check_mark = Shape::path(format!("M{center}m-2.4 0l1.8 2 3-4"), stroke(GOOD, 1.5));
        symbols.push(
            Shape::group(vec![circle, check_mark])
                .class("learned")
                .title(wording::commit_learned(&layout.names.node(*node), *index)),
        );
    }
    if lanes.flights.len() <= MAX_NAMED_MESSAGES {
        add_message_names(&lanes.flights, layout, &mut symbols);
    }
    if lanes.omitted > 0 {
        let position = Point::new(layout.size.width - 12.0, layout.bottom - 3.0);
        let font = font(SOFT, 11.0).anchor(Anchor::End).halo();
        symbols.push(Shape::text(position, wording::omitted_messages(lanes.omitted), font));
    }
    [background, arrows, symbols].map(|shapes| Shape::group(shapes).on_layer(Layer::Background)).into()
}

/// Draws the phases of `rounds` in the rows above the lanes.
fn draw_round_labels(rounds: &[Round], layout: &LanesLayout) -> Vec<Shape> {
    let rows = layout.assign_rows(rounds);
    let x_range = |round: &Round| {
        let (start, end) = round.span();
        clamped_x(layout, Some(start))..clamped_x(layout, end)
    };

    let mut shapes = Vec::new();
    for (index, (row, round)) in rows.iter().enumerate() {
        // Adjacent rounds in a row split the gap between them.
        let previous = rows[..index].iter().rfind(|(other_row, _)| other_row == row);
        let next = rows[index + 1..].iter().find(|(other_row, _)| other_row == row);
        let range = x_range(round);
        let left = match previous {
            Some((_, previous)) => x_range(previous).end.midpoint(range.start),
            None if *row == 0 => 0.0,
            None => layout.gutter,
        };
        let right = match next {
            Some((_, next)) => x_range(next).start.midpoint(range.end),
            None => layout.size.width,
        };
        shapes.extend(draw_phases(*row, round, layout, left..right));
    }
    shapes
}

/// Adds the names of messages to `shapes`, wherever they cover none of those. Equal messages that are in flight together
/// have one name, so that their arrows stay visible. A heartbeat has none.
fn add_message_names(flights: &[Flight], layout: &LanesLayout, shapes: &mut Vec<Shape>) {
    let tags = VoteTags::from_messages(flights.iter().map(|flight| &flight.display));
    let mut occupied: Vec<Bounds> = shapes.chunks(1).filter_map(bounding_box).collect();
    // The names that are drawn, each with the x coordinate at which its message ends.
    let mut named: Vec<(String, Option<Glyph>, f64)> = Vec::new();
    for flight in flights.iter().filter(|flight| !flight.display.kind.is_routine()) {
        let Some(line) = layout.visible_line(flight) else { continue };
        let display = &flight.display;

        // Only label a vote with its subject if votes conflict.
        let tag = tags.conflict_tag(display);
        let name = short_name(display);
        let name = match tag {
            Some((tag, _)) => format!("{name} {tag}"),
            None => String::from(name),
        };
        let is_covered_by = |(other, glyph, end): &(String, Option<Glyph>, f64)| {
            *other == name && *glyph == display.glyph && line.from.x < *end
        };
        if named.iter().any(is_covered_by) {
            continue;
        }
        let (pill, (width, height)) = card::draw_pill(&name, "", display, display.term.map_or(SOFT, colour), SMALL);

        let bounds_at =
            |share| Bounds::new(line.from.towards(line.to, share).moved(-width / 2.0, -height / 2.0), width, height);
        let is_free = |bounds: &Bounds| {
            let is_inside = bounds.from.x > layout.gutter && bounds.to.x < layout.size.width;
            is_inside && !occupied.iter().any(|other| other.overlaps(bounds.grown(2.0)))
        };
        if let Some(bounds) = NAME_POSITIONS.into_iter().map(bounds_at).find(is_free) {
            let (record, copy) = flight.key;
            let selection = Selection::Message(record, copy);
            shapes.push(Shape::placed(bounds.center(), 1.0, pill).class("flight-name").selects(selection));
            occupied.push(bounds);
            named.push((name, display.glyph, line.to.x));
        }
    }
}

/// A message's name without its arguments.
fn short_name(display: &MessageDisplay) -> &str {
    if display.kind == MessageKind::ClientRequest {
        "request"
    } else if display.kind == MessageKind::ClientResponse {
        "response"
    } else if display.kind == MessageKind::PROMISE && display.glyph == Some(Glyph::Minus) {
        "rejection"
    } else {
        display.short_name
    }
}

/// Draws the cursor and an overlay that dims everything after it.
#[must_use]
pub fn cursor(layout: &LanesLayout, time: Micros) -> Vec<Shape> {
    let top = Point::new(0.0, layout.top - 16.0);
    let bottom = Point::new(0.0, layout.bottom);
    let overlay = Shape::rect(top, (layout.size.width, bottom.y - top.y), 0.0, tint(BACKGROUND, 0.62)).class("future");
    let line = Shape::line(top, bottom, stroke(ACCENT, 1.4)).class("cursor");
    let motion = Motion::At(Point::new(layout.x(time).max(layout.gutter), 0.0));
    let (window_start, _) = layout.window();
    let key = window_start.whole_micros().to_string();
    vec![Shape::group(vec![overlay, line]).on_layer(Layer::Moving).with_motion(motion).key(key)]
}

/// The x coordinate of `time`, clamped to the window. `None` means the end of the window.
fn clamped_x(layout: &LanesLayout, time: Option<Time>) -> f64 {
    let (from, to) = layout.window();
    layout.x(time.map_or(to, |time| Micros::from(time).max(from).min(to)))
}

fn draw_time_axis(layout: &LanesLayout) -> Vec<Shape> {
    let mut shapes = Vec::new();
    for lane in layout.lanes().iter().filter(|lane| matches!(lane, Endpoint::Client(_))) {
        let Some(y) = layout.y(*lane) else { continue };
        let from = Point::new(clamped_x(layout, Some(Time(0))), y);
        let to = Point::new(clamped_x(layout, None), y);
        shapes.push(Shape::line(from, to, stroke(LINE, 1.2).dashed(2.0, 4.0)));
    }

    let ticks = layout.ticks();
    let font = font(MUTED, SMALL);
    let step = if let [first, second, ..] = ticks[..] { second - first } else { Micros(1_000.0) };
    for tick in ticks {
        let position = Point::new(layout.x(tick), layout.bottom - 3.0);
        let text = ruler::label(tick, step);
        shapes.push(Shape::line(position, position.moved(0.0, 4.0), stroke(MUTED, 1.0)));
        if position.x + font.width(&text) / 2.0 < layout.size.width {
            shapes.push(label(position.moved(0.0, 13.0), text, font));
        }
    }
    shapes
}

/// Draws a round's phases as a row of labels. Phases in the first row also get a shaded column behind the lanes.
///
/// The first and last label may extend into the x range `free_range` around the round. A label that still does not fit
/// appears only in the tooltip.
fn draw_phases(row: usize, round: &Round, layout: &LanesLayout, free_range: Range<f64>) -> Vec<Shape> {
    let top = layout.header_top + row as f64 * PHASE_ROW_HEIGHT;
    let font = small(SOFT);
    let mut shapes = Vec::new();
    for (index, phase) in round.phases.iter().enumerate() {
        let is_first = index == 0;
        let is_last = index + 1 == round.phases.len();
        let left = clamped_x(layout, Some(phase.from));
        let width = clamped_x(layout, phase.to) - left - 1.5;
        let full_name = format!("{} {}", round.name, phase.name);
        let shows_round = is_first && font.width(&full_name) <= width - 5.0;
        let text = if shows_round { full_name.clone() } else { phase.name.into() };

        let min_x = if is_first { free_range.start + 1.5 } else { left + 1.5 };
        let max_x = if is_last { free_range.end - 1.5 } else { left + width };
        let font = shrink_to_fit(&text, font, max_x - min_x);
        let start = (left + 3.0).min(max_x - font.width(&text));
        let fits = start >= min_x && width >= MIN_NAMED_WIDTH;
        let text = if fits { text } else { String::new() };

        let mut parts = vec![
            Shape::rect(Point::new(left, top), (width, PHASE_ROW_HEIGHT - 3.0), 3.0, fill(SURFACE)),
            label(Point::new(start, top + PHASE_ROW_HEIGHT / 2.0 - 1.5), text, font),
        ];
        if row == 0 {
            let height = layout.bottom - layout.top + 7.0;
            parts.push(Shape::rect(Point::new(left, layout.top - 12.0), (width, height), 3.0, tint(SURFACE, 0.7)));
        }
        shapes.push(Shape::group(parts).test("step").with("data-step", full_name.clone()).title(full_name));
    }
    shapes
}

/// Draws the part of a node's lane during which its state is constant, with an icon at the start.
fn draw_state_segment(interval: &StateInterval, layout: &LanesLayout) -> Option<Shape> {
    let y = layout.y(Endpoint::Node(interval.node))?;
    let from = Point::new(clamped_x(layout, Some(interval.from)), y);
    let to = Point::new(clamped_x(layout, interval.to), y);
    let state = interval.state;
    let colour = colour(interval.state.term);
    let (name, paint) = match state.liveness {
        Liveness::Up if state.leads => ("leads", stroke(colour, 3.0)),
        Liveness::Up => ("up", stroke(LINE, 1.4)),
        Liveness::Unknown => ("unknown", stroke(FAINT, 1.4).dashed(3.0, 5.0)),
        Liveness::Paused => ("paused", stroke(LINE, 1.4).dashed(3.0, 5.0)),
        Liveness::Down | Liveness::Crashed | Liveness::Halted => ("down", stroke(FAINT, 1.4).dashed(0.5, 6.0)),
    };
    let is_attacking = state.is_byzantine && state.liveness == Liveness::Up;
    let paint = if is_attacking { stroke(BAD, 1.8).dashed(7.0, 5.0) } else { paint };

    let mut shapes = vec![Shape::line(from, to, paint)];
    match state.liveness {
        Liveness::Crashed | Liveness::Halted => shapes.push(Shape::path(glyph::cross(from, 4.5), stroke(BAD, 2.3))),
        Liveness::Paused => shapes.push(Shape::path(format!("M{from}m0-5v10m4.5-10v10"), stroke(FOREGROUND, 2.2))),
        Liveness::Up if state.leads => {
            shapes.push(Shape::glyph(glyph::CROWN, from.moved(7.0, -8.0), 0.55, fill(colour)))
        }
        Liveness::Up | Liveness::Down | Liveness::Unknown => {}
    }
    let shape = Shape::group(shapes).test("stretch");
    Some(shape.with("data-of", interval.node.to_string()).with("data-state", name))
}

fn draw_arrow(
    flight: &Flight,
    names: &Names,
    MessageLine { from, to, is_lost, is_in_flight }: MessageLine,
    colour: Colour,
    is_selected: bool,
) -> Shape {
    let (colour, width) = if is_selected { (ACCENT, 3.0) } else { (colour, 1.2) };
    let opacity = if flight.display.kind.is_routine() && !is_selected { 0.45 } else { 1.0 };
    let paint = stroke(colour, width).opacity(opacity);
    let mut shapes = vec![Shape::line(from, to, if is_lost { paint.dashed(3.0, 4.0) } else { paint }).class("line")];
    if is_lost {
        shapes.push(Shape::path(glyph::cross(to, 3.5), stroke(BAD, 1.8)));
    } else if !is_in_flight {
        shapes.push(Shape::path(glyph::arrowhead(from, to), tint(colour, opacity)));
    }
    selectable_message(flight, names, (from, to), shapes, is_selected)
}

/// Groups the shapes of a message, and adds a tooltip and a wide, invisible click target.
pub(super) fn selectable_message(
    flight: &Flight,
    names: &Names,
    (from, to): (Point, Point),
    mut shapes: Vec<Shape>,
    is_selected: bool,
) -> Shape {
    let (record, copy) = flight.key;
    shapes.push(Shape::line(from, to, Paint::default()).class("reach"));
    Shape::group(shapes)
        .class("flight")
        .class_if(matches!(flight.end, FlightEnd::Lost(..)), "lost")
        .class_if(is_selected, "selected")
        .test("flight")
        .title(wording::describe_flight(flight, names))
        .selects(Selection::Message(record, copy))
}
