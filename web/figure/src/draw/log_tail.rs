//! Draws the end of each node's log as a row of cells.
//!
//! All rows show the same indexes, so a missing or different entry stands out.

use quorumscope_core::types::NodeId;
use quorumscope_lab::trace::view_model::{self, LogSlot};
use quorumscope_lab::view::View;

use super::card::{CELL_HEIGHT, cell};
use super::cluster::Details;
use crate::scene::geometry::Point;
use crate::shape::colour::{LINE, MUTED, SOFT};
use crate::shape::{Colour, Shape, font, stroke};

/// The maximum number of cells in a row.
const CELLS: u64 = 3;

/// The size of a cell's text relative to the node labels.
const TEXT: f64 = 0.86;

/// Lengths in multiples of the cells' font size: the maximum of a row, the minimum of a cell, and the gap.
const MAX_WIDTH: f64 = 13.4;
const MIN_CELL: f64 = 3.7;
const GAP: f64 = 0.2;

/// The rows of all nodes.
pub(super) struct LogTailRows {
    rows: Vec<(NodeId, Vec<(LogSlot, Colour)>)>,
    /// The position of each shown column in the rows, and its width in multiples of the font size.
    columns: Vec<(usize, f64)>,
}

impl LogTailRows {
    pub fn new(view: &View, details: Details) -> Self {
        let tails = view_model::log_tails(view, CELLS).nodes;
        let column = |position: usize| tails.iter().filter_map(move |(_, slots)| slots.get(position));
        let width = |position| {
            let labels = column(position).filter_map(LogSlot::value);
            labels.map(|value| font(SOFT, 1.0).bold().width(&value.label) + 0.7).fold(MIN_CELL, f64::max)
        };
        let mut columns: Vec<(usize, f64)> = (0..CELLS as usize).map(|position| (position, width(position))).collect();
        // Long labels leave space for fewer columns. Unused ones go first, and then the oldest.
        while let [_, .., (last, _)] = columns[..]
            && total(&columns) > MAX_WIDTH
        {
            columns.remove(if column(last).all(|slot| *slot == LogSlot::Empty) { columns.len() - 1 } else { 0 });
        }
        let coloured = |slot: &LogSlot| (slot.clone(), details.colour(view, None));
        Self {
            rows: tails.iter().map(|(node, slots)| (*node, slots.iter().map(coloured).collect())).collect(),
            columns,
        }
    }

    /// The width and height of a row, if node labels have the font size `letters`.
    pub fn size(&self, letters: f64) -> (f64, f64) {
        (total(&self.columns) * letters * TEXT, CELL_HEIGHT * letters * TEXT + 2.0)
    }

    pub fn draw(&self, node: NodeId, corner: Point, letters: f64) -> Shape {
        let (letters, mut corner) = (letters * TEXT, corner.moved(0.0, 1.0));
        let slots = self.rows.iter().find(|(id, _)| *id == node).map_or(&[][..], |(_, slots)| slots);
        let mut cells = Vec::new();
        for (position, width) in &self.columns {
            let (size, Some((slot, colour))) = ((width * letters, CELL_HEIGHT * letters), slots.get(*position)) else {
                continue;
            };
            cells.push(match slot {
                LogSlot::Empty => Shape::rect(corner, size, size.1 * 0.2, stroke(LINE, 1.2)),
                LogSlot::Compacted => cell(corner, size, "…", MUTED, true).title("in a snapshot"),
                LogSlot::Accepted(value) => cell(corner, size, &value.label, *colour, false),
                LogSlot::Committed(value) => cell(corner, size, &value.label, *colour, true),
            });
            corner.x += (width + GAP) * letters;
        }
        Shape::group(cells).class("log-tail").label()
    }
}

fn total(columns: &[(usize, f64)]) -> f64 {
    columns.iter().map(|(_, width)| width + GAP).sum::<f64>() - GAP
}
