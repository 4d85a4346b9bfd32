//! Draws the settings of a cluster, of its nodes, and of each of their restarts.
//!
//! These are plain functions and not methods of `Explore`, whose implementations are part of the page's download.

use quorumscope_core::protocols::{hotstuff, hybrid, paxos, pbft, raft};
use quorumscope_core::rng::Rng;
use quorumscope_core::rules::Switches;
use quorumscope_core::types::TimeDelta;

use super::{one_in, one_of, random_voter};
use crate::protocols::{ProtocolName, Settings};
use crate::scenario::document::{Scenario, StepCommand};
use crate::sim::{MachineSetup, NodeSetup};

/// The most restarts of one node that change its settings.
const MAX_RESTARTS: u64 = 2;

/// The RNG stream that decides whether a run uses the paper's preset.
const PRESET_RNG_STREAM: u64 = 0x_9A9E;

/// Selects the paper's preset for a quarter of the seeds. It applies to the plan, because the generator chooses reads
/// and faults that suit the settings.
pub(super) fn draw_preset(settings: &mut Settings, protocol: ProtocolName, seed: u64) {
    if uses_preset(seed) {
        settings.use_paper_preset(protocol);
    }
}

pub(super) fn uses_preset(seed: u64) -> bool {
    one_in(&mut Rng::new(seed, PRESET_RNG_STREAM), 4)
}

/// Draws the cluster's settings. In two thirds of the runs, about a third of the nodes then get their own.
pub(super) fn draw_settings(scenario: &mut Scenario, rng: &mut Rng) {
    let protocol = scenario.protocol;
    draw_executor(&mut scenario.machine, rng);
    draw_shared(&mut scenario.settings, protocol, rng);
    // As in each group of a sharded cluster.
    if protocol == ProtocolName::Raft && one_in(rng, 3) {
        scenario.settings.raft.config.leader_zones = vec![vec![random_voter(scenario, rng)]];
    }
    if one_in(rng, 3) {
        return;
    }
    let has_restarts = scenario.steps.iter().any(|step| matches!(step.command, Some(StepCommand::Restart(_))));
    let common_settings = &scenario.settings;
    for node in &scenario.nodes {
        let mut setup = NodeSetup::new(*node);
        if one_in(rng, 3) {
            let settings = draw_local(common_settings, protocol, rng);
            if settings != *common_settings {
                setup.settings = Some(settings);
            }
        }
        if has_restarts {
            let restart_count = rng.below(MAX_RESTARTS + 1);
            setup.restarts = (0..restart_count).map(|_| draw_local(common_settings, protocol, rng)).collect();
        }
        if setup != NodeSetup::new(*node) {
            scenario.node_overrides.push(setup);
        }
    }
}

/// A hung disk reaches the small limits on pending writes within a few requests.
fn draw_executor(machine: &mut MachineSetup, rng: &mut Rng) {
    machine.change_history = !one_in(rng, 4);
    machine.apply_latency = one_in(rng, 3).then_some((TimeDelta(100), TimeDelta::from_millis(4)));
    machine.max_backlog_bytes = one_of(rng, [None, None, Some(4 << 10), Some(8 << 10), Some(32 << 10)]);
}

/// Draws the settings that all nodes share. `Variation` has already drawn the limits of Raft and Paxos.
fn draw_shared(settings: &mut Settings, protocol: ProtocolName, rng: &mut Rng) {
    match protocol {
        ProtocolName::Raft => settings.raft.config.snapshots.chunk_bytes *= one_of(rng, [1, 1, 8]),
        ProtocolName::Paxos => settings.paxos.chunk_bytes *= one_of(rng, [1, 1, 8]),
        ProtocolName::Pbft => draw_shared_pbft(&mut settings.pbft, rng),
        ProtocolName::HotStuff => draw_shared_hotstuff(&mut settings.hotstuff, rng),
        ProtocolName::Hybrid => draw_shared_hybrid(&mut settings.hybrid, rng),
    }
}

fn draw_shared_pbft(settings: &mut pbft::Settings, rng: &mut Rng) {
    settings.checkpoint_interval = one_of(rng, [4, 8, 16]);
    settings.window = settings.checkpoint_interval * one_of(rng, [2, 3, 4]);
    settings.pipeline = one_of(rng, [1, 4, 8]);
    settings.max_batch_requests = one_of(rng, [1, 4, 16]);
    settings.chunk_bytes *= one_of(rng, [1, 8]);
    settings.snapshot_log_bytes *= one_of(rng, [0, 1]);
}

