//! The phases of a ballot (Paxos §2.2) and of an instance in it (§3).

use quorumscope_core::protocols::paxos::{Body, Message};
use quorumscope_core::types::NodeId;

use crate::chart::{MessageRole, RoundKind, request_key};

/// Both kinds of round have all phases, so that each phase keeps its colour.
pub(super) const PHASES: &[&str] = &["prepare", "promise", "accept", "accepted", "chosen"];

// Indexes into `PHASES`. A response takes the phase after that of its request.
const PREPARE_PHASE: usize = 0;
const ACCEPT_PHASE: usize = 2;
const CHOSEN_PHASE: usize = 4;

const BALLOT: RoundKind = RoundKind {
    title: "Ballot {term}.{owner}",
    label: "{term}.{owner}",
    abbreviations: &[],
    phases: PHASES,
    is_chained: true,
    tallied: None,
};

const INSTANCE: RoundKind = RoundKind { title: "Ballot {term}.{owner}, instance {number}", ..BALLOT };

pub(crate) fn message_role(Message { ballot, chosen, body }: &Message, _: NodeId) -> Option<MessageRole> {
    let instance_round = |instance| INSTANCE.round(ballot.round, instance).owned_by(ballot.node);
    Some(match body {
        Body::Prepare => BALLOT.round_of_term(ballot.round).owned_by(ballot.node).in_phase(PREPARE_PHASE),
        Body::Accept(value) => {
            let requests = request_key(value.borrowed()).into_iter().collect();
            MessageRole::InPhase(instance_round(value.index.0), ACCEPT_PHASE, requests)
        }
        Body::Chosen => instance_round(chosen.0).in_phase(CHOSEN_PHASE),
        Body::Promise(_) | Body::Accepted(_) | Body::Rejected => MessageRole::Response,
        Body::Heartbeat(_)
        | Body::HeartbeatReply { .. }
        | Body::Fetch { .. }
        | Body::Values(_)
        | Body::Chunk { .. }
        | Body::KeepAlive(_)
        | Body::KeepAliveReply(_)
        | Body::AwaitingPromise
        | Body::PromiseSent { .. }
        | Body::FetchPoll(_) => {
            return None;
        }
    })
}
