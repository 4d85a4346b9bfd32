//! Draws a message with its name and contents.
//!
//! A message that carries values is drawn as those values. Any other is a pill with its name, filled for a request and
//! hollow for a response. Only one copy of a broadcast has the name. If the picture has no space for a name, the
//! message is a symbol, which the legend explains.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::RecordId;
use quorumscope_lab::presentation::view_model::{
    self, Glyph, MessageDisplay, MessageKind, MessageLabel, ShownValue, VoteTags,
};
use quorumscope_lab::view::{MessageView, View};

use super::cell::{CELL_HEIGHT, CellStyle, Stage, TWO_LINES, carried_snapshot};
use super::cluster::Details;
use super::message::{self, REACH};
use super::text_fit::first_fit;
use super::wording;
use crate::scene::geometry::{Lane, Point};
use crate::scene::layout::{Layout, RING_LIMIT};
use crate::scene::route::Routes;
use crate::shape::colour::{BACKGROUND, SOFT};
use crate::shape::{Bounds, Colour, Shape, extent, fill, font};

/// The maximum number of messages drawn. Any more would only overlap.
const MAX_MESSAGES: usize = 400;

/// With more nodes, the messages of an all-to-all phase are symbols.
const MAX_NODES_ALL_TO_ALL: usize = 4;

/// Messages pile up at slow phones. With more in flight, each link shows only its oldest, as a symbol.
const MAX_CARDS_AMONG_TABS: usize = 16;

/// The maximum width of a value or a name, in multiples of the font size.
const MAX_TEXT: f64 = 11.0;

/// A message's appearance, centred on the origin. It changes only with the view.
#[derive(Clone, Debug)]
pub(super) struct Card {
    pub key: (RecordId, u32),
    pub shapes: Vec<Shape>,
    /// The width and height, without any text above or below.
    pub size: (f64, f64),
    /// The box around all shapes, if they include a name or a value that nothing should cover.
    pub label: Option<Bounds>,
    pub lane: Lane,
    pub colour: Colour,
    /// The opacity of the arrow along the message's path. Routine messages have none.
    pub arrow: Option<f64>,
    /// The kind that the legend must explain, if the message is drawn as a symbol.
    pub symbol: Option<MessageKind>,
}

/// A message that is about to be drawn.
struct InFlight<'a> {
    key: (RecordId, u32),
    message: &'a MessageView,
    lane: Lane,
    display: MessageDisplay,
    label: MessageLabel,
}

/// Draws the messages in flight.
pub(super) fn all(view: &View, layout: &Layout, routes: &Routes, details: Details) -> Vec<Card> {
    let mut flights = Vec::new();
    for (key, message) in view.messages.iter().take(MAX_MESSAGES) {
        let shares_link = |other: &InFlight<'_>| (other.message.from, other.message.to) == (message.from, message.to);
        if is_congested(view) && flights.iter().any(shares_link) {
            continue;
        }
        let Some(lane) = routes.between(layout, message.from, message.to) else { continue };
        let display = view_model::message(&message.content);
        let label = view_model::message_label(view, message, &display);
        if details.heartbeats || !label.name.is_empty() {
            flights.push(InFlight { key: *key, message, lane, display, label });
        }
    }
    let tags = VoteTags::at(view);
    // The names of a broadcast's copies would overlap, so only the outermost copy has one.
    let is_outermost = |flight: &InFlight<'_>| {
        let rank = |flight: &InFlight<'_>| ((flight.lane.to.x - flight.lane.from.x).abs() as u32, flight.key);
        let is_copy = |other: &&InFlight<'_>| {
            other.message.from == flight.message.from
                && other.message.held == flight.message.held
                && other.label.name == flight.label.name
                && other.display.vote_tag == flight.display.vote_tag
                && other.display.glyph == flight.display.glyph
        };
        flights.iter().filter(is_copy).all(|other| rank(other) <= rank(flight))
    };
    let card = |flight| draw(flight, view, (layout, details), tags.conflict_tag(&flight.display), is_outermost(flight));
    flights.iter().map(card).collect()
}

fn is_congested(view: &View) -> bool {
    !view.tabs.roster.tabs.is_empty() && view.messages.len() > MAX_CARDS_AMONG_TABS
}

