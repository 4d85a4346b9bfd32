//! Byzantine nodes are convicted. Honest replicas never are, even after crashes and restarts.

use proptest::prelude::*;
use quorumscope_bft::evidence::Offence;
use quorumscope_testing::cluster::pick_byzantine;
use quorumscope_testing::evidence::{AttestationLog, Tally};
use quorumscope_testing::{costly_seeds, sweep};

use super::super::Message;
use super::cluster::{Cluster, ClusterExt as _};
use super::{byzantine, random};
use crate::accuse::attestations_in_hotstuff;

/// The attestations in all messages of a run.
fn gather(cluster: &Cluster) -> AttestationLog {
    let domain = cluster.config.domain();
    let mut gathered = AttestationLog::default();
    for (from, _, message) in &cluster.sent {
        if let Message::Proposal(proposal) = message {
            gathered.record_header(proposal.block.header());
        }
        attestations_in_hotstuff(message, *from, &mut |by, signed| gathered.record(&domain, by, signed));
    }
    gathered
}

/// The runs contain 133 Byzantine nodes in total.
#[test]
fn only_byzantine_replicas_are_convicted() {
    let mut tally = Tally::default();
    let mut convictions = 0;
    for seed in sweep::seeds(0..100) {
        let nodes = if seed % 3 == 2 { 7 } else { 4 };
        let cluster = byzantine::run(nodes, seed);
        let byzantine_nodes = pick_byzantine(nodes, seed);
        gather(&cluster).assert_convicts_only(&cluster.config.domain(), &byzantine_nodes, seed, &mut tally);
        for node in cluster.voters().into_iter().filter(|node| !byzantine_nodes.contains(node)) {
            let recorded = cluster.node(node.0).machine().convictions();
            assert_eq!(cluster.instance(node.0).accuser.convictions(), recorded, "seed {seed}");
            assert!(
                recorded.iter().all(|conviction| byzantine_nodes.contains(&conviction.culprit)),
                "seed {seed}: {recorded:?}"
            );
            convictions += recorded.len();
        }
    }
    if sweep::is_full_tier() {
        assert!(tally.offences.contains(&Offence::TwoBlocks), "{tally:?}");
        assert!(convictions > 100, "the cluster has decided it {convictions} times");
        tally.assert_above(20_000, 100);
    }
}

proptest! {
    #![proptest_config(quorumscope_testing::property_config!(costly_seeds(0..256).count() as u32))]
    #[test]
    fn honest_statements_never_form_evidence(seed in any::<u64>(), size in 0..4u32, has_byzantine in any::<bool>()) {
        let nodes = if size == 0 { 7 } else { 4 };
        let cluster = if has_byzantine { byzantine::run(nodes, seed) } else { random::run(nodes, seed) };
        let byzantine_nodes = if has_byzantine { pick_byzantine(nodes, seed) } else { Vec::new() };
        gather(&cluster).assert_convicts_only(&cluster.config.domain(), &byzantine_nodes, seed, &mut Tally::default());
    }
}
