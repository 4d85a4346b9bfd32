//! Draws sets of nodes, such as two quorums, and marks the nodes that they share.

use quorumscope_core::internal::small_sort;
use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::view_model::{self, NodeSet};
use quorumscope_lab::view::View;

use super::cluster::{Details, Layers};
use crate::scene::geometry::{Point, atan2};
use crate::scene::layout::{Layout, RIM};
use crate::scene::occupancy::Occupancy;
use crate::shape::colour::{BACKGROUND, FOREGROUND};
use crate::shape::{Bounds, Colour, Shape, fill, font, stroke};

/// Draws the sets of `view`, and reserves the space of their captions in `floor`.
pub(super) fn draw(view: &View, layout: &Layout, details: Details, floor: &mut Occupancy) -> Layers {
    let (sets, mut layers) = (view_model::node_sets(view), Layers::default());
    let (voters, mut colours) = (view.members().voters.len(), Vec::new());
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
        let text = format!("{} of {voters} {predicate}", nodes.len());
        // A caption belongs to the part of its set that the other set does not cover.
        let is_shared = |node: &&NodeId| sets.len() > 1 && sets.iter().all(|set| set.nodes.contains(node));
        let own: Vec<NodeId> = nodes.iter().filter(|node| !is_shared(node)).copied().collect();
        let at = centroid(nodes, layout).towards(centroid(if own.is_empty() { nodes } else { &own }, layout), 0.6);
        layers.above.extend(caption((&text, colours[rank]), at, nodes, layout, floor));
    }
    if let [one, other] = &sets[..] {
        let shared: Vec<NodeId> = one.nodes.iter().filter(|node| other.nodes.contains(node)).copied().collect();
        let names: Vec<String> = shared.iter().map(ToString::to_string).collect();
        let text = if shared.is_empty() { "no node in both".into() } else { format!("in both: {}", names.join(", ")) };
        let middle = layout.area.center();
        let at = if shared.is_empty() { middle } else { centroid(&shared, layout).towards(middle, 0.45) };
        layers.above.extend(caption((&text, FOREGROUND), at, &[], layout, floor));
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
        .filter_map(|node| layout.node(*node))
        .map(|at| (atan2(at.y - middle.y, at.x - middle.x), at))
        .collect();
    small_sort::sort(&mut corners, |a, b| a.0 < b.0);
    let Some((_, first)) = corners.first() else { return Shape::group(Vec::new()) };
    let reach = layout.radius + RIM - 1.0 + 4.0 * rank as f64;
    // A wide stroke with round joins grows the polygon by `reach`.
    let outline = corners.iter().fold(format!("M{first}"), |path, (_, at)| format!("{path}L{at}")) + "Z";
    let mut shapes = vec![Shape::path(outline, fill(colour).stroke(colour, 2.0 * reach).opacity(0.13))];
    let ring = if rank == 0 { stroke(colour, 2.2) } else { stroke(colour, 3.0).dashed(9.0, 8.0) };
    shapes.extend(corners.iter().map(|(_, at)| Shape::circle(*at, reach, ring)));
    Shape::group(shapes).class("node-set")
}

fn centroid(nodes: &[NodeId], layout: &Layout) -> Point {
    let places = nodes.iter().filter_map(|node| layout.node(*node));
    let (sum, count) =
        places.fold((Point::default(), 0.0_f64), |(sum, count), at| (sum.moved(at.x, at.y), count + 1.0));
    Point::new(sum.x / count.max(1.0), sum.y / count.max(1.0))
}

/// Draws a caption near `at`, or else near one of `members`. If there are members, the closest node is one of them:
/// beside another node, the caption would seem to describe that node.
fn caption(
    (text, colour): (&str, Colour),
    at: Point,
    members: &[NodeId],
    layout: &Layout,
    floor: &mut Occupancy,
) -> Option<Shape> {
    let bold = font(colour, (layout.space.font_size * 0.9).max(10.5)).bold();
    let size = (bold.width(text) + bold.size * 0.8, bold.size * 1.6);
    let is_clear =
        |bounds: &Bounds| members.is_empty() || closest(*bounds, layout).is_some_and(|node| members.contains(&node));
    let mut starts = core::iter::once(at).chain(members.iter().filter_map(|node| layout.node(*node)));
    let bounds = starts.find_map(|start| floor.free_positions(start, size, layout.area).find(is_clear))?;
    floor.boxes.push(bounds);
    let plate = Shape::rect(bounds.from, size, 5.0, fill(BACKGROUND).stroke(colour, 1.0));
    Some(Shape::group(vec![
        plate,
        Shape::text(bounds.center().moved(0.0, bold.size * 0.35), text, bold).test("node-set").label(),
    ]))
}

/// The node that is closest to the centre of `bounds`.
fn closest(bounds: Bounds, layout: &Layout) -> Option<NodeId> {
    let distances = layout.nodes().map(|(node, at)| (node, at.distance(bounds.center())));
    distances.reduce(|best, other| if other.1 < best.1 { other } else { best }).map(|(node, _)| node)
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::Time;

    use super::*;
    use crate::draw::cluster::{ClusterPicture, Highlights};
    use crate::draw::round_tests::{played, tagged};
    use crate::scene::layout::{Size, Space};
    use crate::shape::Geometry;

    #[test]
    fn caption_is_closest_to_a_member_of_its_set() {
        let details = Details { quorums: true, values: true, ..Details::default() };
        let mut checked = 0;
        for (page, ms) in [(1, 548), (2, 544), (3, 552)] {
            let mut timeline = played(&format!("pbft-two-faced-primary/{page}"), ms);
            let view = timeline.view_at(timeline.position_at(Time(ms * 1_000)));
            for (width, height, font_size) in [(795.0, 638.0, 14.0), (488.0, 368.0, 14.0), (390.0, 354.0, 11.5)] {
                let space = Space { size: Size { width, height }, reserved: (2.0, 2.0), font_size };
                let picture = ClusterPicture::new(view, Layout::new(space, &details.cast(view)), details, false);
                let (shapes, sets) = (picture.nodes(&Highlights::default()), view_model::node_sets(view));
                for caption in tagged(&shapes, "node-set") {
                    let Geometry::Text(at, text, font) = &caption.geometry else { continue };
                    let Some(set) = sets.iter().find(|set| text.ends_with(&set.predicate)) else { continue };
                    let centre = Bounds::new(at.moved(0.0, -font.size * 0.35), 0.0, 0.0);
                    let node = closest(centre, &picture.layout).expect("a node");
                    assert!(set.nodes.contains(&node), "page {page} at {width}: `{text}` is beside {node}");
                    checked += 1;
                }
            }
        }
        assert!(checked >= 15, "only {checked} of 18 captions are drawn");
    }
}
