//! Randomized runs with membership changes: replicas agree despite faults, and make progress once the faults stop.

use super::*;

/// Runs random requests, crashes, link failures and membership changes on a lossy network, followed by a fault-free
/// period.
fn run_with_faults<P: EpochProtocol>(seed: u64) -> Cluster<P> {
    let mut cluster = cluster::<P>(3, seed);
    cluster.network = cluster::FAULTY;
    for number in 1..=30 {
        match cluster.rng.below(12) {
            0..=4 => cluster.submit_to_random_voter(number),
            5 => cluster.crash_random_node(1_500),
            6 => cluster.cut_random_link(),
            7 => cluster.cut.clear(),
            8 | 9 => cluster.replace_any(&cluster.voters()),
            _ => {}
        }
        cluster.run_random_duration(300);
    }
    cluster.heal();
    // A pending change may be ordered with the next request. An idle HotStuff cluster is quiet, so a lagging replica
    // also needs the next request to catch up.
    for number in 1..=3 {
        cluster.await_newest_epoch(20_000);
        cluster.run_millis(2_000);
        cluster.complete_all();
        cluster.serves(9, number);
    }
    cluster.await_newest_epoch(20_000);
    cluster.assert_one_state();
    cluster
}

fn membership_changes_are_safe_and_live_under_faults<P: EpochProtocol>() {
    let mut changes = 0;
    let mut without_state = 0;
    for seed in costly_seeds(0..200) {
        let cluster = run_with_faults::<P>(seed);
        changes += cluster.newest_epoch();
        let fetched = |event: &Event| matches!(event, Event::Begun { with_state: false, votes: true, .. });
        if (1..=7).any(|node| cluster.count_epoch_events(node, fetched) > 0) {
            without_state += 1;
        }
    }
    if sweep::is_full_tier() {
        assert!(changes > 200, "{changes} changes");
        assert!(without_state > 60, "{without_state} runs in which a state was fetched");
    }
}

claims!(membership_changes_are_safe_and_live_under_faults);
