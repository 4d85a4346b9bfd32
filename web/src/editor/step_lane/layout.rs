//! The layout of a scenario's steps above the timeline.
//!
//! Each step has a handle whose left edge marks its time, in one of two rows. Handles never overlap: one that would is
//! pushed to the right, and is left out if that takes it too far from its time. The width therefore bounds their number.

use quorumscope_core::types::Time;

use crate::scene::motion::Micros;
use crate::scene::ruler::Ruler;

/// The minimum width of a handle in pixels, which is the minimum size of a touch target (WCAG 2.2, 2.5.8).
const MIN_WIDTH: f64 = 24.0;
/// The width in pixels that each handle gets if all steps fit. It holds the first word of any sentence.
const READABLE_WIDTH: f64 = 90.0;
/// The estimated width of a character, and the width of a handle's border and padding, in pixels.
const CHARACTER_WIDTH: f64 = 6.6;
const PADDING: f64 = 12.0;
/// The maximum width of a handle in pixels. A longer sentence is cut off.
const MAX_WIDTH: f64 = 260.0;
/// The gap between two handles in pixels.
const GAP: f64 = 2.0;
/// The maximum distance between a handle and its time, in pixels.
const MAX_DISPLACEMENT: f64 = 4.0 * (MIN_WIDTH + GAP);

/// The position of one step.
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
    /// The row: 0 is next to the timeline, and 1 is above.
    pub row: usize,
}

impl Handle {
    /// As many whole words of the step's `sentence` as fit, or else the step's number.
    #[must_use]
    pub fn label(self, sentence: &str) -> String {
        let max_characters = ((self.width - PADDING) / CHARACTER_WIDTH) as usize;
        let mut text = sentence.trim_end_matches('.');
        if text.chars().count() <= max_characters {
            return text.into();
        }
        while let Some((shorter, _)) = text.rsplit_once(' ') {
            text = shorter.trim_end_matches([',', ':']);
            if text.chars().count() + 2 <= max_characters {
                return format!("{text}…");
            }
        }
        (self.index + 1).to_string()
    }
}

/// Places the steps whose times are known and on the ruler. `times` has one item for each step of the scenario.
#[must_use]
pub fn place_handles(times: impl Iterator<Item = Option<Time>>, ruler: &Ruler) -> Vec<Handle> {
    let mut steps: Vec<Handle> = Vec::new();
    for (index, at) in times.enumerate() {
        if let Some(at) = at.filter(|at| ruler.contains(Micros::from(*at))) {
            // A step that waits may run after later ones.
            let position = steps.partition_point(|other| other.at <= at);
            steps.insert(position, Handle { index, at, x: ruler.x(Micros::from(at)), width: MIN_WIDTH, row: 0 });
        }
    }
    let readable_handles = arrange_in_rows(&steps, READABLE_WIDTH, ruler.width);
    if readable_handles.len() == steps.len() {
        readable_handles
    } else {
        arrange_in_rows(&steps, MIN_WIDTH, ruler.width)
    }
}

/// Puts `steps` into alternating rows, with at least `min_width` pixels for each.
fn arrange_in_rows(steps: &[Handle], min_width: f64, lane_width: f64) -> Vec<Handle> {
    let mut handles: Vec<Handle> = Vec::new();
    for step in steps {
        let row = handles.len() % 2;
        let previous = handles.iter_mut().rfind(|other| other.row == row);
        let first_free_x = previous.as_ref().map_or(0.0, |previous| previous.x + min_width + GAP);
        let x = step.x.min(lane_width - MIN_WIDTH).max(first_free_x);
        if x - step.x > MAX_DISPLACEMENT || x + MIN_WIDTH > lane_width {
            continue;
        }
        if let Some(previous) = previous {
            previous.width = (x - GAP - previous.x).min(MAX_WIDTH);
        }
        handles.push(Handle { x, width: (lane_width - x).min(MAX_WIDTH), row, ..*step });
    }
    handles
}

/// The time of a step at `start_time` after a drag by `pixels`. It stays on the ruler, and snaps to a round number.
#[must_use]
pub fn time_after_drag(start_time: Time, pixels: f64, ruler: &Ruler) -> Time {
    let time_per_pixel = (ruler.to - ruler.from) / ruler.width;
    let grid_us = [1_000, 10_000].into_iter().find(|grid_us| *grid_us as f64 >= time_per_pixel.0).unwrap_or(100_000);
    let time = ruler.time(ruler.x(Micros::from(start_time)) + pixels).whole_micros();
    Time((time + grid_us / 2) / grid_us * grid_us)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crowded_handles_neither_overlap_nor_stray() {
        let ruler = Ruler::new(Micros::ZERO, Micros(1_000_000.0), 370.0);
        let handles = place_handles((0..=500).map(|step| Some(Time(step * 2_000))), &ruler);
        assert!(handles.len() >= 10 && handles.windows(2).all(|pair| pair[0].row != pair[1].row));
        assert!(handles.windows(3).all(|three| three[0].x + three[0].width < three[2].x));
        for Handle { at, x, width, .. } in handles {
            assert!(
                x - ruler.x(Micros::from(at)) <= MAX_DISPLACEMENT
                    && width > MIN_WIDTH - 0.01
                    && x + width <= ruler.width
            );
        }
    }

    #[test]
    fn handles_are_ordered_by_known_time() {
        let times = [Some(Time(700_000)), None, Some(Time(200_000)), Some(Time(9_000_000))];
        let handles = place_handles(times.into_iter(), &Ruler::new(Micros::ZERO, Micros(1_000_000.0), 900.0));
        assert_eq!(handles.iter().map(|handle| handle.index).collect::<Vec<_>>(), [2, 0]);
    }

    #[test]
    fn simultaneous_steps_keep_whole_words() {
        let labels = |count| -> Vec<String> {
            let handles =
                place_handles((0..count).map(|_| Some(Time(0))), &Ruler::new(Micros::ZERO, Micros(1_000_000.0), 900.0));
            handles.iter().map(|handle| handle.label("Partition the network.")).collect()
        };
        assert_eq!(labels(3), ["Partition…", "Partition the network", "Partition the network"]);
        assert_eq!(labels(8)[..2], ["1", "2"]);
    }

    #[test]
    fn drag_snaps_and_stays_on_ruler() {
        let ruler = Ruler::new(Micros::ZERO, Micros(2_000_000.0), 1_024.0);
        assert_eq!(
            [101.0, -900.0].map(|pixels| time_after_drag(Time(600_123), pixels, &ruler)),
            [Time(800_000), Time(0)]
        );
    }
}
