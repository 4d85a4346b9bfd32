//! Arranges a cluster whose nodes have names or zones.
//!
//! Each node gets a cell of the same size, which holds its circle, its name and its label. So a name always has space,
//! and stays in its place. The cells of a zone form a block, and the blocks of each side of a partition form rows. A
//! zone that a partition divides has a block on each side.
//!
//! The arrangement tries the numbers of columns on all three levels, and keeps the [`Plan`] whose cells are the most
//! legible. If none is legible, it shortens the names, and then leaves them out.

use core::f64::consts::{FRAC_PI_2, TAU};

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::NodeId;

use super::arrange::{GAP, NodeExtent, SMALLEST_RADIUS, caption_height, pattern_size};
use super::geometry::{Point, cos, sin};
use super::layout::{
    MAX_RING_NODES, MIN_RADIUS, Participants, PartitionSide, PlacedName, RIM_WIDTH, Size, TITLE_INSET, ZoneBox,
};
use super::names::{self, Breaks, FittedName, LINE_HEIGHT, MIN_FONT_SIZE, Name};
use super::zones;
use crate::shape::colour::FOREGROUND;
use crate::shape::{Bounds, Font, font};

/// The space between two blocks, and inside the outline of a zone and of a side, in pixels.
const BLOCK_GAP: f64 = 5.0;
const ZONE_PADDING: f64 = 1.5;
const SIDE_PADDING: f64 = 3.0;

/// The least space between the names of two nodes, in pixels.
const NAME_GAP: f64 = 6.0;

/// The rim of a node below [`MIN_RADIUS`], in pixels. It holds the timer, but not the halo of a selection.
const TIGHT_RIM_WIDTH: f64 = 8.0;

const MAX_NAME_LINES: usize = 4;

/// The most columns on any level. It bounds the number of plans.
const MAX_COLUMNS: usize = 12;

/// The positions of everything that the cells determine.
pub(super) struct Arrangement {
    pub radius: f64,
    pub nodes: Vec<(NodeId, Point, Option<PlacedName>)>,
    pub zones: Vec<ZoneBox>,
    pub sides: Vec<PartitionSide>,
    /// Whether the cells have space for the nodes' labels.
    pub has_label_space: bool,
    /// Whether nothing had to be left out or made small, so that a higher picture would gain little.
    pub is_complete: bool,
}

/// How much of the names an arrangement shows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Detail {
    Whole,
    /// The title of a zone has one line, and the names of the nodes may be shortened too.
    Shortened,
    /// Only the outlines of the zones remain.
    Outlines,
}

/// The nodes of one zone on one side, or those in no zone.
struct Block {
    /// The zone's index.
    zone: Option<usize>,
    title: Option<Name>,
    nodes: Vec<NodeId>,
}

/// The most items in a row, on each level.
#[derive(Clone, Copy)]
struct Plan {
    side_columns: usize,
    block_columns: usize,
    /// Whether an incomplete row of blocks is the first one, or else the last.
    is_short_row_first: bool,
    node_columns: usize,
    /// Whether the nodes of a block form a ring instead of rows.
    is_ring: bool,
}

/// The contents of a cell.
#[derive(Clone, Copy)]
struct CellStyle {
    radius: f64,
    name_font: Font,
    name_lines: usize,
    is_shortened: bool,
    /// The space for the label, which is empty if there is none.
    label: Size,
    is_complete: bool,
    /// Higher is better.
    score: f64,
}

/// Arranges `participants` in `area`. Returns `None` if their nodes would be tiny even without names.
pub(super) fn arrange(participants: &Participants, area: Bounds, node: NodeExtent) -> Option<Arrangement> {
    let mut named = Vec::new();
    for id in participants.groups.iter().flatten() {
        if let Some(name) = participants.names.given(Endpoint::Node(*id)) {
            named.push((*id, Name { text: name.into(), id: id.to_string() }));
        }
    }
    let sides = participants.groups.iter().map(|group| blocks_of(group, participants)).collect();
    let cluster = Cluster { sides, named, area, node };
    [Detail::Whole, Detail::Shortened, Detail::Outlines].into_iter().find_map(|detail| cluster.arrange(detail))
}

