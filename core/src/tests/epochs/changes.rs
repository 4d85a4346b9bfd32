//! Tests of valid, invalid and concurrent membership changes.

use super::*;

/// The new voter fetches the state and votes, so the cluster still tolerates the crash of another voter.
fn replacement_voter_counts_toward_quorum<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(1, 1);
    for number in 1..=6 {
        cluster.assert_serves(1, number);
    }
    cluster.complete_change(0, voter_change(&[5], &[2]));
    assert_eq!(cluster.epoch(2), 1, "the removed replica knows the new epoch");
    assert!(!cluster.replica(2).members().is_voter(node_id(2)));
    cluster.assert_states_converge();
    cluster.crash(1);
    for number in 7..=12 {
        cluster.assert_serves(1, number);
    }
    cluster.assert_states_converge();
    let term = cluster.applied.values().map(|entry| entry.term).max().expect("something was applied");
    assert!(term.0 > term.within_instance().0, "terms rise with the epoch");
}

/// Runs several consecutive membership changes, interleaved with client requests.
fn cluster_grows_to_seven_and_shrinks<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(3, 2);
    let mut number = 0;
    let mut serve_next = |cluster: &mut Cluster<P>| {
        number += 1;
        cluster.assert_serves(1, number);
    };
    serve_next(&mut cluster);
    for (epoch, node) in (0..).zip(5..=7) {
        cluster.complete_change(epoch, voter_change(&[node], &[]));
        serve_next(&mut cluster);
    }
    assert_eq!(cluster.voters(), node_ids(&[1, 2, 3, 4, 5, 6, 7]));
    cluster.crash(1);
    cluster.crash(2);
    serve_next(&mut cluster);
    cluster.restart(1);
    cluster.restart(2);
    cluster.complete_change(3, voter_change(&[], &[1, 2]));
    serve_next(&mut cluster);
    cluster.complete_change(4, voter_change(&[], &[3]));
    assert_eq!(cluster.voters(), node_ids(&[4, 5, 6, 7]));
    serve_next(&mut cluster);
    cluster.crash(7);
    serve_next(&mut cluster);
    cluster.assert_states_converge();
}

/// None of the new voters has the state, so they must fetch it from the old voters.
fn all_voters_are_replaced_at_once<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(4, 3);
    for number in 1..=5 {
        cluster.assert_serves(1, number);
    }
    let applied_before = cluster.node(1).applied();
    cluster.complete_change(0, voter_change(&[5, 6, 7, 8], &[1, 2, 3, 4]));
    cluster.wait_for(5_000, |cluster| cluster.node(5).applied() > applied_before);
    for number in 6..=9 {
        cluster.assert_serves(1, number);
    }
    cluster.assert_states_converge();
    for old_voter in 1..=4 {
        cluster.crash(old_voter);
    }
    cluster.assert_serves(1, 10);
}

/// The whole batch that contains the change is executed once. Requests that are not in a batch yet carry over to the
/// next epoch.
fn requests_concurrent_with_change_execute_once<P: EpochProtocol>() {
    for seed in sweep::seeds(0..20) {
        let mut cluster = cluster_with_spares::<P>(1, seed);
        cluster.assert_serves(1, 1);
        let voters = cluster.voters();
        for client in 2..=6 {
            cluster.submit_at(&voters, client, &[1, 2]);
        }
        cluster.reconfigure(0, voter_change(&[5], &[4]));
        for client in 7..=11 {
            cluster.submit_at(&voters, client, &[1, 2]);
        }
        cluster.wait_for(20_000, has_replaced_4_by_5);
        cluster.complete_all();
        cluster.assert_states_converge();
        cluster.assert_each_executed_once(2..=11);
    }
}

