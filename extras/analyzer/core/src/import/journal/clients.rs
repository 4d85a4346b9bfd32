//! Client-side checks: linearizability, progress of a majority, and progress after the faults end.

use std::collections::BTreeMap;

use quorumscope_lab::text::pluralize;
use quorumscope_maelstrom::journal::{Entry, Event, NodeIndex, Operation as Request, Response};

use crate::import::history::{Action, HistoryEvent, NIL, Operation, Outcome};
use crate::import::linearizability;
use crate::time;
use crate::{Axis, Check, LaneId, LineId};

use super::coverage::{Coverage, Evaluation, SkipReason};
use super::{describe, to_timestamp};

/// Maelstrom's definite error codes: the request had no effect. After any other error it may still take effect.
const DEFINITE_ERRORS: [u64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];
const KEY_DOES_NOT_EXIST: u64 = 20;
const PRECONDITION_FAILED: u64 = 22;

/// The number of final requests quoted when the progress check fails.
const MAX_QUOTED: usize = 3;

/// Evaluates the checks. `is_complete` is false if a line in the middle of the file is corrupt.
pub(super) fn evaluate(entries: &[Entry], operations: &[Operation], is_complete: bool) -> [Evaluation; 3] {
    let mut evaluations = [
        evaluate_linearizability(entries, operations),
        evaluate_majority_progress(entries, operations),
        evaluate_final_progress(entries, operations),
    ];
    for Evaluation { check, .. } in &mut evaluations {
        if !is_complete && check.holds == Some(false) {
            check.holds = None;
            check.text += " A skipped corrupt line may explain this.";
        }
    }
    evaluations
}

/// Whether the cluster executed the request. This includes a compare-and-set that found another value or no key.
pub(super) fn is_served(entries: &[Entry], operation: &Operation) -> bool {
    let response = operation.response.map(|response| &entries[response.line.0 as usize].event);
    let has_compared = matches!(
        response,
        Some(Event::Outcome { response: Response::Error { code: KEY_DOES_NOT_EXIST | PRECONDITION_FAILED, .. }, .. })
    );
    operation.outcome == Outcome::Done || (has_compared && matches!(operation.action, Some(Action::Cas(..))))
}

/// Returns the requests with their outcomes, in invocation order. `lane` is left unset.
pub(super) fn operations(entries: &[Entry]) -> Vec<Operation> {
    let mut operations: Vec<Operation> = Vec::new();
    // Positions in `operations`, by client and `msg_id`.
    let mut positions = BTreeMap::<(i64, i64), usize>::new();
    for (index, entry) in (0..).zip(entries) {
        let position_in_history = HistoryEvent { order: index.into(), at: to_timestamp(entry.at), line: LineId(index) };
        match &entry.event {
            Event::Request { client, id, node, operation } => {
                positions.insert((client.0.into(), id.cast_signed()), operations.len());
                operations.push(new_operation(client.0.into(), *node, *operation, position_in_history));
            }
            Event::Outcome { client, id, response, .. } => {
                if let Some(&position) = positions.get(&(client.0.into(), id.cast_signed()))
                    && operations[position].response.is_none()
                {
                    apply_response(&mut operations[position], response, position_in_history);
                }
            }
            _ => {}
        }
    }
    operations
}

fn new_operation(process: u64, node: NodeIndex, request: Request, call: HistoryEvent) -> Operation {
    let (key, action) = match request {
        Request::Read { key } => (key, Action::Read(NIL.into())),
        Request::Write { key, value } => (key, Action::Write(value.to_string())),
        Request::Cas { key, from, to } => (key, Action::Cas(from.to_string(), to.to_string())),
    };
    let text = format!("{} at {node}", describe::format_request(request));
    let key = Some(key.to_string());
    let action = Some(action);
    Operation { lane: LaneId(0), process, text, key, action, outcome: Outcome::Unknown, call, response: None }
}

fn apply_response(operation: &mut Operation, response: &Response, response_point: HistoryEvent) {
    operation.response = Some(response_point);
    operation.outcome = match (&mut operation.action, response) {
        (Some(Action::Read(read_value)), Response::Value(value)) => {
            if value != "null" {
                read_value.clone_from(value);
            }
            Outcome::Done
        }
        (Some(Action::Read(_)), Response::Error { code: KEY_DOES_NOT_EXIST, .. }) => Outcome::Done,
        (Some(Action::Write(_) | Action::Cas(..)), Response::Ok) => Outcome::Done,
        (_, Response::Error { code, .. }) if DEFINITE_ERRORS.contains(code) => Outcome::Failed,
        _ => Outcome::Unknown,
    };
    match (&operation.action, operation.outcome, response) {
        (Some(Action::Read(read_value)), Outcome::Done, _) => operation.text += &format!(" → {read_value}"),
        (_, _, Response::Error { code, .. }) => operation.text += &format!(": error {code}"),
        _ => {}
    }
}

fn evaluate_linearizability(entries: &[Entry], operations: &[Operation]) -> Evaluation {
    let mut check = linearizability::check_with_initial_values(operations, "client", &[NIL]);
    if check.holds != Some(false) {
        let mut rejected =
            operations.iter().filter(|operation| operation.outcome == Outcome::Failed && is_served(entries, operation));
        check = rejected.find_map(|cas| find_invalid_cas_rejection(cas, operations)).unwrap_or(check);
    }

    let compared = operations.iter().filter(|operation| operation.outcome == Outcome::Done).count();
    let skip_reason = SkipReason::NotExercised("no request succeeded");
    let coverage = Coverage { check: linearizability::NAME, compared, unit: "successful operation", skip_reason };
    Evaluation { check, coverage }
}

