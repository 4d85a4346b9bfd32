//! Draws sets of nodes, such as two quorums, and marks the nodes that they share.

use quorumscope_core::internal::small_sort;
use quorumscope_core::types::NodeId;
use quorumscope_view::View;
use quorumscope_view::view_model::{self, NodeSet};

use super::cluster::{Details, Layers};
use crate::scene::geometry::{Point, atan2};
use crate::scene::layout::{Layout, RIM_WIDTH};
use crate::scene::names::ShortNames;
use crate::scene::occupancy::Occupancy;
use crate::shape::colour::{BACKGROUND, FOREGROUND};
use crate::shape::{Bounds, Colour, Shape, fill, font, stroke};

/// The maximum width of a name in a caption, in multiples of the font size.
const MAX_NAME_WIDTH: f64 = 8.0;

/// Draws the sets of `view`, and reserves the space of their captions in `occupancy`.
pub(super) fn draw(view: &View, layout: &Layout, details: Details, occupancy: &mut Occupancy) -> Layers {
    let sets = view_model::node_sets(view);
    let mut layers = Layers::default();
    let voter_count = view.members().voters.len();
    let mut colours = Vec::new();
    // A single set of all nodes says nothing that the nodes do not.
    if matches!(&sets[..], [only] if only.nodes.len() == view.nodes.len()) {
        return layers;
    }
    for (rank, NodeSet { nodes, predicate, term }) in sets.iter().enumerate() {
        let term = term.or_else(|| Some(view.nodes.get(nodes.first()?)?.status.term));
        let colour = details.colour(view, term);
        // Rival candidates and conflicting values can share a term. Any hue would suggest another term.
        colours.push(if colours.contains(&colour) { FOREGROUND } else { colour });
        layers.below.push(hull(nodes, layout, colours[rank], rank));

        let text = format!("{} of {voter_count} {predicate}", nodes.len());
        // A caption belongs to the part of its set that the other set does not cover.
        let is_shared = |node: &&NodeId| sets.len() > 1 && sets.iter().all(|set| set.nodes.contains(node));
        let unshared: Vec<NodeId> = nodes.iter().filter(|node| !is_shared(node)).copied().collect();
        let own_centroid = centroid(if unshared.is_empty() { nodes } else { &unshared }, layout);
        let position = centroid(nodes, layout).towards(own_centroid, 0.6);
        if let Some(caption) = draw_caption(&text, colours[rank], position, nodes, layout, occupancy) {
            layers.above.push(caption);
        }
    }
    if let [first, second] = &sets[..] {
        let shared: Vec<NodeId> = first.nodes.iter().filter(|node| second.nodes.contains(node)).copied().collect();
        let names = ShortNames::new(view, MAX_NAME_WIDTH).list(&shared);
        let text = if shared.is_empty() { "no node in both".into() } else { format!("in both: {names}") };
        let middle = layout.area.center();
        let position = if shared.is_empty() { middle } else { centroid(&shared, layout).towards(middle, 0.45) };
        if let Some(caption) = draw_caption(&text, FOREGROUND, position, &[], layout, occupancy) {
            layers.above.push(caption);
        }
    }
    layers.above = vec![Shape::group(layers.above).class("node-set").key("sets")];
    layers
}

/// Draws a tinted area that connects `nodes`, and a ring around each. Sets of a higher `rank` get wider, dashed
/// rings.
pub(super) fn hull(nodes: &[NodeId], layout: &Layout, colour: Colour, rank: usize) -> Shape {
    let middle = centroid(nodes, layout);
    let mut corners: Vec<(f64, Point)> = nodes
        .iter()
        .filter_map(|node| layout.node_position(*node))
        .map(|position| (atan2(position.y - middle.y, position.x - middle.x), position))
        .collect();
    small_sort::sort(&mut corners, |(angle, _), (other_angle, _)| angle < other_angle);

    let Some((_, first)) = corners.first() else { return Shape::group(Vec::new()) };
    let ring_radius = layout.radius + RIM_WIDTH - 1.0 + 4.0 * rank as f64;
    // A wide stroke with round joins grows the polygon by `ring_radius`.
    let mut outline = format!("M{first}");
    for (_, corner) in &corners {
        outline += &format!("L{corner}");
    }
    outline.push('Z');
    let mut shapes = vec![Shape::path(outline, fill(colour).stroke(colour, 2.0 * ring_radius).opacity(0.13))];
    let ring = if rank == 0 { stroke(colour, 2.2) } else { stroke(colour, 3.0).dashed(9.0, 8.0) };
    shapes.extend(corners.iter().map(|(_, position)| Shape::circle(*position, ring_radius, ring)));
    Shape::group(shapes).class("node-set")
}

