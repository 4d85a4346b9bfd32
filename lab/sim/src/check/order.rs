//! The search for a linearization of blocks.
//!
//! Implements the algorithm of Wing and Gong, with Lowe's cache of dead-end configurations ("Testing for
//! Linearizability", 2017). Three rules prune the search:
//!
//! * a block that is valid now and does not change the value is taken immediately;
//! * of several blocks that observe and write the same values, the one with the earliest response goes first;
//! * a value is not overwritten while a block must still observe it and no remaining block writes it.

use std::collections::BTreeSet;

use quorumscope_core::internal::small_sort;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::WallTime;

use super::block::{ABSENT, Block, NEVER, UNOBSERVED, Value, to_index};

/// Returns whether a linearization exists, or `None` if the budget `steps_left` runs out. Each visit to a block costs
/// one step. `max_value_id` is the highest value id.
pub(super) fn linearization_exists(blocks: &[Block], max_value_id: usize, steps_left: &mut u64) -> Option<bool> {
    Search::new(blocks, max_value_id).run(steps_left)
}

/// A doubly linked list of blocks, sorted by a key. Removed blocks must be reinserted in reverse order. Index 0 is the
/// sentinel, and block `b` is at index `b + 1`.
struct SortedList {
    next: Vec<usize>,
    previous: Vec<usize>,
}

impl SortedList {
    fn new(blocks: &[Block], key: fn(&Block) -> u64) -> Self {
        let mut order: Vec<usize> = (0..blocks.len()).collect();
        order.sort_by_key(|block_index| key(&blocks[*block_index]));
        let mut list = Self { next: vec![0; blocks.len() + 1], previous: vec![0; blocks.len() + 1] };
        let mut last = 0;
        for block_index in order {
            list.next[last] = block_index + 1;
            list.previous[block_index + 1] = last;
            last = block_index + 1;
        }
        list.previous[0] = last;
        list
    }

    fn remove(&mut self, block_index: usize) {
        let previous = self.previous[block_index + 1];
        let next = self.next[block_index + 1];
        self.next[previous] = next;
        self.previous[next] = previous;
    }

    fn reinsert(&mut self, block_index: usize) {
        let previous = self.previous[block_index + 1];
        let next = self.next[block_index + 1];
        self.next[previous] = block_index + 1;
        self.previous[next] = block_index + 1;
    }

    fn iter(&self) -> impl Iterator<Item = usize> {
        core::iter::successors(self.next[0].checked_sub(1), |block_index| self.next[block_index + 1].checked_sub(1))
    }

    /// The first block other than `block`.
    fn first_except(&self, block: usize) -> Option<usize> {
        self.iter().find(|block_index| *block_index != block)
    }
}

/// Counts of the blocks not yet linearized that involve one value.
#[derive(Clone, Copy, Default)]
struct Demand {
    /// Blocks that observe the value.
    observers: usize,
    /// Required blocks that observe the value.
    required_observers: usize,
    /// Required blocks that observe and then overwrite the value.
    replacers: usize,
    /// Blocks that write the value.
    writers: usize,
}

/// A candidate for the next block.
#[derive(Clone, Copy)]
struct Choice {
    block: usize,
    /// True if the block takes effect next, false if it never takes effect.
    takes_effect: bool,
}

/// A backtracking point: the choice made, the previous value and the untried alternatives.
struct Decision {
    choice: Choice,
    previous_value: Value,
    alternatives: Vec<Choice>,
}

struct Search<'a> {
    blocks: &'a [Block],
    by_invocation: SortedList,
    by_response: SortedList,
    by_log_time: SortedList,
    has_log_time: bool,
    demand: Vec<Demand>,
    /// The number of required blocks that are not yet linearized.
    required_left: usize,
    value: Value,
    /// A random number for each block. The XOR over the settled blocks identifies their set (Zobrist hashing): 128 bits
    /// never collide in practice.
    block_hashes: Vec<[u64; 2]>,
    settled_hash: [u64; 2],
}

impl<'a> Search<'a> {
    fn new(blocks: &'a [Block], max_value_id: usize) -> Self {
        let mut hash_rng = Rng::new(0, 0);
        let mut demand = vec![Demand::default(); max_value_id + 1];
        for block in blocks {
            update_demand(&mut demand, block, |counter| *counter += 1);
            if block.final_value.is_some_and(|value| value.expires_at < NEVER) {
                demand[to_index(ABSENT)].writers = blocks.len(); // Expiry can empty the key without a write.
            }
        }
        Self {
            blocks,
            by_invocation: SortedList::new(blocks, |block| block.invoked_at),
            by_response: SortedList::new(blocks, |block| block.responded_at),
            by_log_time: SortedList::new(blocks, |block| block.first_log_time.0),
            has_log_time: blocks.iter().any(|block| block.last_log_time > WallTime(0)),
            demand,
            required_left: blocks.iter().filter(|block| block.is_required).count(),
            value: Value::permanent(UNOBSERVED),
            block_hashes: blocks.iter().map(|_| [hash_rng.bits(), hash_rng.bits()]).collect(),
            settled_hash: [0; 2],
        }
    }

