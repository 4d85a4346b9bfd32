//! The linearizability checker.
//!
//! Each operation must take effect at one instant between its invocation and its response (Herlihy and Wing). A history
//! is linearizable if and only if each per-key subhistory is, so each key is checked separately. Sets and deletes
//! return the previous value, so most operations have only one possible position. `block` joins those, and `order`
//! searches for an order of the blocks. If no value is written twice, hundreds of overlapping operations take a few
//! steps each.
//!
//! Log time is part of the model. A write takes effect at the log time of its entry, and a read at that of the last
//! applied entry. Log time never decreases along the order. A value with a time to live exists until exactly that time
//! has passed, so a value that expires too early or too late has no valid order. If a log time is unknown (the commits
//! were not observed), such a value may expire at any time after its write was invoked.
//!
//! `swap` checks the keys that have an operation with a revision or a condition.
//!
//! Commands of the other state machines are not checked here. Their replicas' states are compared instead.
//!
//! An operation whose outcome the client never learned stays pending forever: it may take effect at any time after its
//! invocation, or never. Only a rejection before anything was appended proves that it did not take effect.
//!
//! If the same values are written repeatedly, the search may need exponentially many steps (Gibbons and Korach). When
//! the budget runs out, the result is *undecided*, and callers report it as neither a pass nor a failure.

use std::collections::BTreeMap;

use quorumscope_core::internal::small_sort;
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::types::{TimeDelta, WallTime};

use super::block::{self, Block, NEVER, NOTHING, Value, ValueId};
pub use super::history::History;
use super::history::{Invocation, Outcome};
use super::{order, swap};

/// The maximum number of alternative values to try when explaining an invalid response.
const MAX_TRIED: usize = 16;

/// The result of a linearizability check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The history is linearizable.
    Linearizable,
    /// The history is not linearizable. The text names an operation whose response no linearization explains.
    NotLinearizable(String),
    /// The search exhausted its step budget.
    Undecided,
}

/// Searches for a linearization in at most `budget` steps over all keys. If none exists, spends up to `budget` more
/// steps on an explanation.
#[must_use]
pub fn check(history: &History, budget: u64) -> Verdict {
    let mut keys: BTreeMap<&str, Vec<&Invocation>> = BTreeMap::new();
    for invoked in history.operations.iter().filter(|invoked| invoked.outcome != Outcome::Rejected) {
        if let AnyCommand::Kv(operation) = &invoked.operation {
            keys.entry(operation.key()).or_default().push(invoked);
        }
    }
    let mut left = budget;
    let mut undecided = false;
    for (name, operations) in keys {
        if operations.iter().any(|invoked| swap::has_revision(invoked)) {
            match swap::check(name, &operations, &mut left) {
                Verdict::Linearizable => {}
                Verdict::Undecided => undecided = true,
                wrong @ Verdict::NotLinearizable(_) => return wrong,
            }
            continue;
        }
        let key = KeyHistory::new(name, operations);
        match key.has_order(Prefix::ALL, &mut left) {
            Some(true) => {}
            Some(false) => return Verdict::NotLinearizable(key.explain(budget)),
            None => undecided = true,
        }
    }
    if undecided { Verdict::Undecided } else { Verdict::Linearizable }
}

/// The value that an operation writes; `None` if it only reads.
fn written(invoked: &Invocation) -> Option<Option<&str>> {
    match &invoked.operation {
        AnyCommand::Kv(Operation::Set { value, .. } | Operation::SetFor { value, .. }) => Some(Some(value)),
        AnyCommand::Kv(Operation::Delete { .. }) => Some(None),
        AnyCommand::Kv(Operation::Get { .. } | Operation::Read { .. } | Operation::Update(_))
        | AnyCommand::Workflow(_)
        | AnyCommand::Cluster(_)
        | AnyCommand::Lookup(_)
        | AnyCommand::User(_) => None,
    }
}

/// The value and time to live of a write that expires.
fn expiring_write(invoked: &Invocation) -> Option<(&str, TimeDelta)> {
    match &invoked.operation {
        AnyCommand::Kv(Operation::SetFor { value, ttl, .. }) => Some((value, *ttl)),
        AnyCommand::Kv(
            Operation::Set { .. }
            | Operation::Delete { .. }
            | Operation::Get { .. }
            | Operation::Read { .. }
            | Operation::Update(_),
        )
        | AnyCommand::Workflow(_)
        | AnyCommand::Cluster(_)
        | AnyCommand::Lookup(_)
        | AnyCommand::User(_) => None,
    }
}

