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
const AHEAD: f64 = 0.2;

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
        let [from, to] = [0, steps.shown.len()].map(|index| Point::new(steps.x(index), y));
        shapes.push(Shape::line(from, to, stroke(BAD, 1.8).dashed(7.0, 5.0)).on(Layer::Background).class("future"));
    }
    shapes.extend(tally::draw(view, chart, steps));
    shapes
}

/// Draws the columns, the lanes, and a faint arrow for every message.
#[must_use]
pub fn static_layer(chart: &Chart, steps: &RoundLayout, selection: Option<Selection>) -> Vec<Shape> {
    let subjects = VoteTags::of(chart.flights().map(|flight| &flight.display));
    let (mut ground, mut arrows) = (Vec::new(), Vec::new());
    if chart.columns.is_empty() {
        let at = Point::new(MARGIN, steps.frame.head);
        ground.push(label(at, wording::NO_ROUND, font(MUTED, 12.0).anchor(Anchor::Start)));
        ground.extend(lanes(steps, (0, 1), None, &[]));
    }
    for (index, column) in steps.columns(chart) {
        ground.push(heading(column, steps, index));
        let before = index.checked_sub(1).and_then(|before| chart.columns.get(steps.shown.start + before));
        ground.extend(lanes(steps, (index, index + 1), before, &column.down));
        for flight in &column.flights {
            let Some(arrow) = Arrow::of(flight, steps, index, &subjects) else { continue };
            let chosen = selection == Some(Selection::Message(flight.key.0, flight.key.1));
            let (colour, width, opacity) = if chosen { (ACCENT, 4.0, 1.0) } else { (colour(column), 1.2, AHEAD) };
            let shapes = vec![
                Shape::line(arrow.from, arrow.to, stroke(colour, width).opacity(opacity)).class("line"),
                Shape::path(if arrow.lost { String::new() } else { arrow.end() }, tint(colour, opacity)),
            ];
            arrows.push(selectable(flight, (arrow.from, arrow.to), shapes, chosen));
        }
    }
    vec![Shape::group(ground).on(Layer::Background), Shape::group(arrows).class("ahead").on(Layer::Background)]
}

