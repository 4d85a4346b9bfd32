//! Routes messages around nodes and their labels, and keeps moving labels clear of other shapes.

use core::cell::RefCell;

use quorumscope_core::record::Endpoint;

use super::geometry::{BEND, Lane, Point};
use super::layout::{Layout, MAX_RING_NODES};
use super::occupancy::Occupancy;
use crate::shape::Bounds;

/// The bends that a route may have, in order of preference.
const BENDS: [f64; 11] = [BEND, 0.02, 0.14, -0.06, 0.24, -0.15, 0.34, -0.24, -0.34, 0.46, -0.46];

/// The number of segments into which a route is divided to test it.
const SEGMENT_COUNT: u8 = 14;

/// The routes of one picture. Each is computed once, however many messages and frames use it.
#[derive(Clone, Debug, Default)]
pub struct Routes {
    labels: Vec<Bounds>,
    /// Sender, receiver and route. It has at most one element for each pair of endpoints in the layout.
    cache: RefCell<Vec<(Endpoint, Endpoint, Lane)>>,
}

impl Routes {
    /// Creates routes that avoid `labels`.
    #[must_use]
    pub fn new(labels: Vec<Bounds>) -> Self {
        Self { labels, cache: RefCell::default() }
    }

    /// The boxes that the routes avoid.
    #[must_use]
    pub fn labels(&self) -> &[Bounds] {
        &self.labels
    }

    /// Returns the result of [`route`]. `layout` must be the same in every call.
    #[must_use]
    pub fn between(&self, layout: &Layout, from: Endpoint, to: Endpoint) -> Option<Lane> {
        let mut cache = self.cache.borrow_mut();
        if let Some((.., lane)) = cache.iter().find(|(sender, receiver, _)| *sender == from && *receiver == to) {
            return Some(*lane);
        }
        let lane = route(layout, &self.labels, from, to)?;
        cache.push((from, to, lane));
        Some(lane)
    }
}

/// Returns the curve from `from` to `to` that best avoids the other nodes and `labels`, and stays in the picture or
/// on its side of a partition. Returns `None` if an endpoint is not in the layout.
#[must_use]
pub fn route(layout: &Layout, labels: &[Bounds], from: Endpoint, to: Endpoint) -> Option<Lane> {
    let mut best = layout.lane(from, to)?;
    // A grid of nodes has no clear routes.
    if layout.nodes().count() > MAX_RING_NODES {
        return Some(best);
    }
    let clearance = layout.space.font_size;
    let size = layout.space.size;
    let mut region = Bounds::new(Point::default(), size.width, size.height).grown(-clearance);
    if let (Endpoint::Node(from), Endpoint::Node(to)) = (from, to)
        && let Some(side) = layout.side(from).filter(|side| side.nodes.contains(&to))
    {
        region = side.inside;
    }

    let mut min_cost = f64::INFINITY;
    for bend in BENDS {
        let lane = layout.bent_lane(from, to, bend)?;
        // The sum of the depths, in pixels, by which the lane enters obstacles. A detour must be worth its length.
        let mut cost = (bend - BEND).abs() * 4.0 * clearance;
        for step in 1..SEGMENT_COUNT {
            if cost >= min_cost {
                break;
            }
            let point = lane.point_at(f64::from(step) / f64::from(SEGMENT_COUNT));
            cost += 4.0 * region.distance(point);
            for (node, center) in layout.nodes() {
                if ![from, to].contains(&Endpoint::Node(node)) {
                    cost += 2.0 * (layout.radius + 0.4 * clearance - center.distance(point)).max(0.0);
                }
            }
            for label in labels {
                cost += (clearance - label.distance(point)).max(0.0);
            }
        }
        if cost < min_cost {
            min_cost = cost;
            best = lane;
        }
    }
    Some(best)
}

/// Moves `label` so that it lies in `region` and overlaps nothing in `occupancy`. Returns `None` if
/// there is no space.
///
/// Obstacles push the label away, so it slides along them as its message moves. Only if it is stuck does it jump.
#[must_use]
pub fn displace(label: Bounds, occupancy: &Occupancy, region: Bounds) -> Option<Bounds> {
    const MAX_PUSH_ROUNDS: usize = 4;
    /// The gap that a push leaves, in pixels.
    const GAP: f64 = 2.5;

    let mut bounds = label;
    for _ in 0..MAX_PUSH_ROUNDS {
        for (disc_center, radius) in &occupancy.discs {
            let depth = radius + GAP - bounds.distance(*disc_center);
            if depth > 0.0 {
                let centre = bounds.center();
                let scale = depth / centre.distance(*disc_center).max(1.0);
                bounds = bounds.moved((centre.x - disc_center.x) * scale, (centre.y - disc_center.y) * scale);
            }
        }
        for obstacle in occupancy.boxes.iter().map(|obstacle| obstacle.grown(GAP)) {
            if obstacle.overlaps(bounds) {
                let shift_x = shorter_shift(obstacle.from.x - bounds.to.x, obstacle.to.x - bounds.from.x);
                let shift_y = shorter_shift(obstacle.from.y - bounds.to.y, obstacle.to.y - bounds.from.y);
                bounds =
                    if shift_x.abs() < shift_y.abs() { bounds.moved(shift_x, 0.0) } else { bounds.moved(0.0, shift_y) };
            }
        }
        bounds = bounds.moved((region.from.x - bounds.from.x).max(0.0), (region.from.y - bounds.from.y).max(0.0));
        bounds = bounds.moved((region.to.x - bounds.to.x).min(0.0), (region.to.y - bounds.to.y).min(0.0));
        if occupancy.is_free(bounds, region) {
            return Some(bounds);
        }
    }
    occupancy.find_space_near(label.center(), (label.to.x - label.from.x, label.to.y - label.from.y), region)
}

fn shorter_shift(first: f64, second: f64) -> f64 {
    if first.abs() < second.abs() { first } else { second }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scene::layout::Size;
    use crate::scene::layout::tests::layout;

    #[test]
    fn client_requests_pass_behind_no_node() {
        let mut obstructed_count = 0;
        for count in 3..=7 {
            let layout = layout(Size { width: 1022.0, height: 744.0 }, count);
            let crosses_node = |lane: Lane| {
                let mut points = (0..=100).map(|step| lane.point_at(f64::from(step) / 100.0));
                points.any(|point| layout.nodes().any(|(_, at)| at.distance(point) < layout.radius))
            };
            for from in layout.clients().map(|(client, _)| Endpoint::Client(client)) {
                for to in layout.nodes().map(|(node, _)| Endpoint::Node(node)) {
                    if layout.lane(from, to).is_some_and(crosses_node) {
                        obstructed_count += 1;
                    }
                    let lane = route(&layout, &[], from, to).expect("both ends are in the layout");
                    assert!(!crosses_node(lane), "{from:?} to {to:?} of {count}");
                }
            }
        }
        assert!(obstructed_count > 0, "no case needed a detour");
    }

    #[test]
    fn label_slides_past_a_node() {
        let occupancy = Occupancy { discs: vec![(Point::new(200.0, 200.0), 40.0)], boxes: Vec::new() };
        let picture = Bounds::new(Point::default(), 400.0, 400.0);
        let displaced_at = |x: u16| {
            displace(Bounds::new(Point::new(f64::from(x), 160.0), 60.0, 20.0), &occupancy, picture)
                .expect("there is space")
        };
        for x in 0..300 {
            assert!(
                occupancy.is_free(displaced_at(x), picture)
                    && displaced_at(x).from.distance(displaced_at(x + 1).from) < 6.0,
                "at {x}"
            );
        }
    }
}
