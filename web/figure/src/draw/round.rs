//! Draws a round as in the papers: a lane for each client and node, and an equal-width column for each phase.
//!
//! Every arrow spans its column, regardless of the message's latency. [`static_layer`] draws the whole round faintly,
//! and [`filled`] overlays the part up to the cursor. `tally` adds each node's vote counts. Shapes that reveal future
//! events have the class `ahead`, so that a lesson can hide them.

use quorumscope_core::record::{DropReason, Endpoint};
use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::chart::{Chart, PhaseColumn};
use quorumscope_lab::presentation::lanes::{Flight, FlightEnd};
use quorumscope_lab::presentation::step::Compared;
use quorumscope_lab::presentation::view_model::{Glyph, VoteTags};
use quorumscope_lab::view::View;

use super::lanes::{colour as term_colour, selectable};
use super::text_fit::{MARGIN, SMALL, first_fit, label, lines, shrunk};
use super::{names, tally, wording};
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

/// Draws the whole round, leaving `reserved` pixels free to the right of the title.
#[must_use]
pub fn draw(view: &View, chart: &Chart, size: Size, reserved: f64, time: Micros, pace: Pace) -> Vec<Shape> {
    let steps = RoundLayout::new(size, reserved, view, chart, time);
    let mut shapes = static_layer(chart, &steps, None);
    shapes.extend(filled(chart, &steps, time, pace));
    shapes.extend(state_layer(view, chart, &steps, None));
    shapes
}

/// Draws the parts that depend on `view`: the lane names and each node's vote tally.
#[must_use]
pub fn state_layer(view: &View, chart: &Chart, steps: &RoundLayout, selection: Option<Selection>) -> Vec<Shape> {
    let mut shapes = names::names(view, &steps.frame, selection.and_then(Selection::node));
    for (id, _) in view.nodes.iter().filter(|(_, node)| node.is_byzantine) {
        let Some(y) = steps.frame.y(Endpoint::Node(*id)) else { continue };
        let from = Point::new(steps.x(0), y);
        let to = Point::new(steps.x(steps.shown.len()), y);
        shapes.push(Shape::line(from, to, stroke(BAD, 1.8).dashed(7.0, 5.0)).on(Layer::Background).class("future"));
    }
    shapes.extend(tally::draw(view, chart, steps));
    shapes
}

/// Draws the columns, the lanes, and a faint arrow for every message.
#[must_use]
pub fn static_layer(chart: &Chart, steps: &RoundLayout, selection: Option<Selection>) -> Vec<Shape> {
    let subjects = VoteTags::from_messages(chart.flights().map(|flight| &flight.display));
    let mut background = Vec::new();
    let mut arrows = Vec::new();
    if chart.columns.is_empty() {
        let position = Point::new(MARGIN, steps.frame.head);
        background.push(label(position, wording::NO_ROUND, font(MUTED, 12.0).anchor(Anchor::Start)));
        background.extend(lanes(steps, (0, 1), None, &[]));
    }
    for (index, column) in steps.columns(chart) {
        background.push(heading(column, steps, index));
        let previous = index.checked_sub(1).and_then(|previous| chart.columns.get(steps.shown.start + previous));
        background.extend(lanes(steps, (index, index + 1), previous, &column.down));
        for flight in &column.flights {
            let Some(arrow) = Arrow::of(flight, steps, index, &subjects) else { continue };
            let (record, copy) = flight.key;
            let is_selected = selection == Some(Selection::Message(record, copy));
            let (colour, width, opacity) =
                if is_selected { (ACCENT, 4.0, 1.0) } else { (colour(column), 1.2, UNSENT_OPACITY) };
            let arrowhead = if arrow.lost { String::new() } else { arrow.end() };
            let shapes = vec![
                Shape::line(arrow.from, arrow.to, stroke(colour, width).opacity(opacity)).class("line"),
                Shape::path(arrowhead, tint(colour, opacity)),
            ];
            arrows.push(selectable(flight, (arrow.from, arrow.to), shapes, is_selected));
        }
    }
    vec![Shape::group(background).on(Layer::Background), Shape::group(arrows).class("ahead").on(Layer::Background)]
}

