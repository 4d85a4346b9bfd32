//! Draws a round as in the papers: a lane for each client and node, and an equal-width column for each phase.
//!
//! Every arrow spans its column, regardless of the message's latency. [`static_layer`] draws the whole round faintly,
//! and [`progress_layer`] overlays the part up to the cursor. `round_margin` adds each node's tally. Shapes that reveal
//! future events have the class `ahead`, so that a lesson can hide them.

use quorumscope_core::record::{DropReason, Endpoint};
use quorumscope_core::types::NodeId;
use quorumscope_view::View;
use quorumscope_view::chart::{Chart, PhaseColumn};
use quorumscope_view::lanes::{Flight, FlightEnd};
use quorumscope_view::step::Compared;
use quorumscope_view::view_model::{Glyph, VoteTags};

use super::lanes::{colour as term_colour, selectable_message};
use super::text_fit::{MARGIN, SMALL, first_fit, label, lines, shrink_to_fit};
use super::{names, round_margin, wording};
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::{Anchor, Size};
use crate::scene::motion::{Micros, Pace};
use crate::scene::steps::RoundLayout;
use crate::shape::colour::{ACCENT, BAD, FAINT, FOREGROUND, LINE, MUTED, SOFT};
use crate::shape::{Colour, Layer, Paint, Selection, Shape, fill, font, stroke, tint};

/// The opacity of a message that has not been sent yet.
const UNSENT_OPACITY: f64 = 0.2;
/// The share of its arrow after which a message that the network drops ends.
const LOST_SHARE: f64 = 0.58;
/// Above this number of messages, a column uses thinner arrows, so that they stay distinguishable.
const CROWDED_COLUMN: usize = 30;

/// Draws the whole round, leaving `reserved` pixels free to the right of the title. `weakened` means that quorums are one
/// vote too small.
#[must_use]
pub fn draw(
    view: &View,
    chart: &Chart,
    size: Size,
    reserved: f64,
    time: Micros,
    pace: Pace,
    weakened: bool,
) -> Vec<Shape> {
    let layout = RoundLayout::new(size, reserved, view, chart, time);
    let mut shapes = static_layer(chart, &layout, None);
    shapes.extend(progress_layer(chart, &layout, time, pace));
    shapes.extend(state_layer(view, chart, &layout, None, weakened, None));
    shapes
}

/// Draws the parts that depend on `view`: the lane names and each node's tally, in which the votes in
/// `compared` are marked.
#[must_use]
pub fn state_layer(
    view: &View,
    chart: &Chart,
    layout: &RoundLayout,
    selection: Option<Selection>,
    weakened: bool,
    compared: Option<&Compared>,
) -> Vec<Shape> {
    let mut shapes = names::draw(view, &layout.frame, selection.and_then(Selection::node));
    for (id, _) in view.nodes.iter().filter(|(_, node)| node.is_byzantine) {
        let Some(y) = layout.frame.y(Endpoint::Node(*id)) else { continue };
        let from = Point::new(layout.x(0), y);
        let to = Point::new(layout.x(layout.shown.len()), y);
        shapes
            .push(Shape::line(from, to, stroke(BAD, 1.8).dashed(7.0, 5.0)).on_layer(Layer::Background).class("future"));
    }
    shapes.extend(round_margin::draw(view, chart, layout, weakened, compared));
    shapes
}

