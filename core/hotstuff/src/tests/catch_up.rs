//! Catch-up tests: a lagging replica fetches the missing blocks or a snapshot.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::membership::Membership;
use quorumscope_base::replica::{Certificate, Checkpoint, StableCheckpoint};
use quorumscope_base::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_base::testing::sign;
use quorumscope_base::tree::StateTree;
use quorumscope_base::types::{LogIndex, Sequence, Term};

use super::super::message::Fetch;
use super::super::{Block, Event, Message};
use super::cluster::{Cluster, ClusterExt as _, n, small, start_with};
use super::craft::{ALONE, alone, batch, block, certified, genesis};

/// A chain of certified blocks up to the view `last`, each with one request.
pub(super) fn chain(cluster: &Cluster, last: u64) -> Vec<Arc<Block>> {
    let mut justify = genesis();
    let next = |view| {
        let next = block(view, &justify, batch(cluster, view));
        justify = certified(cluster, &next);
        next
    };
    (1..=last).map(next).collect()
}

/// Builds a stable checkpoint at the block in `view`, and the snapshot data. Each block counts as one entry.
fn state_after(cluster: &Cluster, view: u64) -> (StableCheckpoint, Bytes) {
    let machine = cluster.node(ALONE).machine();
    let data = machine.snapshot();
    let meta = SnapshotMeta {
        index: LogIndex(view),
        term: Term(view),
        log_time: cluster.clock(0).wall,
        membership: Membership::of(cluster.config.voters.clone()),
        digest: machine.digest(),
        subscription: None,
    };
    let checkpoint = Checkpoint::of(Sequence(view), &Snapshot { meta, data: data.clone().into() });
    let statement = checkpoint.statement(&cluster.config.domain());
    let signed = [2, 3, 4].map(|by| (n(by), sign(n(by), &statement)));
    (StableCheckpoint { checkpoint, certificate: Certificate::of(signed.into_iter(), 3) }, data)
}

/// The replica has fetched two blocks and is fetching their ancestors when it installs a snapshot taken between the
/// two. The fetch stops, because the newer block directly extends the snapshot.
#[test]
fn installed_snapshot_cancels_fetch_of_older_blocks() {
    let mut cluster = alone(|config| config.settings.max_blocks_per_answer = 2);
    let blocks = chain(&cluster, 20);
    let (proof, data) = state_after(&cluster, 19);
    let newest = certified(&cluster, &blocks[19]);
    cluster.deliver(n(2), n(ALONE), Message::Certificate(newest));
    cluster.deliver(n(2), n(ALONE), Message::Blocks(vec![Arc::clone(&blocks[19]), Arc::clone(&blocks[18])]));
    cluster.deliver(n(2), n(ALONE), Message::Stable(Box::new(proof)));
    let tree = StateTree::from_bytes(&data);
    for _ in 0..4 {
        cluster.run(1);
        for (_, to, message) in std::mem::take(&mut cluster.sent) {
            if let Message::FetchChunk(fetch) = message {
                cluster.deliver(to, n(ALONE), Message::Chunk(fetch.respond(Some(&tree), u32::MAX)));
            }
        }
    }
    assert_eq!(cluster.count(ALONE, |event| matches!(event, Event::StateInstalled { .. })), 1);
    cluster.sent.clear();
    cluster.run(1_000);
    let asked = cluster.messages().filter(|message| matches!(message, Message::Fetch(_))).count();
    assert_eq!(asked, 0, "the replica stops fetching");
    let replica = cluster.instance(ALONE);
    assert!(replica.blocks().iter().any(|known| known.view() == Term(20)), "the newest block has arrived");
    assert_eq!(replica.view(), Term(21));
    cluster.check();
}

/// The first response arrives only after its request has timed out and a later QC has taken its place.
#[test]
fn late_responses_complete_fetch() {
    let mut cluster = alone(|_| ());
    let blocks = chain(&cluster, 10);
    let newest_first = |blocks: &[Arc<Block>]| Message::Blocks(blocks.iter().rev().cloned().collect());
    for block in &blocks[8..] {
        cluster.deliver(n(2), n(ALONE), Message::Certificate(certified(&cluster, block)));
    }
    cluster.run(40);
    cluster.deliver(n(2), n(ALONE), newest_first(&blocks[..9]));
    cluster.deliver(n(3), n(ALONE), newest_first(&blocks[9..]));
    assert_eq!(cluster.count(ALONE, |event| matches!(event, Event::Fetched { blocks: 10, .. })), 1);
}

#[test]
fn retried_fetch_waits_for_previous_response() {
    let mut cluster = alone(|_| ());
    let blocks = chain(&cluster, 20);
    cluster.deliver(n(2), n(ALONE), Message::Certificate(certified(&cluster, &blocks[19])));
    cluster.deliver(n(2), n(ALONE), Message::Blocks(blocks.iter().rev().cloned().collect()));
    let responses = [false, true, true, false].map(|is_retry| {
        cluster.sent.clear();
        cluster.deliver(n(3), n(ALONE), Message::Fetch(Fetch { block: blocks[19].hash(), above: Term(0), is_retry }));
        cluster.messages().filter(|message| matches!(message, Message::Blocks(_))).count()
    });
    assert_eq!(responses, [1, 0, 0, 1]);
}

/// Commits `blocks` non-empty blocks while n4 is down and all checkpoint votes are lost. Then ends the loss.
fn after_lost_checkpoint_votes(blocks: u64) -> Cluster {
    let mut cluster = start_with(4, 1, small);
    cluster.crash(4);
    cluster.lose(|_, _, message| matches!(message, Message::Checkpoint(_)));
    for number in 1..=blocks {
        cluster.submit_to_all(1, number);
        cluster.wait_for(5_000, Cluster::all_done);
    }
    cluster.run(500);
    cluster.tamper = None;
    cluster
}

#[test]
fn lost_checkpoint_votes_are_retransmitted() {
    let mut cluster = after_lost_checkpoint_votes(4);
    cluster.wait_for(2_000, |cluster| (1..=3).all(|node| cluster.node(node).disk().snapshot.is_some()));
    cluster.run(100);
    cluster.sent.clear();
    cluster.run(3_000);
    assert!(cluster.sent.is_empty(), "retransmission ends once the checkpoint is stable");
}

/// The peers have pruned the blocks that n4 lacks, so it needs a stable checkpoint.
#[test]
fn replica_catches_up_after_many_lost_checkpoints() {
    let mut cluster = after_lost_checkpoint_votes(40);
    let votes = cluster.instance(1).snapshots.votes.len();
    cluster.restart(4);
    for number in 41..=48 {
        cluster.submit_to_all(1, number);
        cluster.wait_for(5_000, Cluster::all_done);
    }
    cluster.wait_for(5_000, Cluster::has_converged);
    assert_eq!(votes, 2, "only the votes for pending snapshots are kept");
}
