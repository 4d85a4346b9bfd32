//! Tests that health checks and event streams follow a node's progress, on every kind of cluster.
//!
//! A stall takes 5 s to detect, so each test runs its clusters concurrently.

use futures_util::future::join_all;

use super::fixture::{Nodes, federated, ordinary, sharded};
use super::reader::Reader;
use super::{served, until};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;

pub const HANGS: &str = r#"{"disk_hangs":true}"#;

pub fn each_protocol() -> impl Iterator<Item = ClusterPlan> {
    ProtocolKind::ALL.into_iter().map(|protocol| ordinary(if protocol.is_byzantine() { 4 } else { 3 }, protocol))
}

impl Nodes {
    pub async fn inject(&self, node: usize, faults: &str) {
        assert_eq!(self.request(node, "PUT /faults", faults).await.status, 200);
    }

    pub async fn not_ready(&self, node: usize) {
        until(async || (self.request(node, "GET /ready", "").await.status == 503).then_some(())).await;
    }

    /// Opens each kind of event stream that the cluster has.
    pub async fn streams(&self, node: usize) -> Vec<Reader> {
        let cluster = &self.configs[node].cluster;
        let targets: &[&str] = match (cluster.shards, cluster.agents) {
            (Some(_), _) => &["/watch/global"],
            (_, Some(_)) => &[],
            _ => &["/watch", "/raft/commits"],
        };
        let mut streams = Vec::new();
        for target in targets {
            streams.push(until(async || Reader::open(self.url(node), target, &self.admin, None).await.ok()).await);
        }
        streams
    }

    /// Whether the `replication` check of another node names `node` as lagging.
    async fn is_named(&self, node: usize) -> bool {
        let name = format!("not been acknowledged by {}", self.configs[node].node.id);
        for other in (0..self.configs.len()).filter(|other| *other != node) {
            let health = self.request(other, "GET /health", "").await.json;
            if health["checks"]["replication"]["detail"].as_str().unwrap().contains(&name) {
                return true;
            }
        }
        false
    }
}

#[tokio::test]
async fn stuck_follower_is_named_and_ends_streams() {
    let hangs = async |plan: ClusterPlan| {
        let nodes = Nodes::start(plan, |_| {}).await;
        let follower = nodes.follower().await;
        let streams = nodes.streams(follower).await;
        nodes.inject(follower, HANGS).await;
        nodes.commit().await;
        until(async || nodes.is_named(follower).await.then_some(())).await;
        for mut stream in streams {
            stream.end().await;
        }
        let reason = until(async || nodes.client().readiness_of(nodes.url(follower)).await.err()).await;
        assert!(!reason.contains("returned 503"), "the client reports the node's reason");

        nodes.inject(follower, "{}").await;
        nodes.ready(follower).await;
        until(async || (!nodes.is_named(follower).await).then_some(())).await;
    };
    join_all(served(each_protocol().chain([sharded(3), federated(3)])).into_iter().map(hangs)).await;
}

/// The node's own disk and links work, but no other voter can store a request. No client retries after the repair.
#[tokio::test]
async fn cluster_that_cannot_order_is_not_ready() {
    let halts = async |plan: ClusterPlan| {
        let nodes = Nodes::start(plan, |_| {}).await;
        let size = nodes.configs.len();
        let mut candidates = (0..size).cycle();
        let writer = until(async || {
            let node = candidates.next()?;
            (nodes.request(node, "PUT /kv/x", "1").await.status == 200).then_some(node)
        })
        .await;
        let others = || (0..size).filter(|node| *node != writer);
        join_all(others().map(|node| nodes.inject(node, HANGS))).await;
        let write = async {
            join_all((0..size).map(|node| nodes.request(node, "PUT /kv/x", "2"))).await;
            std::future::pending().await
        };
        tokio::select! { () = nodes.not_ready(writer) => {}, () = write => {} }
        join_all(others().map(|node| nodes.inject(node, "{}"))).await;
        nodes.ready(writer).await;
    };
    join_all(served(each_protocol().chain([sharded(3)])).into_iter().map(halts)).await;
}
