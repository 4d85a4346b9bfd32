//! Collision-free placement of labels: each takes the first candidate position that overlaps nothing.

use core::f64::consts::FRAC_1_SQRT_2;

use quorumscope_core::internal::small_sort;

use super::geometry::Point;
use crate::shape::Bounds;

/// The eight candidate directions, in tie-breaking order.
const DIRECTIONS: [(f64, f64); 8] =
    [(0.0, 1.0), (1.0, 0.0), (-1.0, 0.0), (0.0, -1.0), (1.0, -1.0), (-1.0, -1.0), (1.0, 1.0), (-1.0, 1.0)];

/// The occupied regions of a picture.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Occupancy {
    /// The occupied circles, as centre and radius.
    pub discs: Vec<(Point, f64)>,
    /// The occupied rectangles.
    pub boxes: Vec<Bounds>,
}

/// A request to place a box next to a round shape.
#[derive(Clone, Copy, Debug)]
pub struct PlacementRequest {
    /// The centre of the shape.
    pub at: Point,
    /// The distance to keep from `at`, in pixels.
    pub reach: f64,
    /// The centre of the ring. Positions that face away from it are preferred.
    pub middle: Point,
    /// The region that the box must stay in.
    pub within: Bounds,
    /// Whether positions that face `middle` are allowed.
    pub inward: bool,
}

/// A possible position of a box.
#[derive(Clone, Copy)]
struct Candidate {
    /// The index of its direction in [`DIRECTIONS`].
    index: usize,
    /// Higher is better.
    score: f64,
    corner: Point,
}

impl Occupancy {
    /// Whether `bounds` lies inside `within` and overlaps no occupied region.
    #[must_use]
    pub fn is_free(&self, bounds: Bounds, within: Bounds) -> bool {
        let region = within.grown(0.01);
        let is_inside = region.with(bounds) == region;
        is_inside
            && self.discs.iter().all(|(at, radius)| bounds.distance(*at) >= *radius)
            && self.boxes.iter().all(|other| !other.overlaps(bounds.grown(2.0)))
    }

    /// Finds a free position for a box of the given size, preferring the direction away from `request.middle`.
    #[must_use]
    pub fn beside(&self, request: PlacementRequest, (width, height): (f64, f64)) -> Option<Bounds> {
        let PlacementRequest { at, reach, middle, within, inward } = request;
        let length = at.distance(middle).max(1.0);
        let mut candidates = Vec::new();
        for (index, (x, y)) in DIRECTIONS.into_iter().enumerate() {
            // Scales a diagonal direction to unit length.
            let norm = if x != 0.0 && y != 0.0 { FRAC_1_SQRT_2 } else { 1.0 };
            let outwardness = (x * (at.x - middle.x) + y * (at.y - middle.y)) / length * norm;
            // Prefer horizontal and vertical directions, which are easier to read than diagonal ones.
            let score = outwardness + 1.5 * (norm - 1.0);
            let anchor = at.moved(x * reach * norm, y * reach * norm);
            let corner = anchor.moved((x - 1.0) * width / 2.0, (y - 1.0) * height / 2.0);
            candidates.push(Candidate { index, score, corner });
        }
        small_sort::sort(&mut candidates, |a, b| {
            let is_tie = (a.score - b.score).abs() < 0.01;
            if is_tie { a.index < b.index } else { a.score > b.score }
        });

        for Candidate { score, corner, .. } in candidates {
            // Clamp the box to the allowed region.
            let left = corner.x.min(within.to.x - width).max(within.from.x);
            let top = corner.y.min(within.to.y - height).max(within.from.y);
            let bounds = Bounds::new(Point::new(left, top), width, height);
            let is_allowed = inward || score > -0.1;
            if is_allowed && self.is_free(bounds, within) {
                return Some(bounds);
            }
        }
        None
    }

    /// Finds a free position for a box of the given size, searching outwards from `at`.
    #[must_use]
    pub fn near(&self, at: Point, size: (f64, f64), within: Bounds) -> Option<Bounds> {
        self.free_positions(at, size, within).next()
    }

    /// Like [`near`](Self::near), but slower: it searches all of `within`, and so finds the gaps of a crowded picture.
    #[must_use]
    pub fn nearest(&self, at: Point, (width, height): (f64, f64), within: Bounds) -> Option<Bounds> {
        const STEPS: u8 = 32;
        let diagonal_point =
            |step: u8| within.from.towards(within.to.moved(-width, -height), f64::from(step) / f64::from(STEPS));
        let mut best: Option<Bounds> = None;
        for row in 0..=STEPS {
            for column in 0..=STEPS {
                let bounds = Bounds::new(Point::new(diagonal_point(column).x, diagonal_point(row).y), width, height);
                let is_closer = best.is_none_or(|best| bounds.center().distance(at) < best.center().distance(at));
                if is_closer && self.is_free(bounds, within) {
                    best = Some(bounds);
                }
            }
        }
        best
    }

    /// The free positions for a box of the given size, from `at` outwards.
    pub fn free_positions(&self, at: Point, size: (f64, f64), within: Bounds) -> impl Iterator<Item = Bounds> {
        let (width, height) = size;
        let ring =
            move |step: u8| DIRECTIONS.map(|(x, y)| at.moved(x * f64::from(step) * 14.0, y * f64::from(step) * 10.0));
        let centres = core::iter::once(at).chain((1..16).flat_map(ring));
        let candidates = centres.map(move |at| Bounds::new(at.moved(-width / 2.0, -height / 2.0), width, height));
        candidates.filter(move |bounds| self.is_free(*bounds, within))
    }
}
