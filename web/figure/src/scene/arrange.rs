//! Arranges groups of nodes within an area.
//!
//! The layout tries a few arrangements and keeps the most spacious one. If none has enough space, the nodes shrink. If
//! that is still not enough during a partition, only one label line per node is reserved.

use core::f64::consts::{FRAC_PI_2, PI, TAU};

use super::geometry::{Point, cos, sin};
use super::layout::{MAX_RING_NODES, MIN_RADIUS, RIM_WIDTH};
use crate::shape::Bounds;

/// The gap between two sides of a partition, in pixels.
pub const GAP: f64 = 26.0;

/// The minimum node radius that still fits a name.
pub(super) const SMALLEST_RADIUS: f64 = 15.0;

/// The share of the preferred spacing that is accepted before nodes shrink below [`MIN_RADIUS`].
const TIGHT_RATIO: f64 = 0.88;

/// The minimum distance between the centres of two nodes, in multiples of their radius.
const MIN_DISTANCE_IN_RADII: f64 = 2.4;

/// The factor by which the radius shrinks in each attempt to fit the nodes.
const SHRINK_FACTOR: f64 = 0.93;

/// The space requirements of a node.
#[derive(Clone, Copy)]
pub(super) struct NodeExtent {
    pub radius: f64,
    /// The font size of the label.
    pub font_size: f64,
    /// The number of lines in the label.
    pub label_lines: usize,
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
    fn shrunk_to_fit(self, node: NodeExtent) -> Self {
        let Some(nodes) = self.positions.iter().map(|point| Bounds::new(*point, 0.0, 0.0)).reduce(Bounds::union) else {
            return self;
        };
        let outer_radius = node.radius + RIM_WIDTH + node.font_size;
        let (label_width, label_height) = node.label_size();
        let caption_height = self.inside.from.y - self.bounds.from.y;
        let is_alone = self.positions.len() == 1;
        let is_one_row = nodes.to.y - nodes.from.y < 1.0;
        let label_margin = if is_alone { outer_radius.max(label_width * 0.7) } else { outer_radius + label_width };
        let side_margin = label_margin.max(node.font_size * 8.0);
        let label_above = if is_one_row { 0.0 } else { label_height };

        let from = nodes.from.moved(-side_margin, -outer_radius - label_above - caption_height);
        let to = nodes.to.moved(side_margin, outer_radius + label_height);
        let bounds = Bounds {
            from: Point::new(from.x.max(self.bounds.from.x), from.y.max(self.bounds.from.y)),
            to: Point::new(to.x.min(self.bounds.to.x), to.y.min(self.bounds.to.y)),
        };
        let below_caption = Bounds { from: bounds.from.moved(0.0, caption_height - 3.0), ..bounds };
        Self { bounds, inside: below_caption.grown(-3.0), ..self }
    }
}

impl NodeExtent {
    /// The typical width and height of the label.
    fn label_size(self) -> (f64, f64) {
        let width_em = match self.label_lines {
            0 => 0.0,
            1 => 8.0,
            _ => 11.5,
        };
        let height = self.label_lines as f64 * self.font_size * 1.25 + 2.0;
        (self.font_size * width_em, height)
    }
}

/// Computes the node radius and the positions for groups with the node counts in `group_sizes`.
pub(super) fn arrange(group_sizes: &[usize], area: Bounds, mut node: NodeExtent) -> (f64, Vec<GroupLayout>) {
    let preferred_radius = node.radius;
    let is_partitioned = group_sizes.len() > 1;
    loop {
        let mut groups = best_arrangement(group_sizes, area, node);
        let ratio = min_space_ratio(&groups);
        let is_smallest = node.radius <= SMALLEST_RADIUS;
        if is_partitioned && is_smallest && node.label_lines > 1 && ratio < 1.0 {
            node = NodeExtent { radius: preferred_radius, label_lines: 1, ..node };
            continue;
        }

        let required_ratio = if node.radius == MIN_RADIUS { TIGHT_RATIO } else { 1.0 };
        if ratio >= required_ratio || is_smallest {
            let distance = groups.iter().map(|group| min_distance(&group.positions)).fold(f64::INFINITY, f64::min);
            if is_partitioned {
                groups = groups.into_iter().map(|group| group.shrunk_to_fit(node)).collect();
            }
            return (node.radius.min(distance / MIN_DISTANCE_IN_RADII), groups);
        }

        let limit = if node.radius > MIN_RADIUS { MIN_RADIUS } else { SMALLEST_RADIUS };
        node.radius = (node.radius * SHRINK_FACTOR).max(limit);
    }
}

