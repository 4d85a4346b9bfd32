//! Draws a node.
//!
//! The name, role and term are inside the circle, where nothing can cover them. The outline also shows the role, and
//! the colour the term. All shapes are relative to the node's centre.

use quorumscope_view::members::MemberStatus;
use quorumscope_view::view_model::{self, RingStyle};

use super::cluster::{Details, Highlights};
use super::slow_disk;
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::{Layout, MIN_RADIUS, RIM_WIDTH};
use crate::scene::ring::{NodeShape, status_name};
use crate::shape::colour::{ACCENT, BACKGROUND, BAD, FAINT, FOREGROUND, MUTED, SOFT, SURFACE, TERMS};
use crate::shape::{Colour, Font, Layer, Motion, Paint, Selection, Shape, fill, font, stroke, tint};

const CENTER: Point = Point::new(0.0, 0.0);

/// The corner of the node in which each icon is drawn.
const DISK_CORNER: (f64, f64) = (1.0, 1.0);
const METER_CORNER: (f64, f64) = (-1.0, 1.0);
const BADGE_CORNER: (f64, f64) = (1.0, -1.0);
const SEAL_CORNER: (f64, f64) = (-1.0, -1.0);

/// The radius of the space that an icon takes, before it is scaled.
pub(super) const ICON_RADIUS: f64 = 13.0;

/// The smallest node that has a line for its term, in multiples of that line's font size.
const MIN_TERM_RADIUS_EM: f64 = 1.6;

/// A timer with less than this share left is drawn thicker.
const EXPIRING_SHARE: f64 = 0.12;

/// Draws a node and its label. The circle is the button, and its accessible name describes the node's state.
pub(super) fn draw(
    shape: &NodeShape,
    label: &[Shape],
    layout: &Layout,
    details: Details,
    highlights: &Highlights,
) -> Shape {
    let id = shape.id;
    let full_radius = layout.radius;
    let ring = if details.roles || matches!(shape.role_display.ring, RingStyle::Crossed | RingStyle::Unknown) {
        shape.role_display.ring
    } else {
        RingStyle::Plain
    };
    let colour = TERMS[if details.terms { shape.hue as usize } else { 1 }];
    let radius =
        if ring == RingStyle::Small { (full_radius * 0.88).max(full_radius.min(MIN_RADIUS)) } else { full_radius };

    let is_selected = highlights.selection.and_then(Selection::node) == Some(id);
    let is_chosen = highlights.chosen.contains(&id);
    let is_in_violation = shape.conflict_label.is_some() && layout.banner.is_some();
    let halo_paint = if is_chosen {
        stroke(ACCENT, 2.5).dashed(5.0, 5.0)
    } else if is_selected {
        stroke(ACCENT, 1.8)
    } else if is_in_violation {
        stroke(BAD, 4.0)
    } else {
        Paint::default()
    };

    let mut body = Shape::circle(CENTER, radius, outline_paint(ring, shape.membership, colour)).class("body");
    body = if details.controls {
        body.button(Selection::Node(id), shape.label(), is_selected)
    } else {
        body.with("role", "img").with("aria-label", shape.label())
    };
    if let Some((_, definition)) = &highlights.term {
        body = body.with("aria-describedby", definition);
    }

    let mut contents = Vec::from_iter(shape.second_face_side.map(|side| draw_second_face(side, ring, radius)));
    contents.extend(draw_interior(shape, ring, colour, radius, layout, details, highlights));
    contents.extend(draw_icons(shape, colour, full_radius, details));
    contents.extend_from_slice(label);
    let background = Shape::circle(CENTER, radius, fill(BACKGROUND));
    let halo = Shape::circle(CENTER, full_radius + RIM_WIDTH - 1.0, halo_paint).class("halo");

    let mut node = Shape::group(vec![background, halo, body, Shape::group(contents).aria_hidden()]).class("node");
    node = node.class_if(!highlights.named.is_empty() && !highlights.named.contains(&id), "receded");
    node = node.class_if(is_selected, "selected").class_if(is_chosen, "chosen").class_if(shape.is_byzantine, "liar");
    node = node.with("data-node", id.to_string()).with("data-role", shape.role.name());
    node = node.with("data-part", membership_name(shape.membership)).with("data-term", shape.term.0.to_string());
    node = node.with("data-status", status_name(shape.liveness));
    if let Some(threat) = &shape.threat {
        node = node.with("data-threat", threat.level);
    }
    node.test(format!("node-{id}"))
        .key(id.to_string())
        .selects(Selection::Node(id))
        .with_motion(Motion::At(shape.position))
}