/// Reports a failed compare-and-set whose key certainly had the expected value. The search omits failed operations.
///
/// The value is certain if its only write completed before, and either no other write can have followed, or a later
/// operation still observes it.
fn find_invalid_cas_rejection(cas: &Operation, operations: &[Operation]) -> Option<Check> {
    let Some(Action::Cas(expected, _)) = &cas.action else { return None };
    let rejection = cas.response?;
    let same_key_operations =
        operations.iter().filter(|operation| operation.key == cas.key && operation.outcome != Outcome::Failed);
    let precedes = |earlier: &Operation, other: &Operation| {
        earlier.outcome == Outcome::Done && earlier.response.is_some_and(|end| end.order < other.call.order)
    };
    let is_later = |operation: &Operation| operation.call.order > rejection.order;
    let writes = same_key_operations.clone().filter(|operation| linearizability::written_value(operation).is_some());
    let (writes_of_expected, other_writes): (Vec<_>, Vec<_>) =
        writes.partition(|operation| linearizability::written_value(operation) == Some(expected));
    let [source] = writes_of_expected[..] else { return None };

    let is_last_write = other_writes.iter().all(|other| precedes(other, source) || is_later(other));
    let observer = same_key_operations
        .filter(|operation| operation.outcome == Outcome::Done && is_later(operation))
        .find(|operation| linearizability::observed_value(operation) == Some(expected));
    let is_certain = precedes(source, cas) && (is_last_write || observer.is_some());
    if !is_certain {
        return None;
    }

    Some(Check {
        name: linearizability::NAME.into(),
        holds: Some(false),
        text: format!("No linearization explains \"{}\": the key had the value {expected} throughout.", cas.text),
        at: Some(rejection.at),
        lines: [source, cas].into_iter().chain(observer).flat_map(Operation::lines).collect(),
    })
}

/// Checks that a majority serves a request while the other nodes are isolated.
fn evaluate_majority_progress(entries: &[Entry], operations: &[Operation]) -> Evaluation {
    let skip_reason =
        SkipReason::NotExercised("the run did not end with an outage; use three or more nodes, with faults");
    let coverage = Coverage { check: "majority progress", compared: 0, unit: "outage", skip_reason };
    let outage = entries.iter().enumerate().find_map(|(index, entry)| match &entry.event {
        Event::Outage(isolated) => Some((index, entry.at, isolated)),
        _ => None,
    });
    let Some((start, at, isolated)) = outage else { return require_last_request_served(entries, &[], "", coverage) };
    let end = entries.iter().rposition(|entry| matches!(entry.event, Event::Heal)).unwrap_or(entries.len());
    let requests = requests_after(operations, start);
    let count_after_heal = requests_after(requests, end).len();
    let requests = &requests[..requests.len() - count_after_heal];

    let names: Vec<_> = isolated.iter().map(NodeIndex::to_string).collect();
    let subject = format!(
        "From {}, the only fault is the isolation of {}. The other nodes are a connected majority, and",
        time::format(Axis::Elapsed, to_timestamp(at)),
        names.join(" and "),
    );

    let mut evaluation = require_last_request_served(entries, requests, &subject, coverage);
    evaluation.coverage.compared = evaluation.coverage.compared.min(1);
    evaluation
}

/// Checks that requests succeed after the faults end. A store that never responds would be trivially linearizable.
fn evaluate_final_progress(entries: &[Entry], operations: &[Operation]) -> Evaluation {
    let skip_reason = SkipReason::NotExercised("the journal ends before the final requests");
    let coverage = Coverage { check: "progress", compared: 0, unit: "final request", skip_reason };
    let Some(heal_index) = entries.iter().rposition(|entry| matches!(entry.event, Event::Heal)) else {
        return require_last_request_served(entries, &[], "", coverage);
    };
    let subject = format!(
        "After all faults end at {}, the nodes",
        time::format(Axis::Elapsed, to_timestamp(entries[heal_index].at))
    );
    require_last_request_served(entries, requests_after(operations, heal_index), &subject, coverage)
}

fn requests_after(operations: &[Operation], entry_index: usize) -> &[Operation] {
    &operations[operations.partition_point(|operation| (operation.call.line.0 as usize) < entry_index)..]
}

/// Requires that the last of `requests` is served. The client retries each request, and stops at one that never is.
fn require_last_request_served(
    entries: &[Entry],
    requests: &[Operation],
    subject: &str,
    mut coverage: Coverage,
) -> Evaluation {
    let served_count = requests.iter().filter(|operation| is_served(entries, operation)).count();
    let is_finished = requests.last().is_some_and(|last| is_served(entries, last));
    let qualification = if served_count > 0 && !is_finished { ", but none of the retries of the last one" } else { "" };
    let text = format!("{subject} serve {served_count} of {}{qualification}.", pluralize(requests.len(), "request"));
    let mut check = Check { name: coverage.check.into(), holds: None, text, at: None, lines: Vec::new() };

    let was_stopped = entries.iter().any(|entry| matches!(entry.event, Event::Misbehaviour { .. } | Event::Aborted(_)));
    let end = entries.last().filter(|last| matches!(last.event, Event::End) && !was_stopped);
    match end {
        _ if is_finished => {
            check.holds = Some(true);
            coverage.compared = served_count;
        }
        None => coverage.skip_reason = SkipReason::EndedEarly,
        Some(_) if requests.is_empty() => {}
        Some(end) => {
            let last_requests = &requests[requests.len().saturating_sub(MAX_QUOTED)..];
            check.lines = last_requests.iter().flat_map(Operation::lines).collect();
            check.holds = Some(false);
            check.at = Some(to_timestamp(end.at));
        }
    }
    Evaluation { check, coverage }
}