/// Emphasizes the messages whose votes a rule has counted.
#[must_use]
pub fn counted_votes(chart: &Chart, steps: &RoundLayout, compared: &Compared) -> Vec<Shape> {
    let subjects = VoteTags::from_messages(chart.flights().map(|flight| &flight.display));
    let mut shapes = Vec::new();
    for (index, column) in steps.columns(chart) {
        let is_phase = column.phase.replace('-', " ") == compared.phase.replace('-', " ");
        for flight in &column.flights {
            let is_to_node = flight.to == Endpoint::Node(compared.node);
            let is_from_voter = matches!(flight.from, Endpoint::Node(voter) if compared.voters.contains(&voter));
            let is_same_sequence = flight.display.vote_tag.as_ref().map(|tag| tag.number) == compared.sequence;
            let is_counted = is_phase && is_to_node && is_from_voter && is_same_sequence;
            if is_counted
                && let Some(arrow) = Arrow::of(flight, steps, index, &subjects)
                && !arrow.lost
            {
                let band = Shape::line(arrow.from, arrow.to, stroke(ACCENT, 10.0).opacity(0.3));
                shapes.push(band.class("tag").test("compared-vote"));
            }
        }
    }
    shapes
}

fn colour(column: &PhaseColumn) -> Colour {
    column.term.map_or(SOFT, term_colour)
}

fn is_rejection(flight: &Flight) -> bool {
    flight.display.glyph == Some(Glyph::Minus)
}

/// Draws a column's background, phase name and round name.
fn heading(column: &PhaseColumn, steps: &RoundLayout, index: usize) -> Shape {
    let colour = colour(column);
    let left = steps.x(index);
    let width = steps.width;
    let top = steps.top;
    let middle = left + width / 2.0;
    let (_, lanes_bottom) = steps.frame.ends;
    let bottom = lanes_bottom - 2.0;
    let is_rejected = !steps.is_ahead(index) && !column.flights.is_empty() && column.flights.iter().all(is_rejection);
    let name = if is_rejected { wording::REJECTED } else { column.phase };
    let mut shapes = vec![
        Shape::rect(Point::new(left + 1.0, top), (width - 2.0, bottom - top), 5.0, tint(colour, 0.07)),
        Shape::rect(Point::new(left + 1.0, top), (width - 2.0, 3.0), 1.5, fill(colour)),
    ];

    let name_position = Point::new(middle, top + 13.0);
    let regular = font(colour, steps.font_size);
    let name_font = if steps.bold { regular.bold() } else { regular };
    if steps.staggered {
        let font = shrunk(name, name_font, 2.0 * width - 6.0);
        let x = middle.min(steps.frame.size.width - font.width(name) / 2.0 - 1.0);
        shapes.push(label(Point::new(x, name_position.y + (index % 2) as f64 * 13.0), name, font));
    } else {
        // Columns are sized for the phase names, so the replacement text may need to shrink.
        let font = if is_rejected { shrunk(name, name_font, width - 2.0) } else { name_font };
        let max_lines = if column.round.is_empty() { 2 } else { 1 };
        shapes.extend(lines(name_position, name, font, width - 2.0, max_lines));
    }

    let round_font = font(SOFT, SMALL);
    let mut candidates = column.round_abbreviations.clone();
    candidates.insert(0, column.round.clone());
    let round = first_fit(candidates, round_font, width - 3.0);
    shapes.push(label(name_position.moved(0.0, 13.5), round, round_font));
    // The phases of a round are fixed, but the name of a later round would reveal the future.
    let reveals_future = !steps.begun || (steps.is_ahead(index) && !column.round.is_empty());
    Shape::group(shapes)
        .class_if(reveals_future, "ahead")
        .test("phase")
        .with("data-phase", column.phase)
        .title(&column.title)
}

