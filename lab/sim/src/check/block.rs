//! Blocks: operations on a key that must be adjacent in a linearization.
//!
//! If only one operation wrote a value, all operations that saw the value lie between that write and the next. The gets
//! come first, then the one set or delete that returned the value (Gibbons and Korach, "Testing Shared Memories", 1997,
//! call this a cluster). That set or delete writes the next value, whose gets follow in turn. Such a chain is one
//! *block*. The search only has to order the blocks, which are few if values are rarely written twice.

use quorumscope_core::types::WallTime;

/// The interned id of a value of one key. 0 means that the key has no value.
pub(super) type ValueId = u32;

/// The key has no value.
pub(super) const ABSENT: ValueId = 0;
/// A value that no client observed.
pub(super) const UNOBSERVED: ValueId = ValueId::MAX;
/// The expiry time of a value without a TTL.
pub(super) const NEVER: WallTime = WallTime(u64::MAX);

/// The value of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Value {
    pub(super) id: ValueId,
    /// The log time at which the value expires.
    pub(super) expires_at: WallTime,
}

impl Value {
    /// Creates a value that never expires.
    pub(super) fn permanent(id: ValueId) -> Self {
        Self { id, expires_at: NEVER }
    }

    /// Returns the value as of `log_time`, or `ABSENT` if it has expired by then.
    pub(super) fn as_of(self, log_time: WallTime) -> Self {
        if log_time >= self.expires_at { Self::permanent(ABSENT) } else { self }
    }
}

/// Operations that are adjacent in every linearization.
#[derive(Clone, Copy, Debug)]
pub(super) struct Block {
    /// The value that the first operation must observe; `None` for any value.
    pub(super) observed: Option<ValueId>,
    /// The value after the last operation; `None` if the block does not change it.
    pub(super) final_value: Option<Value>,
    /// Whether the block must be part of the linearization. Otherwise it may never have taken effect.
    pub(super) is_required: bool,
    /// The latest invocation, as a position in the sequence of all invocations and responses.
    pub(super) invoked_at: u64,
    /// The earliest response, as a position in the same sequence.
    pub(super) responded_at: u64,
    /// The log time of the first operation; 0 if the search ignores log time.
    pub(super) first_log_time: WallTime,
    /// The log time of the last operation; 0 if the search ignores log time.
    pub(super) last_log_time: WallTime,
}

impl Block {
    /// The initial state: the key has no value.
    pub(super) const START: Self = Self {
        observed: None,
        final_value: Some(Value { id: ABSENT, expires_at: NEVER }),
        is_required: true,
        invoked_at: 0,
        responded_at: 0,
        first_log_time: WallTime(0),
        last_log_time: WallTime(0),
    };

    /// Appends operations that may run in any order. Returns whether they can follow this block.
    fn append<'a>(&mut self, operations: impl Iterator<Item = &'a Self>) -> bool {
        let preceding = *self;
        for operation in operations {
            if operation.responded_at < preceding.invoked_at || operation.first_log_time < preceding.last_log_time {
                return false;
            }
            self.is_required |= operation.is_required;
            self.invoked_at = self.invoked_at.max(operation.invoked_at);
            self.responded_at = self.responded_at.min(operation.responded_at);
            self.last_log_time = self.last_log_time.max(operation.last_log_time);
        }
        true
    }
}

/// The operations that write or observe one value.
#[derive(Clone, Default)]
struct ValueUses {
    writers: usize,
    /// Whether expiry can make the value appear or vanish without an operation.
    expires: bool,
    gets: Vec<usize>,
    /// The set or delete that returned this value as the previous one.
    replaced_by: Option<usize>,
}

impl ValueUses {
    /// Returns whether all operations that observed this value must have observed the same write.
    fn has_one_source(&self) -> bool {
        self.writers == 1 && !self.expires
    }
}

/// Joins a key's operations into blocks; `None` if they have no valid order. `max_value_id` is the highest value id.
pub(super) fn join_operations(operations: &[Block], max_value_id: usize) -> Option<Vec<Block>> {
    let mut uses = vec![ValueUses::default(); max_value_id + 1];
    for operation in operations {
        if let Some(value) = operation.final_value {
            uses[to_index(value.id)].writers += 1;
            if value.expires_at < NEVER {
                uses[to_index(value.id)].expires = true;
                uses[to_index(ABSENT)].expires = true;
            }
        }
        if let Some(observed) = operation.observed
            && !operation.is_required
        {
            uses[to_index(observed)].expires = true;
        }
    }

    for (position, operation) in operations.iter().enumerate() {
        let Some(observed) = operation.observed else { continue };
        let value_uses = &mut uses[to_index(observed)];
        if value_uses.writers == 0 && !value_uses.expires {
            return None;
        }
        if !value_uses.has_one_source() {
            continue;
        }
        if operation.final_value.is_none() {
            value_uses.gets.push(position);
        } else if value_uses.replaced_by.is_some() {
            return None;
        } else {
            value_uses.replaced_by = Some(position);
        }
    }

    let single_source_uses = |id: ValueId| uses.get(to_index(id)).filter(|value_uses| value_uses.has_one_source());
    let mut blocks = Vec::new();
    let mut joined_count = 0;
    for operation in operations.iter().filter(|operation| operation.observed.and_then(single_source_uses).is_none()) {
        let mut block = *operation;
        joined_count += 1;
        while let Some(value_uses) = block.final_value.and_then(|value| single_source_uses(value.id)) {
            if !block.append(value_uses.gets.iter().map(|position| &operations[*position])) {
                return None;
            }
            joined_count += value_uses.gets.len();

            let Some(position) = value_uses.replaced_by else {
                block.final_value = Some(Value::permanent(UNOBSERVED));
                continue;
            };
            let next_write = &operations[position];
            if !block.append(std::iter::once(next_write)) {
                return None;
            }
            joined_count += 1;
            block.final_value = next_write.final_value;
        }
        blocks.push(block);
    }
    // Leftover operations form a cycle: each observed a value that another of them wrote.
    if joined_count == operations.len() { Some(blocks) } else { None }
}

/// Converts a value id to a vector index.
pub(super) fn to_index(id: ValueId) -> usize {
    usize::try_from(id).unwrap_or(usize::MAX)
}