/// Divides one side into blocks.
fn blocks_of(side: &[NodeId], participants: &Participants) -> Vec<Block> {
    let mut blocks = Vec::new();
    for (zone, nodes) in zones::divide(side, &participants.names) {
        let mut title = None;
        if let Some(zone) = zone {
            let mut others = participants.groups.iter().flatten().filter(|node| !side.contains(node));
            let is_divided = others.any(|node| participants.names.zone_index(*node) == Some(zone));
            title = zones::title(zone, &participants.names, is_divided);
        }
        blocks.push(Block { zone, title, nodes });
    }
    blocks
}

struct Cluster {
    sides: Vec<Vec<Block>>,
    /// The nodes that have a name.
    named: Vec<(NodeId, Name)>,
    area: Bounds,
    node: NodeExtent,
}

impl Cluster {
    fn arrange(&self, detail: Detail) -> Option<Arrangement> {
        let mut best = None;
        let mut best_score = f64::NEG_INFINITY;
        for plan in self.plans() {
            let Some((frame, cell)) = self.divide_area(plan, detail) else { continue };
            let shape_score = self.shape_score(&frame, cell);
            if let Some(style) = self.best_style(cell, detail, best_score - shape_score) {
                best_score = style.score + shape_score;
                best = Some((frame, cell, style));
            }
        }
        let (frame, cell, style) = best?;
        Some(self.place(&frame, cell, style, detail))
    }

    fn plans(&self) -> Vec<Plan> {
        let most_blocks = self.sides.iter().map(Vec::len).max().unwrap_or(0);
        let most_nodes = self.sides.iter().flatten().map(|block| block.nodes.len()).max().unwrap_or(0);
        let mut plans = Vec::new();
        for side_columns in (1..=self.sides.len().min(MAX_COLUMNS)).rev() {
            for block_columns in 1..=most_blocks.min(MAX_COLUMNS) {
                let has_short_row =
                    |side: &Vec<Block>| side.len() > block_columns && !side.len().is_multiple_of(block_columns);
                for node_columns in 1..=most_nodes.min(MAX_COLUMNS) {
                    let plan =
                        Plan { side_columns, block_columns, is_short_row_first: true, node_columns, is_ring: false };
                    if node_columns > 1 && (3..=MAX_RING_NODES).contains(&most_nodes) {
                        plans.push(Plan { is_ring: true, ..plan });
                    }
                    plans.push(plan);
                    if self.sides.iter().any(has_short_row) {
                        plans.push(Plan { is_short_row_first: false, ..plan });
                    }
                }
            }
        }
        plans
    }

    /// Returns the boxes of all sides and blocks, and the size of a cell. Returns `None` if a title does not fit.
    fn divide_area(&self, plan: Plan, detail: Detail) -> Option<(Frame<'_>, Size)> {
        let is_partitioned = self.sides.len() > 1;
        let mut sides = Vec::new();
        for side in &self.sides {
            let mut blocks = Vec::new();
            for block in side {
                let padding = if block.zone.is_some() { ZONE_PADDING } else { 0.0 };
                blocks.push(Frame::new(Contents::Nodes(block, Pattern::new(block.nodes.len(), plan)?), padding));
            }
            let rows = into_rows(blocks, plan.block_columns, plan.is_short_row_first);
            sides.push(Frame::new(Contents::Rows(rows, BLOCK_GAP), if is_partitioned { SIDE_PADDING } else { 0.0 }));
        }
        let mut frame = Frame::new(Contents::Rows(into_rows(sides, plan.side_columns, false), GAP), 0.0);

        // The heights of captions and titles depend on the widths.
        let Bounds { from, to } = self.area;
        frame.set_horizontal(from.x, to.x);
        for side in frame.children_mut() {
            if is_partitioned {
                side.header = caption_height(side.size().width, self.node.font_size);
            }
            for block in side.children_mut() {
                let Contents::Nodes(Block { title: Some(title), .. }, _) = block.contents else { continue };
                block.header = match detail {
                    Detail::Whole => self.whole_title(title, block.size().width)?.height(),
                    Detail::Shortened => MIN_FONT_SIZE * LINE_HEIGHT,
                    Detail::Outlines => continue,
                };
                block.header += TITLE_INSET.y - ZONE_PADDING;
            }
        }
        frame.set_vertical(from.y, to.y);
        let cell = Size { width: frame.width().cell_in(to.x - from.x), height: frame.height().cell_in(to.y - from.y) };
        Some((frame, cell))
    }

