//! Tests of a Byzantine replica that has lost its quorum.

use std::time::Duration;

use quorumscope_core::protocol::ReadConsistency;
use quorumscope_harness::asynchronous::{eventually, wait_until};
use quorumscope_node::setup::config::{ClientConfig, NodeConfig, ProtocolKind};

use super::Nodes;
use super::fixture::ordinary;
use crate::api::client::{Client, ClientError};

/// A Byzantine replica accepts the read and returns 504 if no quorum orders it. The client must not describe that as a
/// command that may still be applied.
#[tokio::test]
async fn timed_out_read_is_reported_as_unavailable() {
    let short_timeout = |config: &mut NodeConfig| config.consensus.request_timeout = Some(Duration::from_millis(100));
    let mut nodes = Nodes::start(ordinary(2, ProtocolKind::Pbft), short_timeout).await;
    nodes.running[1] = None;

    let token_file = Some(nodes.configs[0].node.data.join("../../admin.token"));
    let config = ClientConfig { endpoints: vec![nodes.url(0).into()], token_file, ..ClientConfig::default() };
    let mut client = Client::new(&config, Duration::from_millis(300)).unwrap();
    eventually("a read times out waiting for a quorum", async || match client.get("x", ReadConsistency::Index).await {
        Err(ClientError::Unavailable(reason)) => {
            assert!(!reason.contains("may still"), "{reason}");
            reason.contains("timed out waiting for a quorum").then_some(())
        }
        other => panic!("{other:?}"),
    })
    .await;
}

/// A replica whose request timed out while it was alone is a healthy voter once the others return.
#[tokio::test]
async fn pbft_replica_is_healthy_after_lone_timeout() {
    let mut nodes = Nodes::start(ordinary(4, ProtocolKind::Pbft), |_| {}).await;
    let consensus_check =
        async |nodes: &Nodes| nodes.request(1, "GET /health", "").await.json["checks"]["consensus"].clone();
    for node in [0, 2, 3] {
        nodes.running[node] = None;
    }
    let has_stalled =
        wait_until("the lone replica is unhealthy", async || consensus_check(&nodes).await["status"] != "healthy");
    tokio::select! { () = has_stalled => {}, response = nodes.request(1, "PUT /kv/x", "1") => assert_ne!(response.status, 200) }
    // Restart to drop the pending request, which would otherwise trigger a view change on the other replicas too.
    nodes.running[1] = None;
    for node in 0..4 {
        nodes.start_node(node).await;
    }
    nodes.wait_until_ready(1).await;
    wait_until("the replica is healthy", async || consensus_check(&nodes).await["status"] == "healthy").await;
}
