//! Randomized runs: replicas agree despite network, disk and process faults, and make progress once the faults stop.

use std::sync::Arc;

use quorumscope_base::rules::Switches;
use quorumscope_testing::{RealKeys, properties};

use super::cluster::{Cluster, settings};
use crate::Config;
use crate::testing::pbft_settings;

/// The runs must also cover the listed events, none of which requires a Byzantine node.
#[test]
fn four_replicas_are_safe_and_live_under_faults() {
    let required_events = [
        "Recovered",
        "RequestsRelayed",
        "CaughtUp",
        "CheckpointStable",
        "ViewChangeBegan",
        "NewViewMade",
        "ViewEntered",
        "TransferBegan",
        "Transferred",
        "MissingRequested",
    ];
    properties::assert_survives_random_faults(300, 30, |seed| Cluster::new(4, seed), &required_events);
}

#[test]
fn seven_replicas_are_safe_and_live_under_faults() {
    properties::assert_survives_random_faults(100, 30, |seed| Cluster::new(7, seed), &[]);
}

#[test]
fn real_signatures_are_safe_and_live_under_faults() {
    let config =
        Config::new(pbft_settings(settings(4)), Switches::all_on(), Arc::new(RealKeys)).expect("valid settings");
    properties::assert_survives_random_faults(
        2,
        10,
        |seed| Cluster::with_config(4, seed, config.clone()).with_real_keys(),
        &[],
    );
}
