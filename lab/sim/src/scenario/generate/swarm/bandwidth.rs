//! Generates runs on links of limited bandwidth.
//!
//! Some runs keep their faults and settings, and only get the limit. The small messages of those never occupy a link
//! for long. So other runs have the default settings, large values and a large state, which a node must fetch before
//! the cluster can commit again.

use std::num::NonZeroU32;

use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, NodeId, Time, TimeDelta};

use super::settings::uses_preset;
use super::{one_in, one_of};
use crate::protocols::Feature;
use crate::scenario::document::{Scenario, Selector, Step, StepCommand};
use crate::scenario::run::fault_free_period;
use crate::sim::{ClientSetup, Workload};

/// The RNG stream for these choices.
const RNG_STREAM: u64 = 0x_BA2D;

/// 1 Mbit/s, in bytes per second.
const MBIT: u32 = 125_000;

/// The most large values in a state. A larger state has larger values.
const MAX_VALUES: u32 = 64;

/// The number of small operations, which is enough for the peers to discard the start of their logs.
const SMALL_OPERATIONS: u32 = 300;

/// So many keys make it rare that a write replaces another.
const KEYS: u32 = 100_000;

/// The time that is allowed for an operation, in link delays and without its value.
const HOPS_PER_OPERATION: u64 = 12;

/// The time that is allowed for a value, as a multiple of its time on one link.
const TRANSMISSIONS_PER_VALUE: u64 = 8;

/// The upper ends of the ranges from which a run with bulk data is drawn.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    /// In bytes per second. The lower end is 1 Mbit/s.
    pub bandwidth: u32,
    /// The size of the whole state.
    pub state_bytes: u32,
    /// The size of one value.
    pub value_bytes: u32,
}

impl Scale {
    /// Transfers outlast several election timeouts, but such a run costs no more than others.
    const SWARM: Self = Self { bandwidth: 4 * MBIT, state_bytes: 1_000_000, value_bytes: 200_000 };
}

/// The use of limited links in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkPlan {
    Unlimited,
    /// The usual faults occur on links with this many bytes per second.
    Limited(u32),
    /// See [`generate_bulk`].
    Bulk,
}

impl LinkPlan {
    /// Draws the plan. An eighth of the seeds get each kind of limited links.
    pub(super) fn draw(seed: u64) -> Self {
        // The papers leave out flow control, so their presets promise no progress on limited links.
        if uses_preset(seed) {
            return Self::Unlimited;
        }
        let rng = &mut Rng::new(seed, RNG_STREAM);
        match rng.below(6) {
            0 => Self::Limited(one_of(rng, [MBIT, 4 * MBIT, 100 * MBIT])),
            1 => Self::Bulk,
            _ => Self::Unlimited,
        }
    }
}

/// Limits the links of a complete scenario, and lengthens it by the time that its data may need on them.
pub(super) fn limit_links(scenario: &mut Scenario, bandwidth: u32) {
    let unlimited_bound = fault_free_period(scenario).within;
    scenario.network.bandwidth = NonZeroU32::new(bandwidth);
    let extra_us = fault_free_period(scenario).within.0.saturating_sub(unlimited_bound.0);
    scenario.until = scenario.until + TimeDelta(2 * extra_us);
}

/// Like [`generate_bulk`], at the scale of a swarm.
pub(super) fn generate_swarm_bulk(scenario: Scenario) -> Scenario {
    generate_bulk(scenario, Scale::SWARM)
}

