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

use super::cell::{CELL_HEIGHT, CellStyle, EntryStage};
use super::cluster::Details;
use super::message::{self, SYMBOL_RADIUS};
use super::snapshot_card;
use crate::scene::geometry::{Lane, Point};
use crate::scene::layout::{Layout, MAX_RING_NODES};
use crate::scene::route::Routes;
use crate::shape::colour::{BACKGROUND, BAD, SOFT};
use crate::shape::{Bounds, Colour, Shape, bounding_box, fill, font};

/// The maximum number of messages drawn. Any more would only overlap.
const MAX_MESSAGES: usize = 400;

/// With more nodes, the messages of an all-to-all phase are symbols.
const MAX_NODES_ALL_TO_ALL: usize = 4;

/// Messages pile up at slow phones. With more in flight, each link shows only its oldest, as a symbol.
const MAX_CARDS_AMONG_TABS: usize = 16;

/// The maximum width of a value or a name, in multiples of the font size.
const MAX_TEXT_WIDTH: f64 = 11.0;

/// The opacity of the arrow along a message's path. Arrows are fainter where there are many.
const ARROW_OPACITY: f64 = 0.6;
const ALL_TO_ALL_ARROW_OPACITY: f64 = 0.35;
const CROWDED_ARROW_OPACITY: f64 = 0.2;

/// A message's appearance, centred on the origin. It changes only with the view.
#[derive(Clone, Debug)]
pub(super) struct Card {
    pub key: (RecordId, u32),
    pub shapes: Vec<Shape>,
    /// The width and height, without any text above or below.
    pub size: (f64, f64),
    /// The box around all shapes, if they include a name or a value that nothing should cover.
    pub label_bounds: Option<Bounds>,
    pub lane: Lane,
    pub colour: Colour,
    /// The opacity of the arrow along the message's path. Routine messages have none.
    pub arrow_opacity: Option<f64>,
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
pub(super) fn draw_messages(view: &View, layout: &Layout, routes: &Routes, details: Details) -> Vec<Card> {
    let mut messages = Vec::new();
    for (key, message) in view.messages.iter().take(MAX_MESSAGES) {
        let shares_link = |other: &InFlight<'_>| (other.message.from, other.message.to) == (message.from, message.to);
        if is_congested(view) && messages.iter().any(shares_link) {
            continue;
        }
        let Some(lane) = routes.between(layout, message.from, message.to) else { continue };
        let mut display = view_model::message_display(&message.content);
        let label = view_model::message_label(view, message, &display);
        if label.is_false {
            display.glyph = Some(Glyph::Minus);
        }
        if details.heartbeats || !label.name.is_empty() {
            messages.push(InFlight { key: *key, message, lane, display, label });
        }
    }

    let tags = VoteTags::from_view(view);
    // The names of a broadcast's copies would overlap, so only the outermost copy has one.
    let mut cards = Vec::new();
    for in_flight in &messages {
        let tag = tags.conflict_tag(&in_flight.display);
        let is_named = is_outermost_copy(in_flight, &messages);
        cards.push(draw_card(in_flight, view, layout, details, tag, is_named));
    }
    cards
}

/// Whether `in_flight` travels furthest sideways among the copies of its broadcast.
fn is_outermost_copy(in_flight: &InFlight<'_>, messages: &[InFlight<'_>]) -> bool {
    let rank = |in_flight: &InFlight<'_>| ((in_flight.lane.to.x - in_flight.lane.from.x).abs() as u32, in_flight.key);
    let is_copy = |other: &&InFlight<'_>| {
        other.message.from == in_flight.message.from
            && other.message.held == in_flight.message.held
            && other.label.name == in_flight.label.name
            && other.display.vote_tag == in_flight.display.vote_tag
            && other.display.glyph == in_flight.display.glyph
    };
    messages.iter().filter(is_copy).all(|other| rank(other) <= rank(in_flight))
}

fn is_congested(view: &View) -> bool {
    !view.tabs.roster.tabs.is_empty() && view.messages.len() > MAX_CARDS_AMONG_TABS
}

