//! Places node labels and the captions of partition sides.
//!
//! A label takes the first free position outside the ring. If there is none, it wraps, and then it shrinks. If it still
//! does not fit, its last lines are omitted; the node's outline and accessible name carry the same information.
//!
//! The layout has reserved the space of a name that an author has chosen. The label continues that name if it can.

use quorumscope_view::View;
use quorumscope_view::machine_state::replay_node_state;
use quorumscope_view::view_model::RingStyle;

use super::cluster::Details;
use super::text_fit::first_fit;
use super::wording;
use super::{names, node};
use crate::scene::geometry::Point;
use crate::scene::layout::{Anchor, Layout, PartitionSide, PlacedName, RIM_WIDTH, Space};
use crate::scene::occupancy::{Occupancy, PlacementRequest};
use crate::scene::ring::NodeShape;
use crate::scene::sides::QuorumCheck;
use crate::shape::colour::{BAD, FOREGROUND, GOOD, MUTED, SOFT};
use crate::shape::{Bounds, Font, Shape, font};

/// The line height, as a multiple of the font size.
const LINE_HEIGHT: f64 = 1.22;

/// The smallest share of its size to which a label shrinks.
const MIN_SCALE: f64 = 0.78;

/// The maximum number of state machine values shown next to a node.
const MAX_VALUES: usize = 2;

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
    /// Whether the role and the notes have found space.
    pub is_complete: bool,
}

/// The optional parts of a node's label.
#[derive(Clone, Copy)]
pub(super) struct LabelContent {
    pub details: Details,
    pub has_notes: bool,
}

/// One way to lay out a label.
#[derive(Clone, Copy)]
struct LabelForm {
    /// Whether the label may face the middle of the ring.
    may_face_inward: bool,
    /// Whether long lines are split.
    wrap: bool,
    scale: f64,
}

/// Where a label is tried.
#[derive(Clone, Copy)]
enum Placement {
    /// In the space that the layout has reserved, if the node has a name or a zone.
    InCell,
    /// On any free side of the node.
    Beside,
}

/// The forms of a label, in order of preference.
const FORMS: [LabelForm; 9] = [
    LabelForm { may_face_inward: false, wrap: false, scale: 1.0 },
    LabelForm { may_face_inward: false, wrap: true, scale: 1.0 },
    LabelForm { may_face_inward: false, wrap: false, scale: 0.9 },
    LabelForm { may_face_inward: false, wrap: true, scale: 0.9 },
    LabelForm { may_face_inward: true, wrap: false, scale: 1.0 },
    LabelForm { may_face_inward: true, wrap: false, scale: 0.9 },
    LabelForm { may_face_inward: true, wrap: true, scale: 0.9 },
    LabelForm { may_face_inward: true, wrap: false, scale: MIN_SCALE },
    LabelForm { may_face_inward: true, wrap: true, scale: MIN_SCALE },
];

/// Lays out a node's label relative to the node's centre, and reserves its space in `occupancy`.
pub(super) fn place_node_label(
    view: &View,
    shape: &NodeShape,
    layout: &Layout,
    content: LabelContent,
    occupancy: &mut Occupancy,
) -> NodeLabel {
    let lines = shown_lines(view, shape, layout, content);
    let center = match layout.final_position(shape.id) {
        Some(center) if !lines.is_empty() => center,
        Some(_) | None => return NodeLabel { shapes: Vec::new(), bounds: None, is_complete: true },
    };
    let (region, ring_center) = layout.group_region(shape.id);
    let distance = layout.radius + RIM_WIDTH + 1.0;
    let request = PlacementRequest { center, distance, ring_center, region, may_face_inward: false };

    let name = layout.node_name(shape.id).map(|name| name.bounds(center));
    // Zones are close together, and a label in another one would seem to belong there.
    let request = layout.zone(shape.id).map_or(request, |zone| PlacementRequest { region: zone.bounds, ..request });
    let has_cell = name.is_some() || layout.zone(shape.id).is_some();
    let placements: &[Placement] =
        if has_cell { &[Placement::InCell, Placement::Beside] } else { &[Placement::Beside] };

    // A role must not look more important than the name above it.
    let max_font_size = match layout.node_name(shape.id) {
        Some(PlacedName { name, .. }) => name.font.size.max(layout.space.text_size(MIN_SCALE)),
        None => f64::INFINITY,
    };

    // Omit the last line only after every form has failed.
    for line_count in (1..=lines.len()).rev() {
        let (kept, omitted) = lines.split_at(line_count);
        let attempts = placements.iter().flat_map(|placement| FORMS.map(|form| (*placement, form)));
        for (placement, LabelForm { may_face_inward, wrap, scale }) in attempts {
            let font_size = layout.space.text_size(scale);
            if font_size > max_font_size {
                continue;
            }
            let scale = font_size / layout.space.font_size;
            let wrapped_lines: Vec<LabelLine> =
                kept.iter().flat_map(|line| line.scaled_and_wrapped(wrap, scale)).collect();
            let width = wrapped_lines.iter().map(|line| line.font.width(&line.text)).fold(0.0, f64::max);
            let height = wrapped_lines.iter().map(|line| line.font.size * LINE_HEIGHT).sum::<f64>();
            let bounds = match placement {
                Placement::InCell => Some(cell_bounds(center, name, layout, (width, height)))
                    .filter(|bounds| occupancy.is_free(*bounds, request.region)),
                Placement::Beside => {
                    occupancy.find_space_beside(PlacementRequest { may_face_inward, ..request }, (width, height))
                }
            };
            let Some(bounds) = bounds else { continue };

            occupancy.boxes.push(bounds);
            let shapes = draw_lines(wrapped_lines, bounds, center, shape, layout);
            let is_complete = omitted.iter().all(|line| line.class == "role value");
            return NodeLabel { shapes, bounds: Some(bounds), is_complete };
        }
    }
    // Without a cell for the label, the clients' requests are not what has taken its space.
    NodeLabel { shapes: Vec::new(), bounds: None, is_complete: layout.is_cramped }
}

