//! Client-side checks: linearizability, and progress after the faults end.

use std::collections::BTreeMap;

use quorumscope_lab::maelstrom::journal::{Entry, Event, NodeIndex, Operation as Request, Response};

use crate::import::history::{Action, NIL, Operation, Outcome, Point};
use crate::import::linearizability;
use crate::time::{self, count};
use crate::{Axis, Check, LaneId, LineId};

use super::{describe, point};

/// Maelstrom's definite error codes: the request had no effect. After any other error it may still take effect.
const DEFINITE_ERRORS: [u64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];
const KEY_DOES_NOT_EXIST: u64 = 20;
const PRECONDITION_FAILED: u64 = 22;

/// The number of final requests quoted when the progress check fails.
const MAX_QUOTED: usize = 3;

/// Runs both checks. `is_complete` is false if a line in the middle of the file is corrupt.
pub(super) fn checks(entries: &[Entry], is_complete: bool) -> [Check; 2] {
    let operations = operations(entries);
    let mut checks = [linearizability::check_from(&operations, "client", &[NIL]), progress(entries, &operations)];
    for check in checks.iter_mut().filter(|check| check.holds == Some(false) && !is_complete) {
        check.holds = None;
        check.text += " A skipped corrupt line may explain this.";
    }
    checks
}

/// Returns the requests with their outcomes, in invocation order. `lane` is left unset.
pub(super) fn operations(entries: &[Entry]) -> Vec<Operation> {
    let mut operations: Vec<Operation> = Vec::new();
    // Positions in `operations`, by client and `msg_id`.
    let mut open = BTreeMap::<(i64, i64), usize>::new();
    for (index, entry) in (0..).zip(entries) {
        let here = Point { order: index.into(), at: point(entry.at), line: LineId(index) };
        match &entry.event {
            Event::Request { client, id, node, operation } => {
                open.insert((client.0.into(), id.cast_signed()), operations.len());
                operations.push(called(client.0.into(), *node, *operation, here));
            }
            Event::Outcome { client, id, response, .. } => {
                let called = open.get(&(client.0.into(), id.cast_signed())).map(|position| &mut operations[*position]);
                if let Some(operation) = called.filter(|operation| operation.response.is_none()) {
                    conclude(operation, response, here);
                }
            }
            _ => {}
        }
    }
    operations
}

fn called(process: u64, node: NodeIndex, request: Request, call: Point) -> Operation {
    let (key, action) = match request {
        Request::Read { key } => (key, Action::Read(NIL.into())),
        Request::Write { key, value } => (key, Action::Write(value.to_string())),
        Request::Cas { key, from, to } => (key, Action::Cas(from.to_string(), to.to_string())),
    };
    let (text, key, action) =
        (format!("{} at {node}", describe::request(request)), Some(key.to_string()), Some(action));
    Operation { lane: LaneId(0), process, text, key, action, outcome: Outcome::Unknown, call, response: None }
}

fn conclude(operation: &mut Operation, response: &Response, here: Point) {
    operation.response = Some(here);
    operation.outcome = match (&mut operation.action, response) {
        (Some(Action::Read(found)), Response::Value(value)) => {
            if value != "null" {
                found.clone_from(value);
            }
            Outcome::Done
        }
        (Some(Action::Read(_)), Response::Error { code: KEY_DOES_NOT_EXIST, .. }) => Outcome::Done,
        (Some(Action::Write(_) | Action::Cas(..)), Response::Ok) => Outcome::Done,
        (_, Response::Error { code, .. }) if DEFINITE_ERRORS.contains(code) => Outcome::Failed,
        _ => Outcome::Unknown,
    };
    match (&operation.action, operation.outcome, response) {
        (Some(Action::Read(found)), Outcome::Done, _) => operation.text += &format!(" → {found}"),
        (_, _, Response::Error { code, .. }) => operation.text += &format!(": error {code}"),
        _ => {}
    }
}

/// Checks that requests, including a read, succeed after the faults end. A store that never responds would be trivially
/// linearizable.
fn progress(entries: &[Entry], operations: &[Operation]) -> Check {
    let healing = entries.iter().rposition(|entry| matches!(entry.event, Event::Heal));
    let asked = &operations[operations.partition_point(|it| Some(it.call.line.0 as usize) < healing)..];
    let is_served = |operation: &&Operation| {
        let response = operation.response.map(|response| &entries[response.line.0 as usize].event);
        let has_compared = matches!(
            response,
            Some(Event::Outcome { response: Response::Error { code: PRECONDITION_FAILED, .. }, .. })
        );
        operation.outcome == Outcome::Done || has_compared
    };
    let (served, requests) = (asked.iter().filter(is_served).count(), count(asked.len(), "request"));
    let since = healing.map_or("In the whole run".into(), |index| {
        format!("After all faults end at {}", time::format(Axis::Elapsed, point(entries[index].at)))
    });
    let end = entries.last().filter(|last| matches!(last.event, Event::End));
    let has_stopped_early = entries.iter().any(|entry| matches!(entry.event, Event::Misbehaviour { .. }));
    let is_read = |operation: &&Operation| matches!(operation.action, Some(Action::Read(_)));
    let refuses_reads = asked.iter().any(|it| is_read(&it)) && !asked.iter().filter(is_read).any(|it| is_served(&it));
    let but = if served > 0 && refuses_reads { ", but no reads" } else { "" };
    let text = format!("{since}, the nodes serve {served} of {requests}{but}.");
    let mut check = Check { name: "progress".into(), holds: Some(true), text, at: None, lines: Vec::new() };
    match end {
        None => (check.holds, check.text) = (None, "The journal ends before the end of the run.".into()),
        Some(_) if served > 0 && !refuses_reads => {}
        Some(_) if asked.is_empty() || has_stopped_early => check.holds = None,
        Some(end) => {
            check.lines = asked[asked.len().saturating_sub(MAX_QUOTED)..].iter().flat_map(Operation::lines).collect();
            (check.holds, check.at) = (Some(false), Some(point(end.at)));
        }
    }
    check
}
