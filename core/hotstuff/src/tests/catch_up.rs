//! Catch-up tests: a lagging replica fetches the missing blocks or a snapshot.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::membership::Membership;
use quorumscope_base::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_base::tree::StateTree;
use quorumscope_base::types::{LogIndex, Sequence, Term};
use quorumscope_bft::{Certificate, Checkpoint, StableCheckpoint};
use quorumscope_testing::sign;

use super::super::message::Fetch;
use super::super::{Block, Event, Message, VoteRejection};
use super::cluster::{Cluster, ClusterExt as _, node_id, start_cluster_with, use_small_limits};
use super::craft::{PEER, REPLICA, deliver_proposal, genesis_qc, lone_replica, new_block, numbered_batch, qc_for};

/// A chain of certified blocks up to the view `last_view`, each with one request.
pub(super) fn certified_chain(cluster: &Cluster, last_view: u64) -> Vec<Arc<Block>> {
    let mut justify = genesis_qc();
    let mut blocks = Vec::new();
    for view in 1..=last_view {
        let block = new_block(view, &justify, numbered_batch(cluster, view));
        justify = qc_for(cluster, &block);
        blocks.push(block);
    }
    blocks
}

/// Builds a stable checkpoint at the block in `view`, and the snapshot data. Each block counts as one entry.
fn stable_state_at(cluster: &Cluster, view: u64) -> (StableCheckpoint, Bytes) {
    let machine = cluster.node(REPLICA).machine();
    let data = machine.snapshot();
    let meta = SnapshotMeta {
        index: LogIndex(view),
        term: Term(view),
        log_time: cluster.clock(0).wall,
        membership: Membership::from_voters(cluster.config.voters.clone()),
        digest: machine.digest(),
        subscription: None,
    };
    let checkpoint = Checkpoint::of_snapshot(Sequence(view), &Snapshot { meta, data: data.clone().into() });
    let statement = checkpoint.statement(&cluster.config.domain());
    let signed = [2, 3, 4].map(|voter| (node_id(voter), sign(node_id(voter), &statement)));
    (StableCheckpoint { checkpoint, certificate: Certificate::from_signatures(signed.into_iter(), 3) }, data)
}

/// The replica has fetched two blocks and is fetching their ancestors when it installs a snapshot taken between the
/// two. The fetch stops, because the newer block directly extends the snapshot.
#[test]
fn installed_snapshot_cancels_fetch_of_older_blocks() {
    let mut cluster = lone_replica(|config| config.settings.max_blocks_per_answer = 2);
    let blocks = certified_chain(&cluster, 20);
    let (proof, data) = stable_state_at(&cluster, 19);

    // The replica fetches the blocks of views 20 and 19, then learns of the checkpoint.
    let newest_qc = qc_for(&cluster, &blocks[19]);
    cluster.deliver_to_replica(PEER, Message::Certificate(newest_qc));
    cluster.deliver_to_replica(PEER, Message::Blocks(vec![Arc::clone(&blocks[19]), Arc::clone(&blocks[18])]));
    cluster.deliver_to_replica(PEER, Message::Stable(Box::new(proof)));

    // Serve its requests for the state.
    let tree = StateTree::from_bytes(&data);
    for _ in 0..4 {
        cluster.run_millis(1);
        for (_, to, message) in std::mem::take(&mut cluster.sent) {
            if let Message::FetchChunk(fetch) = message {
                cluster.deliver(to, node_id(REPLICA), Message::Chunk(fetch.respond(Some(&tree), u32::MAX)));
            }
        }
    }
    assert_eq!(cluster.count_own_events(REPLICA, |event| matches!(event, Event::StateInstalled { .. })), 1);

    cluster.sent.clear();
    cluster.run_millis(1_000);
    let fetches = cluster.messages().filter(|message| matches!(message, Message::Fetch(_))).count();
    assert_eq!(fetches, 0, "the replica stops fetching");
    let replica = cluster.instance(REPLICA);
    assert!(replica.blocks().iter().any(|block| block.view() == Term(20)), "the newest block has arrived");
    assert_eq!(replica.view(), Term(21));
    cluster.assert_safe();
}

/// The first response arrives only after its request has timed out and a later QC has taken its place.
#[test]
fn late_responses_complete_fetch() {
    let mut cluster = lone_replica(|_| ());
    let blocks = certified_chain(&cluster, 10);
    let newest_first = |blocks: &[Arc<Block>]| Message::Blocks(blocks.iter().rev().cloned().collect());
    for block in &blocks[8..] {
        cluster.deliver_to_replica(PEER, Message::Certificate(qc_for(&cluster, block)));
    }

    // The first request times out before its response arrives.
    cluster.run_millis(40);
    cluster.deliver_to_replica(PEER, newest_first(&blocks[..9]));
    cluster.deliver_to_replica(3, newest_first(&blocks[9..]));
    assert_eq!(cluster.count_own_events(REPLICA, |event| matches!(event, Event::Fetched { blocks: 10, .. })), 1);
}

