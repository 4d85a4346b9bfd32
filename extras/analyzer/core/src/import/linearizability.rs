//! Checks a register history with the laboratory's linearizability checker and locates the first violation.
//!
//! The checker models a store in which a write returns the previous value. Register operations are encoded as follows:
//!
//! - A successful compare-and-set is a write that returned the expected value.
//! - A successful write is two writes. The first has no response and writes a unique token, and the second returns that
//!   token. The two are therefore adjacent in every linearization and accept any previous value.
//! - A write with an unknown outcome is a write without a response.
//! - A compare-and-set with an unknown outcome returns after the end of the history, following a pending write of its
//!   expected value. It can thus take effect either within the history or afterwards, when no read observes it.
//! - Failed operations and reads with an unknown outcome are omitted.

use std::collections::{BTreeMap, BTreeSet};

use crate::Check;
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv;
use quorumscope_core::types::{ClientId, RequestNumber, Time};
use quorumscope_lab::check::linearizable::{self, History, Verdict};

use super::draft::truncated;
use super::history::{Action, NIL, Operation, Outcome};

pub(crate) const NAME: &str = "linearizability";

/// The step budget of one search. The problem is NP-complete, so the search must be bounded.
const MAX_STEPS: u64 = 100_000_000;

/// The step budget per operation, so that a file with many small registers also finishes quickly.
const MAX_STEPS_PER_OPERATION: u64 = 200_000;

/// The stride between windows, in writes. A window is twice this long, so adjacent windows overlap.
const WINDOW_WRITES: usize = 16;

/// The step budget of one window. Windows are only an optimization and are abandoned once one exceeds this budget.
const MAX_WINDOW_STEPS: u64 = 10_000_000;

/// The candidate initial values of a register. A history does not state its initial value, and tests use all three.
const INITIAL_VALUES: [&str; 3] = [NIL, "0", "\"\""];

/// The maximum number of concurrent operations quoted in a finding.
const MAX_QUOTED: usize = 8;

/// The result for one register, ordered from worst to best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RegisterVerdict {
    /// The history up to the response at `order` is not linearizable. This is the first such response unless the search
    /// exhausted its budget.
    Fails {
        order: u64,
        is_first: bool,
        /// The violation follows a write, so it does not depend on the initial value.
        is_independent_of_initial_value: bool,
    },
    Undecided,
    Holds,
}

/// Checks the operations for linearizability. `client_noun` is the format's term for a client.
pub(crate) fn check(operations: &[Operation], client_noun: &str) -> Check {
    check_with_initial_values(operations, client_noun, &INITIAL_VALUES)
}

