//! The layout of a block tree.
//!
//! Each view has a column, in order. The chain to the newest certified block takes the first lane, and forks take the
//! lanes below.

use quorumscope_view::view_model::{Block, Tree};

/// The positions of the blocks of a tree.
#[derive(Clone, Debug, PartialEq)]
pub struct TreeLayout {
    /// The column and lane of each block.
    pub positions: Vec<(usize, usize)>,
    /// The number of lanes in use.
    pub lane_count: usize,
}

/// Assigns a column and a lane to each block.
#[must_use]
pub fn lay_out_tree(tree: &Tree) -> TreeLayout {
    let main_blocks = main_chain(&tree.blocks);
    let mut positions: Vec<(usize, usize)> = Vec::new();
    // The first free column of each lane.
    let mut lane_ends: Vec<usize> = vec![0];
    let mut column = 0;
    let mut previous_view = None;
    for (index, block) in tree.blocks.iter().enumerate() {
        if previous_view.is_some_and(|previous_view| previous_view != block.term) {
            column += 1;
        }
        previous_view = Some(block.term);
        let lane = if main_blocks.contains(&index) {
            0
        } else {
            let parent_lane = block.parent.and_then(|parent| positions.get(parent)).map_or(0, |(_, lane)| *lane);
            let is_free = |lane: &usize| lane_ends.get(*lane).is_none_or(|end| *end <= column);
            // A block on a fork continues in its parent's lane, or takes the next free one.
            if parent_lane > 0 && is_free(&parent_lane) { parent_lane } else { (1..).find(is_free).unwrap_or(1) }
        };
        if lane_ends.len() <= lane {
            lane_ends.resize(lane + 1, 0);
        }
        lane_ends[lane] = column + 1;
        positions.push((column, lane));
    }
    TreeLayout { lane_count: lane_ends.len(), positions }
}

/// The main chain: the newest certified block, its ancestors, and one branch of its descendants.
fn main_chain(blocks: &[Block]) -> Vec<usize> {
    let mut chain = Vec::new();
    let mut ancestor = blocks.iter().rposition(|block| !block.certified.is_empty()).or(blocks.len().checked_sub(1));
    let certified = ancestor;
    while let Some(index) = ancestor {
        chain.push(index);
        ancestor = blocks.get(index).and_then(|block| block.parent);
    }
    let mut descendant = certified;
    while let Some(next) =
        descendant.and_then(|descendant| blocks.iter().position(|block| block.parent == Some(descendant)))
    {
        chain.push(next);
        descendant = Some(next);
    }
    chain
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_core::types::{NodeId, Term};

    fn block(term: u64, parent: Option<usize>, certified: bool) -> Block {
        Block {
            term: Term(term),
            twin: 0,
            parent,
            commands: Vec::new(),
            holders: Vec::new(),
            certified: if certified { vec![NodeId(1)] } else { Vec::new() },
            committed: Vec::new(),
            locked: Vec::new(),
            high: Vec::new(),
            description: String::new(),
        }
    }

    /// Abandoned forks go in the lanes below.
    #[test]
    fn main_chain_takes_first_lane() {
        let tree = Tree {
            proof: None,
            blocks: vec![
                block(1, None, true),
                block(2, Some(0), false), // nobody voted for it
                block(3, Some(0), true),
                block(4, Some(2), false),
            ],
        };
        let layout = lay_out_tree(&tree);
        assert_eq!(layout.positions, [(0, 0), (1, 1), (2, 0), (3, 0)]);
        assert_eq!(layout.lane_count, 2);
    }

    #[test]
    fn blocks_of_same_view_share_column() {
        let tree =
            Tree { proof: None, blocks: vec![block(1, None, true), block(2, Some(0), false), block(2, Some(0), true)] };
        assert_eq!(lay_out_tree(&tree).positions, [(0, 0), (1, 1), (1, 0)]);
    }
}
