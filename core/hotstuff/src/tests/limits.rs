//! Tests of the limits on the number and the bytes of blocks.

use std::sync::Arc;

use quorumscope_base::storage::Hard as _;
use quorumscope_bft::Batch;
use quorumscope_bft::request::OPERATOR;
use quorumscope_testing::bundle;
use quorumscope_testing::epochs::{signed_change, voter_change};

use super::super::sync::{KeepLimits, SyncState};
use super::super::{Block, Message, QuorumCertificate};
use super::cluster::{Cluster, ClusterExt as _, node_id, small_limits, start_with, unwrapped};
use super::craft::{
    REPLICA, block, certified, committed_view, genesis, lone_replica, propose, timeout_certificate, votes,
};

/// A replica whose limit is 1,200 uncommitted bytes.
fn with_byte_limit() -> Cluster {
    lone_replica(|config| {
        config.settings.checkpoint_bytes = 100;
        config.settings.max_batch_bytes = 100;
    })
}

/// A block with a request of `bytes` bytes, or an empty block for 0.
fn sized_block(cluster: &Cluster, view: u64, justify: &Arc<QuorumCertificate>, bytes: usize) -> Arc<Block> {
    if bytes == 0 {
        return block(view, justify, Batch::null());
    }
    block(view, justify, Batch::new(Some(cluster.clock(0).wall), vec![bundle(1, &[view], bytes)]))
}

/// Proposes a block to the replica, and returns its QC.
fn extend(cluster: &mut Cluster, view: u64, justify: &Arc<QuorumCertificate>, bytes: usize) -> Arc<QuorumCertificate> {
    let next = sized_block(cluster, view, justify, bytes);
    let skips_views = justify.view.0 + 1 < view;
    let entered_by = if skips_views { Some(timeout_certificate(cluster, view - 1, justify.view.0)) } else { None };
    propose(cluster, &next, entered_by);
    certified(cluster, &next)
}

#[test]
fn oversized_tree_keeps_ancestors_of_later_blocks() {
    let mut cluster = with_byte_limit();
    let fork = extend(&mut cluster, 1, &genesis(), 700);
    let high = extend(&mut cluster, 2, &genesis(), 0);
    extend(&mut cluster, 3, &high, 0);
    let mut tip = extend(&mut cluster, 5, &fork, 700);
    for view in [6, 7, 9] {
        tip = extend(&mut cluster, view, &tip, 0);
    }
    assert_eq!(committed_view(&cluster), 5);
    assert!(!cluster.instance(REPLICA).tree.contains(&high.block));
}

#[test]
fn oversized_tree_accepts_fetched_fork() {
    let mut cluster = with_byte_limit();
    let high = extend(&mut cluster, 2, &genesis(), 700);
    extend(&mut cluster, 3, &high, 0);
    let fork = sized_block(&cluster, 1, &genesis(), 700);
    let tip = sized_block(&cluster, 5, &certified(&cluster, &fork), 0);
    cluster.deliver(node_id(2), node_id(REPLICA), Message::Certificate(certified(&cluster, &tip)));
    cluster.deliver(node_id(2), node_id(REPLICA), Message::Blocks(vec![Arc::clone(&tip), fork]));
    assert_eq!(cluster.instance(REPLICA).high_qc.block, tip.hash());
}

#[test]
fn forks_are_dropped_beyond_byte_limit() {
    for (bytes, is_kept) in [(400, true), (700, false)] {
        let mut cluster = with_byte_limit();
        let fork = extend(&mut cluster, 1, &genesis(), bytes);
        let high = extend(&mut cluster, 2, &genesis(), bytes);
        extend(&mut cluster, 3, &high, 0);
        assert_eq!(cluster.instance(REPLICA).tree.contains(&fork.block), is_kept);
    }
}

#[test]
fn voter_accepts_only_empty_blocks_beyond_byte_limit() {
    let mut cluster = with_byte_limit();
    let first = extend(&mut cluster, 1, &genesis(), 700);
    let second = extend(&mut cluster, 2, &first, 700);
    extend(&mut cluster, 3, &second, 700);
    extend(&mut cluster, 5, &second, 0);
    let views: Vec<u64> = votes(&cluster).iter().map(|(view, _)| *view).collect();
    assert_eq!(views, [1, 2, 5]);
}

#[test]
fn leader_holds_requests_beyond_half_of_byte_limit() {
    for (bytes, requests) in [(400, 1), (700, 0)] {
        let mut cluster = with_byte_limit();
        let high = extend(&mut cluster, 3, &genesis(), bytes);
        cluster.submit_to_all(2, 1);
        cluster.run_millis(5);
        cluster.deliver(node_id(4), node_id(REPLICA), Message::Certificate(high));
        let proposed = cluster.instance(REPLICA).tree.iter().find(|block| block.view().0 == 4);
        assert_eq!(proposed.unwrap().requests(), requests);
    }
}

