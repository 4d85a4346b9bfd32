//! Generates runs in which the load never stops.
//!
//! Each run has one lasting condition ([`Adversity`]). Its timeouts and its bandwidth allow a correct cluster to make
//! progress, so that the checks of `check::progress` apply, and it lasts until they can fail.

use std::num::NonZeroU32;

use quorumscope_core::quorum::max_faulty;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, Time, TimeDelta};

use super::byzantine;
use crate::adversary::{Attack, pick};
use crate::check::progress::LATENCY_OPERATIONS;
use crate::protocols::Settings;
use crate::scenario::document::{Groups, Scenario, Selector, Step, StepCommand};
use crate::scenario::profile::{ByzantineCount, FaultPlan};
use crate::scenario::sweep::SustainedSettings;
use crate::sim::{ClientSetup, Conditions, Workload};

/// The RNG stream for these runs.
const RNG_STREAM: u64 = 0x_10AD;

/// The number of entries or batches from one snapshot to the next: about a second of load on narrow links.
const SNAPSHOT_INTERVAL: u32 = 16;

const CHUNK_BYTES: u32 = 1_024;

/// The bandwidth of narrow links, in bytes per second. Byzantine protocols get it once for each member of a quorum.
const NARROW_BANDWIDTH: u32 = 32_000;

/// The number of clients that build a large state.
const FILL_CLIENTS: u64 = 16;

/// The number of operations of each of those clients. Half of them write a new key.
const FILL_OPERATIONS: u32 = 30;

/// The number of keys from which those clients choose.
const FILL_KEYS: u32 = 100_000;

/// A narrow link carries this many of those clients' values per second, so a state transfer takes about two seconds.
const VALUES_PER_SECOND: u32 = 128;

/// The time that those clients need, and at which the absent replica returns.
const FILL_TIME: TimeDelta = TimeDelta::from_secs(15);

/// A view that fails for a short timeout, and the request after it, take fewer hops than this.
const HOPS_PER_FAILED_VIEW: u64 = 12;

/// The longest run that a scenario file allows.
const LONGEST_RUN: Time = Time(3_600_000_000);

/// The lasting condition of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Adversity {
    /// A replica misses the writes that build a large state. Its transfer outlasts several snapshot intervals.
    CatchUp,
    /// A request takes longer than a Byzantine protocol's first timeout, because of the links.
    SlowLinks,
    /// A request takes longer than that timeout because of the disks.
    SlowDisks,
    /// The leader's disk is slow, but stays below the timeout.
    SlowLeader,
    /// One node is down or cut off until the end.
    DeadNode,
    /// Links and disks are fast, and only Byzantine nodes interfere.
    Attacked,
}

impl Adversity {
    /// Consecutive seeds take the adversities in turn.
    fn for_seed(seed: u64, plan: &FaultPlan) -> Self {
        let adversities: &[Self] = match plan.byzantine {
            ByzantineCount::None => {
                &[Self::CatchUp, Self::SlowLinks, Self::SlowDisks, Self::SlowLeader, Self::DeadNode]
            }
            _ => &[Self::CatchUp, Self::SlowLinks, Self::SlowDisks, Self::Attacked],
        };
        adversities[(seed % adversities.len() as u64) as usize]
    }

    fn description(self) -> &'static str {
        match self {
            Self::CatchUp => "A replica returns to a busy cluster with a large state and narrow links.",
            Self::SlowLinks => "All links are slow, and the load never stops.",
            Self::SlowDisks => "All disks are slow, and the load never stops.",
            Self::SlowLeader => "The leader's disk becomes slow, and the load never stops.",
            Self::DeadNode => "A node is lost for good, and the load never stops.",
            Self::Attacked => "Some nodes are Byzantine, and the load never stops.",
        }
    }
}

