//! Points, curves and polygons in screen pixels.
//!
//! Floating point is safe here, because rendering never affects the simulation. Read `layout` next.

use core::fmt;

// Use the browser's implementations to keep the wasm binary small.
#[cfg(target_family = "wasm")]
pub use js_sys::Math::{atan2, cos, sin};
#[cfg(not(target_family = "wasm"))]
pub use libm::{atan2, cos, sin};

/// A point in pixels, relative to the upper left corner of the picture.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Point {
    /// The horizontal coordinate, increasing to the right.
    pub x: f64,
    /// The vertical coordinate, increasing downwards.
    pub y: f64,
}

/// Formats a number with a fixed count of decimals. Keeps the standard library's float formatting out of the wasm
/// binary.
#[derive(Clone, Copy, Debug)]
pub struct FixedDecimal(pub f64, pub u32);

impl fmt::Display for FixedDecimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(value, decimals) = *self;
        let scale = 10u64.pow(decimals);
        let scaled = (value.abs() * scale as f64 + 0.5) as u64;
        let sign = if value < 0.0 && scaled > 0 { "-" } else { "" };
        match decimals as usize {
            0 => write!(f, "{sign}{scaled}"),
            width => write!(f, "{sign}{}.{:0width$}", scaled / scale, scaled % scale),
        }
    }
}

/// Formats the point as `x y`, as in an SVG path.
impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", FixedDecimal(self.x, 1), FixedDecimal(self.y, 1))
    }
}

impl Point {
    /// Creates a point.
    #[must_use]
    pub const fn new(x: f64, y: f64) -> Self {
        Self { x, y }
    }

    /// Returns this point translated by the given offsets.
    #[must_use]
    pub fn moved(self, right: f64, down: f64) -> Self {
        Self::new(self.x + right, self.y + down)
    }

    /// The point `distance` pixels from this one at `angle` (in radians, clockwise from the positive x axis).
    #[must_use]
    pub fn polar(self, angle: f64, distance: f64) -> Self {
        Self::new(self.x + distance * cos(angle), self.y + distance * sin(angle))
    }

    /// Distance between two points.
    #[must_use]
    pub fn distance(self, other: Self) -> f64 {
        ((self.x - other.x).powi(2) + (self.y - other.y).powi(2)).sqrt()
    }

    /// Interpolates linearly between this point (`t` = 0) and `other` (`t` = 1).
    #[must_use]
    pub fn towards(self, other: Self, t: f64) -> Self {
        Self::new(self.x + (other.x - self.x) * t, self.y + (other.y - self.y) * t)
    }
}

/// One direction of a link: a quadratic Bézier curve that bends to the right of its direction of travel, so that the
/// two directions never overlap.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Lane {
    /// The start point, on the sender's outline.
    pub from: Point,
    /// The control point.
    pub control: Point,
    /// The end point, on the receiver's outline.
    pub to: Point,
}

/// How far an unobstructed lane bends, as a fraction of its length.
pub const BEND: f64 = 0.055;

impl Lane {
    /// Creates the lane between the outlines of two circles. It bends to the right by the fraction `bend` of its
    /// length.
    #[must_use]
    pub fn between(from: Point, from_radius: f64, to: Point, to_radius: f64, bend: f64) -> Self {
        let middle = from.towards(to, 0.5);
        let control = middle.moved(-(to.y - from.y) * bend * 2.0, (to.x - from.x) * bend * 2.0);
        let start = from.towards(control, share_up_to_half(from_radius, from.distance(control)));
        let end = to.towards(control, share_up_to_half(to_radius, to.distance(control)));
        Self { from: start, control, to: end }
    }

    /// The point at curve parameter `t`, which is clamped to 0..=1.
    #[must_use]
    pub fn point_at(&self, t: f64) -> Point {
        let t = t.clamp(0.0, 1.0);
        self.from.towards(self.control, t).towards(self.control.towards(self.to, t), t)
    }

    /// The direction of travel at curve parameter `t`, in degrees.
    #[must_use]
    pub fn heading(&self, t: f64) -> f64 {
        let tangent_start = self.from.towards(self.control, t);
        let tangent_end = self.control.towards(self.to, t);
        atan2(tangent_end.y - tangent_start.y, tangent_end.x - tangent_start.x).to_degrees()
    }

    /// The curve as an SVG path.
    #[must_use]
    pub fn path(&self) -> String {
        format!("M{}Q{} {}", self.from, self.control, self.to)
    }

    /// The curve up to `t` as an SVG path. Used for the stub of a cut link.
    #[must_use]
    pub fn path_until(&self, t: f64) -> String {
        let control = self.from.towards(self.control, t);
        let end = self.point_at(t);
        format!("M{}Q{control} {end}", self.from)
    }
}

fn share_up_to_half(part: f64, whole: f64) -> f64 {
    if whole > 0.0 { (part / whole).min(0.5) } else { 0.0 }
}

/// Whether a point lies inside a closed polygon, such as a lasso (even-odd rule).
#[must_use]
pub fn polygon_contains(polygon: &[Point], point: Point) -> bool {
    let mut is_inside = false;
    for (index, edge_start) in polygon.iter().enumerate() {
        let edge_end = polygon[(index + 1) % polygon.len()];
        let spans_y = (edge_start.y > point.y) != (edge_end.y > point.y);
        if !spans_y {
            continue;
        }
        let edge_x =
            (edge_end.x - edge_start.x) * (point.y - edge_start.y) / (edge_end.y - edge_start.y) + edge_start.x;
        if point.x < edge_x {
            is_inside = !is_inside;
        }
    }
    is_inside
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fixed_decimal_matches_std_formatting() {
        for value in [0.0, 0.04, -0.96, 9.996, 1_234.567, -17.03] {
            for decimals in 0..4 {
                assert_eq!(FixedDecimal(value, decimals).to_string(), format!("{value:.*}", decimals as usize));
            }
        }
    }

    const LEFT: Point = Point::new(0.0, 0.0);
    const RIGHT: Point = Point::new(200.0, 0.0);

    #[test]
    fn lane_starts_and_ends_on_node_outlines() {
        let lane = Lane::between(LEFT, 30.0, RIGHT, 20.0, BEND);
        assert!((lane.point_at(0.0).distance(LEFT) - 30.0).abs() < 1e-6);
        assert!((lane.point_at(1.0).distance(RIGHT) - 20.0).abs() < 1e-6);
    }

    #[test]
    fn opposite_lanes_do_not_overlap() {
        let outbound = Lane::between(LEFT, 30.0, RIGHT, 30.0, BEND);
        let inbound = Lane::between(RIGHT, 30.0, LEFT, 30.0, BEND);
        assert!(outbound.point_at(0.5).distance(inbound.point_at(0.5)) > 20.0);
    }

    #[test]
    fn lane_parameter_is_clamped() {
        let lane = Lane::between(LEFT, 30.0, RIGHT, 30.0, BEND);
        assert_eq!(lane.point_at(1.7), lane.point_at(1.0));
        assert_eq!(lane.point_at(-3.0), lane.point_at(0.0));
    }

    #[test]
    fn polygon_contains_only_interior_points() {
        let square = [LEFT, RIGHT, Point::new(200.0, 200.0), Point::new(0.0, 200.0)];
        assert!(polygon_contains(&square, Point::new(50.0, 50.0)));
        assert!(!polygon_contains(&square, Point::new(250.0, 50.0)));
        assert!(!polygon_contains(&[], Point::new(0.0, 0.0)));
    }
}
