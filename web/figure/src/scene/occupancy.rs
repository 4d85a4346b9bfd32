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
    pub center: Point,
    /// The distance to keep from `center`, in pixels.
    pub distance: f64,
    /// The centre of the ring. Positions that face away from it are preferred.
    pub ring_center: Point,
    /// The region that the box must stay in.
    pub region: Bounds,
    /// Whether positions that face `ring_center` are allowed.
    pub may_face_inward: bool,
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
    /// Whether `bounds` lies inside `region` and overlaps no occupied region.
    #[must_use]
    pub fn is_free(&self, bounds: Bounds, region: Bounds) -> bool {
        let tolerant_region = region.grown(0.01);
        let is_inside = tolerant_region.union(bounds) == tolerant_region;
        is_inside
            && self.discs.iter().all(|(center, radius)| bounds.distance(*center) >= *radius)
            && self.boxes.iter().all(|other| !other.overlaps(bounds.grown(2.0)))
    }

    /// Finds a free position for a box of the given size, preferring the direction away from `request.ring_center`.
    #[must_use]
    pub fn find_space_beside(&self, request: PlacementRequest, (width, height): (f64, f64)) -> Option<Bounds> {
        let PlacementRequest { center, distance, ring_center, region, may_face_inward } = request;
        let length = center.distance(ring_center).max(1.0);
        let mut candidates = Vec::new();
        for (index, (x, y)) in DIRECTIONS.into_iter().enumerate() {
            // Scales a diagonal direction to unit length.
            let unit_scale = if x != 0.0 && y != 0.0 { FRAC_1_SQRT_2 } else { 1.0 };
            let outwardness = (x * (center.x - ring_center.x) + y * (center.y - ring_center.y)) / length * unit_scale;
            // Prefer horizontal and vertical directions, which are easier to read than diagonal ones.
            let score = outwardness + 1.5 * (unit_scale - 1.0);
            let anchor = center.moved(x * distance * unit_scale, y * distance * unit_scale);
            let corner = anchor.moved((x - 1.0) * width / 2.0, (y - 1.0) * height / 2.0);
            candidates.push(Candidate { index, score, corner });
        }
        small_sort::sort(&mut candidates, |first, second| {
            let is_tie = (first.score - second.score).abs() < 0.01;
            if is_tie { first.index < second.index } else { first.score > second.score }
        });

        for Candidate { score, corner, .. } in candidates {
            // Clamp the box to the allowed region.
            let left = corner.x.min(region.to.x - width).max(region.from.x);
            let top = corner.y.min(region.to.y - height).max(region.from.y);
            let bounds = Bounds::new(Point::new(left, top), width, height);
            let is_allowed = may_face_inward || score > -0.1;
            if is_allowed && self.is_free(bounds, region) {
                return Some(bounds);
            }
        }
        None
    }

    /// Finds a free position for a box of the given size, searching outwards from `center`.
    #[must_use]
    pub fn find_space_near(&self, center: Point, size: (f64, f64), region: Bounds) -> Option<Bounds> {
        self.free_positions(center, size, region).next()
    }

    /// Like [`find_space_near`](Self::find_space_near), but slower: it searches all of `region`, and so finds the gaps
    /// of a crowded picture.
    #[must_use]
    pub fn find_nearest_space(&self, center: Point, (width, height): (f64, f64), region: Bounds) -> Option<Bounds> {
        const STEPS: u8 = 32;
        let diagonal_point =
            |step: u8| region.from.towards(region.to.moved(-width, -height), f64::from(step) / f64::from(STEPS));
        let mut best: Option<Bounds> = None;
        for row in 0..=STEPS {
            for column in 0..=STEPS {
                let bounds = Bounds::new(Point::new(diagonal_point(column).x, diagonal_point(row).y), width, height);
                let is_closer =
                    best.is_none_or(|best| bounds.center().distance(center) < best.center().distance(center));
                if is_closer && self.is_free(bounds, region) {
                    best = Some(bounds);
                }
            }
        }
        best
    }

    /// The free positions for a box of the given size, from `center` outwards.
    pub fn free_positions(&self, center: Point, size: (f64, f64), region: Bounds) -> impl Iterator<Item = Bounds> {
        let (width, height) = size;
        let ring_of_centres = move |step: u8| {
            DIRECTIONS.map(|(x, y)| center.moved(x * f64::from(step) * 14.0, y * f64::from(step) * 10.0))
        };
        let centres = core::iter::once(center).chain((1..16).flat_map(ring_of_centres));
        let candidates =
            centres.map(move |center| Bounds::new(center.moved(-width / 2.0, -height / 2.0), width, height));
        candidates.filter(move |bounds| self.is_free(*bounds, region))
    }
}