    fn run(mut self, steps_left: &mut u64) -> Option<bool> {
        let lacks_writers = |demand: &Demand| {
            demand.replacers > demand.writers || (demand.writers == 0 && demand.required_observers > 0)
        };
        if self.demand.iter().any(lacks_writers) {
            return Some(false);
        }

        let mut decisions: Vec<Decision> = Vec::new();
        let mut dead_ends: BTreeSet<([u64; 2], Value)> = BTreeSet::new();
        let mut choices = self.candidate_choices(steps_left)?;
        while self.required_left > 0 {
            if let Some(choice) = choices.pop() {
                let previous_value = self.value;
                self.settle(choice);
                let next_choices = self.candidate_choices(steps_left)?;
                decisions.push(Decision {
                    choice,
                    previous_value,
                    alternatives: core::mem::replace(&mut choices, next_choices),
                });
                // Cache only configurations with several choices.
                if choices.len() > 1 && !dead_ends.insert((self.settled_hash, self.value)) {
                    choices.clear();
                }
            } else {
                let Some(Decision { choice, previous_value, alternatives }) = decisions.pop() else {
                    return Some(false);
                };
                self.undo(choice, previous_value);
                choices = alternatives;
            }
        }
        Some(true)
    }

    /// Returns the candidates for the next block, with the most promising one last.
    fn candidate_choices(&self, steps_left: &mut u64) -> Option<Vec<Choice>> {
        let mut choices: Vec<Choice> = Vec::new();
        for index in self.by_invocation.iter() {
            *steps_left = steps_left.checked_sub(1)?;
            let block = &self.blocks[index];
            let first_other_response =
                self.by_response.first_except(index).map_or(u64::MAX, |other| self.blocks[other].responded_at);
            if first_other_response < block.invoked_at {
                // Only the block with the earliest response is not constrained by that response.
                if self.by_response.iter().nth(1).is_none_or(|other| self.blocks[other].responded_at < block.invoked_at)
                {
                    break;
                }
                continue;
            }
            let first_other_log_time =
                self.by_log_time.first_except(index).map_or(NEVER, |other| self.blocks[other].first_log_time);
            if first_other_log_time < block.last_log_time {
                continue;
            }

            let current = self.value.as_of(block.first_log_time);
            let final_value = block.final_value.map_or(current, |value| self.canonical_value(value));
            if block.observed.is_some_and(|observed| observed != current.id)
                || !self.may_replace(current, final_value, block)
            {
                continue;
            }

            // Writing the same value again may extend its lifetime.
            let is_plain_read = block.observed.is_some() && (block.final_value.is_none() || !self.has_log_time);
            let changes_nothing = final_value == current && (is_plain_read || current.id == UNOBSERVED);
            if block.is_required && changes_nothing {
                return Some(vec![Choice { block: index, takes_effect: true }]);
            }
            if !block.is_required && (final_value == current || final_value.id == UNOBSERVED) {
                continue;
            }

            // Of several equivalent blocks, keep only the one with the earliest response.
            let is_equivalent = |other: &&mut Choice| {
                let other = &self.blocks[other.block];
                other.observed == block.observed
                    && other.final_value.map(|value| self.canonical_value(value)) == Some(final_value)
            };
            match choices.iter_mut().find(is_equivalent) {
                Some(other) if self.blocks[other.block].responded_at <= block.responded_at => {}
                Some(other) => other.block = index,
                None => choices.push(Choice { block: index, takes_effect: true }),
            }
        }

        if choices.len() > 1 {
            let feasibility_cost = choices.len() as u64 * self.by_invocation.iter().count() as u64;
            *steps_left = steps_left.checked_sub(feasibility_cost)?;
            choices.retain(|choice| self.is_feasible(choice.block));
        }
        small_sort::sort(&mut choices, |a, b| self.blocks[a.block].responded_at > self.blocks[b.block].responded_at);
        // A pending operation with an earlier log time can block the search, so also try dropping it.
        if let Some(block) = self.blocking_optional_block() {
            choices.insert(0, Choice { block, takes_effect: false });
        }
        Some(choices)
    }

    /// Finds an optional block with an earlier log time than the next required block.
    fn blocking_optional_block(&self) -> Option<usize> {
        if !self.has_log_time {
            return None;
        }
        let next_required = self.by_log_time.iter().find(|index| self.blocks[*index].is_required)?;
        let end = self.blocks[next_required].last_log_time;
        let mut earlier = self.by_log_time.iter().take_while(|index| self.blocks[*index].first_log_time < end);
        earlier.find(|index| !self.blocks[*index].is_required)
    }

