//! The phases of a HotStuff view (§5; DiemBFT v4 §3.3).

use quorumscope_core::protocols::hotstuff::Message;
use quorumscope_core::types::{NodeId, Term};

use crate::presentation::chart::{MessageRole, Route};
use crate::protocols::replica::messages::requests;

const VIEW: Route = Route {
    title: "View {term}",
    label: "view {term}",
    abbreviations: &["{term}"],
    phases: &["proposal", "vote", "QC", "timeout", "TC"],
    chained: true,
    counted: &[],
};

pub(crate) fn message_role(message: &Message, _: NodeId) -> Option<MessageRole> {
    role_of(message)
}

fn role_of(message: &Message) -> Option<MessageRole> {
    let view = |view: Term| VIEW.round(view, view.0);
    Some(match message {
        Message::Proposal(proposal) => {
            MessageRole::Of(view(proposal.block.view()), 0, requests(proposal.block.batch().bundles()))
        }
        Message::Vote(vote) => view(vote.view).phase(1),
        Message::Certificate(qc) => view(qc.view).phase(2),
        Message::Timeout(timeout) => view(timeout.view).phase(3),
        Message::TimeoutCertificate(tc) => view(tc.view).phase(4),
        Message::Later { epoch, message } => role_of(message)?.within(*epoch, 0),
        Message::Fetch(_)
        | Message::Blocks(_)
        | Message::Checkpoint(_)
        | Message::Stable(_)
        | Message::FetchChunk(_)
        | Message::Chunk(_)
        | Message::Probe(_)
        | Message::Evidence(_)
        | Message::Epoch(_) => return None,
    })
}
