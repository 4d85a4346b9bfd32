//! Randomized tests that switch to PBFT and back, with faults and up to f Byzantine replicas.

use quorumscope_testing::cluster::{FAULT_FREE, FAULTY};
use quorumscope_testing::{costly_seeds, sweep};

use super::Cluster;
use super::returning::{alarm, all_in, calm, instances};
use crate::Phase;

/// Whether all honest replicas run the two-round protocol in the same era.
fn is_back(cluster: &Cluster) -> bool {
    all_in(cluster, instances(cluster)[0]) && cluster.honest().all(|node| node.protocol().phase() == Phase::Rounds)
}

/// A random run with alarms and fault-free periods. Returns the total number of switches to PBFT and back.
fn wander(mut cluster: Cluster) -> u64 {
    let mut before = Vec::new();
    for number in 1..=24 {
        cluster.submit_any(number);
        cluster.network = if cluster.rng.below(3) == 0 { FAULTY } else { FAULT_FREE };
        if number == 1 || cluster.rng.below(5) == 0 {
            cluster.voters().into_iter().for_each(|node| alarm(&mut cluster, node.0));
        }
        match cluster.rng.below(9) {
            0 | 1 => cluster.crash_any(2_500),
            2 => cluster.cut_any(),
            3 => cluster.cut.clear(),
            _ => {}
        }
        if number == 16 {
            before = cluster.accepted_replies();
        }
        cluster.pause(700);
    }
    before.extend(cluster.accepted_replies());
    cluster.heal();
    cluster.complete_all();
    // Byzantine replicas keep causing switches, so a replica may be fetching a snapshot at any moment.
    cluster.wait_for(20_000, Cluster::has_one_state);
    let done = cluster.run_until(30_000, |cluster| is_back(cluster) && cluster.all_done());
    assert!(done || !cluster.byzantine.is_empty(), "seed {}: {:?}", cluster.seed, instances(&cluster));
    cluster.run(1_500);
    cluster.wait_for(20_000, Cluster::has_one_state);
    cluster.assert_acks_retained(&before);
    // Each era has one switch, and each but the last has a return.
    let farthest = instances(&cluster).into_iter().max().unwrap_or_default();
    farthest / 3 * 2 + u64::from(!farthest.is_multiple_of(3))
}

/// Asserts that the runs average more than `least` switches to PBFT and back. For a longer search, set the environment
/// variable `WANDER` to the number of seeds at build time.
fn wander_often(seeds: u64, least: u64, start: impl Fn(u64) -> Cluster) {
    let seeds = option_env!("WANDER").and_then(|text| text.parse().ok()).unwrap_or(seeds);
    let changes: u64 = costly_seeds(0..seeds).map(start).map(wander).sum();
    assert!(changes > least * seeds || !sweep::is_whole(), "{changes}");
}

#[test]
fn four_replicas_switch_and_return_under_faults() {
    wander_often(200, 3, |seed| calm(4, seed));
}

#[test]
fn seven_replicas_switch_and_return_under_faults() {
    wander_often(40, 3, |seed| calm(7, seed));
}

/// Repeated switches lose no committed entry, whatever one Byzantine replica of four sends.
#[test]
fn switch_and_return_tolerate_one_byzantine_of_four() {
    wander_often(200, 2, |seed| calm(4, seed).with_f_byzantine());
}

#[test]
fn switch_and_return_tolerate_two_byzantine_of_seven() {
    wander_often(40, 2, |seed| calm(7, seed).with_f_byzantine());
}
