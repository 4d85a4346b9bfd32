//! How is the cluster drawn? Partitions and links lie below the nodes, timers and messages above them.

use core::f64::consts::TAU;

use quorumscope_core::record::Endpoint;
use quorumscope_lab::trace::face::{self, MessageFace, Shape, Subjects};
use quorumscope_lab::view::View;

use super::pen::{Layer, Motion, Pen, fill, font, stroke, tint};
use super::theme::{BACKGROUND, BAD, INK, Ink, LINE, MUTED, SIDES, SURFACE};
use super::{Look, Moment, node};
use crate::scene::geometry::{Point, hull};
use crate::scene::layout::{Anchor, Layout, RING_LIMIT, Size};
use crate::scene::ring::{self, LaneState};
use crate::scene::{glyph, motion, table};

/// The height of the legend below the nodes, in pixels.
const LEGEND: f64 = 22.0;

/// More messages than these would only cover each other.
const MAX_MESSAGES: usize = 200;

pub(super) fn layout(view: &View, size: Size) -> Layout {
    let nodes: Vec<_> = view.nodes.keys().copied().collect();
    let clients: Vec<_> = view.clients.keys().copied().collect();
    Layout::compact(Size { height: size.height - LEGEND, ..size }, &nodes, &clients)
}

pub(super) fn draw(pen: &mut Pen, moment: &Moment<'_>, size: Size, look: &Look) {
    let layout = layout(moment.view, size);
    network(pen, moment.view, &layout);
    for (id, at) in layout.clients() {
        let half = layout.client_radius;
        pen.rect(at.moved(-half, -half), (half * 2.0, half * 2.0), 5.0, fill(SURFACE).stroke(LINE, 1.3));
        pen.text(at.moved(0.0, 4.0), &id.to_string(), font(MUTED, 11.5).bold());
    }
    pen.rest(Layer::Nodes);
    for shape in ring::nodes(moment.view, &layout) {
        node::draw(pen, &shape, &layout, look.selected == Some(shape.id));
    }
    timers(pen, moment, &layout);
    messages(pen, moment, &layout, look);
    legend(pen, moment.view, size);
    pen.text(Point::new(size.width - 10.0, 18.0), &moment.clock(), font(MUTED, 11.0).anchor(Anchor::End));
    pen.rest(Layer::Nodes);
}

fn network(pen: &mut Pen, view: &View, layout: &Layout) {
    let groups = ring::groups(view);
    let sides = [(SIDES[0], 2.0), (SIDES[1], 10.0), (MUTED, 24.0)];
    for (group, (ink, dash)) in groups.iter().zip(sides.into_iter().cycle()).filter(|_| groups.len() > 1) {
        let places: Vec<_> = group.iter().filter_map(|node| layout.node(*node)).collect();
        let outline = hull(&places, layout.radius + 10.0).unwrap_or_default();
        pen.path(&outline, tint(ink, 0.09).stroke(ink, 1.2).dashed(dash, 5.0));
    }
    // The links of a larger cluster would fill the ring.
    let links = if view.nodes.len() <= RING_LIMIT { ring::lanes(view, layout) } else { Vec::new() };
    for ring::LaneShape { lane, state, .. } in links {
        match state {
            LaneState::Open => pen.path(&lane.path(), stroke(LINE, 0.7)),
            LaneState::Idle => pen.path(&lane.path(), stroke(LINE, 0.7).dashed(2.0, 6.0)),
            LaneState::Apart => {}
            LaneState::Cut | LaneState::CutOneWay => {
                pen.path(&lane.path_until(0.46), stroke(BAD, 1.0).dashed(3.0, 4.0));
                let (at, heading) = (lane.at(0.47), lane.heading(0.47));
                pen.open(crate::shape::Shape::turned(at, heading, Vec::new()));
                pen.path(glyph::BLADE, stroke(BAD, 1.6));
                pen.close();
            }
        }
    }
    pen.rest(Layer::Ground);
}

/// Each timer is a circle with one long dash, so that a single number shortens it.
fn timers(pen: &mut Pen, moment: &Moment<'_>, layout: &Layout) {
    let radius = layout.radius + 5.5;
    let length = TAU * radius;
    for timer in motion::timers(moment.view, layout, moment.time) {
        let (Some(at), Some(node)) = (layout.node(timer.node), moment.view.nodes.get(&timer.node)) else { continue };
        pen.open(crate::shape::Shape::turned(at, -90.0, Vec::new()));
        pen.circle(Point::default(), radius, stroke(Ink::of(node.status.term), 2.4).dashed(length, length));
        pen.close();
        pen.sprite(Layer::Moving, (0, 0), Motion::DashOffset(length * (1.0 - timer.left)));
    }
}

