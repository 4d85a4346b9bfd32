//! Draws a node.
//!
//! The name and term are inside the circle, where nothing can cover them. The outline shows the role, and the colour
//! shows the term. All shapes are relative to the node's centre.

use quorumscope_lab::trace::face::{self, Ring};
use quorumscope_lab::trace::members::Part;

use super::cluster::{Details, Pointed};
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::{Layout, RIM};
use crate::scene::ring::{Disk, NodeShape, VoteDot, status_name};
use crate::shape::ink::{ACCENT, BACKGROUND, BAD, FAINT, INK, MUTED, SOFT, SURFACE, TERMS, WARN};
use crate::shape::{Ink, Motion, Paint, Selection, Shape, fill, font, stroke, tint};

const CENTER: Point = Point::new(0.0, 0.0);

/// The corner of the node in which each icon is drawn.
const DISK: (f64, f64) = (1.0, 1.0);
const METER: (f64, f64) = (-1.0, 1.0);
const BADGE: (f64, f64) = (1.0, -1.0);
const SEAL: (f64, f64) = (-1.0, -1.0);

/// Draws a node and its label. The circle is the button, and its accessible name describes the node's state.
pub(super) fn node(shape: &NodeShape, words: &[Shape], layout: &Layout, details: Details, pointed: &Pointed) -> Shape {
    let (id, full) = (shape.id, layout.radius);
    let ring = if details.roles || shape.look.ring == Ring::Crossed { shape.look.ring } else { Ring::Plain };
    let ink = TERMS[if details.terms { shape.hue as usize } else { 1 }];
    let radius = if ring == Ring::Small { full * 0.84 } else { full };
    let (selected, chosen) = (pointed.selection.and_then(Selection::node) == Some(id), pointed.chosen.contains(&id));
    let halo = match (chosen, selected) {
        (true, _) => stroke(ACCENT, 2.5).dashed(5.0, 5.0),
        (false, true) => stroke(ACCENT, 1.8),
        (false, false) => Paint::default(),
    };
    let mut body = Shape::circle(CENTER, radius, outline(ring, shape.part, ink)).class("body");
    body = match details.controls {
        true => body.button(Selection::Node(id), shape.label(), selected),
        false => body.with("role", "img").with("aria-label", shape.label()),
    };
    if let Some((_, definition)) = &pointed.term {
        body = body.with("aria-describedby", definition);
    }
    let mut drawn = inside(shape, (ring, ink), radius, layout.space.letters, details, pointed);
    drawn.extend(signs(shape, ink, full, details));
    drawn.extend_from_slice(words);
    let ground = Shape::circle(CENTER, radius, fill(BACKGROUND));
    let halo = Shape::circle(CENTER, full + RIM - 1.0, halo).class("halo");
    let mut node = Shape::group(vec![ground, halo, body, Shape::group(drawn).silent()]).class("node");
    node = node.class_if(selected, "selected").class_if(chosen, "chosen").class_if(shape.lies, "liar");
    node = node.with("data-node", id.to_string()).with("data-role", shape.role.name());
    node = node.with("data-part", part_name(shape.part)).with("data-term", shape.term.0.to_string());
    node = node.with("data-status", status_name(shape.liveness));
    if let Some(threat) = &shape.threat {
        node = node.with("data-threat", threat.level);
    }
    node.test(format!("node-{id}")).key(id.to_string()).selects(Selection::Node(id)).moving(Motion::At(shape.place))
}

fn outline(ring: Ring, part: Part, ink: Ink) -> Paint {
    let plain = tint(ink, 0.14).stroke(ink, 2.0);
    let paint = match ring {
        Ring::Plain => plain,
        Ring::Dashed => plain.stroke(ink, 2.6).dashed(5.0, 7.0),
        Ring::Crowned => tint(ink, 0.23).stroke(ink, 4.2),
        Ring::Small => tint(ink, 0.0).stroke(ink, 1.6),
        Ring::Paused => plain.dashed(1.0, 5.0),
        Ring::Crossed => fill(SURFACE).stroke(FAINT, 1.6).dashed(2.0, 5.0),
    };
    if matches!(part, Part::Spare | Part::StandsBy | Part::Retired) { paint.dashed(0.5, 4.0) } else { paint }
}

