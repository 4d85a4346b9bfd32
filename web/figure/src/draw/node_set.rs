//! Draws sets of nodes, such as two quorums, and marks the nodes that they share.

use quorumscope_core::small_sort;
use quorumscope_core::types::NodeId;
use quorumscope_lab::trace::view_model::{self, NodeSet};
use quorumscope_lab::view::View;

use super::cluster::{Details, Layers};
use crate::scene::geometry::{Point, atan2};
use crate::scene::layout::{Layout, RIM};
use crate::scene::occupancy::Occupancy;
use crate::shape::colour::{BACKGROUND, FOREGROUND, SOFT};
use crate::shape::{Colour, Shape, fill, font, stroke};

/// Draws the sets of `view`, and reserves the space of their captions in `floor`.
pub(super) fn draw(view: &View, layout: &Layout, details: Details, floor: &mut Occupancy) -> Layers {
    let (sets, mut layers) = (view_model::node_sets(view), Layers::default());
    let (voters, mut colours) = (view.members().voters.len(), Vec::new());
    // A single set of all nodes says nothing that the nodes do not.
    if matches!(&sets[..], [only] if only.nodes.len() == view.nodes.len()) {
        return layers;
    }
    for (rank, NodeSet { nodes, predicate, client, term }) in sets.iter().enumerate() {
        // Rival candidates share a term, and rival values may share a client.
        let colour = Some(details.colour(view, *client, *term)).filter(|colour| !colours.contains(colour));
        colours.push(colour.unwrap_or(if colours.contains(&SOFT) { FOREGROUND } else { SOFT }));
        layers.below.push(hull(nodes, layout, colours[rank], rank));
        let text = format!("{} of {voters} {predicate}", nodes.len());
        // A caption belongs to the part of its set that the other set does not cover.
        let is_shared = |node: &&NodeId| sets.len() > 1 && sets.iter().all(|set| set.nodes.contains(node));
        let own: Vec<NodeId> = nodes.iter().filter(|node| !is_shared(node)).copied().collect();
        let at = centroid(nodes, layout).towards(centroid(if own.is_empty() { nodes } else { &own }, layout), 0.6);
        layers.above.extend(caption(&text, colours[rank], at, layout, floor));
    }
    if let [one, other] = &sets[..] {
        let shared: Vec<NodeId> = one.nodes.iter().filter(|node| other.nodes.contains(node)).copied().collect();
        let names: Vec<String> = shared.iter().map(ToString::to_string).collect();
        let text = if shared.is_empty() { "no node in both".into() } else { format!("in both: {}", names.join(", ")) };
        let middle = layout.area.center();
        let at = if shared.is_empty() { middle } else { centroid(&shared, layout).towards(middle, 0.45) };
        layers.above.extend(caption(&text, FOREGROUND, at, layout, floor));
    }
    layers.above = vec![Shape::group(layers.above).class("node-set").key("sets")];
    layers
}

/// Draws a tinted area that connects `nodes`, and a ring around each. Sets of a higher `rank` get wider rings.
pub(super) fn hull(nodes: &[NodeId], layout: &Layout, colour: Colour, rank: usize) -> Shape {
    let middle = centroid(nodes, layout);
    let mut corners: Vec<(f64, Point)> = nodes
        .iter()
        .filter_map(|node| layout.node(*node))
        .map(|at| (atan2(at.y - middle.y, at.x - middle.x), at))
        .collect();
    small_sort::sort(&mut corners, |a, b| a.0 < b.0);
    let Some((_, first)) = corners.first() else { return Shape::group(Vec::new()) };
    let reach = layout.radius + RIM - 1.0 + 4.0 * rank as f64;
    // A wide stroke with round joins grows the polygon by `reach`.
    let outline = corners.iter().fold(format!("M{first}"), |path, (_, at)| format!("{path}L{at}")) + "Z";
    let mut shapes = vec![Shape::path(outline, fill(colour).stroke(colour, 2.0 * reach).opacity(0.13))];
    shapes.extend(corners.iter().map(|(_, at)| Shape::circle(*at, reach, stroke(colour, 2.2))));
    Shape::group(shapes).class("node-set")
}

fn centroid(nodes: &[NodeId], layout: &Layout) -> Point {
    let places = nodes.iter().filter_map(|node| layout.node(*node));
    let (sum, count) =
        places.fold((Point::default(), 0.0_f64), |(sum, count), at| (sum.moved(at.x, at.y), count + 1.0));
    Point::new(sum.x / count.max(1.0), sum.y / count.max(1.0))
}

fn caption(text: &str, colour: Colour, at: Point, layout: &Layout, floor: &mut Occupancy) -> Option<Shape> {
    let bold = font(colour, (layout.space.font_size * 0.9).max(10.5)).bold();
    let size = (bold.width(text) + bold.size * 0.8, bold.size * 1.6);
    let bounds = floor.near(at, size, layout.area)?;
    floor.boxes.push(bounds);
    let plate = Shape::rect(bounds.from, size, 5.0, fill(BACKGROUND).stroke(colour, 1.0));
    Some(Shape::group(vec![
        plate,
        Shape::text(bounds.center().moved(0.0, bold.size * 0.35), text, bold).test("node-set").label(),
    ]))
}
