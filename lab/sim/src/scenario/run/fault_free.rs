//! Computes the fault-free period at the end of a run and its liveness deadline.
//!
//! The period begins when the last fault ends. `check::liveness` checks progress within it.

use quorumscope_core::types::{Time, TimeDelta};

use crate::check::liveness::{ELECTION_TIMEOUTS, FaultFreePeriod, byzantine_bound};
use crate::scenario::act::pattern_of;
use crate::scenario::document::{Scenario, StepCommand};
use crate::sim::{ClientSetup, NodeSetup, TRUE_RATE_PPM};

/// The liveness bound for a Byzantine protocol.
fn byzantine_liveness_bound(scenario: &Scenario, view_timeout: TimeDelta) -> TimeDelta {
    let node_count = u32::try_from(scenario.voters.len()).unwrap_or(u32::MAX);
    let retry_timeout = scenario.clients.iter().filter_map(ClientSetup::retry_timeout).max().unwrap_or_default();
    let (_, local_latency) = scenario.network.latency;
    let zone_latencies = scenario.network.between.iter().map(|pair| pair.latency).map(|(_, longest)| longest);
    byzantine_bound(node_count, view_timeout, retry_timeout, zone_latencies.fold(local_latency, TimeDelta::max))
}

/// Computes the fault-free period after the last fault. Its liveness bound uses the longest election timeout of any
/// node, on the slowest clock. For a waiting step, only its earliest time is known here.
pub(in crate::scenario) fn fault_free_period(scenario: &Scenario) -> FaultFreePeriod {
    let begins = last_fault_end(scenario);
    let settings = scenario.settings.for_protocol(scenario.protocol);
    let timeout = longest_timeout(scenario);
    let (default_bound, transfer) = if scenario.protocol.is_bft() {
        (byzantine_liveness_bound(scenario, timeout), None)
    } else {
        (TimeDelta(timeout.0.saturating_mul(ELECTION_TIMEOUTS)), Some(timeout))
    };
    FaultFreePeriod { begins, within: settings.liveness_bound(default_bound), transfer }
}

/// The time at which the last fault ends, including periods of low disk space.
fn last_fault_end(scenario: &Scenario) -> Time {
    let step_ends = scenario.steps.iter().filter_map(|step| fault_end(step.command.as_ref()?, step.at));
    let low_space_ends = scenario.node_overrides.iter().filter_map(|node| node.low_space).map(|(_, end)| Time(end.0));
    step_ends.chain(low_space_ends).max().unwrap_or_default()
}

/// The longest timeout of any node, in true time, if it runs on the slowest clock.
fn longest_timeout(scenario: &Scenario) -> TimeDelta {
    let mut longest = scenario.settings.for_protocol(scenario.protocol).longest_timeout();
    for settings in scenario.node_overrides.iter().flat_map(NodeSetup::all_settings) {
        longest = longest.max(settings.for_protocol(scenario.protocol).longest_timeout());
    }
    TimeDelta(longest.0.saturating_mul(u64::from(TRUE_RATE_PPM)) / u64::from(slowest_rate_ppm(scenario)))
}

/// The rate of the slowest clock, from 1 to [`TRUE_RATE_PPM`].
fn slowest_rate_ppm(scenario: &Scenario) -> u32 {
    let mut slowest_ppm = scenario.node_overrides.iter().map(|node| node.rate_ppm).fold(TRUE_RATE_PPM, u32::min);
    for step in &scenario.steps {
        if let Some(StepCommand::Drift { rate_ppm, .. }) = &step.command {
            slowest_ppm = slowest_ppm.min(*rate_ppm);
        }
    }
    slowest_ppm.max(1)
}

/// The end of the fault that a command starts at `at`; `None` if the command is not a fault.
pub(super) fn fault_end(command: &StepCommand, at: Time) -> Option<Time> {
    match command {
        StepCommand::Propose { .. }
        | StepCommand::ProposeAs { .. }
        | StepCommand::Ask { .. }
        | StepCommand::Read { .. }
        | StepCommand::Reconfigure { .. }
        | StepCommand::Timeout(_) => None,
        _ => {
            let duration = pattern_of(command).and_then(|(pattern, _)| pattern.lasting);
            Some(at + duration.unwrap_or_default())
        }
    }
}
