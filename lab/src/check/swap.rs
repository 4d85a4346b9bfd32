//! The linearizability checker for keys with revisions and conditional updates.
//!
//! The model is a register whose revision increases with each write. An update takes effect if and only if its
//! condition holds. The search is that of Wing and Gong, with Lowe's cache of visited states. Revisions keep the
//! branching factor low.
//!
//! A write without a response has an unknown revision, which a later response may reveal. The search tries such a
//! pending write only if the completed operations cannot be ordered without it.
//!
//! Log time is not modelled, so a value with a TTL may expire at any moment. The previous value returned by an update
//! is not checked either, because its revision is more precise.

use core::hash::{Hash, Hasher as _};
use std::collections::BTreeMap;

use quorumscope_core::digest::DigestChain;
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::{Action, CommandResult, Condition, Operation, Revisions, WriteResult};
use quorumscope_core::types::TimeDelta;

use super::history::{Invocation, Outcome};
use super::linearizable::Verdict;

/// A placeholder for an unknown revision that no condition lists.
const UNLISTED: u64 = u64::MAX;

static ALWAYS: Condition = Condition { one_of: None, none_of: None };

/// The state of the key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Register<'a> {
    value: Option<&'a [u8]>,
    /// `None` until a response reveals the revision.
    revision: Option<u64>,
    may_expire: bool,
    /// The highest revision that is known so far.
    highest: u64,
}

/// A key-value operation, normalized for the register model.
#[derive(Clone, Copy)]
struct Call<'a> {
    invoked: &'a Invocation,
    change: Mutation<'a>,
    condition: &'a Condition,
    /// The position of the response among all invocations and responses; `u64::MAX` if the call is pending.
    responded: u64,
    /// The revision of a pending write whose value no other call writes, if a client has read that value.
    read_at: Option<u64>,
}

#[derive(Clone, Copy, PartialEq)]
enum Mutation<'a> {
    Nothing,
    /// The value to write, and whether it may expire.
    Put(&'a [u8], bool),
    Remove,
    Renew,
}

/// A frame of the depth-first search. The partial linearization ends with `call`.
struct Frame<'a> {
    call: Option<usize>,
    register: Register<'a>,
    /// The register before `call`, if `call` is pending.
    before_open: Option<Register<'a>>,
    /// The index of the first completed call that is not yet linearized.
    first: usize,
    /// The next call must have been invoked before this position.
    deadline: u64,
    /// A hash of the set of linearized calls.
    taken: u64,
    /// The stack of moves still to try.
    moves: Vec<(usize, Register<'a>)>,
    has_tried_open: bool,
}

struct Search<'a> {
    /// The completed calls, followed by the pending writes. Both groups are in invocation order.
    calls: Vec<Call<'a>>,
    responded: usize,
    is_taken: Vec<bool>,
    /// The value of each revision that a client has read.
    values: BTreeMap<u64, &'a [u8]>,
}

/// Whether an operation needs this checker.
pub(super) fn has_revision(invoked: &Invocation) -> bool {
    matches!(invoked.operation, AnyCommand::Kv(Operation::Update(_) | Operation::Read { .. }))
}

/// Searches for a linearization of one key's operations. Each step is deducted from the budget `left`.
pub(super) fn check(key: &str, operations: &[&Invocation], left: &mut u64) -> Verdict {
    let mut search = Search::new(operations);
    let mut visited = BTreeMap::new();
    let mut stack = vec![search.frame(None, Register::default(), None, 0, 0)];
    let mut furthest = 0;
    while let Some(frame) = stack.last_mut() {
        if frame.first == search.responded {
            return Verdict::Linearizable;
        }
        furthest = furthest.max(frame.deadline);
        if frame.moves.is_empty() && !core::mem::replace(&mut frame.has_tried_open, true) {
            frame.moves = search.open_moves(frame);
        }
        let Some((call, register)) = frame.moves.pop() else {
            frame.call.into_iter().for_each(|call| search.is_taken[call] = false);
            stack.pop();
            continue;
        };
        let Some(less) = left.checked_sub(1) else { return Verdict::Undecided };
        *left = less;
        let (taken, before_open) = (frame.taken ^ digest(&call), (call >= search.responded).then_some(frame.register));
        if visited.insert(digest(&(taken, register, before_open)), 0_u64).is_none() {
            search.is_taken[call] = true;
            let next = search.frame(Some(call), register, before_open, frame.first, taken);
            stack.push(next);
        }
    }
    let culprit = search.calls.iter().find(|call| call.responded == furthest);
    let said = culprit.map(|call| describe(call.invoked)).unwrap_or_default();
    Verdict::NotLinearizable(format!("{said}, which no linearization of the operations on {key} allows"))
}