/// Completes an empty scenario. The last voter misses the writes of a large state. It returns when so many others have
/// crashed that the cluster needs it.
pub fn generate_bulk(mut scenario: Scenario, scale: Scale) -> Scenario {
    let rng = &mut Rng::new(scenario.seed, RNG_STREAM + 1);
    scenario.about = "A node returns to a cluster with large values and slow links.".into();
    scenario.network.bandwidth = NonZeroU32::new(random_magnitude(rng, MBIT, scale.bandwidth));
    let max_latency = TimeDelta::from_millis(one_of(rng, [1, 5, 15]));
    scenario.network.latency = (TimeDelta(max_latency.0 / 3), max_latency);

    let state_bytes = random_magnitude(rng, scale.state_bytes / 16, scale.state_bytes);
    let value_bytes = random_magnitude(rng, state_bytes / MAX_VALUES, scale.value_bytes.min(state_bytes));
    // Half of a workload's operations are writes.
    let large_operations = 2 * (state_bytes / value_bytes);
    let small_operations = if one_in(rng, 4) { 1 } else { SMALL_OPERATIONS };
    let value_time = scenario.network.transmission_time(TRANSMISSIONS_PER_VALUE * u64::from(value_bytes));
    let think = (TimeDelta::from_millis(1), TimeDelta::from_millis(2));
    let large_workload = Workload { value_bytes, ..Workload::new(large_operations, KEYS, think) };
    let small_workload = Workload::new(small_operations, 1, think);
    let manual_client = |id| ClientSetup::manual(ClientId(id));
    scenario.clients = vec![
        manual_client(1),
        ClientSetup { workload: Some(small_workload), ..manual_client(2) },
        ClientSetup {
            workload: Some(large_workload),
            timeout: TimeDelta(manual_client(3).timeout.0 + value_time.0),
            ..manual_client(3)
        },
    ];

    let operation_us = HOPS_PER_OPERATION * (max_latency.0 + scenario.disk.1.0);
    let writing_us = u64::from(small_operations + large_operations) * operation_us;
    let transmitting_us = u64::from(large_operations / 2) * value_time.0;
    let written_at = Time(writing_us + transmitting_us) + TimeDelta::from_secs(5);
    add_steps(&mut scenario, written_at, rng);

    let period = fault_free_period(&scenario);
    scenario.until = period.deadline() + period.within;
    scenario
}

/// Adds the outage of the last voter, which ends soon after `written_at`, and a write that needs it.
fn add_steps(scenario: &mut Scenario, written_at: Time, rng: &mut Rng) {
    let voters = scenario.voters.clone();
    let select = |nodes: &[NodeId]| nodes.iter().copied().map(Selector::Node).collect::<Vec<_>>();
    let after = |seconds| written_at + TimeDelta::from_secs(seconds);
    let tolerated_faults = scenario.protocol.tolerated_faults(voters.len() as u32) as usize;
    let (peers, absent_node) = voters.split_at(voters.len().saturating_sub(1));
    if tolerated_faults > 0 {
        scenario.steps.push(Step::new(Time(0), StepCommand::Crash(select(absent_node))));
        if scenario.protocol.supports(Feature::ManualSnapshots) && !one_in(rng, 4) {
            scenario.steps.push(Step::new(written_at, StepCommand::Snapshot(select(peers))));
        }
        let first_crashed = rng.below((peers.len() - tolerated_faults + 1) as u64) as usize;
        let crashed_peers = &peers[first_crashed..first_crashed + tolerated_faults];
        scenario.steps.push(Step::new(after(1), StepCommand::Crash(select(crashed_peers))));
        scenario.steps.push(Step::new(after(2), StepCommand::Restart(select(absent_node))));
    }
    let operation = AnyCommand::from(Operation::Set { key: "x".into(), value: "1".into() }).encode();
    scenario.steps.push(Step::new(after(2), StepCommand::Propose { to: None, operation }));
}

/// Draws a number from `low` to `high`, so that each doubling is about equally likely.
fn random_magnitude(rng: &mut Rng, low: u32, high: u32) -> u32 {
    let doublings = rng.below(u64::from((high / low).max(1).ilog2()) + 1);
    let start = u64::from(low) << doublings;
    u32::try_from(start + rng.below(start)).unwrap_or(high).min(high)
}
