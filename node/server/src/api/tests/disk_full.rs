//! Tests that a Byzantine replica with a full disk reclaims space.

use std::time::Duration;

use quorumscope_harness::asynchronous::eventually;
use quorumscope_node::setup::config::ProtocolKind;

use super::Nodes;
use super::fixture::ordinary;

#[tokio::test]
async fn full_byzantine_replica_checkpoints_without_clients() {
    let nodes = Nodes::start(ordinary(1, ProtocolKind::Pbft), |config| {
        config.consensus.election_timeout = Some(Duration::from_secs(2))
    })
    .await;

    // A replica reclaims only a store of more than 2 MiB. The values alone must exceed that, because the store's overhead
    // depends on when it switches segments.
    for _ in 0..8 {
        nodes.retry_until_response("PUT /kv/x", &"1".repeat(300_000), (200, "")).await;
    }
    nodes.wait_for_text(0, "GET /metrics", "consensus_snapshot_index 0\n").await;
    nodes.set_disk_full(0, true).await;
    assert_eq!(nodes.request(0, "PUT /kv/x", "2").await.problem(), (503, "disk-full"));

    nodes.wait_for_text(0, "GET /metrics", "consensus_disk_full 1\n").await;
    eventually("a checkpoint is stored", async || {
        (!nodes.request(0, "GET /metrics", "").await.text.contains("consensus_snapshot_index 0\n")).then_some(())
    })
    .await;
}
