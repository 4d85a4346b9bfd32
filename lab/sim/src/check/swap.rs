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
use quorumscope_core::internal::small_sort;
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::{Action, CommandResult, Condition, Operation, Revisions, WriteResult};
use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::TimeDelta;

use super::history::{Invocation, Outcome};
use super::linearizable::Verdict;

/// A placeholder for an unknown revision that no condition lists.
const UNLISTED_REVISION: u64 = u64::MAX;

/// The response position of a pending call.
const NO_RESPONSE: u64 = u64::MAX;

static NO_CONDITION: Condition = Condition { one_of: None, none_of: None };

/// The state of the key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Register<'a> {
    value: Option<&'a [u8]>,
    /// `None` until a response reveals the revision.
    revision: Option<u64>,
    may_expire: bool,
    /// The highest revision that is known so far.
    highest_revision: u64,
}

/// A key-value operation, normalized for the register model.
#[derive(Clone, Copy)]
struct Call<'a> {
    invocation: &'a Invocation,
    mutation: Mutation<'a>,
    condition: &'a Condition,
    /// The position of the response among all invocations and responses; `NO_RESPONSE` if the call is pending.
    responded_at: u64,
    /// The revision of a pending write whose value no other call writes, if a client has read that value.
    observed_revision: Option<u64>,
}

#[derive(Clone, Copy, PartialEq)]
enum Mutation<'a> {
    Read,
    Put { value: &'a [u8], may_expire: bool },
    Remove,
    Renew,
}

/// A call that may be linearized next.
#[derive(Clone, Copy)]
struct Move<'a> {
    call: usize,
    /// The register after the call.
    register: Register<'a>,
}

/// A frame of the depth-first search. The partial linearization ends with `call`.
struct Frame<'a> {
    call: Option<usize>,
    register: Register<'a>,
    /// The register before `call`, if `call` is pending.
    before_pending: Option<Register<'a>>,
    /// The index of the first completed call that is not yet linearized.
    first_remaining: usize,
    /// The next call must have been invoked before this position.
    deadline: u64,
    /// A hash of the set of linearized calls.
    linearized_hash: u64,
    /// The stack of moves still to try.
    moves: Vec<Move<'a>>,
    has_tried_pending: bool,
}

struct Search<'a> {
    /// The completed calls, followed by the pending writes. Both groups are in invocation order.
    calls: Vec<Call<'a>>,
    /// The number of completed calls.
    completed_count: usize,
    is_linearized: Vec<bool>,
    /// The value of each revision that a client has read.
    values: BTreeMap<u64, &'a [u8]>,
}

/// Whether an operation needs this checker.
pub(super) fn has_revision(invocation: &Invocation) -> bool {
    matches!(invocation.operation, AnyCommand::Kv(Operation::Update(_) | Operation::Read { .. }))
}

/// Searches for a linearization of one key's operations. Each step is deducted from the budget `steps_left`.
pub(super) fn check(key: &str, operations: &[&Invocation], steps_left: &mut u64, names: &Names) -> Verdict {
    let mut search = Search::new(operations);
    let mut visited = BTreeMap::new();
    let mut stack = vec![search.new_frame(None, Register::default(), None, 0, 0)];
    let mut furthest_deadline = 0;
    while let Some(frame) = stack.last_mut() {
        if frame.first_remaining == search.completed_count {
            return Verdict::Linearizable;
        }
        furthest_deadline = furthest_deadline.max(frame.deadline);
        if frame.moves.is_empty() && !frame.has_tried_pending {
            frame.has_tried_pending = true;
            frame.moves = search.pending_moves(frame);
        }
        let Some(Move { call, register }) = frame.moves.pop() else {
            if let Some(call) = frame.call {
                search.is_linearized[call] = false;
            }
            stack.pop();
            continue;
        };

        if *steps_left == 0 {
            return Verdict::Undecided;
        }
        *steps_left -= 1;
        let linearized_hash = frame.linearized_hash ^ hash_of(&call);
        let before_pending = if call >= search.completed_count { Some(frame.register) } else { None };
        if visited.insert(hash_of(&(linearized_hash, register, before_pending)), 0_u64).is_none() {
            search.is_linearized[call] = true;
            let next = search.new_frame(Some(call), register, before_pending, frame.first_remaining, linearized_hash);
            stack.push(next);
        }
    }

    let culprit = search.calls.iter().find(|call| call.responded_at == furthest_deadline);
    let description = culprit.map(|call| describe_response(call.invocation, names)).unwrap_or_default();
    Verdict::NotLinearizable(format!("{description}, which no linearization of the operations on {key} allows"))
}

