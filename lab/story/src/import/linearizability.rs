//! Checks a history of registers with the laboratory's checker, and finds where it stops being linearizable.
//!
//! The checker knows a store whose writes answer the value that they replace. Operations on a register become these:
//!
//! * A compare-and-set that succeeded is a write that answered the expected value.
//! * A write that succeeded is two writes. The first has no answer and writes a token that nothing else uses. The second
//!   answers that token. So the two are adjacent in every order, and they accept any value before them.
//! * A write of unknown outcome is a write without an answer.
//! * A compare-and-set of unknown outcome is answered after the history, behind an unanswered write of its expected
//!   value. So it takes effect within the history if that helps, and otherwise afterwards, where no read sees it.
//! * An operation that failed is left out, and so is a read of unknown outcome.

use std::collections::{BTreeMap, BTreeSet};

use crate::Check;
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv;
use quorumscope_core::types::{ClientId, RequestNumber, Time};
use quorumscope_lab::check::linearizable::{self, History, Verdict};

use super::draft::cut;
use super::history::{Action, NIL, Operation, Outcome};

/// The name of the check.
pub(crate) const NAME: &str = "linearizability";

/// The steps of one search. The problem is NP-complete, so the search must end somewhere.
const MAX_STEPS: u64 = 100_000_000;

/// The steps of one search for each of its operations, so that a file of many small registers ends soon, too.
const MAX_STEPS_PER_OPERATION: u64 = 200_000;

/// A window begins at every so many writes and is twice as long, so that each two neighbours overlap.
const WINDOW_WRITES: usize = 16;

/// The steps of the search in a window. Windows are only a shortcut: the first one that needs more ends it.
const MAX_WINDOW_STEPS: u64 = 10_000_000;

/// The possible first values of a register. A history does not name one, and tests use all three.
const INITIAL_VALUES: [&str; 3] = [NIL, "0", "\"\""];

/// How many concurrent operations a finding quotes.
const MAX_QUOTED: usize = 8;

/// The result for one register. Better results are greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Finding {
    /// The answers up to this one have no order. It is the first such answer, unless the budget ended the search.
    Fails {
        order: u64,
        is_first: bool,
        /// It fails after a write, so another initial value does not help.
        from_any_start: bool,
    },
    Undecided,
    Holds,
}

/// `caller` is the format's word for what calls an operation.
pub(crate) fn check(operations: &[Operation], caller: &str) -> Check {
    check_from(operations, caller, &INITIAL_VALUES)
}

/// The same for registers whose first value is one of these.
pub(crate) fn check_from(operations: &[Operation], caller: &str, initial_values: &[&'static str]) -> Check {
    let mut registers: BTreeMap<&Option<String>, Vec<&Operation>> = BTreeMap::new();
    for operation in operations.iter().filter(|operation| operation.outcome != Outcome::Failed) {
        registers.entry(&operation.key).or_default().push(operation);
    }
    let seen: BTreeSet<_> = registers.values().flatten().filter_map(|operation| expected(operation)).collect();
    let mut best = None;
    for initial in initial_values.iter().copied().filter(|initial| *initial == NIL || seen.contains(initial)) {
        let finding = registers.values().map(|register| judge(register, initial)).min().unwrap_or(Finding::Holds);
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
            check.text = format!("One order explains all {count} operations that did not fail.");
        }
        Finding::Undecided => check.text = format!("The search for an order of {count} operations ran out of steps."),
        Finding::Fails { order, is_first, .. } => {
            check.holds = Some(false);
            explain(&mut check, operations, order, caller);
            check.text += if is_first { "" } else { " An earlier answer may fail, too: the search ran out of steps." };
        }
    }
    if initial != NIL {
        check.text += &format!(" This assumes that a register holds {initial} at first.");
    }
    check
}

