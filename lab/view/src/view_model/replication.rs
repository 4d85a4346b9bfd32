//! The log entries that a message in flight carries.

use quorumscope_core::entry::EntryRef;
use quorumscope_core::protocols::raft::Message;
use quorumscope_core::record::AnyMessage;
use quorumscope_lab::state::Content;

/// The entries of an `AppendEntries` message, in log order (Raft paper, §5.3). Other messages yield none: the other
/// protocols add an entry to the log only after they have agreed on it.
pub fn carried_entries(content: &Content) -> impl Iterator<Item = EntryRef<'_>> {
    let entries = match content {
        Content::Peer(AnyMessage::Raft(Message::AppendEntries(append))) => Some(append.entries.iter()),
        Content::Peer(_) | Content::Request { .. } | Content::Response { .. } => None,
    };
    entries.into_iter().flatten()
}