impl<'a> Search<'a> {
    fn new(operations: &[&'a Invocation]) -> Self {
        let all_calls = || operations.iter().filter_map(|invocation| Call::from_invocation(invocation));
        let mut calls: Vec<_> = all_calls().filter(|call| call.responded_at < NO_RESPONSE).collect();
        let completed_count = calls.len();
        calls.extend(all_calls().filter(|call| call.responded_at == NO_RESPONSE && call.mutation != Mutation::Read));

        let mut values = BTreeMap::new();
        for invocation in operations {
            if let Some(CommandResult::Item(Some(item))) = &invocation.response {
                values.insert(item.revision, &item.value[..]);
            }
        }

        for pending in completed_count..calls.len() {
            let Mutation::Put { value, .. } = calls[pending].mutation else { continue };
            let writes_value =
                |call: &&Call<'_>| matches!(call.mutation, Mutation::Put { value: other, .. } if other == value);
            if let Some((revision, _)) = values.iter().find(|(_, read)| **read == value)
                && calls.iter().filter(writes_value).count() == 1
            {
                calls[pending].observed_revision = Some(*revision);
            }
        }
        Self { is_linearized: vec![false; calls.len()], calls, completed_count, values }
    }

    /// Builds a search frame with the moves of the completed calls.
    fn new_frame(
        &self,
        call: Option<usize>,
        register: Register<'a>,
        before_pending: Option<Register<'a>>,
        first_remaining: usize,
        linearized_hash: u64,
    ) -> Frame<'a> {
        let mut remaining =
            (first_remaining..self.completed_count).filter(|call| !self.is_linearized[*call]).peekable();
        let first_remaining = remaining.peek().copied().unwrap_or(self.completed_count);
        let mut deadline = u64::MAX;
        let mut moves: Vec<Move<'a>> = Vec::new();
        let mut has_outdated_call = false;
        while let Some(next) = remaining.next_if(|next| self.calls[*next].invocation.order < deadline) {
            deadline = deadline.min(self.calls[next].responded_at);
            has_outdated_call |=
                self.calls[next].revision().is_some_and(|revision| revision < register.highest_revision);
            self.add_moves(next, register, before_pending, &mut moves);
        }
        // Revisions never decrease, so a call with an outdated revision can never be linearized later.
        if has_outdated_call {
            moves.clear();
        }

        // A read-only call that is valid now can always go first.
        let forced_move =
            moves.iter().copied().find(|next| next.register == register && self.calls[next.call].is_read_only());
        match forced_move {
            Some(forced_move) => moves = vec![forced_move],
            None => small_sort::sort(&mut moves, |a, b| a.register.highest_revision > b.register.highest_revision),
        }
        let has_tried_pending = forced_move.is_some() || has_outdated_call;
        Frame { call, register, before_pending, first_remaining, deadline, linearized_hash, moves, has_tried_pending }
    }

    /// Returns the moves of the pending calls. Only one of several identical operations is tried.
    fn pending_moves(&self, frame: &Frame<'a>) -> Vec<Move<'a>> {
        let mut moves: Vec<Move<'a>> = Vec::new();
        for (index, call) in self.calls.iter().enumerate().skip(self.completed_count) {
            let is_same = |other: &Move<'_>| self.calls[other.call].invocation.operation == call.invocation.operation;
            if !self.is_linearized[index] && call.invocation.order < frame.deadline && !moves.iter().any(is_same) {
                self.add_moves(index, frame.register, frame.before_pending, &mut moves);
            }
        }
        moves
    }

    fn add_moves(
        &self,
        index: usize,
        register: Register<'a>,
        before_pending: Option<Register<'a>>,
        moves: &mut Vec<Move<'a>>,
    ) {
        let call = &self.calls[index];
        let overwrites = !call.is_read_only() && call.mutation != Mutation::Renew;
        // If this call is valid without the preceding pending write, that write was unnecessary.
        if overwrites && before_pending.is_some_and(|earlier| !self.possible_registers(call, earlier).is_empty()) {
            return;
        }
        for next_register in self.possible_registers(call, register) {
            moves.push(Move { call: index, register: next_register });
        }
    }

    /// Returns the possible register states after `call`. The value may have expired beforehand, and an unknown
    /// revision may be any revision that the call mentions.
    fn possible_registers(&self, call: &Call<'a>, register: Register<'a>) -> Vec<Register<'a>> {
        let mut candidates = vec![register];
        if register.may_expire {
            candidates.push(register.without_value());
        }
        if let (Some(value), None) = (register.value, register.revision) {
            for revision in call.named_revisions() {
                if revision > register.highest_revision && self.values.get(&revision).is_none_or(|read| *read == value)
                {
                    candidates.push(Register {
                        revision: Some(revision),
                        highest_revision: register.highest_revision.max(revision),
                        ..register
                    });
                }
            }
        }
        candidates.into_iter().filter_map(|register| call.apply(register)).collect()
    }
}

impl Register<'_> {
    fn without_value(self) -> Self {
        Self { highest_revision: self.highest_revision, ..Self::default() }
    }
}

