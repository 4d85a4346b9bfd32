//! Classifies messages by purpose, so that the cost of a command can be compared apart from elections and heartbeats.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::protocols::{paxos, raft};
use quorumscope_core::record::{AnyMessage, Body, Names, Record};
use quorumscope_view::timeline::{Reader, Timeline};
use quorumscope_view::view_model::{self, MessageKind};

/// The purpose of a message between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// Carries commands: AppendEntries, Accept, a pre-prepare or a block.
    Proposal,
    /// Acknowledges a proposal: an AppendEntries reply, Accepted, a prepare or a vote.
    Vote,
    /// Completes a decision: Chosen, a commit or a certificate.
    Commit,
    /// Belongs to an election or a view change, including the no-op entry of a new leader.
    Election,
    /// A heartbeat or its reply.
    Heartbeat,
    /// Snapshots, checkpoints, catch-up, forwarded requests and the rest.
    Other,
}

impl Traffic {
    /// The number of purposes. Each has the index `purpose as usize`.
    pub const COUNT: usize = Self::Other as usize + 1;
    /// The purposes that replicate commands, in the order of a round.
    pub const REPLICATION: [Self; 3] = [Self::Proposal, Self::Vote, Self::Commit];

    /// Classifies `message`, which was sent in `record` of `timeline`.
    pub(super) fn classify(message: &AnyMessage, record: &Record, timeline: &Timeline) -> Self {
        if let Some(purpose) = Self::classify_by_content(message) {
            return purpose;
        }
        // An AppendEntries reply looks the same for entries and for a heartbeat, so it follows its request.
        match request_of(record, &timeline.reader()).and_then(Self::classify_by_content) {
            Some(Self::Proposal | Self::Vote | Self::Commit) | None => Self::Vote,
            Some(purpose @ (Self::Election | Self::Heartbeat | Self::Other)) => purpose,
        }
    }

    /// Returns `None` for an AppendEntries reply.
    fn classify_by_content(message: &AnyMessage) -> Option<Self> {
        match message {
            AnyMessage::Raft(raft::Message::AppendEntries(append)) => {
                return Some(Self::classify_entries(append.entries.iter().map(|entry| entry.kind)));
            }
            AnyMessage::Paxos(message) => return Some(Self::classify_paxos(&message.body)),
            AnyMessage::Raft(_) | AnyMessage::Pbft(_) | AnyMessage::HotStuff(_) | AnyMessage::Hybrid(_) => {}
        }
        Some(match view_model::peer_message_display(message, Names::NONE).kind {
            MessageKind::AppendReply => return None,
            MessageKind::Append | MessageKind::Proposal => Self::Proposal,
            MessageKind::Prepare | MessageKind::Vote => Self::Vote,
            MessageKind::Commit | MessageKind::Certificate => Self::Commit,
            // The hybrid's append without entries carries the certificates of its second round.
            MessageKind::Heartbeat if matches!(message, AnyMessage::Hybrid(_)) => Self::Commit,
            MessageKind::Heartbeat => Self::Heartbeat,
            MessageKind::VoteRequest
            | MessageKind::VoteReply
            | MessageKind::PreVoteRequest
            | MessageKind::PreVoteReply
            | MessageKind::TimeoutNow
            | MessageKind::ViewChange
            | MessageKind::NewView => Self::Election,
            _ => Self::Other,
        })
    }

    /// The purpose of an AppendEntries with entries of these kinds.
    fn classify_entries(kinds: impl Iterator<Item = EntryKind>) -> Self {
        let mut purpose = Self::Heartbeat;
        for kind in kinds {
            purpose = match kind {
                EntryKind::Command | EntryKind::Elided => return Self::Proposal,
                EntryKind::NoOp => Self::Election,
                EntryKind::Configuration | EntryKind::Tick => Self::Other,
            };
        }
        purpose
    }

    fn classify_paxos(body: &paxos::Body) -> Self {
        match body {
            paxos::Body::Accept(_) => Self::Proposal,
            paxos::Body::Accepted(_) => Self::Vote,
            paxos::Body::Chosen => Self::Commit,
            paxos::Body::Prepare
            | paxos::Body::Promise(_)
            | paxos::Body::Rejected
            | paxos::Body::AwaitingPromise
            | paxos::Body::PromiseSent { .. } => Self::Election,
            paxos::Body::Heartbeat(_)
            | paxos::Body::HeartbeatReply { .. }
            | paxos::Body::KeepAlive(_)
            | paxos::Body::KeepAliveReply(_) => Self::Heartbeat,
            paxos::Body::Fetch { .. }
            | paxos::Body::FetchPoll(_)
            | paxos::Body::Values(_)
            | paxos::Body::Chunk { .. } => Self::Other,
        }
    }
}

/// The message whose arrival caused `reply`.
fn request_of<'a>(reply: &Record, reader: &'a Reader<'_>) -> Option<&'a AnyMessage> {
    let record_by_id = |id| reader.record_by_id(id);
    let Body::Delivered { message } = record_by_id(reply.cause?)?.body else { return None };
    let Body::Sent { message, .. } = &record_by_id(message)?.body else { return None };
    Some(message)
}
