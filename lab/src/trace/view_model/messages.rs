//! Display data for messages in flight.
//!
//! This module covers client messages. Each protocol covers its own in its module `messages`.

use quorumscope_core::small_sort;

use super::{MessageDisplay, MessageKind, peer};
use crate::text::values;
use crate::view::{Content, View};

/// Builds the display data for a message in flight.
#[must_use]
pub fn message(content: &Content) -> MessageDisplay {
    match content {
        Content::Peer(message) => peer(message),
        Content::Request { number, operation } => {
            MessageKind::ClientRequest.display("{operation}", values![number = number.0, operation])
        }
        Content::Response { number, outcome } => {
            let outcome = super::outcome(outcome);
            let display =
                MessageKind::ClientAnswer.display("{outcome}", values![number = number.0, outcome = outcome.text]);
            MessageDisplay { glyph: Some(outcome.glyph), ..display }
        }
    }
}

/// The distinct kinds of the messages in flight, in legend order.
#[must_use]
pub fn legend(view: &View) -> Vec<MessageKind> {
    small_sort::distinct(view.messages.values().map(|message| self::message(&message.content).kind))
}
