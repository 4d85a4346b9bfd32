//! Display data for messages in flight.
//!
//! This module covers client messages. Each protocol covers its own in its module `messages`.

use quorumscope_core::few;

use super::{MessageFace, MessageKind, peer};
use crate::text::values;
use crate::view::{Content, View};

/// Builds the display data for a message in flight.
#[must_use]
pub fn message(content: &Content) -> MessageFace {
    match content {
        Content::Peer(message) => peer(message),
        Content::Request { number, operation } => {
            MessageKind::ClientRequest.face("{operation}", values![number = number.0, operation])
        }
        Content::Answer { number, outcome } => {
            let outcome = super::outcome(outcome);
            let face = MessageKind::ClientAnswer.face("{outcome}", values![number = number.0, outcome = outcome.words]);
            MessageFace { sign: Some(outcome.sign), ..face }
        }
    }
}

/// The distinct kinds of the messages in flight, in legend order.
#[must_use]
pub fn legend(view: &View) -> Vec<MessageKind> {
    few::distinct(view.messages.values().map(|message| self::message(&message.content).kind))
}
