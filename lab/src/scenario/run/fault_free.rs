//! Computes the fault-free period at the end of a run and its liveness deadline.
//!
//! The period begins when the last fault ends. `check::liveness` checks progress within it.

use quorumscope_core::types::{Time, TimeDelta};

use crate::check::liveness::{ELECTION_TIMEOUTS, FaultFreePeriod, byzantine_bound};
use crate::scenario::act::pattern_of;
use crate::scenario::document::{Scenario, Step, StepCommand};
use crate::sim::{ClientSetup, NodeSetup, TRUE_RATE_PPM};

/// The liveness bound for a Byzantine protocol.
fn byzantine_liveness_bound(scenario: &Scenario, view_timer: TimeDelta) -> TimeDelta {
    let nodes = u32::try_from(scenario.voters.len()).unwrap_or(u32::MAX);
    let retry = scenario.clients.iter().filter_map(ClientSetup::retry_timeout).max().unwrap_or_default();
    let latencies = scenario.network.between.iter().map(|pair| pair.latency.1).chain([scenario.network.latency.1]);
    byzantine_bound(nodes, view_timer, retry, latencies.max().unwrap_or_default())
}

/// Computes the fault-free period after the last fault. Its liveness bound uses the longest election timeout of any
/// node, on the slowest clock. For a waiting step, only its earliest time is known here.
pub(in crate::scenario) fn fault_free_period(scenario: &Scenario) -> FaultFreePeriod {
    let disturbed = |step: &Step| step.command.as_ref().and_then(|command| fault_end(command, step.at));
    let space_returns = scenario.own.iter().filter_map(|own| own.low_space).map(|(_, end)| Time(end.0));
    let begins = scenario.steps.iter().filter_map(disturbed).chain(space_returns).max().unwrap_or_default();
    let rates = scenario.steps.iter().filter_map(|step| match &step.command {
        Some(StepCommand::Drift { rate_ppm, .. }) => Some((*rate_ppm).max(1)),
        _ => None,
    });
    let slowest = rates.chain(scenario.own.iter().map(|own| own.rate_ppm.max(1))).fold(TRUE_RATE_PPM, u32::min);
    let slowed = |span: TimeDelta| TimeDelta(span.0.saturating_mul(u64::from(TRUE_RATE_PPM)) / u64::from(slowest));
    let settings = scenario.settings.of(scenario.protocol);
    let own = scenario.own.iter().flat_map(NodeSetup::all_settings);
    let timeouts = own.map(|settings| settings.of(scenario.protocol).longest_timeout());
    let longest = slowed(timeouts.fold(settings.longest_timeout(), TimeDelta::max));
    let (usual, hand_over) = if scenario.protocol.signs() {
        (byzantine_liveness_bound(scenario, longest), None)
    } else {
        (TimeDelta(longest.0.saturating_mul(ELECTION_TIMEOUTS)), Some(longest))
    };
    FaultFreePeriod { begins, within: settings.liveness_bound(usual), transfer: hand_over }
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
        _ => Some(at + pattern_of(command).and_then(|(pattern, _)| pattern.lasting).unwrap_or_default()),
    }
}
