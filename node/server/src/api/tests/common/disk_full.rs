//! Tests with injected disk-full faults. `tests/all/native/faults` has tests that fill real disks.

use futures_util::future::join_all;

use super::fixture::{Nodes, ordinary, sharded};
use super::{served, until};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;

impl Nodes {
    pub async fn set_full(&self, node: usize, full: bool) {
        assert_eq!(self.request(node, "PUT /faults", &format!(r#"{{"disk_full":{full}}}"#)).await.status, 200);
    }

    /// Retries a request on each node in turn until one returns the given status and error code. Returns that node.
    pub async fn gets(&self, line: &str, body: &str, problem: (u16, &str)) -> usize {
        let mut nodes = (0..self.configs.len()).cycle();
        until(async || {
            let node = nodes.next()?;
            (self.request(node, line, body).await.problem() == problem).then_some(node)
        })
        .await
    }

    pub async fn shows(&self, node: usize, line: &str, text: &str) {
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
    let second = (first + 1) % 3;
    let third = (first + 2) % 3;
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
    let plans = served([ordinary(3, ProtocolKind::Raft), ordinary(3, ProtocolKind::Paxos), sharded(3)]);
    join_all(plans.into_iter().map(transfers_then_rejects)).await;
}
