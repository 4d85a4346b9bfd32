//! The layout of a scenario's steps above the timeline.
//!
//! Each step has a handle whose left edge marks its time. Handles never overlap: one that would is pushed to the right,
//! and is left out if that takes it too far from its time. The number of handles is therefore bounded by the width.

use quorumscope_core::types::Time;

use super::motion::Micros;
use super::ruler::Ruler;

/// The minimum width of a handle in pixels, which is the minimum size of a touch target (WCAG 2.2, 2.5.8).
const MIN_WIDTH: f64 = 24.0;
/// The maximum width of a handle in pixels. A longer sentence is cut off.
const MAX_WIDTH: f64 = 260.0;
/// The gap between two handles in pixels.
const GAP: f64 = 2.0;
/// The maximum distance between a handle and its time, in pixels.
const MAX_PUSH: f64 = 4.0 * (MIN_WIDTH + GAP);

/// The place of one step.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Handle {
    /// The step's index in the scenario.
    pub index: usize,
    /// The step's time.
    pub at: Time,
    /// The left edge in pixels.
    pub x: f64,
    /// The available width in pixels.
    pub width: f64,
}

/// Places the steps whose times are known and on the ruler. `times` has one item for each step of the scenario.
#[must_use]
pub fn handles(times: impl Iterator<Item = Option<Time>>, ruler: &Ruler) -> Vec<Handle> {
    let mut steps: Vec<Handle> = Vec::new();
    for (index, at) in times.enumerate() {
        if let Some(at) = at.filter(|at| ruler.shows(at.0 as f64)) {
            // A step that waits may run after later ones.
            let place = steps.partition_point(|other| other.at <= at);
            steps.insert(place, Handle { index, at, x: ruler.x(at.0 as f64), width: MIN_WIDTH });
        }
    }
    let mut placed: Vec<Handle> = Vec::new();
    for step in steps {
        let free = placed.last().map_or(0.0, |last| last.x + MIN_WIDTH + GAP);
        let x = step.x.min(ruler.width - MIN_WIDTH).max(free);
        if x - step.x > MAX_PUSH || x + MIN_WIDTH > ruler.width {
            continue;
        }
        if let Some(last) = placed.last_mut() {
            last.width = (x - GAP - last.x).min(MAX_WIDTH);
        }
        placed.push(Handle { x, width: (ruler.width - x).min(MAX_WIDTH), ..step });
    }
    placed
}

/// The time of a step at `from` after a drag by `pixels`. It stays on the ruler, and snaps to a round number.
#[must_use]
pub fn dragged(from: Time, pixels: f64, ruler: &Ruler) -> Time {
    let per_pixel: Micros = (ruler.to - ruler.from) / ruler.width;
    let grid = [1_000, 10_000].into_iter().find(|grid| *grid as f64 >= per_pixel).unwrap_or(100_000);
    let time = ruler.time(ruler.x(from.0 as f64) + pixels) as u64;
    Time((time + grid / 2) / grid * grid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crowded_handles_neither_overlap_nor_stray() {
        let ruler = Ruler::new(0.0, 1_000_000.0, 370.0);
        let placed = handles((0..=500).map(|step| Some(Time(step * 2_000))), &ruler);
        assert!(placed.len() >= 10 && placed.windows(2).all(|pair| pair[0].x + pair[0].width < pair[1].x));
        for Handle { at, x, width, .. } in placed {
            assert!(x - ruler.x(at.0 as f64) <= MAX_PUSH && width > MIN_WIDTH - 0.01 && x + width <= ruler.width);
        }
    }

    #[test]
    fn handles_are_ordered_by_known_time() {
        let times = [Some(Time(700_000)), None, Some(Time(200_000)), Some(Time(9_000_000))];
        let placed = handles(times.into_iter(), &Ruler::new(0.0, 1_000_000.0, 900.0));
        assert_eq!(placed.iter().map(|handle| handle.index).collect::<Vec<_>>(), [2, 0]);
    }

    #[test]
    fn drag_snaps_and_stays_on_ruler() {
        let ruler = Ruler::new(0.0, 2_000_000.0, 1_024.0);
        assert_eq!([101.0, -900.0].map(|pixels| dragged(Time(600_123), pixels, &ruler)), [Time(800_000), Time(0)]);
    }
}
