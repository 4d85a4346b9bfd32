//! Draws the end of each node's log as a row of cells.
//!
//! A row always has its node's last entry. Empty cells after it show that another log is longer.

use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_view::View;
use quorumscope_view::equivocation::Equivocation;
use quorumscope_view::snapshots::SnapshotContents;
use quorumscope_view::view_model::{self, ConflictSide, LogSlot, RequestIdentity, ShownValue};

use super::cell::{CELL_HEIGHT, CellStyle, EntryStage, cell_box, term_colour};
use super::cluster::Details;
use super::{failure, wording};
use crate::scene::geometry::Point;
use crate::scene::ring::find_conflict;
use crate::shape::colour::{BAD, CONFLICT, LINE, SOFT};
use crate::shape::{Colour, Shape, font, stroke};

/// The maximum number of cells in a row.
const MAX_CELLS: usize = 3;

/// The size of a cell's text relative to the node labels.
const TEXT_SCALE: f64 = 0.86;

/// Lengths in multiples of the cells' font size: the maximum of a row, the minimum of a cell, and the gap.
const MAX_WIDTH: f64 = 14.2;
const MIN_CELL_WIDTH: f64 = 3.7;
const GAP: f64 = 0.2;

/// The minimum width of a column with a snapshot, in the same unit. Two of them fit `1–16: x=6 y=7` on a phone.
const MIN_SNAPSHOT_WIDTH: f64 = 4.3;

/// The end of one node's log.
struct LogTail {
    node: NodeId,
    slots: Vec<LogSlot>,
    /// The state in the node's snapshot, if it is known.
    snapshot: Option<SnapshotContents>,
    /// The last entry that the node's snapshot covers.
    snapshot_index: LogIndex,
    /// The request that a Byzantine node has told this node, and not the majority.
    rival_request: Option<RequestIdentity>,
}

/// The rows of all nodes.
pub(super) struct LogTailRows {
    rows: Vec<LogTail>,
    /// The width of each column, in multiples of the font size.
    column_widths: Vec<f64>,
    term_word: Option<&'static str>,
    /// The column of two conflicting values that share a term colour, and those values.
    conflict: Option<(usize, [ShownValue; 2])>,
    /// The nodes whose last entry is the reason for a failure.
    highlighted: Vec<NodeId>,
    /// The nodes whose last entry is older than its column, with the number of entries by which they lag.
    lagging: Vec<(NodeId, u64)>,
}

impl LogTailRows {
    pub fn new(view: &View, details: Details) -> Self {
        let term_word = details.terms.then(|| view.term_noun());
        let mut tails = Vec::new();
        let mut column_widths = Vec::new();
        // Long labels leave space for fewer columns.
        for count in (1..=MAX_CELLS).rev() {
            tails = view_model::log_tails(view, count);
            let width = |position: usize| {
                let has_snapshot =
                    tails.iter().any(|(_, slots)| matches!(slots.get(position), Some(LogSlot::Compacted)));
                let min_width = if has_snapshot { MIN_SNAPSHOT_WIDTH } else { MIN_CELL_WIDTH };
                let values = tails.iter().filter_map(|(_, slots)| slots.get(position)?.value());
                values.map(|value| CellStyle { term_word, font_size: 1.0 }.width(value)).fold(min_width, f64::max)
            };
            column_widths = (0..count).map(width).collect();
            if total_width(&column_widths) <= MAX_WIDTH {
                break;
            }
        }
        let conflict = find_conflict_column(view, &tails);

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
            if length > 0 && longest - length >= column_widths.len() as u64 {
                lagging.push((id, longest - length));
            }
        }

