//! How is a space-time diagram drawn? A lane for each client and node, an arrow for each message; time runs right.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::Time;
use quorumscope_lab::trace::lanes::{Flight, Round, Stretch};
use quorumscope_lab::view::Liveness;

use super::pen::{Layer, Motion, Pen, fill, font, stroke, tint};
use super::theme::{ACCENT, BACKGROUND, BAD, GOOD, INK, Ink, LINE, MUTED, SURFACE};
use super::{Moment, message};
use crate::scene::geometry::Point;
use crate::scene::lanes::{Frame, Line};
use crate::scene::layout::{Anchor, Size};
use crate::scene::{glyph, ruler};

/// Messages carry their symbols while each has so many square pixels.
const AREA_PER_SYMBOL: f64 = 1_800.0;

pub(super) fn draw(pen: &mut Pen, moment: &Moment<'_>, size: Size, cursor: bool) {
    let (lanes, frame) = (moment.lanes, Frame::compact(size, moment.view, moment.window));
    for (_, round) in frame.rows(&lanes.rounds).into_iter().filter(|(row, _)| *row == 0) {
        phases(pen, round, &frame);
    }
    axes(pen, &frame);
    for part in &lanes.stretches {
        stretch(pen, part, &frame);
    }
    let mut symbols = Vec::new();
    for flight in &lanes.flights {
        symbols.extend(arrow(pen, flight, &frame).map(|at| (at, &flight.face)));
    }
    if symbols.len() as f64 * AREA_PER_SYMBOL <= size.width * size.height {
        let mut taken: Vec<Point> = Vec::new();
        for (at, face) in symbols {
            if taken.iter().all(|other| other.distance(at) > 16.0) {
                pen.add(message::symbol(face, message::ink(face), at, 0.58));
                taken.push(at);
            }
        }
    }
    for (node, _, at) in &lanes.learned {
        let Some(y) = frame.y(Endpoint::Node(*node)) else { continue };
        let at = Point::new(x(&frame, Some(*at)), y);
        pen.circle(at, 5.0, fill(BACKGROUND).stroke(GOOD, 1.3));
        pen.path(&format!("M{at}m-2.4 0l1.8 2 3-4"), stroke(GOOD, 1.4));
    }
    if lanes.left_out > 0 {
        let note = format!("{} more messages are not drawn", lanes.left_out);
        pen.text(Point::new(size.width - 12.0, frame.ends.1), &note, font(BAD, 11.0).anchor(Anchor::End));
    }
    pen.rest(Layer::Ground);
    if cursor {
        let top = Point::new(0.0, frame.ends.0 - 14.0);
        pen.rect(top, (size.width, frame.ends.1 - top.y), 0.0, tint(BACKGROUND, 0.6));
        pen.line(top, Point::new(0.0, frame.ends.1), stroke(ACCENT, 1.4));
        pen.sprite(Layer::Moving, (moment.window.0 as u64, 0), Motion::At(Point::new(frame.x(moment.time), 0.0)));
    }
}

/// The pixel of a time, within the window. No time means the end.
fn x(frame: &Frame, time: Option<Time>) -> f64 {
    let (from, to) = frame.window();
    frame.x(time.map_or(to, |time| (time.0 as f64).max(from).min(to)))
}

fn axes(pen: &mut Pen, frame: &Frame) {
    let letters = ((frame.ends.1 - frame.ends.0) / frame.lanes().len() as f64).min(12.0);
    for lane in frame.lanes() {
        let y = frame.y(*lane).unwrap_or_default();
        pen.text(Point::new(10.0, y + 4.0), &lane.to_string(), font(INK, letters).bold().anchor(Anchor::Start));
        if let Endpoint::Client(_) = lane {
            let [from, to] = [Some(Time(0)), None].map(|time| Point::new(x(frame, time), y));
            pen.line(from, to, stroke(LINE, 1.2).dashed(2.0, 4.0));
        }
    }
    let ticks = frame.ticks();
    let step = if let [first, second, ..] = ticks[..] { second - first } else { 1_000.0 };
    for tick in ticks {
        let at = Point::new(frame.x(tick), frame.ends.1 - 3.0);
        let anchor = if at.x > frame.size.width - 28.0 { Anchor::End } else { Anchor::Middle };
        pen.line(at, at.moved(0.0, 4.0), stroke(MUTED, 1.0));
        pen.text(at.moved(0.0, 16.0), &ruler::label(tick, step), font(MUTED, 10.5).anchor(anchor));
    }
}

/// The phases of a round, as named columns behind the lanes.
fn phases(pen: &mut Pen, round: &Round, frame: &Frame) {
    let font = font(MUTED, 10.5);
    for phase in &round.phases {
        let corner = Point::new(x(frame, Some(phase.from)), frame.head);
        let width = x(frame, phase.to) - corner.x - 1.5;
        pen.rect(corner, (width, frame.ends.1 - frame.head - 5.0), 3.0, fill(SURFACE));
        pen.text(corner.moved(width / 2.0, 12.0), &font.fit(phase.name, width + 2.0), font);
    }
}

fn stretch(pen: &mut Pen, stretch: &Stretch, frame: &Frame) {
    let Some(y) = frame.y(Endpoint::Node(stretch.node)) else { return };
    let [from, to] = [Some(stretch.from), stretch.to].map(|time| Point::new(x(frame, time), y));
    let (state, ink) = (stretch.state, Ink::of(stretch.state.term));
    let paint = match state.liveness {
        Liveness::Up if state.lies => stroke(BAD, 1.6).dashed(6.0, 5.0),
        Liveness::Up if state.leads => stroke(ink, 3.0),
        Liveness::Up => stroke(LINE, 1.4),
        Liveness::Paused => stroke(LINE, 1.4).dashed(3.0, 5.0),
        Liveness::Down | Liveness::Crashed | Liveness::Broken => stroke(LINE, 1.4).dashed(0.5, 6.0),
    };
    pen.line(from, to, paint);
    if matches!(state.liveness, Liveness::Crashed | Liveness::Broken) {
        pen.path(&glyph::cross(from, 4.0), stroke(BAD, 2.2));
    } else if state.leads {
        pen.glyph(glyph::CROWN, from.moved(6.0, -7.0), 0.5, fill(ink));
    }
}

/// Draws the part of a message that lies in the window. Returns the place for its symbol, if it has one.
fn arrow(pen: &mut Pen, flight: &Flight, frame: &Frame) -> Option<Point> {
    let Line { from, to, lost, open } = frame.line(flight)?;
    let (left, right) = (x(frame, Some(Time(0))), x(frame, None));
    let at = |x: f64| from.towards(to, (x - from.x) / (to.x - from.x).max(0.01));
    let start = if from.x < left { at(left) } else { from };
    let end = if to.x > right { at(right) } else { to };
    let (ink, minor) = (flight.face.term.map_or(MUTED, Ink::of), flight.face.letter.is_empty());
    let paint = stroke(ink, if minor { 0.45 } else { 1.1 });
    pen.line(start, end, if lost { paint.dashed(3.0, 3.0) } else { paint });
    if lost {
        pen.path(&glyph::cross(end, 3.0), stroke(BAD, 1.5));
    } else if !open {
        pen.path(&glyph::tip(from, end), tint(ink, if minor { 0.45 } else { 1.0 }));
    }
    (!minor && !lost).then(|| start.towards(end, 0.45))
}