impl<'a> Call<'a> {
    fn from_invocation(invocation: &'a Invocation) -> Option<Self> {
        let AnyCommand::Kv(operation) = &invocation.operation else { return None };
        let put = |value, ttl: Option<TimeDelta>| {
            if ttl == Some(TimeDelta(0)) {
                Mutation::Remove
            } else {
                Mutation::Put { value, may_expire: ttl.is_some() }
            }
        };
        let mutation = match operation {
            Operation::Get { .. } | Operation::Read { .. } => Mutation::Read,
            Operation::Set { value, .. } => put(value.as_bytes(), None),
            Operation::SetFor { value, ttl, .. } => put(value.as_bytes(), Some(*ttl)),
            Operation::Delete { .. } => Mutation::Remove,
            Operation::Update(update) => match &update.action {
                Action::Set { value, ttl } => put(value, *ttl),
                Action::Delete | Action::Renew { ttl: TimeDelta(0) } => Mutation::Remove,
                Action::Renew { .. } => Mutation::Renew,
            },
        };
        let condition = if let Operation::Update(update) = operation { &update.condition } else { &NO_CONDITION };
        let responded_at = if let Outcome::Completed { order, .. } = invocation.outcome { order } else { NO_RESPONSE };
        Some(Self { invocation, mutation, condition, responded_at, observed_revision: None })
    }

    fn write_result(&self) -> Option<WriteResult> {
        if let Some(CommandResult::Written { written, .. }) = self.invocation.response { Some(written) } else { None }
    }

    /// Returns the revision in the response.
    fn revision(&self) -> Option<u64> {
        match (&self.invocation.response, self.write_result()) {
            (Some(CommandResult::Item(Some(item))), _) => Some(item.revision),
            (_, Some(WriteResult::Done { revision, .. } | WriteResult::Unmet { current: Some(revision) })) => {
                Some(revision)
            }
            _ => None,
        }
    }

    fn is_read_only(&self) -> bool {
        self.mutation == Mutation::Read
            || self.write_result().is_some_and(|written| !matches!(written, WriteResult::Done { .. }))
    }

    /// Returns the revisions that the call's condition or response may attribute to the preceding value.
    fn named_revisions(&self) -> Vec<u64> {
        match (&self.invocation.response, self.write_result()) {
            (Some(CommandResult::Item(Some(item))), _) => vec![item.revision],
            (_, Some(WriteResult::Unmet { current: Some(revision) })) => vec![revision],
            (_, Some(WriteResult::Done { revision, .. })) if self.mutation == Mutation::Renew => vec![revision],
            _ => match &self.condition.one_of {
                Some(Revisions::These(revisions)) => revisions.clone(),
                Some(Revisions::Any) | None => Vec::new(),
            },
        }
    }

    /// Returns the register after the call, or `None` if `register` contradicts the response. A pending call must take
    /// effect.
    fn apply(&self, register: Register<'a>) -> Option<Register<'a>> {
        let current = register.value.map(|_| register.revision.unwrap_or(UNLISTED_REVISION));
        let condition_holds = self.condition.holds(current);
        let takes_effect = condition_holds && (current.is_some() || self.mutation != Mutation::Renew);
        let (matches_response, revision) = match (&self.invocation.outcome, &self.invocation.response) {
            (_, Some(CommandResult::Item(item))) => {
                let read = item.as_ref().map(|item| (&item.value[..], item.revision));
                (read == register.value.zip(current), None)
            }
            (_, Some(CommandResult::Written { written, .. })) => match *written {
                WriteResult::Unmet { current: reported } => (!condition_holds && reported == current, None),
                WriteResult::NoKey => (condition_holds && current.is_none(), None),
                WriteResult::Full => (condition_holds, None),
                WriteResult::Done { revision, .. } if self.mutation == Mutation::Renew => {
                    (takes_effect && current == Some(revision), None)
                }
                WriteResult::Done { revision, existed } => (
                    takes_effect && existed == current.is_some() && revision > register.highest_revision,
                    Some(revision),
                ),
            },
            (Outcome::Completed { returned, .. }, _) => {
                (returned.as_deref().map(str::as_bytes) == register.value, None)
            }
            (Outcome::Pending | Outcome::Rejected, _) => (
                takes_effect && self.observed_revision.is_none_or(|revision| revision > register.highest_revision),
                self.observed_revision,
            ),
        };
        if !matches_response {
            return None;
        }
        if self.is_read_only() {
            return Some(register);
        }

        let highest_revision = register.highest_revision.max(revision.unwrap_or(0));
        Some(match self.mutation {
            Mutation::Put { value, may_expire } => {
                Register { value: Some(value), revision, may_expire, highest_revision }
            }
            Mutation::Remove => Register { highest_revision, ..Register::default() },
            Mutation::Renew => Register { may_expire: true, ..register },
            Mutation::Read => register,
        })
    }
}

fn hash_of(value: &impl Hash) -> u64 {
    let mut chain = DigestChain::new();
    value.hash(&mut chain);
    chain.finish()
}

fn describe_response(
    Invocation { client, number, operation, outcome, response, .. }: &Invocation,
    names: &Names,
) -> String {
    let result = match (response, outcome) {
        (Some(CommandResult::Written { written, .. }), _) => written.to_string(),
        (Some(CommandResult::Item(Some(item))), _) => item.to_string(),
        (_, Outcome::Completed { returned: Some(value), .. }) => value.clone(),
        _ => "nothing".into(),
    };
    format!("{client}{number} {operation} returned \"{result}\"", client = names.given_or_id(Endpoint::Client(*client)))
}

#[cfg(test)]
#[path = "swap_tests.rs"]
mod tests;