impl<'a> Search<'a> {
    fn new(operations: &[&'a Invocation]) -> Self {
        let all = || operations.iter().filter_map(|invoked| Call::of(invoked));
        let mut calls: Vec<_> = all().filter(|call| call.responded < u64::MAX).collect();
        let (answered, mut values) = (calls.len(), BTreeMap::new());
        calls.extend(all().filter(|call| call.responded == u64::MAX && call.change != Mutation::Nothing));
        for invoked in operations {
            if let Some(CommandResult::Item(Some(item))) = &invoked.response {
                values.insert(item.revision, &item.value[..]);
            }
        }
        for open in answered..calls.len() {
            let Mutation::Put(value, _) = calls[open].change else { continue };
            let writes = |call: &&Call<'_>| matches!(call.change, Mutation::Put(other, _) if other == value);
            let read_at = values.iter().find(|(_, read)| **read == value);
            if read_at.is_some() && calls.iter().filter(writes).count() == 1 {
                calls[open].read_at = read_at.map(|(revision, _)| *revision);
            }
        }
        Self { is_taken: vec![false; calls.len()], calls, responded: answered, values }
    }

    /// Builds a search frame with the moves of the completed calls.
    fn frame(
        &self,
        call: Option<usize>,
        register: Register<'a>,
        before_open: Option<Register<'a>>,
        first: usize,
        taken: u64,
    ) -> Frame<'a> {
        let mut waiting = (first..self.responded).filter(|call| !self.is_taken[*call]).peekable();
        let (first, mut deadline, mut moves) =
            (waiting.peek().copied().unwrap_or(self.responded), u64::MAX, Vec::new());
        let mut is_too_late = false;
        while let Some(next) = waiting.next_if(|next| self.calls[*next].invoked.order < deadline) {
            deadline = deadline.min(self.calls[next].responded);
            is_too_late |= self.calls[next].revision().is_some_and(|revision| revision < register.highest);
            self.add_moves(next, register, before_open, &mut moves);
        }
        // Revisions never decrease, so a call with an outdated revision can never be linearized later.
        if is_too_late {
            moves.clear();
        }
        // A read-only call that is valid now can always go first.
        let is_forced = |(call, after): &&(usize, Register<'_>)| *after == register && self.calls[*call].is_read_only();
        let forced = moves.iter().find(is_forced).copied();
        quorumscope_core::internal::small_sort::sort(&mut moves, |a, b| a.1.highest > b.1.highest);
        let (moves, has_tried_open) = (forced.map_or(moves, |forced| vec![forced]), forced.is_some() || is_too_late);
        Frame { call, register, before_open, first, deadline, taken, moves, has_tried_open }
    }

    /// Returns the moves of the pending calls. Only one of several identical operations is tried.
    fn open_moves(&self, frame: &Frame<'a>) -> Vec<(usize, Register<'a>)> {
        let mut moves: Vec<(usize, Register<'a>)> = Vec::new();
        for (index, call) in self.calls.iter().enumerate().skip(self.responded) {
            let is_same = |(other, _): &(usize, _)| self.calls[*other].invoked.operation == call.invoked.operation;
            if !self.is_taken[index] && call.invoked.order < frame.deadline && !moves.iter().any(is_same) {
                self.add_moves(index, frame.register, frame.before_open, &mut moves);
            }
        }
        moves
    }

    fn add_moves(
        &self,
        index: usize,
        register: Register<'a>,
        before_open: Option<Register<'a>>,
        moves: &mut Vec<(usize, Register<'a>)>,
    ) {
        let call = &self.calls[index];
        let overwrites = !call.is_read_only() && call.change != Mutation::Renew;
        // If this call is valid without the preceding pending write, that write was unnecessary.
        if !(overwrites && before_open.is_some_and(|before| !self.outcomes(call, before).is_empty())) {
            moves.extend(self.outcomes(call, register).into_iter().map(|after| (index, after)));
        }
    }

    /// Returns the possible register states after `call`. The value may have expired beforehand, and an unknown
    /// revision may be any revision that the call mentions.
    fn outcomes(&self, call: &Call<'a>, register: Register<'a>) -> Vec<Register<'a>> {
        let mut found = vec![register];
        if register.may_expire {
            found.push(register.emptied());
        }
        if let (Some(value), None) = (register.value, register.revision) {
            for revision in call.named_revisions() {
                if revision > register.highest && self.values.get(&revision).is_none_or(|read| *read == value) {
                    found.push(Register {
                        revision: Some(revision),
                        highest: register.highest.max(revision),
                        ..register
                    });
                }
            }
        }
        found.into_iter().filter_map(|register| call.apply(register)).collect()
    }
}

impl Register<'_> {
    fn emptied(self) -> Self {
        Self { highest: self.highest, ..Self::default() }
    }
}

impl<'a> Call<'a> {
    fn of(invoked: &'a Invocation) -> Option<Self> {
        let AnyCommand::Kv(operation) = &invoked.operation else { return None };
        let put = |value, ttl: Option<TimeDelta>| {
            if ttl == Some(TimeDelta(0)) { Mutation::Remove } else { Mutation::Put(value, ttl.is_some()) }
        };
        let change = match operation {
            Operation::Get { .. } | Operation::Read { .. } => Mutation::Nothing,
            Operation::Set { value, .. } => put(value.as_bytes(), None),
            Operation::SetFor { value, ttl, .. } => put(value.as_bytes(), Some(*ttl)),
            Operation::Delete { .. } => Mutation::Remove,
            Operation::Update(update) => match &update.action {
                Action::Set { value, ttl } => put(value, *ttl),
                Action::Delete | Action::Renew { ttl: TimeDelta(0) } => Mutation::Remove,
                Action::Renew { .. } => Mutation::Renew,
            },
        };
        let condition = if let Operation::Update(update) = operation { &update.condition } else { &ALWAYS };
        let answered = if let Outcome::Completed { order, .. } = invoked.outcome { order } else { u64::MAX };
        Some(Self { invoked, change, condition, responded: answered, read_at: None })
    }

