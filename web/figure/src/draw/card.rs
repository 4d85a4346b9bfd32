//! Draws a bundle of messages, as a label or as a dot.
//!
//! The label of a message that carries values shows those values under its name. Any other label is a pill with the name
//! and the request, filled for a request and hollow for a response. Several messages look like a stack, and have a count.

use quorumscope_view::View;
use quorumscope_view::view_model::{Glyph, MessageDisplay, MessageKind, MessageLabel, ShownValue};

use super::cell::{CELL_HEIGHT, CellStyle, EntryStage};
use super::cluster::Details;
use super::snapshot_card;
use crate::scene::bundle::{Bundle, MessageKey};
use crate::scene::geometry::{Lane, Point};
use crate::scene::layout::Layout;
use crate::shape::colour::{BACKGROUND, BAD, SOFT};
use crate::shape::{Bounds, Colour, Shape, bounding_box, fill, font};

/// The maximum width of a value or a name, in multiples of the font size.
const MAX_TEXT_WIDTH: f64 = 11.0;

/// The radius of a dot, and that of a routine message's dot, in multiples of the font size.
const DOT_RADIUS: f64 = 0.52;
const ROUTINE_DOT_RADIUS: f64 = 0.33;

/// The side of the square in which a click selects a dot, in multiples of the font size.
const DOT_TARGET_SIZE: f64 = 1.5;

/// How far the back of a stack sticks out to the right and below, in multiples of the font size.
const STACK_OFFSET: f64 = 0.3;

/// The width of the outline of a pill or a dot, in pixels.
const OUTLINE_WIDTH: f64 = 1.6;

/// A bundle's appearance, centred on the origin.
pub(super) struct Card {
    pub shapes: Vec<Shape>,
    /// The width and height, without the name above the values.
    pub size: (f64, f64),
    /// The box around all shapes.
    pub bounds: Bounds,
}

/// The contents of a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CardForm {
    /// The name, and any values or snapshot.
    Named,
    /// Only the values or the snapshot, for a further copy of a broadcast or if space is short.
    DataOnly,
}

/// Draws the cards of one picture.
#[derive(Clone, Copy)]
pub(super) struct CardPainter<'a> {
    pub view: &'a View,
    pub layout: &'a Layout,
    pub details: Details,
}

impl Card {
    fn new(shapes: Vec<Shape>, size: (f64, f64)) -> Self {
        Self { bounds: bounding_box(&shapes).unwrap_or_default(), shapes, size }
    }
}