fn messages(pen: &mut Pen, moment: &Moment<'_>, layout: &Layout, look: &Look) {
    let subjects = Subjects::at(moment.view);
    for moving in motion::messages(moment.view, layout, moment.time, look.pace).iter().take(MAX_MESSAGES) {
        let face = face::message(&moving.message.content);
        let ink = face.term.map_or(MUTED, Ink::of);
        let key = (moving.key.0.sequence, moving.key.1);
        // The arrow gives the direction in a still picture.
        let between_nodes = matches!((moving.message.from, moving.message.to), (Endpoint::Node(_), Endpoint::Node(_)));
        let way = stroke(ink, 1.0);
        pen.path(&moving.lane.path(), if between_nodes { way } else { way.dashed(2.0, 4.0) });
        pen.path(&glyph::tip(moving.lane.bend, moving.lane.to), fill(ink));
        pen.sprite(Layer::Ground, key, Motion::Opacity(if moment.view.nodes.len() > RING_LIMIT { 0.15 } else { 0.5 }));

        message(pen, &face, Point::default(), (layout.radius / 26.0).min(0.85));
        if moving.message.held {
            pen.circle(Point::default(), 15.0, stroke(MUTED, 1.4).dashed(2.0, 4.0));
        }
        let tag = subjects.tag(&face).unwrap_or_default();
        pen.text(Point::new(10.0, 14.0), &tag, font(INK, 10.0).anchor(Anchor::Start));
        pen.sprite(Layer::Moving, key, Motion::At(moving.at));
    }
    for loss in motion::losses(&moment.losses, layout, moment.time, moment.linger) {
        pen.path(&glyph::cross(loss.at, 5.0), stroke(BAD, 2.2));
        pen.sprite(Layer::Moving, (0, 0), Motion::Opacity(loss.strength.sqrt()));
    }
}

/// A message in the colour of its term.
pub(super) fn message(pen: &mut Pen, face: &MessageFace, at: Point, scale: f64) {
    let letter = face.sign.map_or(face.letter, |sign| sign.text());
    symbol(pen, (face.shape, letter, face.filled), face.term.map_or(MUTED, Ink::of), at, scale);
}

fn symbol(pen: &mut Pen, (shape, letter, filled): (Shape, &str, bool), ink: Ink, at: Point, scale: f64) {
    let (ground, text) = if filled { (ink, BACKGROUND) } else { (BACKGROUND, ink) };
    let paint = fill(ground).stroke(ink, 1.9);
    pen.open_at(at, scale);
    match shape {
        Shape::Square => pen.rect(Point::new(-10.5, -10.5), (21.0, 21.0), 4.0, paint),
        Shape::Pill => pen.rect(Point::new(-13.0, -8.5), (26.0, 17.0), 8.5, paint),
        Shape::Dot => pen.circle(Point::default(), 4.2, paint),
        Shape::Diamond => pen.path(glyph::DIAMOND, paint),
        Shape::Triangle => pen.path(glyph::TRIANGLE, paint),
        Shape::Block => pen.path(glyph::BLOCK, paint),
    }
    pen.text(Point::new(0.0, if shape == Shape::Triangle { 7.0 } else { 4.5 }), letter, font(text, 13.0).bold());
    pen.close();
}

/// Names a violation if there is one. Otherwise it names the newest terms and the messages in flight, as many as fit.
fn legend(pen: &mut Pen, view: &View, size: Size) {
    let mut at = Point::new(10.0, size.height - 9.0);
    if let Some(violation) = view.violations.first() {
        let font = font(BAD, 12.0).bold().anchor(Anchor::Start);
        pen.text(at, &font.fit(&format!("Violated: {}", violation.property), size.width - 20.0), font);
        return pen.rest(Layer::Nodes);
    }
    let plain = font(MUTED, 11.0).anchor(Anchor::Start);
    let mut place = |words: &str| {
        let here = at;
        at.x += plain.width(words) + 31.0;
        (at.x <= size.width + 8.0).then_some(here)
    };
    for term in table::legend_terms(view, (size.width / 200.0) as usize) {
        let words = face::term(view.runs(), view.epoch_of(term), term);
        let Some(at) = place(&words) else { break };
        pen.rect(at.moved(2.0, -8.5), (9.0, 9.0), 3.0, fill(Ink::of(term)));
        pen.text(at.moved(16.0, 0.0), &words, plain);
    }
    pen.rest(Layer::Nodes);
    for kind in face::legend(view) {
        let Some(at) = place(kind.words()) else { break };
        let (shape, letter, filled) = kind.look();
        let letter = if kind.is_answer() && !letter.is_empty() { "±" } else { letter };
        symbol(pen, (shape, letter, filled), MUTED, at.moved(6.0, -4.0), 0.58);
        pen.text(at.moved(18.0, 0.0), kind.words(), plain);
        pen.rest(Layer::Nodes);
    }
}
