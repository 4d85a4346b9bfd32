//! Edits that make a scenario smaller: less time, fewer nodes, fewer requests and simpler settings.
//!
//! An edit may change the outcome of the run. `shrink` decides which edits to keep.

use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::quorum::max_faulty;
use quorumscope_core::types::{NodeId, Time, TimeDelta};

use crate::scenario::{Groups, Run, Scenario, Selector, StepCommand};
use crate::sim::Workload;

/// Edits that each remove one complication from the setup.
pub(super) const SIMPLIFICATIONS: [fn(&mut Scenario); 12] = [
    |scenario| scenario.machine.change_history = false,
    |scenario| scenario.machine.apply_latency = None,
    |scenario| scenario.machine.max_backlog_bytes = None,
    |scenario| scenario.node_overrides.clear(),
    keep_settings_at_restarts,
    |scenario| edit_workloads(scenario, |workload| workload.session_operations = 0),
    |scenario| edit_workloads(scenario, |workload| workload.large_value_bytes = 0),
    |scenario| scenario.network.drop_ppm = 0,
    |scenario| scenario.network.duplicate_ppm = 0,
    |scenario| scenario.zones.clear(),
    |scenario| scenario.machine.kind = MachineKind::Kv,
    |scenario| scenario.machine.open_sessions = scenario.clients.iter().map(|client| client.id).max(),
];

fn edit_workloads(scenario: &mut Scenario, edit: fn(&mut Workload)) {
    for workload in scenario.clients.iter_mut().filter_map(|client| client.workload.as_mut()) {
        edit(workload);
    }
}

fn keep_settings_at_restarts(scenario: &mut Scenario) {
    for node in &mut scenario.node_overrides {
        node.restarts.clear();
    }
}

/// Removes the period of `length` that starts at `from`. Steps inside the period move to its start, so their faults are
/// still in effect afterwards.
pub(super) fn remove_period(scenario: &mut Scenario, from: Time, length: TimeDelta) {
    let shift = |at: Time| Time(at.0.saturating_sub(length.0)).max(from).min(at);
    for step in &mut scenario.steps {
        step.at = shift(step.at);
    }
    scenario.end_at(shift(scenario.until));
}

/// The smallest cluster size worth trying. The cluster still tolerates one fault, and as many Byzantine nodes as
/// before: with more than f of them, a run would fail for a different reason.
pub(super) fn min_nodes(scenario: &Scenario) -> usize {
    if !scenario.protocol.is_bft() {
        return 3;
    }
    let has_byzantine = scenario.steps.iter().any(|step| matches!(step.command, Some(StepCommand::Byzantine { .. })));
    let tolerated = if has_byzantine { max_faulty(scenario.voters.len() as u32).max(1) } else { 1 };
    3 * tolerated as usize + 1
}

/// Keeps the first `count` nodes, and drops the steps that cannot run without the others. Finding those steps takes one
/// run; returns its number of events.
pub(super) fn keep_nodes(scenario: &mut Scenario, count: usize) -> u64 {
    scenario.nodes.truncate(count);
    let nodes = scenario.nodes.clone();
    let is_kept = |node: &NodeId| nodes.contains(node);
    scenario.voters.retain(is_kept);
    scenario.node_names.retain(|(node, _)| is_kept(node));
    scenario.node_overrides.retain(|overrides| is_kept(&overrides.node));
    for zone in &mut scenario.zones {
        zone.nodes.retain(is_kept);
    }
    scenario.zones.retain(|zone| !zone.nodes.is_empty());

    for step in &mut scenario.steps {
        if let Some(StepCommand::Partition(Groups::Listed(groups))) = &mut step.command {
            for group in groups.iter_mut() {
                group.retain(|selector| !matches!(selector, Selector::Node(node) if !is_kept(node)));
            }
            groups.retain(|group| !group.is_empty());
        }
    }

    // A lenient run reports the steps that need a removed node.
    let Ok(mut run) = Run::new(scenario) else { return 0 };
    run.set_recording(false);
    run.set_lenient(true);
    run.run_to_end();
    let skipped = run.take_skipped();
    let mut step_number = 0;
    scenario.steps.retain(|_| {
        step_number += 1;
        skipped.iter().all(|(_, error)| error.number != step_number)
    });
    run.simulation().events()
}

/// The number of generated operations of the client at `index`; 0 if its workload is endless and cannot be shortened.
pub(super) fn operation_count(scenario: &Scenario, index: usize) -> u32 {
    match scenario.clients.get(index).and_then(|client| client.workload) {
        Some(workload) if !workload.endless => workload.operations,
        Some(_) | None => 0,
    }
}

/// Sets the number of generated operations of the client at `index`. A count of 0 removes its workload.
pub(super) fn set_operation_count(scenario: &mut Scenario, index: usize, count: u32) {
    let Some(client) = scenario.clients.get_mut(index) else { return };
    if count == 0 {
        client.workload = None;
    } else if let Some(workload) = &mut client.workload {
        workload.operations = count;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_scenario(text: &str) -> Scenario {
        Scenario::from_toml(text).expect("a scenario")
    }

    #[test]
    fn removed_period_keeps_its_faults() {
        let mut scenario = parse_scenario(
            "protocol = 'raft'\nnodes = 3\nuntil = '4s'\n\
             step = [{ at = '500ms', crash = 'n1' }, { at = '2s', crash = 'n2' }, { at = '3500ms', restart = 'n1' }]",
        );
        remove_period(&mut scenario, Time(1_000_000), TimeDelta(2_000_000));
        let times_ms: Vec<u64> = scenario.steps.iter().map(|step| step.at.0 / 1_000).collect();
        assert_eq!(times_ms, [500, 1_000, 1_500]);
        assert_eq!(scenario.until, Time(2_000_000));
    }

    #[test]
    fn removed_nodes_leave_partitions_and_steps() {
        let text =
            |nodes: u32, steps: &str| format!("protocol = 'raft'\nnodes = {nodes}\nuntil = '3ms'\nstep = [{steps}]");
        let mut scenario = parse_scenario(&text(
            5,
            "{ at = '1ms', crash = 'n5' }, { at = '2ms', partition = [['n1', 'n4'], ['rest']] }",
        ));
        keep_nodes(&mut scenario, 3);
        assert_eq!(scenario, parse_scenario(&text(3, "{ at = '2ms', partition = [['n1'], ['rest']] }")));
    }

    #[test]
    fn byzantine_nodes_stay_within_tolerance() {
        let honest = "protocol = 'pbft'\nnodes = 7\n";
        let byzantine = format!("{honest}step = [{{ at = '1s', byzantine = {{ node = 'n1', as = ['silent'] }} }}]");
        assert_eq!(min_nodes(&parse_scenario(honest)), 4);
        assert_eq!(min_nodes(&parse_scenario(&byzantine)), 7);
    }
}