/// Like `check`, but tries only the given initial values.
pub(crate) fn check_with_initial_values(
    operations: &[Operation],
    client_noun: &str,
    initial_values: &[&'static str],
) -> Check {
    let mut registers: BTreeMap<&Option<String>, Vec<&Operation>> = BTreeMap::new();
    for operation in operations.iter().filter(|operation| operation.outcome != Outcome::Failed) {
        registers.entry(&operation.key).or_default().push(operation);
    }
    let observed_values: BTreeSet<_> =
        registers.values().flatten().filter_map(|operation| observed_value(operation)).collect();

    // Try further initial values only while the violation may depend on that choice.
    let mut best: Option<(RegisterVerdict, &str)> = None;
    for &initial_value in initial_values {
        if initial_value != NIL && !observed_values.contains(initial_value) {
            continue;
        }
        let findings = registers.values().map(|register| check_register(register, initial_value));
        let finding = findings.min().unwrap_or(RegisterVerdict::Holds);
        if best.is_none_or(|(best_finding, _)| finding > best_finding) {
            best = Some((finding, initial_value));
        }
        if !matches!(finding, RegisterVerdict::Fails { is_independent_of_initial_value: false, .. }) {
            break;
        }
    }

    let (finding, initial_value) = best.unwrap_or((RegisterVerdict::Holds, NIL));
    let count: usize = registers.values().map(Vec::len).sum();
    let mut check = Check { name: NAME.into(), holds: None, text: String::new(), at: None, lines: vec![] };
    match finding {
        RegisterVerdict::Holds => {
            check.holds = Some(true);
            check.text = format!("All {count} operations that did not fail are linearizable.");
        }
        RegisterVerdict::Undecided => {
            check.text = format!("The search for a linearization of {count} operations reached its step limit.")
        }
        RegisterVerdict::Fails { order, is_first, .. } => {
            check.holds = Some(false);
            explain_violation(&mut check, operations, order, client_noun);
            if !is_first {
                check.text += " An earlier response may also be invalid: the search reached its step limit.";
            }
        }
    }

    if initial_value != NIL {
        check.text += &format!(" This assumes that each register is initially {initial_value}.");
    }
    check
}

/// Returns the value that the operation must have observed.
pub(super) fn observed_value(operation: &Operation) -> Option<&str> {
    match operation.action.as_ref()? {
        Action::Read(value) if operation.outcome == Outcome::Done => Some(value),
        Action::Cas(from, _) => Some(from),
        Action::Read(_) | Action::Write(_) => None,
    }
}

/// Returns the value that the operation writes if it takes effect.
pub(super) fn written_value(operation: &Operation) -> Option<&str> {
    match operation.action.as_ref()? {
        Action::Write(value) | Action::Cas(_, value) => Some(value),
        Action::Read(_) => None,
    }
}

/// Returns the position of the operation's response, if it succeeded.
fn response_order(operation: &Operation) -> Option<u64> {
    match operation.response {
        Some(response) if operation.outcome == Outcome::Done => Some(response.order),
        _ => None,
    }
}

fn check_register(register: &[&Operation], initial_value: &str) -> RegisterVerdict {
    let search = |anchor: Option<&Operation>, last_order: u64, max_steps: u64| {
        let history = encode_history(register, initial_value, anchor, last_order);
        linearizable::check(&history, max_steps.min(MAX_STEPS_PER_OPERATION * history.len()))
    };
    let search_prefix = |last_order| search(None, last_order, MAX_STEPS);
    let mut responses: Vec<u64> = register.iter().filter_map(|operation| response_order(operation)).collect();
    responses.sort_unstable();
    let Some(&last_response) = responses.last() else { return RegisterVerdict::Holds };
    let responses_up_to = |order: u64| &responses[..responses.partition_point(|response| *response <= order)];

    // A failing search costs far more than a successful one, so look for a violation in short windows first.
    let writes = register
        .iter()
        .copied()
        .filter(|operation| matches!(operation.action, Some(Action::Write(_))) && response_order(operation).is_some());
    let anchors: Vec<_> = [None].into_iter().chain(writes.step_by(WINDOW_WRITES).skip(1).map(Some)).collect();
    let mut window_violation = None;

    for (index, anchor) in anchors.iter().enumerate() {
        let closing_write = anchors.get(index + 2).copied().flatten();
        let end = closing_write.and_then(response_order).unwrap_or(last_response);
        let search_window = |last_order| search(*anchor, last_order, MAX_WINDOW_STEPS);
        match search_window(end) {
            Verdict::Linearizable => continue,
            Verdict::NotLinearizable(_) => {
                let (order, _) = find_first_failure(responses_up_to(end), search_window);
                window_violation = Some((order, anchor.is_some()));
            }
            Verdict::Undecided => {}
        }
        break;
    }

    // The history before a violation in a window must be linearizable; otherwise the first violation is earlier.
    let mut earlier_responses = &responses[..];
    if let Some((order, _)) = window_violation {
        earlier_responses = &earlier_responses[..responses_up_to(order).len().saturating_sub(1)];
    }
    let prefix_verdict =
        earlier_responses.last().map_or(Verdict::Linearizable, |last_order| search_prefix(*last_order));
    match (prefix_verdict, window_violation) {
        (Verdict::NotLinearizable(_), _) => {
            let (order, is_first) = find_first_failure(earlier_responses, search_prefix);
            RegisterVerdict::Fails { order, is_first, is_independent_of_initial_value: false }
        }
        (verdict, Some((order, is_independent_of_initial_value))) => RegisterVerdict::Fails {
            order,
            is_first: verdict == Verdict::Linearizable,
            is_independent_of_initial_value,
        },
        (Verdict::Linearizable, None) => RegisterVerdict::Holds,
        (Verdict::Undecided, None) => RegisterVerdict::Undecided,
    }
}

/// Bisects `responses`, whose last element is known to fail. This is valid because every prefix of a linearizable
/// history is linearizable. Returns the earliest failure found and whether it is certainly the first.
fn find_first_failure(responses: &[u64], check_prefix: impl Fn(u64) -> Verdict) -> (u64, bool) {
    let mut low = 0;
    let mut high = responses.len() - 1;
    while low < high {
        let middle = usize::midpoint(low, high);
        match check_prefix(responses[middle]) {
            Verdict::Linearizable => low = middle + 1,
            Verdict::NotLinearizable(_) => high = middle,
            Verdict::Undecided => break,
        }
    }
    (responses[high], low == high)
}

/// Encodes one register's history for the checker, up to the response at `through`. Later responses count as unknown.
///
/// If `anchor` (a successful write) is given, encodes only a window: operations before that write are omitted, and
/// those concurrent with it may observe any value. Every linearization of the full history thus yields one of the
/// window.
fn encode_history(register: &[&Operation], initial_value: &str, anchor: Option<&Operation>, through: u64) -> History {
    let precedes_anchor = |operation: &Operation| {
        let Some(anchor) = anchor else { return false };
        response_order(operation).is_some_and(|end| end < anchor.call.order)
    };
    let overlaps_anchor = |operation: &Operation| {
        let Some(anchor) = anchor else { return false };
        anchor.call.order != operation.call.order && Some(operation.call.order) < response_order(anchor)
    };
    let register: Vec<_> = register
        .iter()
        .copied()
        .take_while(|operation| operation.call.order <= through)
        .filter(|operation| !precedes_anchor(operation))
        .collect();

    let mut steps = Vec::new();
    for (id, &operation) in (1..).zip(&register) {
        let response = response_order(operation).filter(|order| *order <= through);
        let call = Step { order: operation.call.order, is_response: false, id, is_done: response.is_some(), operation };
        steps.push(call);
        if let Some(order) = response {
            steps.push(Step { order, is_response: true, ..call });
        }
    }

    steps.sort_by_key(|step| (step.order, step.is_response));
    let observed_values: BTreeSet<_> = register.iter().filter_map(|operation| observed_value(operation)).collect();
    let mut builder = HistoryBuilder::default();
    builder.invoke(0, Some(initial_value));
    builder.respond(0, NIL);
    let mut unresolved_cas = Vec::new();

    for Step { is_response, id, is_done, operation, .. } in steps {
        // No value begins with a space.
        let token = format!(" {id}");
        let action = match &operation.action {
            Some(Action::Read(_)) if overlaps_anchor(operation) => None,
            Some(Action::Cas(_, to)) if overlaps_anchor(operation) && response_order(operation).is_some() => {
                Some(Action::Write(to.clone()))
            }
            action => action.clone(),
        };

        match (&action, is_response, is_done) {
            (Some(Action::Read(observed) | Action::Cas(observed, _)), true, _) => builder.respond(id, observed),
            (Some(Action::Write(_)), true, _) => builder.respond(id, &token),
            (Some(Action::Read(_)), false, true) => builder.invoke(id, None),
            (Some(Action::Write(value)), false, true) => {
                builder.invoke_without_response(&token);
                builder.invoke(id, Some(value));
            }
            (Some(Action::Write(value)), false, false) => builder.invoke_without_response(value),
            (Some(Action::Cas(_, to)), false, true) => builder.invoke(id, Some(to)),
            (Some(Action::Cas(from, to)), false, false) if from != to && observed_values.contains(to.as_str()) => {
                builder.invoke(id, Some(to));
                unresolved_cas.push((id, from.clone()));
            }
            (Some(Action::Read(_) | Action::Cas(..)), false, false) | (None, ..) => {}
        }
    }

    for (id, from) in unresolved_cas {
        builder.invoke_without_response(&from);
        builder.respond(id, &from);
    }
    builder.history
}

/// The invocation or the response of an operation.
#[derive(Clone, Copy)]
struct Step<'a> {
    order: u64,
    is_response: bool,
    id: u64,
    /// Whether the operation succeeds within the encoded part of the history.
    is_done: bool,
    operation: &'a Operation,
}

