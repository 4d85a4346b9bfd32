//! Tests of crashes during and after a membership change.

use super::*;

/// One replica crashes at each point of a change, and loses all or some of its unsynced writes. It restarts in exactly
/// one epoch, and follows the others.
fn a_crash_at_any_point_of_a_change_leaves_one_epoch<P: Case>() {
    for victim in [1, 3, 4, 5] {
        for point in sample(0..40u64) {
            let mut cluster = cluster::<P>(1, point);
            cluster.serves(1, 1);
            cluster.reconfigure(0, swap(&[5], &[4]));
            cluster.tick(point * 4);
            if point % 2 == 0 {
                cluster.crash_and_lose(victim);
            } else {
                cluster.crash(victim);
            }
            cluster.run(point * 7 % 90);
            cluster.restart(victim);
            let there = cluster.run_until(20_000, |cluster| (1..=5).all(|node| cluster.epoch(node) == 1));
            assert!(there, "n{victim} crashed after {point}");
            cluster.serves(1, 2);
            cluster.assert_one_state();
        }
    }
}

/// All replicas crash simultaneously and lose their unsynced writes.
fn a_crash_of_all_at_any_point_of_a_change_loses_nothing<P: Case>() {
    for point in sample(0..60u64) {
        let mut cluster = cluster::<P>(1, 100 + point);
        cluster.serves(1, 1);
        cluster.reconfigure(0, swap(&[5], &[4]));
        cluster.tick(point * 3);
        for node in 1..=5 {
            cluster.crash_and_lose(node);
        }
        for node in 1..=5 {
            cluster.restart(node);
        }
        cluster.run(1_000);
        // The crash may have lost the request, so the operator retries it.
        cluster.reconfigure(0, swap(&[5], &[4]));
        let there = cluster.run_until(20_000, |cluster| (1..=5).all(|node| cluster.epoch(node) == 1));
        assert!(there, "all crashed after {point}");
        cluster.serves(1, 2);
        cluster.assert_one_state();
    }
}

/// The disk contains everything that a replica needs to resume its epoch.
fn a_restart_of_all_in_a_later_epoch_goes_on_there<P: Case>() {
    let mut cluster = cluster::<P>(2, 3);
    for epoch in 0..3 {
        cluster.serves(1, 1 + epoch);
        cluster.change_to(epoch, if epoch % 2 == 0 { swap(&[5], &[1]) } else { swap(&[1], &[5]) });
    }
    cluster.run(1_000);
    let proofs = cluster.replica(2).proofs().to_vec();
    for node in 1..=6 {
        cluster.crash_and_lose(node);
        cluster.restart(node);
    }
    assert!((1..=5).filter(|node| *node != 1).all(|node| cluster.epoch(node) == 3));
    assert_eq!(cluster.replica(2).proofs(), proofs);
    cluster.serves(1, 9);
    cluster.assert_one_state();
}

claims!(
    a_crash_at_any_point_of_a_change_leaves_one_epoch,
    a_crash_of_all_at_any_point_of_a_change_loses_nothing,
    a_restart_of_all_in_a_later_epoch_goes_on_there,
);