/// Draws the lane segments between two column boundaries. A cross marks where a node goes down.
fn lanes(
    steps: &RoundLayout,
    (first, last): (usize, usize),
    previous: Option<&PhaseColumn>,
    down_nodes: &[NodeId],
) -> Vec<Shape> {
    let mut shapes = Vec::new();
    let is_ahead = steps.is_ahead(first);
    for lane in steps.frame.lanes() {
        let Some(y) = steps.frame.y(*lane) else { continue };
        let from = Point::new(steps.x(first), y);
        let to = Point::new(steps.x(last), y);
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
    lost: bool,
    rejects: bool,
    /// Whether the message refers to a conflicting batch other than the first.
    rival: bool,
}

impl Arrow {
    fn of(flight: &Flight, steps: &RoundLayout, index: usize, subjects: &VoteTags) -> Option<Self> {
        let from = Point::new(steps.x(index) + 1.0, steps.frame.y(flight.from)?);
        let to = Point::new(steps.x(index + 1) - 1.0, steps.frame.y(flight.to)?);
        // Stop arrows short of their shared endpoint, so that each arrowhead stays visible.
        let share_stopping_short = |pixels: f64| 1.0 - pixels / from.distance(to).max(2.0 * pixels);
        let share = match flight.end {
            FlightEnd::Lost(_, DropReason::ReceiverDown) => share_stopping_short(12.0),
            FlightEnd::Lost(..) => LOST_SHARE,
            FlightEnd::Arrived(_) | FlightEnd::InFlight(_) => share_stopping_short(4.0),
        };
        let rival = subjects.letter(&flight.display).is_some_and(|letter| letter != 'A');
        let lost = matches!(flight.end, FlightEnd::Lost(..));
        Some(Self { from, to: from.towards(to, share), lost, rejects: is_rejection(flight), rival })
    }

    /// The SVG path of the arrowhead. A rejection ends in a bar instead.
    fn end(&self) -> String {
        if !self.rejects {
            return glyph::tip(self.from, self.to);
        }
        let step = self.from.towards(self.to, 5.0 / self.from.distance(self.to).max(1.0));
        let x = step.x - self.from.x;
        let y = step.y - self.from.y;
        format!("M{}L{}", self.to.moved(-y, x), self.to.moved(y, -x))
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
        } else if arrow.rival {
            stroke(colour, width).dashed(6.0, 5.0)
        } else {
            stroke(colour, width)
        };
        self.add(line, &format!("M{}L{to}", arrow.from));

        if is_lost {
            self.add(stroke(BAD, 1.8), &glyph::cross(to, 3.5));
        } else if arrow.from.distance(to) > 7.0 {
            let outline_width = if arrow.rejects { 2.0 } else { 0.8 };
            self.add(fill(colour).stroke(colour, outline_width), &Arrow { to, ..*arrow }.end());
        }
    }

    fn into_shape(self) -> Shape {
        Shape::group(self.paths.into_iter().map(|(paint, path)| Shape::path(path, paint)).collect()).class("filled")
    }
}

/// Draws the number of messages below the column at `index`.
fn message_count(steps: &RoundLayout, index: usize, sent: usize, lost: usize) -> Shape {
    let font = font(if lost > 0 { BAD } else { MUTED }, SMALL);
    let text = if sent > 0 { first_fit(wording::sent(sent, lost), font, steps.width - 4.0) } else { String::new() };
    let (_, lanes_bottom) = steps.frame.ends;
    let position = Point::new(steps.x(index) + steps.width / 2.0, lanes_bottom + 7.0);
    label(position, text, font).class("count")
}

/// Draws the title, each message's progress at `time`, and the message count below each phase.
#[must_use]
pub fn filled(chart: &Chart, steps: &RoundLayout, time: Micros, pace: Pace) -> Vec<Shape> {
    let subjects = VoteTags::from_messages(chart.flights().map(|flight| &flight.display));
    let mut shapes = Vec::new();
    let mut travelling = Strokes::default();
    let mut has_rival = false;
    for (index, column) in steps.columns(chart) {
        let mut finished = Strokes::default();
        let mut sent_count = 0;
        let mut lost_count = 0;
        let width = if column.flights.len() > CROWDED_COLUMN { 0.9 } else { 1.6 };
        for flight in &column.flights {
            let Some(share) = progress(flight, time, pace) else { continue };
            let Some(arrow) = Arrow::of(flight, steps, index, &subjects) else { continue };
            let is_lost = arrow.lost && share >= 1.0;
            let strokes = if share < 1.0 { &mut travelling } else { &mut finished };
            strokes.add_arrow(&arrow, arrow.from.towards(arrow.to, share), is_lost, colour(column), width);
            sent_count += 1;
            if is_lost {
                lost_count += 1;
            }
            has_rival |= arrow.rival;
        }
        shapes.push(finished.into_shape());
        shapes.push(message_count(steps, index, sent_count, lost_count));
    }
    shapes.push(travelling.into_shape().on(Layer::Moving));
    if let Some(column) = chart.columns.get(steps.current) {
        let font = font(FOREGROUND, 12.0).bold().anchor(Anchor::Start);
        let name = column.short_title.as_str();
        let told = has_rival.then(|| format!("{name} ({})", wording::TWO_BATCHES));
        let mut forms = told.into_iter().chain([column.title.clone()]);
        let title = forms.find(|form| font.width(form) <= steps.title).unwrap_or_else(|| name.into());
        let font = shrunk(&title, font, steps.title);
        let title = font.fit(&title, steps.title);
        shapes.push(
            label(Point::new(MARGIN, steps.frame.head), title, font)
                .class_if(!steps.begun, "ahead")
                .test("round-title"),
        );
    }
    shapes
}
