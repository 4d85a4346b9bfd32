//! How is a node drawn? As on the page: its role is an outline, and its term a number and a colour.

use quorumscope_lab::trace::face::Ring;
use quorumscope_lab::trace::members::Part;

use super::pen::{Font, Layer, Pen, fill, font, stroke, tint};
use super::theme::{ACCENT, BACKGROUND, BAD, INK, Ink, MUTED, SURFACE};
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::{Anchor, Layout, RING_LIMIT};
use crate::scene::ring::{NodeShape, VoteDot};

/// From one line of a label to the next, in pixels.
const LEADING: f64 = 13.0;

pub(super) fn draw(pen: &mut Pen, shape: &NodeShape, layout: &Layout, selected: bool) {
    pen.open(crate::shape::Shape::group(Vec::new()).with("data-node", shape.id.to_string()));
    if selected {
        pen.circle(shape.place, layout.radius + 10.0, stroke(ACCENT, 2.0));
    }
    body(pen, shape, layout.radius);
    badges(pen, shape, layout.radius);
    label(pen, shape, layout);
    pen.close();
    pen.rest(Layer::Nodes);
}

fn body(pen: &mut Pen, shape: &NodeShape, full: f64) {
    let (at, ink, ring) = (shape.place, Ink::of(shape.term), shape.look.ring);
    let radius = if ring == Ring::Small { full * 0.74 } else { full };
    let plain = tint(ink, 0.13).stroke(ink, 1.8);
    let paint = match ring {
        Ring::Plain => plain,
        Ring::Dashed => plain.dashed(5.0, 5.0),
        Ring::Crowned => tint(ink, 0.22).stroke(ink, 3.6),
        Ring::Small => stroke(ink, 1.4),
        Ring::Paused => plain.dashed(1.0, 4.0),
        Ring::Crossed => fill(SURFACE).stroke(MUTED, 1.2).dashed(2.0, 4.0),
    };
    let outside = matches!(shape.part, Part::Spare | Part::StandsBy | Part::Retired);
    pen.circle(at, radius, fill(BACKGROUND));
    pen.circle(at, radius, if outside { paint.dashed(1.0, 4.0) } else { paint });
    let above = at.moved(0.0, -radius * 0.5);
    match ring {
        Ring::Crossed => return pen.path(&glyph::cross(at, radius * 0.38), stroke(BAD, 2.6)),
        Ring::Crowned => pen.glyph(glyph::CROWN, above, radius / 38.0, fill(ink)),
        Ring::Paused => pen.glyph("M-4 14v10M4 14v10", at, radius / 36.0, stroke(INK, 3.0)),
        Ring::Small if shape.part == Part::Observer => pen.glyph(glyph::EYE, above, full / 32.0, stroke(ink, 1.5)),
        Ring::Plain | Ring::Dashed | Ring::Small => {}
    }
    let term = shape.term.within_instance().0.to_string();
    pen.text(at.moved(0.0, shape.term_drop(full)), &term, font(INK, full * 0.66).bold());
    for (vote, at, size) in shape.vote_dots(full) {
        match vote {
            VoteDot::Have => pen.circle(at, size, fill(ink).stroke(ink, 1.0)),
            VoteDot::Coming => pen.circle(at, size, tint(ink, 0.35).stroke(ink, 1.0)),
            VoteDot::Open => pen.circle(at, size, fill(BACKGROUND).stroke(ink, 1.0)),
            VoteDot::Refused => pen.path(&glyph::cross(at, size * 0.8), stroke(MUTED, 1.2)),
        }
    }
}

fn badges(pen: &mut Pen, shape: &NodeShape, radius: f64) {
    let (offset, scale) = (radius * 0.8, radius / 32.0);
    if shape.lies {
        pen.open_at(shape.place.moved(offset, -offset), scale);
        pen.circle(Point::default(), 13.0, fill(BACKGROUND).stroke(BAD, 1.6));
        pen.path(glyph::MASK, fill(BAD));
        pen.path(glyph::MASK_EYES, stroke(BACKGROUND, 1.8));
        pen.close();
    }
    if shape.verdict.is_some() {
        pen.open_at(shape.place.moved(-offset, -offset), scale);
        pen.rect(Point::new(-11.0, -11.0), (22.0, 22.0), 4.0, fill(INK));
        pen.text(Point::new(0.0, 5.5), "§", font(BACKGROUND, 17.0).bold());
        pen.close();
    }
}

/// Draws name and role outside the ring: beside the node if there is room, otherwise above or below it.
fn label(pen: &mut Pen, shape: &NodeShape, layout: &Layout) {
    let (at, gap, name) = (shape.place, layout.radius + 15.0, shape.id.to_string());
    let count = layout.nodes().count();
    if count > if layout.has_margins() { RING_LIMIT } else { 6 } {
        let outside = at.towards(layout.center, -(gap + 3.0) / at.distance(layout.center));
        return pen.text(outside.moved(0.0, 4.0), &name, font(INK, layout.radius.min(12.0)).bold());
    }
    let bold = font(INK, 13.0).bold();
    let role = match shape.look.ring {
        ring if ring == Ring::Crossed || shape.lies || shape.differs.is_some() => font(BAD, 11.5),
        Ring::Crowned => font(INK, 11.5),
        _ => font(MUTED, 11.5),
    };
    let words = shape.differs.clone().unwrap_or_else(|| shape.standing());
    let (right, upper) = (at.x - layout.center.x, at.y <= layout.center.y + 1.0);
    if right.abs() < 1.0 {
        let words = role.fit(&words, layout.size.width - 150.0);
        let seam = at.moved((bold.width(&name) - role.width(&words) * 0.9) / 2.0, if upper { -gap } else { gap + 9.0 });
        pen.text(seam.moved(-2.5, 0.0), &name, bold.anchor(Anchor::End));
        return pen.text(seam.moved(2.5, 0.0), &words, role.anchor(Anchor::Start));
    }
    let (margin, beside) = (layout.size.width / 2.0 - right.abs(), gap + 6.0);
    let room = if layout.has_margins() { margin - beside } else { 2.0 * margin.min(right.abs()) };
    let lines = wrap(&words, role, room - 4.0, layout.has_margins() || upper);
    let height = LEADING * lines.len() as f64;
    let (mut at, anchor) = match layout.has_margins() {
        true if right > 0.0 => (at.moved(beside, 4.0 - height / 2.0), Anchor::Start),
        true => (at.moved(-beside, 4.0 - height / 2.0), Anchor::End),
        false if upper => (at.moved(0.0, -gap - height), Anchor::Middle),
        false => (at.moved(0.0, gap + 7.0), Anchor::Middle),
    };
    pen.text(at, &name, bold.anchor(anchor));
    for line in lines {
        at.y += LEADING;
        pen.text(at, &line, role.anchor(anchor));
    }
}

/// One line, or two if they are allowed and needed.
fn wrap(words: &str, font: Font, room: f64, two_lines: bool) -> Vec<String> {
    match words.split_once(", ").or_else(|| words.split_once(": ")) {
        Some((first, rest)) if two_lines && font.width(words) > room => {
            vec![font.fit(first, room), font.fit(rest, room)]
        }
        Some(_) | None => vec![font.fit(words, room)],
    }
}