    /// Returns whether all blocks that must observe the current value can still do so after `block`.
    fn may_replace(&self, current: Value, final_value: Value, block: &Block) -> bool {
        if current.id == final_value.id {
            return true;
        }
        let Demand { mut required_observers, mut replacers, writers, .. } = self.demand_of(current);
        if block.observed.is_some() && block.is_required {
            // The block itself is one of each.
            required_observers -= 1;
            replacers -= 1;
        }
        replacers <= writers && (writers > 0 || required_observers == 0)
    }

    /// Maps a value that never expires and that no remaining block observes to `UNOBSERVED`.
    fn canonical_value(&self, value: Value) -> Value {
        let is_seen = value.expires_at < NEVER || self.demand_of(value).observers > 0;
        if is_seen { value } else { Value::permanent(UNOBSERVED) }
    }

    /// Returns whether every remaining required block could still observe its value if `block` went next.
    fn is_feasible(&self, block: usize) -> bool {
        let Some(next) = self.by_response.first_except(block) else { return true };
        let next = &self.blocks[next];
        if !next.is_required {
            return true;
        }

        // A block invoked after the response of `next` must come after `next`.
        if !can_observe(next, &self.reachable_values_after(block, next.responded_at)) {
            return false;
        }
        let reachable = self.reachable_values_after(block, u64::MAX);
        self.blocks_except(block).all(|other| !other.is_required || can_observe(other, &reachable))
    }

    /// The remaining blocks other than `block`, in invocation order.
    fn blocks_except(&self, block: usize) -> impl Iterator<Item = &Block> {
        self.by_invocation.iter().filter(move |index| *index != block).map(move |index| &self.blocks[index])
    }

    /// Returns the set of values reachable after `block` through any sequence of operations invoked before `end`.
    fn reachable_values_after(&self, block: usize, end: u64) -> Vec<bool> {
        let mut reachable = vec![false; self.demand.len()];
        reachable[to_index(ABSENT)] = self.has_log_time; // Values expire.
        add_written_value(&self.blocks[block], &mut reachable);

        let mut has_grown = true;
        while has_grown {
            has_grown = false;
            for other in self.blocks_except(block).take_while(|other| other.invoked_at <= end) {
                if can_observe(other, &reachable) {
                    has_grown |= add_written_value(other, &mut reachable);
                }
            }
        }
        reachable
    }

    fn demand_of(&self, value: Value) -> Demand {
        self.demand.get(to_index(value.id)).copied().unwrap_or_default()
    }

    fn settle(&mut self, choice: Choice) {
        let index = choice.block;
        let block = &self.blocks[index];
        for list in self.sorted_lists() {
            list.remove(index);
        }
        update_demand(&mut self.demand, block, |counter| *counter -= 1);
        if block.is_required {
            self.required_left -= 1;
        }
        self.toggle_hash(index);
        if choice.takes_effect {
            let current = self.value.as_of(block.first_log_time);
            self.value = block.final_value.unwrap_or(current);
        }
        self.value = self.canonical_value(self.value);
    }

    fn undo(&mut self, choice: Choice, previous_value: Value) {
        let index = choice.block;
        for list in self.sorted_lists() {
            list.reinsert(index);
        }
        update_demand(&mut self.demand, &self.blocks[index], |counter| *counter += 1);
        if self.blocks[index].is_required {
            self.required_left += 1;
        }
        self.toggle_hash(index);
        self.value = previous_value;
    }

    fn sorted_lists(&mut self) -> [&mut SortedList; 3] {
        [&mut self.by_invocation, &mut self.by_response, &mut self.by_log_time]
    }

    /// Toggles block `index` in the Zobrist hash of the settled set.
    fn toggle_hash(&mut self, index: usize) {
        let [high, low] = self.block_hashes[index];
        self.settled_hash = [self.settled_hash[0] ^ high, self.settled_hash[1] ^ low];
    }
}

/// Whether `block` observes no value, or one of the `reachable` values.
fn can_observe(block: &Block, reachable: &[bool]) -> bool {
    block.observed.is_none_or(|value| reachable[to_index(value)])
}

/// Adds the value that `block` writes to the `reachable` values. Returns whether the value is new.
fn add_written_value(block: &Block, reachable: &mut [bool]) -> bool {
    let Some(value) = block.final_value else { return false };
    let Some(is_reachable) = reachable.get_mut(to_index(value.id)) else { return false };
    let is_new = !*is_reachable;
    *is_reachable = true;
    is_new
}

/// Applies `change` to each counter that includes `block`.
fn update_demand(demand: &mut [Demand], block: &Block, change: impl Fn(&mut usize)) {
    if let Some(observed) = block.observed {
        let observed = &mut demand[to_index(observed)];
        change(&mut observed.observers);
        if block.is_required {
            change(&mut observed.required_observers);
        }
        if block.is_required && block.final_value.is_some() {
            change(&mut observed.replacers);
        }
    }
    if let Some(written) = block.final_value.and_then(|value| demand.get_mut(to_index(value.id))) {
        change(&mut written.writers);
    }
}