/// Emphasizes the messages whose votes a rule has counted.
#[must_use]
pub fn counted_votes(chart: &Chart, steps: &RoundLayout, compared: &Compared) -> Vec<Shape> {
    let subjects = VoteTags::of(chart.flights().map(|flight| &flight.display));
    let mut shapes = Vec::new();
    for (index, column) in steps.columns(chart) {
        let is_phase = column.phase.replace('-', " ") == compared.phase.replace('-', " ");
        for flight in &column.flights {
            if is_phase
                && flight.to == Endpoint::Node(compared.node)
                && matches!(flight.from, Endpoint::Node(voter) if compared.voters.contains(&voter))
                && flight.display.vote_tag.as_ref().map(|tag| tag.number) == compared.sequence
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

fn rejects(flight: &Flight) -> bool {
    flight.display.glyph == Some(Glyph::Minus)
}

/// Draws a column's background, phase name and round name.
fn heading(column: &PhaseColumn, steps: &RoundLayout, index: usize) -> Shape {
    let (colour, left, width) = (colour(column), steps.x(index), steps.width);
    let (top, middle, bottom) = (steps.top, left + width / 2.0, steps.frame.ends.1 - 2.0);
    let rejected = !steps.is_ahead(index) && !column.flights.is_empty() && column.flights.iter().all(rejects);
    let name = if rejected { wording::REJECTED } else { column.phase };
    let mut shapes = vec![
        Shape::rect(Point::new(left + 1.0, top), (width - 2.0, bottom - top), 5.0, tint(colour, 0.07)),
        Shape::rect(Point::new(left + 1.0, top), (width - 2.0, 3.0), 1.5, fill(colour)),
    ];
    let (at, font) = (Point::new(middle, top + 13.0), font(colour, steps.font_size));
    let font = if steps.bold { font.bold() } else { font };
    if steps.staggered {
        let font = shrunk(name, font, 2.0 * width - 6.0);
        let x = middle.min(steps.frame.size.width - font.width(name) / 2.0 - 1.0);
        shapes.push(label(Point::new(x, at.y + (index % 2) as f64 * 13.0), name, font));
    } else {
        // Columns are sized for the phase names, so the replacement text may need to shrink.
        let font = if rejected { shrunk(name, font, width - 2.0) } else { font };
        shapes.extend(lines(at, name, font, width - 2.0, if column.round.is_empty() { 2 } else { 1 }));
    }
    let below = crate::shape::font(SOFT, SMALL);
    let forms = [Some(&*column.round), column.round.split(',').next(), column.round.rsplit(' ').next()];
    let round = first_fit(forms.into_iter().flatten().map(Into::into), below, width - 3.0);
    shapes.push(label(at.moved(0.0, 13.5), round, below));
    // The phases of a round are fixed, but the name of a later round would reveal the future.
    let is_news = !steps.begun || steps.is_ahead(index) && !column.round.is_empty();
    Shape::group(shapes).class_if(is_news, "ahead").test("phase").with("data-phase", column.phase).title(&column.title)
}

/// Draws the lane segments between two column boundaries. A cross marks where a node goes down.
fn lanes(steps: &RoundLayout, (from, to): (usize, usize), before: Option<&PhaseColumn>, down: &[NodeId]) -> Vec<Shape> {
    let (mut shapes, is_ahead) = (Vec::new(), steps.is_ahead(from));
    for lane in steps.frame.lanes() {
        let Some(y) = steps.frame.y(*lane) else { continue };
        let [from, to] = [from, to].map(|index| Point::new(steps.x(index), y));
        let paint = match lane {
            Endpoint::Node(id) if down.contains(id) => {
                if before.is_none_or(|before| !before.down.contains(id)) {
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
        let short = |pixels: f64| 1.0 - pixels / from.distance(to).max(2.0 * pixels);
        let share = match flight.end {
            FlightEnd::Lost(_, DropReason::ReceiverDown) => short(12.0),
            FlightEnd::Lost(..) => 0.58,
            FlightEnd::Arrived(_) | FlightEnd::InFlight(_) => short(4.0),
        };
        let rival = subjects.letter(&flight.display).is_some_and(|letter| letter != 'A');
        let lost = matches!(flight.end, FlightEnd::Lost(..));
        Some(Self { from, to: from.towards(to, share), lost, rejects: rejects(flight), rival })
    }

    /// The SVG path of the arrowhead. A rejection ends in a bar instead.
    fn end(&self) -> String {
        if !self.rejects {
            return glyph::tip(self.from, self.to);
        }
        let step = self.from.towards(self.to, 5.0 / self.from.distance(self.to).max(1.0));
        let (x, y) = (step.x - self.from.x, step.y - self.from.y);
        format!("M{}L{}", self.to.moved(-y, x), self.to.moved(y, -x))
    }
}

/// The fraction of its flight that a message has completed, or `None` if it has not been sent yet.
fn progress(flight: &Flight, time: Micros, pace: Pace) -> Option<f64> {
    let left = Micros::from(flight.departed);
    let over = match flight.end {
        FlightEnd::Arrived(at) | FlightEnd::Lost(at, _) | FlightEnd::InFlight(Some(at)) => Some(Micros::from(at)),
        FlightEnd::InFlight(None) => None,
    };
    (time >= left).then(|| match over {
        Some(over) if time >= over => 1.0,
        Some(over) if pace == Pace::Smooth => (time - left) / (over - left),
        Some(_) | None => 0.5,
    })
}

/// Merges paths with the same paint, so that a frame has a few long paths instead of one per message.
#[derive(Default)]
struct Strokes(Vec<(Paint, String)>);

impl Strokes {
    fn add(&mut self, paint: Paint, path: &str) {
        match self.0.iter_mut().find(|(other, _)| *other == paint) {
            Some((_, paths)) => *paths += path,
            None => self.0.push((paint, path.into())),
        }
    }

    fn shape(self) -> Shape {
        Shape::group(self.0.into_iter().map(|(paint, path)| Shape::path(path, paint)).collect()).class("filled")
    }
}

/// Draws the title, each message's progress at `time`, and the message count below each phase.
#[must_use]
pub fn filled(chart: &Chart, steps: &RoundLayout, time: Micros, pace: Pace) -> Vec<Shape> {
    let subjects = VoteTags::of(chart.flights().map(|flight| &flight.display));
    let (mut shapes, mut travelling, mut has_rival) = (Vec::new(), Strokes::default(), false);
    for (index, column) in steps.columns(chart) {
        let (mut over, mut sent, mut lost) = (Strokes::default(), 0, 0);
        // Use thinner arrows in a crowded column, so that they stay distinguishable.
        let width = if column.flights.len() > 30 { 0.9 } else { 1.6 };
        for flight in &column.flights {
            let (Some(share), Some(arrow)) = (progress(flight, time, pace), Arrow::of(flight, steps, index, &subjects))
            else {
                continue;
            };
            let (colour, to) = (colour(column), arrow.from.towards(arrow.to, share));
            let is_lost = arrow.lost && share >= 1.0;
            let line = match (is_lost, arrow.rival) {
                (true, _) => stroke(colour, width).dashed(1.0, 4.5),
                (false, true) => stroke(colour, width).dashed(6.0, 5.0),
                (false, false) => stroke(colour, width),
            };
            let strokes = if share < 1.0 { &mut travelling } else { &mut over };
            strokes.add(line, &format!("M{}L{to}", arrow.from));
            if is_lost {
                strokes.add(stroke(BAD, 1.8), &glyph::cross(to, 3.5));
            } else if arrow.from.distance(to) > 7.0 {
                strokes.add(
                    fill(colour).stroke(colour, if arrow.rejects { 2.0 } else { 0.8 }),
                    &Arrow { to, ..arrow }.end(),
                );
            }
            (sent, lost, has_rival) = (sent + 1, lost + usize::from(is_lost), has_rival || arrow.rival);
        }
        let font = font(if lost > 0 { BAD } else { MUTED }, SMALL);
        let count = first_fit(wording::sent(sent, lost).into_iter().filter(|_| sent > 0), font, steps.width - 4.0);
        let at = Point::new(steps.x(index) + steps.width / 2.0, steps.frame.ends.1 + 7.0);
        shapes.extend([over.shape(), label(at, count, font).class("count")]);
    }
    shapes.push(travelling.shape().on(Layer::Moving));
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
