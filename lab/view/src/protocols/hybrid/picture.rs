//! The hybrid's data in the cluster picture.

use quorumscope_core::protocols::hybrid::Message;
use quorumscope_core::protocols::hybrid::rounds::Message as TwoRoundMessage;
use quorumscope_core::record::AnyMessage;

use crate::protocols::pbft::picture as pbft;
use crate::view_model::{MessageContext, MessageLabel, VoteTag};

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