/// Draws the columns, the lanes, and a faint arrow for every message.
#[must_use]
pub fn static_layer(chart: &Chart, layout: &RoundLayout, selection: Option<Selection>) -> Vec<Shape> {
    let vote_tags = VoteTags::from_messages(chart.flights().map(|flight| &flight.display));
    let mut background = Vec::new();
    let mut arrows = Vec::new();
    if chart.columns.is_empty() {
        let position = Point::new(MARGIN, layout.frame.header_top);
        background.push(label(position, wording::NO_ROUND, font(MUTED, 12.0).anchor(Anchor::Start)));
        background.extend(draw_lanes(layout, (0, 1), None, &[]));
    }
    for (index, column) in layout.columns(chart) {
        background.push(draw_heading(column, layout, index));
        let previous = index.checked_sub(1).and_then(|previous| chart.columns.get(layout.shown.start + previous));
        background.extend(draw_lanes(layout, (index, index + 1), previous, &column.down));
        for flight in &column.flights {
            let Some(arrow) = Arrow::new(flight, layout, index, &vote_tags) else { continue };
            let (record, copy) = flight.key;
            let is_selected = selection == Some(Selection::Message(record, copy));
            let (colour, width, opacity) =
                if is_selected { (ACCENT, 4.0, 1.0) } else { (column_colour(column), 1.2, UNSENT_OPACITY) };
            let arrowhead = if arrow.is_lost { String::new() } else { arrow.head_path() };
            let shapes = vec![
                Shape::line(arrow.from, arrow.to, stroke(colour, width).opacity(opacity)).class("line"),
                Shape::path(arrowhead, tint(colour, opacity)),
            ];
            arrows.push(selectable_message(flight, &layout.frame.names, (arrow.from, arrow.to), shapes, is_selected));
        }
    }
    vec![
        Shape::group(background).on_layer(Layer::Background),
        Shape::group(arrows).class("ahead").on_layer(Layer::Background),
    ]
}

fn column_colour(column: &PhaseColumn) -> Colour {
    column.term.map_or(SOFT, term_colour)
}

fn is_rejection(flight: &Flight) -> bool {
    flight.display.glyph == Some(Glyph::Minus)
}

/// Draws a column's background, phase name and round name.
fn draw_heading(column: &PhaseColumn, layout: &RoundLayout, index: usize) -> Shape {
    let colour = column_colour(column);
    let left = layout.x(index);
    let width = layout.width;
    let top = layout.top;
    let middle = left + width / 2.0;
    let lanes_bottom = layout.frame.bottom;
    let bottom = lanes_bottom - 2.0;
    let is_rejected = !layout.is_ahead(index) && !column.flights.is_empty() && column.flights.iter().all(is_rejection);
    let name = if is_rejected { wording::REJECTED } else { column.phase };
    let mut shapes = vec![
        Shape::rect(Point::new(left + 1.0, top), (width - 2.0, bottom - top), 5.0, tint(colour, 0.07)),
        Shape::rect(Point::new(left + 1.0, top), (width - 2.0, 3.0), 1.5, fill(colour)),
    ];

    let name_position = Point::new(middle, top + 13.0);
    let regular_font = font(colour, layout.font_size);
    let name_font = if layout.is_bold { regular_font.bold() } else { regular_font };
    if layout.is_staggered {
        let font = shrink_to_fit(name, name_font, 2.0 * width - 6.0);
        let x = middle.min(layout.frame.size.width - font.width(name) / 2.0 - 1.0);
        shapes.push(label(Point::new(x, name_position.y + (index % 2) as f64 * 13.0), name, font));
    } else {
        // Columns are sized for the phase names, so the replacement text may need to shrink.
        let font = if is_rejected { shrink_to_fit(name, name_font, width - 2.0) } else { name_font };
        let max_lines = if column.round.is_empty() { 2 } else { 1 };
        shapes.extend(lines(name_position, name, font, width - 2.0, max_lines));
    }

    let round_font = font(SOFT, SMALL);
    let mut candidates = column.round_abbreviations.clone();
    candidates.insert(0, column.round.clone());
    let round = first_fit(candidates, round_font, width - 3.0);
    shapes.push(label(name_position.moved(0.0, 13.5), round, round_font));
    // The phases of a round are fixed, but the name of a later round would reveal the future.
    let reveals_future = !layout.begun || (layout.is_ahead(index) && !column.round.is_empty());
    Shape::group(shapes)
        .class_if(reveals_future, "ahead")
        .test("phase")
        .with("data-phase", column.phase)
        .title(&column.title)
}