fn draw_card(
    in_flight: &InFlight<'_>,
    view: &View,
    layout: &Layout,
    details: Details,
    tag: Option<(String, char)>,
    is_named: bool,
) -> Card {
    let InFlight { key, message, lane, display, label } = in_flight;
    let colour = if label.is_false { BAD } else { details.colour(view, display.term) };
    let node_scale = (layout.radius / 33.0).clamp(0.62, 1.0);
    let font_scale = (layout.space.font_size / 12.0).clamp(1.0, 1.35);
    let scale = node_scale * font_scale;
    let symbol_card = |kind: MessageKind, shape: Shape, arrow_opacity| {
        let size = (2.0 * SYMBOL_RADIUS * scale, 2.0 * SYMBOL_RADIUS * scale);
        Card {
            key: *key,
            shapes: vec![shape],
            size,
            label_bounds: None,
            lane: *lane,
            colour,
            arrow_opacity,
            symbol: Some(kind),
        }
    };
    if label.name.is_empty() {
        let dot = Shape::circle(Point::default(), 4.2 * scale, fill(BACKGROUND).stroke(colour, 1.9 * scale));
        let kind = if display.letter.is_empty() { display.kind } else { MessageKind::Heartbeat };
        return symbol_card(kind, dot.class("glyph"), message.held.then_some(ARROW_OPACITY));
    }

    let font_size = (layout.space.font_size * 0.9).max(10.0);
    let lane_length = lane.from.distance(lane.to);
    let is_all_to_all = matches!(
        display.kind,
        MessageKind::Prepare | MessageKind::Commit | MessageKind::Checkpoint | MessageKind::ViewChange
    );
    let max_nodes = if is_all_to_all { MAX_NODES_ALL_TO_ALL } else { MAX_RING_NODES };
    let is_crowded = view.nodes.len() > max_nodes || is_congested(view);
    let arrow_opacity = if is_crowded {
        Some(CROWDED_ARROW_OPACITY)
    } else if is_all_to_all {
        Some(ALL_TO_ALL_ARROW_OPACITY)
    } else {
        Some(ARROW_OPACITY)
    };

    let caption = |text: &str, (_, card_height): (f64, f64)| {
        let y = -card_height / 2.0 - font_size * 0.35;
        let caption_font = font(SOFT, font_size).halo();
        Shape::text(Point::new(0.0, y), caption_font.fit(text, font_size * MAX_TEXT_WIDTH * 1.5), caption_font)
            .class("message-name")
    };
    let style = CellStyle { term_word: details.terms.then(|| view.term_noun()), font_size };
    if display.snapshot.is_some() {
        let (block, size) = snapshot_card::draw(view, message, display, style);
        let mut shapes = vec![block];
        if is_named {
            shapes.push(caption(&label.name, size));
        }
        return Card {
            key: *key,
            label_bounds: bounding_box(&shapes),
            shapes,
            size,
            lane: *lane,
            colour,
            arrow_opacity,
            symbol: None,
        };
    }

    // The letter of a tag tells two conflicting proposals apart.
    let name = match &tag {
        Some((tag, _)) => format!("{} {tag}", label.name),
        None => label.name.clone(),
    };
    if label.values.is_empty() && !is_named && !is_crowded && !display.kind.is_response() {
        // The copies of conflicting votes keep their letter.
        let letter = tag.map(|(_, letter)| String::from(letter));
        let (shapes, size) = draw_pill(&letter.unwrap_or_default(), display, colour, font_size * 0.8);
        return Card { key: *key, shapes, size, label_bounds: None, lane: *lane, colour, arrow_opacity, symbol: None };
    }
    let (mut shapes, size) = if label.values.is_empty() {
        draw_pill(&name, display, colour, font_size)
    } else {
        draw_values(label, style, lane_length)
    };
    let is_between_nodes = matches!((message.from, message.to), (Endpoint::Node(_), Endpoint::Node(_)));
    if !label.values.is_empty() && is_named && is_between_nodes {
        shapes.push(caption(&name, size));
    }

    // A value is worth covering most of a short link.
    let max_width = if label.values.is_empty() { lane_length * 1.25 } else { lane_length * 2.5 };
    let (width, _) = size;
    if !is_crowded && width <= max_width {
        return Card {
            key: *key,
            label_bounds: bounding_box(&shapes),
            shapes,
            size,
            lane: *lane,
            colour,
            arrow_opacity,
            symbol: None,
        };
    }
    let mut card = symbol_card(display.kind, message::symbol(display, colour, Point::default(), scale), arrow_opacity);
    if let Some((tag, _)) = tag {
        card.shapes.push(message::tag(tag));
    }
    card
}

/// Draws a message's name in a pill, and returns the pill's size.
pub(super) fn draw_pill(
    name: &str,
    display: &MessageDisplay,
    colour: Colour,
    font_size: f64,
) -> (Vec<Shape>, (f64, f64)) {
    let fill_colour = if display.filled { colour } else { BACKGROUND };
    let text_colour = if display.filled { BACKGROUND } else { colour };
    let sign = match display.glyph {
        Some(Glyph::Plus) => "✓ ",
        Some(Glyph::Minus) => "✕ ",
        Some(Glyph::Question) | None => "",
    };
    let bold = font(text_colour, font_size).bold();
    let text = bold.fit(&format!("{sign}{name}"), font_size * MAX_TEXT_WIDTH);
    let width = bold.width(&text).max(font_size * 1.3) + font_size * 0.9;
    let height = font_size * 1.6;
    let backdrop = Shape::rect(
        Point::new(-width / 2.0, -height / 2.0),
        (width, height),
        height / 2.0,
        fill(fill_colour).stroke(colour, 1.6),
    );
    (vec![backdrop, Shape::text(Point::new(0.0, font_size * 0.35), text, bold)], (width, height))
}

/// Draws as many of a message's values as suit a link of this length, and returns their size.
fn draw_values(label: &MessageLabel, style: CellStyle, lane_length: f64) -> (Vec<Shape>, (f64, f64)) {
    let height = style.font_size * CELL_HEIGHT;
    let width_of =
        |value: &ShownValue| (style.width(value) + style.font_size * 0.3).min(style.font_size * MAX_TEXT_WIDTH);
    let draw_cell = |value: &ShownValue, left: f64| {
        style.draw_entry(value, EntryStage::Uncommitted, (Point::new(left, 0.0), (width_of(value), height)))
    };
    let mut cells = Vec::new();
    let mut width = 0.0;
    for value in &label.values {
        if !cells.is_empty() && width + width_of(value) > lane_length * 0.55 {
            break;
        }
        cells.push(draw_cell(value, width));
        width += width_of(value) + 2.0;
    }

    let hidden_count = label.more + label.values.len() - cells.len();
    if hidden_count > 0 {
        let overflow = ShownValue { client: None, label: format!("+{hidden_count}"), term: None, retries: 0 };
        cells.push(draw_cell(&overflow, width));
        width += width_of(&overflow) + 2.0;
    }
    (vec![Shape::placed(Point::new(1.0 - width / 2.0, -height / 2.0), 1.0, cells)], (width - 2.0, height))
}
