//! The vote board, which shows the votes that each node has received.
//!
//! A protocol uses one of three protocol-independent layouts: a [`Grid`] per replica, one [`Tree`] of blocks, or one
//! [`Table`] of nodes and log positions.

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

/// The votes that one replica has received.
#[derive(Clone, Debug, PartialEq)]
pub struct Grid {
    /// The replica.
    pub node: NodeId,
    /// Whether the replica is running.
    pub up: bool,
    /// The replica's current view.
    pub term: Term,
    /// A description of the replica's current activity.
    pub description: String,
    /// Whether the replica is a voter.
    pub is_voter: bool,
    /// The voters, one per row.
    pub rows: Vec<NodeId>,
    /// The items being voted on, oldest first.
    pub groups: Vec<VoteGroup>,
    /// The replica's oldest prepared certificate for a batch that it has not executed. It outlasts a view change.
    pub certificate: Option<PreparedCertificate>,
    /// The new-view message that began the replica's view, during the first few batches of that view.
    pub new_view: Option<NewViewDisplay>,
}

/// A quorum's signed prepares for one batch (PBFT paper, §4.2).
#[derive(Clone, Debug, PartialEq)]
pub struct PreparedCertificate {
    /// The sequence number, as in [`VoteGroup::label`].
    pub label: String,
    /// The batch's requests, as in [`VoteGroup::value`].
    pub value: String,
    /// The view in which the batch was prepared.
    pub term: Term,
    /// The signers.
    pub signers: Vec<NodeId>,
}

/// The view-change messages inside a new-view message (PBFT paper, §4.4).
#[derive(Clone, Debug, PartialEq)]
pub struct NewViewDisplay {
    /// The new view.
    pub term: Term,
    /// The sender of each view-change message, and its certificate with the highest sequence number.
    pub view_changes: Vec<(NodeId, Option<PreparedCertificate>)>,
}

/// One item being voted on, such as a sequence number, with its voting phases.
#[derive(Clone, Debug, PartialEq)]
pub struct VoteGroup {
    /// A short name for the item, the same on all replicas.
    pub label: String,
    /// A description of the item and its progress.
    pub description: String,
    /// The batch's requests in short form, such as `x=1` or `x=1 +2`. Empty if they are unknown.
    pub value: String,
    /// The digest of the item's batch, if known. Votes count per digest.
    pub hash: Option<Hash256>,
    /// The batch's letter (`A`, `B`), if running replicas hold conflicting batches at this position.
    pub batch: Option<char>,
    /// The item's progress.
    pub progress: VoteProgress,
    /// The voting phases.
    pub columns: Vec<VoteColumn>,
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

/// The votes of one phase.
#[derive(Clone, Debug, PartialEq)]
pub struct VoteColumn {
    /// An abbreviation of one or two letters.
    pub letter: &'static str,
    /// The phase's name in the paper.
    pub name: &'static str,
    /// `name` without its explanation, if it has one.
    pub short_name: &'static str,
    /// One mark per row.
    pub marks: Vec<VoteMark>,
    /// The number of votes in a quorum.
    pub needed: u32,
    /// Whether the phase has reached a quorum.
    pub has_quorum: bool,
}

impl VoteColumn {
    /// Creates a column in which only the voters in `senders` have voted.
    pub(crate) fn from_senders(
        letter: &'static str,
        name: &'static str,
        voters: &[NodeId],
        senders: &[NodeId],
        needed: u32,
    ) -> Self {
        let marks = voters.iter().map(received_from(senders)).collect();
        let has_quorum = voters.iter().filter(|voter| senders.contains(voter)).count() >= needed as usize;
        Self { letter, name, short_name: name, marks, needed, has_quorum }
    }

    /// The number of votes received.
    #[must_use]
    pub fn received(&self) -> usize {
        self.marks.iter().filter(|mark| matches!(mark, VoteMark::Received | VoteMark::CarriedOver)).count()
    }
}

/// The status of one voter's vote in one phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoteMark {
    /// No vote is expected.
    NotExpected,
    /// The vote is expected and has not arrived.
    Awaited,
    /// The vote has arrived.
    Received,
    /// The voter's vote in the previous phase also counts for this one.
    CarriedOver,
}

/// Marks the voters in `senders` as `Received`, and all others as `Awaited`.
pub(crate) fn received_from(senders: &[NodeId]) -> impl Fn(&NodeId) -> VoteMark {
    |voter| if senders.contains(voter) { VoteMark::Received } else { VoteMark::Awaited }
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
    /// Whether any replica knows that a quorum has voted for it.
    pub certified: bool,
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
