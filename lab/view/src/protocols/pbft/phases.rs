//! The phases of PBFT's normal case (§4.2, Figure 1) and of its view change (§4.4).

use quorumscope_core::protocols::pbft::{Message, VoteTarget};
use quorumscope_core::types::NodeId;

use crate::chart::{MessageRole, RoundKey, RoundKind, TalliedVotes};
use crate::protocols::replica::messages::request_keys;

const NORMAL_CASE: RoundKind = RoundKind {
    title: "View {term}, sequence number {number}",
    label: "",
    abbreviations: &[],
    phases: &["pre-prepare", "prepare", "commit"],
    is_chained: false,
    tallied: Some(TalliedVotes::Batch),
};

// Indexes into `NORMAL_CASE.phases`.
const PRE_PREPARE_PHASE: usize = 0;
const PREPARE_PHASE: usize = 1;
const COMMIT_PHASE: usize = 2;

const VIEW_CHANGE: RoundKind = RoundKind {
    title: "Change to view {term}",
    label: "",
    abbreviations: &[],
    phases: &["view-change", "new-view"],
    is_chained: false,
    tallied: Some(TalliedVotes::ViewChange),
};

// Indexes into `VIEW_CHANGE.phases`.
const VIEW_CHANGE_PHASE: usize = 0;
const NEW_VIEW_PHASE: usize = 1;

pub(crate) fn message_role(message: &Message, _: NodeId) -> Option<MessageRole> {
    role_in_round(message)
}

pub(crate) fn role_in_round(message: &Message) -> Option<MessageRole> {
    Some(match message {
        Message::Requests(relayed) => MessageRole::Forward(request_keys(&relayed.bundles)),
        Message::PrePrepare(proposal) => MessageRole::InPhase(
            round_key(proposal.target()),
            PRE_PREPARE_PHASE,
            request_keys(proposal.value.batch().bundles()),
        ),
        Message::Prepare(vote) => round_key(vote.subject).in_phase(PREPARE_PHASE),
        Message::Commit(vote) => round_key(vote.subject).in_phase(COMMIT_PHASE),
        Message::ViewChange(change) => VIEW_CHANGE.round_of_term(change.view).in_phase(VIEW_CHANGE_PHASE),
        Message::NewView(new_view) => VIEW_CHANGE.round_of_term(new_view.view).in_phase(NEW_VIEW_PHASE),
        Message::Later { epoch, message } => role_in_round(message)?.in_epoch(*epoch),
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

fn round_key(target: VoteTarget) -> RoundKey {
    NORMAL_CASE.round(target.view, target.sequence.0)
}
