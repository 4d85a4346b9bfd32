//! Randomized runs with membership changes: replicas agree despite faults, and make progress once the faults stop.

use super::*;

/// Runs random requests, crashes, link failures and membership changes on a lossy network, followed by a fault-free
/// period.
fn run_with_faults<P: EpochProtocol>(seed: u64) -> Cluster<P> {
    let mut cluster = cluster_with_spares::<P>(3, seed);
    cluster.network = cluster::FAULTY;
    for number in 1..=30 {
        match cluster.rng.below(12) {
            0..=4 => cluster.submit_to_random_voter(number),
            5 => cluster.crash_random_node(1_500),
            6 => cluster.cut_random_link(),
            7 => cluster.cut.clear(),
            8 | 9 => cluster.replace_random_voter(&cluster.voters()),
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
        cluster.assert_serves(9, number);
    }
    cluster.await_newest_epoch(20_000);
    cluster.assert_states_converge();
    cluster
}

fn membership_changes_are_safe_and_live_under_faults<P: EpochProtocol>() {
    let mut change_count = 0;
    let mut runs_with_state_fetch = 0;
    for seed in costly_seeds(0..200) {
        let cluster = run_with_faults::<P>(seed);
        change_count += cluster.newest_epoch();
        let began_without_state = |event: &Event| matches!(event, Event::Begun { with_state: false, votes: true, .. });
        if (1..=7).any(|node| cluster.count_epoch_events(node, began_without_state) > 0) {
            runs_with_state_fetch += 1;
        }
    }
    if sweep::long::is_complete() {
        assert!(change_count > 200, "{change_count} changes");
        assert!(runs_with_state_fetch > 60, "{runs_with_state_fetch} runs in which a state was fetched");
    }
}

test_each_protocol!(membership_changes_are_safe_and_live_under_faults);