/// Whether some values expire and every completed operation has a log time.
fn knows_log_time(operations: &[&Invocation]) -> bool {
    let answered = |invoked: &&&Invocation| matches!(invoked.outcome, Outcome::Completed { .. });
    operations.iter().any(|invoked| expiring_write(invoked).is_some())
        && operations.iter().filter(answered).all(|invoked| invoked.log_time.is_some())
}

/// The prefix of the history that a search considers.
#[derive(Clone, Copy)]
struct Prefix {
    /// The last response to include, as a position in the sequence of all invocations and responses.
    through: u64,
    /// A substitute for the value of that last response.
    substitute: Option<ValueId>,
}

impl Prefix {
    const ALL: Self = Self { through: u64::MAX, substitute: None };
}

/// The operations on one key, in invocation order.
struct KeyHistory<'a> {
    name: &'a str,
    operations: Vec<&'a Invocation>,
    /// The distinct values, sorted. A value's id is its index plus 1.
    texts: Vec<&'a str>,
    /// Whether some values expire.
    expires: bool,
    /// Whether the expiry times are known.
    has_log_time: bool,
}

impl<'a> KeyHistory<'a> {
    fn new(name: &'a str, operations: Vec<&'a Invocation>) -> Self {
        let mut texts: Vec<&'a str> = operations.iter().flat_map(|invoked| texts_of(invoked)).collect();
        texts.sort_unstable();
        texts.dedup();
        let expires = operations.iter().any(|invoked| expiring_write(invoked).is_some());
        let has_log_time = knows_log_time(&operations);
        Self { name, operations, texts, expires, has_log_time }
    }

    /// Returns whether the prefix `seen` is linearizable, or `None` if the budget runs out.
    fn has_order(&self, seen: Prefix, left: &mut u64) -> Option<bool> {
        let Some(blocks) = block::join(&self.steps(seen), self.texts.len()) else { return Some(false) };
        order::exists(&blocks, self.texts.len(), left)
    }

    fn number(&self, text: Option<&str>) -> ValueId {
        let index = text.and_then(|text| self.texts.binary_search(&text).ok());
        index.and_then(|index| ValueId::try_from(index + 1).ok()).unwrap_or(NOTHING)
    }

    fn text(&self, number: ValueId) -> String {
        match block::to_index(number).checked_sub(1).and_then(|index| self.texts.get(index)) {
            Some(text) => format!("\"{text}\""),
            None => "nothing".into(),
        }
    }

    /// One block for each operation, as input for the search.
    fn steps(&self, seen: Prefix) -> Vec<Block> {
        let mut steps = Vec::new();
        for invoked in self.operations.iter().take_while(|invoked| invoked.order <= seen.through) {
            let log_time = invoked.log_time.filter(|_| self.has_log_time);
            if self.has_log_time && log_time.is_none() {
                continue; // Never committed, so no client can have observed it.
            }
            let log_time = log_time.unwrap_or(WallTime(0));
            let mut leaves = written(invoked).map(|value| Value::permanent(self.number(value)));
            let (mut found, mut answered) = (None, u64::MAX);
            if let Outcome::Completed { order, before, .. } = &invoked.outcome
                && *order <= seen.through
            {
                let instead = seen.substitute.filter(|_| *order == seen.through);
                found = Some(instead.unwrap_or_else(|| self.number(before.as_deref())));
                answered = *order;
            }
            let mortal = expiring_write(invoked).map(|(value, ttl)| (self.number(Some(value)), ttl));
            if let Some((text, ttl)) = mortal.filter(|_| self.has_log_time) {
                leaves = Some(Value { text, until: log_time + ttl });
            } else if !self.expires && found.is_some() && found == leaves.map(|value| value.text) {
                leaves = None; // The write did not change the value.
            }
            let (must, asked) = (found.is_some(), invoked.order);
            let step = Block {
                found,
                leaves,
                required: must,
                invoked: asked,
                responded: answered,
                log_time: (log_time, log_time),
            };
            steps.push(step);
            // Without log time, a value may expire at any time or never. Model this as a pending delete of that value.
            if let Some((text, _)) = mortal.filter(|_| !self.has_log_time) {
                let leaves = Some(Value::permanent(NOTHING));
                steps.push(Block { found: Some(text), leaves, required: false, responded: u64::MAX, ..step });
            }
        }
        drop_unseen(&mut steps, self.texts.len());
        steps.push(Block::START);
        steps
    }

