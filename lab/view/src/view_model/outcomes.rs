//! Display data for the outcomes of client operations.
//!
//! A response is shown as a symbol (success, failure or unknown) and a short text. `messages` covers responses in
//! flight.

use quorumscope_core::machine::kv::{CommandResult, WriteResult};
use quorumscope_core::machine::session::SessionResponse;
use quorumscope_core::protocol::{Outcome, ReadConsistency};
use quorumscope_core::record::{EarlyAckOutcome, Names, OperationResult, Verdict};
use quorumscope_core::types::NodeId;
use quorumscope_lab::state::OperationView;
use quorumscope_lab::text::NO_VALUE;

use super::kinds::Glyph;
use crate::text::{named_text, printable, text};

/// An operation's outcome, as its client knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutcomeDisplay {
    /// Success, failure or unknown.
    pub glyph: Glyph,
    /// The outcome as text.
    pub text: String,
}

/// Builds the display data for a response to a client.
#[must_use]
pub fn outcome_display(outcome: &Outcome, names: &Names) -> OutcomeDisplay {
    build_display(outcome, OperationResult::ABSENT, names)
}

/// Formats a response to a client for use in a sentence.
pub(crate) fn outcome_phrase(outcome: &Outcome, names: &Names) -> String {
    build_display(outcome, NO_VALUE, names).text
}

/// `absent_text` is the text for a key that has no value.
fn build_display(outcome: &Outcome, absent_text: &str, names: &Names) -> OutcomeDisplay {
    match outcome {
        Outcome::Applied { result, .. } => result_display(result, absent_text),
        Outcome::Replied(reply) => result_display(&reply.result, absent_text),
        Outcome::NotLeader { leader } => OutcomeDisplay { glyph: Glyph::Minus, text: not_leader_text(*leader, names) },
        Outcome::Overloaded => OutcomeDisplay { glyph: Glyph::Minus, text: "overloaded".into() },
        Outcome::Unknown => OutcomeDisplay { glyph: Glyph::Question, text: "unknown".into() },
        Outcome::TooLarge { bytes, limit } => {
            OutcomeDisplay { glyph: Glyph::Minus, text: text!("too large: {bytes} bytes, limit {limit}", bytes, limit) }
        }
        Outcome::Accepted { index, term } => {
            let term = term.within_instance().0;
            OutcomeDisplay {
                glyph: Glyph::Question,
                text: text!("entry {index} of term {term}, not yet safe", index, term),
            }
        }
        Outcome::Read { consistency: ReadConsistency::Index | ReadConsistency::Lease, result, .. } => {
            result_display(result, absent_text)
        }
        Outcome::Read { consistency: ReadConsistency::Stale, result, .. } => {
            let OutcomeDisplay { glyph, text: value } = result_display(result, absent_text);
            OutcomeDisplay { glyph, text: text!("{value} (stale)", value) }
        }
    }
}

fn not_leader_text(leader: Option<NodeId>, names: &Names) -> String {
    match leader {
        Some(leader) => named_text!(names, "not the leader, try {leader}", leader),
        None => "not the leader".into(),
    }
}

fn result_display(result: &[u8], absent_text: &str) -> OutcomeDisplay {
    let (glyph, text) = match SessionResponse::decode(result) {
        Some(SessionResponse::Opened(_)) => (Glyph::Plus, "session opened".into()),
        Some(SessionResponse::Closed) => (Glyph::Plus, "session closed".into()),
        Some(SessionResponse::Result(bytes) | SessionResponse::Bound { result: bytes, .. }) => {
            match CommandResult::decode(&bytes) {
                Some(CommandResult::Value(Some(value))) => (Glyph::Plus, printable(&value)),
                Some(CommandResult::Written { written: done @ WriteResult::Done { .. }, .. }) => {
                    (Glyph::Plus, done.to_string())
                }
                Some(CommandResult::Written { written, .. }) => (Glyph::Minus, written.to_string()),
                Some(CommandResult::Item(Some(item))) => (Glyph::Plus, printable(&item.to_string())),
                Some(CommandResult::Value(None) | CommandResult::Item(None)) => (Glyph::Plus, absent_text.into()),
                Some(CommandResult::Rejected(rejection)) => {
                    (Glyph::Minus, text!("rejected: {reason}", reason = rejection.to_string()))
                }
                Some(CommandResult::Malformed) => (Glyph::Minus, "malformed request".into()),
                None => (Glyph::Plus, "done".into()),
            }
        }
        Some(SessionResponse::NoSession) => (Glyph::Minus, "no session, nothing was executed".into()),
        Some(SessionResponse::Forgotten) => (Glyph::Question, "already acknowledged, result discarded".into()),
        Some(SessionResponse::TooManyOutstanding) => (Glyph::Minus, "too many outstanding requests".into()),
        Some(SessionResponse::Malformed) => (Glyph::Minus, "malformed request".into()),
        Some(SessionResponse::NotHere) => (Glyph::Minus, "not stored on this node".into()),
        None => (Glyph::Plus, "done".into()),
    };
    OutcomeDisplay { glyph, text }
}

/// An operation's outcome symbol and status text. The symbol is `None` before the first reply.
#[must_use]
pub fn operation_status(operation: &OperationView) -> (Option<Glyph>, &'static str) {
    match &operation.completion {
        None if operation.replies.is_empty() => (None, "awaiting response"),
        None => (Some(Glyph::Question), "unconfirmed"),
        Some((_, Verdict::Ok, _)) => (Some(Glyph::Plus), "done"),
        Some((_, Verdict::Failed, _)) => (Some(Glyph::Minus), "failed"),
        Some((_, Verdict::Unknown, _)) => (Some(Glyph::Question), "unknown"),
        Some((_, Verdict::Early, _)) => match operation.early {
            Some(EarlyAckOutcome::Safe) => (Some(Glyph::Plus), "early ack, now safe"),
            Some(EarlyAckOutcome::Lost) => (Some(Glyph::Minus), "early ack, then lost"),
            Some(EarlyAckOutcome::Open) | None => (Some(Glyph::Question), "not yet safe"),
        },
    }
}