    /// Wraps the title of a zone that is `width` pixels wide. A title takes a second line only in the smallest font.
    fn whole_title(&self, title: &Name, width: f64) -> Option<FittedName> {
        let max_width = width - 2.0 * TITLE_INSET.x;
        let fonts @ [.., smallest] = names::fonts(font(FOREGROUND, self.node.font_size * 0.92));
        let one_line = fonts.into_iter().find_map(|font| FittedName::wrapped(&title.text, font, max_width, 1));
        one_line.or_else(|| FittedName::wrapped(&title.text, smallest, max_width, MAX_NAME_LINES))
    }

    /// Rates a division of the area. Messages need space, and pass through nodes that stand in a line.
    fn shape_score(&self, frame: &Frame<'_>, cell: Size) -> f64 {
        const LINE_COST: f64 = 0.24;
        const NARROW_CAPTION_COST: f64 = 1.0;
        // Without zones, the picture should look like that of a cluster without names.
        let ring_bonus = if self.has_zones() { 0.1 } else { 0.7 };

        let mut score = 0.3 * (cell.width.min(cell.height) / (7.0 * self.node.radius)).min(1.0);
        let mut has_only_rings = true;
        for side in frame.children() {
            let columns = side.width().cells;
            let rows = side.height().cells;
            let are_nodes_in_line = columns.min(rows) < 1.5 && columns.max(rows) > 2.5;
            let are_blocks_in_line = side.children().count() > 2 && side.row_count() == 1;
            if are_nodes_in_line || are_blocks_in_line {
                score -= LINE_COST;
            }
            if side.header > 0.0 && side.size().width < 8.0 * self.node.font_size {
                score -= NARROW_CAPTION_COST;
            }
            for block in side.children() {
                let Contents::Nodes(_, pattern) = &block.contents else { continue };
                has_only_rings &= pattern.is_ring || pattern.count < 3;
            }
        }
        // Sides are easiest to read in a single row.
        if frame.row_count() > 1 {
            score -= LINE_COST;
        }
        if has_only_rings { score + ring_bonus } else { score }
    }

    fn has_zones(&self) -> bool {
        self.sides.iter().flatten().any(|block| block.zone.is_some())
    }

    /// The most legible contents of a cell, if their score is above `min_score`.
    fn best_style(&self, cell: Size, detail: Detail, mut min_score: f64) -> Option<CellStyle> {
        /// The costs of a break within a word, and of shortened names.
        const BROKEN_WORD_COST: f64 = 0.25;
        const SHORTENING_COST: f64 = 2.0;

        let mut best = None;
        let fonts @ [.., narrowest] = names::fonts(font(FOREGROUND, self.node.font_size * 1.05).bold());
        if detail == Detail::Outlines || self.named.is_empty() {
            return self.style(cell, detail, fonts[0], 0).filter(|style| style.score > min_score);
        }
        for font in fonts {
            // Wrapping is the expensive part, so skip a font that loses even with a single line.
            if self.style(cell, detail, font, 1).is_none_or(|style| style.score <= min_score) {
                continue;
            }
            for (breaks, cost) in [(Breaks::AtSeparators, 0.0), (Breaks::Anywhere, BROKEN_WORD_COST)] {
                if let Some(lines) = self.name_lines(font, cell.width - NAME_GAP, breaks)
                    && let Some(style) = self.style(cell, detail, font, lines)
                    && style.score - cost > min_score
                {
                    min_score = style.score - cost;
                    best = Some(CellStyle { score: min_score, ..style });
                }
            }
        }
        if detail == Detail::Shortened
            && let Some(style) = self.style(cell, detail, narrowest, 1)
        {
            let score = style.score - SHORTENING_COST + (cell.width / 100.0).min(1.0);
            if score > min_score {
                best = Some(CellStyle { is_shortened: true, is_complete: false, score, ..style });
            }
        }
        best
    }

