//! The votes that each node has seen.
//!
//! A protocol draws its board with one of three shapes: a [`Grid`] for each replica, one [`Tree`] of blocks, or one
//! [`Table`] of nodes and log positions. The shapes name no protocol.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::types::{NodeId, Term};

use crate::view::{Liveness, NodeView, View};

/// The votes that the nodes have seen.
#[derive(Clone, Debug, PartialEq)]
pub enum Board {
    /// One grid per replica, in node order.
    Grids(Vec<Grid>),
    /// The block tree, merged from all replicas.
    Tree(Tree),
    /// Each node's value for each log position.
    Table(Table),
}

/// Nodes by log positions.
#[derive(Clone, Debug, PartialEq)]
pub struct Table {
    /// The legend.
    pub key: &'static str,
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
    /// A short description of its state in the whole cluster.
    pub state: String,
    /// The position's progress.
    pub reached: Reached,
}

/// One node of a table.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The node.
    pub node: NodeId,
    /// Whether the node runs.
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
    pub words: String,
    /// The term that gives the hue.
    pub term: Option<Term>,
    /// Drawn dashed, solid or filled.
    pub reached: Reached,
}

/// The votes that one replica has received.
#[derive(Clone, Debug, PartialEq)]
pub struct Grid {
    /// The replica.
    pub node: NodeId,
    /// Whether it runs.
    pub up: bool,
    /// Its view.
    pub term: Term,
    /// Its current activity.
    pub words: String,
    /// Whether it is a voter. A non-voter is asked for no votes.
    pub votes: bool,
    /// The voters, one per row.
    pub rows: Vec<NodeId>,
    /// The subjects of votes, oldest first.
    pub groups: Vec<Group>,
}

/// One subject of votes, with its steps.
#[derive(Clone, Debug, PartialEq)]
pub struct Group {
    /// A short name, equal at all replicas for one subject.
    pub label: String,
    /// The subject and its progress, as text.
    pub words: String,
    /// The digest of its batch, if known. A vote counts for one digest.
    pub hash: Option<Hash256>,
    /// The batch's letter (`A`, `B`), if running replicas hold conflicting batches at this position.
    pub batch: Option<char>,
    /// The subject's progress.
    pub reached: Reached,
    /// Its steps.
    pub columns: Vec<Column>,
}

/// The progress of a vote at one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reached {
    /// It waits for its first quorum.
    Open,
    /// The first quorum has voted.
    Half,
    /// The decision is final.
    Done,
}

/// One step.
#[derive(Clone, Debug, PartialEq)]
pub struct Column {
    /// A letter or two.
    pub letter: &'static str,
    /// The step's name in the paper.
    pub name: &'static str,
    /// One mark per row.
    pub marks: Vec<Mark>,
    /// The number of votes in a quorum.
    pub needed: u32,
    /// Whether the step has its quorum.
    pub full: bool,
}

impl Column {
    /// A step in which the voters in `by` have voted and the others have not yet.
    pub(crate) fn of(letter: &'static str, name: &'static str, voters: &[NodeId], by: &[NodeId], needed: u32) -> Self {
        let marks = voters.iter().map(heard_of(by)).collect();
        let full = voters.iter().filter(|voter| by.contains(voter)).count() >= needed as usize;
        Self { letter, name, marks, needed, full }
    }

    /// The number of votes received.
    #[must_use]
    pub fn heard(&self) -> usize {
        self.marks.iter().filter(|mark| matches!(mark, Mark::Heard | Mark::Counts)).count()
    }
}

/// One voter's vote in one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// No vote is expected.
    Never,
    /// The vote is expected and has not arrived.
    Awaited,
    /// The vote has arrived.
    Heard,
    /// The voter's vote in the previous step also counts for this one.
    Counts,
}

/// Marks the voters in `by` as heard.
pub(crate) fn heard_of(by: &[NodeId]) -> impl Fn(&NodeId) -> Mark {
    |voter| if by.contains(voter) { Mark::Heard } else { Mark::Awaited }
}

/// The tree of all blocks that any running replica knows.
#[derive(Clone, Debug, PartialEq)]
pub struct Tree {
    /// Sorted by view, parents first.
    pub blocks: Vec<Block>,
    /// The blocks that commit the newest committed one, if all of them are shown.
    pub proof: Option<Proof>,
}

/// A run of blocks that commits the first of them.
#[derive(Clone, Debug, PartialEq)]
pub struct Proof {
    /// The index of the first.
    pub first: usize,
    /// The index of the last.
    pub last: usize,
    /// What it proves, in a long and a short form.
    pub words: [String; 2],
}

/// One block.
#[derive(Clone, Debug, PartialEq)]
pub struct Block {
    /// Its view, counted across epochs.
    pub term: Term,
    /// Its index among the blocks of its view. More than one block in a view is equivocation.
    pub twin: u32,
    /// The index of its parent, if the parent is shown.
    pub parent: Option<usize>,
    /// The label of each of its requests, or only their number if no replica stores the block any more.
    pub commands: Vec<String>,
    /// Whether any replica knows that a quorum has voted for it.
    pub certified: bool,
    /// The replicas that have committed it.
    pub committed: Vec<NodeId>,
    /// The replicas that are locked on it.
    pub locked: Vec<NodeId>,
    /// The replicas whose highest certificate is for it.
    pub high: Vec<NodeId>,
    /// All of this as text.
    pub words: String,
}

/// The name of a run's board; `None` if its protocol has none.
#[must_use]
pub fn board_kind(view: &View) -> Option<&'static str> {
    view.presentation().board.map(|(name, _)| name)
}

/// The board with the newest `most` positions or views; `None` if the protocol has none.
#[must_use]
pub fn board(view: &View, most: usize) -> Option<Board> {
    view.presentation().board.map(|(_, draw)| draw(view, most))
}

/// Whether a node's last status still holds.
pub(crate) fn runs(node: &NodeView) -> bool {
    matches!(node.liveness, Liveness::Up | Liveness::Paused)
}
