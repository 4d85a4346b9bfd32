//! Draws HotStuff's chain in the table: a column for each view, and in each row the blocks that this replica holds.
//!
//! A block fills as the replica learns more about it: proposed, certified, locked, committed. A line joins it to its
//! parent, whose certificate it carries.

use quorumscope_core::types::{NodeId, Term};
use quorumscope_view::View;
use quorumscope_view::view_model::{self, Block, Board, ShownValue};

use super::sheet::Sheet;
use crate::draw::board::described;
use crate::draw::cell::{CellStyle, EntryStage};
use crate::draw::text_fit::label;
use crate::draw::{lanes, wording};
use crate::scene::geometry::Point;
use crate::shape::colour::{BAD, FOREGROUND, MUTED, SOFT};
use crate::shape::{Shape, font, stroke};

/// The number of views that are searched for the focused block.
const MAX_VIEWS: usize = 12;

/// The blocks of the views that have a column.
pub(super) struct Chain {
    blocks: Vec<Block>,
    /// The view of each column, oldest first. Further columns are empty.
    views: Vec<Term>,
    pub column_count: usize,
    /// The column of the block that the step is about.
    pub focused_column: Option<usize>,
}

impl Chain {
    /// Takes the newest views, or those from `focus` on if that is older.
    pub fn new(view: &View, column_count: usize, focus: Option<Term>) -> Self {
        let blocks = match view_model::board(view, MAX_VIEWS.max(column_count)) {
            Some(Board::Tree(tree)) => tree.blocks,
            Some(Board::Tallies(_) | Board::Table(_)) | None => Vec::new(),
        };
        let mut views: Vec<Term> = blocks.iter().map(|block| block.term).collect();
        views.dedup();
        let is_focused = |term: &Term| Some(term.within_instance()) == focus;
        let newest_first = views.len().saturating_sub(column_count);
        views.drain(..views.iter().position(is_focused).map_or(newest_first, |column| column.min(newest_first)));
        views.truncate(column_count);
        Self { focused_column: views.iter().position(is_focused), blocks, views, column_count }
    }

    pub fn draw_header(&self, sheet: &Sheet) -> Vec<Shape> {
        let (width, _) = sheet.cell_size(1);
        let mut shapes = Vec::new();
        for (column, view) in self.views.iter().enumerate() {
            let is_focused = self.focused_column == Some(column);
            let font = if is_focused { font(FOREGROUND, sheet.em()).bold() } else { font(MUTED, sheet.em()) };
            let position = Point::new(sheet.corner(0, column).x + width / 2.0, sheet.header_middle());
            shapes.push(label(position, view.within_instance().0.to_string(), font));
        }
        shapes
    }

    /// The stage of each block of `node` that has a column, for the legend.
    pub fn stages(&self, node: NodeId) -> impl Iterator<Item = EntryStage> {
        self.views.iter().filter_map(move |view| Some(self.stage(self.block_of(node, *view)?, node)))
    }

    pub fn draw_row(&self, sheet: &Sheet, node: NodeId, row_index: usize) -> Vec<Shape> {
        let style = CellStyle { term_word: None, ..sheet.style() };
        let size @ (_, height) = sheet.cell_size(1);
        let mut shapes = Vec::new();
        for (column, view) in self.views.iter().enumerate() {
            let Some(index) = self.block_of(node, *view) else { continue };
            let block = &self.blocks[index];
            let corner = sheet.corner(row_index, column);
            let previous = column.checked_sub(1).and_then(|previous| self.block_of(node, self.views[previous]));
            if previous.is_some() && block.parent == previous {
                let start = corner.moved(0.0, height / 2.0);
                shapes.push(Shape::line(start, start.moved(-sheet.gap(), 0.0), stroke(SOFT, 2.0)));
            }

            let label = match &block.commands[..] {
                [] => wording::EMPTY.into(),
                [command] => command.clone(),
                [first, later @ ..] => format!("{first} +{}", later.len()),
            };
            let value = ShownValue { label, ..ShownValue::default() };
            // As in the ring, the block that fewer replicas were shown is red.
            let is_outnumbered =
                self.blocks.iter().any(|other| other.term == block.term && other.holders.len() > block.holders.len());
            let colour = if is_outnumbered { BAD } else { lanes::colour(block.term) };
            let cell = style.draw_coloured_entry(colour, &value, self.stage(index, node), (corner, size));
            shapes.push(described(cell.label().test("block"), block.description.clone()));
        }
        shapes
    }

    /// The index of the block of `view` that `node` holds. Of two, it is the one that the replica has built on.
    fn block_of(&self, node: NodeId, view: Term) -> Option<usize> {
        let is_held = |index: &usize| self.blocks[*index].term == view && self.blocks[*index].holders.contains(&node);
        (0..self.blocks.len()).filter(is_held).max_by_key(|index| self.blocks[*index].certified.contains(&node))
    }

    fn stage(&self, index: usize, node: NodeId) -> EntryStage {
        let block = &self.blocks[index];
        if block.committed.contains(&node) {
            return EntryStage::Committed;
        }
        // Locking a block also locks its ancestors.
        let has_locked_child =
            self.blocks.iter().any(|child| child.parent == Some(index) && child.locked.contains(&node));
        if block.locked.contains(&node) || has_locked_child {
            EntryStage::Locked
        } else if block.certified.contains(&node) {
            EntryStage::Prepared
        } else {
            EntryStage::Uncommitted
        }
    }
}