/// The value that an operation must find.
fn expected(operation: &Operation) -> Option<&str> {
    match operation.action.as_ref()? {
        Action::Read(value) if operation.outcome == Outcome::Done => Some(value),
        Action::Cas(from, _) => Some(from),
        Action::Read(_) | Action::Write(_) => None,
    }
}

/// The place of an operation's answer, if it succeeded.
fn answered(operation: &Operation) -> Option<u64> {
    operation.answer.filter(|_| operation.outcome == Outcome::Done).map(|answer| answer.order)
}

fn judge(register: &[&Operation], initial: &str) -> Finding {
    let search = |anchor: Option<&Operation>, through: u64, steps: u64| {
        let history = encode(register, initial, anchor, through);
        linearizable::check(&history, steps.min(MAX_STEPS_PER_OPERATION * history.len()))
    };
    let whole = |through| search(None, through, MAX_STEPS);
    let mut answers: Vec<u64> = register.iter().filter_map(|operation| answered(operation)).collect();
    answers.sort_unstable();
    let Some(&last) = answers.last() else { return Finding::Holds };
    let up_to = |order: u64| &answers[..answers.partition_point(|answer| *answer <= order)];
    // A search that fails costs far more than one that succeeds, so short windows look for a failure first.
    let writes =
        register.iter().copied().filter(|it| matches!(it.action, Some(Action::Write(_))) && answered(it).is_some());
    let anchors: Vec<_> = [None].into_iter().chain(writes.step_by(WINDOW_WRITES).skip(1).map(Some)).collect();
    let mut suspect = None;
    for (place, anchor) in anchors.iter().enumerate() {
        let end = anchors.get(place + 2).and_then(|later| answered((*later)?)).unwrap_or(last);
        let window = |through| search(*anchor, through, MAX_WINDOW_STEPS);
        match window(end) {
            Verdict::Linearizable => continue,
            Verdict::NotLinearizable(_) => suspect = Some((first_failure(up_to(end), window).0, anchor.is_some())),
            Verdict::Undecided => {}
        }
        break;
    }
    // The answers before the suspect must have an order, or else an earlier one is the first to fail.
    let rest = suspect.map_or(&answers[..], |(order, _)| up_to(order).split_last().map_or(&[], |(_, before)| before));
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

/// Bisects answers whose last one fails: a history with an order has one without its last answer, too. Returns the
/// earliest failure that it finds, and whether that is surely the first.
fn first_failure(answers: &[u64], verdict: impl Fn(u64) -> Verdict) -> (u64, bool) {
    let (mut from, mut failing) = (0, answers.len() - 1);
    while from < failing {
        let middle = usize::midpoint(from, failing);
        match verdict(answers[middle]) {
            Verdict::Linearizable => from = middle + 1,
            Verdict::NotLinearizable(_) => failing = middle,
            Verdict::Undecided => break,
        }
    }
    (answers[failing], from == failing)
}

/// The checker's history of one register, up to the answer at `through`. Later answers count as unknown.
///
/// With an `anchor`, a write that succeeded, it is a window: operations before that write are left out, and those that
/// overlap it may find any value. So every order of the whole gives an order of the window.
fn encode(register: &[&Operation], initial: &str, anchor: Option<&Operation>, through: u64) -> History {
    let is_before = |it: &Operation| anchor.zip(answered(it)).is_some_and(|(anchor, end)| end < anchor.call.order);
    let overlaps = |it: &Operation| {
        anchor.is_some_and(|anchor| anchor.call.order != it.call.order && Some(it.call.order) < answered(anchor))
    };
    let register: Vec<_> =
        register.iter().take_while(|it| it.call.order <= through).filter(|it| !is_before(it)).collect();
    let mut points = Vec::new();
    for (id, operation) in (1..).zip(&register) {
        let answer = answered(operation).filter(|order| *order <= through);
        points.push((operation.call.order, false, id, answer.is_some(), operation));
        points.extend(answer.map(|order| (order, true, id, true, operation)));
    }
    points.sort_by_key(|(order, is_answer, ..)| (*order, *is_answer));
    let seen: BTreeSet<_> = register.iter().filter_map(|operation| expected(operation)).collect();
    let mut store = Store::default();
    store.call(0, Some(initial));
    store.answer(0, NIL);
    let mut unknown = Vec::new();
    for (_, is_answer, id, is_done, operation) in points {
        // No value begins with a space.
        let token = format!(" {id}");
        let action = match &operation.action {
            Some(Action::Read(_)) if overlaps(operation) => None,
            Some(Action::Cas(_, to)) if overlaps(operation) && answered(operation).is_some() => {
                Some(Action::Write(to.clone()))
            }
            action => action.clone(),
        };
        match (&action, is_answer, is_done) {
            (Some(Action::Read(found) | Action::Cas(found, _)), true, _) => store.answer(id, found),
            (Some(Action::Write(_)), true, _) => store.answer(id, &token),
            (Some(Action::Read(_)), false, true) => store.call(id, None),
            (Some(Action::Write(value)), false, true) => {
                store.call_without_answer(&token);
                store.call(id, Some(value));
            }
            (Some(Action::Write(value)), false, false) => store.call_without_answer(value),
            (Some(Action::Cas(_, to)), false, true) => store.call(id, Some(to)),
            (Some(Action::Cas(from, to)), false, false) if from != to && seen.contains(to.as_str()) => {
                store.call(id, Some(to));
                unknown.push((id, from.clone()));
            }
            (Some(Action::Read(_) | Action::Cas(..)), false, false) | (None, ..) => {}
        }
    }
    for (id, from) in unknown {
        store.call_without_answer(&from);
        store.answer(id, &from);
    }
    store.0
}

/// The checker's history of one key.
#[derive(Default)]
struct Store(History);

impl Store {
    /// Calls a write of this value, or a read.
    fn call(&mut self, id: u64, write: Option<&str>) {
        let key = String::new();
        let operation = match write {
            None => kv::Operation::Get { key },
            Some(NIL) => kv::Operation::Delete { key },
            Some(value) => kv::Operation::Set { key, value: value.to_owned() },
        };
        self.0.invoke(Time(0), ClientId(1), RequestNumber(id), AnyCommand::Kv(operation));
    }

    fn call_without_answer(&mut self, write: &str) {
        self.call(u64::MAX, Some(write));
    }

    fn answer(&mut self, id: u64, found: &str) {
        self.0.answer(Time(0), ClientId(1), RequestNumber(id), (found != NIL).then_some(found));
    }
}

/// Names the operation whose answer fits no order, the last write before it, and the operations that overlap it.
fn explain(check: &mut Check, operations: &[Operation], order: u64, caller: &str) {
    let Some(culprit) = operations.iter().find(|operation| answered(operation) == Some(order)) else { return };
    let others = || operations.iter().filter(|it| it.key == culprit.key && answered(it) != Some(order));
    let is_write = |operation: &&Operation| !matches!(operation.action, Some(Action::Read(_)));
    let before = others().filter(is_write).filter(|it| answered(it).is_some_and(|end| end < culprit.call.order));
    let last_write = before.max_by_key(|write| answered(write));
    let overlaps = |it: &&Operation| it.call.order < order && answered(it).is_some_and(|end| end > culprit.call.order);
    check.at = culprit.answer.map(|answer| answer.at);
    check.text = format!("No order explains \"{}\" of {caller} {}.", cut(&culprit.text), culprit.process);
    if let Some(write) = last_write {
        let (text, process) = (cut(&write.text), write.process);
        check.text += &format!(" The last write that ended before it began is \"{text}\" of {caller} {process}.");
    }
    let quoted = [culprit].into_iter().chain(last_write).chain(others().filter(overlaps).take(MAX_QUOTED));
    check.lines = quoted.flat_map(Operation::lines).collect();
}