/// Draws the timer around the node at `center`, with the share `remaining`. It is a circle with one long dash, so
/// that the dash offset alone animates it.
pub(super) fn timer(center: Point, node_radius: f64, colour: Colour, remaining: f64) -> Shape {
    let radius = node_radius + 6.0;
    let circumference = core::f64::consts::TAU * radius;
    let is_about_to_expire = remaining < EXPIRING_SHARE;
    let paint = if is_about_to_expire { stroke(colour, 4.2) } else { stroke(colour, 2.8).opacity(0.75) };
    let circle = Shape::circle(CENTER, radius, paint.dashed(circumference, circumference + 8.0));
    let timer = Shape::rotated(center, -90.0, vec![circle]).class("timer");
    timer.with_motion(Motion::DashOffset(circumference * (1.0 - remaining))).on_layer(Layer::Background)
}

/// Paints the half of an equivocating node red that is on this `side`: -1 for left, and 1 for right.
fn draw_second_face(side: f64, ring: RingStyle, radius: f64) -> Shape {
    let top = Point::new(0.0, -radius);
    let bottom = Point::new(0.0, radius);
    let (start, end) = if side < 0.0 { (bottom, top) } else { (top, bottom) };
    let paint = if ring == RingStyle::Crowned { fill(BAD).stroke(BAD, 3.0) } else { tint(BAD, 0.16).stroke(BAD, 2.4) };
    let half = format!("M{start}A{} 0 0 1 {end}", Point::new(radius, radius));
    Shape::group(vec![Shape::path(half.clone(), fill(BACKGROUND)), Shape::path(half, paint)]).class("second-face")
}

fn outline_paint(ring: RingStyle, membership: MemberStatus, colour: Colour) -> Paint {
    let plain = tint(colour, 0.14).stroke(colour, 2.0);
    let paint = match ring {
        RingStyle::Plain => plain,
        RingStyle::Dashed => plain.stroke(colour, 2.6).dashed(5.0, 7.0),
        RingStyle::Crowned => fill(colour).stroke(colour, 3.0),
        RingStyle::Small => tint(colour, 0.0).stroke(colour, 1.6),
        RingStyle::Paused => plain.dashed(1.0, 5.0),
        RingStyle::Crossed | RingStyle::Unknown => fill(SURFACE).stroke(FAINT, 1.6).dashed(2.0, 5.0),
    };
    if matches!(membership, MemberStatus::Spare | MemberStatus::Standby | MemberStatus::Retired) {
        paint.dashed(0.5, 4.0)
    } else {
        paint
    }
}

/// Whether a node's role fits inside its circle. Otherwise it is a part of the label beside the node.
pub(super) fn has_role_inside(shape: &NodeShape, layout: &Layout, details: Details) -> bool {
    // Measure a long role too, so that the label does not move when a follower campaigns.
    let fits = |role: &str| small_font(layout).width(role) <= layout.radius * 1.74;
    details.roles && fits("candidate") && fits(&shape.status_label())
}

/// The font of the role and the term.
fn small_font(layout: &Layout) -> Font {
    let size = layout.space.text_size(0.9).max(layout.radius * 0.25).min(layout.radius * 0.6);
    font(SOFT, size.max(layout.space.min_font_size))
}

/// Draws the inside of a node. From top to bottom: the role icon, the name, the role and the term.
fn draw_interior(
    shape: &NodeShape,
    ring: RingStyle,
    colour: Colour,
    radius: f64,
    layout: &Layout,
    details: Details,
    highlights: &Highlights,
) -> Vec<Shape> {
    let font_size = layout.space.font_size;
    let is_down = ring == RingStyle::Crossed;
    let (name_colour, detail_colour) = match ring {
        RingStyle::Crowned => (BACKGROUND, BACKGROUND),
        RingStyle::Crossed | RingStyle::Unknown => (MUTED, SOFT),
        RingStyle::Plain | RingStyle::Dashed | RingStyle::Small | RingStyle::Paused => (FOREGROUND, SOFT),
    };
    let has_role = has_role_inside(shape, layout, details);
    let fits_term = radius >= MIN_TERM_RADIUS_EM * small_font(layout).size;
    let term_label = if details.terms && fits_term { shape.short_term_label.as_ref() } else { None };
    // In multiples of the radius: the size of the name, its baseline, and the height of the icon above the centre.
    let (name_scale, baseline, icon_height) = match (has_role, term_label.is_some()) {
        (true, true) => (0.42, -0.11, 0.7),
        (false, false) => (0.5, if radius < MIN_RADIUS { 0.36 } else { 0.2 }, 0.6),
        (true, false) | (false, true) => (0.5, 0.08, 0.62),
    };

    let detail_font = Font { colour: detail_colour, ..small_font(layout) };
    let large_font =
        font(name_colour, (radius * name_scale).max(font_size).min(radius * 0.66).max(layout.space.min_font_size))
            .bold();
    let (name, name_font) = match (&shape.name, &shape.abbreviation) {
        (Some(_), Some(abbreviation)) => (abbreviation.clone(), large_font),
        (Some(_), None) => (shape.id.to_string(), detail_font),
        (None, _) => (shape.id.to_string(), large_font),
    };
    let mut position = Point::new(0.0, radius * baseline);
    let mut shapes = vec![Shape::text(position, name, name_font).class("name").label()];
    position.y += name_font.size * 0.2 + detail_font.size * 0.78 + radius * 0.02;
    if has_role {
        let is_faulty = is_down || (shape.is_byzantine && ring != RingStyle::Crowned);
        let role_font = Font { colour: if is_faulty { BAD } else { detail_colour }, ..detail_font };
        shapes.push(Shape::text(position, shape.status_label(), role_font).class("role").label());
        position.y += detail_font.size * 1.05;
    }
    if let Some(label) = term_label {
        let available_width = 2.0 * (radius * radius - position.y * position.y).max(0.0).sqrt();
        let number = shape.term.within_instance().0.to_string();
        let term = if detail_font.width(label) <= available_width { label.as_str() } else { number.as_str() };
        let text = Shape::text(position, term, detail_font).class("term");
        shapes.push(match &highlights.term {
            Some((word, _)) => text.with("data-word", word).with("data-drawn", ""),
            None => text,
        });
    }

    let icon_position = Point::new(0.0, -radius * icon_height);
    if let Some(icon) = role_icon(ring, shape.membership, icon_position, radius, colour) {
        shapes.push(icon);
    }
    shapes
}

