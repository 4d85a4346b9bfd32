//! Draws the end of each node's log as a row of cells.
//!
//! A row always has its node's last entry. Empty cells after it show that another log is longer.

use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::snapshots::SnapshotContents;
use quorumscope_lab::presentation::view_model::{self, ConflictSide, LogSlot, ShownValue};
use quorumscope_lab::view::View;

use super::cell::{CELL_HEIGHT, CellStyle, Stage, plate, term_colour};
use super::cluster::Details;
use super::{failure, wording};
use crate::scene::geometry::Point;
use crate::scene::ring::find_conflict;
use crate::shape::colour::{CONFLICT, LINE, SOFT};
use crate::shape::{Colour, Shape, font, stroke};

/// The maximum number of cells in a row.
const MAX_CELLS: usize = 3;

/// The size of a cell's text relative to the node labels.
const TEXT_SCALE: f64 = 0.86;

/// Lengths in multiples of the cells' font size: the maximum of a row, the minimum of a cell, and the gap.
const MAX_WIDTH: f64 = 14.2;
const MIN_CELL: f64 = 3.7;
const GAP: f64 = 0.2;

/// The end of one node's log.
struct LogTail {
    node: NodeId,
    slots: Vec<LogSlot>,
    /// The state in the node's snapshot, if it is known.
    snapshot: Option<SnapshotContents>,
}

/// The rows of all nodes.
pub(super) struct LogTailRows {
    rows: Vec<LogTail>,
    /// The width of each column, in multiples of the font size.
    columns: Vec<f64>,
    era: Option<&'static str>,
    /// The column of two conflicting values that share a term colour, and those values.
    fork: Option<(usize, [ShownValue; 2])>,
    /// The nodes whose last entry is the reason for a failure.
    highlighted: Vec<NodeId>,
    /// The nodes whose last entry is older than its column, with the number of entries by which they lag.
    lagging: Vec<(NodeId, u64)>,
}

impl LogTailRows {
    pub fn new(view: &View, details: Details) -> Self {
        let era = details.terms.then(|| view.term_noun());
        let mut tails = Vec::new();
        let mut columns = Vec::new();
        // Long labels leave space for fewer columns.
        for count in (1..=MAX_CELLS).rev() {
            tails = view_model::log_tails(view, count);
            let width = |position: usize| {
                let values = tails.iter().filter_map(|(_, slots)| slots.get(position)?.value());
                values.map(|value| CellStyle { era, letters: 1.0 }.width(value)).fold(MIN_CELL, f64::max)
            };
            columns = (0..count).map(width).collect();
            if total_width(&columns) <= MAX_WIDTH {
                break;
            }
        }
        let fork = find_fork(view, &tails);
        let mut highlighted = Vec::new();
        // Among browser tabs, a row has the last writes and need not end with the last entry.
        for (id, node) in &view.nodes {
            if failure::decisive_entry(view, *id) == Some(node.last_index()) && view.tabs.roster.tabs.is_empty() {
                highlighted.push(*id);
            }
        }
        let lengths = || view.nodes.iter().map(|(id, node)| (*id, node.last_index().0));
        let longest = lengths().fold(0, |longest, (_, length)| length.max(longest));
        let mut lagging = Vec::new();
        for (id, length) in lengths() {
            if length > 0 && longest - length >= columns.len() as u64 {
                lagging.push((id, longest - length));
            }
        }
        let mut rows = Vec::new();
        for ((id, slots), node) in tails.into_iter().zip(view.nodes.values()) {
            rows.push(LogTail { node: id, slots, snapshot: view.snapshots.contents_at_node(node).cloned() });
        }
        Self { rows, columns, era, fork, highlighted, lagging }
    }

    /// The width and height of a row, if node labels have the font size `letters`.
    pub fn size(&self, letters: f64) -> (f64, f64) {
        (total_width(&self.columns) * letters * TEXT_SCALE, CELL_HEIGHT * letters * TEXT_SCALE + 2.0)
    }

    pub fn draw(&self, node: NodeId, corner: Point, letters: f64) -> Shape {
        let Some(row) = self.rows.iter().find(|row| row.node == node) else {
            return Shape::group(Vec::new());
        };
        let style = CellStyle { era: self.era, letters: letters * TEXT_SCALE };
        let mut corner = corner.moved(0.0, 1.0);
        let mut widths = self.columns.iter();
        let mut cells = Vec::new();
        let mut last_entry = None;
        // A snapshot spans all slots that it has replaced.
        for run in row.slots.chunk_by(|left, right| matches!((left, right), (LogSlot::Compacted, LogSlot::Compacted))) {
            let column = self.columns.len() - widths.len();
            let width = total_width(widths.by_ref().take(run.len()));
            let pixel_width = width * style.letters;
            let pixel_height = CELL_HEIGHT * style.letters;
            let block = (corner, (pixel_width, pixel_height));
            cells.push(match &run[0] {
                LogSlot::Empty => plate(block, stroke(LINE, 1.2)),
                LogSlot::Compacted => {
                    let titles = [wording::SNAPSHOT.into()];
                    style.snapshot(&titles, row.snapshot.as_ref(), block).title(wording::SNAPSHOT)
                }
                LogSlot::Accepted(value) => style.entry(value, Stage::Uncommitted, block),
                LogSlot::Committed(value) => style.entry_in(self.colour(column, value), value, Stage::Committed, block),
            });
            if let Some((_, lag)) = self.lagging.iter().find(|(id, _)| *id == node)
                && matches!(run[0], LogSlot::Empty)
                && widths.len() == 0
            {
                let text = if *lag < 100 { format!("lags {lag}") } else { "lags".into() };
                let centre = corner.moved(pixel_width / 2.0, pixel_height / 2.0 + style.letters * 0.33);
                cells.push(Shape::text(centre, text, font(SOFT, style.letters * 0.9)));
            }
            if run[0].value().is_some() {
                last_entry = Some(block);
            }
            corner.x += (width + GAP) * style.letters;
        }
        if self.highlighted.contains(&node)
            && let Some(block) = last_entry
        {
            cells.push(failure::highlight(block));
        }
        Shape::group(cells).class("log-tail").label()
    }

    fn colour(&self, column: usize, value: &ShownValue) -> Colour {
        if let Some((forked, values)) = &self.fork
            && *forked == column
            && let Some(side) = values.iter().position(|side| side.label == value.label)
        {
            return CONFLICT[side];
        }
        term_colour(value)
    }
}

fn find_fork(view: &View, tails: &[(NodeId, Vec<LogSlot>)]) -> Option<(usize, [ShownValue; 2])> {
    let conflict = find_conflict(view)?;
    let [one, other] = &conflict.sides[..] else { return None };
    (0..MAX_CELLS).find_map(|column| {
        let shown = |side: &ConflictSide| {
            let rows = tails.iter().filter(|(id, _)| side.nodes.contains(id));
            rows.filter_map(|(_, slots)| slots.get(column)?.value()).find(|value| value.label == side.label).cloned()
        };
        let values = [shown(one)?, shown(other)?];
        (term_colour(&values[0]) == term_colour(&values[1])).then_some((column, values))
    })
}

fn total_width<'a>(columns: impl IntoIterator<Item = &'a f64>) -> f64 {
    columns.into_iter().map(|width| width + GAP).sum::<f64>() - GAP
}