/// Draws the inside of a node. From top to bottom: the role icon, the name and the term.
fn inside(
    shape: &NodeShape,
    (ring, ink): (Ring, Ink),
    radius: f64,
    letters: f64,
    details: Details,
    pointed: &Pointed,
) -> Vec<Shape> {
    let down = ring == Ring::Crossed;
    let name = font(if down { MUTED } else { INK }, (radius * 0.5).max(letters).min(radius * 0.85)).bold();
    let small = font(SOFT, (radius * 0.3).max(letters * 0.9));
    // An acceptor's label already shows its full ballot.
    let has_term = details.terms && !down && shape.notes.is_empty() && radius >= letters * 1.5;
    let baseline = if has_term || down { radius * 0.06 } else { name.size * 0.36 };
    let mut drawn = vec![Shape::text(Point::new(0.0, baseline), shape.id.to_string(), name).class("name").label()];
    if has_term {
        let number = shape.term.within_instance().0.to_string();
        let term = shape.when.rsplit(", ").next().filter(|term| small.width(term) <= radius * 1.56).unwrap_or(&number);
        let at = Point::new(0.0, baseline + name.size * 0.2 + small.size * 0.78 + radius * 0.03);
        let text = Shape::text(at, term, small).class("term");
        drawn.push(match &pointed.term {
            Some((word, _)) => text.with("data-word", word).with("data-drawn", ""),
            None => text,
        });
    }
    let top = Point::new(0.0, -radius * 0.6);
    drawn.extend(match ring {
        Ring::Crowned => Some(Shape::glyph(glyph::CROWN, top, radius / 46.0, fill(ink)).class("crown")),
        Ring::Crossed => {
            Some(Shape::path(glyph::cross(Point::new(0.0, radius * 0.5), radius * 0.22), stroke(BAD, 3.0)))
        }
        Ring::Paused => Some(Shape::glyph("M-4-5v9M4-5v9", top, radius / 38.0, stroke(INK, 3.0))),
        Ring::Small if shape.part == Part::Observer => {
            Some(Shape::glyph(glyph::EYE, top, radius / 32.0, stroke(ink, 1.5)))
        }
        Ring::Plain | Ring::Dashed | Ring::Small => None,
    });
    if ring == Ring::Dashed {
        drawn.extend(votes(&shape.votes, radius, ink));
    }
    drawn
}

/// Draws one dot per voter along the top of the node.
fn votes(votes: &[VoteDot], radius: f64, ink: Ink) -> impl Iterator<Item = Shape> {
    let step = (2.4 / votes.len() as f64).min(0.4);
    let (first, size) = (-core::f64::consts::FRAC_PI_2 - step * (votes.len() as f64 - 1.0) / 2.0, radius * step * 0.27);
    votes.iter().enumerate().map(move |(index, vote)| {
        let at = CENTER.polar(first + step * index as f64, radius * 0.72);
        match vote {
            VoteDot::Have => Shape::circle(at, size, fill(ink).stroke(ink, 1.2)).class("vote have"),
            VoteDot::Coming => Shape::circle(at, size, tint(ink, 0.4).stroke(ink, 1.2)).class("vote coming"),
            VoteDot::Open => Shape::circle(at, size, fill(BACKGROUND).stroke(ink, 1.2)).class("vote"),
            VoteDot::Refused => Shape::path(glyph::cross(at, size * 0.8), stroke(MUTED, 1.4)).class("vote refused"),
        }
    })
}

/// The position and scale of the icon in a corner of a node.
fn corner((x, y): (f64, f64), radius: f64) -> (Point, f64) {
    let offset = (radius + 6.0) * 0.71;
    (Point::new(x * offset, y * offset), (radius / 38.0).clamp(0.5, 1.0))
}

/// The position and scale of a node's disk icon.
pub(super) fn disk_place(radius: f64) -> (Point, f64) {
    corner(DISK, radius)
}

/// The circles that a node and its icons occupy, as centre and radius.
pub(super) fn discs(shape: &NodeShape, radius: f64) -> impl Iterator<Item = (Point, f64)> {
    let has_badge = shape.lies || badge(shape.part).is_some();
    let corners = [(DISK, true), (METER, shape.threat.is_some()), (BADGE, has_badge), (SEAL, shape.verdict.is_some())];
    let signs = corners.into_iter().filter(|(_, has)| *has).map(move |(which, _)| corner(which, radius));
    signs.map(|(at, scale)| (at, 13.0 * scale)).chain([(CENTER, radius + RIM)])
}

