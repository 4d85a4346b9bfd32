//! Moving and deleting the steps of a scenario.

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::{Scenario, Step};

/// Moves the timed step at `index` to the time `to`, together with the steps that wait for it.
///
/// Returns the changed scenario and the step's new index, or `None` if there is no such step or nothing would change.
pub(super) fn moved(scenario: &Scenario, index: usize, to: Time) -> Option<(Scenario, usize)> {
    let to = to.min(scenario.until);
    let first = scenario.steps.get(index)?;
    let from = first.at;
    if first.wait.is_some() || from == to {
        return None;
    }

    let followers = scenario.steps[index + 1..].iter().take_while(|step| step.wait.is_some() && step.at == from);
    let end = index + 1 + followers.count();
    let mut changed = scenario.clone();
    changed.steps.drain(index..end);
    let new_index = changed.steps.partition_point(|step| step.at <= to);
    for (offset, step) in scenario.steps[index..end].iter().enumerate() {
        // `after` counts the events before the step's old time.
        changed.steps.insert(new_index + offset, Step { at: to, after: None, ..step.clone() });
    }
    Some((changed, new_index))
}

/// Deletes the step at `index`. If the scenario still needs a name that the step binds, only its action is deleted.
pub(super) fn deleted(scenario: &Scenario, index: usize) -> Option<Scenario> {
    let step = scenario.steps.get(index)?;
    let mut changed = scenario.clone();
    changed.steps.remove(index);
    let has_action = step.command.is_some() || !step.expect.is_empty();
    if has_action && !step.bind.is_empty() && Scenario::from_toml(&changed.to_toml()).is_err() {
        changed.steps.insert(index, Step { command: None, expect: Vec::new(), ..step.clone() });
    }
    Some(changed)
}
