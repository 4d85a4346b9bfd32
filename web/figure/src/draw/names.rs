//! Draws the lane names of the space-time and round diagrams, with each node's role at the cursor.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::view_model;
use quorumscope_lab::view::{NodeView, View};

use super::text_fit::{SMALL, label, shrunk};
use crate::scene::geometry::Point;
use crate::scene::lanes::LanesLayout;
use crate::scene::layout::Anchor;
use crate::scene::ring::status_name;
use crate::shape::colour::{BAD, FOREGROUND, MUTED, SOFT, SURFACE};
use crate::shape::{Paint, Selection, Shape, fill, font};

/// The minimum gutter width and lane spacing for showing roles, in pixels.
const ROLES_MIN_SIZE: (f64, f64) = (60.0, 28.0);

/// Draws the names of all lanes.
#[must_use]
pub fn names(view: &View, frame: &LanesLayout, selected: Option<NodeId>) -> Vec<Shape> {
    let name = |lane: &Endpoint| {
        let at = Point::new(frame.gutter - 8.0, frame.y(*lane)?);
        let shape = match *lane {
            Endpoint::Node(id) => node(view, (id, view.nodes.get(&id)?), frame, at, selected == Some(id)),
            Endpoint::Client(id) => {
                let font = font(SOFT, frame.pitch().min(12.0)).bold().anchor(Anchor::End);
                let fitting = view_model::client_name(id).filter(|name| font.width(name) <= frame.gutter - 9.0);
                let name = fitting.map_or_else(|| id.to_string(), String::from);
                let back = back(frame, at, Paint::default()).button(Selection::Client(id), name.clone(), false);
                Shape::group(vec![back, label(at, name, font).class("name").aria_hidden()])
                    .selects(Selection::Client(id))
            }
        };
        Some(shape.class("lane-name").test(format!("lane-{lane}")).key(lane.to_string()))
    };
    frame.lanes().iter().filter_map(name).collect()
}

fn back(frame: &LanesLayout, at: Point, paint: Paint) -> Shape {
    let height = frame.pitch().min(30.0);
    Shape::rect(Point::new(2.0, at.y - height / 2.0), (frame.gutter - 6.0, height), 5.0, paint).class("back")
}

fn node(view: &View, (id, node): (NodeId, &NodeView), frame: &LanesLayout, at: Point, selected: bool) -> Shape {
    let convicted = view.convicted.contains_key(&id);
    let standing = view_model::marked(
        &view_model::status_label(view.role_display(node), view.member_status(id)),
        node.is_byzantine,
        convicted,
    );
    let letters =
        frame.pitch().min(13.0).min((frame.gutter - 9.0) / font(FOREGROUND, 1.0).bold().width(&id.to_string()));
    let colour = |plain| if node.is_byzantine { BAD } else { plain };
    let (name, role) = (font(colour(FOREGROUND), letters).bold(), font(colour(MUTED), SMALL));
    let (name, role) = (name.anchor(Anchor::End), role.anchor(Anchor::End));
    // A convicted node is marked with § instead of a word. In a narrow gutter, § is shown in place of the role.
    let (seal, max_width) = (if convicted { "§" } else { "" }, frame.gutter - 10.0);
    let (before, below) = match (frame.gutter >= ROLES_MIN_SIZE.0, frame.pitch() >= ROLES_MIN_SIZE.1) {
        (true, true) => {
            let short = view_model::short_role(view, id, node);
            let told = view_model::marked(&short, node.is_byzantine, false);
            (seal, if node.is_byzantine && role.width(&told) > max_width { "lies".into() } else { told })
        }
        (true, false) => (seal, String::new()),
        (false, true) => ("", seal.into()),
        (false, false) => ("", String::new()),
    };
    let role = shrunk(&below, role, max_width);
    let below = role.fit(&below, max_width);
    let rise = if below.is_empty() { 0.0 } else { 6.0 };
    let chosen = view.tabs.name(Endpoint::Node(id)).filter(|_| frame.gutter >= ROLES_MIN_SIZE.0);
    let title = chosen.map_or_else(|| format!("{before}{id}"), |it| name.fit(&format!("{before}{it}"), max_width));
    let texts = vec![
        label(at.moved(0.0, -rise), title, name).class("name"),
        label(at.moved(0.0, 7.0), below, role).class("role"),
    ];
    let back = back(frame, at, if selected { fill(SURFACE) } else { Paint::default() });
    Shape::group(vec![
        back.button(Selection::Node(id), format!("{id}, {standing}"), selected),
        Shape::group(texts).aria_hidden(),
    ])
    .selects(Selection::Node(id))
    .with("data-node", id.to_string())
    .with("data-role", node.status.role.name())
    .with("data-term", node.status.term.0.to_string())
    .with("data-status", status_name(node.liveness))
}
