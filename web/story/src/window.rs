//! The stretch of time that the picture shows, its pixels, and the ticks of its ruler.

use quorumscope_story::{At, Axis, Story, time};

/// The room of one tick's label.
const TICK_PX: f64 = 90.0;
/// A window reaches this share of its content's length beyond it, so that the ends are not on the edge.
const MARGIN: f64 = 0.03;
const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;
/// Round distances between ticks from ten seconds on, in seconds.
const ROUND_SECONDS: [i64; 13] = [10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 21_600, 43_200];

/// A stretch of the axis. An `f64` holds today's microseconds exactly.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Window {
    pub from: f64,
    pub until: f64,
}

/// The shortest window.
fn least(axis: Axis) -> f64 {
    match axis {
        Axis::Wall | Axis::Elapsed => 100.0,
        Axis::Step => 2.0,
    }
}

impl Window {
    /// Shows all of a story.
    pub fn whole(story: &Story) -> Self {
        let length = (story.end as f64 - story.begin as f64).max(least(story.axis));
        // A step's label stands to its right.
        let after = if story.axis == Axis::Step { 0.5 } else { 0.0 };
        let from = story.begin as f64 - length * MARGIN;
        Self { from, until: from + length * (1.0 + 2.0 * MARGIN) + after }
    }

    pub fn length(self) -> f64 {
        self.until - self.from
    }

    pub fn contains(self, at: At) -> bool {
        (self.from..=self.until).contains(&(at as f64))
    }

    pub fn overlaps(self, from: At, until: At) -> bool {
        from as f64 <= self.until && until as f64 >= self.from
    }

    pub fn shifted(self, by: f64) -> Self {
        Self { from: self.from + by, until: self.until + by }
    }

    pub fn centred(self, at: f64) -> Self {
        self.shifted(at - self.from - self.length() / 2.0)
    }

    /// Multiplies the length by `factor`. The point `anchor` keeps its pixel.
    pub fn zoomed(self, factor: f64, anchor: f64, axis: Axis) -> Self {
        let factor = factor.max(least(axis) / self.length());
        Self { from: anchor - (anchor - self.from) * factor, until: anchor + (self.until - anchor) * factor }
    }

    /// The nearest window inside the story.
    pub fn within(self, story: &Story) -> Self {
        let whole = Self::whole(story);
        let length = self.length().max(least(story.axis));
        if length >= whole.length() {
            return whole;
        }
        let from = self.from.min(whole.until - length).max(whole.from);
        Self { from, until: from + length }
    }
}

/// The room for the names of the lanes in a picture of this width.
pub fn names_width(width: f64) -> f64 {
    if width < 600.0 { 64.0 } else { 104.0 }
}

/// A window between two pixels.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Scale {
    pub window: Window,
    pub left: f64,
    pub right: f64,
}

impl Scale {
    /// The scale of a picture of this width. The names of the lanes stand to its left.
    pub fn new(window: Window, width: f64) -> Self {
        let left = names_width(width);
        Self { window, left, right: (width - 16.0).max(left + 1.0) }
    }

    pub fn per_pixel(self) -> f64 {
        self.window.length() / (self.right - self.left)
    }

    pub fn x(self, at: f64) -> f64 {
        self.left + (at - self.window.from) / self.per_pixel()
    }

    /// The pixel of a point, or the nearer edge.
    pub fn clipped(self, at: At) -> f64 {
        self.x(at as f64).max(self.left).min(self.right)
    }

    pub fn at(self, x: f64) -> f64 {
        self.window.from + (x - self.left) * self.per_pixel()
    }

    /// Round points with their pixels and labels.
    pub fn ticks(self, axis: Axis) -> Vec<(f64, String)> {
        let step = round_step(self.per_pixel() * if axis == Axis::Step { TICK_PX / 2.0 } else { TICK_PX }, axis);
        let first = (self.window.from / step as f64).ceil() as i64;
        let most = ((self.right - self.left) / TICK_PX * 2.0) as i64 + 1;
        let points = (0..most).filter_map(|count| first.checked_add(count)?.checked_mul(step));
        points.filter(|at| self.window.contains(*at)).map(|at| (self.x(at as f64), label(axis, at, step))).collect()
    }
}

/// The smallest round distance of at least `wanted`.
fn round_step(wanted: f64, axis: Axis) -> i64 {
    let decimal =
        |unit: i64| (0..18).flat_map(move |power| [1, 2, 5].map(|n| unit.saturating_mul(n * 10_i64.pow(power))));
    let enough = |step: &i64| *step as f64 >= wanted;
    let step = if axis == Axis::Wall && wanted > 5.0 * SECOND as f64 {
        ROUND_SECONDS.map(|seconds| seconds * SECOND).into_iter().chain(decimal(DAY)).find(enough)
    } else {
        decimal(1).find(enough)
    };
    step.unwrap_or(i64::MAX)
}

/// A point with as many digits as ticks at this distance need.
fn label(axis: Axis, at: At, step: i64) -> String {
    let digits = 6_usize.saturating_sub(step.ilog10() as usize);
    let fraction = |us: u64| if digits == 0 { String::new() } else { format!(".{us:06}")[..=digits].to_owned() };
    match axis {
        Axis::Step => at.to_string(),
        Axis::Elapsed => {
            let (sign, us) = (if at < 0 { "-" } else { "" }, at.unsigned_abs());
            format!("{sign}{}{} s", us / 1_000_000, fraction(us % 1_000_000))
        }
        Axis::Wall if step >= 60 * SECOND && at % DAY == 0 => time::format(axis, at).chars().take(10).collect(),
        Axis::Wall => {
            let clock: String = time::of_day(at).chars().take(8).collect();
            clock + &fraction(at.rem_euclid(SECOND).unsigned_abs())
        }
    }
}
