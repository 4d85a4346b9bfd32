//! The phases of a HotStuff view (§5; DiemBFT v4, "Pacemaker").

use quorumscope_core::protocols::hotstuff::Message;
use quorumscope_core::types::{NodeId, Term};

use crate::chart::{MessageRole, RoundKind};
use crate::protocols::replica::messages::request_keys;

const VIEW: RoundKind = RoundKind {
    title: "View {term}",
    label: "view {term}",
    abbreviations: &["{term}"],
    phases: &["proposal", "vote", "QC", "timeout", "TC"],
    is_chained: true,
    tallied: None,
};

// Indexes into `VIEW.phases`.
const PROPOSAL_PHASE: usize = 0;
const VOTE_PHASE: usize = 1;
const QC_PHASE: usize = 2;
const TIMEOUT_PHASE: usize = 3;
const TC_PHASE: usize = 4;

pub(crate) fn message_role(message: &Message, _: NodeId) -> Option<MessageRole> {
    role_in_round(message)
}

fn role_in_round(message: &Message) -> Option<MessageRole> {
    let round_of = |view: Term| VIEW.round(view, view.0);
    Some(match message {
        Message::Proposal(proposal) => MessageRole::InPhase(
            round_of(proposal.block.view()),
            PROPOSAL_PHASE,
            request_keys(proposal.block.batch().bundles()),
        ),
        Message::Vote(vote) => round_of(vote.view).in_phase(VOTE_PHASE),
        Message::Certificate(qc) => round_of(qc.view).in_phase(QC_PHASE),
        Message::Timeout(timeout) => round_of(timeout.view).in_phase(TIMEOUT_PHASE),
        Message::TimeoutCertificate(tc) => round_of(tc.view).in_phase(TC_PHASE),
        Message::Later { epoch, message } => role_in_round(message)?.in_epoch(*epoch),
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