    /// The number of lines of the longest name, or `None` if a name does not fit.
    fn name_lines(&self, font: Font, max_width: f64, breaks: Breaks) -> Option<usize> {
        let mut most_lines = 0;
        for (_, name) in &self.named {
            most_lines = most_lines.max(names::wrap(&name.text, font, max_width, breaks)?.len());
        }
        (most_lines <= MAX_NAME_LINES).then_some(most_lines)
    }

    /// Gives the rest of a cell with this name to the circle and the label. Returns `None` if too little is left.
    fn style(&self, cell: Size, detail: Detail, name_font: Font, name_lines: usize) -> Option<CellStyle> {
        /// A complete style wins against all others, so that a page does not scroll without need.
        const COMPLETE_BONUS: f64 = 3.0;
        const LABEL_BONUS: f64 = 0.2;
        const LINE_COST: f64 = 0.06;

        let NodeExtent { radius: preferred_radius, font_size, label_lines, .. } = self.node;
        let min_radius = match detail {
            Detail::Whole => SMALLEST_RADIUS,
            Detail::Shortened => 0.8 * SMALLEST_RADIUS,
            Detail::Outlines => 0.5 * SMALLEST_RADIUS,
        };
        let label_width_em = if label_lines > 1 { 10.2 } else { 6.0 };
        let label = Size { width: label_width_em * font_size, height: label_lines as f64 * font_size * 1.25 + 2.0 };
        let name_height = name_lines as f64 * name_font.size * LINE_HEIGHT;
        let name_scale = name_font.size / font_size * if name_font.bold { 1.0 } else { 0.9 };

        let mut best: Option<CellStyle> = None;
        for label in [label, Size { width: 0.0, height: 0.0 }] {
            let outer_radius = cell.width.min(cell.height - name_height - label.height) / 2.0;
            let radius = match detail {
                Detail::Outlines => outer_radius * 0.8,
                _ if outer_radius >= MIN_RADIUS + RIM_WIDTH => outer_radius - RIM_WIDTH,
                Detail::Whole | Detail::Shortened => (outer_radius - TIGHT_RIM_WIDTH).min(MIN_RADIUS - 1.0),
            };
            // A large node leaves space for the messages to its neighbours.
            let radius = radius.min(preferred_radius).min((cell.width / 3.4).max(MIN_RADIUS));
            let has_label = label.height > 0.0;
            if radius < min_radius || label.width > cell.width || (has_label && detail == Detail::Outlines) {
                continue;
            }

            let is_complete = detail == Detail::Whole && has_label && radius >= MIN_RADIUS && name_scale > 0.79;
            let mut score = 1.6 * radius / preferred_radius + 1.5 * name_scale - LINE_COST * name_lines as f64;
            if is_complete {
                score += COMPLETE_BONUS;
            } else if has_label {
                score += LABEL_BONUS;
            }
            if best.is_none_or(|best| score > best.score) {
                best =
                    Some(CellStyle { radius, name_font, name_lines, is_shortened: false, label, is_complete, score });
            }
        }
        best
    }

