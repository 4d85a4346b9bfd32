//! Tests with injected disk-full faults. `tests/src/faults` has tests that fill real disks.

use futures_util::future::join_all;
use quorumscope_harness::asynchronous::{eventually, wait_until};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;

use super::fixture::{Nodes, ordinary, sharded};
use super::{TestDaemon, served_plans};

impl<D: TestDaemon> Nodes<D> {
    pub async fn set_disk_full(&self, node: usize, is_full: bool) {
        assert_eq!(self.request(node, "PUT /faults", &format!(r#"{{"disk_full":{is_full}}}"#)).await.status, 200);
    }

    /// Retries a request on each node in turn until one returns the given status and error code. Returns that node.
    pub async fn retry_until_response(&self, line: &str, body: &str, expected: (u16, &str)) -> usize {
        let mut nodes = (0..self.configs.len()).cycle();
        eventually(&format!("`{line}` returns {expected:?}"), async || {
            let node = nodes.next()?;
            (self.request(node, line, body).await.problem() == expected).then_some(node)
        })
        .await
    }

    /// Waits until the response of `node` to `line` contains `text`.
    pub async fn wait_for_text(&self, node: usize, line: &str, text: &str) {
        wait_until(&format!("the response to `{line}` contains {text:?}"), async || {
            self.request(node, line, "").await.text.contains(text)
        })
        .await;
    }

    /// Waits for a node that leads the group storing the `/kv` keys.
    async fn wait_for_leader(&self) -> usize {
        let is_leader_metric =
            |line: &str| line.ends_with(r#"role="leader"} 1"#) && !line.contains("global") && !line.contains("local");
        let mut nodes = (0..self.configs.len()).cycle();
        eventually("a node leads", async || {
            let node = nodes.next()?;
            self.request(node, "GET /metrics", "").await.text.lines().any(is_leader_metric).then_some(node)
        })
        .await
    }
}

async fn assert_transfer_then_rejection<D: TestDaemon>(plan: ClusterPlan) {
    let nodes = Nodes::<D>::start(plan, |_| {}).await;
    let old_leader = nodes.wait_for_leader().await;

    // The leader's disk fills up, and another node takes over.
    nodes.set_disk_full(old_leader, true).await;
    nodes.retry_until_response("PUT /kv/x", "1", (200, "")).await;

    // Only the third node has free space, which is not a quorum.
    let full_follower = (old_leader + 1) % 3;
    let healthy_node = (old_leader + 2) % 3;
    nodes.set_disk_full(full_follower, true).await;
    wait_until("the node with free space leads", async || nodes.wait_for_leader().await == healthy_node).await;
    let mut names = [old_leader, full_follower].map(|node| format!("n{}", node + 1));
    names.sort();
    nodes.wait_for_text(healthy_node, "GET /health", &format!("insufficient disk space on {}", names.join(", "))).await;
    wait_until("a write is rejected for lack of space", async || {
        nodes.request(healthy_node, "PUT /kv/x", "2").await.problem() == (503, "disk-full")
    })
    .await;
    nodes.retry_until_response("DELETE /kv/x", "", (200, "")).await;

    nodes.set_disk_full(old_leader, false).await;
    nodes.retry_until_response("PUT /kv/x", "3", (200, "")).await;
}

/// A leader with a full disk transfers leadership. Once no quorum has free space, writes that add data are rejected.
pub async fn full_disks_transfer_leadership_then_reject_writes<D: TestDaemon>() {
    let plans = served_plans::<D>([ordinary(3, ProtocolKind::Raft), ordinary(3, ProtocolKind::Paxos), sharded(3)]);
    join_all(plans.into_iter().map(assert_transfer_then_rejection::<D>)).await;
}
