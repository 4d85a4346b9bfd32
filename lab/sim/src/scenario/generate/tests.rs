//! Tests of generated scenarios.

use super::*;
use crate::protocols::raft::setup::Settings;
use crate::scenario::Run;
use crate::scenario::profile::{Profile, SHORTEST_RUN};
use quorumscope_core::protocols::raft;

const NODE_COUNT: u32 = 5;

fn heavy_scenario(seed: u64) -> Scenario {
    generate(ProtocolName::Raft, NODE_COUNT, seed, &Profile::Heavy.plan(), SHORTEST_RUN, &[])
}

#[test]
fn generated_scenario_is_deterministic_and_round_trips() {
    for seed in 0..50 {
        let scenario = heavy_scenario(seed);
        assert_eq!(scenario, heavy_scenario(seed));
        assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario));
    }
    assert_ne!(heavy_scenario(1).steps, heavy_scenario(2).steps);
}

#[test]
fn generated_bft_scenarios_round_trip() {
    for protocol in ProtocolName::ALL.into_iter().filter(|protocol| protocol.is_bft()) {
        for seed in 0..20 {
            let scenario = generate(protocol, 4, seed, &Profile::Heavy.plan(), SHORTEST_RUN, &[]);
            assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario));
            assert!(scenario.steps.iter().any(|step| matches!(step.command, Some(StepCommand::Crash(_)))));
        }
    }
}

#[test]
fn scaled_plan_adopts_timeouts_and_keeps_overrides() {
    let plan = Profile::Heavy.plan().scaled_to(raft::Profile::Wan);
    let overrides = Profile::Heavy.plan().settings.raft.config;
    let wan = Settings::from_profile(raft::Profile::Wan).config;
    let settings = &plan.settings.raft.config;
    assert_eq!((settings.election_timeout, settings.heartbeat), (wan.election_timeout, wan.heartbeat));
    assert_eq!(settings.max_entries_per_append, wan.max_entries_per_append);
    assert_eq!(
        (settings.snapshots, settings.max_bytes_in_flight),
        (overrides.snapshots, overrides.max_bytes_in_flight)
    );
    let scenario = generate(ProtocolName::Raft, NODE_COUNT, 1, &plan, SHORTEST_RUN, &[]);
    assert_eq!(scenario.until, Time(200_000_000), "a hundred election timeouts");
    assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario));
    assert_eq!(Profile::Heavy.plan().scaled_to(raft::Profile::Lan), Profile::Heavy.plan());
}

#[test]
fn operations_are_split_evenly_among_clients() {
    let light = generate(ProtocolName::Raft, NODE_COUNT, 1, &Profile::Light.plan(), SHORTEST_RUN, &[]);
    let operation_counts: Vec<u32> =
        light.clients.iter().filter_map(|client| client.workload).map(|workload| workload.operations).collect();
    assert_eq!(operation_counts, [67, 67, 66]);
}

#[test]
fn heavy_profile_has_expected_fault_counts() {
    let plan = FaultPlan { wall_clock_jumps: false, ..Profile::Heavy.plan() };
    let steps = generate(ProtocolName::Raft, NODE_COUNT, 3, &plan, SHORTEST_RUN, &[]).steps;
    let count_commands = |is_match: fn(&StepCommand) -> bool| {
        steps.iter().filter_map(|step| step.command.as_ref()).filter(|command| is_match(command)).count()
    };
    assert_eq!(count_commands(|command| matches!(command, StepCommand::Partition(_))), 2);
    assert_eq!(count_commands(|command| matches!(command, StepCommand::Cut(_))), 2);
    let edge = [Selector::Node(NodeId(6))];
    let mut edge_crashes = 0;
    let mut voter_crashes = 0;
    for step in &steps {
        let Some(StepCommand::Crash(targets)) = &step.command else { continue };
        if targets.as_slice() == edge {
            edge_crashes += 1;
        } else {
            voter_crashes += 1;
        }
    }
    assert_eq!(voter_crashes, 6);
    assert_eq!(edge_crashes, 2);
}

#[test]
fn faults_end_at_sixty_percent_of_run() {
    let scenario = heavy_scenario(4);
    let is_fault =
        |step: &&Step| !matches!(step.command, Some(StepCommand::Propose { .. } | StepCommand::Reconfigure { .. }));
    let faults = scenario.steps.iter().filter(is_fault);
    assert_eq!(faults.map(|step| step.at).max(), Some(Time(18_000_000)));
}

#[test]
fn spare_replaces_node_that_lost_its_disk() {
    for seed in 0..40 {
        let scenario = heavy_scenario(seed);
        let is_disk_loss = |step: &Step| matches!(step.command, Some(StepCommand::LoseDisk(_)));
        let disk_losses = scenario.steps.iter().filter(|step| is_disk_loss(step)).count();
        // If a disk hangs permanently, no node loses its disk, because too few voters would remain.
        let variation = Variation::from_seed(seed);
        let loses_disk = variation.loses_disk && !variation.hangs_permanently;
        assert_eq!(disk_losses, usize::from(loses_disk));
        assert_eq!(scenario.nodes.len(), 6);
        assert_eq!(scenario.voters.len(), 5);
        let spare = vec![Selector::Node(NodeId(6))];
        let promotes_spare = |step: &Step| {
            let Some(StepCommand::Reconfigure { change, .. }) = &step.command else { return false };
            change.promote == spare
        };
        assert_eq!(scenario.steps.iter().any(promotes_spare), loses_disk);
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn generated_steps_resolve_in_small_clusters() {
    for profile in Profile::ALL.into_iter().filter(|profile| !profile.is_sustained()) {
        for nodes in [1, 2, 3] {
            for seed in crate::sweep::long::seeds(0..60) {
                let scenario = generate(ProtocolName::Raft, nodes, seed, &profile.plan(), SHORTEST_RUN, &[]);
                let mut run = Run::new(&scenario).expect("a generated scenario can run");
                run.set_recording(false);
                run.run_to_end();
                assert_eq!(run.error(), None, "{} faults, {nodes} nodes, seed {seed}", profile.name());
                assert_eq!(run.simulation().violations(), [], "{} faults, {nodes} nodes, seed {seed}", profile.name());
            }
        }
    }
}
