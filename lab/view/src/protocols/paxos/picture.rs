//! Multi-Paxos's data in the cluster picture.

use quorumscope_core::entry::EntryRef;
use quorumscope_core::protocols::paxos::{Body, HardState, Message, Vote};
use quorumscope_core::record::{AnyHard, AnyMessage};
use quorumscope_core::types::NodeId;
use quorumscope_lab::state::NodeView;

use crate::View;
use crate::text::named_text;
use crate::view_model::{AcceptedEntry, MessageContext, MessageLabel, NodeSet, newest_command_holders};

pub(super) fn message_label(message: &AnyMessage, context: MessageContext<'_>) -> Option<MessageLabel> {
    let AnyMessage::Paxos(Message { ballot, body, .. }) = message else { return None };
    let label_with_ballot = |template| MessageLabel::named(named_text!(&context.view.names, template, ballot));
    Some(match body {
        Body::Promise(votes) => label_with_ballot("Promise {ballot}")
            .with_entries(votes.iter().map(value_with_vote_round), context.sender_log().as_ref()),
        Body::Accept(value) => label_with_ballot("Accept {ballot}")
            .with_entries([EntryRef { term: ballot.round, ..value.borrowed() }], context.sender_log().as_ref()),
        Body::Accepted(_) => label_with_ballot("Accepted {ballot}"),
        Body::Chosen => MessageLabel::named("Chosen"),
        Body::Values(values) => {
            MessageLabel::named("Chosen").with_entries(values.iter(), context.sender_log().as_ref())
        }
        Body::Prepare
        | Body::Rejected
        | Body::Heartbeat(_)
        | Body::HeartbeatReply { .. }
        | Body::Fetch { .. }
        | Body::Chunk { .. }
        | Body::KeepAlive(_)
        | Body::KeepAliveReply(_)
        | Body::AwaitingPromise
        | Body::PromiseSent { .. }
        | Body::FetchPoll(_) => return None,
    })
}

/// An acceptor's votes.
pub(super) fn accepted_entries(node: &NodeView) -> Vec<AcceptedEntry> {
    let Some(hard) = paxos_hard_state(node) else { return Vec::new() };
    hard.accepted
        .iter()
        .map(|vote| AcceptedEntry { entry: value_with_vote_round(vote).into(), is_prepared: false })
        .collect()
}

/// A vote's value, with the round in which it was accepted in place of the round of its first proposal.
fn value_with_vote_round(vote: &Vote) -> EntryRef<'_> {
    EntryRef { term: vote.ballot.round, ..vote.value.borrowed() }
}

/// The holders of the newest value, and the acceptors that have promised a ballot in which none has voted yet. The
/// proposer learns the value from their overlap (§2.2).
pub(super) fn node_sets(view: &View) -> Vec<NodeSet> {
    let mut sets = newest_command_holders(view);
    let acceptors = || view.nodes.iter().filter_map(|(id, node)| Some((*id, paxos_hard_state(node)?)));
    let Some(ballot) = acceptors().map(|(_, hard)| hard.promised).max().filter(|ballot| ballot.round.0 > 0) else {
        return sets;
    };

    let has_vote = acceptors().any(|(_, hard)| hard.accepted.iter().any(|vote| vote.ballot == ballot));
    let has_chosen = view.nodes.values().any(|node| node.log.last().is_some_and(|entry| entry.term == ballot.round));
    if !has_vote && !has_chosen {
        let nodes: Vec<NodeId> = acceptors().filter(|(_, hard)| hard.promised == ballot).map(|(id, _)| id).collect();
        sets.push(NodeSet {
            nodes,
            predicate: named_text!(&view.names, "promised {ballot}", ballot),
            term: Some(ballot.round),
        });
    }
    sets
}

pub(super) fn paxos_hard_state(node: &NodeView) -> Option<&HardState> {
    if let AnyHard::Paxos(hard) = node.hard.as_ref()? { Some(hard) } else { None }
}
