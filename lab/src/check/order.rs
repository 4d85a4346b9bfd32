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

use super::block::{Block, NEVER, NOTHING, UNSEEN, Value, to_index};

/// Returns whether a linearization exists, or `None` if the budget `left` runs out. Each visit to a block costs one
/// step. `texts` is the highest value id.
pub(super) fn exists(blocks: &[Block], texts: usize, left: &mut u64) -> Option<bool> {
    Search::new(blocks, texts).run(left)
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
        order.sort_by_key(|at| key(&blocks[*at]));
        let mut list = Self { next: vec![0; blocks.len() + 1], previous: vec![0; blocks.len() + 1] };
        let mut last = 0;
        for at in order {
            (list.next[last], list.previous[at + 1]) = (at + 1, last);
            last = at + 1;
        }
        list.previous[0] = last;
        list
    }

    fn take(&mut self, at: usize) {
        let (previous, next) = (self.previous[at + 1], self.next[at + 1]);
        self.next[previous] = next;
        self.previous[next] = previous;
    }

    fn put_back(&mut self, at: usize) {
        let (previous, next) = (self.previous[at + 1], self.next[at + 1]);
        self.next[previous] = at + 1;
        self.previous[next] = at + 1;
    }

    fn iter(&self) -> impl Iterator<Item = usize> {
        core::iter::successors(self.next[0].checked_sub(1), |at| self.next[at + 1].checked_sub(1))
    }

    /// The first block other than `block`.
    fn first_except(&self, block: usize) -> Option<usize> {
        self.iter().find(|at| *at != block)
    }
}

/// Counts of the blocks not yet linearized that involve one value.
#[derive(Clone, Copy, Default)]
struct Demand {
    /// Blocks that observe the value.
    find: usize,
    /// Required blocks that observe the value.
    must_find: usize,
    /// Required blocks that observe and then overwrite the value.
    replace: usize,
    /// Blocks that write the value.
    leave: usize,
}

/// A candidate for the next block.
#[derive(Clone, Copy)]
struct Choice {
    block: usize,
    /// True if the block takes effect next, false if it never takes effect.
    happens: bool,
}

/// A backtracking point: the choice made, the previous value and the untried alternatives.
struct Decision {
    choice: Choice,
    before: Value,
    others: Vec<Choice>,
}

struct Search<'a> {
    blocks: &'a [Block],
    by_invocation: SortedList,
    by_response: SortedList,
    by_log_time: SortedList,
    has_log_time: bool,
    demand: Vec<Demand>,
    /// The number of required blocks that are not yet linearized.
    must: usize,
    value: Value,
    /// A random number for each block. The XOR over the settled blocks identifies their set (Zobrist hashing): 128 bits
    /// never collide in practice.
    names: Vec<[u64; 2]>,
    settled: [u64; 2],
}

impl<'a> Search<'a> {
    fn new(blocks: &'a [Block], texts: usize) -> Self {
        let mut rng = Rng::new(0, 0);
        let mut demand = vec![Demand::default(); texts + 1];
        for block in blocks {
            count(&mut demand, block, |number| *number += 1);
            if block.leaves.is_some_and(|value| value.until < NEVER) {
                demand[to_index(NOTHING)].leave = blocks.len(); // Expiry can empty the key without a write.
            }
        }
        Self {
            blocks,
            by_invocation: SortedList::new(blocks, |block| block.invoked),
            by_response: SortedList::new(blocks, |block| block.responded),
            by_log_time: SortedList::new(blocks, |block| block.log_time.0.0),
            has_log_time: blocks.iter().any(|block| block.log_time.1 > WallTime(0)),
            demand,
            must: blocks.iter().filter(|block| block.required).count(),
            value: Value::permanent(UNSEEN),
            names: blocks.iter().map(|_| [rng.bits(), rng.bits()]).collect(),
            settled: [0; 2],
        }
    }

