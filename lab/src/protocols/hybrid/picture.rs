//! The hybrid's data in the cluster picture.

use quorumscope_core::protocols::hybrid::Message;
use quorumscope_core::protocols::hybrid::rounds::Message as Round;
use quorumscope_core::record::AnyMessage;

use crate::presentation::view_model::{Delivery, MessageLabel};
use crate::protocols::pbft::picture as pbft;

pub(super) fn message_label(message: &AnyMessage, delivery: Delivery<'_>) -> Option<MessageLabel> {
    let AnyMessage::Hybrid(message) = message else { return None };
    let mut message: &Message = message;
    while let Message::Later { message: inner, .. } | Message::InEpoch { message: inner, .. } = message {
        message = inner;
    }
    if let Message::Bft(message) = message {
        return pbft::label(message, delivery.view);
    }
    let Message::Rounds(Round::Append(append)) = message else { return None };
    let (first, rest) = append.links.split_first()?;
    let mut label = pbft::with_batch("Append", first.batch(), first.origin());
    label.more += rest.iter().map(|link| link.batch().len()).sum::<usize>();
    Some(label)
}
