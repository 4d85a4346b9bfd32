//! The phases of the hybrid: two-round replication, leader change, and the switch to PBFT. PBFT keeps its own phases.

use quorumscope_core::protocols::hybrid::Message;
use quorumscope_core::protocols::hybrid::rounds::{Append, Mark, Message as TwoRoundMessage};
use quorumscope_core::types::{NodeId, Term};

use super::messages::{INSTANCES_PER_ERA, OPENING_OFFSET, PBFT_OFFSET, TWO_ROUND_OFFSET};
use crate::chart::{MessageRole, RoundKind, TalliedVotes};
use crate::protocols::pbft::phases as pbft;
use crate::protocols::replica::messages::request_keys;

const BATCH: RoundKind = RoundKind {
    title: "Term {term}, sequence number {number}",
    label: "",
    abbreviations: &[],
    phases: &["append", "ack", "prepared", "confirm", "committed"],
    is_chained: false,
    tallied: Some(TalliedVotes::Batch),
};

// Indexes into `BATCH.phases`. The other phases consist of responses.
const APPEND_PHASE: usize = 0;
const PREPARED_PHASE: usize = 2;
const COMMITTED_PHASE: usize = 4;

const TERM_CHANGE: RoundKind = RoundKind {
    title: "Change to term {term}",
    label: "",
    abbreviations: &[],
    phases: &["ask", "vote", "new term"],
    is_chained: false,
    tallied: None,
};

// Indexes into `TERM_CHANGE.phases`.
const WISH_PHASE: usize = 0;
const VOTE_PHASE: usize = 1;
const NEW_TERM_PHASE: usize = 2;

const SWITCH: RoundKind = RoundKind { title: "End of two-round mode", phases: &["alarm", "stop"], ..TERM_CHANGE };

// Indexes into `SWITCH.phases`.
const ALARM_PHASE: usize = 0;
const STOP_PHASE: usize = 1;

pub(crate) fn message_role(message: &Message, _: NodeId) -> Option<MessageRole> {
    role_in_era(0, message)
}

fn role_in_era(era: u64, message: &Message) -> Option<MessageRole> {
    let (role, offset) = match message {
        Message::Later { era, message } => return role_in_era(*era, message),
        Message::InEpoch { epoch, message } => return Some(role_in_era(era, message)?.in_epoch(*epoch)),
        Message::Rounds(message) => (two_round_role(message)?, TWO_ROUND_OFFSET),
        Message::Opening(message) => (pbft::role_in_round(message)?, OPENING_OFFSET),
        Message::Bft(message) => (pbft::role_in_round(message)?, PBFT_OFFSET),
        Message::Alarms(_) => (SWITCH.round_of_term(Term(0)).in_phase(ALARM_PHASE), TWO_ROUND_OFFSET),
        Message::Stop(_) => (SWITCH.round_of_term(Term(0)).in_phase(STOP_PHASE), TWO_ROUND_OFFSET),
        Message::Calm(_)
        | Message::Opened(_)
        | Message::InPhase(_)
        | Message::Root(_)
        | Message::Evidence(_)
        | Message::Epoch(_) => return None,
    };
    let instance = era.saturating_mul(INSTANCES_PER_ERA).saturating_add(offset);
    Some(role.in_instance(instance))
}

fn two_round_role(message: &TwoRoundMessage) -> Option<MessageRole> {
    Some(match message {
        TwoRoundMessage::Requests(bundles, _) => MessageRole::Forward(request_keys(bundles)),
        TwoRoundMessage::Append(append) => append_role(append)?,
        TwoRoundMessage::Ack(_) => MessageRole::Response,
        TwoRoundMessage::Wishes(wishes) => {
            let highest_term = wishes.iter().map(|(_, wish)| wish.term).max()?;
            TERM_CHANGE.round_of_term(highest_term).in_phase(WISH_PHASE)
        }
        TwoRoundMessage::Vote(vote) => TERM_CHANGE.round_of_term(vote.term).in_phase(VOTE_PHASE),
        TwoRoundMessage::Lead(lead) => TERM_CHANGE.round_of_term(lead.term).in_phase(NEW_TERM_PHASE),
        TwoRoundMessage::Checkpoint(_)
        | TwoRoundMessage::StatusReport(_)
        | TwoRoundMessage::Decided(_)
        | TwoRoundMessage::Stable(_)
        | TwoRoundMessage::FetchLinks { .. }
        | TwoRoundMessage::Links(_)
        | TwoRoundMessage::FetchChunk(_)
        | TwoRoundMessage::Probe(_)
        | TwoRoundMessage::Chunk(_) => return None,
    })
}

/// An append can carry data for three batches at once. It is assigned to the round of the newest.
fn append_role(append: &Append) -> Option<MessageRole> {
    let round_of = |mark: Mark| BATCH.round(mark.term, mark.sequence.0);
    let committed = append.committed.as_ref().map(|certificate| certificate.mark);
    let prepared = append.prepared.as_ref().map(|certificate| certificate.mark);
    let only_prepared = prepared.filter(|mark| Some(*mark) != committed);
    match (append.links.last(), only_prepared) {
        (Some(link), _) => {
            Some(MessageRole::InPhase(round_of(append.ack.mark), APPEND_PHASE, request_keys(link.batch().bundles())))
        }
        (None, Some(prepared)) => Some(round_of(prepared).in_phase(PREPARED_PHASE)),
        (None, None) => Some(round_of(committed?).in_phase(COMMITTED_PHASE)),
    }
}