    fn run(mut self, left: &mut u64) -> Option<bool> {
        let is_short = |text: &Demand| text.replace > text.leave || text.leave == 0 && text.must_find > 0;
        if self.demand.iter().any(is_short) {
            return Some(false);
        }
        let mut order: Vec<Decision> = Vec::new();
        let mut led_nowhere: BTreeSet<([u64; 2], Value)> = BTreeSet::new();
        let mut choices = self.choices(left)?;
        while self.must > 0 {
            if let Some(choice) = choices.pop() {
                let before = self.value;
                self.settle(choice);
                let next = self.choices(left)?;
                order.push(Decision { choice, before, others: core::mem::replace(&mut choices, next) });
                // Cache only configurations with several choices.
                if choices.len() > 1 && !led_nowhere.insert((self.settled, self.value)) {
                    choices.clear();
                }
            } else {
                let Some(Decision { choice, before, others }) = order.pop() else { return Some(false) };
                self.undo(choice, before);
                choices = others;
            }
        }
        Some(true)
    }

    /// Returns the candidates for the next block, with the most promising one last.
    fn choices(&self, left: &mut u64) -> Option<Vec<Choice>> {
        let mut choices: Vec<Choice> = Vec::new();
        for at in self.by_invocation.iter() {
            *left = left.checked_sub(1)?;
            let block = &self.blocks[at];
            let others_answered =
                self.by_response.first_except(at).map_or(u64::MAX, |other| self.blocks[other].responded);
            if others_answered < block.invoked {
                // Only the block with the earliest response is not constrained by that response.
                if self.by_response.iter().nth(1).is_none_or(|other| self.blocks[other].responded < block.invoked) {
                    break;
                }
                continue;
            }
            let others_from = self.by_log_time.first_except(at).map_or(NEVER, |other| self.blocks[other].log_time.0);
            if others_from < block.log_time.1 {
                continue;
            }
            let held = self.value.at(block.log_time.0);
            let leaves = block.leaves.map_or(held, |left| self.as_seen(left));
            if block.found.is_some_and(|found| found != held.text) || !self.may_replace(held, leaves, block) {
                continue;
            }
            // Writing the same value again may extend its lifetime.
            let is_found = block.found.is_some() && (block.leaves.is_none() || !self.has_log_time);
            let changes_nothing = leaves == held && (is_found || held.text == UNSEEN);
            if block.required && changes_nothing {
                return Some(vec![Choice { block: at, happens: true }]);
            }
            if !block.required && (leaves == held || leaves.text == UNSEEN) {
                continue;
            }
            let alike = |other: &&mut Choice| {
                let other = &self.blocks[other.block];
                other.found == block.found && other.leaves.map(|left| self.as_seen(left)) == Some(leaves)
            };
            match choices.iter_mut().find(alike) {
                Some(other) if self.blocks[other.block].responded <= block.responded => {}
                Some(other) => other.block = at,
                None => choices.push(Choice { block: at, happens: true }),
            }
        }
        if choices.len() > 1 {
            *left = left.checked_sub(choices.len() as u64 * self.by_invocation.iter().count() as u64)?;
            choices.retain(|choice| self.is_feasible(choice.block));
        }
        small_sort::sort(&mut choices, |one, other| {
            self.blocks[one.block].responded > self.blocks[other.block].responded
        });
        // A pending operation with an earlier log time can block the search, so also try dropping it.
        if let Some(block) = self.blocking() {
            choices.insert(0, Choice { block, happens: false });
        }
        Some(choices)
    }

    /// Finds an optional block with an earlier log time than the next required block.
    fn blocking(&self) -> Option<usize> {
        let log_times = |at: &usize| self.blocks[*at].log_time;
        let next = self.by_log_time.iter().find(|at| self.blocks[*at].required).filter(|_| self.has_log_time)?;
        let mut earlier = self.by_log_time.iter().take_while(|at| log_times(at).0 < log_times(&next).1);
        earlier.find(|at| !self.blocks[*at].required)
    }

    /// Returns whether all blocks that must observe the current value can still do so after `block`.
    fn may_replace(&self, held: Value, leaves: Value, block: &Block) -> bool {
        let Demand { must_find, replace, leave, .. } = self.demand_of(held);
        let itself = usize::from(block.found.is_some() && block.required);
        held.text == leaves.text || replace - itself <= leave && (leave > 0 || must_find == itself)
    }

