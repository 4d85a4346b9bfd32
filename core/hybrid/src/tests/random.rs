//! Randomized tests that switch to PBFT and back, with faults and up to f Byzantine replicas.

use quorumscope_testing::cluster::{FAULT_FREE, FAULTY};
use quorumscope_testing::{costly_seeds, sweep};

use super::Cluster;
use super::returning::{all_in_instance, current_instances, raise_alarm, short_dwell_cluster};
use crate::Phase;
use crate::config::INSTANCES_PER_ERA;

/// Whether all honest replicas run the two-round protocol in the same era.
fn has_returned(cluster: &Cluster) -> bool {
    all_in_instance(cluster, current_instances(cluster)[0])
        && cluster.honest_replicas().all(|node| node.protocol().phase() == Phase::Rounds)
}

/// A random run with alarms and fault-free periods. Returns the total number of switches to PBFT and back.
fn count_switches_in_random_run(mut cluster: Cluster) -> u64 {
    let mut acknowledged = Vec::new();
    for number in 1..=24 {
        cluster.submit_to_random_voter(number);
        cluster.network = if cluster.rng.below(3) == 0 { FAULTY } else { FAULT_FREE };
        if number == 1 || cluster.rng.below(5) == 0 {
            for node in cluster.voters() {
                raise_alarm(&mut cluster, node.0);
            }
        }

        match cluster.rng.below(9) {
            0 | 1 => cluster.crash_random_node(2_500),
            2 => cluster.cut_random_link(),
            3 => cluster.cut.clear(),
            _ => {}
        }
        if number == 16 {
            acknowledged = cluster.accepted_replies();
        }
        cluster.run_random_duration(700);
    }

    acknowledged.extend(cluster.accepted_replies());
    cluster.heal();
    cluster.complete_all();
    // Byzantine replicas keep causing switches, so a replica may be fetching a snapshot at any moment.
    cluster.wait_for(20_000, Cluster::have_equal_states);
    let is_done = cluster.run_until(30_000, |cluster| has_returned(cluster) && cluster.all_done());
    assert!(is_done || !cluster.byzantine.is_empty(), "seed {}: {:?}", cluster.seed, current_instances(&cluster));
    cluster.run_millis(1_500);
    cluster.wait_for(20_000, Cluster::have_equal_states);
    cluster.assert_acks_retained(&acknowledged);

    // Each era has one switch, and each but the last has a return.
    let last_instance = current_instances(&cluster).into_iter().max().unwrap_or_default();
    let past_eras = last_instance / INSTANCES_PER_ERA;
    let has_switched = !last_instance.is_multiple_of(INSTANCES_PER_ERA);
    if has_switched { 2 * past_eras + 1 } else { 2 * past_eras }
}

/// Asserts that the runs average more than `min_average` switches to PBFT and back. For a longer search, set the
/// environment variable `WANDER` to the number of seeds at build time.
fn assert_random_runs_switch(seeds: u64, min_average: u64, start_cluster: impl Fn(u64) -> Cluster) {
    let seeds = option_env!("WANDER").and_then(|text| text.parse().ok()).unwrap_or(seeds);
    let switch_count: u64 = costly_seeds(0..seeds).map(start_cluster).map(count_switches_in_random_run).sum();
    assert!(switch_count > min_average * seeds || !sweep::long::is_complete(), "{switch_count}");
}

#[test]
#[ignore = "slow without optimisation"]
fn four_replicas_switch_and_return_under_faults() {
    assert_random_runs_switch(200, 3, |seed| short_dwell_cluster(4, seed));
}

#[test]
#[ignore = "slow without optimisation"]
fn seven_replicas_switch_and_return_under_faults() {
    assert_random_runs_switch(40, 3, |seed| short_dwell_cluster(7, seed));
}

/// Repeated switches lose no committed entry, whatever one Byzantine replica of four sends.
#[test]
#[ignore = "slow without optimisation"]
fn switch_and_return_tolerate_one_byzantine_of_four() {
    assert_random_runs_switch(200, 2, |seed| short_dwell_cluster(4, seed).with_f_byzantine());
}

#[test]
#[ignore = "slow without optimisation"]
fn switch_and_return_tolerate_two_byzantine_of_seven() {
    assert_random_runs_switch(40, 2, |seed| short_dwell_cluster(7, seed).with_f_byzantine());
}
