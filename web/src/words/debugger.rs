//! Text for the node table and the event list.

use quorumscope_core::types::NodeId;

use crate::model::debugger::Column;

/// Accessible name of the node table.
pub const NODES: &str = "State of all nodes";
/// Heading of the column of node names.
pub const NODE: &str = "node";
/// Shown for a variable without a value.
pub const NONE: &str = "–";
/// Accessible name of the event list.
pub const EVENTS: &str = "Events";
/// Accessible name of the filter field.
pub const FILTER: &str = "Filter events";
/// The filter field's placeholder.
pub const EXAMPLE: &str = "Filter: n3 vote";
/// Label of the checkbox that adds messages to the list.
pub const MESSAGES: &str = "Messages";
/// Button that shows the previous page of events.
pub const EARLIER: &str = "Earlier";
/// Button that shows the next page of events.
pub const LATER: &str = "Later";

/// The name of a variable. `era` is the protocol's word for a term.
#[must_use]
pub fn column(column: Column, era: &str) -> String {
    match column {
        Column::Role => "role",
        Column::Term => return super::inspector::era(era),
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
pub fn tracked_by(leader: Option<NodeId>) -> String {
    match leader {
        Some(leader) => format!("nextIndex and matchIndex are kept by leader {leader}."),
        None => "Only a leader keeps nextIndex and matchIndex.".into(),
    }
}

/// A message in the event list.
#[must_use]
pub fn message(from: NodeId, to: NodeId, name: &str) -> String {
    format!("{from} → {to}: {name}")
}

/// Says which rows the page shows. `first` counts from 0.
#[must_use]
pub fn range(first: usize, shown: usize, total: usize, is_truncated: bool) -> String {
    let omitted = if is_truncated { "; the oldest events are omitted" } else { "" };
    match total {
        0 => format!("No matching event{omitted}"),
        _ => format!("{}–{} of {total}{omitted}", first + 1, first + shown),
    }
}