/// The change that is ordered first takes effect. The other one refers to an epoch that has ended.
fn one_of_two_concurrent_changes_wins<P: EpochProtocol>() {
    for seed in sweep::seeds(0..20) {
        let mut cluster = cluster_with_spares::<P>(2, seed);
        cluster.assert_serves(1, 1);
        let first_change = operator_change(0, voter_change(&[5], &[1]));
        let second_change = operator_change(0, voter_change(&[6], &[2]));
        for (first, second, to) in [
            (&first_change, &second_change, 1),
            (&second_change, &first_change, 2),
            (&first_change, &second_change, 3),
            (&second_change, &first_change, 4),
        ] {
            cluster.request(node_id(to), first);
            cluster.request(node_id(to), second);
        }
        assert!(cluster.run_until(20_000, |cluster| (1..=4).all(|node| cluster.epoch(node) == 1)), "seed {seed}");
        cluster.run_millis(3_000);

        let members: std::collections::BTreeSet<_> =
            (1..=4).map(|node| cluster.replica(node).members().voters.clone()).collect();
        assert_eq!(members.len(), 1);
        let voters = members.into_iter().next().expect("one");
        assert!(voters == node_ids(&[2, 3, 4, 5]) || voters == node_ids(&[1, 3, 4, 6]), "{voters:?}");
        assert!((1..=4).all(|node| cluster.epoch(node) == 1));
        cluster.assert_serves(1, 2);
        cluster.assert_states_converge();
    }
}

fn change_for_old_epoch_is_void<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(2, 4);
    cluster.complete_change(0, voter_change(&[5], &[1]));
    cluster.reconfigure(0, voter_change(&[6], &[2]));
    cluster.assert_serves(1, 1);
    cluster.run_millis(3_000);
    assert_eq!((cluster.epoch(3), cluster.epoch(6)), (1, 0));
    assert!(cluster.count_epoch_events(3, |event| matches!(event, Event::ChangeVoid { .. })) > 0);
    cluster.complete_change(1, voter_change(&[6], &[2]));
    cluster.assert_serves(1, 2);
}

fn invalid_membership_change_is_void<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(1, 5);
    for invalid_change in
        [voter_change(&[4], &[]), voter_change(&[], &[5]), voter_change(&[], &[1, 2, 3, 4]), voter_change(&[], &[])]
    {
        cluster.reconfigure(0, invalid_change);
        cluster.assert_serves(1, 1);
    }
    cluster.run_millis(2_000);
    assert!((1..=4).all(|node| cluster.epoch(node) == 0));
}

/// A replica drops a membership change from anyone but the operator. If a Byzantine leader orders it anyway, it has no
/// effect.
fn only_operator_can_change_membership<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(1, 6);
    for client in [ClientId(7), crate::replica::request::client_of(node_id(3))] {
        let signer = match client {
            ClientId(7) => TestSigner(Identity::Client(client)),
            _ => TestSigner(Identity::Node(node_id(3))),
        };
        let request = ChangeRequest { epoch: 0, change: voter_change(&[5], &[1]) };
        let bundle = Arc::new(request.signed_as(client, CLUSTER, RequestNumber(1), &signer));
        cluster.deliver_to_all(&bundle);
        cluster.run_millis(500);
        cluster.assert_serves(1, 1);
    }
    assert!((1..=5).all(|node| cluster.epoch(node) == 0));
    assert!(cluster.count_epoch_events(1, |event| *event == Event::ChangeRejected) > 0);

    let forged = ChangeRequest { epoch: 0, change: voter_change(&[5], &[1]) };
    let forged = forged.signed(CLUSTER, RequestNumber(1), &TestSigner(Identity::Node(node_id(3))));
    cluster.deliver_to_all(&Arc::new(forged));
    cluster.run_millis(2_000);
    assert!((1..=5).all(|node| cluster.epoch(node) == 0), "the operator did not sign it");
}

#[easy_ext::ext]
impl<P: EpochProtocol> Cluster<P> {
    /// Asserts that each request appears in the log at least once and at most `ORDERED_AT_MOST` times.
    fn assert_each_executed_once(&self, clients: std::ops::RangeInclusive<u64>) {
        let occurrences = |request: (u64, u64)| {
            self.applied.values().filter(|entry| (entry.client.0, entry.number.0) == request).count()
        };
        for request in clients.flat_map(|client| [(client, 1), (client, 2)]) {
            assert!(
                (1..=P::ORDERED_AT_MOST).contains(&occurrences(request)),
                "{request:?} is ordered {} times",
                occurrences(request)
            );
        }
    }
}

test_each_protocol!(
    replacement_voter_counts_toward_quorum,
    cluster_grows_to_seven_and_shrinks,
    all_voters_are_replaced_at_once,
    requests_concurrent_with_change_execute_once,
    one_of_two_concurrent_changes_wins,
    change_for_old_epoch_is_void,
    invalid_membership_change_is_void,
    only_operator_can_change_membership,
);
