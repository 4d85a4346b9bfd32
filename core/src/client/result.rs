//! The verdict and the text form of a response.

use core::fmt;

use crate::machine::kv::CommandResult;
use crate::machine::session::SessionResponse;
use crate::record::Verdict;

/// The result of a client operation, in the text form used by records and scenario files.
///
/// The text is part of those file formats and is never translated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationResult<'a> {
    /// The operation returns no value.
    Done,
    /// The key had no value.
    Nothing,
    /// The state machine rejected the operation for the given reason.
    Rejected(&'a str),
    /// The operation returned this value.
    Value(&'a str),
}

impl<'a> OperationResult<'a> {
    /// Parses the text form. Any other text is a value.
    #[must_use]
    pub fn parse(result: &'a str) -> Self {
        match result {
            "" | "done" => Self::Done,
            "nothing" => Self::Nothing,
            _ => result.strip_prefix("rejected: ").map_or(Self::Value(result), Self::Rejected),
        }
    }
}

impl fmt::Display for OperationResult<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => f.write_str("done"),
            Self::Nothing => f.write_str("nothing"),
            Self::Rejected(reason) => write!(f, "rejected: {reason}"),
            Self::Value(value) => f.write_str(value),
        }
    }
}

/// Returns the verdict, the description and the state machine's result for a response, which is `None` if malformed.
#[must_use]
pub fn interpret(response: Option<&SessionResponse>) -> (Verdict, String, Option<CommandResult>) {
    match response {
        Some(SessionResponse::Opened(_) | SessionResponse::Closed) => {
            (Verdict::Ok, OperationResult::Done.to_string(), None)
        }
        Some(SessionResponse::Result(result) | SessionResponse::Bound { result, .. }) => {
            match CommandResult::decode(result) {
                Some(CommandResult::Value(value)) => {
                    let text = value.clone().unwrap_or_else(|| OperationResult::Nothing.to_string());
                    (Verdict::Ok, text, Some(CommandResult::Value(value)))
                }
                Some(CommandResult::Rejected(rejection)) => (
                    Verdict::Ok,
                    OperationResult::Rejected(&rejection.to_string()).to_string(),
                    Some(CommandResult::Rejected(rejection)),
                ),
                Some(response @ CommandResult::Written { written, .. }) => {
                    (Verdict::Ok, written.to_string(), Some(response))
                }
                Some(CommandResult::Item(item)) => {
                    let text = item.as_ref().map_or_else(|| OperationResult::Nothing.to_string(), ToString::to_string);
                    (Verdict::Ok, text, Some(CommandResult::Item(item)))
                }
                Some(CommandResult::Malformed) | None => (Verdict::Unknown, "malformed response".into(), None),
            }
        }
        Some(SessionResponse::NoSession) => (Verdict::Unknown, "no session".into(), None),
        Some(SessionResponse::Forgotten) => (Verdict::Unknown, "already acknowledged, result discarded".into(), None),
        Some(SessionResponse::TooManyOutstanding) => (Verdict::Unknown, "too many outstanding requests".into(), None),
        Some(SessionResponse::NotHere) => (Verdict::Failed, "key not stored on that node".into(), None),
        Some(SessionResponse::Malformed) | None => (Verdict::Unknown, "malformed response".into(), None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_result_round_trips() {
        for result in [
            OperationResult::Done,
            OperationResult::Nothing,
            OperationResult::Rejected("too old"),
            OperationResult::Value("1"),
        ] {
            assert_eq!(OperationResult::parse(&result.to_string()), result);
        }
    }
}