fn draw(
    flight: &InFlight<'_>,
    view: &View,
    (layout, details): (&Layout, Details),
    tag: Option<(String, char)>,
    is_named: bool,
) -> Card {
    let InFlight { key, message, lane, display, label } = flight;
    let colour = details.colour(view, display.term);
    let scale = (layout.radius / 33.0).clamp(0.62, 1.0) * (layout.space.font_size / 12.0).clamp(1.0, 1.35);
    let symbol = |kind: MessageKind, shape: Shape, arrow| {
        let size = (2.0 * REACH * scale, 2.0 * REACH * scale);
        Card { key: *key, shapes: vec![shape], size, label: None, lane: *lane, colour, arrow, symbol: Some(kind) }
    };
    if label.name.is_empty() {
        let dot = Shape::circle(Point::default(), 4.2 * scale, fill(BACKGROUND).stroke(colour, 1.9 * scale));
        let kind = if display.letter.is_empty() { display.kind } else { MessageKind::Heartbeat };
        return symbol(kind, dot.class("glyph"), message.held.then_some(0.6));
    }

    let letters = (layout.space.font_size * 0.9).max(10.0);
    let length = lane.from.distance(lane.to);
    let is_all_to_all = matches!(
        display.kind,
        MessageKind::Prepare | MessageKind::Commit | MessageKind::Checkpoint | MessageKind::ViewChange
    );
    let is_crowded = view.nodes.len() > if is_all_to_all { MAX_NODES_ALL_TO_ALL } else { RING_LIMIT };
    let is_crowded = is_crowded || is_congested(view);
    let arrow = Some(if is_crowded {
        0.2
    } else if is_all_to_all {
        0.35
    } else {
        0.6
    });
    let caption = |text: &str, y: f64| {
        let small = font(SOFT, letters).halo();
        Shape::text(Point::new(0.0, y), small.fit(text, letters * MAX_TEXT * 1.5), small).class("message-name")
    };
    let style = CellStyle { era: details.terms.then(|| view.era()), letters };
    if display.snapshot.is_some() {
        let (block, size) = snapshot(view, message, display, style);
        let mut shapes = vec![block];
        if is_named {
            shapes.push(caption(&label.name, -size.1 / 2.0 - letters * 0.35));
        }
        return Card { key: *key, label: extent(&shapes), shapes, size, lane: *lane, colour, arrow, symbol: None };
    }

    // The letter of a tag tells two conflicting proposals apart.
    let name = tag.as_ref().map_or_else(|| label.name.clone(), |(tag, _)| format!("{} {tag}", label.name));
    if label.values.is_empty() && !is_named && !is_crowded && !display.kind.is_response() {
        // The copies of conflicting votes keep their letter.
        let letter = tag.map(|(_, letter)| String::from(letter));
        let (shapes, size) = pill(&letter.unwrap_or_default(), display, colour, letters * 0.8);
        return Card { key: *key, shapes, size, label: None, lane: *lane, colour, arrow, symbol: None };
    }
    let (mut shapes, size) =
        if label.values.is_empty() { pill(&name, display, colour, letters) } else { values(label, style, length) };
    let is_between_nodes = matches!((message.from, message.to), (Endpoint::Node(_), Endpoint::Node(_)));
    if !label.values.is_empty() && is_named && is_between_nodes {
        shapes.push(caption(&name, -size.1 / 2.0 - letters * 0.35));
    }
    // A value is worth covering most of a short link.
    if !is_crowded && size.0 <= length * if label.values.is_empty() { 1.25 } else { 2.5 } {
        return Card { key: *key, label: extent(&shapes), shapes, size, lane: *lane, colour, arrow, symbol: None };
    }
    let mut card = symbol(display.kind, message::symbol(display, colour, Point::default(), scale), arrow);
    card.shapes.extend(tag.map(|(tag, _)| message::tag(tag)));
    card
}

/// Draws a message's name in a pill, and returns the pill's size.
pub(super) fn pill(name: &str, display: &MessageDisplay, colour: Colour, letters: f64) -> (Vec<Shape>, (f64, f64)) {
    let (ground, ink) = if display.filled { (colour, BACKGROUND) } else { (BACKGROUND, colour) };
    let sign = match display.glyph {
        Some(Glyph::Plus) => "✓ ",
        Some(Glyph::Minus) => "✕ ",
        Some(Glyph::Question) | None => "",
    };
    let bold = font(ink, letters).bold();
    let text = bold.fit(&format!("{sign}{name}"), letters * MAX_TEXT);
    let width = bold.width(&text).max(letters * 1.3) + letters * 0.9;
    let height = letters * 1.6;
    let plate = Shape::rect(
        Point::new(-width / 2.0, -height / 2.0),
        (width, height),
        height / 2.0,
        fill(ground).stroke(colour, 1.6),
    );
    (vec![plate, Shape::text(Point::new(0.0, letters * 0.35), text, bold)], (width, height))
}

/// Draws as many of a message's values as suit a link of this `length`, and returns their size.
fn values(label: &MessageLabel, style: CellStyle, length: f64) -> (Vec<Shape>, (f64, f64)) {
    let height = style.letters * CELL_HEIGHT;
    let width_of = |value: &ShownValue| (style.width(value) + style.letters * 0.3).min(style.letters * MAX_TEXT);
    let cell = |value: &ShownValue, left: f64| {
        style.entry(value, Stage::Uncommitted, (Point::new(left, 0.0), (width_of(value), height)))
    };
    let mut cells = Vec::new();
    let mut width = 0.0;
    for value in &label.values {
        if !cells.is_empty() && width + width_of(value) > length * 0.55 {
            break;
        }
        cells.push(cell(value, width));
        width += width_of(value) + 2.0;
    }
    let more = label.more + label.values.len() - cells.len();
    if more > 0 {
        let rest = ShownValue { client: None, label: format!("+{more}"), term: None, retries: 0 };
        cells.push(cell(&rest, width));
        width += width_of(&rest) + 2.0;
    }
    (vec![Shape::placed(Point::new(1.0 - width / 2.0, -height / 2.0), 1.0, cells)], (width - 2.0, height))
}

/// Draws the snapshot that a message carries, and returns its size.
fn snapshot(view: &View, message: &MessageView, display: &MessageDisplay, style: CellStyle) -> (Shape, (f64, f64)) {
    let (title, contents) = carried_snapshot(view, message, display);
    let bold = font(SOFT, style.letters).bold();
    let state = contents.map(|contents| first_fit(wording::contents(contents), bold, style.letters * MAX_TEXT));
    let height = style.letters * if state.is_some() { TWO_LINES } else { CELL_HEIGHT };
    let width = bold.width(&state.unwrap_or_default()).max(font(SOFT, style.letters).width(title)) + style.letters;
    let block = (Point::new(-width / 2.0, -height / 2.0), (width, height));
    (style.snapshot(&[title.into()], contents, block), block.1)
}
