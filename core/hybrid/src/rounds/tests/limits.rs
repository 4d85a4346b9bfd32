//! Tests of the limits in bytes on uncommitted links.

use std::sync::Arc;

use quorumscope_base::rules::Switches;
use quorumscope_base::types::{Sequence, Term};
use quorumscope_bft::Batch;
use quorumscope_testing::adapters::TestProtocol as _;
use quorumscope_testing::cluster::{node_id, settings};
use quorumscope_testing::{bundle, sign};

use super::Cluster;
use crate::rounds::link::{ChainLink, Mark};
use crate::rounds::message::{Ack, Append};
use crate::rounds::{Message, Rounds};

/// The leader sends n2 links of 1,000 bytes, from sequence number `first_sequence` to 7. A pipeline of two full batches
/// has 1,200 bytes, and the window has 2,000.
fn cluster_with_links_from(first_sequence: u64) -> Cluster {
    let mut config = Rounds::config(settings(4), Switches::all_on());
    config.settings.pipeline = 2;
    config.settings.max_batch_bytes = 600;
    config.settings.checkpoint_bytes = 500;
    let mut cluster = Cluster::with_config(4, 1, config);

    let mut previous_hash = cluster.replica(2).chain.tip_hash();
    for sequence in (first_sequence..=7).map(Sequence) {
        let batch = Batch::new(Some(cluster.clock(0).wall), vec![bundle(1, &[sequence.0], 1_000)]);
        let link = Arc::new(ChainLink::new(Term(0), sequence, previous_hash, batch));
        previous_hash = link.hash();

        let mark = Mark { term: Term(0), sequence, hash: link.hash() };
        let signature = sign(node_id(1), &mark.acknowledge(&cluster.replica(2).kernel.domain, None));
        let ack = Ack { mark, named: None, signature };
        let append = Append { ack, links: vec![link], prepared: None, committed: None };
        cluster.deliver(node_id(1), node_id(2), Message::Append(Box::new(append)));
    }
    cluster
}

#[test]
fn follower_limits_bytes_beyond_pipeline() {
    assert_eq!(cluster_with_links_from(1).replica(2).chain.last_sequence(), Sequence(4));
}

#[test]
fn follower_limits_bytes_of_early_links() {
    assert_eq!(cluster_with_links_from(2).replica(2).early_bytes(), 2_000);
}

#[test]
fn retransmission_ends_after_bytes_of_one_pipeline() {
    assert_eq!(cluster_with_links_from(1).replica(2).links_to_resend(Sequence(0)).len(), 2);
}
