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
enum Finding {
    /// The history up to the response at `order` is not linearizable. This is the first such response unless the search
    /// exhausted its budget.
    Fails {
        order: u64,
        is_first: bool,
        /// The violation follows a write, so it does not depend on the initial value.
        from_any_start: bool,
    },
    Undecided,
    Holds,
}

/// Checks the operations for linearizability. `caller` is the format's term for a client.
pub(crate) fn check(operations: &[Operation], caller: &str) -> Check {
    check_from(operations, caller, &INITIAL_VALUES)
}

/// Like `check`, but tries only the given initial values.
pub(crate) fn check_from(operations: &[Operation], caller: &str, initial_values: &[&'static str]) -> Check {
    let mut registers: BTreeMap<&Option<String>, Vec<&Operation>> = BTreeMap::new();
    for operation in operations.iter().filter(|operation| operation.outcome != Outcome::Failed) {
        registers.entry(&operation.key).or_default().push(operation);
    }
    let observed_values: BTreeSet<_> =
        registers.values().flatten().filter_map(|operation| expected(operation)).collect();

    // Try further initial values only while the violation may depend on that choice.
    let mut best: Option<(Finding, &str)> = None;
    for initial_value in initial_values
        .iter()
        .copied()
        .filter(|initial_value| *initial_value == NIL || observed_values.contains(initial_value))
    {
        let finding =
            registers.values().map(|register| check_register(register, initial_value)).min().unwrap_or(Finding::Holds);
        if best.is_none_or(|(best_finding, _)| finding > best_finding) {
            best = Some((finding, initial_value));
        }
        if !matches!(finding, Finding::Fails { from_any_start: false, .. }) {
            break;
        }
    }

    let (finding, initial_value) = best.unwrap_or((Finding::Holds, NIL));
    let count: usize = registers.values().map(Vec::len).sum();
    let mut check = Check { name: NAME.into(), holds: None, text: String::new(), at: None, lines: vec![] };
    match finding {
        Finding::Holds => {
            check.holds = Some(true);
            check.text = format!("All {count} operations that did not fail are linearizable.");
        }
        Finding::Undecided => {
            check.text = format!("The search for a linearization of {count} operations reached its step limit.")
        }
        Finding::Fails { order, is_first, .. } => {
            check.holds = Some(false);
            explain(&mut check, operations, order, caller);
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
pub(super) fn expected(operation: &Operation) -> Option<&str> {
    match operation.action.as_ref()? {
        Action::Read(value) if operation.outcome == Outcome::Done => Some(value),
        Action::Cas(from, _) => Some(from),
        Action::Read(_) | Action::Write(_) => None,
    }
}

/// Returns the value that the operation writes if it takes effect.
pub(super) fn written(operation: &Operation) -> Option<&str> {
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

fn check_register(register: &[&Operation], initial: &str) -> Finding {
    let search = |anchor: Option<&Operation>, through: u64, steps: u64| {
        let history = encode(register, initial, anchor, through);
        linearizable::check(&history, steps.min(MAX_STEPS_PER_OPERATION * history.len()))
    };
    let search_prefix = |through| search(None, through, MAX_STEPS);
    let mut responses: Vec<u64> = register.iter().filter_map(|operation| response_order(operation)).collect();
    responses.sort_unstable();
    let Some(&last_response) = responses.last() else { return Finding::Holds };
    let responses_up_to = |order: u64| &responses[..responses.partition_point(|response| *response <= order)];

    // A failing search costs far more than a successful one, so look for a violation in short windows first.
    let writes = register
        .iter()
        .copied()
        .filter(|operation| matches!(operation.action, Some(Action::Write(_))) && response_order(operation).is_some());
    let anchors: Vec<_> = [None].into_iter().chain(writes.step_by(WINDOW_WRITES).skip(1).map(Some)).collect();
    let mut suspect = None;

    for (index, anchor) in anchors.iter().enumerate() {
        let end =
            anchors.get(index + 2).and_then(|later_anchor| response_order((*later_anchor)?)).unwrap_or(last_response);
        let search_window = |through| search(*anchor, through, MAX_WINDOW_STEPS);
        match search_window(end) {
            Verdict::Linearizable => continue,
            Verdict::NotLinearizable(_) => {
                let (order, _) = first_failure(responses_up_to(end), search_window);
                suspect = Some((order, anchor.is_some()));
            }
            Verdict::Undecided => {}
        }
        break;
    }

    // The history before the suspect must be linearizable; otherwise the first violation is earlier.
    let mut earlier_responses = &responses[..];
    if let Some((order, _)) = suspect {
        earlier_responses = &earlier_responses[..responses_up_to(order).len().saturating_sub(1)];
    }
    let prefix_verdict = earlier_responses.last().map_or(Verdict::Linearizable, |through| search_prefix(*through));
    match (prefix_verdict, suspect) {
        (Verdict::NotLinearizable(_), _) => {
            let (order, is_first) = first_failure(earlier_responses, search_prefix);
            Finding::Fails { order, is_first, from_any_start: false }
        }
        (verdict, Some((order, from_any_start))) => {
            Finding::Fails { order, is_first: verdict == Verdict::Linearizable, from_any_start }
        }
        (Verdict::Linearizable, None) => Finding::Holds,
        (Verdict::Undecided, None) => Finding::Undecided,
    }
}

/// Bisects `responses`, whose last element is known to fail. This is valid because every prefix of a linearizable
/// history is linearizable. Returns the earliest failure found and whether it is certainly the first.
fn first_failure(responses: &[u64], verdict: impl Fn(u64) -> Verdict) -> (u64, bool) {
    let mut low = 0;
    let mut high = responses.len() - 1;
    while low < high {
        let middle = usize::midpoint(low, high);
        match verdict(responses[middle]) {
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
fn encode(register: &[&Operation], initial_value: &str, anchor: Option<&Operation>, through: u64) -> History {
    let precedes_anchor = |operation: &Operation| {
        anchor.zip(response_order(operation)).is_some_and(|(anchor, end)| end < anchor.call.order)
    };
    let overlaps_anchor = |operation: &Operation| {
        anchor.is_some_and(|anchor| {
            anchor.call.order != operation.call.order && Some(operation.call.order) < response_order(anchor)
        })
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
    let observed_values: BTreeSet<_> = register.iter().filter_map(|operation| expected(operation)).collect();
    let mut store = Store::default();
    store.call(0, Some(initial_value));
    store.respond(0, NIL);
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
            (Some(Action::Read(observed) | Action::Cas(observed, _)), true, _) => store.respond(id, observed),
            (Some(Action::Write(_)), true, _) => store.respond(id, &token),
            (Some(Action::Read(_)), false, true) => store.call(id, None),
            (Some(Action::Write(value)), false, true) => {
                store.call_without_response(&token);
                store.call(id, Some(value));
            }
            (Some(Action::Write(value)), false, false) => store.call_without_response(value),
            (Some(Action::Cas(_, to)), false, true) => store.call(id, Some(to)),
            (Some(Action::Cas(from, to)), false, false) if from != to && observed_values.contains(to.as_str()) => {
                store.call(id, Some(to));
                unresolved_cas.push((id, from.clone()));
            }
            (Some(Action::Read(_) | Action::Cas(..)), false, false) | (None, ..) => {}
        }
    }

    for (id, from) in unresolved_cas {
        store.call_without_response(&from);
        store.respond(id, &from);
    }
    store.history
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
struct Store {
    history: History,
}

impl Store {
    /// Invokes a write of the given value, or a read if `write` is `None`.
    fn call(&mut self, id: u64, write: Option<&str>) {
        let key = String::new();
        let operation = match write {
            None => kv::Operation::Get { key },
            Some(NIL) => kv::Operation::Delete { key },
            Some(value) => kv::Operation::Set { key, value: value.to_owned() },
        };
        self.history.invoke(Time(0), ClientId(1), RequestNumber(id), AnyCommand::Kv(operation));
    }

    fn call_without_response(&mut self, write: &str) {
        self.call(u64::MAX, Some(write));
    }

    fn respond(&mut self, id: u64, observed: &str) {
        self.history.respond(Time(0), ClientId(1), RequestNumber(id), (observed != NIL).then_some(observed));
    }
}

/// Describes the response that cannot be linearized, the last write before it, the write whose value it observed, and
/// the concurrent operations.
fn explain(check: &mut Check, operations: &[Operation], order: u64, caller: &str) {
    let Some(culprit) = operations.iter().find(|operation| response_order(operation) == Some(order)) else { return };
    let others = || {
        operations.iter().filter(|operation| operation.key == culprit.key && response_order(operation) != Some(order))
    };
    let is_write = |operation: &&Operation| !matches!(operation.action, Some(Action::Read(_)));
    let earlier_writes = others()
        .filter(is_write)
        .filter(|operation| response_order(operation).is_some_and(|end| end < culprit.call.order));
    let last_write = earlier_writes.max_by_key(|write| response_order(write));
    let overlaps = |operation: &&Operation| {
        operation.call.order < order && response_order(operation).is_some_and(|end| end > culprit.call.order)
    };
    check.at = culprit.response.map(|response| response.at);
    check.text = format!("No linearization explains \"{}\" by {caller} {}.", truncated(&culprit.text), culprit.process);
    if let Some(write) = last_write {
        let text = truncated(&write.text);
        let process = write.process;
        check.text += &format!(" The last write that completed before it began is \"{text}\" by {caller} {process}.");
    }

    // If several operations write the value, none of them is decisive.
    let sources: Vec<&Operation> =
        others().filter(|operation| written(operation).is_some_and(|value| expected(culprit) == Some(value))).collect();
    let source = if let [only] = sources[..] { Some(only) } else { None };
    let is_source = |operation: &Operation| source.is_some_and(|source| source.call.order == operation.call.order);
    if let Some(write) = source
        && !last_write.is_some_and(is_source)
    {
        let failure_note = if write.outcome == Outcome::Failed { ", which was reported to have no effect" } else { "" };
        let text = truncated(&write.text);
        check.text += &format!(
            " The only write of the observed value is \"{text}\" by {caller} {}{failure_note}.",
            write.process
        );
    }

    let context = last_write.into_iter().chain(others().filter(overlaps).take(MAX_QUOTED));
    let mut quoted = vec![culprit];
    quoted.extend(context.filter(|operation| !is_source(operation)));
    if let Some(source) = source {
        quoted.push(source);
    }
    check.lines = quoted.into_iter().flat_map(Operation::lines).collect();
}
