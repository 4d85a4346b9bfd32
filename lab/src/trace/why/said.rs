//! What does one node tell another with a message?
//!
//! In plain words, beside the paper's name and fields that the message's face
//! has. What carries bytes or proofs for somebody who lacks them is told by its
//! name alone.

use core::fmt::Display;

use quorumscope_core::protocols::raft::{AppendEntries, AppendOutcome, InstallOutcome, Message};
use quorumscope_core::protocols::{hotstuff, pbft};
use quorumscope_core::record::AnyMessage;
use quorumscope_core::types::{LogIndex, NodeId};

use crate::trace::face;
use crate::trace::words::{entries, fill, requests, said as text};

/// `n2 tells n4 that entry 1 is on its disk`.
pub(super) fn said(from: NodeId, to: NodeId, message: &AnyMessage) -> String {
    let tell = |template: &str, values: &[(&str, &dyn Display)]| {
        let mut all: Vec<(&str, &dyn Display)> = vec![("from", &from), ("to", &to)];
        all.extend_from_slice(values);
        fill(template, &all)
    };
    let told = match message {
        AnyMessage::Raft(message) => raft(message, &tell),
        AnyMessage::Pbft(message) => pbft(message, &tell),
        AnyMessage::HotStuff(message) => hotstuff(message, &tell),
        AnyMessage::Hybrid(_) => None,
    };
    told.unwrap_or_else(|| tell(text::MESSAGE, &[("message", &face::peer(message).name)]))
}

type Tell<'a> = &'a dyn Fn(&str, &[(&str, &dyn Display)]) -> String;

fn raft(message: &Message, tell: Tell<'_>) -> Option<String> {
    Some(match message {
        Message::PreVote(request) => tell(text::PRE_VOTE, &[("term", &request.term.0)]),
        Message::RequestVote(request) => tell(text::VOTE_REQUEST, &[("term", &request.term.0)]),
        Message::PreVoteReply(reply) => {
            tell(if reply.vote_granted { text::PRE_VOTED } else { text::PRE_REFUSED }, &[("term", &reply.term.0)])
        }
        Message::RequestVoteReply(reply) => {
            tell(if reply.vote_granted { text::VOTED } else { text::REFUSED }, &[("term", &reply.term.0)])
        }
        Message::AppendEntries(sent) => append(sent, tell),
        Message::FeedEdge(feed) => append(&feed.append, tell),
        Message::Relayed(relayed) => append(&relayed.append, tell),
        Message::AppendEntriesReply(reply) => match reply.outcome {
            AppendOutcome::Matched(LogIndex::ZERO) => tell(text::HEARD, &[]),
            AppendOutcome::Matched(index) => tell(text::STORED, &[("index", &index)]),
            AppendOutcome::Conflict { refused, .. } => tell(text::CONFLICT, &[("index", &refused)]),
            AppendOutcome::StaleTerm => tell(text::STALE, &[("term", &reply.term.0)]),
            AppendOutcome::OtherSubscription => tell(text::OTHER_PART, &[]),
        },
        Message::InstallSnapshot(install) if install.data.is_empty() => {
            tell(text::HEARTBEAT, &[("term", &install.term.0)])
        }
        Message::InstallSnapshot(install) => tell(text::SNAPSHOT, &[("index", &install.meta.index)]),
        Message::InstallSnapshotReply(reply) => match reply.outcome {
            InstallOutcome::Received { offset } => {
                tell(text::RECEIVED, &[("offset", &offset), ("index", &reply.index)])
            }
            InstallOutcome::Installed => tell(text::INSTALLED, &[("index", &reply.index)]),
            InstallOutcome::StaleTerm => tell(text::STALE, &[("term", &reply.term.0)]),
        },
        Message::ReadIndex(_) => tell(text::READ_INDEX, &[]),
        Message::ReadIndexReply(reply) => match reply.index {
            Some(index) => tell(text::READ_FROM, &[("index", &index)]),
            None => tell(text::READ_REFUSED, &[]),
        },
        Message::TimeoutNow(_) => tell(text::TIMEOUT_NOW, &[]),
        Message::Relay(_) => return None,
    })
}

fn append(append: &AppendEntries, tell: Tell<'_>) -> String {
    match (append.entries.first(), append.entries.last()) {
        (Some(first), Some(last)) => tell(text::ENTRIES, &[("entries", &entries(first.index, last.index))]),
        (None, _) | (_, None) => tell(text::HEARTBEAT, &[("term", &append.term.0)]),
    }
}

fn pbft(message: &pbft::Message, tell: Tell<'_>) -> Option<String> {
    use pbft::Message;
    match message {
        Message::PrePrepare(said) => {
            let (subject, count) = (said.subject(), requests(said.value.batch().len() as u64));
            Some(tell(text::PRE_PREPARE, &[("sequence", &subject.sequence), ("requests", &count)]))
        }
        Message::Prepare(vote) => Some(tell(text::PREPARE, &[("sequence", &vote.subject.sequence)])),
        Message::Commit(vote) => Some(tell(text::COMMIT, &[("sequence", &vote.subject.sequence)])),
        Message::ViewChange(change) => Some(tell(text::VIEW_CHANGE, &[("view", &change.view.0)])),
        Message::NewView(begun) => Some(tell(text::NEW_VIEW, &[("view", &begun.view.0)])),
        _ => None,
    }
}

fn hotstuff(message: &hotstuff::Message, tell: Tell<'_>) -> Option<String> {
    use hotstuff::Message;
    match message {
        Message::Proposal(proposal) => {
            let count = requests(proposal.block.batch().len() as u64);
            Some(tell(text::BLOCK, &[("view", &proposal.block.view().0), ("requests", &count)]))
        }
        Message::Vote(vote) => Some(tell(text::BLOCK_VOTE, &[("view", &vote.view.0)])),
        Message::Certificate(certified) => Some(tell(text::CERTIFICATE, &[("view", &certified.view.0)])),
        Message::Timeout(timeout) => Some(tell(text::TIMEOUT, &[("view", &timeout.view.0)])),
        Message::TimeoutCertificate(given_up) => Some(tell(text::GIVEN_UP, &[("view", &given_up.view.0)])),
        _ => None,
    }
}
