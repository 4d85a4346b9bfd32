//! Draws the lane names of the space-time and round diagrams, with each node's role at the cursor.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{ClientId, NodeId};
use quorumscope_lab::state::NodeView;
use quorumscope_view::{View, view_model};

use super::text_fit::{SMALL, label, shrink_to_fit};
use super::zones;
use crate::scene::geometry::Point;
use crate::scene::lanes::LanesLayout;
use crate::scene::layout::{Anchor, Size};
use crate::scene::names::{self, Abbreviations, FittedName, LINE_HEIGHT, Name};
use crate::scene::ring::status_name;
use crate::shape::colour::{BAD, FOREGROUND, MUTED, SOFT, SURFACE};
use crate::shape::{Colour, Font, Layer, Paint, Selection, Shape, fill, font};

/// The minimum gutter width and lane spacing for showing roles, in pixels.
const ROLES_MIN_GUTTER: f64 = 60.0;
const ROLES_MIN_PITCH: f64 = 28.0;

/// The maximum height of a name of two lines, in pixels. The first lane's name must stay below the phases.
const MAX_NAME_HEIGHT: f64 = 25.0;

/// Draws the names of all lanes, and the zones behind them.
#[must_use]
pub fn draw(view: &View, layout: &LanesLayout, selected: Option<NodeId>) -> Vec<Shape> {
    let mut shapes = draw_zones(layout);
    let chosen_names = fit_names(view, layout);
    for (index, lane) in layout.lanes().iter().enumerate() {
        let Some(y) = layout.y(*lane) else { continue };
        let position = Point::new(layout.gutter - 8.0, y);
        let name = chosen_names.get(index);
        let shape = match *lane {
            Endpoint::Node(id) => {
                let Some(node) = view.nodes.get(&id) else { continue };
                draw_node_name(view, (id, node), name, layout, position, selected == Some(id))
            }
            Endpoint::Client(id) => draw_client_name(view, id, name, layout, position),
        };
        shapes.push(shape.class("lane-name").test(format!("lane-{lane}")).key(lane.to_string()));
    }
    shapes
}

/// Draws the lines of `name` below `top`.
pub(super) fn draw_lines(name: &FittedName, top: Point, colour: Colour, anchor: Anchor) -> Vec<Shape> {
    draw_centred(name, top.moved(0.0, name.height() / 2.0), colour, anchor)
}

/// Draws the lines of `name`, vertically centred on `middle`.
pub(super) fn draw_centred(name: &FittedName, middle: Point, colour: Colour, anchor: Anchor) -> Vec<Shape> {
    let font = Font { colour, anchor, ..name.font };
    let offset_of = |index: usize| (index as f64 - (name.lines.len() - 1) as f64 / 2.0) * font.size * LINE_HEIGHT;
    name.lines.iter().enumerate().map(|(index, line)| label(middle.moved(0.0, offset_of(index)), line, font)).collect()
}

fn draw_zones(layout: &LanesLayout) -> Vec<Shape> {
    if layout.names.zones().is_empty() {
        return Vec::new();
    }
    let half_height = (layout.pitch() * 0.46).min(15.0);
    let mut rows = Vec::new();
    for lane in layout.lanes() {
        if let (Endpoint::Node(node), Some(y)) = (lane, layout.y(*lane)) {
            rows.push((*node, y - half_height, y + half_height));
        }
    }
    let shapes = zones::draw_behind_rows(&layout.names, &rows, layout.zone_width, layout.gutter - 3.5);
    vec![Shape::group(shapes).on_layer(Layer::Background).key("zones")]
}

/// The name of each lane, or nothing if no lane has a chosen name.
fn fit_names(view: &View, layout: &LanesLayout) -> Vec<FittedName> {
    if layout.lanes().iter().all(|lane| view.names.given(*lane).is_none()) {
        return Vec::new();
    }
    let mut lane_names = Vec::new();
    for lane in layout.lanes() {
        let mut name = Name::of(view, *lane);
        if matches!(lane, Endpoint::Node(node) if view.convicted.contains_key(node)) {
            name.text.insert(0, '§');
        }
        lane_names.push(name);
    }
    let width = layout.gutter - layout.zone_width - 12.0;
    let space = Size { width, height: (layout.pitch() * 0.92).min(MAX_NAME_HEIGHT) };
    let preferred = font(FOREGROUND, (layout.pitch() * 0.85).min(12.0)).bold();
    let mut fitted = names::fit(&lane_names, preferred, space);

    // The nodes keep a larger font if only a client's name is long. It shows their whole names, so all still differ.
    let client_count = layout.lanes().iter().filter(|lane| matches!(lane, Endpoint::Client(_))).count();
    for (shared, own) in
        fitted[client_count..].iter_mut().zip(names::fit(&lane_names[client_count..], preferred, space))
    {
        if own.font != shared.font {
            *shared = own;
        }
    }
    fitted
}