/// The box of a label that continues the `name` of the node at `center`, or else is below that node.
fn cell_bounds(center: Point, name: Option<Bounds>, layout: &Layout, (width, height): (f64, f64)) -> Bounds {
    const GAP: f64 = 2.01;
    let top = match name {
        Some(name) if name.to.y < center.y => name.from.y - GAP - height,
        Some(name) => name.to.y + GAP,
        None => center.y + layout.radius + RIM_WIDTH + 1.0,
    };
    Bounds::new(Point::new(center.x - width / 2.0, top), width, height)
}

/// Draws the name that an author has chosen for a node, relative to the node's centre.
pub(super) fn draw_name(shape: &NodeShape, layout: &Layout) -> Option<Shape> {
    let PlacedName { name, top } = layout.node_name(shape.id)?;
    let colour = if shape.role_display.ring == RingStyle::Crossed { MUTED } else { FOREGROUND };
    let lines = names::draw_lines(name, Point::new(0.0, *top), colour, Anchor::Middle);
    Some(Shape::group(lines).test(format!("name-{}", shape.id)))
}

/// The lines of a node's label, after the name of its browser tab if it has one.
fn shown_lines(view: &View, shape: &NodeShape, layout: &Layout, content: LabelContent) -> Vec<LabelLine> {
    let LabelContent { details, has_notes } = content;
    let mut lines = all_lines(view, shape, layout.space, details);
    lines.retain(|line| line.class != "role" || !node::has_role_inside(shape, layout, details));
    if !has_notes || !details.notes {
        lines.retain(|line| line.class != "role note");
    }
    // If few roles find space, the plain circle has to suffice for the most common one.
    let is_cramped = layout.is_cramped || details.table.is_some();
    if is_cramped && shape.role_display.ring == RingStyle::Plain && !shape.is_byzantine {
        lines.retain(|line| line.class != "role");
    }
    if let Some(name) = &shape.name
        && shape.is_tab
    {
        let font = font(FOREGROUND, layout.space.font_size * 1.3).bold();
        lines.insert(0, LabelLine { text: name.clone(), font, class: "role chosen" });
    }
    lines
}

/// Draws `lines` in `bounds`, aligned towards the node and relative to its `center`.
fn draw_lines(lines: Vec<LabelLine>, bounds: Bounds, center: Point, shape: &NodeShape, layout: &Layout) -> Vec<Shape> {
    let (x, anchor) = if bounds.from.x > center.x {
        (bounds.from.x, Anchor::Start)
    } else if bounds.to.x < center.x {
        (bounds.to.x, Anchor::End)
    } else {
        (bounds.center().x, Anchor::Middle)
    };
    let first_difference = lines.iter().position(|line| line.class == "role differs");

    let mut shapes = Vec::new();
    let mut y = bounds.from.y;
    for (index, LabelLine { text, font, class }) in lines.into_iter().enumerate() {
        y += font.size * LINE_HEIGHT;
        let baseline = Point::new(x - center.x, y - font.size * 0.33 - center.y);
        let font = Font { anchor, halo: layout.sides.is_empty() && layout.zones.is_empty(), ..font };
        let mut line = Shape::text(baseline, text, font).class(class).label();
        if first_difference == Some(index) {
            line = line.test(format!("differs-{}", shape.id));
        }
        shapes.push(line);
    }
    shapes
}

