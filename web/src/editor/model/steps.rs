//! Moving and deleting the steps of a scenario.

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::{Scenario, Step};

/// Moves the timed step at `index` to `new_time`, together with the steps that wait for it.
///
/// Returns the changed scenario and the step's new index, or `None` if there is no such step or nothing would change.
pub(super) fn move_step(scenario: &Scenario, index: usize, new_time: Time) -> Option<(Scenario, usize)> {
    let new_time = new_time.min(scenario.until);
    let timed_step = scenario.steps.get(index)?;
    let old_time = timed_step.at;
    if timed_step.wait.is_some() || old_time == new_time {
        return None;
    }

    let waiting_steps =
        scenario.steps[index + 1..].iter().take_while(|step| step.wait.is_some() && step.at == old_time);
    let end = index + 1 + waiting_steps.count();

    let mut changed = scenario.clone();
    changed.steps.drain(index..end);
    let new_index = changed.steps.partition_point(|step| step.at <= new_time);
    for (offset, step) in scenario.steps[index..end].iter().enumerate() {
        // `after` counts the events before the step's old time.
        changed.steps.insert(new_index + offset, Step { at: new_time, after: None, ..step.clone() });
    }
    Some((changed, new_index))
}

/// Deletes the step at `index`. If the scenario still needs a name that the step binds, only its action is deleted.
pub(super) fn delete_step(scenario: &Scenario, index: usize) -> Option<Scenario> {
    let step = scenario.steps.get(index)?;
    let mut changed = scenario.clone();
    changed.steps.remove(index);

    let has_action = step.command.is_some() || !step.expect.is_empty();
    if has_action && !step.bind.is_empty() && Scenario::from_toml(&changed.to_toml()).is_err() {
        changed.steps.insert(index, Step { command: None, expect: Vec::new(), ..step.clone() });
    }
    Some(changed)
}
