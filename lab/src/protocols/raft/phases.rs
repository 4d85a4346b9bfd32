//! The phases of an election (§5.2; thesis §9.6), of an entry (§5.3) and of a snapshot's chunk (§7).

use quorumscope_core::protocols::raft::{AppendEntries, Message};
use quorumscope_core::types::NodeId;

use crate::presentation::chart::{MessageRole, Route, request_of};

const ELECTION: Route = Route {
    title: "{owner} campaigns in term {term}",
    label: "{owner}, term {term}",
    abbreviations: &["{owner}", "{term}"],
    phases: &["PreVote", "response", "RequestVote", "vote"],
    chained: true,
    counted: &[],
};

const ENTRY: Route = Route {
    title: "Term {term}, entry {number}",
    label: "",
    abbreviations: &[],
    phases: &["AppendEntries", "response"],
    chained: false,
    counted: &[],
};

const CHUNK: Route = Route {
    title: "Snapshot, from byte {number}",
    label: "byte {number}",
    abbreviations: &["{number}"],
    phases: &["InstallSnapshot", "response"],
    chained: true,
    counted: &[],
};

pub(crate) fn message_role(message: &Message, from: NodeId) -> Option<MessageRole> {
    match message {
        Message::PreVote(request) => Some(ELECTION.round(request.term, 0).owned_by(from).phase(0)),
        Message::RequestVote(request) => Some(ELECTION.round(request.term, 0).owned_by(from).phase(2)),
        Message::AppendEntries(request) => append(request),
        Message::FeedEdge(feed) => append(&feed.append),
        Message::Relayed(relayed) => append(&relayed.append),
        Message::InstallSnapshot(chunk) if chunk.data.is_empty() => None,
        Message::InstallSnapshot(chunk) => Some(CHUNK.round(chunk.term, chunk.offset).phase(0)),
        Message::PreVoteReply(_)
        | Message::RequestVoteReply(_)
        | Message::AppendEntriesReply(_)
        | Message::InstallSnapshotReply(_) => Some(MessageRole::Response),
        Message::Relay(_) | Message::ReadIndex(_) | Message::ReadIndexReply(_) | Message::TimeoutNow(_) => None,
    }
}

/// An append belongs to the round of its last entry.
fn append(append: &AppendEntries) -> Option<MessageRole> {
    let last = append.entries.last()?;
    let requests = append.entries.iter().filter_map(request_of).collect();
    Some(MessageRole::Of(ENTRY.round(append.term, last.index.0), 0, requests))
}