    fn written(&self) -> Option<WriteResult> {
        if let Some(CommandResult::Written { written, .. }) = self.invoked.response { Some(written) } else { None }
    }

    /// Returns the revision in the response.
    fn revision(&self) -> Option<u64> {
        match (&self.invoked.response, self.written()) {
            (Some(CommandResult::Item(Some(item))), _) => Some(item.revision),
            (_, Some(WriteResult::Done { revision, .. } | WriteResult::Unmet { current: Some(revision) })) => {
                Some(revision)
            }
            _ => None,
        }
    }

    fn is_read_only(&self) -> bool {
        self.change == Mutation::Nothing
            || self.written().is_some_and(|written| !matches!(written, WriteResult::Done { .. }))
    }

    /// Returns the revisions that the call's condition or response may attribute to the preceding value.
    fn named_revisions(&self) -> Vec<u64> {
        match (&self.invoked.response, self.written()) {
            (Some(CommandResult::Item(Some(item))), _) => vec![item.revision],
            (_, Some(WriteResult::Unmet { current: Some(revision) })) => vec![revision],
            (_, Some(WriteResult::Done { revision, .. })) if self.change == Mutation::Renew => vec![revision],
            _ => match &self.condition.one_of {
                Some(Revisions::These(these)) => these.clone(),
                Some(Revisions::Any) | None => Vec::new(),
            },
        }
    }

    /// Returns the register after the call, or `None` if `register` contradicts the response. A pending call must take
    /// effect.
    fn apply(&self, register: Register<'a>) -> Option<Register<'a>> {
        let current = register.value.map(|_| register.revision.unwrap_or(UNLISTED));
        let holds = self.condition.holds(current);
        let runs = holds && (current.is_some() || self.change != Mutation::Renew);
        let (fits, revision) = match (&self.invoked.outcome, &self.invoked.response) {
            (_, Some(CommandResult::Item(item))) => {
                let read = item.as_ref().map(|item| (&item.value[..], item.revision));
                (read == register.value.zip(current), None)
            }
            (_, Some(CommandResult::Written { written, .. })) => match *written {
                WriteResult::Unmet { current: said } => (!holds && said == current, None),
                WriteResult::NoKey => (holds && current.is_none(), None),
                WriteResult::Full => (holds, None),
                WriteResult::Done { revision, .. } if self.change == Mutation::Renew => {
                    (runs && current == Some(revision), None)
                }
                WriteResult::Done { revision, existed } => {
                    (runs && existed == current.is_some() && revision > register.highest, Some(revision))
                }
            },
            (Outcome::Completed { before, .. }, _) => (before.as_deref().map(str::as_bytes) == register.value, None),
            (Outcome::Open | Outcome::Rejected, _) => {
                (runs && self.read_at.is_none_or(|revision| revision > register.highest), self.read_at)
            }
        };
        let highest = register.highest.max(revision.unwrap_or(0));
        fits.then(|| match self.change {
            Mutation::Put(value, may_expire) if !self.is_read_only() => {
                Register { value: Some(value), revision, may_expire, highest }
            }
            Mutation::Remove if !self.is_read_only() => Register { highest, ..Register::default() },
            Mutation::Renew if !self.is_read_only() => Register { may_expire: true, ..register },
            Mutation::Nothing | Mutation::Put(..) | Mutation::Remove | Mutation::Renew => register,
        })
    }
}

fn digest(value: &impl Hash) -> u64 {
    let mut chain = DigestChain::new();
    value.hash(&mut chain);
    chain.finish()
}

fn describe(Invocation { client, number, operation, outcome, response, .. }: &Invocation) -> String {
    let said = match (response, outcome) {
        (Some(CommandResult::Written { written, .. }), _) => written.to_string(),
        (Some(CommandResult::Item(Some(item))), _) => item.to_string(),
        (_, Outcome::Completed { before: Some(value), .. }) => value.clone(),
        _ => "nothing".into(),
    };
    format!("{client}{number} {operation} returned \"{said}\"")
}

#[cfg(test)]
#[path = "swap_tests.rs"]
mod tests;
