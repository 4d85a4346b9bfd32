//! Tests of when a Byzantine replica stores its checkpoints.

use std::time::Duration;

use quorumscope_harness::asynchronous::{eventually, wait_until};
use quorumscope_node::setup::config::ProtocolKind;

use super::Nodes;
use super::fixture::ordinary;

/// Each read is one batch, and 128 batches make a checkpoint.
const READS_PER_CHECKPOINT: usize = 130;

async fn read_past_checkpoint(nodes: &Nodes) {
    for _ in 0..READS_PER_CHECKPOINT {
        nodes.request(0, "GET /kv/absent", "").await;
    }
}

async fn snapshot_index(nodes: &Nodes) -> u64 {
    nodes.request(0, "GET /raft/status", "").await.json["snapshot_index"].as_u64().unwrap_or(0)
}

#[tokio::test]
async fn reads_do_not_rewrite_state_and_restart_replays_them() {
    let mut nodes = Nodes::start(ordinary(1, ProtocolKind::Pbft), |config| {
        config.consensus.election_timeout = Some(Duration::from_secs(10));
    })
    .await;
    let value = "v".repeat(300_000);
    for key in 0..8 {
        wait_until("a write succeeds", async || {
            nodes.request(0, &format!("PUT /kv/k{key}"), &value).await.status == 200
        })
        .await;
    }

    read_past_checkpoint(&nodes).await;
    let stored_index =
        eventually("a checkpoint is stored", async || Some(snapshot_index(&nodes).await).filter(|index| *index > 0))
            .await;
    read_past_checkpoint(&nodes).await;
    read_past_checkpoint(&nodes).await;
    assert_eq!(snapshot_index(&nodes).await, stored_index);

    // The replica would stop if the replayed state did not have the certified root.
    nodes.running[0] = None;
    nodes.start_node(0).await;
    nodes.wait_until_ready(0).await;
    read_past_checkpoint(&nodes).await;
    assert!(nodes.request(0, "GET /kv/k7", "").await.text.contains(&value));
}
