//! Tests of swarm runs.

use crate::explore::explore;
use crate::scenario::profile::{Profile, SHORTEST_RUN, generate};
use crate::scenario::share::{self, ShareLink};
use crate::scenario::{ProtocolName, Scenario, StepCommand};
use crate::sweep;

fn swarm_scenario(protocol: ProtocolName, nodes: u32, seed: u64) -> Scenario {
    generate(protocol, nodes, seed, &Profile::Swarm.plan(), SHORTEST_RUN, &[])
}

/// The parser also rejects a per-node setting that all nodes must share.
#[test]
fn swarm_scenarios_round_trip_through_links() {
    for protocol in ProtocolName::ALL {
        for (seed, nodes) in (0..18).zip([1, 2, 3, 4, 5, 7].into_iter().cycle()) {
            let scenario = swarm_scenario(protocol, nodes, seed);
            let link = share::decode(&share::encode(&ShareLink::new(scenario.clone())));
            assert_eq!(link.map(|link| link.scenario), Ok(scenario));
        }
    }
}

#[test]
fn every_subset_of_faults_occurs() {
    let mut subsets = std::collections::BTreeSet::new();
    for seed in 0..2_000 {
        let scenario = swarm_scenario(ProtocolName::Pbft, 4, seed);
        let commands = || scenario.steps.iter().filter_map(|step| step.command.as_ref());
        subsets.insert([
            commands().any(|command| matches!(command, StepCommand::Restart(_))),
            commands().any(|command| matches!(command, StepCommand::Drop(_))),
            commands().any(|command| matches!(command, StepCommand::Byzantine { .. })),
            commands().any(|command| matches!(command, StepCommand::Reconfigure { .. })),
            scenario.node_overrides.is_empty(),
        ]);
    }
    assert_eq!(subsets.len(), 32);
}

#[test]
#[ignore = "slow without optimisation"]
fn swarm_runs_pass_with_progress_checked() {
    for protocol in ProtocolName::ALL {
        for (seed, nodes) in sweep::long::seeds(0..12).zip([4, 5, 7].into_iter().cycle()) {
            let outcome = explore(&swarm_scenario(protocol, nodes, seed)).expect("valid scenario");
            let command_line =
                format!("explore --protocol {} --nodes {nodes} --seeds {seed}..{}", protocol.name(), seed + 1);
            assert!(!outcome.failed() && !outcome.undecided, "{command_line}: {:?}", outcome.violations);
            assert_eq!(outcome.unchecked, None, "{command_line}");
        }
    }
}

/// Each of these runs stalls in a way that only Pre-Vote, CheckQuorum or conflict hints prevent.
#[test]
fn stalls_of_the_papers_raft_are_not_failures() {
    for (nodes, seed) in [(4, 17), (4, 108), (5, 257), (5, 656), (3, 883), (3, 1_049)] {
        let scenario = swarm_scenario(ProtocolName::Raft, nodes, seed);
        assert!(scenario.settings.matches_paper_preset(ProtocolName::Raft), "seed {seed}");
        assert_eq!(explore(&scenario).expect("valid scenario").violations, [], "seed {seed}");
    }
}

#[test]
fn swarm_runs_with_paper_presets_pass() {
    for protocol in [ProtocolName::Raft, ProtocolName::Pbft] {
        let mut scenarios = (0..).map(|seed| swarm_scenario(protocol, 4, seed)).take(400);
        for _ in sweep::long::seeds(0..12) {
            let scenario = scenarios.find(|scenario| scenario.settings.matches_paper_preset(protocol));
            let scenario = scenario.expect("the preset occurs in the swarm");
            let outcome = explore(&scenario).expect("valid scenario");
            assert!(!outcome.failed(), "{} seed {}: {:?}", protocol.name(), scenario.seed, outcome.violations);
        }
    }
}