    /// Computes the positions within the boxes of `frame`, and shrinks the boxes that have space to spare.
    fn place(&self, frame: &Frame<'_>, cell: Size, style: CellStyle, detail: Detail) -> Arrangement {
        let names = self.fitted_names(cell, style);
        let rim_width = if style.radius >= MIN_RADIUS { RIM_WIDTH } else { TIGHT_RIM_WIDTH };
        let outer_radius = (style.radius + rim_width).min(cell.width.min(cell.height) / 2.0);
        let name_width = names.iter().map(|(_, name)| name.width() + NAME_GAP).fold(0.0, f64::max);
        let name_height = names.iter().map(|(_, name)| name.height()).fold(0.0, f64::max);
        let used = Size {
            width: name_width.max(2.0 * outer_radius).max(style.label.width),
            height: 2.0 * outer_radius + name_height + style.label.height,
        };
        let has_zones = self.has_zones();
        let mut titles = self.fitted_titles(frame, detail).into_iter();

        let mut arrangement = Arrangement {
            radius: style.radius,
            nodes: Vec::new(),
            zones: Vec::new(),
            sides: Vec::new(),
            has_label_space: style.label.height > 0.0,
            is_complete: style.is_complete,
        };
        for side in frame.children() {
            let mut side_nodes = Vec::new();
            let mut contents = Vec::new();
            for block_frame in side.children() {
                let Contents::Nodes(block, pattern) = &block_frame.contents else { continue };
                let title = titles.next().flatten();
                let mut bounds = block_frame.bounds;
                if has_zones {
                    let title_width = title.as_ref().map_or(0.0, |title| title.width() + 2.0 * TITLE_INSET.x);
                    bounds = shrunk_block(block_frame, cell, used, title_width);
                }
                if let Some(index) = block.zone {
                    arrangement.zones.push(ZoneBox { index, nodes: block.nodes.clone(), bounds, title });
                    contents.push(bounds);
                }

                let inside = Bounds { from: bounds.from.moved(0.0, block_frame.header), ..bounds };
                let is_framed = has_zones || self.sides.len() > 1;
                let centres = pattern.centres(inside.grown(-block_frame.padding), used, style.radius, is_framed);
                for (index, (id, centre)) in block.nodes.iter().zip(centres).enumerate() {
                    // The name of a ring's top node stays clear of the messages, as a label does.
                    let is_above = index == 0 && pattern.is_ring && !has_zones && !names.is_empty();
                    let offset = used.height / 2.0 - outer_radius;
                    let name = names.iter().find(|(node, _)| node == id).map(|(_, name)| PlacedName {
                        top: if is_above { -outer_radius - name.height() } else { outer_radius },
                        name: name.clone(),
                    });
                    arrangement.nodes.push((*id, centre.moved(0.0, if is_above { offset } else { -offset }), name));
                    contents.push(Bounds::new(
                        centre.moved(-used.width / 2.0, -used.height / 2.0),
                        used.width,
                        used.height,
                    ));
                    side_nodes.push(*id);
                }
            }
            if self.sides.len() > 1 {
                arrangement.sides.push(self.shrunk_side(side, side_nodes, contents));
            }
        }
        arrangement
    }

    fn fitted_names(&self, cell: Size, style: CellStyle) -> Vec<(NodeId, FittedName)> {
        let CellStyle { name_font: font, name_lines, .. } = style;
        let max_width = cell.width - NAME_GAP;
        let mut fitted = Vec::new();
        if style.is_shortened {
            let names: Vec<Name> = self.named.iter().map(|(_, name)| name.clone()).collect();
            for ((id, _), line) in self.named.iter().zip(names::shorten(&names, font, max_width)) {
                fitted.push((*id, FittedName { lines: vec![line], font }));
            }
            return fitted;
        }
        for (id, name) in &self.named {
            if let Some(name) = FittedName::wrapped(&name.text, font, max_width, name_lines) {
                fitted.push((*id, name));
            }
        }
        fitted
    }