    /// Maps a value that never expires and that no remaining block observes to `UNSEEN`.
    fn as_seen(&self, value: Value) -> Value {
        let is_seen = value.until < NEVER || self.demand_of(value).find > 0;
        if is_seen { value } else { Value::permanent(UNSEEN) }
    }

    /// Returns whether every remaining required block could still observe its value if `block` went next.
    fn is_feasible(&self, block: usize) -> bool {
        let next = self.by_response.first_except(block).map(|next| &self.blocks[next]);
        let Some(next) = next.filter(|next| next.required) else { return true };
        // A block invoked after the response of `next` must come after `next`.
        let comes = self.values_after(block, next.responded);
        next.found.is_none_or(|found| comes[to_index(found)]) && {
            let comes = self.values_after(block, u64::MAX);
            let mut rest = self.by_invocation.iter().filter(|at| *at != block).map(|at| &self.blocks[at]);
            rest.all(|other| !other.required || other.found.is_none_or(|found| comes[to_index(found)]))
        }
    }

    /// Returns the set of values reachable after `block` through any sequence of operations invoked before `end`.
    fn values_after(&self, block: usize, end: u64) -> Vec<bool> {
        let mut comes = vec![false; self.demand.len()];
        let come = |comes: &mut Vec<bool>, value: Option<Value>| {
            let text = value.and_then(|value| comes.get_mut(to_index(value.text)));
            text.is_some_and(|comes| !core::mem::replace(comes, true))
        };
        comes[to_index(NOTHING)] = self.has_log_time; // Values expire.
        come(&mut comes, self.blocks[block].leaves);
        let mut goes_on = true;
        while core::mem::take(&mut goes_on) {
            let others = self.by_invocation.iter().filter(|at| *at != block).map(|at| &self.blocks[at]);
            for other in others.take_while(|other| other.invoked <= end) {
                if other.found.is_none_or(|found| comes[to_index(found)]) {
                    goes_on |= come(&mut comes, other.leaves);
                }
            }
        }
        comes
    }

    fn demand_of(&self, value: Value) -> Demand {
        self.demand.get(to_index(value.text)).copied().unwrap_or_default()
    }

    fn settle(&mut self, choice: Choice) {
        let at = choice.block;
        let block = &self.blocks[at];
        self.lists().into_iter().for_each(|list| list.take(at));
        count(&mut self.demand, block, |number| *number -= 1);
        self.must -= usize::from(block.required);
        self.toggle_hash(at);
        if choice.happens {
            let held = self.value.at(block.log_time.0);
            self.value = block.leaves.unwrap_or(held);
        }
        self.value = self.as_seen(self.value);
    }

    fn undo(&mut self, choice: Choice, before: Value) {
        let at = choice.block;
        self.lists().into_iter().for_each(|list| list.put_back(at));
        count(&mut self.demand, &self.blocks[at], |number| *number += 1);
        self.must += usize::from(self.blocks[at].required);
        self.toggle_hash(at);
        self.value = before;
    }

    fn lists(&mut self) -> [&mut SortedList; 3] {
        [&mut self.by_invocation, &mut self.by_response, &mut self.by_log_time]
    }

    /// Toggles block `at` in the Zobrist hash of the settled set.
    fn toggle_hash(&mut self, at: usize) {
        let [high, low] = self.names[at];
        self.settled = [self.settled[0] ^ high, self.settled[1] ^ low];
    }
}

fn count(demand: &mut [Demand], block: &Block, change: impl Fn(&mut usize)) {
    if let Some(found) = block.found {
        change(&mut demand[to_index(found)].find);
        if block.required {
            change(&mut demand[to_index(found)].must_find);
        }
        if block.required && block.leaves.is_some() {
            change(&mut demand[to_index(found)].replace);
        }
    }
    if let Some(left) = block.leaves.and_then(|value| demand.get_mut(to_index(value.text))) {
        change(&mut left.leave);
    }
}
