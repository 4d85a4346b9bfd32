//! Tests of crashes during and after a membership change.

use super::*;

/// One replica crashes at each point of a change, and loses all or some of its unsynced writes. It restarts in exactly
/// one epoch, and follows the others.
fn change_survives_one_crash_at_any_step<P: EpochProtocol>() {
    for victim in [1, 3, 4, 5] {
        for crash_point in sample_cases(0..40u64) {
            let mut cluster = cluster_with_spares::<P>(1, crash_point);
            cluster.assert_serves(1, 1);
            cluster.reconfigure(0, voter_change(&[5], &[4]));
            cluster.process_events(crash_point * 4);
            if crash_point % 2 == 0 {
                cluster.crash_losing_unsynced(victim);
            } else {
                cluster.crash(victim);
            }
            cluster.run_millis(crash_point * 7 % 90);
            cluster.restart(victim);
            let has_changed_epoch = cluster.run_until(20_000, |cluster| (1..=5).all(|node| cluster.epoch(node) == 1));
            assert!(has_changed_epoch, "n{victim} crashed after {crash_point}");
            cluster.assert_serves(1, 2);
            cluster.assert_states_converge();
        }
    }
}

/// All replicas crash simultaneously and lose their unsynced writes.
fn change_survives_full_cluster_crash<P: EpochProtocol>() {
    for crash_point in sample_cases(0..60u64) {
        let mut cluster = cluster_with_spares::<P>(1, 100 + crash_point);
        cluster.assert_serves(1, 1);
        cluster.reconfigure(0, voter_change(&[5], &[4]));
        cluster.process_events(crash_point * 3);
        for node in 1..=5 {
            cluster.crash_losing_unsynced(node);
        }
        for node in 1..=5 {
            cluster.restart(node);
        }
        cluster.run_millis(1_000);
        // The crash may have lost the request, so the operator retries it.
        cluster.reconfigure(0, voter_change(&[5], &[4]));
        let has_changed_epoch = cluster.run_until(20_000, |cluster| (1..=5).all(|node| cluster.epoch(node) == 1));
        assert!(has_changed_epoch, "all crashed after {crash_point}");
        cluster.assert_serves(1, 2);
        cluster.assert_states_converge();
    }
}

/// The disk contains everything that a replica needs to resume its epoch.
fn full_restart_resumes_latest_epoch<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(2, 3);
    for epoch in 0..3 {
        cluster.assert_serves(1, 1 + epoch);
        cluster
            .complete_change(epoch, if epoch % 2 == 0 { voter_change(&[5], &[1]) } else { voter_change(&[1], &[5]) });
    }
    cluster.run_millis(1_000);
    let proofs = cluster.replica(2).proofs().to_vec();
    for node in 1..=6 {
        cluster.crash_losing_unsynced(node);
        cluster.restart(node);
    }
    assert!((1..=5).filter(|node| *node != 1).all(|node| cluster.epoch(node) == 3));
    assert_eq!(cluster.replica(2).proofs(), proofs);
    cluster.assert_serves(1, 9);
    cluster.assert_states_converge();
}

test_each_protocol!(
    change_survives_one_crash_at_any_step,
    change_survives_full_cluster_crash,
    full_restart_resumes_latest_epoch,
);