/// The checker's history of one key.
#[derive(Default)]
struct HistoryBuilder {
    history: History,
}

impl HistoryBuilder {
    /// Invokes a write of the given value, or a read if `write` is `None`.
    fn invoke(&mut self, id: u64, write: Option<&str>) {
        let key = String::new();
        let operation = match write {
            None => kv::Operation::Get { key },
            Some(NIL) => kv::Operation::Delete { key },
            Some(value) => kv::Operation::Set { key, value: value.to_owned() },
        };
        self.history.invoke(Time(0), ClientId(1), RequestNumber(id), AnyCommand::Kv(operation));
    }

    fn invoke_without_response(&mut self, write: &str) {
        self.invoke(u64::MAX, Some(write));
    }

    fn respond(&mut self, id: u64, observed: &str) {
        self.history.respond(Time(0), ClientId(1), RequestNumber(id), (observed != NIL).then_some(observed));
    }
}

/// Describes the response that cannot be linearized, the last write before it, the write whose value it observed, and
/// the concurrent operations.
fn explain_violation(check: &mut Check, operations: &[Operation], order: u64, client_noun: &str) {
    let Some(invalid_operation) = operations.iter().find(|operation| response_order(operation) == Some(order)) else {
        return;
    };
    let same_key_operations = || {
        operations
            .iter()
            .filter(|operation| operation.key == invalid_operation.key && response_order(operation) != Some(order))
    };
    let is_write = |operation: &&Operation| !matches!(operation.action, Some(Action::Read(_)));
    let earlier_writes = same_key_operations()
        .filter(is_write)
        .filter(|operation| response_order(operation).is_some_and(|end| end < invalid_operation.call.order));
    let last_write = earlier_writes.max_by_key(|write| response_order(write));
    let overlaps = |operation: &&Operation| {
        operation.call.order < order && response_order(operation).is_some_and(|end| end > invalid_operation.call.order)
    };

    check.at = invalid_operation.response.map(|response| response.at);
    check.text = format!(
        "No linearization explains \"{}\" by {client_noun} {}.",
        truncated(&invalid_operation.text),
        invalid_operation.process
    );
    if let Some(write) = last_write {
        let text = truncated(&write.text);
        let process = write.process;
        check.text +=
            &format!(" The last write that completed before it began is \"{text}\" by {client_noun} {process}.");
    }

    // If several operations write the value, none of them is decisive.
    let sources: Vec<&Operation> = same_key_operations()
        .filter(|operation| {
            written_value(operation).is_some_and(|value| observed_value(invalid_operation) == Some(value))
        })
        .collect();
    let source = if let [only] = sources[..] { Some(only) } else { None };
    let is_source = |operation: &Operation| source.is_some_and(|source| source.call.order == operation.call.order);
    if let Some(write) = source
        && !last_write.is_some_and(is_source)
    {
        let failure_note = if write.outcome == Outcome::Failed { ", which was reported to have no effect" } else { "" };
        let text = truncated(&write.text);
        check.text += &format!(
            " The only write of the observed value is \"{text}\" by {client_noun} {}{failure_note}.",
            write.process
        );
    }

    let context = last_write.into_iter().chain(same_key_operations().filter(overlaps).take(MAX_QUOTED));
    let mut quoted = vec![invalid_operation];
    quoted.extend(context.filter(|operation| !is_source(operation)));
    if let Some(source) = source {
        quoted.push(source);
    }
    check.lines = quoted.into_iter().flat_map(Operation::lines).collect();
}