/// Draws the lane segments between two column boundaries. A cross marks where a node goes down.
fn draw_lanes(
    layout: &RoundLayout,
    (first, last): (usize, usize),
    previous: Option<&PhaseColumn>,
    down_nodes: &[NodeId],
) -> Vec<Shape> {
    let mut shapes = Vec::new();
    let is_ahead = layout.is_ahead(first);
    for lane in layout.frame.lanes() {
        let Some(y) = layout.frame.y(*lane) else { continue };
        let from = Point::new(layout.x(first), y);
        let to = Point::new(layout.x(last), y);
        let paint = match lane {
            Endpoint::Node(id) if down_nodes.contains(id) => {
                let was_up = previous.is_none_or(|previous| !previous.down.contains(id));
                if was_up {
                    let cross = Shape::path(glyph::cross(from.moved(9.0, 0.0), 5.5), stroke(BAD, 2.6));
                    shapes.push(cross.class_if(is_ahead, "ahead").test("down").with("data-of", id.to_string()));
                }
                stroke(FAINT, 1.4).dashed(0.5, 6.0)
            }
            Endpoint::Node(_) => stroke(FAINT, 1.4),
            Endpoint::Client(_) => stroke(LINE, 1.4).dashed(3.0, 4.0),
        };
        shapes.push(Shape::line(from, to, paint));
    }
    shapes
}

/// The arrow of a message within its column.
struct Arrow {
    from: Point,
    to: Point,
    is_lost: bool,
    is_rejection: bool,
    /// Whether the message refers to a conflicting batch other than the first.
    is_conflicting: bool,
}

impl Arrow {
    fn new(flight: &Flight, layout: &RoundLayout, index: usize, vote_tags: &VoteTags) -> Option<Self> {
        let from = Point::new(layout.x(index) + 1.0, layout.frame.y(flight.from)?);
        let to = Point::new(layout.x(index + 1) - 1.0, layout.frame.y(flight.to)?);
        // Stop arrows short of their shared endpoint, so that each arrowhead stays visible.
        let share_stopping_short = |pixels: f64| 1.0 - pixels / from.distance(to).max(2.0 * pixels);
        let share = match flight.end {
            FlightEnd::Lost(_, DropReason::ReceiverDown) => share_stopping_short(12.0),
            FlightEnd::Lost(..) => LOST_SHARE,
            FlightEnd::Arrived(_) | FlightEnd::InFlight(_) => share_stopping_short(4.0),
        };
        let is_conflicting = vote_tags.letter(&flight.display).is_some_and(|letter| letter != 'A');
        let is_lost = matches!(flight.end, FlightEnd::Lost(..));
        Some(Self { from, to: from.towards(to, share), is_lost, is_rejection: is_rejection(flight), is_conflicting })
    }

    /// The SVG path of the arrowhead. A rejection ends in a bar instead.
    fn head_path(&self) -> String {
        if !self.is_rejection {
            return glyph::arrowhead(self.from, self.to);
        }
        let step = self.from.towards(self.to, 5.0 / self.from.distance(self.to).max(1.0));
        let step_x = step.x - self.from.x;
        let step_y = step.y - self.from.y;
        format!("M{}L{}", self.to.moved(-step_y, step_x), self.to.moved(step_y, -step_x))
    }
}

/// The fraction of its flight that a message has completed, or `None` if it has not been sent yet.
fn progress(flight: &Flight, time: Micros, pace: Pace) -> Option<f64> {
    let departure = Micros::from(flight.departed);
    if time < departure {
        return None;
    }
    let end = match flight.end {
        FlightEnd::Arrived(at) | FlightEnd::Lost(at, _) | FlightEnd::InFlight(Some(at)) => Some(Micros::from(at)),
        FlightEnd::InFlight(None) => None,
    };
    match end {
        Some(end) if time >= end => Some(1.0),
        Some(end) if pace == Pace::Smooth => Some((time - departure) / (end - departure)),
        Some(_) | None => Some(0.5),
    }
}

/// Merges paths with the same paint, so that a frame has a few long paths instead of one per message.
#[derive(Default)]
struct Strokes {
    paths: Vec<(Paint, String)>,
}

impl Strokes {
    fn add(&mut self, paint: Paint, path: &str) {
        match self.paths.iter_mut().find(|(other, _)| *other == paint) {
            Some((_, paths)) => *paths += path,
            None => self.paths.push((paint, path.into())),
        }
    }

