//! Maps times to pixels on the timeline, and computes the axis labels.
//!
//! The caller chooses the time window.

use super::geometry::FixedDecimal;
use super::motion::Micros;

/// A linear scale from a time window to pixels.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Ruler {
    /// The start of the window.
    pub from: Micros,
    /// The end of the window.
    pub to: Micros,
    /// The width in pixels, including both margins.
    pub width: f64,
}

/// The margin at each end, in pixels, so that the cursor is never clipped.
pub const MARGIN: f64 = 12.0;

impl Ruler {
    /// Creates a ruler. A window shorter than one millisecond is extended to that length.
    #[must_use]
    pub fn new(from: Micros, to: Micros, width: f64) -> Self {
        Self { from, to: to.max(from + Micros(1_000.0)), width: width.max(2.0 * MARGIN + 1.0) }
    }

    /// The x coordinate of `time`, which may lie outside the ruler.
    #[must_use]
    pub fn x(&self, time: Micros) -> f64 {
        MARGIN + (time - self.from) / (self.to - self.from) * (self.width - 2.0 * MARGIN)
    }

    /// The time at coordinate `x`, clamped to the window.
    #[must_use]
    pub fn time(&self, x: f64) -> Micros {
        let share = ((x - MARGIN) / (self.width - 2.0 * MARGIN)).clamp(0.0, 1.0);
        self.from + (self.to - self.from) * share
    }

    /// Clips a time range to the window and returns its left edge and width in pixels, or `None` if nothing remains.
    #[must_use]
    pub fn span(&self, from: Micros, to: Micros) -> Option<(f64, f64)> {
        let from = from.max(self.from);
        let to = to.min(self.to);
        if to > from { Some((self.x(from), self.x(to) - self.x(from))) } else { None }
    }

    /// Whether a time is in the window.
    #[must_use]
    pub fn contains(&self, time: Micros) -> bool {
        time >= self.from && time <= self.to
    }

    /// Returns tick times at round numbers, spaced so that their labels do not overlap.
    #[must_use]
    pub fn ticks(&self) -> Vec<Micros> {
        /// The minimum distance between two labels, in pixels.
        const TICK_SPACING: f64 = 74.0;
        let min_step = (self.to - self.from).0 * TICK_SPACING / (self.width - 2.0 * MARGIN).max(1.0);
        let magnitude = 10u64.pow((min_step as u64).max(1).ilog10()) as f64;
        let round_steps = [1.0, 2.0, 5.0, 10.0].map(|factor| factor * magnitude);
        let step = round_steps.into_iter().find(|step| *step >= min_step).unwrap_or(magnitude * 10.0);

        let first_tick = (self.from.0 / step).ceil() as u64;
        let last_tick = (self.to.0 / step).floor() as u64;
        (first_tick..=last_tick).map(|tick| Micros(tick as f64 * step)).collect()
    }
}

/// Formats `time` in a unit that suits the tick interval `step`: `0.4 s`, `12 ms`.
#[must_use]
pub fn label(time: Micros, step: Micros) -> String {
    if step >= Micros(100_000.0) {
        format!("{} s", FixedDecimal(time.0 / 1_000_000.0, 1))
    } else if step >= Micros(1_000.0) {
        format!("{} ms", FixedDecimal(time.0 / 1_000.0, 0))
    } else {
        format!("{} ms", FixedDecimal(time.0 / 1_000.0, 2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_to_pixel_round_trips() {
        let ruler = Ruler::new(Micros(200_000.0), Micros(1_200_000.0), 900.0);
        for time in [200_000.0, 345_678.0, 1_200_000.0].map(Micros) {
            assert!((ruler.time(ruler.x(time)) - time).abs().0 < 1e-6);
        }
    }

    #[test]
    fn outside_pixels_clamp_to_window() {
        let ruler = Ruler::new(Micros::ZERO, Micros(1_000_000.0), 500.0);
        assert_eq!(ruler.time(-50.0), Micros::ZERO);
        assert_eq!(ruler.time(5_000.0), Micros(1_000_000.0));
    }

    #[test]
    fn tick_labels_do_not_overlap() {
        for (to, width) in [(1_000_000.0, 900.0), (37_000_000.0, 300.0), (4_000.0, 700.0), (2_000_000.0, 320.0)] {
            let ruler = Ruler::new(Micros::ZERO, Micros(to), width);
            let ticks = ruler.ticks();
            assert!(ticks.len() >= 2, "{to} on {width}");
            for pair in ticks.windows(2) {
                assert!(ruler.x(pair[1]) - ruler.x(pair[0]) >= 60.0);
            }
        }
    }

    #[test]
    fn span_is_clipped_to_window() {
        let ruler = Ruler::new(Micros(100.0), Micros(2_100.0), 24.0 + 200.0);
        assert_eq!(ruler.span(Micros::ZERO, Micros(1_100.0)), Some((12.0, 100.0)));
        assert_eq!(ruler.span(Micros(3_000.0), Micros(4_000.0)), None);
    }

    #[test]
    fn label_unit_depends_on_tick_interval() {
        assert_eq!(label(Micros(1_400_000.0), Micros(200_000.0)), "1.4 s");
        assert_eq!(label(Micros(12_000.0), Micros(2_000.0)), "12 ms");
        assert_eq!(label(Micros(12_340.0), Micros(500.0)), "12.34 ms");
    }
}
