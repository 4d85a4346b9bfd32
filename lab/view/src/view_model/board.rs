//! The board, which shows the votes of all nodes side by side.
//!
//! A protocol uses one of three protocol-independent layouts: a [`Tally`](super::Tally) per replica, one [`Tree`] of
//! blocks, or one [`Table`] of nodes and log positions.

use quorumscope_core::types::{NodeId, Term};
use quorumscope_lab::state::{Liveness, NodeView};

use crate::View;

/// The votes that the nodes have seen.
#[derive(Clone, Debug, PartialEq)]
pub enum Board {
    /// One tally per replica. The list has each replica with a description of its current activity, in node order.
    Tallies(Vec<(NodeId, String)>),
    /// The block tree, merged from all replicas.
    Tree(Tree),
    /// Each node's value for each log position.
    Table(Table),
}

/// A table with one row per node and one column per log position.
#[derive(Clone, Debug, PartialEq)]
pub struct Table {
    /// The legend.
    pub legend: &'static str,
    /// The positions, oldest first.
    pub columns: Vec<Heading>,
    /// The nodes.
    pub rows: Vec<Row>,
}

/// The heading of a log position.
#[derive(Clone, Debug, PartialEq)]
pub struct Heading {
    /// A short name.
    pub label: String,
    /// A short description of the position's cluster-wide state.
    pub state: String,
    /// The position's progress.
    pub progress: VoteProgress,
}

/// One node of a table.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The node.
    pub node: NodeId,
    /// Whether the node is running.
    pub up: bool,
    /// A note on the whole row.
    pub note: String,
    /// One cell for each column.
    pub cells: Vec<Cell>,
}

/// One node's value for one position.
#[derive(Clone, Debug, PartialEq)]
pub struct Cell {
    /// A short label; empty if the node holds no value.
    pub text: String,
    /// The full description.
    pub description: String,
    /// The term that determines the cell's colour.
    pub term: Option<Term>,
    /// The cell's progress, drawn as dashed, solid or filled.
    pub progress: VoteProgress,
}

impl Cell {
    /// The label of a chosen value that the node no longer has in its log.
    pub const COMPACTED: &'static str = "✓";
}

/// The progress of a vote at one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoteProgress {
    /// No phase has reached a quorum yet.
    Open,
    /// The first voting phase has reached a quorum.
    Partial,
    /// The decision is final.
    Done,
}

/// The tree of all blocks that any running replica knows.
#[derive(Clone, Debug, PartialEq)]
pub struct Tree {
    /// Sorted by view, parents first.
    pub blocks: Vec<Block>,
    /// The chain that commits the newest committed block, if all its blocks are shown.
    pub proof: Option<CommitChain>,
}

/// A chain of blocks that commits the first block in it.
#[derive(Clone, Debug, PartialEq)]
pub struct CommitChain {
    /// The index of the first block in `Tree::blocks`.
    pub first: usize,
    /// The index of the last block in `Tree::blocks`.
    pub last: usize,
    /// A description of the commit, in a long and a short form.
    pub description: [String; 2],
}

/// One block.
#[derive(Clone, Debug, PartialEq)]
pub struct Block {
    /// The block's view, counted across epochs.
    pub term: Term,
    /// The block's index among the blocks of its view. More than one block in a view is equivocation.
    pub twin: u32,
    /// The index of its parent, if the parent is shown.
    pub parent: Option<usize>,
    /// The label of each of its requests, or only their number if no replica stores the block any more.
    pub commands: Vec<String>,
    /// The replicas that hold it.
    pub holders: Vec<NodeId>,
    /// The replicas that know that a quorum has voted for it.
    pub certified: Vec<NodeId>,
    /// The replicas that have committed it.
    pub committed: Vec<NodeId>,
    /// The replicas that are locked on it.
    pub locked: Vec<NodeId>,
    /// The replicas whose highest QC is for this block.
    pub high: Vec<NodeId>,
    /// A text description of the block and its status.
    pub description: String,
}

/// The name of a run's board; `None` if its protocol has none.
#[must_use]
pub fn board_name(view: &View) -> Option<&'static str> {
    view.presentation().board.map(|(name, _)| name)
}

/// The board with the newest `max_columns` positions or views; `None` if the protocol has none.
#[must_use]
pub fn board(view: &View, max_columns: usize) -> Option<Board> {
    view.presentation().board.map(|(_, build_board)| build_board(view, max_columns))
}

/// Whether a node is up or paused, so that its last reported status is still valid.
pub(crate) fn is_running(node: &NodeView) -> bool {
    matches!(node.liveness, Liveness::Up | Liveness::Paused)
}
