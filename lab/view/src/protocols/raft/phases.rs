//! The phases of an election (§5.2; thesis §9.6), of an entry (§5.3) and of a snapshot's chunk (§7).

use quorumscope_core::protocols::raft::{AppendEntries, Message};
use quorumscope_core::types::NodeId;

use crate::chart::{MessageRole, RoundKind, request_key};

const ELECTION: RoundKind = RoundKind {
    title: "{owner} campaigns in term {term}",
    label: "{owner}, term {term}",
    abbreviations: &["{owner}", "{term}"],
    phases: &["PreVote", "response", "RequestVote", "vote"],
    is_chained: true,
    tallied: None,
};

// Indexes into `ELECTION.phases`. A response takes the phase after that of its request.
const PRE_VOTE_PHASE: usize = 0;
const REQUEST_VOTE_PHASE: usize = 2;

const ENTRY: RoundKind = RoundKind {
    title: "Term {term}, entry {number}",
    label: "",
    abbreviations: &[],
    phases: &["AppendEntries", "response"],
    is_chained: false,
    tallied: None,
};

const CHUNK: RoundKind = RoundKind {
    title: "Snapshot, from byte {number}",
    label: "byte {number}",
    abbreviations: &["{number}"],
    phases: &["InstallSnapshot", "response"],
    is_chained: true,
    tallied: None,
};

// The index of the request in `ENTRY.phases` and `CHUNK.phases`.
const REQUEST_PHASE: usize = 0;

pub(crate) fn message_role(message: &Message, from: NodeId) -> Option<MessageRole> {
    match message {
        Message::PreVote(request) => Some(ELECTION.round_of_term(request.term).owned_by(from).in_phase(PRE_VOTE_PHASE)),
        Message::RequestVote(request) => {
            Some(ELECTION.round_of_term(request.term).owned_by(from).in_phase(REQUEST_VOTE_PHASE))
        }
        Message::AppendEntries(request) => append_role(request),
        Message::FeedEdge(feed) => append_role(&feed.append),
        Message::Relayed(relayed) => append_role(&relayed.append),
        Message::InstallSnapshot(chunk) if chunk.data.is_empty() => None,
        Message::InstallSnapshot(chunk) => Some(CHUNK.round(chunk.term, chunk.offset).in_phase(REQUEST_PHASE)),
        Message::PreVoteReply(_)
        | Message::RequestVoteReply(_)
        | Message::AppendEntriesReply(_)
        | Message::InstallSnapshotReply(_) => Some(MessageRole::Response),
        Message::Relay(_)
        | Message::ReadIndex(_)
        | Message::ReadIndexReply(_)
        | Message::TimeoutNow(_)
        | Message::KeepAlive(_) => None,
    }
}

/// An append belongs to the round of its last entry.
fn append_role(append: &AppendEntries) -> Option<MessageRole> {
    let last = append.entries.last()?;
    let requests = append.entries.iter().filter_map(request_key).collect();
    Some(MessageRole::InPhase(ENTRY.round(append.term, last.index.0), REQUEST_PHASE, requests))
}
