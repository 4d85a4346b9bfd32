//! Text for the node table and the event list.

use quorumscope_core::record::Names;
use quorumscope_core::types::NodeId;

use crate::model::debugger::Column;
use crate::model::event_list::ListView;

/// Accessible name of the node table.
pub const NODES: &str = "State of all nodes";
/// Heading of the column of node names.
pub const NODE: &str = "node";
/// Shown for a variable without a value.
pub const NONE: &str = "–";
/// Accessible name of the event list.
pub const EVENTS: &str = "Events";
/// Accessible name of the search field.
pub const FILTER: &str = "Search events";
/// The search field's placeholder.
pub const SEARCH_PLACEHOLDER: &str = "Search: n3 vote";
/// Label of the checkbox that adds messages to the list.
pub const MESSAGES: &str = "Messages";
/// Shown in place of the explanation while nothing is selected.
pub const SELECT_EVENT_PROMPT: &str = "Select an event to see why it happened.";

/// The name of a variable. `era` is the protocol's word for a term.
#[must_use]
pub fn column_heading(column: Column, era: &str) -> String {
    match column {
        Column::Role => "role",
        Column::Term => return super::inspector::era_label(era),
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

/// A message in the event list.
#[must_use]
pub fn message_summary(from: NodeId, to: NodeId, name: &str, names: &Names) -> String {
    format!("{} → {to}: {name}", names.node(from), to = names.node(to))
}

/// The number of listed events, and which one is selected.
#[must_use]
pub fn event_count(list: &ListView, has_messages: bool) -> String {
    let mut omitted = String::from(if list.is_truncated { "; older events are omitted" } else { "" });
    if let Some(end) = list.searched_until {
        omitted += &format!("; searched up to {}", super::inspector::format_time(end));
    }
    match (list.selected, list.total) {
        _ if list.unindexed > 0 => "Searching…".into(),
        (_, 0) if has_messages => format!("Nothing found{omitted}"),
        (_, 0) => format!("Nothing found; messages are not included{omitted}"),
        (Some(row), total) => format!("{} of {total}{omitted}", row + 1),
        (None, total) => format!("{total} found{omitted}"),
    }
}