#[test]
fn voter_stores_only_empty_blocks_after_many_failed_views() {
    let mut cluster = with_byte_limit();
    for view in [1, 2, 3, 5, 6] {
        extend(&mut cluster, view, &genesis(), 700);
    }
    assert_eq!(cluster.node(REPLICA).disk().hard.payload_bytes(), 1_400);
    let empty = extend(&mut cluster, 9, &genesis(), 0);
    extend(&mut cluster, 10, &empty, 700);
    let views: Vec<u64> = votes(&cluster).iter().map(|(view, _)| *view).collect();
    assert_eq!(views, [1, 2, 9, 10]);
    assert_eq!(cluster.node(REPLICA).disk().hard.payload_bytes(), 700);
}

/// A QC can appear long after its view, even for a block that the replica had no space for.
#[test]
fn full_voter_follows_late_certificate() {
    for late in [0, 2] {
        let mut cluster = with_byte_limit();
        let blocks = [1, 2, 3].map(|view| sized_block(&cluster, view, &genesis(), 700));
        for (previous_view, block) in (0..).zip(&blocks) {
            let entered_by =
                if previous_view > 0 { Some(timeout_certificate(&cluster, previous_view, 0)) } else { None };
            propose(&mut cluster, block, entered_by);
        }
        cluster.deliver(node_id(2), node_id(REPLICA), Message::Certificate(certified(&cluster, &blocks[late])));
        cluster.deliver(node_id(2), node_id(REPLICA), Message::Blocks(vec![Arc::clone(&blocks[2])]));
        assert_eq!(cluster.instance(REPLICA).high_qc.block, blocks[late].hash());
    }
}

/// All votes are lost, so every view fails after its proposal.
#[test]
fn cluster_recovers_from_failed_views_within_byte_limit() {
    let mut cluster = start_with(4, 1, |config| {
        config.settings.checkpoint_bytes = 100;
        config.settings.max_batch_bytes = 100;
    });
    cluster.tamper = Some(Box::new(|_, _, mut message| {
        if let Message::Timeout(timeout) = &mut message {
            timeout.vote = None;
        }
        if matches!(message, Message::Vote(_)) { Vec::new() } else { vec![message] }
    }));
    cluster.submit(bundle(1, &[1], 700));
    cluster.wait_for(60_000, |cluster| cluster.instance(1).view().0 > 20);
    for node in 1..=4 {
        assert_eq!(cluster.node(node).disk().hard.payload_bytes(), 700);
    }
    cluster.tamper = None;
    cluster.finish(5_000);
}

#[test]
fn catch_up_keeps_newest_blocks_within_byte_limit() {
    let cluster = with_byte_limit();
    let blocks = [1, 2, 3].map(|view| sized_block(&cluster, view, &genesis(), 700));
    let mut sync = SyncState::default();
    for block in &blocks {
        sync.keep(block, KeepLimits { blocks: 8, bytes: 2_000 });
    }
    assert_eq!(sync.kept, blocks[1..]);
}

#[test]
fn voters_without_initial_state_vote_only_for_stored_blocks() {
    for voters in [&[2][..], &[2, 3, 4, 5]] {
        let mut cluster = start_with(1, 1, small_limits).with_new_nodes(4);
        cluster.submit_spaced(1..=2, 20);
        cluster.drop_messages(|_, _, message| matches!(unwrapped(message).1, Message::FetchChunk(_)));
        cluster.submit(signed_change(OPERATOR, 0, 1, voter_change(voters, &[1])));
        cluster.run_millis(500);
        cluster.submit_to_all(1, 3);
        cluster.wait_for(5_000, |cluster| cluster.instance(2).is_full());
        cluster.run_millis(200);
        for voter in voters {
            let replica = cluster.instance(*voter);
            assert!(replica.tree.contains(&replica.voting.vote.unwrap().block), "n{voter} of {voters:?}");
        }
        cluster.tamper = None;
        cluster.submit_to_all(1, 4);
        cluster.wait_for(20_000, |cluster| cluster.is_done(1, 3) && cluster.is_done(1, 4));
    }
}

#[test]
fn block_dropped_and_stored_again_in_one_write_stays_on_disk() {
    let mut cluster = with_byte_limit();
    let high = extend(&mut cluster, 2, &genesis(), 700);
    extend(&mut cluster, 3, &high, 0);
    let fork = sized_block(&cluster, 1, &genesis(), 700);
    let mut replica = cluster.instance(REPLICA).clone();
    for block in [&fork, &sized_block(&cluster, 5, &high, 0), &fork] {
        replica.store_block(block);
    }
    let mut disk = cluster.node(REPLICA).disk().hard.clone();
    disk.merge(replica.kernel.persist.hard_state_mut().clone());
    assert!(disk.blocks.contains(&fork));
}
