//! Tests that health checks and event streams follow a node's progress, on every kind of cluster.
//!
//! A stall takes 5 s to detect, so each test runs its clusters concurrently.

use futures_util::future::join_all;
use quorumscope_harness::asynchronous::{eventually, wait_until};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;

use super::fixture::{Nodes, federated, ordinary, sharded};
use super::reader::EventStreamReader;
use super::{TestDaemon, served_plans};

pub const DISK_HANGS: &str = r#"{"disk_hangs":true}"#;

pub fn plan_per_protocol() -> impl Iterator<Item = ClusterPlan> {
    ProtocolKind::ALL.into_iter().map(|protocol| ordinary(if protocol.is_byzantine() { 4 } else { 3 }, protocol))
}

impl<D: TestDaemon> Nodes<D> {
    pub async fn inject_faults(&self, node: usize, faults: &str) {
        assert_eq!(self.request(node, "PUT /faults", faults).await.status, 200);
    }

    pub async fn wait_until_unready(&self, node: usize) {
        wait_until(&format!("node {node} is not ready"), async || {
            self.request(node, "GET /ready", "").await.status == 503
        })
        .await;
    }

    /// Opens each kind of event stream that the cluster has.
    pub async fn open_streams(&self, node: usize) -> Vec<EventStreamReader> {
        let cluster = &self.configs[node].cluster;
        let targets: &[&str] = match (cluster.shards, cluster.agents) {
            (Some(_), _) => &["/watch/global"],
            (_, Some(_)) => &[],
            _ => &["/watch", "/raft/commits"],
        };
        let mut streams = Vec::new();
        for target in targets {
            streams.push(
                eventually(&format!("{target} opens"), async || {
                    EventStreamReader::open(self.url(node), target, &self.admin, None).await.ok()
                })
                .await,
            );
        }
        streams
    }

    /// Whether the `replication` check of another node names `node` as lagging.
    async fn is_reported_lagging(&self, node: usize) -> bool {
        let expected_detail = format!("not been acknowledged by {}", self.configs[node].node.id);
        for peer in (0..self.configs.len()).filter(|peer| *peer != node) {
            let health = self.request(peer, "GET /health", "").await.json;
            if health["checks"]["replication"]["detail"].as_str().unwrap().contains(&expected_detail) {
                return true;
            }
        }
        false
    }
}

pub async fn stuck_follower_is_named_and_ends_streams<D: TestDaemon>() {
    let check_cluster = async |plan: ClusterPlan| {
        let nodes = Nodes::<D>::start(plan, |_| {}).await;
        let follower = nodes.find_follower().await;
        let streams = nodes.open_streams(follower).await;

        // The follower's disk hangs while the others commit.
        nodes.inject_faults(follower, DISK_HANGS).await;
        nodes.commit_entry().await;
        wait_until("the follower is reported as lagging", async || nodes.is_reported_lagging(follower).await).await;
        for mut stream in streams {
            stream.read_to_end().await;
        }
        let reason = eventually("the client sees that the follower is not ready", async || {
            nodes.client().readiness_of(nodes.url(follower)).await.err()
        })
        .await;
        assert!(!reason.contains("returned 503"), "the client reports the node's reason");

        // The disk recovers.
        nodes.inject_faults(follower, "{}").await;
        nodes.wait_until_ready(follower).await;
        wait_until("the follower is no longer reported as lagging", async || {
            !nodes.is_reported_lagging(follower).await
        })
        .await;
    };
    join_all(served_plans::<D>(plan_per_protocol().chain([sharded(3), federated(3)])).into_iter().map(check_cluster))
        .await;
}

/// The node's own disk and links work, but no other voter can store a request. No client retries after the repair.
pub async fn cluster_that_cannot_order_is_not_ready<D: TestDaemon>() {
    let check_cluster = async |plan: ClusterPlan| {
        let nodes = Nodes::<D>::start(plan, |_| {}).await;
        let node_count = nodes.configs.len();
        let mut candidates = (0..node_count).cycle();
        let writer = eventually("a write succeeds", async || {
            let node = candidates.next()?;
            (nodes.request(node, "PUT /kv/x", "1").await.status == 200).then_some(node)
        })
        .await;

        // All other disks hang, so no further write commits.
        let other_nodes = || (0..node_count).filter(|node| *node != writer);
        join_all(other_nodes().map(|node| nodes.inject_faults(node, DISK_HANGS))).await;
        let pending_writes = async {
            join_all((0..node_count).map(|node| nodes.request(node, "PUT /kv/x", "2"))).await;
            std::future::pending().await
        };
        tokio::select! { () = nodes.wait_until_unready(writer) => {}, () = pending_writes => {} }

        join_all(other_nodes().map(|node| nodes.inject_faults(node, "{}"))).await;
        nodes.wait_until_ready(writer).await;
    };
    join_all(served_plans::<D>(plan_per_protocol().chain([sharded(3)])).into_iter().map(check_cluster)).await;
}