fn draw_client_name(
    view: &View,
    id: ClientId,
    chosen: Option<&FittedName>,
    layout: &LanesLayout,
    position: Point,
) -> Shape {
    let font = font(SOFT, layout.pitch().min(12.0)).bold().anchor(Anchor::End);
    let name = match view.names.client_name(id) {
        Some(name) if chosen.is_some() || font.width(name) <= layout.gutter - 9.0 => String::from(name),
        Some(_) | None => id.to_string(),
    };
    let lines = match chosen {
        Some(chosen) => draw_centred(chosen, position, SOFT, Anchor::End),
        None => vec![label(position, name.clone(), font)],
    };
    let mut shapes =
        vec![button_background(layout, position, Paint::default()).button(Selection::Client(id), name, false)];
    shapes.extend(lines.into_iter().map(|line| line.class("name").aria_hidden()));
    Shape::group(shapes).selects(Selection::Client(id))
}

fn button_background(layout: &LanesLayout, position: Point, paint: Paint) -> Shape {
    let height = layout.pitch().min(30.0);
    Shape::rect(
        Point::new(layout.zone_width + 2.0, position.y - height / 2.0),
        (layout.gutter - layout.zone_width - 6.0, height),
        5.0,
        paint,
    )
    .class("back")
}

fn draw_node_name(
    view: &View,
    (id, node): (NodeId, &NodeView),
    chosen: Option<&FittedName>,
    layout: &LanesLayout,
    position: Point,
    is_selected: bool,
) -> Shape {
    let gutter = layout.gutter - layout.zone_width;
    let is_wide = gutter >= ROLES_MIN_GUTTER;
    let has_second_line = layout.pitch() >= ROLES_MIN_PITCH && chosen.is_none_or(|name| name.lines.len() == 1);
    let max_width = gutter - 10.0;
    let fitting_size = (gutter - 9.0) / font(FOREGROUND, 1.0).bold().width(&id.to_string());
    let font_size = layout.pitch().min(13.0).min(fitting_size);
    let colour = |honest_colour| if node.is_byzantine { BAD } else { honest_colour };
    let role_font = font(colour(MUTED), SMALL).anchor(Anchor::End);

    // A convicted node is marked with § instead of a word. In a narrow gutter, § is shown in place of the role.
    let is_convicted = view.convicted.contains_key(&id);
    let conviction_mark = if is_convicted { "§" } else { "" };
    let prefix = if is_wide { conviction_mark } else { "" };
    let mut role: String = if !has_second_line {
        String::new()
    } else if is_wide {
        let role =
            view_model::with_byzantine_remarks(&view_model::short_role(view, id, node), node.is_byzantine, false);
        if node.is_byzantine && role_font.width(&role) > max_width { "lies".into() } else { role }
    } else if chosen.is_none() {
        conviction_mark.into()
    } else {
        String::new()
    };
    // Without an abbreviation, the seats of a tally have the number of the ID.
    let needs_id = view.names.given(Endpoint::Node(id)).is_some() && Abbreviations::new(view).get(id).is_none();
    let role_with_id = format!("{id}, {role}");
    if needs_id && !role.is_empty() && role_font.width(&role_with_id) <= max_width {
        role = role_with_id;
    }
    let role_font = shrink_to_fit(&role, role_font, max_width);
    let role = role_font.fit(&role, max_width);

    let name_offset = if role.is_empty() { 0.0 } else { 6.0 };
    let id_name = FittedName { lines: vec![format!("{prefix}{id}")], font: font(FOREGROUND, font_size).bold() };
    let lines =
        draw_centred(chosen.unwrap_or(&id_name), position.moved(0.0, -name_offset), colour(FOREGROUND), Anchor::End);
    let mut texts: Vec<Shape> = lines.into_iter().map(|line| line.class("name")).collect();
    texts.push(label(position.moved(0.0, 7.0), role, role_font).class("role"));

    let status = view_model::status_label(view.role_display(node), view.member_status(id));
    let status = view_model::with_byzantine_remarks(&status, node.is_byzantine, is_convicted);
    let paint = if is_selected { fill(SURFACE) } else { Paint::default() };
    let button = button_background(layout, position, paint).button(
        Selection::Node(id),
        format!("{}, {status}", view.names.node(id)),
        is_selected,
    );
    Shape::group(vec![button, Shape::group(texts).aria_hidden()])
        .selects(Selection::Node(id))
        .with("data-node", id.to_string())
        .with("data-role", node.status.role.name())
        .with("data-term", node.status.term.0.to_string())
        .with("data-status", status_name(node.liveness))
}