/// Completes a scenario that has only its protocol, nodes, seed, rules and minimum length.
pub(super) fn generate(mut scenario: Scenario, plan: &FaultPlan) -> Scenario {
    let adversity = Adversity::for_seed(scenario.seed, plan);
    let mut rng = Rng::new(scenario.seed, RNG_STREAM);
    scenario.about = adversity.description().into();
    if scenario.protocol.is_bft() {
        scenario.signer = plan.signer;
    }

    let think_time = set_hardware(&mut scenario, adversity, &mut rng);
    let endless_client = |id| ClientSetup {
        workload: Some(Workload::endless(2, (think_time, TimeDelta(think_time.0 * 5 / 4)))),
        ..ClientSetup::manual(ClientId(id))
    };
    scenario.clients = vec![endless_client(1), endless_client(2)];
    let seed = scenario.seed;
    byzantine::add_client(&mut scenario, plan, seed);

    let slow_disk_latency = match (adversity, scenario.protocol.is_bft()) {
        // A request must take longer than the check of latency allows, and less than the first timeout of 2 s.
        (Adversity::SlowLeader, true) => {
            let hops = scenario.settings.for_protocol(scenario.protocol).request_hops(voter_count(&scenario));
            random_millis(&mut rng, 4_000 / hops, 4_400 / hops)
        }
        (Adversity::SlowLeader, false) => random_millis(&mut rng, 30, 80),
        _ => scenario.disk.1,
    };
    let timeout = set_timeouts(&mut scenario, adversity, slow_disk_latency, &mut rng);
    let steady_at = add_faults(&mut scenario, adversity, slow_disk_latency, timeout, &mut rng);
    let attacker_count = add_attackers(&mut scenario, plan, adversity, steady_at, &mut rng);
    let duration = steady_duration(&scenario, adversity, slow_disk_latency, attacker_count);
    scenario.until = scenario.until.max(steady_at + duration).min(LONGEST_RUN);
    if adversity == Adversity::CatchUp {
        add_filling_clients(&mut scenario);
    }
    scenario
}

/// Sets the links and the disks. Returns a pause between operations that suits them.
fn set_hardware(scenario: &mut Scenario, adversity: Adversity, rng: &mut Rng) -> TimeDelta {
    let with_jitter = |longest: TimeDelta| (TimeDelta(longest.0 * 3 / 4), longest);
    scenario.network.latency = with_jitter(TimeDelta::from_millis(5));
    scenario.disk = with_jitter(TimeDelta::from_millis(1));
    match adversity {
        Adversity::CatchUp => {
            let quorum = Conditions::quorum_size(scenario.protocol, voter_count(scenario));
            scenario.network.latency = with_jitter(random_millis(rng, 5, 20));
            let shares = if scenario.protocol.is_bft() { quorum } else { 1 };
            scenario.network.bandwidth = NonZeroU32::new(NARROW_BANDWIDTH * shares);
            TimeDelta::from_millis(100)
        }
        Adversity::SlowLinks => {
            scenario.network.latency = with_jitter(random_millis(rng, 100, 1_200));
            scenario.network.latency.1
        }
        Adversity::SlowDisks => {
            scenario.disk = with_jitter(random_millis(rng, 50, 600));
            scenario.disk.1
        }
        Adversity::SlowLeader | Adversity::DeadNode | Adversity::Attacked => TimeDelta::from_millis(200),
    }
}

/// Scales the timeouts of nodes and clients to the slowest hop. Returns the longest timeout.
fn set_timeouts(
    scenario: &mut Scenario,
    adversity: Adversity,
    slow_disk_latency: TimeDelta,
    rng: &mut Rng,
) -> TimeDelta {
    let mut settings = SustainedSettings {
        timeout: (TimeDelta::from_secs(2), TimeDelta::from_secs(4)),
        retry: TimeDelta::from_millis(100),
        snapshot_interval: SNAPSHOT_INTERVAL,
        chunk_bytes: CHUNK_BYTES,
    };
    // A hop depends on the chunk size.
    apply_settings(scenario, settings);
    let hop_us = steady_conditions(scenario, slow_disk_latency, 0).slowest_hop().0;
    let hops = |count: u64| TimeDelta(count * hop_us);

    let mut client_timeout = TimeDelta::from_millis(500);
    match adversity {
        _ if !scenario.protocol.is_bft() => {
            let shortest = hops(8).max(TimeDelta::from_millis(150));
            settings.timeout = (shortest, TimeDelta(2 * shortest.0));
            settings.retry = TimeDelta(shortest.0 / 3);
            client_timeout = client_timeout.max(shortest);
        }
        Adversity::CatchUp => {
            settings.timeout = (hops(6), hops(16));
            settings.retry = hops(3);
        }
        Adversity::SlowLinks | Adversity::SlowDisks => {
            let first = TimeDelta(hop_us * (2 + rng.below(3)) / 3);
            settings.timeout = (first, hops(16));
            settings.retry = TimeDelta(hop_us / 2);
            client_timeout = hops(1 + rng.below(2));
        }
        Adversity::Attacked => settings.timeout = (TimeDelta::from_millis(400), TimeDelta::from_millis(1_600)),
        Adversity::SlowLeader | Adversity::DeadNode => {}
    }
    apply_settings(scenario, settings);
    for client in &mut scenario.clients {
        client.timeout = client_timeout;
    }
    settings.timeout.1
}