impl CardPainter<'_> {
    /// The colour of the messages' term, or that of a failure if they are false.
    pub fn colour(self, bundle: &Bundle) -> Colour {
        if bundle.label.is_false { BAD } else { self.details.colour(self.view, bundle.display.term) }
    }

    /// Draws a bundle without a label.
    pub fn draw_dot(self, bundle: &Bundle) -> Card {
        let font_size = self.font_size();
        let colour = self.colour(bundle);
        let radius = font_size * if bundle.is_routine() { ROUTINE_DOT_RADIUS } else { DOT_RADIUS };
        let is_hollow = bundle.is_routine() || bundle.display.kind.is_response();
        let hollow = fill(BACKGROUND).stroke(colour, OUTLINE_WIDTH);

        let mut shapes = Vec::new();
        if bundle.keys.len() > 1 {
            let offset = font_size * STACK_OFFSET;
            shapes.push(Shape::circle(Point::new(offset, offset), radius, hollow));
        }
        shapes
            .push(Shape::circle(Point::default(), radius, if is_hollow { hollow } else { fill(colour) }).class("dot"));
        let side = self.dot_target_size();
        Card::new(shapes, (side, side))
    }

    /// Draws the label of a bundle on `lane`. If the user has `selected` one of its messages, the label describes that.
    pub fn draw_label(self, bundle: &Bundle, selected: Option<MessageKey>, form: CardForm, lane: &Lane) -> Card {
        let count = bundle.keys.len();
        if count == 1 {
            return self.draw_counted_label(bundle, "", form, lane);
        }
        if let Some(key) = selected
            && let Some(position) = bundle.position_of(key)
            && let Some(message) = self.view.messages.get(&key)
        {
            let single = Bundle::single(self.view, key, message);
            return self.draw_counted_label(&single, &format!(" ({} of {count})", position + 1), form, lane);
        }
        self.draw_counted_label(bundle, &format!(" ×{count}"), form, lane)
    }

    /// Draws a label whose name ends with `count_text`.
    fn draw_counted_label(self, bundle: &Bundle, count_text: &str, form: CardForm, lane: &Lane) -> Card {
        let Bundle { display, label, .. } = bundle;
        let font_size = self.font_size();
        let colour = self.colour(bundle);
        let style = CellStyle::new(self.details.terms.then(|| self.view.term_noun()), font_size, self.layout.space);

        // The table shows what each replica reports. Two values on a card would look like rivals.
        let is_in_table =
            display.kind == MessageKind::ViewChange && self.details.table.is_some_and(|parts| parts.votes);
        let (mut shapes, size) = if display.snapshot.is_some() {
            let (block, size) =
                snapshot_card::draw(self.view, (bundle.from, bundle.to), display, style, form == CardForm::DataOnly);
            (vec![block], size)
        } else if label.values.is_empty() || is_in_table {
            let suffix = match &label.request {
                Some(request) => format!(" {request}{count_text}"),
                None => count_text.into(),
            };
            draw_pill(&label.name, &suffix, display, colour, font_size)
        } else {
            draw_values(label, style, lane.from.distance(lane.to))
        };

        let (width, height) = size;
        if !count_text.is_empty() {
            let offset = font_size * STACK_OFFSET;
            let corner = Point::new(offset - width / 2.0, offset - height / 2.0);
            let corner_radius = if bundle.carries_data() { offset } else { height / 2.0 };
            shapes.insert(0, Shape::rect(corner, size, corner_radius, fill(BACKGROUND).stroke(colour, 1.0)));
        }

        // A client's request needs no name, because its sender shows what it is.
        let is_self_evident = display.kind == MessageKind::ClientRequest && count_text.is_empty();
        if bundle.carries_data() && form == CardForm::Named && !is_self_evident && !is_in_table {
            let name_font = font(SOFT, font_size).halo();
            let name = name_font.fit(&label.name, font_size * MAX_TEXT_WIDTH * 1.5) + count_text;
            let baseline = Point::new(0.0, -height / 2.0 - font_size * 0.35);
            shapes.push(Shape::text(baseline, name, name_font).class("message-name"));
        }
        Card::new(shapes, size)
    }

    /// The side of the square in which a click selects a dot, in pixels.
    pub fn dot_target_size(self) -> f64 {
        self.font_size() * DOT_TARGET_SIZE
    }

    fn font_size(self) -> f64 {
        self.layout.space.text_size(0.9).max(10.0)
    }
}

/// Draws a message's name in a pill, and returns the pill's size. A long name is cut short, but `suffix` is not.
pub(super) fn draw_pill(
    name: &str,
    suffix: &str,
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
    let text = bold.fit(&format!("{sign}{name}"), font_size * MAX_TEXT_WIDTH) + suffix;
    let width = bold.width(&text).max(font_size * 1.3) + font_size * 0.9;
    let height = font_size * 1.6;
    let backdrop = Shape::rect(
        Point::new(-width / 2.0, -height / 2.0),
        (width, height),
        height / 2.0,
        fill(fill_colour).stroke(colour, OUTLINE_WIDTH),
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
        let overflow = ShownValue { label: format!("+{hidden_count}"), ..ShownValue::default() };
        cells.push(draw_cell(&overflow, width));
        width += width_of(&overflow) + 2.0;
    }
    (vec![Shape::placed(Point::new(1.0 - width / 2.0, -height / 2.0), 1.0, cells)], (width - 2.0, height))
}