/// With a sweep's short threat timers, the hybrid switches often. With the defaults, it stays in PBFT.
fn draw_shared_hybrid(settings: &mut hybrid::Settings, rng: &mut Rng) {
    draw_shared_pbft(&mut settings.bft, rng);
    if one_in(rng, 2) {
        settings.threat = hybrid::threat::Settings::default();
    }
}

fn draw_shared_hotstuff(settings: &mut hotstuff::Settings, rng: &mut Rng) {
    settings.checkpoint_interval = one_of(rng, [2, 4, 8]);
    let min_blocks = 4 * settings.checkpoint_interval + 8;
    settings.max_blocks = min_blocks * one_of(rng, [1, 1, 4]);
    settings.max_blocks_per_answer = one_of(rng, [2, 4, 16]);
    settings.max_batch_requests = one_of(rng, [1, 4, 16]);
    settings.chunk_bytes *= one_of(rng, [1, 8]);
    settings.snapshot_log_bytes *= one_of(rng, [0, 1]);
}

/// Draws the settings that may differ between nodes. Timeouts only grow, so that they exceed every node's heartbeat.
fn draw_local(common_settings: &Settings, protocol: ProtocolName, rng: &mut Rng) -> Settings {
    let mut settings = common_settings.clone();
    match protocol {
        ProtocolName::Raft => draw_local_raft(&mut settings.raft.config, rng),
        ProtocolName::Paxos => draw_local_paxos(&mut settings.paxos, rng),
        ProtocolName::Pbft => draw_local_pbft(&mut settings.pbft, rng),
        ProtocolName::HotStuff => draw_local_hotstuff(&mut settings.hotstuff, rng),
        ProtocolName::Hybrid => draw_local_pbft(&mut settings.hybrid.bft, rng),
    }
    settings
}

fn draw_local_raft(config: &mut raft::Config<Switches>, rng: &mut Rng) {
    delay_election(&mut config.election_timeout, rng);
    scale_by_percent(&mut config.heartbeat, one_of(rng, [80, 100, 150]));
    config.drift_bound_ppm *= one_of(rng, [1, 5]);
    config.max_entries_in_flight *= one_of(rng, [1, 4]);
    config.max_bytes_in_flight *= one_of(rng, [1, 4]);
    config.snapshots.threshold *= one_of(rng, [1, 4]);
    config.snapshots.retained_entries *= one_of(rng, [0, 1, 8]);
    config.snapshots.chunk_bytes *= one_of(rng, [1, 3]);
}

fn draw_local_paxos(settings: &mut paxos::Settings, rng: &mut Rng) {
    delay_election(&mut settings.election_timeout, rng);
    scale_by_percent(&mut settings.heartbeat, one_of(rng, [80, 100, 150]));
    settings.max_queued *= one_of(rng, [1, 4]);
    settings.snapshot_threshold *= one_of(rng, [1, 4]);
    settings.retained_entries *= one_of(rng, [0, 1, 8]);
    settings.chunk_bytes *= one_of(rng, [1, 3]);
}

fn draw_local_pbft(settings: &mut pbft::Settings, rng: &mut Rng) {
    let (first_timeout, max_timeout) = &mut settings.request_timeout;
    scale_by_percent(first_timeout, one_of(rng, [100, 200, 400]));
    scale_by_percent(max_timeout, one_of(rng, [100, 150]));
    *first_timeout = TimeDelta::min(*first_timeout, *max_timeout);
    scale_by_percent(&mut settings.retransmit, one_of(rng, [100, 200]));
    scale_by_percent(&mut settings.idle_status, one_of(rng, [50, 100]));
    settings.snapshot_log_bytes *= one_of(rng, [0, 1]);
}

fn draw_local_hotstuff(settings: &mut hotstuff::Settings, rng: &mut Rng) {
    scale_by_percent(&mut settings.view_timeout, one_of(rng, [100, 200, 400]));
    scale_by_percent(&mut settings.max_view_timeout, one_of(rng, [100, 150]));
    scale_by_percent(&mut settings.fetch_retry, one_of(rng, [100, 200]));
    settings.snapshot_log_bytes *= one_of(rng, [0, 1]);
}

/// Multiplies the shortest election timeout by up to 7, about the ratio between the `wan` and `lan` profiles. The range
/// keeps its width, because the length of a run grows with the longest timeout.
fn delay_election((low, high): &mut (TimeDelta, TimeDelta), rng: &mut Rng) {
    let delay = low.0 * one_of(rng, [0, 1, 5, 6, 6]);
    low.0 += delay;
    high.0 += delay;
}

fn scale_by_percent(duration: &mut TimeDelta, percent: u64) {
    duration.0 = duration.0 * percent / 100;
}