fn apply_settings(scenario: &mut Scenario, settings: SustainedSettings) {
    let mut all_settings = Settings::default();
    all_settings.for_each(|protocol_settings| protocol_settings.adapt_to_sustained_load(settings));
    scenario.settings = all_settings.keep_only(scenario.protocol);
}

/// Adds the adversity's steps. Returns the time of the last one, or a time by which a leader is elected.
fn add_faults(
    scenario: &mut Scenario,
    adversity: Adversity,
    slow_disk_latency: TimeDelta,
    timeout: TimeDelta,
    rng: &mut Rng,
) -> Time {
    let tolerates_absent_node =
        Conditions::quorum_size(scenario.protocol, voter_count(scenario)) < voter_count(scenario);
    let node = pick(rng, &scenario.voters).map_or(Selector::Foremost, |node| Selector::Node(*node));
    let (leave, rejoin) = match rng.below(2) {
        0 => (StepCommand::Crash(vec![node.clone()]), StepCommand::Restart(vec![node])),
        _ => (StepCommand::Partition(Groups::Listed(vec![vec![node], vec![Selector::Rest]])), StepCommand::Heal),
    };
    let delay = if adversity == Adversity::CatchUp { FILL_TIME } else { TimeDelta(2 * timeout.0) };
    let at = Time(0) + delay;
    match adversity {
        Adversity::CatchUp if tolerates_absent_node => {
            scenario.steps.extend([Step::new(Time(0), leave), Step::new(at, rejoin)])
        }
        Adversity::DeadNode if tolerates_absent_node => scenario.steps.push(Step::new(at, leave)),
        Adversity::SlowLeader => {
            let slow_down =
                StepCommand::Disk { node: vec![Selector::Foremost], latency: (slow_disk_latency, slow_disk_latency) };
            scenario.steps.push(Step::new(at, slow_down));
        }
        Adversity::CatchUp
        | Adversity::DeadNode
        | Adversity::SlowLinks
        | Adversity::SlowDisks
        | Adversity::Attacked => {}
    }
    at
}

/// Adds the steps that make nodes Byzantine at `at`, and returns the most that may turn. Half of the runs with a state
/// transfer have nodes that serve it slowly.
fn add_attackers(scenario: &mut Scenario, plan: &FaultPlan, adversity: Adversity, at: Time, rng: &mut Rng) -> u32 {
    let mut plan = plan.clone();
    if adversity == Adversity::CatchUp && plan.attacks.is_empty() && rng.below(2) == 0 {
        plan.attacks = vec![Attack::SlowState];
    }
    let steps = byzantine::generate(scenario, &plan, scenario.seed, at);
    let max_attackers = if steps.is_empty() { 0 } else { max_faulty(voter_count(scenario)) };
    scenario.steps.extend(steps.into_iter().map(|step| Step { at, ..step }));
    max_attackers
}

