//! Arranges groups of nodes within an area.
//!
//! The layout tries a few arrangements and keeps the most spacious one. If none has enough space, the nodes shrink. If
//! that is still not enough during a partition, only one label line per node is reserved.

use core::f64::consts::{FRAC_PI_2, PI, TAU};

use super::geometry::{Point, cos, sin};
use super::layout::{MIN_RADIUS, RIM, RING_LIMIT};
use crate::shape::Bounds;

/// The gap between two sides of a partition, in pixels.
pub const GAP: f64 = 26.0;

/// The minimum node radius that still fits a name.
const SMALLEST: f64 = 15.0;

/// The share of the preferred spacing with which nodes make do before they shrink below [`MIN_RADIUS`].
const TIGHT: f64 = 0.88;

/// The space requirements of a node.
#[derive(Clone, Copy)]
pub(super) struct NodeExtent {
    pub radius: f64,
    /// The font size of the label.
    pub font_size: f64,
    /// The number of lines in the label.
    pub lines: usize,
}

/// The box and node positions of one group.
pub(super) struct GroupLayout {
    pub bounds: Bounds,
    pub inside: Bounds,
    pub positions: Vec<Point>,
    /// The ratio of available to required space. Below 1, the group is cramped.
    space_ratio: f64,
}

impl GroupLayout {
    /// Shrinks the box to fit its nodes and their labels.
    fn shrunk_to_fit(self, need: NodeExtent) -> Self {
        let Some(nodes) = self.positions.iter().map(|at| Bounds::new(*at, 0.0, 0.0)).reduce(Bounds::with) else {
            return self;
        };
        let (reach, (wide, tall)) = (need.radius + RIM + need.font_size, need.label_size());
        let caption = self.inside.from.y - self.bounds.from.y;
        let is_alone = self.positions.len() == 1;
        let side = (if is_alone { reach.max(wide * 0.7) } else { reach + wide }).max(need.font_size * 8.0);
        let above = if nodes.to.y - nodes.from.y < 1.0 { 0.0 } else { tall };
        let (from, to) = (nodes.from.moved(-side, -reach - above - caption), nodes.to.moved(side, reach + tall));
        let from = Point::new(from.x.max(self.bounds.from.x), from.y.max(self.bounds.from.y));
        let bounds = Bounds { from, to: Point::new(to.x.min(self.bounds.to.x), to.y.min(self.bounds.to.y)) };
        Self { bounds, inside: Bounds { from: from.moved(0.0, caption - 3.0), ..bounds }.grown(-3.0), ..self }
    }
}

impl NodeExtent {
    /// The typical width and height of the label.
    fn label_size(self) -> (f64, f64) {
        (self.font_size * [0.0, 8.0, 11.5][self.lines.min(2)], self.lines as f64 * self.font_size * 1.25 + 2.0)
    }
}

/// Computes the node radius and the positions for groups with the node counts in `counts`.
pub(super) fn arrange(counts: &[usize], area: Bounds, mut need: NodeExtent) -> (f64, Vec<GroupLayout>) {
    let ease = |all: &[GroupLayout]| all.iter().map(|seats| seats.space_ratio).fold(f64::INFINITY, f64::min);
    let wanted = need.radius;
    loop {
        let tried = (1..=counts.len().min(7)).map(|rows| in_rows(counts, rows, area, need));
        // Sides are easiest to read in a single row, so prefer shrinking large nodes slightly to adding rows.
        let enough = if need.radius > 2.0 * SMALLEST { 0.8 } else { 1.0 };
        let is_better =
            |next: &[GroupLayout], best: &[GroupLayout]| ease(best) < enough && ease(next) > ease(best) * 1.05;
        let best = tried.reduce(|best, next| if is_better(&next, &best) { next } else { best });
        let best = best.unwrap_or_default();
        if need.radius <= SMALLEST && need.lines > 1 && ease(&best) < 1.0 && counts.len() > 1 {
            need = NodeExtent { radius: wanted, lines: 1, ..need };
            continue;
        }
        let required = if need.radius == MIN_RADIUS { TIGHT } else { 1.0 };
        if ease(&best) >= required || need.radius <= SMALLEST {
            let nearest = best.iter().map(|seats| closest(&seats.positions)).fold(f64::INFINITY, f64::min);
            let hugged = |seats: GroupLayout| if counts.len() > 1 { seats.shrunk_to_fit(need) } else { seats };
            return (need.radius.min(nearest / 2.4), best.into_iter().map(hugged).collect());
        }
        let limit = if need.radius > MIN_RADIUS { MIN_RADIUS } else { SMALLEST };
        need.radius = (need.radius * 0.93).max(limit);
    }
}

/// Assigns each group a box, using at most `rows` rows. Larger groups get larger boxes.
fn in_rows(counts: &[usize], rows: usize, area: Bounds, need: NodeExtent) -> Vec<GroupLayout> {
    if let [count] = counts {
        return vec![in_box(*count, area, None, need)];
    }
    let rows: Vec<&[usize]> = counts.chunks(counts.len().div_ceil(rows)).collect();
    let weight = |count: &usize| (*count as f64).sqrt();
    let heights: Vec<f64> = rows.iter().map(|row| row.iter().map(weight).fold(0.0, f64::max)).collect();
    let mut all = Vec::new();
    for (row, (top, height)) in rows.iter().zip(shares(&heights, area.from.y, area.to.y)) {
        let widths: Vec<f64> = row.iter().map(weight).collect();
        for (count, (left, width)) in row.iter().zip(shares(&widths, area.from.x, area.to.x)) {
            // In a narrow box, the caption takes two lines.
            let caption = need.font_size * if width < need.font_size * 19.0 { 2.7 } else { 1.4 } + 6.0;
            all.push(in_box(*count, Bounds::new(Point::new(left, top), width, height), Some(caption), need));
        }
    }
    all
}

