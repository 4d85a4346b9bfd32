//! The visible time window, its mapping to pixels, and the ticks of its ruler.

use quorumscope_analysis::{Analysis, Axis, Timestamp, time};

/// The width reserved for one tick label.
const TICK_LABEL_PX: f64 = 90.0;
/// The margin on each side of the content, as a fraction of its length.
const MARGIN_FRACTION: f64 = 0.03;
/// A picture below this width reserves less space for the lane names.
const NARROW_PICTURE_PX: f64 = 600.0;
const NARROW_NAMES_PX: f64 = 64.0;
const WIDE_NAMES_PX: f64 = 104.0;
/// The empty space at the right edge of the picture.
pub const RIGHT_MARGIN_PX: f64 = 16.0;
const SECOND_US: i64 = 1_000_000;
const DAY_US: i64 = 86_400 * SECOND_US;
/// Round tick intervals of ten seconds and more, in seconds.
const ROUND_SECONDS: [i64; 13] = [10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 21_600, 43_200];

/// An interval on the axis. An `f64` represents current Unix times in microseconds exactly.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Window {
    pub from: f64,
    pub until: f64,
}

/// Returns the minimum window length.
fn min_length(axis: Axis) -> f64 {
    match axis {
        Axis::Wall | Axis::Elapsed => 100.0,
        Axis::Step => 2.0,
    }
}

impl Window {
    /// Returns the window that shows the whole analysis.
    pub fn full_range(analysis: &Analysis) -> Self {
        let length = (analysis.end as f64 - analysis.begin as f64).max(min_length(analysis.axis));
        // A step's label is drawn to its right, so leave space after the last one.
        let padding = if analysis.axis == Axis::Step { 0.5 } else { 0.0 };
        let from = analysis.begin as f64 - length * MARGIN_FRACTION;
        Self { from, until: from + length * (1.0 + 2.0 * MARGIN_FRACTION) + padding }
    }

    pub fn length(self) -> f64 {
        self.until - self.from
    }

    pub fn contains(self, at: Timestamp) -> bool {
        (self.from..=self.until).contains(&(at as f64))
    }

    pub fn overlaps(self, from: Timestamp, until: Timestamp) -> bool {
        from as f64 <= self.until && until as f64 >= self.from
    }

    pub fn shifted(self, offset: f64) -> Self {
        Self { from: self.from + offset, until: self.until + offset }
    }

    pub fn centred(self, at: f64) -> Self {
        self.shifted(at - self.from - self.length() / 2.0)
    }

    /// Multiplies the length by `factor`. The point `anchor` keeps its pixel.
    pub fn zoomed(self, factor: f64, anchor: f64, axis: Axis) -> Self {
        let factor = factor.max(min_length(axis) / self.length());
        Self { from: anchor - (anchor - self.from) * factor, until: anchor + (self.until - anchor) * factor }
    }

    /// Clamps the window to the time range of the analysis.
    pub fn clamped_to(self, analysis: &Analysis) -> Self {
        let full_range = Self::full_range(analysis);
        let length = self.length().max(min_length(analysis.axis));
        if length >= full_range.length() {
            return full_range;
        }
        let from = self.from.min(full_range.until - length).max(full_range.from);
        Self { from, until: from + length }
    }
}

/// Returns the width reserved for lane names in a picture of this width.
pub fn names_width(width: f64) -> f64 {
    if width < NARROW_PICTURE_PX { NARROW_NAMES_PX } else { WIDE_NAMES_PX }
}

/// A linear mapping from a window to the pixel range `left..right`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Scale {
    pub window: Window,
    pub left: f64,
    pub right: f64,
}

impl Scale {
    /// Creates the scale for a picture of this width, leaving space on the left for the lane names.
    pub fn new(window: Window, width: f64) -> Self {
        let left = names_width(width);
        Self { window, left, right: (width - RIGHT_MARGIN_PX).max(left + 1.0) }
    }

    pub fn time_per_pixel(self) -> f64 {
        self.window.length() / (self.right - self.left)
    }

    pub fn x_of(self, at: f64) -> f64 {
        self.left + (at - self.window.from) / self.time_per_pixel()
    }

    /// Returns the x coordinate of `at`, clamped to the picture's edges.
    pub fn clamped_x(self, at: Timestamp) -> f64 {
        self.x_of(at as f64).max(self.left).min(self.right)
    }

    pub fn time_at(self, x: f64) -> f64 {
        self.window.from + (x - self.left) * self.time_per_pixel()
    }

    /// Returns the x coordinate and label of each tick.
    pub fn ticks(self, axis: Axis) -> Vec<(f64, String)> {
        let label_px = if axis == Axis::Step { TICK_LABEL_PX / 2.0 } else { TICK_LABEL_PX };
        let step = round_tick_interval(self.time_per_pixel() * label_px, axis);
        let first = (self.window.from / step as f64).ceil() as i64;
        let max_ticks = ((self.right - self.left) / TICK_LABEL_PX * 2.0) as i64 + 1;
        let points = (0..max_ticks).filter_map(|count| first.checked_add(count)?.checked_mul(step));
        points
            .filter(|at| self.window.contains(*at))
            .map(|at| (self.x_of(at as f64), tick_label(axis, at, step)))
            .collect()
    }
}

/// Returns the smallest round tick interval that is at least `min_step`.
fn round_tick_interval(min_step: f64, axis: Axis) -> i64 {
    let decimal_steps = |unit: i64| {
        (0..18).flat_map(move |power| [1, 2, 5].map(|digit| unit.saturating_mul(digit * 10_i64.pow(power))))
    };
    let is_long_enough = |step: &i64| *step as f64 >= min_step;
    let step = if axis == Axis::Wall && min_step > 5.0 * SECOND_US as f64 {
        ROUND_SECONDS.map(|seconds| seconds * SECOND_US).into_iter().chain(decimal_steps(DAY_US)).find(is_long_enough)
    } else {
        decimal_steps(1).find(is_long_enough)
    };
    step.unwrap_or(i64::MAX)
}

/// Formats a tick label with the precision that the interval `step` needs.
fn tick_label(axis: Axis, at: Timestamp, step: i64) -> String {
    let fraction_digits = 6_usize.saturating_sub(step.ilog10() as usize);
    let fraction = |micros: u64| {
        if fraction_digits == 0 { String::new() } else { format!(".{micros:06}")[..=fraction_digits].to_owned() }
    };
    match axis {
        Axis::Step => at.to_string(),
        Axis::Elapsed => {
            let sign = if at < 0 { "-" } else { "" };
            let micros = at.unsigned_abs();
            format!("{sign}{}{} s", micros / 1_000_000, fraction(micros % 1_000_000))
        }
        Axis::Wall if step >= 60 * SECOND_US && at % DAY_US == 0 => {
            time::format(axis, at).chars().take("YYYY-MM-DD".len()).collect()
        }
        Axis::Wall => {
            let clock: String = time::format_time_of_day(at).chars().take("hh:mm:ss".len()).collect();
            clock + &fraction(at.rem_euclid(SECOND_US).unsigned_abs())
        }
    }
}
