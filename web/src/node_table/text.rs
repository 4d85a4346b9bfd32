//! Text for the node table.

use quorumscope_core::record::Names;
use quorumscope_core::types::NodeId;

use super::model::Column;
use crate::inspector;

/// Accessible name of the node table.
pub const NODES: &str = "State of all nodes";
/// Heading of the column of node names.
pub const NODE: &str = "node";
/// Shown for a variable without a value.
pub const NONE: &str = "–";
/// The name of a variable. `era` is the protocol's word for a term.
#[must_use]
pub fn column_heading(column: Column, era: &str) -> String {
    match column {
        Column::Role => "role",
        Column::Term => return inspector::text::era_label(era),
        Column::Vote => "voted for",
        Column::Leader => "[[leader]]",
        Column::Commit => "[[commit index]]",
        Column::Last => "last index",
        // A narrow column breaks at the zero-width space.
        Column::Next => "[[next\u{200b}Index|next index]]",
        Column::Match => "[[match\u{200b}Index|match index]]",
    }
    .into()
}

/// Names the leader whose `nextIndex` and `matchIndex` the table shows.
#[must_use]
pub fn progress_owner_note(leader: Option<NodeId>, names: &Names) -> String {
    match leader {
        Some(leader) => format!("nextIndex and matchIndex are kept by leader {leader}.", leader = names.node(leader)),
        None => "Only a leader keeps nextIndex and matchIndex.".into(),
    }
}
