//! Display data for the outcomes of client operations.
//!
//! A response is shown as a symbol (success, failure or unknown) and a short text. `messages` covers responses in
//! flight.

use quorumscope_core::machine::kv::{Answer, Written};
use quorumscope_core::machine::session::SessionAnswer;
use quorumscope_core::protocol::{Outcome, ReadConsistency};
use quorumscope_core::record::{Fate, Verdict};
use quorumscope_core::types::NodeId;

use super::kinds::Sign;
use crate::text::{Recorded, text};
use crate::view::OperationView;

/// An operation's outcome, as its client knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutcomeFace {
    /// Success, failure or unknown.
    pub sign: Sign,
    /// The outcome as text.
    pub words: String,
}

/// Builds the display data for a response to a client.
#[must_use]
pub fn outcome(outcome: &Outcome) -> OutcomeFace {
    match outcome {
        Outcome::Applied { result, .. } => applied(result),
        Outcome::Replied(reply) => applied(&reply.result),
        Outcome::NotLeader { leader } => OutcomeFace { sign: Sign::Minus, words: not_leader(*leader) },
        Outcome::Overloaded => OutcomeFace { sign: Sign::Minus, words: "overloaded".into() },
        Outcome::Unknown => OutcomeFace { sign: Sign::Question, words: "unknown".into() },
        Outcome::TooLarge { bytes, limit } => {
            OutcomeFace { sign: Sign::Minus, words: text!("too large: {bytes} bytes, limit {limit}", bytes, limit) }
        }
        Outcome::Accepted { index, term } => {
            let term = term.within_instance().0;
            OutcomeFace {
                sign: Sign::Question,
                words: text!("entry {index} of term {term}, not yet safe", index, term),
            }
        }
        Outcome::Read { how: ReadConsistency::Index | ReadConsistency::Lease, result, .. } => applied(result),
        Outcome::Read { how: ReadConsistency::Stale, result, .. } => {
            let OutcomeFace { sign, words: value } = applied(result);
            OutcomeFace { sign, words: text!("{value} (stale)", value) }
        }
    }
}

fn not_leader(leader: Option<NodeId>) -> String {
    match leader {
        Some(leader) => text!("not the leader, try {leader}", leader),
        None => "not the leader".into(),
    }
}

fn applied(result: &[u8]) -> OutcomeFace {
    let (sign, words) = match SessionAnswer::decode(result) {
        Some(SessionAnswer::Opened(_)) => (Sign::Plus, "session opened".into()),
        Some(SessionAnswer::Closed) => (Sign::Plus, "session closed".into()),
        Some(SessionAnswer::Result(bytes) | SessionAnswer::Bound { result: bytes, .. }) => match Answer::decode(&bytes)
        {
            Some(Answer::Value(Some(value))) => (Sign::Plus, value),
            Some(Answer::Written { written: done @ Written::Done { .. }, .. }) => (Sign::Plus, done.to_string()),
            Some(Answer::Written { written, .. }) => (Sign::Minus, written.to_string()),
            Some(Answer::Item(Some(item))) => (Sign::Plus, item.to_string()),
            Some(Answer::Value(None) | Answer::Item(None)) => (Sign::Plus, Recorded::Nothing.to_string()),
            Some(Answer::Refused(refusal)) => (Sign::Minus, text!("refused: {reason}", reason = refusal.to_string())),
            Some(Answer::Malformed) => (Sign::Minus, "malformed request".into()),
            None => (Sign::Plus, "done".into()),
        },
        Some(SessionAnswer::NoSession) => (Sign::Minus, "no session, nothing was executed".into()),
        Some(SessionAnswer::Forgotten) => (Sign::Question, "already executed, result discarded".into()),
        Some(SessionAnswer::TooManyOutstanding) => (Sign::Minus, "too many outstanding requests".into()),
        Some(SessionAnswer::Malformed) => (Sign::Minus, "malformed request".into()),
        Some(SessionAnswer::NotHere) => (Sign::Minus, "not stored on this node".into()),
        None => (Sign::Plus, "done".into()),
    };
    OutcomeFace { sign, words }
}

/// An operation's outcome symbol and status text. The symbol is `None` before the first reply.
#[must_use]
pub fn operation(operation: &OperationView) -> (Option<Sign>, &'static str) {
    match &operation.told {
        None if operation.heard.is_empty() => (None, "awaiting response"),
        None => (Some(Sign::Question), "unconfirmed"),
        Some((_, Verdict::Ok, _)) => (Some(Sign::Plus), "done"),
        Some((_, Verdict::Failed, _)) => (Some(Sign::Minus), "failed"),
        Some((_, Verdict::Unknown, _)) => (Some(Sign::Question), "unknown"),
        Some((_, Verdict::Early, _)) => match operation.early {
            Some(Fate::Safe) => (Some(Sign::Plus), "early ack, now safe"),
            Some(Fate::Lost) => (Some(Sign::Minus), "early ack, then lost"),
            Some(Fate::Open) | None => (Some(Sign::Question), "not yet safe"),
        },
    }
}

/// Whether a result text is a rejection by the state machine. In the key-value store, such a text is an ordinary value.
#[must_use]
pub fn is_refusal(told: &str) -> bool {
    matches!(Recorded::parse(told), Recorded::Refused(_))
}