/// Divides `from..to` in proportion to `weights`, with gaps in between. Yields the start and length of each part.
fn shares(weights: &[f64], mut from: f64, to: f64) -> impl Iterator<Item = (f64, f64)> {
    let gaps = (weights.len() - 1) as f64;
    let gap = GAP.min((to - from) / (4.0 * gaps + 1.0));
    let unit = (to - from - gap * gaps) / weights.iter().sum::<f64>();
    weights.iter().map(move |weight| {
        let start = from;
        from += weight * unit + gap;
        (start, weight * unit)
    })
}

fn in_box(count: usize, bounds: Bounds, caption: Option<f64>, need: NodeExtent) -> GroupLayout {
    let inside =
        caption.map_or(bounds, |caption| Bounds { from: bounds.from.moved(0.0, caption), ..bounds }.grown(-3.0));
    // Add padding to large boxes.
    let padded = |length: f64| length - if caption.is_some() { ((length - 280.0) * 0.3).clamp(0.0, 70.0) } else { 0.0 };
    let (width, height) = (padded(inside.to.x - inside.from.x), padded(inside.to.y - inside.from.y));
    let reach = need.radius + RIM + 2.0;
    let (wide, tall) = need.label_size();
    // Without a partition, the first node is always at the top. The ring of a partition side may be rotated.
    let turns = [0.0, -PI / count.max(1) as f64, -FRAC_PI_2];
    let mut best = GroupLayout { bounds, inside, positions: Vec::new(), space_ratio: f64::NEG_INFINITY };
    for turn in &turns[..if caption.is_some() { 3 } else { 1 }] {
        let (unit, extent) = pattern(count, *turn, width / height.max(1.0));
        let is_row = extent.y < 0.01;
        // Labels go beside the nodes, or above and below them. In a single row or a grid, none go above.
        let above = if is_row || count > RING_LIMIT { 0.0 } else { tall };
        let beside = (reach + wide, reach.max(tall / 2.0), reach.max(tall / 2.0));
        let stacked = (reach.max(wide * 0.42), reach + above, reach + tall);
        for (side, top, bottom) in [beside, stacked]
            .into_iter()
            .skip(usize::from(count > RING_LIMIT || (count == 1 && stacked.1 + stacked.2 <= height)))
        {
            let (free_x, free_y) = (width - 2.0 * side, height - top - bottom);
            let (mut x, mut y) = (free_x.max(0.0), free_y.max(0.0));
            if count <= 2 {
                (x, y) = (x.min(need.radius * 5.0 + 60.0), y.min(need.radius * 5.0 + 60.0));
            } else if count <= RING_LIMIT {
                (x, y) = (x.min(y * 1.45 + (260.0 - y).max(0.0) * 1.5), y.min(x * 1.3 + 40.0));
            }
            let middle = inside.center().moved(0.0, (top - bottom) / 2.0);
            let places: Vec<Point> = unit.iter().map(|at| middle.moved(at.x * x, at.y * y)).collect();
            let apart =
                (need.radius * 3.2).max(need.radius * 2.0 + 40.0 + (top + bottom - 2.0 * reach - 40.0).max(0.0) / 3.0);
            // Even with few nodes, a box is too small if one node and its label do not fit.
            let fits = (width / (2.0 * side)).min(height / (top + bottom));
            let ease = (closest(&places) / apart).min(if fits < 1.0 { fits } else { 3.0 });
            if ease > best.space_ratio + 0.03 || best.positions.is_empty() {
                (best.positions, best.space_ratio) = (places, ease);
            }
        }
    }
    best
}

/// Returns the points of a ring, or of a grid for a large group, normalised to a unit square centred on the origin.
/// Also returns their extent before normalisation.
fn pattern(count: usize, turn: f64, aspect: f64) -> (Vec<Point>, Point) {
    let columns = ((count as f64 * aspect * 1.2).sqrt().round() as usize).max(1);
    let place = |index: usize| {
        if count > RING_LIMIT {
            return Point::new((index % columns) as f64, (index / columns) as f64);
        }
        let angle = turn - FRAC_PI_2 + TAU * index as f64 / count as f64;
        Point::new(cos(angle), sin(angle))
    };
    let places: Vec<Point> = (0..count).map(place).collect();
    let around = places.iter().map(|at| Bounds::new(*at, 0.0, 0.0)).reduce(Bounds::with).unwrap_or_default();
    let (middle, extent) = (around.center(), around.to.moved(-around.from.x, -around.from.y));
    let unit = |at: &Point| Point::new((at.x - middle.x) / extent.x.max(0.01), (at.y - middle.y) / extent.y.max(0.01));
    (places.iter().map(unit).collect(), extent)
}

/// The smallest distance between two nodes.
fn closest(places: &[Point]) -> f64 {
    let pairs = places.iter().enumerate().flat_map(|(index, a)| places[index + 1..].iter().map(|b| a.distance(*b)));
    pairs.fold(f64::INFINITY, f64::min)
}
