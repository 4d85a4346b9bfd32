//! Tests for QCs on abandoned branches: one replica has such a QC, while the others have extended another branch.

use std::sync::Arc;

use quorumscope_bft::Batch;
use quorumscope_bft::epoch::Instance as _;
use quorumscope_bft::request::OPERATOR;
use quorumscope_testing::epochs::{signed_change, voter_change};

use super::super::{Block, Message};
use super::cluster::{Cluster, ClusterExt as _};
use super::craft::{
    PEER, REPLICA, committed_view, deliver_proposal, genesis_qc, lone_replica, new_block, numbered_batch, qc_for,
    timeout_certificate,
};

/// Builds a chain in views 1, 2 and 3, and a fork in view 5 that extends the second block. The first block contains a
/// request.
fn forked_blocks(cluster: &Cluster) -> [Arc<Block>; 4] {
    forked_blocks_with(cluster, numbered_batch(cluster, 1))
}

fn forked_blocks_with(cluster: &Cluster, batch: Batch) -> [Arc<Block>; 4] {
    let first = new_block(1, &genesis_qc(), batch);
    let second = new_block(2, &qc_for(cluster, &first), Batch::null());
    let third = new_block(3, &qc_for(cluster, &second), Batch::null());
    let fork_block = new_block(5, &qc_for(cluster, &second), Batch::null());
    [first, second, third, fork_block]
}

/// Proposes the fork block in view 5.
fn propose_fork(cluster: &mut Cluster, fork_block: &Arc<Block>) {
    let entered_by = timeout_certificate(cluster, 4, 2);
    deliver_proposal(cluster, fork_block, Some(entered_by));
}

/// Proposes the fork block in view 5, then a child that carries its QC.
fn extend_fork(cluster: &mut Cluster, fork_block: &Arc<Block>) {
    propose_fork(cluster, fork_block);
    let child = new_block(6, &qc_for(cluster, fork_block), Batch::null());
    deliver_proposal(cluster, &child, None);
    assert_eq!(committed_view(cluster), 0);
}

/// §5: three certified blocks in consecutive views commit the first, regardless of other QCs. Otherwise two of four
/// replicas could end their instance based on a QC that the others ignore.
#[test]
fn qc_on_side_branch_commits() {
    let mut cluster = lone_replica(|_| {});
    let [first, second, third, fork_block] = forked_blocks(&cluster);
    for block in [&first, &second, &third] {
        deliver_proposal(&mut cluster, block, None);
    }
    extend_fork(&mut cluster, &fork_block);

    let side_qc = qc_for(&cluster, &third);
    cluster.deliver_to_replica(PEER, Message::Certificate(side_qc));
    assert_eq!(committed_view(&cluster), 1);
}

/// The replica fetches the missing block of a QC below its highest one.
#[test]
fn block_of_side_branch_qc_is_fetched() {
    let mut cluster = lone_replica(|_| {});
    let [first, second, third, fork_block] = forked_blocks(&cluster);
    for block in [&first, &second] {
        deliver_proposal(&mut cluster, block, None);
    }
    extend_fork(&mut cluster, &fork_block);

    let side_qc = qc_for(&cluster, &third);
    cluster.deliver_to_replica(PEER, Message::Certificate(side_qc));
    let is_fetch_of_third = |message: &Message| matches!(message, Message::Fetch(fetch) if fetch.block == third.hash());
    assert!(cluster.messages().any(is_fetch_of_third));
    cluster.deliver_to_replica(PEER, Message::Blocks(vec![third]));
    assert_eq!(committed_view(&cluster), 1);
}

/// After its instance has ended, a replica sends the QC that committed the final block, even if it has a higher QC.
#[test]
fn epoch_end_on_side_branch_resends_committing_qc() {
    let mut cluster = lone_replica(|_| {});
    let request = signed_change(OPERATOR, 0, 1, voter_change(&[5], &[4]));
    let [first, second, third, fork_block] =
        forked_blocks_with(&cluster, Batch::new(Some(cluster.clock(0).wall), vec![request]));
    for block in [&first, &second, &third] {
        deliver_proposal(&mut cluster, block, None);
    }
    extend_fork(&mut cluster, &fork_block);

    cluster.sent.clear();
    let side_qc = qc_for(&cluster, &third);
    cluster.deliver_to_replica(PEER, Message::Certificate(Arc::clone(&side_qc)));
    assert!(cluster.instance(REPLICA).ended().is_some());

    let sent_qcs = |cluster: &Cluster| {
        let as_qc = |message: &Message| match message {
            Message::Certificate(certificate) => Some(Arc::clone(certificate)),
            _ => None,
        };
        cluster.messages().filter_map(as_qc).collect::<Vec<_>>()
    };
    cluster.run_millis(10);
    assert_eq!(sent_qcs(&cluster), vec![Arc::clone(&side_qc); 3]);

    // The replica sends the same QC after a restart.
    cluster.sent.clear();
    cluster.restart(REPLICA);
    cluster.run_millis(10);
    assert_eq!(sent_qcs(&cluster), vec![side_qc; 3]);
}

/// A replica commits using a QC that no other replica has. Blocks on another branch do not prove this commit to the
/// others. The replica must therefore stay active until a proposed chain contains the proof; otherwise the views that
/// it leads would stall.
#[test]
fn unannounced_side_branch_commit_keeps_timer_running() {
    for is_announced in [false, true] {
        let mut cluster = lone_replica(|_| {});
        let [first, second, third, fork_block] = forked_blocks(&cluster);
        for block in [&first, &second, &third] {
            deliver_proposal(&mut cluster, block, None);
        }
        propose_fork(&mut cluster, &fork_block);
        let side_qc = qc_for(&cluster, &third);
        cluster.deliver_to_replica(PEER, Message::Certificate(Arc::clone(&side_qc)));
        assert_eq!(committed_view(&cluster), 1);

        if is_announced {
            let entered_by = timeout_certificate(&cluster, 5, 3);
            deliver_proposal(&mut cluster, &new_block(6, &side_qc, Batch::null()), Some(entered_by));
        }
        cluster.run_millis(5_000);
        let is_timeout = |message: &Message| matches!(message, Message::Timeout(_));
        assert_eq!(cluster.messages().any(is_timeout), !is_announced);
    }
}
