//! The phases of PBFT's normal case (§4.2, Figure 1) and of its view change (§4.4).

use quorumscope_core::protocols::pbft::{Message, VoteTarget};
use quorumscope_core::types::NodeId;

use crate::presentation::chart::{MessageRole, RoundKey, Route};
use crate::protocols::replica::messages::requests;

const NORMAL: Route = Route {
    title: "View {term}, sequence number {number}",
    label: "s{number}",
    abbreviations: &[],
    phases: &["pre-prepare", "prepare", "commit"],
    chained: false,
    counted: &[(1, "prepared"), (2, "committed")],
};

const VIEW_CHANGE: Route = Route {
    title: "Change to view {term}",
    label: "view {term}",
    abbreviations: &[],
    phases: &["view-change", "new-view"],
    chained: false,
    counted: &[(0, "quorum")],
};

pub(crate) fn message_role(message: &Message, _: NodeId) -> Option<MessageRole> {
    of(message)
}

pub(crate) fn of(message: &Message) -> Option<MessageRole> {
    Some(match message {
        Message::Requests(relayed) => MessageRole::Forward(requests(&relayed.bundles)),
        Message::PrePrepare(proposal) => {
            MessageRole::Of(round_key(proposal.target()), 0, requests(proposal.value.batch().bundles()))
        }
        Message::Prepare(vote) => round_key(vote.subject).phase(1),
        Message::Commit(vote) => round_key(vote.subject).phase(2),
        Message::ViewChange(change) => VIEW_CHANGE.round(change.view, 0).phase(0),
        Message::NewView(new_view) => VIEW_CHANGE.round(new_view.view, 0).phase(1),
        Message::Later { epoch, message } => of(message)?.within(*epoch, 0),
        Message::Checkpoint(_)
        | Message::StatusReport(_)
        | Message::Committed(_)
        | Message::Stable(_)
        | Message::FetchValues(_)
        | Message::Body(..)
        | Message::FetchChunk(_)
        | Message::Chunk(_)
        | Message::Evidence(_)
        | Message::Probe(_)
        | Message::Complaint(_)
        | Message::Epoch(_) => return None,
    })
}

fn round_key(subject: VoteTarget) -> RoundKey {
    NORMAL.round(subject.view, subject.sequence.0)
}
