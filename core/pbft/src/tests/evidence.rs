//! Tests that Byzantine replicas are convicted and honest ones are not, even after crashes, restarts and view changes.

use proptest::prelude::*;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::Rule;
use quorumscope_base::types::NodeId;
use quorumscope_bft::evidence::Offence;
use quorumscope_testing::cluster::{FAULTY, Network, pick_byzantine};
use quorumscope_testing::evidence::{AttestationLog, Tally};
use quorumscope_testing::{costly_seeds, sweep};

use super::cluster::{Cluster, settings};
use crate::extensions::accuse::attestations_in_pbft;
use crate::testing::pbft_settings;

/// Collects the attestations in all messages of a run.
fn collect_attestations(cluster: &Cluster) -> AttestationLog {
    let domain = pbft_settings(settings(4)).domain();
    let quorum = ByzantineQuorum::new(&cluster.voters(), false);
    let mut attestations = AttestationLog::default();
    for (from, _, message) in &cluster.sent {
        attestations_in_pbft(message, *from, &quorum, &mut |signer, signed| {
            attestations.record(&domain, signer, signed)
        });
    }
    attestations
}

/// Runs a cluster under random faults and asserts that only nodes in `byzantine_nodes` are convicted.
fn assert_only_byzantine_convicted(nodes: u32, seed: u64, rounds: u64, byzantine_nodes: &[NodeId], tally: &mut Tally) {
    let mut cluster = Cluster::new(nodes, seed).with_byzantine(byzantine_nodes.to_vec());
    cluster.run_with_faults(rounds);
    collect_attestations(&cluster).assert_convicts_only(
        &pbft_settings(settings(nodes)).domain(),
        byzantine_nodes,
        seed,
        tally,
    );
}

/// The runs contain 125 Byzantine replicas in total.
#[test]
fn only_byzantine_replicas_are_convicted() {
    let mut tally = Tally::default();
    for seed in costly_seeds(0..100) {
        let nodes = if seed % 4 == 3 { 7 } else { 4 };
        assert_only_byzantine_convicted(nodes, seed, 25, &pick_byzantine(nodes, seed), &mut tally);
    }
    if sweep::long::is_complete() {
        let expected_offences =
            [Offence::TwoValues, Offence::HidPrepared, Offence::UnfoundedNewView, Offence::TwoNewViews];
        assert_eq!(tally.offences, expected_offences.into());
        tally.assert_above(20_000, 100);
    }
}

#[test]
fn known_convictions_are_prefix_of_committed_ones() {
    let mut known_convictions = 0;
    for seed in sweep::long::seeds(0..20) {
        let mut cluster = Cluster::new(4, seed).with_f_byzantine();
        cluster.run_with_faults(25);
        cluster.run_millis(3_000);
        for node in cluster.honest_replicas() {
            let recorded = node.machine().convictions();
            let known = node.protocol().accuser.convictions();
            assert!(recorded.starts_with(known), "seed {seed}: a replica knows {known:?} of {recorded:?}");
            known_convictions += known.len();
        }
    }
    assert!(known_convictions > 20 || !sweep::long::is_complete(), "{known_convictions} times");
}

/// If votes are sent before they are durable, crashes alone make replicas equivocate.
#[test]
fn replica_losing_unpersisted_votes_is_convicted() {
    for (rule, offence) in
        [(Rule::PbftPersistBeforePrepare, Offence::TwoValues), (Rule::PbftPersistBeforeCommit, Offence::HidPrepared)]
    {
        let is_convicted = |seed| {
            let mut cluster = Cluster::without_rule(4, seed, rule);
            cluster.network = Network { sync: (20_000, 400_000), ..FAULTY };
            for number in 1..=40 {
                cluster.submit_at(&[1, 2, 3, 4].map(NodeId), 1, &[number]);
                cluster.run_random_duration(60);
                if number % 4 == 0 {
                    let node = cluster.random_node();
                    cluster.restart(node.0);
                }
            }
            collect_attestations(&cluster)
                .offences_by_culprit(&pbft_settings(settings(4)).domain())
                .values()
                .any(|offences| offences.contains(&offence))
        };
        assert!((0..200).any(is_convicted), "without {rule:?}, no run is {offence:?}");
    }
}

proptest! {
    #![proptest_config(quorumscope_testing::property_config!(costly_seeds(0..256).count() as u32))]
    #[test]
    fn honest_statements_never_form_evidence(
        seed in any::<u64>(), size_draw in 0..4u32, has_byzantine_nodes in any::<bool>(),
    ) {
        let nodes = if size_draw == 0 { 7 } else { 4 };
        let byzantine_nodes = if has_byzantine_nodes { pick_byzantine(nodes, seed) } else { Vec::new() };
        assert_only_byzantine_convicted(nodes, seed, 20, &byzantine_nodes, &mut Tally::default());
    }
}
