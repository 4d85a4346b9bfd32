//! Tests of the limits on the number and the bytes of blocks.

use std::sync::Arc;

use quorumscope_base::storage::Hard as _;
use quorumscope_bft::Batch;
use quorumscope_bft::request::OPERATOR;
use quorumscope_testing::bundle;
use quorumscope_testing::epochs::{signed_change, voter_change};

use super::super::sync::{CatchUpLimits, SyncState};
use super::super::{Block, Message, QuorumCertificate};
use super::cluster::{Cluster, ClusterExt as _, split_envelope, start_cluster_with, use_small_limits};
use super::craft::{
    PEER, REPLICA, committed_view, deliver_proposal, genesis_qc, lone_replica, new_block, qc_for, sent_votes,
    timeout_certificate,
};

/// The payload size of a large block. One such block fits the limit of `replica_with_byte_limit`, and two do not.
const LARGE_BYTES: usize = 700;

/// The payload size of an empty block.
const EMPTY: usize = 0;

/// A replica whose limit is 1,200 uncommitted bytes.
fn replica_with_byte_limit() -> Cluster {
    lone_replica(|config| {
        config.settings.checkpoint_bytes = 100;
        config.settings.max_batch_bytes = 100;
    })
}

/// A block with a request of `bytes` bytes, or an empty block for `EMPTY`.
fn sized_block(cluster: &Cluster, view: u64, justify: &Arc<QuorumCertificate>, bytes: usize) -> Arc<Block> {
    if bytes == EMPTY {
        return new_block(view, justify, Batch::null());
    }
    new_block(view, justify, Batch::new(Some(cluster.clock(0).wall), vec![bundle(1, &[view], bytes)]))
}

/// Proposes a block to the replica, and returns its QC.
fn propose_child(
    cluster: &mut Cluster,
    view: u64,
    justify: &Arc<QuorumCertificate>,
    bytes: usize,
) -> Arc<QuorumCertificate> {
    let block = sized_block(cluster, view, justify, bytes);
    let skips_views = justify.view.0 + 1 < view;
    let entered_by = if skips_views { Some(timeout_certificate(cluster, view - 1, justify.view.0)) } else { None };
    deliver_proposal(cluster, &block, entered_by);
    qc_for(cluster, &block)
}

#[test]
fn oversized_tree_keeps_ancestors_of_later_blocks() {
    let mut cluster = replica_with_byte_limit();
    let fork_qc = propose_child(&mut cluster, 1, &genesis_qc(), LARGE_BYTES);
    let high_qc = propose_child(&mut cluster, 2, &genesis_qc(), EMPTY);
    propose_child(&mut cluster, 3, &high_qc, EMPTY);
    let mut tip = propose_child(&mut cluster, 5, &fork_qc, LARGE_BYTES);
    for view in [6, 7, 9] {
        tip = propose_child(&mut cluster, view, &tip, EMPTY);
    }
    assert_eq!(committed_view(&cluster), 5);
    assert!(!cluster.instance(REPLICA).tree.contains(&high_qc.block));
}

#[test]
fn oversized_tree_accepts_fetched_fork() {
    let mut cluster = replica_with_byte_limit();
    let high_qc = propose_child(&mut cluster, 2, &genesis_qc(), LARGE_BYTES);
    propose_child(&mut cluster, 3, &high_qc, EMPTY);
    let fork = sized_block(&cluster, 1, &genesis_qc(), LARGE_BYTES);
    let tip = sized_block(&cluster, 5, &qc_for(&cluster, &fork), EMPTY);
    cluster.deliver_to_replica(PEER, Message::Certificate(qc_for(&cluster, &tip)));
    cluster.deliver_to_replica(PEER, Message::Blocks(vec![Arc::clone(&tip), fork]));
    assert_eq!(cluster.instance(REPLICA).high_qc.block, tip.hash());
}

#[test]
fn forks_are_dropped_beyond_byte_limit() {
    for (bytes, is_kept) in [(400, true), (LARGE_BYTES, false)] {
        let mut cluster = replica_with_byte_limit();
        let fork_qc = propose_child(&mut cluster, 1, &genesis_qc(), bytes);
        let high_qc = propose_child(&mut cluster, 2, &genesis_qc(), bytes);
        propose_child(&mut cluster, 3, &high_qc, EMPTY);
        assert_eq!(cluster.instance(REPLICA).tree.contains(&fork_qc.block), is_kept);
    }
}

#[test]
fn voter_accepts_only_empty_blocks_beyond_byte_limit() {
    let mut cluster = replica_with_byte_limit();
    let first_qc = propose_child(&mut cluster, 1, &genesis_qc(), LARGE_BYTES);
    let second_qc = propose_child(&mut cluster, 2, &first_qc, LARGE_BYTES);
    propose_child(&mut cluster, 3, &second_qc, LARGE_BYTES);
    propose_child(&mut cluster, 5, &second_qc, EMPTY);
    let views: Vec<u64> = sent_votes(&cluster).iter().map(|(view, _)| *view).collect();
    assert_eq!(views, [1, 2, 5]);
}

#[test]
fn leader_holds_requests_beyond_half_of_byte_limit() {
    for (bytes, requests) in [(400, 1), (LARGE_BYTES, 0)] {
        let mut cluster = replica_with_byte_limit();
        let high_qc = propose_child(&mut cluster, 3, &genesis_qc(), bytes);
        cluster.submit_to_all(2, 1);
        cluster.run_millis(5);
        cluster.deliver_to_replica(4, Message::Certificate(high_qc));
        let proposed = cluster.instance(REPLICA).tree.iter().find(|block| block.view().0 == 4);
        assert_eq!(proposed.unwrap().request_count(), requests);
    }
}