    /// The title of each block of `frame`, in order.
    fn fitted_titles(&self, frame: &Frame<'_>, detail: Detail) -> Vec<Option<FittedName>> {
        let mut blocks = Vec::new();
        // A divided zone has the same title on each side.
        let mut titles: Vec<Name> = Vec::new();
        let mut min_width = f64::INFINITY;
        for block_frame in frame.children().flat_map(Frame::children) {
            let Contents::Nodes(block, _) = &block_frame.contents else { continue };
            blocks.push((block.title.as_ref(), block_frame.size().width));
            if let Some(title) = &block.title {
                min_width = min_width.min(block_frame.size().width);
                if !titles.contains(title) {
                    titles.push(title.clone());
                }
            }
        }

        let font = font(FOREGROUND, MIN_FONT_SIZE);
        let short_titles = names::shorten(&titles, font, min_width - 2.0 * TITLE_INSET.x);
        let fitted = |(title, width): (Option<&Name>, f64)| match detail {
            Detail::Whole => self.whole_title(title?, width),
            Detail::Shortened => {
                let index = titles.iter().position(|other| Some(other) == title)?;
                Some(FittedName { lines: vec![short_titles[index].clone()], font })
            }
            Detail::Outlines => None,
        };
        blocks.into_iter().map(fitted).collect()
    }

    /// The box of a side, shrunk to its `contents` and its caption.
    fn shrunk_side(&self, side: &Frame<'_>, nodes: Vec<NodeId>, contents: Vec<Bounds>) -> PartitionSide {
        let font_size = self.node.font_size;
        let contents = contents.into_iter().reduce(Bounds::union).unwrap_or(side.bounds);
        let caption = Bounds::new(Point::new(contents.center().x, contents.from.y - side.header), 0.0, 0.0);
        let caption = caption.moved(-9.0 * font_size, 0.0).union(caption.moved(9.0 * font_size, 0.0));
        let mut bounds = contents.union(caption).grown(font_size);
        bounds.from.y = caption.from.y - SIDE_PADDING;
        let bounds = bounds.intersection(side.bounds);
        let below_caption = Bounds { from: bounds.from.moved(0.0, side.header - SIDE_PADDING), ..bounds };
        PartitionSide { nodes, bounds, inside: below_caption.grown(-SIDE_PADDING) }
    }
}

/// The box of a block, whose cells have the size `cell` and need the size `used`. It leaves a part of the spare space
/// between the zones, where the messages travel.
fn shrunk_block(block: &Frame<'_>, cell: Size, used: Size, min_width: f64) -> Bounds {
    /// A block fills its row, unless that makes it much wider than a block of the same size in another row. Its cells
    /// are no higher than this either, relative to their contents.
    const MAX_STRETCH: f64 = 1.6;
    let size = block.size();
    let natural_width = block.width().length(cell.width);
    let stretched_width = if size.width > natural_width * MAX_STRETCH { natural_width } else { size.width };
    let width = (stretched_width - 0.56 * (cell.width - used.width)).max(min_width);
    let max_height = size.height * used.height * MAX_STRETCH / cell.height + block.header;
    let height = (size.height - 0.44 * (cell.height - used.height)).min(max_height);
    Bounds::new(block.bounds.center().moved(-width / 2.0, -height / 2.0), width, height)
}

