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
use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::{TimeDelta, WallTime};

use super::block::{self, ABSENT, Block, NEVER, Value, ValueId};
pub use super::history::History;
use super::history::{Invocation, Outcome};
use super::{order, swap};

/// The maximum number of alternative values to try when explaining an invalid response.
const MAX_ALTERNATIVE_VALUES: usize = 16;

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
    let mut is_undecided = false;
    for (key_name, operations) in keys {
        if operations.iter().any(|invocation| swap::has_revision(invocation)) {
            match swap::check(key_name, &operations, &mut steps_left, &history.names) {
                Verdict::Linearizable => {}
                Verdict::Undecided => is_undecided = true,
                verdict @ Verdict::NotLinearizable(_) => return verdict,
            }
            continue;
        }
        let key = KeyHistory::new(key_name, operations);
        match key.is_linearizable(Prefix::ALL, &mut steps_left) {
            Some(true) => {}
            Some(false) => return Verdict::NotLinearizable(key.explain(budget, &history.names)),
            None => is_undecided = true,
        }
    }
    if is_undecided { Verdict::Undecided } else { Verdict::Linearizable }
}

/// The value that an operation writes; `None` if it only reads.
fn written_value(invocation: &Invocation) -> Option<Option<&str>> {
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
fn can_use_log_time(operations: &[&Invocation]) -> bool {
    let has_expiring_write = operations.iter().any(|invocation| expiring_write(invocation).is_some());
    let mut completed = operations.iter().filter(|invocation| matches!(invocation.outcome, Outcome::Completed { .. }));
    has_expiring_write && completed.all(|invocation| invocation.log_time.is_some())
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
    key_name: &'a str,
    operations: Vec<&'a Invocation>,
    /// The distinct values, sorted. A value's id is its index plus 1.
    values: Vec<&'a str>,
    /// Whether some values expire.
    has_expiring_values: bool,
    /// Whether the expiry times are known.
    has_log_time: bool,
}

impl<'a> KeyHistory<'a> {
    fn new(key_name: &'a str, operations: Vec<&'a Invocation>) -> Self {
        let mut values: Vec<&'a str> = operations.iter().flat_map(|invocation| values_of(invocation)).collect();
        values.sort_unstable();
        values.dedup();
        let has_expiring_values = operations.iter().any(|invocation| expiring_write(invocation).is_some());
        let has_log_time = can_use_log_time(&operations);
        Self { key_name, operations, values, has_expiring_values, has_log_time }
    }

    /// Returns whether `prefix` is linearizable, or `None` if the budget runs out.
    fn is_linearizable(&self, prefix: Prefix, steps_left: &mut u64) -> Option<bool> {
        let Some(blocks) = block::join_operations(&self.operation_blocks(prefix), self.values.len()) else {
            return Some(false);
        };
        order::linearization_exists(&blocks, self.values.len(), steps_left)
    }

    fn value_id(&self, text: Option<&str>) -> ValueId {
        let index = text.and_then(|text| self.values.binary_search(&text).ok());
        index.and_then(|index| ValueId::try_from(index + 1).ok()).unwrap_or(ABSENT)
    }

    fn describe_value(&self, id: ValueId) -> String {
        match block::to_index(id).checked_sub(1).and_then(|index| self.values.get(index)) {
            Some(text) => format!("\"{text}\""),
            None => "nothing".into(),
        }
    }

    /// One block for each operation, as input for the search.
    fn operation_blocks(&self, prefix: Prefix) -> Vec<Block> {
        let mut blocks = Vec::new();
        for invocation in self.operations.iter().take_while(|invocation| invocation.order <= prefix.through) {
            let log_time = match invocation.log_time {
                _ if !self.has_log_time => WallTime(0),
                Some(log_time) => log_time,
                None => continue, // Never committed, so no client can have observed it.
            };

            let mut observed = None;
            let mut responded_at = u64::MAX;
            if let Outcome::Completed { order, returned, .. } = &invocation.outcome
                && *order <= prefix.through
            {
                observed = match prefix.substitute {
                    Some(substitute) if *order == prefix.through => Some(substitute),
                    _ => Some(self.value_id(returned.as_deref())),
                };
                responded_at = *order;
            }

            let mut final_value = written_value(invocation).map(|value| Value::permanent(self.value_id(value)));
            let expiring = expiring_write(invocation).map(|(value, ttl)| (self.value_id(Some(value)), ttl));
            if let Some((id, ttl)) = expiring
                && self.has_log_time
            {
                final_value = Some(Value { id, expires_at: log_time + ttl });
            } else if !self.has_expiring_values && observed.is_some() && observed == final_value.map(|value| value.id) {
                final_value = None; // The write did not change the value.
            }

            let operation_block = Block {
                observed,
                final_value,
                is_required: observed.is_some(),
                invoked_at: invocation.order,
                responded_at,
                first_log_time: log_time,
                last_log_time: log_time,
            };
            blocks.push(operation_block);

            // Without log time, a value may expire at any time or never. Model this as a pending delete of that value.
            if let Some((id, _)) = expiring
                && !self.has_log_time
            {
                let final_value = Some(Value::permanent(ABSENT));
                blocks.push(Block {
                    observed: Some(id),
                    final_value,
                    is_required: false,
                    responded_at: u64::MAX,
                    ..operation_block
                });
            }
        }
        drop_unobserved(&mut blocks, self.values.len());
        blocks.push(Block::START);
        blocks
    }

    fn explain(&self, mut steps_left: u64, names: &Names) -> String {
        let contradiction = self.first_contradiction(&mut steps_left, names);
        contradiction.unwrap_or_else(|| format!("the operations on {} have no valid linearization", self.key_name))
    }

    /// Describes the first response that no linearization explains, and the values that would have been valid.
    fn first_contradiction(&self, steps_left: &mut u64, names: &Names) -> Option<String> {
        let response_order = |invocation: &Invocation| match invocation.outcome {
            Outcome::Completed { order, .. } => Some(order),
            Outcome::Pending | Outcome::Rejected => None,
        };

        // Binary search works because every prefix of a linearizable history is linearizable.
        let mut from = 0;
        let mut through = self.operations.iter().filter_map(|invocation| response_order(invocation)).max()?;
        while from < through {
            let middle = u64::midpoint(from, through);
            if self.is_linearizable(Prefix { through: middle, substitute: None }, steps_left)? {
                from = middle + 1;
            } else {
                through = middle;
            }
        }
        let culprit = self.operations.iter().find(|invocation| response_order(invocation) == Some(through))?;
        let Invocation { client, number, operation, outcome: Outcome::Completed { returned, .. }, .. } = culprit else {
            return None;
        };
        let returned_id = self.value_id(returned.as_deref());
        let summary = format!(
            "{client}{number} {operation} returned {}",
            self.describe_value(returned_id),
            client = names.given_or_id(Endpoint::Client(*client))
        );

        // Skip the values that were certainly overwritten before the invocation.
        let writes = || self.operations.iter().filter(|write| written_value(write).is_some());
        let completed_writes =
            writes().filter(|write| response_order(write).is_some_and(|order| order < culprit.order));
        let last_overwrite = completed_writes.map(|write| write.order).max().unwrap_or(0);
        let visible_writes = writes()
            .filter(|write| write.order < through && write.order != culprit.order)
            .filter(|write| response_order(write).is_none_or(|order| order > last_overwrite));
        let visible_values = visible_writes.filter_map(|write| written_value(write)?);
        let candidates = small_sort::distinct(visible_values.map(|text| self.value_id(Some(text))));
        if candidates.len() > MAX_ALTERNATIVE_VALUES {
            return Some(format!("{summary}, which no linearization of the operations on {} allows", self.key_name));
        }

        let mut valid_values = Vec::new();
        for candidate in [ABSENT].iter().chain(&candidates).filter(|candidate| **candidate != returned_id) {
            if self.is_linearizable(Prefix { through, substitute: Some(*candidate) }, steps_left)? {
                valid_values.push(self.describe_value(*candidate));
            }
        }
        let reason = if valid_values.is_empty() {
            format!("which leaves no linearization for what other clients read from {}", self.key_name)
        } else {
            format!(
                "but in every linearization of the earlier operations, {} held {}",
                self.key_name,
                valid_values.join(" or ")
            )
        };
        Some(format!("{summary}, {reason}"))
    }
}

fn values_of(invocation: &Invocation) -> impl Iterator<Item = &str> {
    let returned_value = match &invocation.outcome {
        Outcome::Completed { returned, .. } => returned.as_deref(),
        Outcome::Pending | Outcome::Rejected => None,
    };
    written_value(invocation).flatten().into_iter().chain(returned_value)
}

/// Drops pending operations that no client can have observed: gets, and sets or deletes whose value appears in no
/// response. Any linearization remains valid without them, because the next completed operation either follows another
/// pending one or would have returned their value.
fn drop_unobserved(blocks: &mut Vec<Block>, max_value_id: usize) {
    let mut is_observed = vec![false; max_value_id + 1];
    for value in blocks.iter().filter_map(|block| block.observed) {
        is_observed[block::to_index(value)] = true;
    }
    // A write with a TTL can be observed through its value or, after expiry, through the key's absence.
    let is_absence_observed = is_observed[block::to_index(ABSENT)];
    let is_seen =
        |value: Value| is_observed[block::to_index(value.id)] || (value.expires_at < NEVER && is_absence_observed);
    blocks.retain(|block| block.observed.is_some() || block.final_value.is_some_and(is_seen));
}

#[cfg(test)]
#[path = "linearizable_tests.rs"]
mod tests;