#[test]
fn voter_stores_only_empty_blocks_after_many_failed_views() {
    let mut cluster = replica_with_byte_limit();
    for view in [1, 2, 3, 5, 6] {
        propose_child(&mut cluster, view, &genesis_qc(), LARGE_BYTES);
    }
    assert_eq!(cluster.node(REPLICA).disk().hard.payload_bytes(), 1_400);
    let empty_qc = propose_child(&mut cluster, 9, &genesis_qc(), EMPTY);
    propose_child(&mut cluster, 10, &empty_qc, LARGE_BYTES);
    let views: Vec<u64> = sent_votes(&cluster).iter().map(|(view, _)| *view).collect();
    assert_eq!(views, [1, 2, 9, 10]);
    assert_eq!(cluster.node(REPLICA).disk().hard.payload_bytes(), 700);
}

/// A QC can appear long after its view, even for a block that the replica had no space for.
#[test]
fn full_voter_follows_late_certificate() {
    for late_index in [0, 2] {
        let mut cluster = replica_with_byte_limit();
        let blocks = [1, 2, 3].map(|view| sized_block(&cluster, view, &genesis_qc(), LARGE_BYTES));
        for (previous_view, block) in (0..).zip(&blocks) {
            let entered_by =
                if previous_view > 0 { Some(timeout_certificate(&cluster, previous_view, 0)) } else { None };
            deliver_proposal(&mut cluster, block, entered_by);
        }
        cluster.deliver_to_replica(PEER, Message::Certificate(qc_for(&cluster, &blocks[late_index])));
        cluster.deliver_to_replica(PEER, Message::Blocks(vec![Arc::clone(&blocks[2])]));
        assert_eq!(cluster.instance(REPLICA).high_qc.block, blocks[late_index].hash());
    }
}

/// All votes are lost, so every view fails after its proposal.
#[test]
fn cluster_recovers_from_failed_views_within_byte_limit() {
    let mut cluster = start_cluster_with(4, 1, |config| {
        config.settings.checkpoint_bytes = 100;
        config.settings.max_batch_bytes = 100;
    });
    cluster.tamper = Some(Box::new(|_, _, mut message| {
        if let Message::Timeout(timeout) = &mut message {
            timeout.vote = None;
        }
        if matches!(message, Message::Vote(_)) { Vec::new() } else { vec![message] }
    }));

    cluster.submit(bundle(1, &[1], LARGE_BYTES));
    cluster.wait_for(60_000, |cluster| cluster.instance(1).view().0 > 20);
    for node in 1..=4 {
        assert_eq!(cluster.node(node).disk().hard.payload_bytes(), 700);
    }

    // The votes arrive again.
    cluster.tamper = None;
    cluster.run_and_assert_complete(5_000);
}

#[test]
fn catch_up_keeps_newest_blocks_within_byte_limit() {
    let cluster = replica_with_byte_limit();
    let blocks = [1, 2, 3].map(|view| sized_block(&cluster, view, &genesis_qc(), LARGE_BYTES));
    let mut sync = SyncState::default();
    for block in &blocks {
        sync.keep_block(block, CatchUpLimits { blocks: 8, bytes: 2_000 });
    }
    assert_eq!(sync.kept_blocks, blocks[1..]);
}

#[test]
fn voters_without_initial_state_vote_only_for_stored_blocks() {
    for voters in [&[2][..], &[2, 3, 4, 5]] {
        let mut cluster = start_cluster_with(1, 1, use_small_limits).with_new_nodes(4);
        cluster.submit_spaced(1..=2, 20);
        cluster.drop_messages(|_, _, message| matches!(split_envelope(message), (_, Message::FetchChunk(_))));
        cluster.submit(signed_change(OPERATOR, 0, 1, voter_change(voters, &[1])));
        cluster.run_millis(500);
        cluster.submit_to_all(1, 3);
        cluster.wait_for(5_000, |cluster| cluster.instance(2).is_tree_full());
        cluster.run_millis(200);

        for voter in voters {
            let replica = cluster.instance(*voter);
            assert!(replica.tree.contains(&replica.voting.vote.unwrap().block), "n{voter} of {voters:?}");
        }

        // The state arrives.
        cluster.tamper = None;
        cluster.submit_to_all(1, 4);
        cluster.wait_for(20_000, |cluster| cluster.is_done(1, 3) && cluster.is_done(1, 4));
    }
}

#[test]
fn block_dropped_and_stored_again_in_one_write_stays_on_disk() {
    let mut cluster = replica_with_byte_limit();
    let high_qc = propose_child(&mut cluster, 2, &genesis_qc(), LARGE_BYTES);
    propose_child(&mut cluster, 3, &high_qc, EMPTY);
    let fork = sized_block(&cluster, 1, &genesis_qc(), LARGE_BYTES);
    let mut replica = cluster.instance(REPLICA).clone();
    for block in [&fork, &sized_block(&cluster, 5, &high_qc, EMPTY), &fork] {
        replica.store_block(block);
    }

    let mut disk = cluster.node(REPLICA).disk().hard.clone();
    disk.merge(replica.kernel.persist.hard_state_mut().clone());
    assert!(disk.blocks.contains(&fork));
}