fn centroid(nodes: &[NodeId], layout: &Layout) -> Point {
    let mut sum = Point::default();
    let mut count = 0.0_f64;
    for position in nodes.iter().filter_map(|node| layout.node_position(*node)) {
        sum = sum.moved(position.x, position.y);
        count += 1.0;
    }
    Point::new(sum.x / count.max(1.0), sum.y / count.max(1.0))
}

/// Draws a caption near `position`, or else near one of `members`. If there are members, the closest node is one of
/// them: beside another node, the caption would seem to describe that node.
fn draw_caption(
    text: &str,
    colour: Colour,
    position: Point,
    members: &[NodeId],
    layout: &Layout,
    occupancy: &mut Occupancy,
) -> Option<Shape> {
    let bold_font = font(colour, layout.space.text_size(0.9).max(10.5)).bold();
    let size = (bold_font.width(text) + bold_font.size * 0.8, bold_font.size * 1.6);
    let is_clear = |bounds: &Bounds| {
        members.is_empty() || closest_node_to(*bounds, layout).is_some_and(|node| members.contains(&node))
    };
    let mut search_origins =
        core::iter::once(position).chain(members.iter().filter_map(|node| layout.node_position(*node)));
    let bounds =
        search_origins.find_map(|origin| occupancy.free_positions(origin, size, layout.area).find(is_clear))?;
    occupancy.boxes.push(bounds);
    let backdrop = Shape::rect(bounds.from, size, 5.0, fill(BACKGROUND).stroke(colour, 1.0));
    Some(Shape::group(vec![
        backdrop,
        Shape::text(bounds.center().moved(0.0, bold_font.size * 0.35), text, bold_font).test("node-set").label(),
    ]))
}

/// The node that is closest to the centre of `bounds`.
fn closest_node_to(bounds: Bounds, layout: &Layout) -> Option<NodeId> {
    let mut closest_node = None;
    let mut min_distance = f64::INFINITY;
    for (node, position) in layout.nodes() {
        let distance = position.distance(bounds.center());
        if distance < min_distance {
            closest_node = Some(node);
            min_distance = distance;
        }
    }
    closest_node
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::Time;

    use super::*;
    use crate::draw::cluster::{ClusterPicture, Highlights};
    use crate::draw::round_tests::{find_by_test_id, run_timeline};
    use crate::scene::layout::{Size, Space};
    use crate::shape::Geometry;

    #[test]
    fn caption_is_closest_to_a_member_of_its_set() {
        let details = Details { quorums: true, values: true, ..Details::default() };
        let mut checked_count = 0;
        for (page, ms) in [(1, 548), (2, 544), (3, 552)] {
            let mut timeline = run_timeline(&format!("pbft-two-faced-primary/{page}"), ms);
            let view = timeline.view_at(timeline.position_at(Time(ms * 1_000)));
            for (width, height, font_size) in [(795.0, 638.0, 14.0), (488.0, 368.0, 14.0), (390.0, 354.0, 11.5)] {
                let space = Space { size: Size { width, height }, reserved: (2.0, 2.0), font_size, min_font_size: 0.0 };
                let picture =
                    ClusterPicture::new(view, Layout::new(space, &details.participants(view)), details, false);
                let shapes = picture.nodes(&Highlights::default());
                let sets = view_model::node_sets(view);
                for caption in find_by_test_id(&shapes, "node-set") {
                    let Geometry::Text(position, text, font) = &caption.geometry else { continue };
                    let Some(set) = sets.iter().find(|set| text.ends_with(&set.predicate)) else { continue };
                    let centre = Bounds::new(position.moved(0.0, -font.size * 0.35), 0.0, 0.0);
                    let node = closest_node_to(centre, &picture.layout).expect("a node");
                    assert!(set.nodes.contains(&node), "page {page} at {width}: `{text}` is beside {node}");
                    checked_count += 1;
                }
            }
        }
        assert!(checked_count >= 15, "only {checked_count} of 18 captions are drawn");
    }
}
