//! The phases of the hybrid: two-round replication, leader change, and the switch to PBFT. PBFT keeps its own phases.

use quorumscope_core::protocols::hybrid::Message;
use quorumscope_core::protocols::hybrid::rounds::{Append, Mark, Message as Round};
use quorumscope_core::types::{NodeId, Term};

use super::messages::{BFT, INSTANCES, OPENING};
use crate::presentation::chart::{MessageRole, Route};
use crate::protocols::pbft::phases as pbft;
use crate::protocols::replica::messages::requests;

const BATCH: Route = Route {
    title: "Term {term}, sequence number {number}",
    label: "s{number}",
    abbreviations: &[],
    phases: &["append", "ack", "prepared", "name", "committed"],
    chained: false,
    counted: &[(1, "prepared"), (3, "committed")],
};

const TERM: Route = Route {
    title: "Change to term {term}",
    label: "",
    abbreviations: &[],
    phases: &["ask", "vote", "new term"],
    chained: false,
    counted: &[],
};

const SWITCH: Route = Route { title: "End of two-round mode", phases: &["alarm", "stop"], ..TERM };

pub(crate) fn message_role(message: &Message, _: NodeId) -> Option<MessageRole> {
    role_in_era(0, message)
}

fn role_in_era(era: u64, message: &Message) -> Option<MessageRole> {
    let (role, offset) = match message {
        Message::Later { era, message } => return role_in_era(*era, message),
        Message::InEpoch { epoch, message } => return Some(role_in_era(era, message)?.within(*epoch, 0)),
        Message::Rounds(message) => (two_round_role(message)?, 0),
        Message::Opening(message) => (pbft::of(message)?, OPENING),
        Message::Bft(message) => (pbft::of(message)?, BFT),
        Message::Alarms(_) => (SWITCH.round(Term(0), 0).phase(0), 0),
        Message::Stop(_) => (SWITCH.round(Term(0), 0).phase(1), 0),
        Message::Calm(_)
        | Message::Opened(_)
        | Message::InPhase(_)
        | Message::Root(_)
        | Message::Evidence(_)
        | Message::Epoch(_) => return None,
    };
    Some(role.within(0, era.saturating_mul(INSTANCES).saturating_add(offset)))
}

fn two_round_role(message: &Round) -> Option<MessageRole> {
    Some(match message {
        Round::Requests(bundles, _) => MessageRole::Forward(requests(bundles)),
        Round::Append(append) => append_role(append)?,
        Round::Ack(_) => MessageRole::Response,
        Round::Wishes(wishes) => TERM.round(wishes.iter().map(|(_, wish)| wish.term).max()?, 0).phase(0),
        Round::Vote(vote) => TERM.round(vote.term, 0).phase(1),
        Round::Lead(lead) => TERM.round(lead.term, 0).phase(2),
        Round::Checkpoint(_)
        | Round::StatusReport(_)
        | Round::Decided(_)
        | Round::Stable(_)
        | Round::FetchLinks { .. }
        | Round::Links(_)
        | Round::FetchChunk(_)
        | Round::Probe(_)
        | Round::Chunk(_) => return None,
    })
}

/// An append can carry data for three batches at once. It is assigned to the round of the newest.
fn append_role(append: &Append) -> Option<MessageRole> {
    let batch = |mark: Mark| BATCH.round(mark.term, mark.sequence.0);
    let committed = append.committed.as_ref().map(|certificate| certificate.mark);
    let prepared = append.prepared.as_ref().map(|certificate| certificate.mark);
    let only_prepared = prepared.filter(|mark| Some(*mark) != committed);
    match (append.links.last(), only_prepared) {
        (Some(link), _) => Some(MessageRole::Of(batch(append.ack.mark), 0, requests(link.batch().bundles()))),
        (None, Some(prepared)) => Some(batch(prepared).phase(2)),
        (None, None) => Some(batch(committed?).phase(4)),
    }
}
