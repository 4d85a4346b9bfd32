//! The layout of a block tree.
//!
//! Each view has a column, in order. The chain to the newest certified block takes the first lane, and forks take the
//! lanes below. This module also computes how many grids and columns fit.

use quorumscope_lab::trace::face::{Block, Tree};

/// Pixels from one column to the next.
pub const COLUMN: f64 = 86.0;
/// Pixels from one lane to the next.
pub const LANE: f64 = 72.0;
/// A box's width and height.
pub const BOX: (f64, f64) = (60.0, 34.0);
/// The most views that a tree shows, however wide it is.
const MOST: usize = 16;

/// A tree with its boxes in their places.
#[derive(Clone, Debug, PartialEq)]
pub struct Placed {
    /// Column and lane of each box.
    pub at: Vec<(usize, usize)>,
    /// How many columns are taken.
    pub columns: usize,
    /// How many lanes are taken; never fewer than two, so that a fork does not move what is below.
    pub lanes: usize,
}

impl Placed {
    /// The upper left corner of a box.
    #[must_use]
    pub fn corner(&self, block: usize) -> (f64, f64) {
        let (column, lane) = self.at.get(block).copied().unwrap_or_default();
        (8.0 + column as f64 * COLUMN, 18.0 + lane as f64 * LANE)
    }
}

/// How many views fit into this width.
#[must_use]
pub fn views_that_fit(width: f64) -> usize {
    ((width / COLUMN).floor().max(2.0) as usize).min(MOST)
}

/// How many grids fit side by side into `width`, and how many groups of three columns fit into each. Uses as few rows
/// as possible, so that the whole board is visible without scrolling.
#[must_use]
pub fn grids_that_fit(width: f64, grids: usize, cell: f64) -> (usize, usize) {
    /// Pixels beside the cells of a grid: names and margins.
    const BESIDE: f64 = 52.0;
    let group = 3.0 * cell + 12.0;
    let most = ((width / (BESIDE + group)).floor() as usize).max(1);
    let across = grids.div_ceil(grids.div_ceil(most).max(1)).max(1);
    let groups = ((width / across as f64 - BESIDE) / group).floor().max(1.0) as usize;
    (across, groups.min(8))
}

/// Places all boxes.
#[must_use]
pub fn place(tree: &Tree) -> Placed {
    let main = main_chain(&tree.blocks);
    let (mut at, mut ends): (Vec<(usize, usize)>, Vec<usize>) = (Vec::new(), vec![0]);
    let (mut column, mut last) = (0, None);
    for (place, block) in tree.blocks.iter().enumerate() {
        if last.is_some_and(|last| last != block.term) {
            column += 1;
        }
        last = Some(block.term);
        let lane = if main.contains(&place) {
            0
        } else {
            let above = block.parent.and_then(|parent| at.get(parent)).map_or(0, |(_, lane)| *lane);
            let free = |lane: &usize| ends.get(*lane).is_none_or(|end| *end <= column);
            // A box off the main chain continues in its parent's lane, or takes the next free one.
            if above > 0 && free(&above) { above } else { (1..).find(free).unwrap_or(1) }
        };
        if ends.len() <= lane {
            ends.resize(lane + 1, 0);
        }
        ends[lane] = column + 1;
        at.push((column, lane));
    }
    Placed { columns: at.iter().map(|(column, _)| column + 1).max().unwrap_or(0), lanes: ends.len().max(2), at }
}

/// The main chain: the newest certified box, its ancestors, and one line of its descendants.
fn main_chain(blocks: &[Block]) -> Vec<usize> {
    let mut chain = Vec::new();
    let mut tip = blocks.iter().rposition(|block| block.certified).or(blocks.len().checked_sub(1));
    let certified = tip;
    while let Some(place) = tip {
        chain.push(place);
        tip = blocks.get(place).and_then(|block| block.parent);
    }
    let mut end = certified;
    while let Some(next) = end.and_then(|end| blocks.iter().position(|block| block.parent == Some(end))) {
        chain.push(next);
        end = Some(next);
    }
    chain
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_core::types::Term;

    fn block(term: u64, parent: Option<usize>, certified: bool) -> Block {
        Block {
            term: Term(term),
            twin: 0,
            parent,
            requests: 0,
            certified,
            committed: Vec::new(),
            locked: Vec::new(),
            high: Vec::new(),
            words: String::new(),
        }
    }

    #[test]
    fn the_chain_that_goes_on_keeps_the_first_lane_and_what_was_left_stands_below() {
        let tree = Tree {
            blocks: vec![
                block(1, None, true),
                block(2, Some(0), false), // nobody voted for it
                block(3, Some(0), true),
                block(4, Some(2), false),
            ],
        };
        let placed = place(&tree);
        assert_eq!(placed.at, [(0, 0), (1, 1), (2, 0), (3, 0)]);
        assert_eq!((placed.columns, placed.lanes), (4, 2));
    }

    #[test]
    fn two_boxes_of_one_view_share_a_column() {
        let tree = Tree { blocks: vec![block(1, None, true), block(2, Some(0), false), block(2, Some(0), true)] };
        assert_eq!(place(&tree).at, [(0, 0), (1, 1), (1, 0)]);
    }

    #[test]
    fn four_grids_stand_beside_each_other_on_a_wide_stage_and_two_on_a_phone() {
        assert_eq!(grids_that_fit(816.0, 4, 19.0), (4, 2));
        assert_eq!(grids_that_fit(742.0, 4, 19.0), (4, 1));
        assert_eq!(grids_that_fit(358.0, 4, 19.0), (2, 1));
        assert_eq!(grids_that_fit(816.0, 7, 19.0), (4, 2));
        assert_eq!(grids_that_fit(816.0, 2, 34.0), (2, 3));
        assert_eq!(views_that_fit(816.0), 9);
    }
}
