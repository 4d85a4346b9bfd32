//! The hybrid's data in the cluster picture.

use quorumscope_core::protocols::hybrid::Message;
use quorumscope_core::protocols::hybrid::rounds::Message as TwoRoundMessage;
use quorumscope_core::record::{AnyHard, AnyMessage};
use quorumscope_lab::state::NodeView;

use super::presentation::hybrid_status;
use crate::protocols::pbft::picture as pbft;
use crate::view_model::{AcceptedEntry, MessageContext, MessageLabel, VoteTag};

pub(super) fn message_label(message: &AnyMessage, context: MessageContext<'_>) -> Option<MessageLabel> {
    let AnyMessage::Hybrid(message) = message else { return None };
    let mut message: &Message = message;
    while let Message::Later { message: inner, .. } | Message::InEpoch { message: inner, .. } = message {
        message = inner;
    }
    if let Message::Bft(message) = message {
        return pbft::pbft_message_label(message, context.view);
    }
    let Message::Rounds(TwoRoundMessage::Append(append)) = message else { return None };
    let (first_link, later_links) = append.links.split_first()?;
    let mut label = pbft::batch_message_label("Append", first_link.batch(), first_link.origin());
    label.batch_tag = Some(VoteTag { prefix: "s", number: first_link.sequence().0, hash: first_link.hash() });
    label.more += later_links.iter().map(|link| link.batch().len()).sum::<usize>();
    Some(label)
}

/// The requests that a replica has accepted in its current mode, and not yet committed.
pub(super) fn accepted_entries(node: &NodeView) -> Vec<AcceptedEntry> {
    let mut accepted = Vec::new();
    let (Some(status), Some(AnyHard::Hybrid(hard))) = (hybrid_status(node), &node.hard) else { return accepted };
    if status.bft.is_some() {
        return pbft::accepted_entries(node);
    }
    let (Some(status), Some(hard)) = (&status.rounds, &hard.rounds) else { return accepted };
    for link in hard.links.iter().filter(|link| link.sequence() > hard.committed) {
        let is_prepared = status.links.iter().any(|own| own.sequence == link.sequence() && own.prepared);
        pbft::accept_batch(&mut accepted, node, (link.batch(), link.origin()), is_prepared);
    }
    accepted
}