/// Draws the icon above a node's name, if its role has one.
fn role_icon(ring: RingStyle, membership: MemberStatus, position: Point, radius: f64, colour: Colour) -> Option<Shape> {
    match ring {
        RingStyle::Crowned => {
            Some(Shape::glyph(glyph::CROWN, position, radius / 52.0, fill(BACKGROUND)).class("crown"))
        }
        RingStyle::Crossed => {
            Some(Shape::path(glyph::cross(position, radius * 0.13), stroke(BAD, (radius * 0.07).max(2.4))))
        }
        RingStyle::Unknown => Some(Shape::glyph(glyph::QUESTION_MARK, position, radius / 44.0, stroke(MUTED, 2.2))),
        RingStyle::Paused => Some(Shape::glyph("M-4-5v9M4-5v9", position, radius / 44.0, stroke(FOREGROUND, 3.0))),
        RingStyle::Small if membership == MemberStatus::Observer => {
            Some(Shape::glyph(glyph::EYE, position, radius / 32.0, stroke(colour, 1.5)))
        }
        RingStyle::Plain | RingStyle::Dashed | RingStyle::Small => None,
    }
}

/// The position and scale of the icon in a corner of a node.
fn icon_placement((x, y): (f64, f64), radius: f64) -> (Point, f64) {
    let offset = (radius + 6.0) * 0.71;
    (Point::new(x * offset, y * offset), (radius / 38.0).clamp(0.5, 1.0))
}

/// The position and scale of a node's disk icon.
pub(super) fn disk_position(radius: f64) -> (Point, f64) {
    icon_placement(DISK_CORNER, radius)
}

/// The circles that a node and its icons occupy, as centre and radius.
pub(super) fn occupied_discs(shape: &NodeShape, radius: f64) -> impl Iterator<Item = (Point, f64)> {
    let has_badge = shape.is_byzantine || membership_badge(shape.membership).is_some();
    let corners = [
        (DISK_CORNER, true),
        (METER_CORNER, shape.threat.is_some() || shape.is_tab),
        (BADGE_CORNER, has_badge),
        (SEAL_CORNER, shape.conviction.is_some()),
    ];
    let icon_corners = corners
        .into_iter()
        .filter(|(_, is_shown)| *is_shown)
        .map(move |(direction, _)| icon_placement(direction, radius));
    icon_corners.map(|(center, scale)| (center, ICON_RADIUS * scale)).chain([(CENTER, radius + RIM_WIDTH)])
}