/// Tries each number of rows, and uses more rows only if that gains space that is needed.
fn best_arrangement(group_sizes: &[usize], area: Bounds, node: NodeExtent) -> Vec<GroupLayout> {
    const MAX_ROWS: usize = 7;
    // Sides are easiest to read in a single row, so prefer shrinking large nodes slightly to adding rows.
    let sufficient_ratio = if node.radius > 2.0 * SMALLEST_RADIUS { 0.8 } else { 1.0 };
    let mut best = Vec::new();
    for rows in 1..=group_sizes.len().min(MAX_ROWS) {
        let candidate = arrange_in_rows(group_sizes, rows, area, node);
        let best_ratio = min_space_ratio(&best);
        let is_better = best_ratio < sufficient_ratio && min_space_ratio(&candidate) > best_ratio * 1.05;
        if rows == 1 || is_better {
            best = candidate;
        }
    }
    best
}

/// The space ratio of the most cramped group.
fn min_space_ratio(groups: &[GroupLayout]) -> f64 {
    groups.iter().map(|group| group.space_ratio).fold(f64::INFINITY, f64::min)
}

/// Assigns each group a box, using at most `rows` rows. Larger groups get larger boxes.
fn arrange_in_rows(group_sizes: &[usize], rows: usize, area: Bounds, node: NodeExtent) -> Vec<GroupLayout> {
    if let [count] = group_sizes {
        return vec![arrange_in_box(*count, area, None, node)];
    }
    let rows: Vec<&[usize]> = group_sizes.chunks(group_sizes.len().div_ceil(rows)).collect();
    let weight = |count: &usize| (*count as f64).sqrt();
    let heights: Vec<f64> = rows.iter().map(|row| row.iter().map(weight).fold(0.0, f64::max)).collect();
    let mut groups = Vec::new();
    for (row, (top, height)) in rows.iter().zip(divide_by_weight(&heights, area.from.y, area.to.y)) {
        let widths: Vec<f64> = row.iter().map(weight).collect();
        for (count, (left, width)) in row.iter().zip(divide_by_weight(&widths, area.from.x, area.to.x)) {
            let bounds = Bounds::new(Point::new(left, top), width, height);
            groups.push(arrange_in_box(*count, bounds, Some(caption_height(width, node.font_size)), node));
        }
    }
    groups
}

/// The height of the caption of a side that is `width` pixels wide. In a narrow box, the caption takes two lines.
pub(super) fn caption_height(width: f64, font_size: f64) -> f64 {
    let caption_em = if width < font_size * 19.0 { 2.7 } else { 1.4 };
    font_size * caption_em + 6.0
}

/// Divides `from..to` in proportion to `weights`, with gaps in between. Yields the start and length of each part.
fn divide_by_weight(weights: &[f64], mut from: f64, to: f64) -> impl Iterator<Item = (f64, f64)> {
    let gaps = (weights.len() - 1) as f64;
    let gap = GAP.min((to - from) / (4.0 * gaps + 1.0));
    let unit = (to - from - gap * gaps) / weights.iter().sum::<f64>();
    weights.iter().map(move |weight| {
        let start = from;
        from += weight * unit + gap;
        (start, weight * unit)
    })
}

/// The distances from the outermost node centres to the edges of a box.
#[derive(Clone, Copy)]
struct Margins {
    side: f64,
    top: f64,
    bottom: f64,
}

