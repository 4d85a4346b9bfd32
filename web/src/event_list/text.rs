//! Text for the event list.

use quorumscope_core::record::Names;
use quorumscope_core::types::NodeId;

use super::index::ListView;
use crate::text::format_time;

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
        omitted += &format!("; searched up to {}", format_time(end));
    }
    match (list.selected, list.total) {
        _ if list.unindexed > 0 => "Searching…".into(),
        (_, 0) if has_messages => format!("Nothing found{omitted}"),
        (_, 0) => format!("Nothing found; messages are not included{omitted}"),
        (Some(row), total) => format!("{} of {total}{omitted}", row + 1),
        (None, total) => format!("{total} found{omitted}"),
    }
}
