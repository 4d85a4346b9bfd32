//! Divides a run into steps, each of which has one sentence.
//!
//! If several nodes do the same thing one after the other, the step ends with the last of them, so that its sentence
//! does not grow node by node. A node that is still missing when something new begins gets no step of its own.

use quorumscope_core::types::Time;

use super::observation::{Kind, Observation, Topic};
use super::{Caption, Conditions, Narrator, SEARCH_DEPTH, before, newest_first};
use crate::View;

/// The most words of a step. A longer one omits its principle, because its detail also gives a reason, and then that.
const MAX_WORDS: usize = 30;

/// The most observations of writes that are left out between a fault and its consequence. That is about three writes
/// of four replicas. A later consequence is no longer part of the fault's story.
const MAX_SKIPPED_WRITES: usize = 48;

impl Caption {
    /// The caption with at most [`MAX_WORDS`] words.
    pub(super) fn shortened(mut self) -> Self {
        if self.word_count() > MAX_WORDS {
            self.principle.clear();
        }
        if self.word_count() > MAX_WORDS {
            self.detail.clear();
        }
        self
    }
}

impl Narrator {
    /// The position of the first record from `position` on whose event ends a step.
    ///
    /// A step can have the same sentence as the one before it, because a more important episode goes on.
    #[must_use]
    pub fn next_step(&self, position: u64) -> Option<u64> {
        let first_in = |observations: &[Box<Observation>]| {
            let mut indexes = before(observations, position).len()..observations.len();
            indexes.find_map(|index| self.step_ended_by(observations, index))
        };
        first_in(&self.writes).into_iter().chain(first_in(&self.episodes)).min()
    }

    /// The position of the last record before `position` whose event ends a step.
    #[must_use]
    pub fn previous_step(&self, position: u64) -> Option<u64> {
        let last_in = |observations: &[Box<Observation>]| {
            let mut indexes = (0..before(observations, position).len()).rev();
            indexes.find_map(|index| self.step_ended_by(observations, index))
        };
        last_in(&self.writes).max(last_in(&self.episodes))
    }

    /// Describes the step that has just ended. `view` has the records before `position` folded.
    #[must_use]
    pub fn step_caption(&self, position: u64, view: &View, conditions: Conditions) -> Caption {
        let read_until = Time(view.at.0.saturating_sub(1));
        let mut moment = self.moment(position, view, read_until, conditions);
        moment.is_step = true;
        moment.caption().shortened()
    }

    /// The position of `observations[index]`, if it ends a step.
    fn step_ended_by(&self, observations: &[Box<Observation>], index: usize) -> Option<u64> {
        let (earlier, later) = observations.split_at_checked(index + 1)?;
        let observation = earlier.last()?;
        let latest_beginning = newest_first(earlier).find(|other| other.begins_step());
        let is_straggler = latest_beginning.is_some_and(|other| other.position > observation.first_position);
        let mut continuations = later.iter().take(SEARCH_DEPTH).take_while(|other| !other.begins_step());
        if is_straggler || continuations.any(|other| other.first_position == observation.first_position) {
            return None;
        }
        if observation.kind.topic() == Topic::Write && self.is_between_fault_and_consequence(observation.position) {
            return None;
        }
        Some(observation.position)
    }

    /// Whether a node has returned or begun to lie before `position`, and the consequence follows soon after it. Without
    /// this, routine writes would interrupt that story.
    fn is_between_fault_and_consequence(&self, position: u64) -> bool {
        let earlier = before(&self.episodes, position);
        let (Some(fault), Some(consequence)) = (earlier.last(), self.episodes.get(earlier.len())) else { return false };
        let write_count = before(&self.writes, consequence.position).len() - before(&self.writes, fault.position).len();
        matches!(fault.kind, Kind::Restarted | Kind::Healed | Kind::AttackBegan)
            && !matches!(consequence.kind.topic(), Topic::Fault | Topic::Compaction)
            && write_count <= MAX_SKIPPED_WRITES
    }
}
