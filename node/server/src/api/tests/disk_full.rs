//! Tests with injected disk-full faults. `tests/all/native/faults` has tests that fill real disks.

use std::time::Duration;

use super::fixture::{Nodes, federated, ordinary, sharded};
use super::until;
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;

impl Nodes {
    async fn set_full(&self, node: usize, full: bool) {
        assert_eq!(self.request(node, "PUT /faults", &format!(r#"{{"disk_full":{full}}}"#)).await.status, 200);
    }

    /// Retries a request on each node in turn until one returns the given status and error code. Returns that node.
    async fn gets(&self, line: &str, body: &str, problem: (u16, &str)) -> usize {
        let mut nodes = (0..self.configs.len()).cycle();
        until(async || {
            let node = nodes.next()?;
            (self.request(node, line, body).await.problem() == problem).then_some(node)
        })
        .await
    }

    async fn shows(&self, node: usize, line: &str, text: &str) {
        until(async || self.request(node, line, "").await.text.contains(text).then_some(())).await;
    }

    /// Waits for a node that leads the group storing the `/kv` keys.
    async fn leader(&self) -> usize {
        let leads =
            |line: &str| line.ends_with(r#"role="leader"} 1"#) && !line.contains("global") && !line.contains("local");
        let mut nodes = (0..self.configs.len()).cycle();
        until(async || {
            let node = nodes.next()?;
            self.request(node, "GET /metrics", "").await.text.lines().any(leads).then_some(node)
        })
        .await
    }
}

async fn transfers_then_rejects(plan: ClusterPlan) {
    let nodes = Nodes::start(plan, |_| {}).await;
    let first = nodes.leader().await;
    nodes.set_full(first, true).await;
    nodes.gets("PUT /kv/x", "1", (200, "")).await;

    // Only the third node has free space, which is not a quorum.
    let (second, third) = ((first + 1) % 3, (first + 2) % 3);
    nodes.set_full(second, true).await;
    until(async || (nodes.leader().await == third).then_some(())).await;
    let mut names = [first, second].map(|node| format!("n{}", node + 1));
    names.sort();
    nodes.shows(third, "GET /health", &format!("insufficient disk space on {}", names.join(", "))).await;
    until(async || (nodes.request(third, "PUT /kv/x", "2").await.problem() == (503, "disk-full")).then_some(())).await;
    nodes.gets("DELETE /kv/x", "", (200, "")).await;

    nodes.set_full(first, false).await;
    nodes.gets("PUT /kv/x", "3", (200, "")).await;
}

/// A leader with a full disk transfers leadership. Once no quorum has free space, writes that add data are rejected.
#[tokio::test]
async fn full_disks_transfer_leadership_then_reject_writes() {
    tokio::join!(
        transfers_then_rejects(ordinary(3, ProtocolKind::Raft)),
        transfers_then_rejects(ordinary(3, ProtocolKind::Paxos)),
        transfers_then_rejects(sharded(3)),
    );
}

#[tokio::test]
async fn full_byzantine_replica_checkpoints_without_clients() {
    let nodes = Nodes::start(ordinary(1, ProtocolKind::Pbft), |config| {
        config.consensus.election_timeout = Some(Duration::from_secs(2))
    })
    .await;
    // A replica reclaims only a store of more than 2 MiB. The values alone must exceed that, because the store's overhead
    // depends on when it switches segments.
    for _ in 0..8 {
        nodes.gets("PUT /kv/x", &"1".repeat(300_000), (200, "")).await;
    }
    nodes.shows(0, "GET /metrics", "consensus_snapshot_index 0\n").await;
    nodes.set_full(0, true).await;
    assert_eq!(nodes.request(0, "PUT /kv/x", "2").await.problem(), (503, "disk-full"));
    nodes.shows(0, "GET /metrics", "consensus_disk_full 1\n").await;
    until(async || {
        (!nodes.request(0, "GET /metrics", "").await.text.contains("consensus_snapshot_index 0\n")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn full_sharded_node_rejects_range_move() {
    let nodes = Nodes::start(ClusterPlan { shards: Some(2), ..sharded(1) }, |_| {}).await;
    nodes.set_full(0, true).await;
    nodes.gets("POST /shards/move", r#"{"slot":0,"to":"g2"}"#, (503, "disk-full")).await;
}

/// Writing calls, program uploads and new agents are rejected; reading calls and agent deletion still work.
#[tokio::test]
async fn full_federation_allows_only_reads_and_deletes() {
    let nodes = Nodes::start(federated(1), |_| {}).await;
    let (spawn, call) = ("POST /federation/agents", "POST /federation/agents/visits/call");
    nodes.gets(spawn, r#"{"name":"visits","program":"counter"}"#, (200, "")).await;
    nodes.gets(call, r#"{"number":1}"#, (200, "")).await;
    nodes.set_full(0, true).await;
    nodes.gets(call, r#"{"number":1}"#, (503, "disk-full")).await;
    nodes.gets(spawn, r#"{"name":"more","program":"counter"}"#, (503, "disk-full")).await;
    nodes.gets("POST /federation/programs", PROGRAM, (503, "disk-full")).await;
    nodes.gets(call, r#"{"read":true}"#, (200, "")).await;
    nodes.gets("DELETE /federation/agents/visits", "", (200, "")).await;
}

const PROGRAM: &str = include_str!("../../../../../federation/core/agents/counter.wat");