#[test]
fn retried_fetch_waits_for_previous_response() {
    let mut cluster = lone_replica(|_| ());
    let blocks = certified_chain(&cluster, 20);
    cluster.deliver_to_replica(PEER, Message::Certificate(qc_for(&cluster, &blocks[19])));
    cluster.deliver_to_replica(PEER, Message::Blocks(blocks.iter().rev().cloned().collect()));

    for (is_retry, expected_responses) in [(false, 1), (true, 0), (true, 0), (false, 1)] {
        cluster.sent.clear();
        cluster.deliver_to_replica(3, Message::Fetch(Fetch { block: blocks[19].hash(), above: Term(0), is_retry }));
        let responses = cluster.messages().filter(|message| matches!(message, Message::Blocks(_))).count();
        assert_eq!(responses, expected_responses);
    }
}

/// Submits `blocks` requests, one at a time, while n4 is down and all checkpoint votes are lost. Then ends the loss.
fn cluster_with_lost_checkpoint_votes(blocks: u64) -> Cluster {
    let mut cluster = start_cluster_with(4, 1, use_small_limits);
    cluster.crash(4);
    cluster.drop_messages(|_, _, message| matches!(message, Message::Checkpoint(_)));
    for number in 1..=blocks {
        cluster.submit_to_all(1, number);
        cluster.run_until(300, Cluster::all_done);
    }
    cluster.run_millis(500);
    cluster.tamper = None;
    cluster
}

#[test]
fn lost_checkpoint_votes_are_retransmitted() {
    let mut cluster = cluster_with_lost_checkpoint_votes(4);
    cluster.wait_for(2_000, |cluster| (1..=3).all(|node| cluster.node(node).disk().snapshot.is_some()));
    cluster.run_millis(100);
    cluster.sent.clear();
    cluster.run_millis(3_000);
    assert!(cluster.sent.is_empty(), "retransmission ends once the checkpoint is stable");
}

#[test]
fn replica_catches_up_after_many_lost_checkpoints() {
    let mut cluster = cluster_with_lost_checkpoint_votes(40);
    let kept_votes = cluster.instance(1).snapshots.votes.len();
    cluster.restart(4);
    for number in 41..=48 {
        cluster.submit_to_all(1, number);
        cluster.wait_for(5_000, Cluster::all_done);
    }
    cluster.wait_for(5_000, Cluster::has_converged);
    assert_eq!(kept_votes, 2, "only the votes for pending snapshots are kept");
}

/// No checkpoint can become stable without n4, so n2 and n3 must still have every block. n4 gets no request, and learns
/// from them that it is behind.
#[test]
fn blocks_are_kept_until_checkpoint_is_stable() {
    let mut cluster = cluster_with_lost_checkpoint_votes(30);
    assert!(cluster.instance(2).blocks().len() <= 60, "the leaders stop soon after `max_blocks`");
    cluster.retry_ms = None;
    cluster.crash(1);
    cluster.restart(4);
    cluster.submit_at(&[node_id(2), node_id(3)], 2, &[1]);
    cluster.wait_for(10_000, Cluster::all_done);
}

#[test]
fn restarted_replicas_vote_for_latest_checkpoint() {
    let mut cluster = cluster_with_lost_checkpoint_votes(8);
    for node in 1..=3 {
        cluster.restart(node);
    }
    let stored_snapshot_index = |cluster: &Cluster| Some(cluster.node(1).disk().snapshot.as_ref()?.meta.index);
    cluster.wait_for(2_000, |cluster| stored_snapshot_index(cluster) == Some(LogIndex(8)));
}

/// Every third view fails, so nothing commits and the chain grows by empty blocks. Afterwards a checkpoint must cover
/// them, although no further request arrives.
#[test]
fn long_chain_of_empty_blocks_gets_checkpoint() {
    let mut cluster = start_cluster_with(4, 1, use_small_limits);
    cluster.drop_messages(
        |_, _, message| matches!(message, Message::Proposal(proposal) if proposal.block.view().0.is_multiple_of(3)),
    );
    cluster.submit_to_all(1, 1);
    cluster.wait_for(60_000, |cluster| cluster.instance(1).blocks().len() > 60);
    cluster.tamper = None;
    cluster.run_and_assert_complete(3_000);
    assert!(cluster.node(1).disk().snapshot.is_some());
    assert!(cluster.instance(1).blocks().len() < 16);
}

/// Byzantine leaders ignore the limit, so the voters enforce it too.
#[test]
fn voter_rejects_requests_far_beyond_stable_checkpoint() {
    let mut cluster = lone_replica(|config| {
        config.settings.checkpoint_interval = 4;
        config.settings.max_blocks = 24;
    });
    let blocks = certified_chain(&cluster, 49);
    for response in blocks[..48].chunks(16) {
        cluster.deliver_to_replica(PEER, Message::Certificate(qc_for(&cluster, &response[15])));
        cluster.deliver_to_replica(PEER, Message::Blocks(response.iter().rev().cloned().collect()));
    }
    deliver_proposal(&mut cluster, &blocks[48], None);
    let is_rejection = |event: &Event| matches!(event, Event::VoteRejected { reason: VoteRejection::TooLong, .. });
    assert_eq!(cluster.count_own_events(REPLICA, is_rejection), 1);
}
