//! Orders the beginnings and ends of a scenario's steps while the scenario is still being edited.
//!
//! The nemesis changes only the future of the scenario, and the order within an instant depends only on the steps. The
//! final scenario therefore replays the run exactly. All times are relative to the start of the scenario.

use std::collections::BTreeSet;

use quorumscope_core::types::Time;

use super::scenario::{Action, Step};

/// Identifies a step. Ids are ordered as the steps of the final scenario are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StepId {
    /// The start time of the step.
    pub(super) at: Time,
    index: usize,
}

/// The beginning or the end of a step. Within an instant, old faults end before new steps begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Transition {
    End,
    Begin,
}

pub(super) struct StepQueue {
    /// A cancelled step is `None`.
    steps: Vec<Option<Step>>,
    /// The number of steps in the original scenario.
    original_len: usize,
    pending: BTreeSet<(Time, Transition, StepId)>,
    /// If set, the requests of the original scenario are cancelled as they become due.
    pub(super) suppresses_load: bool,
}

impl StepQueue {
    pub(super) fn new(steps: &[Step]) -> Self {
        let original_len = steps.len();
        let mut step_queue = Self { steps: Vec::new(), original_len, pending: BTreeSet::new(), suppresses_load: false };
        for step in steps {
            step_queue.add(step.at, step.action.clone());
        }
        step_queue
    }

    pub(super) fn add(&mut self, at: Time, action: Action) -> StepId {
        let id = StepId { at, index: self.steps.len() };
        self.steps.push(Some(Step { at, action }));
        self.pending.insert((at, Transition::Begin, id));
        id
    }

    /// Ends a fault at `now`, unless it has already ended.
    pub(super) fn end_early(&mut self, id: StepId, now: Time) {
        let Some(step) = &mut self.steps[id.index] else { return };
        let Some(duration) = step.action.duration_mut() else { return };
        if self.pending.remove(&(id.at + *duration, Transition::End, id)) {
            self.pending.insert((now, Transition::End, id));
        }
        *duration = (now - id.at).min(*duration);
    }

    pub(super) fn next_time(&self) -> Option<Time> {
        self.pending.first().map(|(at, ..)| *at)
    }

    /// Removes the next transition. Returns `None` if there is none, or if its step is cancelled.
    pub(super) fn pop(&mut self) -> Option<(Transition, StepId, Action)> {
        let (at, transition, id) = self.pending.pop_first()?;
        let step = &mut self.steps[id.index];
        if self.suppresses_load && id.index < self.original_len {
            step.take_if(|step| matches!(step.action, Action::Request(..)));
        }

        let mut action = step.as_ref()?.action.clone();
        if transition == Transition::Begin
            && let Some(duration) = action.duration_mut()
        {
            self.pending.insert((at + *duration, Transition::End, id));
        }
        Some((transition, id, action))
    }

    /// Cancels the steps that have not begun, and returns the faults that are still active.
    pub(super) fn close(&mut self) -> Vec<(StepId, Action)> {
        let mut active = Vec::new();
        for (_, transition, id) in core::mem::take(&mut self.pending) {
            let step = &mut self.steps[id.index];
            match transition {
                Transition::Begin => *step = None,
                Transition::End => {
                    if let Some(step) = step {
                        active.push((id, step.action.clone()));
                    }
                }
            }
        }
        active
    }

    /// The steps that were not cancelled, in the order in which they were added.
    pub(super) fn steps(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().flatten()
    }
}
