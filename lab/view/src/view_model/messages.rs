//! Display data for messages in flight.
//!
//! This module covers client messages. Each protocol covers its own in its module `messages`.

use super::{MessageDisplay, MessageKind, peer_message_display};
use crate::text::values;
use quorumscope_core::record::Names;
use quorumscope_lab::state::Content;

/// Builds the display data for a message in flight.
#[must_use]
pub fn message_display(content: &Content, names: &Names) -> MessageDisplay {
    match content {
        Content::Peer(message) => peer_message_display(message, names),
        Content::Request { number, operation } => {
            MessageKind::ClientRequest.display("{operation}", values![number = number.0, operation])
        }
        Content::Response { number, outcome } => {
            let outcome = super::outcome_display(outcome, names);
            let display =
                MessageKind::ClientResponse.display("{outcome}", values![number = number.0, outcome = outcome.text]);
            MessageDisplay { glyph: Some(outcome.glyph), ..display }
        }
    }
}