    /// Adds the part of `arrow` that ends at `to`, with a cross if the message is lost there, or else an arrowhead.
    fn add_arrow(&mut self, arrow: &Arrow, to: Point, is_lost: bool, colour: Colour, width: f64) {
        let line = if is_lost {
            stroke(colour, width).dashed(1.0, 4.5)
        } else if arrow.is_conflicting {
            stroke(colour, width).dashed(6.0, 5.0)
        } else {
            stroke(colour, width)
        };
        self.add(line, &format!("M{}L{to}", arrow.from));

        if is_lost {
            self.add(stroke(BAD, 1.8), &glyph::cross(to, 3.5));
        } else if arrow.from.distance(to) > 7.0 {
            let outline_width = if arrow.is_rejection { 2.0 } else { 0.8 };
            self.add(fill(colour).stroke(colour, outline_width), &Arrow { to, ..*arrow }.head_path());
        }
    }

    fn into_shape(self) -> Shape {
        Shape::group(self.paths.into_iter().map(|(paint, path)| Shape::path(path, paint)).collect()).class("filled")
    }
}

/// Draws the number of messages below the column at `index`.
fn message_count(layout: &RoundLayout, index: usize, sent: usize, lost: usize) -> Shape {
    let font = font(if lost > 0 { BAD } else { MUTED }, SMALL);
    let text =
        if sent > 0 { first_fit(wording::message_count(sent, lost), font, layout.width - 4.0) } else { String::new() };
    let lanes_bottom = layout.frame.bottom;
    let position = Point::new(layout.x(index) + layout.width / 2.0, lanes_bottom + 7.0);
    label(position, text, font).class("count")
}

/// Draws the title, each message's progress at `time`, and the message count below each phase.
#[must_use]
pub fn progress_layer(chart: &Chart, layout: &RoundLayout, time: Micros, pace: Pace) -> Vec<Shape> {
    let vote_tags = VoteTags::from_messages(chart.flights().map(|flight| &flight.display));
    let mut shapes = Vec::new();
    let mut travelling = Strokes::default();
    let mut has_conflict = false;
    for (index, column) in layout.columns(chart) {
        let mut finished = Strokes::default();
        let mut sent_count = 0;
        let mut lost_count = 0;
        let width = if column.flights.len() > CROWDED_COLUMN { 0.9 } else { 1.6 };
        for flight in &column.flights {
            let Some(share) = progress(flight, time, pace) else { continue };
            let Some(arrow) = Arrow::new(flight, layout, index, &vote_tags) else { continue };
            let is_lost = arrow.is_lost && share >= 1.0;
            let strokes = if share < 1.0 { &mut travelling } else { &mut finished };
            strokes.add_arrow(&arrow, arrow.from.towards(arrow.to, share), is_lost, column_colour(column), width);
            sent_count += 1;
            if is_lost {
                lost_count += 1;
            }
            has_conflict |= arrow.is_conflicting;
        }
        shapes.push(finished.into_shape());
        shapes.push(message_count(layout, index, sent_count, lost_count));
    }
    shapes.push(travelling.into_shape().on_layer(Layer::Moving));

    if let Some(column) = chart.columns.get(layout.current_column) {
        let font = font(FOREGROUND, 12.0).bold().anchor(Anchor::Start);
        let name = column.short_title.as_str();
        let title_with_legend = has_conflict.then(|| format!("{name} ({})", wording::TWO_BATCHES));
        let mut candidates = title_with_legend.into_iter().chain([column.title.clone()]);
        let fitting_title = candidates.find(|title| font.width(title) <= layout.title_width);
        let title = fitting_title.unwrap_or_else(|| name.into());
        let font = shrink_to_fit(&title, font, layout.title_width);
        let title = font.fit(&title, layout.title_width);
        shapes.push(
            label(Point::new(MARGIN, layout.frame.header_top), title, font)
                .class_if(!layout.begun, "ahead")
                .test("round-title"),
        );
    }
    shapes
}
