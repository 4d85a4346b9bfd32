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

use super::draft::cut;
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
    let seen: BTreeSet<_> = registers.values().flatten().filter_map(|operation| expected(operation)).collect();
    let mut best = None;
    for initial in initial_values.iter().copied().filter(|initial| *initial == NIL || seen.contains(initial)) {
        let finding =
            registers.values().map(|register| check_register(register, initial)).min().unwrap_or(Finding::Holds);
        best = best.filter(|(best, _)| *best >= finding).or(Some((finding, initial)));
        if !matches!(finding, Finding::Fails { from_any_start: false, .. }) {
            break;
        }
    }
    let (finding, initial) = best.unwrap_or((Finding::Holds, NIL));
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
            check.text += if is_first {
                ""
            } else {
                " An earlier response may also be invalid: the search reached its step limit."
            };
        }
    }
    if initial != NIL {
        check.text += &format!(" This assumes that each register is initially {initial}.");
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
    operation.response.filter(|_| operation.outcome == Outcome::Done).map(|response| response.order)
}

fn check_register(register: &[&Operation], initial: &str) -> Finding {
    let search = |anchor: Option<&Operation>, through: u64, steps: u64| {
        let history = encode(register, initial, anchor, through);
        linearizable::check(&history, steps.min(MAX_STEPS_PER_OPERATION * history.len()))
    };
    let whole = |through| search(None, through, MAX_STEPS);
    let mut responses: Vec<u64> = register.iter().filter_map(|operation| response_order(operation)).collect();
    responses.sort_unstable();
    let Some(&last) = responses.last() else { return Finding::Holds };
    let up_to = |order: u64| &responses[..responses.partition_point(|response| *response <= order)];
    // A failing search costs far more than a successful one, so look for a violation in short windows first.
    let writes = register
        .iter()
        .copied()
        .filter(|it| matches!(it.action, Some(Action::Write(_))) && response_order(it).is_some());
    let anchors: Vec<_> = [None].into_iter().chain(writes.step_by(WINDOW_WRITES).skip(1).map(Some)).collect();
    let mut suspect = None;
    for (index, anchor) in anchors.iter().enumerate() {
        let end = anchors.get(index + 2).and_then(|later| response_order((*later)?)).unwrap_or(last);
        let window = |through| search(*anchor, through, MAX_WINDOW_STEPS);
        match window(end) {
            Verdict::Linearizable => continue,
            Verdict::NotLinearizable(_) => suspect = Some((first_failure(up_to(end), window).0, anchor.is_some())),
            Verdict::Undecided => {}
        }
        break;
    }
    // The history before the suspect must be linearizable; otherwise the first violation is earlier.
    let rest = suspect.map_or(&responses[..], |(order, _)| up_to(order).split_last().map_or(&[], |(_, before)| before));
    match (rest.last().map_or(Verdict::Linearizable, |through| whole(*through)), suspect) {
        (Verdict::NotLinearizable(_), _) => {
            let (order, is_first) = first_failure(rest, whole);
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
    let (mut from, mut failing) = (0, responses.len() - 1);
    while from < failing {
        let middle = usize::midpoint(from, failing);
        match verdict(responses[middle]) {
            Verdict::Linearizable => from = middle + 1,
            Verdict::NotLinearizable(_) => failing = middle,
            Verdict::Undecided => break,
        }
    }
    (responses[failing], from == failing)
}

/// Encodes one register's history for the checker, up to the response at `through`. Later responses count as unknown.
///
/// If `anchor` (a successful write) is given, encodes only a window: operations before that write are omitted, and
/// those concurrent with it may observe any value. Every linearization of the full history thus yields one of the
/// window.
fn encode(register: &[&Operation], initial: &str, anchor: Option<&Operation>, through: u64) -> History {
    let is_before =
        |it: &Operation| anchor.zip(response_order(it)).is_some_and(|(anchor, end)| end < anchor.call.order);
    let overlaps = |it: &Operation| {
        anchor.is_some_and(|anchor| anchor.call.order != it.call.order && Some(it.call.order) < response_order(anchor))
    };
    let register: Vec<_> =
        register.iter().take_while(|it| it.call.order <= through).filter(|it| !is_before(it)).collect();
    let mut points = Vec::new();
    for (id, operation) in (1..).zip(&register) {
        let response = response_order(operation).filter(|order| *order <= through);
        points.push((operation.call.order, false, id, response.is_some(), operation));
        points.extend(response.map(|order| (order, true, id, true, operation)));
    }
    points.sort_by_key(|(order, is_answer, ..)| (*order, *is_answer));
    let seen: BTreeSet<_> = register.iter().filter_map(|operation| expected(operation)).collect();
    let mut store = Store::default();
    store.call(0, Some(initial));
    store.respond(0, NIL);
    let mut unknown = Vec::new();
    for (_, is_answer, id, is_done, operation) in points {
        // No value begins with a space.
        let token = format!(" {id}");
        let action = match &operation.action {
            Some(Action::Read(_)) if overlaps(operation) => None,
            Some(Action::Cas(_, to)) if overlaps(operation) && response_order(operation).is_some() => {
                Some(Action::Write(to.clone()))
            }
            action => action.clone(),
        };
        match (&action, is_answer, is_done) {
            (Some(Action::Read(found) | Action::Cas(found, _)), true, _) => store.respond(id, found),
            (Some(Action::Write(_)), true, _) => store.respond(id, &token),
            (Some(Action::Read(_)), false, true) => store.call(id, None),
            (Some(Action::Write(value)), false, true) => {
                store.call_without_response(&token);
                store.call(id, Some(value));
            }
            (Some(Action::Write(value)), false, false) => store.call_without_response(value),
            (Some(Action::Cas(_, to)), false, true) => store.call(id, Some(to)),
            (Some(Action::Cas(from, to)), false, false) if from != to && seen.contains(to.as_str()) => {
                store.call(id, Some(to));
                unknown.push((id, from.clone()));
            }
            (Some(Action::Read(_) | Action::Cas(..)), false, false) | (None, ..) => {}
        }
    }
    for (id, from) in unknown {
        store.call_without_response(&from);
        store.respond(id, &from);
    }
    store.0
}

/// The checker's history of one key.
#[derive(Default)]
struct Store(History);

impl Store {
    /// Invokes a write of the given value, or a read if `write` is `None`.
    fn call(&mut self, id: u64, write: Option<&str>) {
        let key = String::new();
        let operation = match write {
            None => kv::Operation::Get { key },
            Some(NIL) => kv::Operation::Delete { key },
            Some(value) => kv::Operation::Set { key, value: value.to_owned() },
        };
        self.0.invoke(Time(0), ClientId(1), RequestNumber(id), AnyCommand::Kv(operation));
    }

    fn call_without_response(&mut self, write: &str) {
        self.call(u64::MAX, Some(write));
    }

    fn respond(&mut self, id: u64, found: &str) {
        self.0.respond(Time(0), ClientId(1), RequestNumber(id), (found != NIL).then_some(found));
    }
}

/// Describes the response that cannot be linearized, the last write before it, the write whose value it observed, and
/// the concurrent operations.
fn explain(check: &mut Check, operations: &[Operation], order: u64, caller: &str) {
    let Some(culprit) = operations.iter().find(|operation| response_order(operation) == Some(order)) else { return };
    let others = || operations.iter().filter(|it| it.key == culprit.key && response_order(it) != Some(order));
    let is_write = |operation: &&Operation| !matches!(operation.action, Some(Action::Read(_)));
    let before = others().filter(is_write).filter(|it| response_order(it).is_some_and(|end| end < culprit.call.order));
    let last_write = before.max_by_key(|write| response_order(write));
    let overlaps =
        |it: &&Operation| it.call.order < order && response_order(it).is_some_and(|end| end > culprit.call.order);
    check.at = culprit.response.map(|response| response.at);
    check.text = format!("No linearization explains \"{}\" by {caller} {}.", cut(&culprit.text), culprit.process);
    if let Some(write) = last_write {
        let (text, process) = (cut(&write.text), write.process);
        check.text += &format!(" The last write that completed before it began is \"{text}\" by {caller} {process}.");
    }
    let mut sources = others().filter(|it| written(it).is_some_and(|value| expected(culprit) == Some(value)));
    // If several operations write the value, none of them is decisive.
    let source = sources.next().filter(|_| sources.next().is_none());
    let is_source = |it: &&Operation| source.is_some_and(|source| source.call.order == it.call.order);
    if let Some(write) = source.filter(|_| !last_write.as_ref().is_some_and(is_source)) {
        let failed = if write.outcome == Outcome::Failed { ", which was reported to have no effect" } else { "" };
        let text = cut(&write.text);
        check.text +=
            &format!(" The only write of the observed value is \"{text}\" by {caller} {}{failed}.", write.process);
    }
    let context = last_write.into_iter().chain(others().filter(overlaps).take(MAX_QUOTED));
    let quoted = [culprit].into_iter().chain(context.filter(|it| !is_source(it))).chain(source);
    check.lines = quoted.flat_map(Operation::lines).collect();
}
