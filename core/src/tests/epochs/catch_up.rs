//! Tests of replicas that miss a membership change.

use super::*;
use crate::replica::epoch::{ClassifiedRef, Envelope as _, Message};

/// A voter is down during four membership changes, then catches up.
fn replica_missing_several_epochs_catches_up<P: EpochProtocol>() {
    for seed in sweep::seeds(0..10) {
        let mut cluster = cluster_with_spares::<P>(3, seed);
        cluster.assert_serves(1, 1);
        cluster.crash(4);
        for (epoch, change) in (0..).zip([
            voter_change(&[5], &[]),
            voter_change(&[6], &[]),
            voter_change(&[7], &[]),
            voter_change(&[], &[1]),
        ]) {
            cluster.complete_change(epoch, change);
            cluster.assert_serves(1, 2 + epoch);
        }
        cluster.restart(4);
        cluster.wait_for(10_000, |cluster| cluster.epoch(4) == 4);
        cluster.assert_serves(1, 10);
        cluster.assert_states_converge();
    }
}

/// The chain of epoch proofs does not fit in one message.
fn long_proof_chain_spans_several_messages<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(2, 3);
    cluster.crash(6);
    for epoch in 0..20 {
        let change = if epoch % 2 == 0 { voter_change(&[5], &[4]) } else { voter_change(&[4], &[5]) };
        cluster.complete_change(epoch, change);
    }
    cluster.assert_serves(1, 1);
    cluster.restart(6);
    cluster.complete_change(20, voter_change(&[6], &[1]));
    assert_eq!(cluster.replica(6).proofs().len(), 21);
    cluster.assert_serves(1, 2);
    cluster.assert_states_converge();
}

/// The new voter was down during the change, and has an empty store.
fn new_voter_fetches_state_and_votes<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(1, 4);
    for number in 1..=20 {
        cluster.assert_serves(1, number);
    }
    cluster.crash(5);
    cluster.reconfigure(0, voter_change(&[5], &[4]));
    cluster.wait_for(10_000, |cluster| (1..=4).all(|node| cluster.epoch(node) == 1));
    cluster.assert_serves(1, 21);
    cluster.restart(5);
    cluster.assert_states_converge();
    assert!(
        cluster.count_epoch_events(5, |event| matches!(event, Event::Begun { with_state: false, votes: true, .. })) > 0
    );
    cluster.crash(1);
    cluster.assert_serves(1, 22);
}

/// A removed replica sends no vote and appends nothing.
fn removed_replica_stops_voting_and_appending<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(1, 5);
    cluster.assert_serves(1, 1);
    cluster.complete_change(0, voter_change(&[5], &[1]));
    cluster.run_millis(3_000);
    let last_index_before = cluster.replica(1).instance().last_index();
    let vote_count = |cluster: &Cluster<P>| cluster.promised.keys().filter(|(node, _)| *node == node_id(1)).count();
    let votes_before = vote_count(&cluster);
    for number in 2..=6 {
        cluster.assert_serves(1, number);
    }
    assert_eq!(cluster.replica(1).instance().last_index(), last_index_before);
    assert_eq!(vote_count(&cluster), votes_before);
    cluster.restart(1);
    cluster.run_millis(3_000);
    assert_eq!(cluster.epoch(1), 1, "also after a restart");
    assert_eq!(vote_count(&cluster), votes_before);
}

/// A removed replica can become a voter again in a later epoch, with its old store.
fn removed_replica_can_rejoin_as_voter<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(1, 6);
    cluster.assert_serves(1, 1);
    cluster.complete_change(0, voter_change(&[5], &[2]));
    cluster.assert_serves(1, 2);
    cluster.complete_change(1, voter_change(&[2], &[3]));
    cluster.assert_serves(1, 3);
    cluster.assert_states_converge();
    cluster.crash(1);
    cluster.assert_serves(1, 4);
}

/// A voter is partitioned during the change. The others continue, and it catches up once the partition heals.
fn partitioned_voter_catches_up_by_epoch_proof<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(1, 7);
    cluster.assert_serves(1, 1);
    cluster.isolate(&[3]);
    cluster.reconfigure(0, voter_change(&[5], &[4]));
    cluster.wait_for(10_000, |cluster| [1, 2, 5].into_iter().all(|node| cluster.epoch(node) == 1));
    cluster.assert_serves(1, 2);
    assert_eq!(cluster.epoch(3), 0);
    cluster.cut.clear();
    cluster.wait_for(5_000, |cluster| cluster.epoch(3) == 1);
    cluster.assert_states_converge();
}

fn lost_end_votes_are_retransmitted<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(1, 1);
    cluster.drop_messages(|_, _, message| matches!(message.classify_ref(), ClassifiedRef::Epoch(Message::EndVote(_))));
    cluster.reconfigure(0, voter_change(&[5], &[4]));
    cluster.run_millis(3_000);
    assert_eq!(cluster.newest_epoch(), 0);
    cluster.tamper = None;
    cluster.wait_for(10_000, has_replaced_4_by_5);
    cluster.assert_serves(1, 1);
}

test_each_protocol!(
    lost_end_votes_are_retransmitted,
    replica_missing_several_epochs_catches_up,
    long_proof_chain_spans_several_messages,
    new_voter_fetches_state_and_votes,
    removed_replica_stops_voting_and_appending,
    removed_replica_can_rejoin_as_voter,
    partitioned_voter_catches_up_by_epoch_proof,
);