fn signs(shape: &NodeShape, ink: Ink, radius: f64, details: Details) -> Vec<Shape> {
    let sign = |which, shapes| {
        let (at, scale) = corner(which, radius);
        Shape::placed(at, scale, shapes)
    };
    let mut signs = Vec::new();
    if details.disks {
        signs.push(sign(DISK, disk(shape.disk)).class("disk").class_if(shape.disk == Disk::Writing, "writing"));
    }
    if let Some(threat) = &shape.threat {
        signs.push(sign(METER, meter(threat.step)).class("meter"));
    }
    // Byzantine protocols have no joining or leaving voters, so the mask can reuse the corner of the membership badge.
    if shape.lies {
        let rim = Shape::circle(CENTER, 13.0, fill(BACKGROUND).stroke(BAD, 1.6)).solid();
        let face = [Shape::path(glyph::MASK, fill(BAD)), Shape::path(glyph::MASK_EYES, stroke(BACKGROUND, 1.8))];
        signs.push(
            sign(BADGE, [rim].into_iter().chain(face).collect()).class("mask").test(format!("liar-{}", shape.id)),
        );
    } else if let Some(letter) = badge(shape.part) {
        let rim = Shape::circle(CENTER, 10.0, fill(BACKGROUND).stroke(ink, 1.6)).solid();
        signs.push(sign(BADGE, vec![rim, Shape::text(Point::new(0.0, 5.0), letter, font(INK, 15.0).bold().mono())]));
    }
    if let Some(verdict) = &shape.verdict {
        signs.push(sign(SEAL, seal()).class("seal").title(verdict).test(format!("convicted-{}", shape.id)));
    }
    signs
}

fn badge(part: Part) -> Option<&'static str> {
    match part {
        Part::Joining => Some("+"),
        Part::Leaving => Some("−"),
        Part::Edge => Some("E"),
        Part::Voter | Part::Learner | Part::Observer | Part::Spare | Part::StandsBy | Part::Retired => None,
    }
}

/// Draws the disk icon.
fn disk(disk: Disk) -> Vec<Shape> {
    let plain = fill(BACKGROUND).stroke(MUTED, 1.2);
    let (side, top) = match disk {
        Disk::Synced => (plain, plain),
        Disk::Writing => (fill(SOFT).stroke(SOFT, 1.2), fill(INK).stroke(SOFT, 1.2)),
        Disk::Down => (plain.dashed(1.0, 3.0), plain.dashed(1.0, 3.0)),
    };
    vec![Shape::path("M-9-3v6a9 3 0 0 0 18 0v-6", side), Shape::path("M-9-3a9 3 0 0 0 18 0a9 3 0 0 0-18 0", top)]
}

/// Draws a threat level as ascending bars around the origin, of which `step` are filled.
#[must_use]
pub fn meter(step: u8) -> Vec<Shape> {
    let ink = if step > face::STEPS / 2 { BAD } else { WARN };
    let bar = |place: u8| {
        let (x, height) = (f64::from(place) * 5.0 - 9.0, 4.0 + 3.0 * f64::from(place));
        let paint = if place < step { fill(ink).stroke(ink, 1.0) } else { fill(BACKGROUND).stroke(FAINT, 1.0) };
        Shape::rect(Point::new(x, 7.0 - height), (3.6, height), 0.0, paint).class_if(place < step, "full")
    };
    (0..face::STEPS).map(bar).collect()
}

/// Draws the § badge, centred on the origin, that marks a node proven to be Byzantine.
#[must_use]
pub fn seal() -> Vec<Shape> {
    let plate = Shape::rect(Point::new(-10.0, -10.0), (20.0, 20.0), 4.0, fill(INK).stroke(BACKGROUND, 2.0));
    vec![plate, Shape::text(Point::new(0.0, 5.0), "§", font(BACKGROUND, 16.0).bold().mono())]
}

fn part_name(part: Part) -> &'static str {
    match part {
        Part::Voter => "voter",
        Part::Joining => "joining",
        Part::Leaving => "leaving",
        Part::Learner => "learner",
        Part::Observer => "observer",
        Part::Edge => "edge",
        Part::Spare | Part::StandsBy => "spare",
        Part::Retired => "retired",
    }
}
