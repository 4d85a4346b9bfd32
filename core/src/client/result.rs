//! The verdict and the result of a response.

use crate::machine::kv::CommandResult;
use crate::machine::session::SessionResponse;
use crate::record::{OperationResult, RequestError, Verdict};

/// Returns the verdict, the result for the records, and the state machine's own result if there is one. `response` is
/// `None` if it is malformed.
#[must_use]
pub fn interpret(response: Option<&SessionResponse>) -> (Verdict, OperationResult, Option<CommandResult>) {
    let unknown_outcome = |error| (Verdict::Unknown, OperationResult::Error(error), None);
    let encoded_result = match response {
        Some(SessionResponse::Result(result) | SessionResponse::Bound { result, .. }) => result,
        Some(SessionResponse::Opened(_) | SessionResponse::Closed) => {
            return (Verdict::Ok, OperationResult::Done, None);
        }
        Some(SessionResponse::NotHere) => {
            return (Verdict::Failed, OperationResult::Error(RequestError::NotHere), None);
        }
        Some(SessionResponse::NoSession) => return unknown_outcome(RequestError::NoSession),
        Some(SessionResponse::Forgotten) => return unknown_outcome(RequestError::Forgotten),
        Some(SessionResponse::TooManyOutstanding) => return unknown_outcome(RequestError::TooManyOutstanding),
        Some(SessionResponse::Malformed) | None => return unknown_outcome(RequestError::Malformed),
    };
    let command_result = CommandResult::decode(encoded_result);
    let result = match &command_result {
        Some(CommandResult::Value(value)) => OperationResult::value(value.clone()),
        Some(CommandResult::Item(None)) => OperationResult::value(None),
        Some(CommandResult::Item(Some(item))) => OperationResult::Value {
            value: Some(String::from_utf8_lossy(&item.value).into_owned()),
            revision: Some(item.revision),
            consistency: None,
        },
        Some(CommandResult::Written { written, .. }) => OperationResult::Written(*written),
        Some(CommandResult::Rejected(rejection)) => OperationResult::Rejected(*rejection),
        Some(CommandResult::Malformed) | None => return unknown_outcome(RequestError::Malformed),
    };
    (Verdict::Ok, result, command_result)
}
