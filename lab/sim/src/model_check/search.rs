//! The search over reachable states.
//!
//! The search is breadth-first, so the first counterexample is a shortest one. For each visited state it keeps only the
//! key and the predecessor, and it replays the path to a violation from the start. The caller limits time and memory:
//! [`Search::advance`] does a bounded amount of work.

use super::bounds::{Bounds, BoundsError};
use super::check::Finding;
use super::cluster::{Model, Successors};
use super::describe;
use super::hash::HashIndex;
use super::moves::Move;

/// The status of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchStatus {
    /// There is more to explore.
    Running,
    /// Every state within the bounds was visited without a violation.
    Exhausted,
    /// A property is violated.
    Violated,
}

/// The statistics of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SearchStats {
    /// The number of distinct states.
    pub states: u64,
    /// Transitions taken, including those to known states.
    pub transitions: u64,
    /// The search depth: all states up to this many steps from the initial state have been explored.
    pub depth: u64,
    /// Unexplored states of the current level and the next.
    pub queued: u64,
    /// The number of distinct single-node states.
    pub node_states: u64,
    /// The number of distinct single-node transitions.
    pub node_steps: u64,
    /// The approximate memory use in bytes.
    pub bytes: u64,
}

/// A shortest path to a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counterexample {
    /// The name of the violated property.
    pub property: &'static str,
    /// A description of the violation.
    pub detail: String,
    /// The steps, as text.
    pub steps: Vec<String>,
}

/// A move that violates a property.
#[derive(Clone)]
struct ViolatingMove {
    /// The number of the state in which the move is taken.
    state_number: u32,
    step: Move,
    finding: Finding,
}

/// An exhaustive search.
pub struct Search {
    model: Model,
    visited: HashIndex,
    /// The first predecessor of each state.
    parents: Vec<u32>,
    /// The states of this level that are still to be explored, and their numbers.
    level: Vec<u32>,
    level_numbers: Vec<u32>,
    /// The position in `level_numbers` of the next state to explore.
    cursor: usize,
    /// The states of the next level.
    next_level: Vec<u32>,
    next_level_numbers: Vec<u32>,
    successors: Successors,
    depth: u64,
    transitions: u64,
    violation: Option<ViolatingMove>,
}

impl Search {
    /// Creates a search at the initial state.
    ///
    /// # Errors
    /// Fails if a bound is out of range.
    pub fn new(bounds: Bounds) -> Result<Self, BoundsError> {
        bounds.validate()?;
        let mut model = Model::new(bounds);
        let initial_state = model.initial_state();
        let mut visited = HashIndex::new();
        visited.insert(model.canonical_key(&initial_state));
        Ok(Self {
            model,
            visited,
            parents: vec![0],
            level: initial_state,
            level_numbers: vec![0],
            cursor: 0,
            next_level: Vec::new(),
            next_level_numbers: Vec::new(),
            successors: Successors::default(),
            depth: 0,
            transitions: 0,
            violation: None,
        })
    }

    /// Keeps idle messages in flight, which enlarges the state space.
    #[cfg(test)]
    pub(super) fn keep_idle_messages(&mut self) {
        self.model.keeps_idle_messages = true;
    }

    /// Explores `states` more states, stopping early if the search ends.
    pub fn advance(&mut self, states: u32) -> SearchStatus {
        for _ in 0..states {
            if self.violation.is_some() {
                return SearchStatus::Violated;
            }
            if self.cursor == self.level_numbers.len() && !self.begin_next_level() {
                return SearchStatus::Exhausted;
            }
            self.explore_next_state();
        }
        if self.violation.is_some() { SearchStatus::Violated } else { SearchStatus::Running }
    }

    /// Goes on to the next level. Returns whether it has any states.
    fn begin_next_level(&mut self) -> bool {
        if self.next_level_numbers.is_empty() {
            return false;
        }
        self.depth += 1;
        self.cursor = 0;
        self.level = std::mem::take(&mut self.next_level);
        self.level_numbers = std::mem::take(&mut self.next_level_numbers);
        true
    }

    fn explore_next_state(&mut self) {
        let width = self.model.state_width();
        let number = self.level_numbers[self.cursor];
        let state = &self.level[self.cursor * width..(self.cursor + 1) * width];
        self.cursor += 1;
        self.model.compute_successors(state, &mut self.successors);
        self.transitions += self.successors.moves.len() as u64;
        if let Some((step, finding)) = self.successors.violation.take() {
            self.transitions += 1;
            self.violation = Some(ViolatingMove { state_number: number, step, finding });
            return;
        }
        for successor in self.successors.states.chunks_exact(width) {
            let (successor_number, is_new) = self.visited.insert(self.model.canonical_key(successor));
            if is_new {
                self.parents.push(number);
                self.next_level.extend_from_slice(successor);
                self.next_level_numbers.push(successor_number);
            }
        }
    }

    /// The statistics so far.
    #[must_use]
    pub fn stats(&self) -> SearchStats {
        let (node_states, node_steps) = self.model.interned_counts();
        let word_count = self.parents.capacity()
            + self.level.capacity()
            + self.level_numbers.capacity()
            + self.next_level.capacity()
            + self.next_level_numbers.capacity();
        SearchStats {
            states: self.visited.len() as u64,
            transitions: self.transitions,
            depth: self.depth,
            queued: (self.level_numbers.len() - self.cursor + self.next_level_numbers.len()) as u64,
            node_states,
            node_steps,
            bytes: self.visited.memory_bytes() + (word_count * size_of::<u32>()) as u64 + self.model.memory_bytes(),
        }
    }

    /// The bounds that are explored.
    #[must_use]
    pub fn bounds(&self) -> &Bounds {
        &self.model.bounds
    }

    /// The path to the violation, if one was found.
    pub fn counterexample(&mut self) -> Option<Counterexample> {
        let ViolatingMove { state_number, step, finding: (property, detail) } = self.violation.clone()?;

        // Walk back to the initial state, whose number is 0.
        let mut keys = Vec::new();
        let mut number = state_number;
        while number != 0 {
            keys.push(self.visited.key(number));
            number = self.parents[number as usize];
        }

        // Replay that path, and describe each step.
        let mut state = self.model.initial_state();
        let mut steps = Vec::new();
        let mut successors = Successors::default();
        for key in keys.into_iter().rev() {
            self.model.compute_successors(&state, &mut successors);
            let width = self.model.state_width();
            // The search expanded the first successor with this key, so take the same one.
            let position =
                successors.states.chunks_exact(width).position(|next| self.model.canonical_key(next) == key)?;
            let after = successors.states[position * width..(position + 1) * width].to_vec();
            steps.push(describe::describe_step(&self.model, &state, successors.moves[position], &after));
            state = after;
        }
        steps.push(describe::describe_last_step(&self.model, &state, step));
        Some(Counterexample { property, detail, steps })
    }
}
