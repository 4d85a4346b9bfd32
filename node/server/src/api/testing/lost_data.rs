//! Tests that a node does not vote once a peer knows that it has lost data, on every kind of cluster.

use std::fs;
use std::path::{Path, PathBuf};

use futures_util::future::join_all;
use quorumscope_core::driver::Stall;
use quorumscope_harness::asynchronous::{eventually, wait_until, with_timeout};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;
use quorumscope_node::setup::kind::ClusterKind;
use serde_json::Value;

use super::fixture::{Nodes, federated, ordinary, sharded};
use super::readiness::read_files_once_stable;
use super::{TestDaemon, served_plans};

fn all_plans<D: TestDaemon>() -> Vec<ClusterPlan> {
    let plans = ProtocolKind::ALL.map(|protocol| ordinary(if protocol.is_byzantine() { 4 } else { 3 }, protocol));
    served_plans::<D>(plans.into_iter().chain([sharded(3), federated(3)]))
}

fn copy_data_dir(data_dir: &Path, name: &str) -> PathBuf {
    let copy = data_dir.with_file_name(name);
    for (path, bytes) in read_files_once_stable(data_dir) {
        let path = copy.join(path.strip_prefix(data_dir).unwrap());
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
    copy
}

impl<D: TestDaemon> Nodes<D> {
    fn others(&self, node: usize) -> Vec<usize> {
        (0..self.configs.len()).filter(|other| *other != node).collect()
    }

    /// The item about `node` in the list `list` of the status of `observer`.
    async fn listed(&self, observer: usize, list: &str, node: usize) -> Option<Value> {
        let name = self.configs[node].node.id.to_string();
        self.status(observer).await[list].as_array()?.iter().find(|item| item["node"] == name).cloned()
    }

    async fn wait_for_links(&self, node: usize) {
        for peer in self.others(node) {
            wait_until(&format!("node {peer} is connected to node {node}"), async || {
                self.listed(peer, "peers", node).await.is_some_and(|item| item["connected"] == true)
            })
            .await;
        }
    }

    async fn wait_for_replication_detail(&self, node: usize, expected: &str) {
        wait_until(&format!("the health check reports {expected:?}"), async || {
            let health = self.request(node, "GET /health", "").await.json;
            health["checks"]["replication"]["detail"].as_str().is_some_and(|detail| detail.contains(expected))
        })
        .await;
    }

    async fn failure_of(&mut self, node: usize) -> String {
        let failure = self.running[node].as_mut().unwrap().failure();
        with_timeout("the node stops", failure).await
    }

    async fn stop_all(&mut self) {
        join_all(self.running.iter_mut().filter_map(Option::take).map(D::stop)).await;
    }

    /// No peer runs, so only the node's own directory can keep it from starting.
    async fn assert_cannot_start(&self, node: usize) {
        let error = D::start(self.configs[node].clone()).await.err().expect("the node does not start");
        let message = error.with_remedy(&self.configs[node]);
        assert!(message.contains("this node has lost data") && message.contains("under a new id"), "{message}");
    }
}

/// Returns a follower that has stopped because it ran on a copy that lacks an acknowledged entry, and a peer that
/// reports it.
///
/// A newly elected leader has no record of the follower's progress, so the follower may catch up undetected. The
/// function retries in that case.
async fn roll_back_follower<D: TestDaemon>(nodes: &mut Nodes<D>) -> (usize, usize) {
    let is_byzantine = nodes.configs[0].cluster.protocol.is_byzantine();
    for attempt in 0..10 {
        let follower = nodes.find_follower().await;
        let old_copy = copy_data_dir(&nodes.configs[follower].node.data, &format!("old{attempt}"));

        let commit_index = nodes.commit_entry().await;
        for peer in nodes.others(follower) {
            wait_until("the peer knows the follower's progress", async || {
                let acknowledged = nodes.listed(peer, "peers", follower).await.unwrap()["acknowledged"].as_u64();
                acknowledged >= Some(commit_index) || !is_byzantine && nodes.status(peer).await["role"] == "follower"
            })
            .await;
        }

        nodes.running[follower] = None;
        nodes.configs[follower].node.data = old_copy;
        nodes.start_node(follower).await;
        let reporter = eventually("the old copy is reported or has caught up", async || {
            let caught_up_undetected = !is_byzantine && nodes.status(follower).await["caught_up"] == true;
            for peer in nodes.others(follower) {
                if nodes.listed(peer, "lost", follower).await.is_some() {
                    return Some(Some(peer));
                }
            }
            caught_up_undetected.then_some(None)
        });
        if let Some(reporter) = reporter.await {
            let failure = nodes.failure_of(follower).await;
            assert!(failure.contains("this node has lost data: it acknowledged index"), "{failure}");
            return (follower, reporter);
        }
    }
    panic!("no {} node names the old copy", nodes.configs[0].cluster.protocol);
}

/// Both the report and the follower's knowledge of it survive a restart. Only a Raft node votes again, after a repair.
pub async fn node_that_lost_entries_is_repaired_or_stays_down<D: TestDaemon>() {
    let check_cluster = async |plan: ClusterPlan| {
        let is_raft = plan.protocol == ProtocolKind::Raft;
        let mut nodes = Nodes::<D>::start(plan, |_| {}).await;
        let (follower, reporter) = roll_back_follower(&mut nodes).await;
        nodes.stop_all().await;
        if !is_raft {
            nodes.assert_cannot_start(follower).await;
        }

        for peer in nodes.others(follower) {
            nodes.start_node(peer).await;
        }
        nodes.wait_for_replication_detail(reporter, "has lost entries").await;
        if !is_raft {
            return;
        }

        // A group whose loss was reported too late for the first repair needs another.
        let has_groups = !matches!(nodes.configs[0].cluster.kind(), ClusterKind::KeyValue(_));
        loop {
            nodes.start_node(follower).await;
            let mut daemon = nodes.running[follower].take().unwrap();
            let is_repaired = async || {
                let report = nodes.listed(reporter, "lost", follower).await;
                report.is_some_and(|report| report["repaired"] == true)
                    && nodes.request(follower, "GET /ready", "").await.status == 200
            };
            tokio::select! {
                () = wait_until("the follower is repaired and ready", is_repaired) => return,
                failure = daemon.failure() => assert!(has_groups, "{failure}"),
            }
            daemon.stop().await;
        }
    };
    join_all(all_plans::<D>().into_iter().map(check_cluster)).await;
}

/// Starts node 0 on `other_dir` after all nodes have restarted. `finding` is part of the peers' report.
async fn assert_directory_is_rejected<D: TestDaemon>(mut nodes: Nodes<D>, other_dir: PathBuf, finding: &str) {
    let own_dir = std::mem::replace(&mut nodes.configs[0].node.data, other_dir);
    nodes.start_node(0).await;
    nodes.start_node(1).await;
    if nodes.configs[0].cluster.protocol.is_byzantine() {
        // One replica may lie.
        nodes.wait_for_replication_detail(0, "according to n2, this node has lost data").await;
        let health = nodes.request(0, "GET /health", "").await;
        assert!(!health.text.contains(&Stall::Stopped.to_string()), "{}", health.text);
        nodes.start_node(2).await;
    }
    let failure = nodes.failure_of(0).await;
    assert!(failure.contains("this node has lost data") && failure.contains("under a new id"), "{failure}");
    nodes.wait_for_replication_detail(1, finding).await;
    nodes.stop_all().await;
    nodes.assert_cannot_start(0).await;

    // The mistake does no harm to the node's own directory.
    nodes.configs[0].node.data = own_dir;
    for node in 0..nodes.configs.len() {
        nodes.start_node(node).await;
    }
    nodes.wait_for_links(0).await;
    nodes.wait_until_ready(0).await;
}

pub async fn formatted_voter_is_rejected_after_restarts<D: TestDaemon>() {
    let check_cluster = async |plan: ClusterPlan| {
        let mut nodes = Nodes::<D>::start(plan, |_| {}).await;
        nodes.wait_for_links(0).await;
        nodes.stop_all().await;
        let mut formatted = nodes.configs[0].clone();
        formatted.node.data.set_file_name("formatted");
        D::init(&formatted).unwrap();
        let finding = "n1 has started from a newly formatted data directory; replace n1";
        assert_directory_is_rejected(nodes, formatted.node.data.clone(), finding).await;
    };
    join_all(all_plans::<D>().into_iter().map(check_cluster)).await;
}

pub async fn copy_from_earlier_run_is_rejected_after_restarts<D: TestDaemon>() {
    let check_cluster = async |plan: ClusterPlan| {
        let is_started_twice = matches!(plan.protocol, ProtocolKind::Raft | ProtocolKind::Pbft);
        let mut nodes = Nodes::<D>::start(plan, |_| {}).await;
        nodes.stop_all().await;
        let copy = copy_data_dir(&nodes.configs[0].node.data, "copy");
        for node in 0..nodes.configs.len() {
            nodes.start_node(node).await;
        }
        nodes.wait_for_links(0).await;
        nodes.stop_all().await;
        if is_started_twice {
            // No peer sees this start, so the next one has a higher incarnation than any that they know.
            let mut config = nodes.configs[0].clone();
            config.node.data.clone_from(&copy);
            D::start(config).await.unwrap().stop().await;
        }
        assert_directory_is_rejected(nodes, copy, "n1 has started from an old or copied data directory").await;
    };
    join_all(all_plans::<D>().into_iter().map(check_cluster)).await;
}
