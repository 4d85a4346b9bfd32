//! A view change as an argument: what each replica has reported, and what the new primary must therefore propose.
//!
//! The table has a row for each view-change message in the primary's new-view message, and a column for each sequence
//! number (PBFT paper, §4.4). The earlier sequence numbers share one column.

use quorumscope_core::types::{NodeId, Sequence, Term};

use super::is_running;
use crate::View;

/// The reports from which a primary has begun its view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewViewTable {
    /// The new view.
    pub term: Term,
    /// The senders of the view-change messages.
    pub reporters: Vec<NodeId>,
    /// The number of replicas. The reporters are a quorum of them.
    pub replica_count: usize,
    /// The columns, in the order of their sequence numbers.
    pub columns: Vec<ReportColumn>,
}

/// The reports on one sequence number, or on a range of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportColumn {
    /// The first sequence number.
    pub first: Sequence,
    /// The last sequence number.
    pub last: Sequence,
    /// One report for each of the table's reporters.
    pub reports: Vec<Report>,
    /// The primary's proposal.
    pub proposal: Report,
}

/// One cell of the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// No batch is prepared, or none is proposed.
    Nothing,
    /// The batch at a single sequence number.
    Batch {
        /// The batch's requests in short form: `x=1`.
        label: String,
        /// The view in which the batch is prepared or proposed.
        term: Term,
        /// The replicas whose signatures prove that the batch is prepared. A proposal has none.
        signers: Vec<NodeId>,
    },
    /// A summary of a range.
    Matching {
        /// The number of sequence numbers at which the report and the proposal have the same batch.
        count: u64,
        /// The latest view among the batches.
        term: Term,
    },
}

/// The table of node `id`, if it is an honest primary whose view has just begun.
#[must_use]
pub fn new_view_table(view: &View, id: NodeId) -> Option<NewViewTable> {
    let node = view.nodes.get(&id).filter(|node| is_running(node) && !node.is_byzantine)?;
    if node.status.leader != Some(id) || node.epoch() != view.epoch {
        return None;
    }
    (view.presentation().new_view_table)(view, node)
}