    fn explain(&self, mut left: u64) -> String {
        let contradiction = self.first_contradiction(&mut left);
        contradiction.unwrap_or_else(|| format!("the operations on {} have no valid linearization", self.name))
    }

    /// Describes the first response that no linearization explains, and the values that would have been valid.
    fn first_contradiction(&self, left: &mut u64) -> Option<String> {
        let response = |invoked: &Invocation| match invoked.outcome {
            Outcome::Completed { order, .. } => Some(order),
            Outcome::Open | Outcome::Rejected => None,
        };
        // Binary search works because every prefix of a linearizable history is linearizable.
        let (mut from, mut through) = (0, self.operations.iter().filter_map(|invoked| response(invoked)).max()?);
        while from < through {
            let middle = u64::midpoint(from, through);
            let fits = self.has_order(Prefix { through: middle, substitute: None }, left)?;
            if fits { from = middle + 1 } else { through = middle }
        }
        let culprit = self.operations.iter().find(|invoked| response(invoked) == Some(through))?;
        let Invocation { client, number, operation, order: asked, outcome: Outcome::Completed { before, .. }, .. } =
            culprit
        else {
            return None;
        };
        let found = self.number(before.as_deref());
        // Skip the values that were certainly overwritten before the invocation.
        let writes = || self.operations.iter().filter(|invoked| written(invoked).is_some());
        let replacing = writes().filter(|invoked| response(invoked).is_some_and(|order| order < *asked));
        let since = replacing.map(|invoked| invoked.order).max().unwrap_or(0);
        let beside = writes().filter(|invoked| invoked.order < through && invoked.order != *asked);
        let beside = beside.filter(|invoked| response(invoked).is_none_or(|order| order > since));
        let texts =
            small_sort::distinct(beside.filter_map(|invoked| written(invoked)?).map(|text| self.number(Some(text))));
        let answered = format!("{client}{number} {operation} returned {}", self.text(found));
        if texts.len() > MAX_TRIED {
            return Some(format!("{answered}, which no linearization of the operations on {} allows", self.name));
        }
        let mut held = Vec::new();
        for text in [NOTHING].iter().chain(&texts).filter(|text| **text != found) {
            if self.has_order(Prefix { through, substitute: Some(*text) }, left)? {
                held.push(self.text(*text));
            }
        }
        let reason = if held.is_empty() {
            format!("which leaves no linearization for what other clients read from {}", self.name)
        } else {
            format!("but in every linearization of the earlier operations, {} held {}", self.name, held.join(" or "))
        };
        Some(format!("{answered}, {reason}"))
    }
}

fn texts_of(invoked: &Invocation) -> impl Iterator<Item = &str> {
    let read = match &invoked.outcome {
        Outcome::Completed { before, .. } => before.as_deref(),
        Outcome::Open | Outcome::Rejected => None,
    };
    written(invoked).flatten().into_iter().chain(read)
}

/// Drops pending operations that no client can have observed: gets, and sets or deletes whose value appears in no
/// response. Any linearization remains valid without them, because the next completed operation either follows another
/// pending one or would have returned their value.
fn drop_unseen(steps: &mut Vec<Block>, texts: usize) {
    let mut seen = vec![false; texts + 1];
    steps.iter().filter_map(|step| step.found).for_each(|found| seen[block::to_index(found)] = true);
    // A write with a TTL can be observed through its value or, after expiry, through the key's absence.
    let is_seen = |value: Value| seen[block::to_index(value.text)] || value.until < NEVER && seen[0];
    steps.retain(|step| step.found.is_some() || step.leaves.is_some_and(is_seen));
}

#[cfg(test)]
#[path = "linearizable_tests.rs"]
mod tests;