/// Divides `frames` into rows of `columns` frames, and one that has the rest.
fn into_rows(frames: Vec<Frame<'_>>, columns: usize, is_short_row_first: bool) -> Vec<Vec<Frame<'_>>> {
    let missing = if is_short_row_first { frames.len().next_multiple_of(columns) - frames.len() } else { 0 };
    let mut rows: Vec<Vec<Frame<'_>>> = Vec::new();
    for (index, frame) in frames.into_iter().enumerate() {
        match rows.last_mut() {
            Some(row) if (index + missing) % columns > 0 => row.push(frame),
            Some(_) | None => rows.push(vec![frame]),
        }
    }
    rows
}

/// The positions of the nodes in a block.
struct Pattern {
    count: usize,
    is_ring: bool,
    /// The width and height in cells. Those of a ring need not be whole numbers.
    columns: f64,
    rows: f64,
}

impl Pattern {
    /// Returns `None` if `plan` makes a ring too narrow.
    fn new(count: usize, plan: Plan) -> Option<Self> {
        if !plan.is_ring || count < 3 {
            let rows = count.div_ceil(plan.node_columns);
            return Some(Self { count, is_ring: false, columns: count.div_ceil(rows) as f64, rows: rows as f64 });
        }

        // Two cells that share some of their width must be a whole cell apart in height.
        let ring = Self { count, is_ring: true, columns: plan.node_columns.min(count - 1) as f64, rows: 1.0 };
        let points = ring.unit_points();
        let mut min_distance: f64 = 1.0;
        for (index, point) in points.iter().enumerate() {
            for other in &points[..index] {
                if (point.x - other.x).abs() * (ring.columns - 1.0) < 1.0 - 1e-9 {
                    min_distance = min_distance.min((point.y - other.y).abs());
                }
            }
        }
        (min_distance > 0.01).then_some(Self { rows: 1.0 + 1.0 / min_distance, ..ring })
    }

    /// The centres of the cells, in a unit square around the origin.
    fn unit_points(&self) -> Vec<Point> {
        let mut points = Vec::new();
        if self.is_ring {
            for index in 0..self.count {
                let angle = TAU * index as f64 / self.count as f64 - FRAC_PI_2;
                points.push(Point::new(cos(angle), sin(angle)));
            }
        } else {
            // The first rows are the shorter ones, and each row is centred.
            let rows = self.rows as usize;
            for row in 0..rows {
                let length = (self.count + row) / rows;
                let left = -(length as f64) / 2.0;
                points.extend((0..length).map(|column| Point::new(left + column as f64, row as f64)));
            }
        }
        let bounds = points.iter().map(|point| Bounds::new(*point, 0.0, 0.0)).reduce(Bounds::union).unwrap_or_default();
        let middle = bounds.center();
        let width = (bounds.to.x - bounds.from.x).max(0.01);
        let height = (bounds.to.y - bounds.from.y).max(0.01);
        points.iter().map(|point| Point::new((point.x - middle.x) / width, (point.y - middle.y) / height)).collect()
    }

    /// Spreads cells of the size `used` over `bounds`. If `is_framed`, they keep some distance from its edges.
    fn centres(&self, bounds: Bounds, used: Size, radius: f64, is_framed: bool) -> Vec<Point> {
        let free =
            |length: f64, cells: f64, used: f64| length - if is_framed { used.midpoint(length / cells) } else { used };
        let free_width = free(bounds.to.x - bounds.from.x, self.columns, used.width);
        let free_height = free(bounds.to.y - bounds.from.y, self.rows, used.height);
        let (width, height) = pattern_size(self.count, radius, free_width, free_height);
        let width = if self.is_ring || self.count <= 2 { width } else { free_width };
        let width = width.max((self.columns - 1.0) * used.width);
        let height = height.max((self.rows - 1.0) * used.height);
        self.unit_points().iter().map(|point| bounds.center().moved(point.x * width, point.y * height)).collect()
    }
}

/// A length as a number of cells, and the pixels between and around them.
#[derive(Clone, Copy, Default)]
struct Extent {
    cells: f64,
    pixels: f64,
}

impl Extent {
    /// The length of `parts` one after the other.
    fn sum(parts: impl Iterator<Item = Self>, gap: f64) -> Self {
        let add = |a: Self, b: Self| Self { cells: a.cells + b.cells, pixels: a.pixels + gap + b.pixels };
        parts.reduce(add).unwrap_or_default()
    }

    /// A length that suffices for each of `parts`.
    fn max(parts: impl Iterator<Item = Self>) -> Self {
        parts.fold(Self::default(), |a, b| Self { cells: a.cells.max(b.cells), pixels: a.pixels.max(b.pixels) })
    }

    fn length(self, cell: f64) -> f64 {
        self.cells * cell + self.pixels
    }

    /// The length of a cell, if the whole is `length` pixels long.
    fn cell_in(self, length: f64) -> f64 {
        (length - self.pixels) / self.cells.max(1.0)
    }
}

/// The box of the whole cluster, of a side, or of a block.
struct Frame<'a> {
    contents: Contents<'a>,
    padding: f64,
    /// The height of the caption or the title.
    header: f64,
    bounds: Bounds,
}

