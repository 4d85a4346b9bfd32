//! Places node labels and the captions of partition sides.
//!
//! A label takes the first free position outside the ring. If there is none, it wraps, and then it shrinks. If it still
//! does not fit, its last lines are omitted; the node's outline and accessible name carry the same information.

use quorumscope_lab::presentation::state::state_of;
use quorumscope_lab::presentation::view_model::RingStyle;
use quorumscope_lab::view::View;

use super::cluster::Details;
use super::log_tail::LogTailRows;
use super::node;
use crate::scene::geometry::Point;
use crate::scene::layout::{Anchor, Layout, NARROW, PartitionSide, RIM, Space};
use crate::scene::occupancy::{Occupancy, PlacementRequest};
use crate::scene::ring::NodeShape;
use crate::scene::sides::QuorumCheck;
use crate::shape::colour::{BAD, FOREGROUND, GOOD, MUTED, SOFT};
use crate::shape::{Bounds, Font, Shape, font};

/// The line height, as a multiple of the font size.
const LEADING: f64 = 1.22;

/// The maximum number of state machine values shown next to a node.
const VALUES: usize = 2;

/// In a ring of more browser tabs, names and logs only fit radially outside their nodes.
const MAX_CENTRED_TABS: usize = 5;

#[derive(Clone)]
struct LabelLine {
    text: String,
    font: Font,
    class: &'static str,
}

/// A node's label, relative to the node's centre.
pub(super) struct NodeLabel {
    pub shapes: Vec<Shape>,
    /// The space that the label occupies in the picture.
    pub bounds: Option<Bounds>,
    /// Whether the role, the notes and the log have found space.
    pub is_complete: bool,
}

/// Lays out a node's label relative to the node's centre, and reserves its space in `floor`.
pub(super) fn of_node(
    view: &View,
    (shape, name): (&NodeShape, Option<&str>),
    layout: &Layout,
    (details, notes, logs): (Details, bool, Option<&LogTailRows>),
    floor: &mut Occupancy,
) -> NodeLabel {
    let mut lines = lines(view, shape, layout.space, details);
    lines.retain(|line| line.class != "role" || !node::has_role_inside(shape, layout, details));
    let named = |name: &str| LabelLine {
        text: name.into(),
        font: font(FOREGROUND, layout.space.font_size * 1.3).bold(),
        class: "role chosen",
    };
    lines.splice(..0, name.filter(|name| !name.is_empty()).map(named));
    lines.retain(|line| (notes && !details.entries) || line.class != "role note");
    let Some(at) = layout.goal(shape.id).filter(|_| !lines.is_empty() || logs.is_some()) else {
        return NodeLabel { shapes: Vec::new(), bounds: None, is_complete: true };
    };
    let (within, mut middle) = layout.home(shape.id);
    let mut outward = 0.0;
    if logs.is_some() && (view.tabs.roster.tabs.len() <= MAX_CENTRED_TABS || !layout.sides.is_empty()) {
        // Logs are easiest to compare if they are centred on their nodes: above the top node, and below the others.
        // The sides of a partition are narrow, so all their upper nodes count as top nodes.
        let is_central = (at.x - middle.x).abs() < layout.radius || !layout.sides.is_empty();
        let is_top = at.y < middle.y - layout.radius && is_central;
        // A log below a node at the side moves outwards, away from the link to the next node.
        if !is_top && at.y < middle.y + layout.radius && layout.sides.is_empty() {
            outward = (layout.radius * 1.1).copysign(at.x - middle.x);
        }
        middle = at.moved(outward, if is_top { 1.0 } else { -1.0 });
    }
    let forms = [(false, 1.0), (true, 1.0), (false, 0.9), (true, 0.9)].map(|(wrap, scale)| (false, wrap, scale));
    let inward = [(true, false, 1.0), (true, false, 0.9), (true, true, 0.9), (true, false, 0.78), (true, true, 0.78)];
    let tried = |count| forms.into_iter().chain(inward).map(move |form| (count, form));
    let log_size = |scale: f64| logs.map_or((0.0, 0.0), |logs| logs.size(layout.space.font_size * scale));
    let found =
        (usize::from(logs.is_none())..=lines.len()).rev().flat_map(tried).find_map(|(count, (inward, wrap, scale))| {
            let lines: Vec<LabelLine> = lines[..count].iter().flat_map(|line| line.set(wrap, scale)).collect();
            let width = lines.iter().map(|line| line.font.width(&line.text)).fold(log_size(scale).0, f64::max);
            let height = lines.iter().map(|line| line.font.size * LEADING).sum::<f64>() + log_size(scale).1;
            let request = PlacementRequest {
                at: at.moved(outward, 0.0),
                reach: layout.radius + RIM + 1.0,
                middle,
                within,
                inward,
            };
            Some((floor.beside(request, (width, height))?, lines, count, scale))
        });
    let Some((bounds, placed, count, scale)) = found else {
        return NodeLabel { shapes: Vec::new(), bounds: None, is_complete: false };
    };
    let is_complete = lines[count..].iter().all(|line| line.class == "role value");
    floor.boxes.push(bounds);
    let (x, anchor) = match (bounds.from.x > at.x, bounds.to.x < at.x) {
        (true, _) => (bounds.from.x, Anchor::Start),
        (_, true) => (bounds.to.x, Anchor::End),
        (false, false) => (bounds.center().x, Anchor::Middle),
    };
    let (mut y, mut named) = (bounds.from.y, false);
    let text = |LabelLine { text, font, class }| {
        y += font.size * LEADING;
        let at = Point::new(x - at.x, y - font.size * 0.33 - at.y);
        let text = Shape::text(at, text, Font { anchor, halo: layout.sides.is_empty(), ..font }).class(class).label();
        let is_first = class == "role differs" && !core::mem::replace(&mut named, true);
        if is_first { text.test(format!("differs-{}", shape.id)) } else { text }
    };
    let mut shapes: Vec<Shape> = placed.into_iter().map(text).collect();
    let (width, height) = log_size(scale);
    let corner = Point::new(bounds.center().x - width / 2.0 - at.x, bounds.to.y - height - at.y);
    shapes.extend(logs.map(|logs| logs.draw(shape.id, corner, layout.space.font_size * scale)));
    NodeLabel { shapes, bounds: Some(bounds), is_complete }
}

