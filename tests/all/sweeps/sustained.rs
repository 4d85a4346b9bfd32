//! Sweeps with a load that never stops.

use quorumscope_lab::explore::explore;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::profile::{Profile, SHORTEST_RUN, generate};

use crate::sweep;

/// Asserts that these seeds pass, and that the progress checks applied to each.
fn assert_passes(protocol: ProtocolName, profile: Profile, seeds: impl IntoIterator<Item = u64>) {
    let nodes = if protocol.is_bft() { 4 } else { 3 };
    for seed in seeds {
        let scenario = generate(protocol, nodes, seed, &profile.plan(), SHORTEST_RUN, &[]);
        let outcome = explore(&scenario).expect("it can run");
        let arguments = format!(
            "--protocol {} --nodes {nodes} --faults {} --seeds {seed}..{}",
            protocol.name(),
            profile.name(),
            seed + 1
        );
        assert!(!outcome.failed() && !outcome.undecided, "explore {arguments}: {:?}", outcome.violations);
        assert!(outcome.coverage.progress_checks > 20, "explore {arguments} was hardly checked");
    }
}

/// Two seeds of each lasting condition.
#[test]
#[ignore = "slow without optimisation"]
fn every_protocol_makes_progress_under_load() {
    for protocol in ProtocolName::ALL {
        assert_passes(protocol, Profile::Sustained, sweep::long::seeds(0..10));
    }
}

/// Two seeds of each lasting condition.
#[test]
#[ignore = "slow without optimisation"]
fn f_byzantine_nodes_do_not_stop_progress() {
    for protocol in ProtocolName::ALL.into_iter().filter(|protocol| protocol.is_bft()) {
        assert_passes(protocol, Profile::SustainedByzantine, sweep::long::seeds(0..8));
    }
}

/// One node is silent, so the quorum needs a replica that is fetching the state over narrow links.
#[test]
#[ignore = "slow without optimisation"]
fn pbft_retransmissions_do_not_starve_a_state_transfer() {
    assert_passes(ProtocolName::Pbft, Profile::SustainedByzantine, [1652]);
}
