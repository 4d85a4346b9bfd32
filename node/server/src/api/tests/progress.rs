//! Tests that health checks and event streams follow a node's progress, on every kind of cluster.
//!
//! A stall takes 5 s to detect, so each test runs its clusters concurrently.

use futures_util::future::join_all;
use quorumscope_core::types::NodeId;

use super::fixture::{Nodes, federated, ordinary, sharded};
use super::streams::Reader;
use super::until;
use crate::VoterChange;
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;

const HANGS: &str = r#"{"disk_hangs":true}"#;

fn each_protocol() -> impl Iterator<Item = ClusterPlan> {
    ProtocolKind::ALL.into_iter().map(|protocol| ordinary(if protocol.is_byzantine() { 4 } else { 3 }, protocol))
}

impl Nodes {
    async fn inject(&self, node: usize, faults: &str) {
        assert_eq!(self.request(node, "PUT /faults", faults).await.status, 200);
    }

    async fn not_ready(&self, node: usize) {
        until(async || (self.request(node, "GET /ready", "").await.status == 503).then_some(())).await;
    }

    /// Opens each kind of event stream that the cluster has.
    async fn streams(&self, node: usize) -> Vec<Reader> {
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
    join_all(each_protocol().chain([sharded(3), federated(3)]).map(hangs)).await;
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
    join_all(each_protocol().chain([sharded(3)]).map(halts)).await;
}

/// The replica's links stay open and it keeps its view, so it still knows a leader.
#[tokio::test]
async fn partitioned_byzantine_replica_ends_streams() {
    let partitions = async |plan: ClusterPlan| {
        let nodes = Nodes::start(plan, |_| {}).await;
        let streams = nodes.streams(3).await;
        join_all((0..3).map(|node| nodes.inject(node, r#"{"cut":["n4"]}"#))).await;
        for mut stream in streams {
            stream.end().await;
        }
        nodes.not_ready(3).await;
    };
    join_all(each_protocol().filter(|plan| plan.protocol.is_byzantine()).map(partitions)).await;
}

/// The stalled voter stays connected. Without the healthy voter, every quorum would need it.
#[tokio::test]
async fn removal_does_not_count_stalled_voter() {
    let removes = async |plan: ClusterPlan| {
        let nodes = Nodes::start(plan, |_| {}).await;
        let stalled = nodes.follower().await;
        nodes.inject(stalled, HANGS).await;
        nodes.commit().await;
        nodes.commit().await;
        let cluster = &nodes.configs[0].cluster;
        let body = if cluster.protocol.is_byzantine() {
            let change = VoterChange { add: Vec::new(), remove: vec![NodeId(4)], epoch: 0, number: 1 };
            change.signed(cluster.id, &nodes.authority()).to_string()
        } else {
            r#"{"remove":["n1"]}"#.to_owned()
        };
        let name = nodes.configs[stalled].node.id.to_string();
        let mut healthy = (0..3).filter(|node| *node != stalled).cycle();
        until(async || {
            let response = nodes.request(healthy.next()?, "POST /raft/members", &body).await;
            assert_ne!(response.status, 200);
            let names_voter = response.json["detail"].as_str()?.contains(&name);
            (names_voter && response.problem() == (503, "not-yet")).then_some(())
        })
        .await;
        nodes.commit().await;
    };
    join_all(each_protocol().map(removes)).await;
}
