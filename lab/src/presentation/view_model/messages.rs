//! Display data for messages in flight.
//!
//! This module covers client messages. Each protocol covers its own in its module `messages`.

use super::{MessageDisplay, MessageKind, peer};
use crate::text::values;
use crate::view::Content;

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