fn all_lines(view: &View, shape: &NodeShape, space: Space, details: Details) -> Vec<LabelLine> {
    let font_size = space.font_size;
    let value_scale = if space.is_narrow() { 1.1 } else { 1.5 };
    let mut lines = Vec::new();
    let mut add_line = |text, font, class| lines.push(LabelLine { text, font, class });
    let is_down = shape.role_display.ring == RingStyle::Crossed;
    if details.roles || is_down {
        let role_font = match shape.role_display.ring {
            _ if is_down || shape.is_byzantine => font(BAD, font_size),
            RingStyle::Crowned => font(FOREGROUND, font_size).bold(),
            RingStyle::Plain
            | RingStyle::Dashed
            | RingStyle::Small
            | RingStyle::Paused
            | RingStyle::Crossed
            | RingStyle::Unknown => font(MUTED, font_size),
        };
        add_line(shape.status_label(), role_font, "role");
    }
    if view.late_nodes.contains_key(&shape.id) {
        add_line(wording::LATE_REPORTS.into(), font(FOREGROUND, font_size), "role late");
    }
    if let peers @ [_, ..] = view.byzantine_messages.twin_peers(shape.id) {
        add_line(wording::twin(&view.names.list(peers)), font(BAD, font_size).bold(), "role twin");
    }
    if let Some(conflict_label) = &shape.conflict_label
        && details.commits
        && !details.values
    {
        add_line(conflict_label.clone(), font(BAD, font_size).bold(), "role differs");
    }
    for note in &shape.notes {
        add_line(note.clone(), font(if is_down { MUTED } else { FOREGROUND }, font_size), "role note");
    }
    if details.values
        && let Some((_, rows)) = replay_node_state(view, shape.id, |_| None)
    {
        for (name, value) in rows.iter().take(MAX_VALUES) {
            let font = font(FOREGROUND, font_size * value_scale).bold();
            add_line(font.fit_value(&format!("{name} = {value}"), font_size * 11.0), font, "role value");
        }
    }
    lines
}

impl LabelLine {
    /// Scales this line. If `wrap` is true, splits a long line at a space near its middle, preferably after a comma.
    fn scaled_and_wrapped(&self, wrap: bool, scale: f64) -> Vec<Self> {
        const MAX_UNWRAPPED_BYTES: usize = 12;
        let font = Font { size: self.font.size * scale, ..self.font };
        let line = |text: &str| Self { text: text.into(), font, class: self.class };
        if wrap
            && self.text.len() > MAX_UNWRAPPED_BYTES
            && let Some(space) = best_break(&self.text)
        {
            return vec![line(&self.text[..space]), line(&self.text[space + 1..])];
        }
        vec![line(&self.text)]
    }
}

/// The byte offset of the space at which `text` is best split.
fn best_break(text: &str) -> Option<usize> {
    let cost = |offset: &usize| {
        let follows_punctuation = text[..*offset].ends_with([',', ':']);
        let penalty = if follows_punctuation { 0 } else { 5 };
        offset.abs_diff(text.len() / 2) + penalty
    };
    text.match_indices(' ').map(|(offset, _)| offset).min_by_key(cost)
}

/// Draws the quorum caption at the top of a side's box, on one or two lines.
pub(super) fn draw_side_caption(side: &PartitionSide, quorum_check: &QuorumCheck, space: Space) -> Shape {
    let font_size = space.font_size;
    let QuorumCheck { count, label, has_quorum } = quorum_check;
    let max_width = side.bounds.to.x - side.bounds.from.x - 12.0;
    let top = side.bounds.from.y + 3.0;
    let full_size_font = font(if *has_quorum { GOOD } else { SOFT }, font_size * 1.08).bold();
    let has_two_lines = side.inside.from.y - top > font_size * 2.7;
    let lines = if has_two_lines { vec![count.clone(), (*label).into()] } else { vec![format!("{count}: {label}")] };

    let mut shapes = Vec::new();
    for (index, text) in lines.into_iter().enumerate() {
        let scale = (max_width / full_size_font.width(&text)).clamp(0.0, 1.0);
        let font = Font { size: (full_size_font.size * scale).max(space.min_font_size), ..full_size_font };
        // A narrow side keeps the count without its verb: `2 of 5`.
        let start = text.split_inclusive(' ').take(3).collect::<String>().trim_end_matches([' ', ':']).into();
        let font = Font { bold: font.width(&text) <= max_width + 0.01, ..font };
        let text = first_fit([text, start], font, max_width + 8.0);
        let baseline = Point::new(side.bounds.center().x, top + font_size * 1.25 * (index + 1) as f64);
        shapes.push(Shape::text(baseline, text, font));
    }
    Shape::group(shapes).label().test("quorum")
}
