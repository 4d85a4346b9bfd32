//! Tests of each epoch rule, enabled and disabled.

use super::byzantine::build_proof;
use super::*;
use crate::replica::epoch::{ClassifiedRef, Message};
use crate::rules::Rule;

fn cluster_without_rule<P: EpochProtocol>(rule: Rule, spares: u32, seed: u64) -> Cluster<P> {
    Cluster::without_rule(4, seed, rule).with_new_nodes(spares)
}

/// With the rule disabled, an ordinary client can replace all voters.
fn operator_rule_blocks_client_membership_change<P: EpochProtocol>() {
    let client_change = signed_change(ClientId(7), 0, 1, voter_change(&[5], &[1, 2, 3, 4]));
    for (mut cluster, expected_epoch) in
        [(cluster_with_spares::<P>(1, 1), 0), (cluster_without_rule::<P>(Rule::EpochChangeByOperatorOnly, 1, 1), 1)]
    {
        cluster.assert_serves(1, 1);
        cluster.deliver_to_all(&client_change);
        cluster.run_millis(3_000);
        assert!((1..=4).all(|node| cluster.epoch(node) == expected_epoch));
    }
}

/// With the rule disabled, clients get replies for entries after the end of the epoch, and the next epoch loses those
/// entries.
fn epoch_must_end_at_membership_change<P: EpochProtocol>() {
    let violates_safety_or_liveness = |mut cluster: Cluster<P>| {
        cluster.assert_serves(1, 1);
        let voters = cluster.voters();
        // Delay the epoch proof, so that an instance that fails to stop executes more batches.
        cluster.drop_messages(|_, _, message| matches!(P::classify_ref(message), ClassifiedRef::Epoch(_)));
        for number in 2..=9 {
            if number == 5 {
                cluster.reconfigure(0, voter_change(&[5], &[4]));
            }
            cluster.submit_at(&voters, number, &[1, 2]);
        }
        cluster.run_millis(1_000);
        cluster.tamper = None;
        cluster.run_millis(3_000);
        for number in 10..=14 {
            cluster.submit_at(&cluster.voters(), number, &[1, 2]);
        }
        cluster.run_millis(8_000);
        !cluster.has_agreement() || !cluster.all_done() || !cluster.have_equal_states()
    };
    assert!(sweep::seeds(0..10).all(|seed| !violates_safety_or_liveness(cluster_with_spares::<P>(1, seed))));
    let without_rule = |seed| cluster_without_rule::<P>(Rule::EpochEndsAtChange, 1, seed);
    assert!((0..10).any(|seed| violates_safety_or_liveness(without_rule(seed))));
}

/// With the rule disabled, one Byzantine node can start an epoch in which it is the only voter.
fn epoch_proof_requires_quorum_of_old_voters<P: EpochProtocol>() {
    for (mut cluster, expected_epoch) in
        [(cluster_with_spares::<P>(0, 1), 0), (cluster_without_rule::<P>(Rule::EpochLinkOfQuorum, 0, 1), 1)]
    {
        cluster.byzantine.insert(node_id(4));
        cluster.assert_serves(1, 1);
        let false_proof = build_proof::<P>(1, &Membership::from_voters(node_ids(&[4])), &[4], &[]);
        for to in 1..=3 {
            cluster.inject_message(
                node_id(4),
                node_id(to),
                P::epoch_control(Message::Proofs(vec![Arc::clone(&false_proof)])),
            );
        }
        cluster.run_millis(1_000);
        assert!((1..=3).all(|node| cluster.epoch(node) == expected_epoch));
    }
}

test_each_protocol!(
    operator_rule_blocks_client_membership_change,
    epoch_must_end_at_membership_change,
    epoch_proof_requires_quorum_of_old_voters,
);