fn lines(view: &View, shape: &NodeShape, space: Space, details: Details) -> Vec<LabelLine> {
    let letters = space.font_size;
    let value_scale = if space.size.width < NARROW { 1.1 } else { 1.5 };
    let mut lines = Vec::new();
    let mut add = |text, font, class| lines.push(LabelLine { text, font, class });
    let down = shape.role_display.ring == RingStyle::Crossed;
    if details.roles || down {
        let role = match shape.role_display.ring {
            _ if down || shape.is_byzantine => font(BAD, letters),
            RingStyle::Crowned => font(FOREGROUND, letters).bold(),
            RingStyle::Plain | RingStyle::Dashed | RingStyle::Small | RingStyle::Paused | RingStyle::Crossed => {
                font(MUTED, letters)
            }
        };
        add(shape.status_label(), role, "role");
    }
    if let Some(differs) = shape.differs.as_ref().filter(|_| details.commits && !details.values) {
        add(differs.clone(), font(BAD, letters).bold(), "role differs");
    }
    for note in &shape.notes {
        add(note.clone(), font(if down { MUTED } else { FOREGROUND }, letters), "role note");
    }
    let state = details.values.then(|| state_of(view, shape.id, |_| None)).flatten();
    for (name, value) in state.iter().flat_map(|(_, rows)| rows).take(VALUES) {
        let font = font(FOREGROUND, letters * value_scale).bold();
        add(font.fit(&format!("{name} = {value}"), letters * 11.0), font, "role value");
    }
    lines
}

impl LabelLine {
    /// Scales this line. If `wrap` is true, splits a long line at a space near its middle, preferably after a comma.
    fn set(&self, wrap: bool, scale: f64) -> Vec<Self> {
        let (text, font) = (self.text.as_str(), Font { size: self.font.size * scale, ..self.font });
        let badness = |at: &usize| at.abs_diff(text.len() / 2) + if text[..*at].ends_with([',', ':']) { 0 } else { 5 };
        let seam = text.match_indices(' ').map(|(at, _)| at).min_by_key(badness).filter(|_| wrap && text.len() > 12);
        let parts = seam.map_or_else(|| vec![text], |at| vec![&text[..at], &text[at + 1..]]);
        parts.into_iter().map(|part| Self { text: part.into(), font, class: self.class }).collect()
    }
}

/// Draws the quorum caption at the top of a side's box, on one or two lines.
pub(super) fn of_side(side: &PartitionSide, verdict: &QuorumCheck, letters: f64) -> Shape {
    let QuorumCheck { count, label: words, has_quorum: enough } = verdict;
    let (max_width, top) = (side.bounds.to.x - side.bounds.from.x - 12.0, side.bounds.from.y + 3.0);
    let plain = font(if *enough { GOOD } else { SOFT }, letters * 1.08).bold();
    let lines = match side.inside.from.y - top > letters * 2.7 {
        true => vec![count.clone(), (*words).into()],
        false => vec![format!("{count}: {words}")],
    };
    let line = |(index, text): (usize, String)| {
        let font = Font { size: plain.size * (max_width / plain.width(&text)).clamp(0.0, 1.0), ..plain };
        Shape::text(Point::new(side.bounds.center().x, top + letters * 1.25 * (index + 1) as f64), text, font)
    };
    Shape::group(lines.into_iter().enumerate().map(line).collect()).label().test("quorum")
}