/// Arranges `count` nodes in `bounds`. Only a side of a partition has a `caption_height`.
fn arrange_in_box(count: usize, bounds: Bounds, caption_height: Option<f64>, node: NodeExtent) -> GroupLayout {
    let is_side = caption_height.is_some();
    let inside = match caption_height {
        Some(height) => Bounds { from: bounds.from.moved(0.0, height), ..bounds }.grown(-3.0),
        None => bounds,
    };
    // Add padding to large boxes.
    let without_padding =
        |length: f64| if is_side { length - ((length - 280.0) * 0.3).clamp(0.0, 70.0) } else { length };
    let width = without_padding(inside.to.x - inside.from.x);
    let height = without_padding(inside.to.y - inside.from.y);
    let outer_radius = node.radius + RIM_WIDTH + 2.0;
    let (label_width, label_height) = node.label_size();
    let is_grid = count > MAX_RING_NODES;

    // Without a partition, the first node is always at the top. The ring of a partition side may be rotated.
    let all_rotations = [0.0, -PI / count.max(1) as f64, -FRAC_PI_2];
    let rotations = if is_side { &all_rotations[..] } else { &all_rotations[..1] };
    let mut best = GroupLayout { bounds, inside, positions: Vec::new(), space_ratio: f64::NEG_INFINITY };
    for rotation in rotations {
        let (unit_points, extent) = unit_pattern(count, *rotation, width / height.max(1.0));
        let is_row = extent.y < 0.01;

        // Labels go beside the nodes, or above and below them. In a single row or a grid, none go above.
        let label_above = if is_row || is_grid { 0.0 } else { label_height };
        let half_height = outer_radius.max(label_height / 2.0);
        let beside = Margins { side: outer_radius + label_width, top: half_height, bottom: half_height };
        let stacked = Margins {
            side: outer_radius.max(label_width * 0.42),
            top: outer_radius + label_above,
            bottom: outer_radius + label_height,
        };
        let must_stack = is_grid || (count == 1 && stacked.top + stacked.bottom <= height);
        let candidates: &[Margins] = if must_stack { &[stacked] } else { &[beside, stacked] };

        for &Margins { side, top, bottom } in candidates {
            let free_width = (width - 2.0 * side).max(0.0);
            let free_height = (height - top - bottom).max(0.0);
            let (scale_x, scale_y) = pattern_size(count, node.radius, free_width, free_height);
            let middle = inside.center().moved(0.0, (top - bottom) / 2.0);
            let positions: Vec<Point> =
                unit_points.iter().map(|point| middle.moved(point.x * scale_x, point.y * scale_y)).collect();

            let label_gap = (top + bottom - 2.0 * outer_radius - 40.0).max(0.0) / 3.0;
            let preferred_distance = (node.radius * 3.2).max(node.radius * 2.0 + 40.0 + label_gap);
            // Even with few nodes, a box is too small if one node and its label do not fit.
            let single_node_ratio = (width / (2.0 * side)).min(height / (top + bottom));
            let max_ratio = if single_node_ratio < 1.0 { single_node_ratio } else { 3.0 };
            let space_ratio = (min_distance(&positions) / preferred_distance).min(max_ratio);
            if space_ratio > best.space_ratio + 0.03 || best.positions.is_empty() {
                best.positions = positions;
                best.space_ratio = space_ratio;
            }
        }
    }
    best
}

/// The part of `width` and `height` that a pattern uses. A pair stays close together, and a ring stays nearly round.
pub(super) fn pattern_size(count: usize, radius: f64, width: f64, height: f64) -> (f64, f64) {
    if count <= 2 {
        let max_distance = radius * 5.0 + 60.0;
        (width.min(max_distance), height.min(max_distance))
    } else if count <= MAX_RING_NODES {
        let max_width = height * 1.45 + (260.0 - height).max(0.0) * 1.5;
        let max_height = width * 1.3 + 40.0;
        (width.min(max_width), height.min(max_height))
    } else {
        (width, height)
    }
}

/// Returns the points of a ring, or of a grid for a large group, normalised to a unit square centred on the origin.
/// Also returns their extent before normalisation.
fn unit_pattern(count: usize, rotation: f64, aspect: f64) -> (Vec<Point>, Point) {
    let columns = ((count as f64 * aspect * 1.2).sqrt().round() as usize).max(1);
    let position = |index: usize| {
        if count > MAX_RING_NODES {
            return Point::new((index % columns) as f64, (index / columns) as f64);
        }
        let angle = rotation - FRAC_PI_2 + TAU * index as f64 / count as f64;
        Point::new(cos(angle), sin(angle))
    };
    let positions: Vec<Point> = (0..count).map(position).collect();
    let bounds = positions.iter().map(|point| Bounds::new(*point, 0.0, 0.0)).reduce(Bounds::union).unwrap_or_default();
    let middle = bounds.center();
    let extent = bounds.to.moved(-bounds.from.x, -bounds.from.y);
    let normalise = |point: &Point| {
        Point::new((point.x - middle.x) / extent.x.max(0.01), (point.y - middle.y) / extent.y.max(0.01))
    };
    (positions.iter().map(normalise).collect(), extent)
}

/// The smallest distance between two nodes.
fn min_distance(positions: &[Point]) -> f64 {
    let mut shortest = f64::INFINITY;
    for (index, position) in positions.iter().enumerate() {
        for later_position in &positions[index + 1..] {
            shortest = shortest.min(position.distance(*later_position));
        }
    }
    shortest
}
