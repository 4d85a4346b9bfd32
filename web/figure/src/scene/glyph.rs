//! Icons shared by the web app and figures. Each is an SVG path; the constants are centred on the origin.

use super::geometry::Point;

/// A question mark, for a live node that does not report.
pub const QUESTION_MARK: &str = "M-3.6-3.4a3.6 3.4 0 1 1 5.4 3C.5.4 0 1 0 2.4M0 6.2v.1";
/// A crown, which marks a leader.
pub const CROWN: &str = "M-9.5 5.5-11-4.5-5-.5 0-7.5 5-.5 11-4.5 9.5 5.5Z";
/// An eye, which marks an observer.
pub const EYE: &str = "M-8.5 0Q0-8 8.5 0Q0 8-8.5 0ZM0-2A2 2 0 1 1 0 2A2 2 0 1 1 0-2Z";
/// A mask, which marks a Byzantine node.
pub const MASK: &str = "M-8-9.5Q-7-5.5-4.5-5Q0-6.5 4.5-5Q7-5.5 8-9.5Q9.5-3 7 .5Q6.5 7 0 9.5Q-6.5 7-7 .5Q-9.5-3-8-9.5Z";
/// The eyes and mouth of [`MASK`].
pub const MASK_EYES: &str = "M-4.8-.8-1.3 1.2M4.8-.8 1.3 1.2M-2.5 5Q0 3.5 2.5 5";
/// The marker for a link that is cut in one direction.
pub const BLADE: &str = "M0-8v16M-7-4.5-1.5 0-7 4.5";

/// The length of an arrowhead, in pixels.
const ARROWHEAD_LENGTH: f64 = 7.0;
/// Half the width of an arrowhead, in pixels.
const ARROWHEAD_HALF_WIDTH: f64 = 2.8;

/// A diagonal cross centred on `center` that extends `half_size` pixels to each side.
#[must_use]
pub fn cross(center: Point, half_size: f64) -> String {
    let diagonal = |rise: f64| format!("M{}L{}", center.moved(-half_size, -rise), center.moved(half_size, rise));
    diagonal(half_size) + &diagonal(-half_size)
}

/// The arrowhead for a line from `from` to `to`.
#[must_use]
pub fn arrowhead(from: Point, to: Point) -> String {
    let length = from.distance(to).max(1.0);
    let unit_x = (to.x - from.x) / length;
    let unit_y = (to.y - from.y) / length;
    let base = to.moved(-ARROWHEAD_LENGTH * unit_x, -ARROWHEAD_LENGTH * unit_y);
    let right_corner = base.moved(-ARROWHEAD_HALF_WIDTH * unit_y, ARROWHEAD_HALF_WIDTH * unit_x);
    let left_corner = base.moved(ARROWHEAD_HALF_WIDTH * unit_y, -ARROWHEAD_HALF_WIDTH * unit_x);
    format!("M{to}L{right_corner}L{left_corner}Z")
}