        let mut rows = Vec::new();
        for ((id, slots), node) in tails.into_iter().zip(view.nodes.values()) {
            // A live node may report only the end of a long log, without the snapshot before it.
            let meta = node.snapshot.as_ref().filter(|meta| meta.index >= node.base.index);
            rows.push(LogTail {
                node: id,
                slots,
                snapshot: meta.and_then(|meta| view.snapshots.contents(meta.digest)).cloned(),
                snapshot_index: meta.map_or(node.base.index, |meta| meta.index),
                rival_request: rival_request(view, id),
            });
        }
        Self { rows, column_widths, term_word, conflict, highlighted, lagging }
    }

    /// The width and height of a row, if node labels have this `font_size`.
    pub fn size(&self, font_size: f64) -> (f64, f64) {
        (total_width(&self.column_widths) * font_size * TEXT_SCALE, CELL_HEIGHT * font_size * TEXT_SCALE + 2.0)
    }

    pub fn draw(&self, node: NodeId, corner: Point, font_size: f64) -> Shape {
        let Some(row) = self.rows.iter().find(|row| row.node == node) else {
            return Shape::group(Vec::new());
        };
        let style = CellStyle { term_word: self.term_word, font_size: font_size * TEXT_SCALE };

        let mut corner = corner.moved(0.0, 1.0);
        let mut widths = self.column_widths.iter();
        let mut cells = Vec::new();
        let mut last_entry = None;
        // A snapshot spans all slots that it has replaced.
        for slot_run in
            row.slots.chunk_by(|left, right| matches!((left, right), (LogSlot::Compacted, LogSlot::Compacted)))
        {
            let column = self.column_widths.len() - widths.len();
            let width = total_width(widths.by_ref().take(slot_run.len()));
            let pixel_width = width * style.font_size;
            let pixel_height = CELL_HEIGHT * style.font_size;
            let rect = (corner, (pixel_width, pixel_height));
            cells.push(match &slot_run[0] {
                LogSlot::Empty => cell_box(rect, stroke(LINE, 1.2)),
                LogSlot::Compacted => {
                    style.draw_snapshot_line(row.snapshot_index, row.snapshot.as_ref(), rect).title(wording::SNAPSHOT)
                }
                LogSlot::Accepted(value) if row.rival_request == Some(value.identity) => {
                    style.draw_coloured_entry(BAD, value, EntryStage::Uncommitted, rect)
                }
                LogSlot::Accepted(value) => style.draw_entry(value, EntryStage::Uncommitted, rect),
                LogSlot::Committed(value) => {
                    style.draw_coloured_entry(self.colour(column, value), value, EntryStage::Committed, rect)
                }
            });

            if let Some((_, lag)) = self.lagging.iter().find(|(id, _)| *id == node)
                && matches!(slot_run[0], LogSlot::Empty)
                && widths.len() == 0
            {
                let text = if *lag < 100 { format!("lags {lag}") } else { "lags".into() };
                let centre = corner.moved(pixel_width / 2.0, pixel_height / 2.0 + style.font_size * 0.33);
                cells.push(Shape::text(centre, text, font(SOFT, style.font_size * 0.9)));
            }
            if slot_run[0].value().is_some() {
                last_entry = Some(rect);
            }
            corner.x += (width + GAP) * style.font_size;
        }
        if self.highlighted.contains(&node)
            && let Some(rect) = last_entry
        {
            cells.push(failure::highlight(rect));
        }
        Shape::group(cells).class("log-tail").label()
    }

    fn colour(&self, column: usize, value: &ShownValue) -> Colour {
        if let Some((conflict_column, values)) = &self.conflict
            && *conflict_column == column
            && let Some(side) = values.iter().position(|side| side.identity == value.identity)
        {
            return CONFLICT[side];
        }
        term_colour(value)
    }
}

/// The request in the second face of a Byzantine node, if `recipient` has been shown only that face.
fn rival_request(view: &View, recipient: NodeId) -> Option<RequestIdentity> {
    for id in view.nodes.keys() {
        if let Some(Equivocation { faces: [first, second], .. }) = view.equivocation(*id)
            && second.recipients.contains(&recipient)
            && !first.recipients.contains(&recipient)
            && first.request != second.request
        {
            return second.request;
        }
    }
    None
}

fn find_conflict_column(view: &View, tails: &[(NodeId, Vec<LogSlot>)]) -> Option<(usize, [ShownValue; 2])> {
    let conflict = find_conflict(view)?;
    let [first_side, second_side] = &conflict.sides[..] else { return None };
    (0..MAX_CELLS).find_map(|column| {
        let shown_value = |side: &ConflictSide| {
            let rows = tails.iter().filter(|(id, _)| side.nodes.contains(id));
            rows.filter_map(|(_, slots)| slots.get(column)?.value())
                .find(|value| value.identity == side.identity)
                .cloned()
        };
        let values = [shown_value(first_side)?, shown_value(second_side)?];
        let has_same_colour = term_colour(&values[0]) == term_colour(&values[1]);
        if has_same_colour { Some((column, values)) } else { None }
    })
}

fn total_width<'a>(column_widths: impl IntoIterator<Item = &'a f64>) -> f64 {
    column_widths.into_iter().map(|width| width + GAP).sum::<f64>() - GAP
}