enum Contents<'a> {
    Nodes(&'a Block, Pattern),
    /// Rows of frames, and the gap between two frames.
    Rows(Vec<Vec<Frame<'a>>>, f64),
}

impl<'a> Frame<'a> {
    fn new(contents: Contents<'a>, padding: f64) -> Self {
        Self { contents, padding, header: 0.0, bounds: Bounds::default() }
    }

    fn children(&self) -> impl Iterator<Item = &Self> {
        let rows = if let Contents::Rows(rows, _) = &self.contents { &rows[..] } else { &[] };
        rows.iter().flatten()
    }

    fn children_mut(&mut self) -> impl Iterator<Item = &mut Self> {
        let rows = if let Contents::Rows(rows, _) = &mut self.contents { &mut rows[..] } else { &mut [] };
        rows.iter_mut().flatten()
    }

    fn row_count(&self) -> usize {
        if let Contents::Rows(rows, _) = &self.contents { rows.len() } else { 0 }
    }

    fn size(&self) -> Size {
        let Bounds { from, to } = self.bounds;
        Size { width: to.x - from.x, height: to.y - from.y }
    }

    fn width(&self) -> Extent {
        let contents = match &self.contents {
            Contents::Nodes(_, pattern) => Extent { cells: pattern.columns, pixels: 0.0 },
            Contents::Rows(rows, gap) => Extent::max(rows.iter().map(|row| Self::row_width(row, *gap))),
        };
        Extent { pixels: contents.pixels + 2.0 * self.padding, ..contents }
    }

    fn height(&self) -> Extent {
        let contents = match &self.contents {
            Contents::Nodes(_, pattern) => Extent { cells: pattern.rows, pixels: 0.0 },
            Contents::Rows(rows, gap) => Extent::sum(rows.iter().map(|row| Self::row_height(row)), *gap),
        };
        Extent { pixels: contents.pixels + self.header + 2.0 * self.padding, ..contents }
    }

    fn row_width(row: &[Self], gap: f64) -> Extent {
        Extent::sum(row.iter().map(Self::width), gap)
    }

    fn row_height(row: &[Self]) -> Extent {
        Extent::max(row.iter().map(Self::height))
    }

    /// Sets the left and right edge. Each row fills the width.
    fn set_horizontal(&mut self, left: f64, right: f64) {
        self.bounds.from.x = left;
        self.bounds.to.x = right;
        let Contents::Rows(rows, gap) = &mut self.contents else { return };
        for row in rows {
            let cell = Self::row_width(row, *gap).cell_in(right - left - 2.0 * self.padding);
            let mut x = left + self.padding;
            for frame in row {
                let end = x + frame.width().length(cell);
                frame.set_horizontal(x, end);
                x = end + *gap;
            }
        }
    }

    /// Sets the upper and lower edge. Each frame fills the height of its row.
    fn set_vertical(&mut self, top: f64, bottom: f64) {
        self.bounds.from.y = top;
        self.bounds.to.y = bottom;
        let cell = self.height().cell_in(bottom - top);
        let Contents::Rows(rows, gap) = &mut self.contents else { return };
        let mut y = top + self.header + self.padding;
        for row in rows {
            let end = y + Self::row_height(row).length(cell);
            for frame in row {
                frame.set_vertical(y, end);
            }
            y = end + *gap;
        }
    }
}