fn draw_icons(shape: &NodeShape, colour: Colour, radius: f64, details: Details) -> Vec<Shape> {
    let in_corner = |direction, shapes| {
        let (position, scale) = icon_placement(direction, radius);
        Shape::placed(position, scale, shapes)
    };
    let mut icon_shapes = Vec::new();
    if let Some(colour) = slow_disk::colour(shape.disk) {
        icon_shapes.push(in_corner(DISK_CORNER, slow_disk_icon(colour)).class("slow-disk"));
    } else if details.disks && shape.is_writing {
        icon_shapes.push(in_corner(DISK_CORNER, disk_icon(SOFT)).class("disk"));
    }
    if let Some(threat) = &shape.threat {
        icon_shapes.push(in_corner(METER_CORNER, meter(threat.step)).class("meter"));
    } else if shape.is_tab {
        icon_shapes.push(in_corner(METER_CORNER, browser_tab()).test(format!("tab-{}", shape.id)));
    }
    // Byzantine protocols have no joining or leaving voters, so the mask can reuse the corner of the membership badge.
    if shape.is_byzantine {
        let rim = Shape::circle(CENTER, 13.0, fill(BACKGROUND).stroke(BAD, 1.6)).solid();
        let mask = Shape::path(glyph::MASK, fill(BAD));
        let eyes = Shape::path(glyph::MASK_EYES, stroke(BACKGROUND, 1.8));
        icon_shapes
            .push(in_corner(BADGE_CORNER, vec![rim, mask, eyes]).class("mask").test(format!("liar-{}", shape.id)));
    } else if let Some(letter) = membership_badge(shape.membership) {
        let rim = Shape::circle(CENTER, 10.0, fill(BACKGROUND).stroke(colour, 1.6)).solid();
        let text = Shape::text(Point::new(0.0, 5.0), letter, font(FOREGROUND, 15.0).bold().mono());
        icon_shapes.push(in_corner(BADGE_CORNER, vec![rim, text]));
    }
    if let Some(conviction) = &shape.conviction {
        icon_shapes.push(
            in_corner(SEAL_CORNER, seal()).class("seal").title(conviction).test(format!("convicted-{}", shape.id)),
        );
    }
    icon_shapes
}

fn membership_badge(membership: MemberStatus) -> Option<&'static str> {
    match membership {
        MemberStatus::Joining => Some("+"),
        MemberStatus::Leaving => Some("−"),
        MemberStatus::Edge => Some("E"),
        MemberStatus::Voter
        | MemberStatus::Learner
        | MemberStatus::Observer
        | MemberStatus::Spare
        | MemberStatus::Standby
        | MemberStatus::Retired => None,
    }
}

/// Draws the icon of a disk write in progress.
fn disk_icon(colour: Colour) -> Vec<Shape> {
    let side = fill(colour).stroke(colour, 1.2);
    let top = fill(BACKGROUND).stroke(colour, 1.2);
    vec![Shape::path("M-9-3v6a9 3 0 0 0 18 0v-6", side), Shape::path("M-9-3a9 3 0 0 0 18 0a9 3 0 0 0-18 0", top)]
}

/// Draws the icon of a disk that is slow or hangs.
fn slow_disk_icon(colour: Colour) -> Vec<Shape> {
    let rim = Shape::circle(CENTER, ICON_RADIUS, fill(BACKGROUND).stroke(colour, 1.8));
    vec![rim, Shape::placed(CENTER, 0.9, disk_icon(colour))]
}

/// Draws the browser window, centred on the origin, that marks a node in a tab.
#[must_use]
pub fn browser_tab() -> Vec<Shape> {
    let window = Shape::rect(Point::new(-12.0, -9.0), (24.0, 18.0), 3.0, fill(BACKGROUND).stroke(FOREGROUND, 1.6));
    vec![window, Shape::path("M-12-3h24M-8-6h7", stroke(FOREGROUND, 1.6))]
}

/// Draws a threat level as ascending bars around the origin, of which `step` are filled.
#[must_use]
pub fn meter(step: u8) -> Vec<Shape> {
    let colour = if step > view_model::THREAT_STEPS / 2 { BAD } else { FOREGROUND };
    let bar = |index: u8| {
        let x = f64::from(index) * 5.0 - 9.0;
        let height = 4.0 + 3.0 * f64::from(index);
        let paint = if index < step { fill(colour).stroke(colour, 1.0) } else { fill(BACKGROUND).stroke(FAINT, 1.0) };
        Shape::rect(Point::new(x, 7.0 - height), (3.6, height), 0.0, paint).class_if(index < step, "full")
    };
    (0..view_model::THREAT_STEPS).map(bar).collect()
}

/// Draws the § badge, centred on the origin, that marks a node proven to be Byzantine.
#[must_use]
pub fn seal() -> Vec<Shape> {
    let backdrop = Shape::rect(Point::new(-10.0, -10.0), (20.0, 20.0), 4.0, fill(FOREGROUND).stroke(BACKGROUND, 2.0));
    vec![backdrop, Shape::text(Point::new(0.0, 5.0), "§", font(BACKGROUND, 16.0).bold().mono())]
}

fn membership_name(membership: MemberStatus) -> &'static str {
    match membership {
        MemberStatus::Voter => "voter",
        MemberStatus::Joining => "joining",
        MemberStatus::Leaving => "leaving",
        MemberStatus::Learner => "learner",
        MemberStatus::Observer => "observer",
        MemberStatus::Edge => "edge",
        MemberStatus::Spare | MemberStatus::Standby => "spare",
        MemberStatus::Retired => "retired",
    }
}