/// The length of the steady period, in which each check that the adversity aims at can fail.
fn steady_duration(
    scenario: &Scenario,
    adversity: Adversity,
    slow_disk_latency: TimeDelta,
    attacker_count: u32,
) -> TimeDelta {
    let conditions = steady_conditions(scenario, slow_disk_latency, attacker_count);
    let workload = scenario.clients.first().and_then(|client| client.workload);
    let (_, max_think) = workload.map(|workload| workload.think).unwrap_or_default();
    let observation_us = match adversity {
        Adversity::CatchUp => {
            // These estimates are high, and a cluster that waits for its absent leader fills the state late.
            let entries = FILL_CLIENTS * u64::from(FILL_OPERATIONS);
            let bytes = entries * u64::from(value_bytes(scenario)) * 2 / 3;
            return TimeDelta(conditions.catch_up_bound().time_for(bytes, 2 * entries, bytes).0 + FILL_TIME.0);
        }
        Adversity::SlowLinks | Adversity::SlowDisks => {
            conditions.view_change_bound().unwrap_or(0) * HOPS_PER_FAILED_VIEW * conditions.slowest_hop().0
        }
        Adversity::SlowLeader | Adversity::DeadNode | Adversity::Attacked => {
            let latency = conditions.latency_bound().unwrap_or_default().min(TimeDelta::from_secs(2));
            (LATENCY_OPERATIONS + 5) * (latency.0 + max_think.0)
        }
    };
    TimeDelta(conditions.response_bound().0 + observation_us)
}

/// Adds clients that write large values to many keys, and then stop.
fn add_filling_clients(scenario: &mut Scenario) {
    let Some(last) = scenario.clients.last().cloned() else { return };
    let think_time = (TimeDelta::from_millis(50), TimeDelta::from_millis(150));
    let workload =
        Some(Workload { value_bytes: value_bytes(scenario), ..Workload::new(FILL_OPERATIONS, FILL_KEYS, think_time) });
    for id in (1..=FILL_CLIENTS).map(|number| ClientId(last.id.0 + number)) {
        scenario.clients.push(ClientSetup { workload, timeout: TimeDelta::from_secs(2), ..ClientSetup::manual(id) });
    }
}

/// The conditions of the steady period, if all nodes are reachable and one of them has `slow_disk_latency`.
fn steady_conditions(scenario: &Scenario, slow_disk_latency: TimeDelta, byzantine: u32) -> Conditions<'_> {
    Conditions {
        protocol: scenario.protocol,
        settings: &scenario.settings,
        network: &scenario.network,
        clients: scenario.clients.iter().collect(),
        voters: voter_count(scenario),
        byzantine,
        are_all_voters_healthy: byzantine == 0,
        slowest_disk: slow_disk_latency,
        quorum_disk: scenario.disk.1,
    }
}

fn value_bytes(scenario: &Scenario) -> u32 {
    let Some(bandwidth) = scenario.network.bandwidth else { return 0 };
    (bandwidth.get() / VALUES_PER_SECOND).min(Workload::MAX_UNCOUNTED_VALUE_BYTES)
}

fn voter_count(scenario: &Scenario) -> u32 {
    u32::try_from(scenario.voters.len()).unwrap_or(u32::MAX)
}

/// A random whole number of milliseconds, from `low` to `high`.
fn random_millis(rng: &mut Rng, low: u64, high: u64) -> TimeDelta {
    TimeDelta::from_millis(low + rng.below(high - low + 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::profile::{Profile, SHORTEST_RUN, generate};
    use crate::scenario::{ProtocolName, Run};

    /// A run that breaks an assumption of the checks would pass without being checked.
    #[test]
    fn generated_runs_round_trip_and_have_bounds() {
        for protocol in ProtocolName::ALL {
            for plan in [Profile::Sustained.plan(), Profile::SustainedByzantine.plan()] {
                for (nodes, seed) in [1, 3, 4, 7].into_iter().flat_map(|nodes| (0..10).map(move |seed| (nodes, seed))) {
                    let mut scenario = generate(protocol, nodes, seed, &plan, SHORTEST_RUN, &[]);
                    let name = format!("{}, {nodes} nodes, seed {seed}", protocol.name());
                    assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario), "{name}");
                    assert!(Run::new(&scenario).is_ok(), "{name}");
                    scenario.clients.retain(|client| client.workload.is_some_and(|workload| workload.endless));
                    assert!(steady_conditions(&scenario, scenario.disk.1, 0).bounds().is_some(), "{name}");
                }
            }
        }
    }
}
