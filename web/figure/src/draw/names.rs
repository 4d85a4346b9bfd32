//! Draws the lane names of the space-time and round diagrams, with each node's role at the cursor.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{ClientId, NodeId};
use quorumscope_lab::presentation::view_model;
use quorumscope_lab::view::{NodeView, View};

use super::text_fit::{SMALL, label, shrink_to_fit};
use crate::scene::geometry::Point;
use crate::scene::lanes::LanesLayout;
use crate::scene::layout::Anchor;
use crate::scene::ring::status_name;
use crate::shape::colour::{BAD, FOREGROUND, MUTED, SOFT, SURFACE};
use crate::shape::{Paint, Selection, Shape, fill, font};

/// The minimum gutter width and lane spacing for showing roles, in pixels.
const ROLES_MIN_GUTTER: f64 = 60.0;
const ROLES_MIN_PITCH: f64 = 28.0;

/// Draws the names of all lanes.
#[must_use]
pub fn draw(view: &View, layout: &LanesLayout, selected: Option<NodeId>) -> Vec<Shape> {
    let mut shapes = Vec::new();
    for lane in layout.lanes() {
        let Some(y) = layout.y(*lane) else { continue };
        let position = Point::new(layout.gutter - 8.0, y);
        let shape = match *lane {
            Endpoint::Node(id) => {
                let Some(node) = view.nodes.get(&id) else { continue };
                draw_node_name(view, id, node, layout, position, selected == Some(id))
            }
            Endpoint::Client(id) => draw_client_name(id, layout, position),
        };
        shapes.push(shape.class("lane-name").test(format!("lane-{lane}")).key(lane.to_string()));
    }
    shapes
}

fn draw_client_name(id: ClientId, layout: &LanesLayout, position: Point) -> Shape {
    let font = font(SOFT, layout.pitch().min(12.0)).bold().anchor(Anchor::End);
    let name = match view_model::client_name(id) {
        Some(name) if font.width(name) <= layout.gutter - 9.0 => String::from(name),
        Some(_) | None => id.to_string(),
    };
    let button =
        button_background(layout, position, Paint::default()).button(Selection::Client(id), name.clone(), false);
    Shape::group(vec![button, label(position, name, font).class("name").aria_hidden()]).selects(Selection::Client(id))
}

fn button_background(layout: &LanesLayout, position: Point, paint: Paint) -> Shape {
    let height = layout.pitch().min(30.0);
    Shape::rect(Point::new(2.0, position.y - height / 2.0), (layout.gutter - 6.0, height), 5.0, paint).class("back")
}

fn draw_node_name(
    view: &View,
    id: NodeId,
    node: &NodeView,
    layout: &LanesLayout,
    position: Point,
    is_selected: bool,
) -> Shape {
    let is_wide = layout.gutter >= ROLES_MIN_GUTTER;
    let has_two_lines = layout.pitch() >= ROLES_MIN_PITCH;
    let max_width = layout.gutter - 10.0;
    let fitting_size = (layout.gutter - 9.0) / font(FOREGROUND, 1.0).bold().width(&id.to_string());
    let font_size = layout.pitch().min(13.0).min(fitting_size);
    let colour = |honest_colour| if node.is_byzantine { BAD } else { honest_colour };
    let name_font = font(colour(FOREGROUND), font_size).bold().anchor(Anchor::End);
    let role_font = font(colour(MUTED), SMALL).anchor(Anchor::End);

    // A convicted node is marked with § instead of a word. In a narrow gutter, § is shown in place of the role.
    let is_convicted = view.convicted.contains_key(&id);
    let conviction_mark = if is_convicted { "§" } else { "" };
    let prefix = if is_wide { conviction_mark } else { "" };
    let name = match view.names.given(Endpoint::Node(id)) {
        Some(tab_name) if is_wide => name_font.fit(&format!("{prefix}{tab_name}"), max_width),
        Some(_) | None => format!("{prefix}{id}"),
    };
    let role: String = if !has_two_lines {
        String::new()
    } else if is_wide {
        let role =
            view_model::with_byzantine_remarks(&view_model::short_role(view, id, node), node.is_byzantine, false);
        if node.is_byzantine && role_font.width(&role) > max_width { "lies".into() } else { role }
    } else {
        conviction_mark.into()
    };
    let role_font = shrink_to_fit(&role, role_font, max_width);
    let role = role_font.fit(&role, max_width);
    let name_offset = if role.is_empty() { 0.0 } else { 6.0 };
    let texts = vec![
        label(position.moved(0.0, -name_offset), name, name_font).class("name"),
        label(position.moved(0.0, 7.0), role, role_font).class("role"),
    ];

    let status = view_model::status_label(view.role_display(node), view.member_status(id));
    let status = view_model::with_byzantine_remarks(&status, node.is_byzantine, is_convicted);
    let paint = if is_selected { fill(SURFACE) } else { Paint::default() };
    let button =
        button_background(layout, position, paint).button(Selection::Node(id), format!("{id}, {status}"), is_selected);
    Shape::group(vec![button, Shape::group(texts).aria_hidden()])
        .selects(Selection::Node(id))
        .with("data-node", id.to_string())
        .with("data-role", node.status.role.name())
        .with("data-term", node.status.term.0.to_string())
        .with("data-status", status_name(node.liveness))
}
