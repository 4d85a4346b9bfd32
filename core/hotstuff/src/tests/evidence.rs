//! Byzantine nodes are convicted. Honest replicas never are, even after crashes and restarts.

use proptest::prelude::*;
use quorumscope_bft::evidence::Offence;
use quorumscope_testing::cluster::pick_byzantine;
use quorumscope_testing::evidence::{AttestationLog, Tally};
use quorumscope_testing::{costly_seeds, sweep};

use super::super::Message;
use super::byzantine::run_with_byzantine_replicas;
use super::cluster::{Cluster, ClusterExt as _};
use super::random::run_with_random_faults;
use crate::accuse::attestations_in_hotstuff;

/// The attestations in all messages of a run.
fn collect_attestations(cluster: &Cluster) -> AttestationLog {
    let domain = cluster.config.domain();
    let mut attestations = AttestationLog::default();
    for (from, _, message) in &cluster.sent {
        if let Message::Proposal(proposal) = message {
            attestations.record_header(proposal.block.header());
        }
        attestations_in_hotstuff(message, *from, &mut |signer, signed| attestations.record(&domain, signer, signed));
    }
    attestations
}

/// The runs contain 133 Byzantine nodes in total.
#[test]
fn only_byzantine_replicas_are_convicted() {
    let mut tally = Tally::default();
    let mut conviction_count = 0;
    for seed in sweep::long::seeds(0..100) {
        let nodes = if seed % 3 == 2 { 7 } else { 4 };
        let cluster = run_with_byzantine_replicas(nodes, seed);
        let byzantine_nodes = pick_byzantine(nodes, seed);
        collect_attestations(&cluster).assert_convicts_only(
            &cluster.config.domain(),
            &byzantine_nodes,
            seed,
            &mut tally,
        );

        // Each honest replica has stored only convictions of Byzantine nodes.
        for node in cluster.voters().into_iter().filter(|node| !byzantine_nodes.contains(node)) {
            let stored_convictions = cluster.node(node.0).machine().convictions();
            assert_eq!(cluster.instance(node.0).accuser.convictions(), stored_convictions, "seed {seed}");
            assert!(
                stored_convictions.iter().all(|conviction| byzantine_nodes.contains(&conviction.culprit)),
                "seed {seed}: {stored_convictions:?}"
            );
            conviction_count += stored_convictions.len();
        }
    }

    if sweep::long::is_complete() {
        assert!(tally.offences.contains(&Offence::TwoBlocks), "{tally:?}");
        assert!(conviction_count > 100, "the cluster has decided it {conviction_count} times");
        tally.assert_above(20_000, 100);
    }
}

proptest! {
    #![proptest_config(quorumscope_testing::property_config!(costly_seeds(0..256).count() as u32))]
    #[test]
    fn honest_statements_never_form_evidence(seed in any::<u64>(), size_choice in 0..4u32, has_byzantine in any::<bool>()) {
        let nodes = if size_choice == 0 { 7 } else { 4 };
        let cluster = if has_byzantine { run_with_byzantine_replicas(nodes, seed) } else { run_with_random_faults(nodes, seed) };
        let byzantine_nodes = if has_byzantine { pick_byzantine(nodes, seed) } else { Vec::new() };
        collect_attestations(&cluster).assert_convicts_only(&cluster.config.domain(), &byzantine_nodes, seed, &mut Tally::default());
    }
}
