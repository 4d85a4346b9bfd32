//! The phases of a ballot (Paxos §2.2) and of an instance in it (§3).

use quorumscope_core::protocols::paxos::{Body, Message};
use quorumscope_core::types::NodeId;

use crate::presentation::chart::{MessageRole, Route, request_of};

/// Both routes have all phases, so that each phase keeps its colour.
pub(super) const PHASES: &[&str] = &["prepare", "promise", "accept", "accepted", "chosen"];

const BALLOT: Route = Route {
    title: "Ballot {term}.{owner}",
    label: "{term}.{owner}",
    abbreviations: &[],
    phases: PHASES,
    chained: true,
    counted: &[],
};

const INSTANCE: Route = Route { title: "Ballot {term}.{owner}, instance {number}", ..BALLOT };

pub(crate) fn message_role(Message { ballot, chosen, body }: &Message, _: NodeId) -> Option<MessageRole> {
    let round = |route: &'static Route, instance| route.round(ballot.round, instance).owned_by(ballot.node);
    Some(match body {
        Body::Prepare => round(&BALLOT, 0).phase(0),
        Body::Accept(value) => {
            MessageRole::Of(round(&INSTANCE, value.index.0), 2, request_of(value.borrowed()).into_iter().collect())
        }
        Body::Chosen => round(&INSTANCE, chosen.0).phase(4),
        Body::Promise(_) | Body::Accepted(_) | Body::Rejected => MessageRole::Response,
        Body::Heartbeat(_)
        | Body::HeartbeatReply { .. }
        | Body::Fetch { .. }
        | Body::Values(_)
        | Body::Chunk { .. } => {
            return None;
        }
    })
}
