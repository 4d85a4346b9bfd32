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
    for invocation in history.operations.iter().filter(|invocation| invocation.outcome != Outcome::Rejected) {
        if let AnyCommand::Kv(operation) = &invocation.operation {
            keys.entry(operation.key()).or_default().push(invocation);
        }
    }
    let mut steps_left = budget;
    let mut undecided = false;
    for (name, operations) in keys {
        if operations.iter().any(|invocation| swap::has_revision(invocation)) {
            match swap::check(name, &operations, &mut steps_left) {
                Verdict::Linearizable => {}
                Verdict::Undecided => undecided = true,
                verdict @ Verdict::NotLinearizable(_) => return verdict,
            }
            continue;
        }
        let key = KeyHistory::new(name, operations);
        match key.has_order(Prefix::ALL, &mut steps_left) {
            Some(true) => {}
            Some(false) => return Verdict::NotLinearizable(key.explain(budget)),
            None => undecided = true,
        }
    }
    if undecided { Verdict::Undecided } else { Verdict::Linearizable }
}

/// The value that an operation writes; `None` if it only reads.
fn written(invocation: &Invocation) -> Option<Option<&str>> {
    match &invocation.operation {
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
fn expiring_write(invocation: &Invocation) -> Option<(&str, TimeDelta)> {
    match &invocation.operation {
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
    let is_completed = |invocation: &&&Invocation| matches!(invocation.outcome, Outcome::Completed { .. });
    operations.iter().any(|invocation| expiring_write(invocation).is_some())
        && operations.iter().filter(is_completed).all(|invocation| invocation.log_time.is_some())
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
        let mut texts: Vec<&'a str> = operations.iter().flat_map(|invocation| texts_of(invocation)).collect();
        texts.sort_unstable();
        texts.dedup();
        let expires = operations.iter().any(|invocation| expiring_write(invocation).is_some());
        let has_log_time = knows_log_time(&operations);
        Self { name, operations, texts, expires, has_log_time }
    }

    /// Returns whether the prefix `prefix` is linearizable, or `None` if the budget runs out.
    fn has_order(&self, prefix: Prefix, steps_left: &mut u64) -> Option<bool> {
        let Some(blocks) = block::join(&self.steps(prefix), self.texts.len()) else { return Some(false) };
        order::exists(&blocks, self.texts.len(), steps_left)
    }

    fn value_id(&self, text: Option<&str>) -> ValueId {
        let index = text.and_then(|text| self.texts.binary_search(&text).ok());
        index.and_then(|index| ValueId::try_from(index + 1).ok()).unwrap_or(NOTHING)
    }

    fn describe_value(&self, id: ValueId) -> String {
        match block::to_index(id).checked_sub(1).and_then(|index| self.texts.get(index)) {
            Some(text) => format!("\"{text}\""),
            None => "nothing".into(),
        }
    }

    /// One block for each operation, as input for the search.
    fn steps(&self, prefix: Prefix) -> Vec<Block> {
        let mut steps = Vec::new();
        for invocation in self.operations.iter().take_while(|invocation| invocation.order <= prefix.through) {
            let log_time = match invocation.log_time {
                _ if !self.has_log_time => WallTime(0),
                Some(log_time) => log_time,
                None => continue, // Never committed, so no client can have observed it.
            };

            let mut observed = None;
            let mut responded = u64::MAX;
            if let Outcome::Completed { order, before, .. } = &invocation.outcome
                && *order <= prefix.through
            {
                observed = match prefix.substitute {
                    Some(substitute) if *order == prefix.through => Some(substitute),
                    _ => Some(self.value_id(before.as_deref())),
                };
                responded = *order;
            }

            let mut final_value = written(invocation).map(|value| Value::permanent(self.value_id(value)));
            let expiring = expiring_write(invocation).map(|(value, ttl)| (self.value_id(Some(value)), ttl));
            if let Some((text, ttl)) = expiring
                && self.has_log_time
            {
                final_value = Some(Value { text, expires_at: log_time + ttl });
            } else if !self.expires && observed.is_some() && observed == final_value.map(|value| value.text) {
                final_value = None; // The write did not change the value.
            }

            let step = Block {
                observed,
                final_value,
                required: observed.is_some(),
                invoked: invocation.order,
                responded,
                log_time: (log_time, log_time),
            };
            steps.push(step);

            // Without log time, a value may expire at any time or never. Model this as a pending delete of that value.
            if let Some((text, _)) = expiring
                && !self.has_log_time
            {
                let final_value = Some(Value::permanent(NOTHING));
                steps.push(Block { observed: Some(text), final_value, required: false, responded: u64::MAX, ..step });
            }
        }
        drop_unseen(&mut steps, self.texts.len());
        steps.push(Block::START);
        steps
    }

    fn explain(&self, mut steps_left: u64) -> String {
        let contradiction = self.first_contradiction(&mut steps_left);
        contradiction.unwrap_or_else(|| format!("the operations on {} have no valid linearization", self.name))
    }

    /// Describes the first response that no linearization explains, and the values that would have been valid.
    fn first_contradiction(&self, steps_left: &mut u64) -> Option<String> {
        let response = |invocation: &Invocation| match invocation.outcome {
            Outcome::Completed { order, .. } => Some(order),
            Outcome::Open | Outcome::Rejected => None,
        };

        // Binary search works because every prefix of a linearizable history is linearizable.
        let mut from = 0;
        let mut through = self.operations.iter().filter_map(|invocation| response(invocation)).max()?;
        while from < through {
            let middle = u64::midpoint(from, through);
            if self.has_order(Prefix { through: middle, substitute: None }, steps_left)? {
                from = middle + 1;
            } else {
                through = middle;
            }
        }
        let culprit = self.operations.iter().find(|invocation| response(invocation) == Some(through))?;
        let Invocation { client, number, operation, outcome: Outcome::Completed { before, .. }, .. } = culprit else {
            return None;
        };
        let returned = self.value_id(before.as_deref());
        let summary = format!("{client}{number} {operation} returned {}", self.describe_value(returned));

        // Skip the values that were certainly overwritten before the invocation.
        let writes = || self.operations.iter().filter(|write| written(write).is_some());
        let completed_writes = writes().filter(|write| response(write).is_some_and(|order| order < culprit.order));
        let last_overwrite = completed_writes.map(|write| write.order).max().unwrap_or(0);
        let visible_writes = writes()
            .filter(|write| write.order < through && write.order != culprit.order)
            .filter(|write| response(write).is_none_or(|order| order > last_overwrite));
        let candidates = small_sort::distinct(
            visible_writes.filter_map(|write| written(write)?).map(|text| self.value_id(Some(text))),
        );
        if candidates.len() > MAX_TRIED {
            return Some(format!("{summary}, which no linearization of the operations on {} allows", self.name));
        }

        let mut valid_values = Vec::new();
        for candidate in [NOTHING].iter().chain(&candidates).filter(|candidate| **candidate != returned) {
            if self.has_order(Prefix { through, substitute: Some(*candidate) }, steps_left)? {
                valid_values.push(self.describe_value(*candidate));
            }
        }
        let reason = if valid_values.is_empty() {
            format!("which leaves no linearization for what other clients read from {}", self.name)
        } else {
            format!(
                "but in every linearization of the earlier operations, {} held {}",
                self.name,
                valid_values.join(" or ")
            )
        };
        Some(format!("{summary}, {reason}"))
    }
}

fn texts_of(invocation: &Invocation) -> impl Iterator<Item = &str> {
    let read = match &invocation.outcome {
        Outcome::Completed { before, .. } => before.as_deref(),
        Outcome::Open | Outcome::Rejected => None,
    };
    written(invocation).flatten().into_iter().chain(read)
}

/// Drops pending operations that no client can have observed: gets, and sets or deletes whose value appears in no
/// response. Any linearization remains valid without them, because the next completed operation either follows another
/// pending one or would have returned their value.
fn drop_unseen(steps: &mut Vec<Block>, texts: usize) {
    let mut is_observed = vec![false; texts + 1];
    for value in steps.iter().filter_map(|step| step.observed) {
        is_observed[block::to_index(value)] = true;
    }
    // A write with a TTL can be observed through its value or, after expiry, through the key's absence.
    let is_absence_observed = is_observed[block::to_index(NOTHING)];
    let is_seen =
        |value: Value| is_observed[block::to_index(value.text)] || (value.expires_at < NEVER && is_absence_observed);
    steps.retain(|step| step.observed.is_some() || step.final_value.is_some_and(is_seen));
}

#[cfg(test)]
#[path = "linearizable_tests.rs"]
mod tests;
