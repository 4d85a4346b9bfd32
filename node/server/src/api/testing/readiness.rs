//! Tests that `/ready`, `/health` and `/raft/status` are accurate on every kind of cluster.

use std::fs;
use std::path::{Path, PathBuf};

use quorumscope_harness::asynchronous::eventually;
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;
use serde_json::{Value, json};

use super::fixture::{Nodes, federated, ordinary, sharded};
use super::{TestDaemon, served_plans};

impl<D: TestDaemon> Nodes<D> {
    pub(super) async fn status(&self, node: usize) -> Value {
        self.request(node, "GET /raft/status", "").await.json
    }

    /// Commits an entry in the first group, through any running node. Returns that node's commit index.
    pub async fn commit_entry(&self) -> u64 {
        let cluster = &self.configs[0].cluster;
        eventually("an entry commits", async || {
            let name = format!("x{}", crate::random_seed().unwrap());
            let (line, body) = match (cluster.shards, cluster.agents) {
                (Some(_), _) => ("PUT /global/x", name),
                (_, Some(_)) => ("POST /federation/agents", json!({ "name": name, "program": "counter" }).to_string()),
                _ => ("PUT /kv/x", name),
            };
            for node in (0..self.configs.len()).filter(|node| self.running[*node].is_some()) {
                if self.request(node, line, &body).await.status == 200 {
                    return self.status(node).await["commit"].as_u64();
                }
            }
            None
        })
        .await
    }

    /// Returns a node that is not the leader.
    pub async fn find_follower(&self) -> usize {
        if self.status(2).await["role"] == "leader" { 1 } else { 2 }
    }
}

/// Reads all files under a directory, repeating until two reads agree. The call blocks the event loops, so disk writes
/// soon stop.
pub(super) fn read_files_once_stable(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    fn read_files(path: PathBuf) -> Vec<(PathBuf, Vec<u8>)> {
        match fs::read_dir(&path) {
            Ok(entries) => entries.flat_map(|entry| read_files(entry.unwrap().path())).collect(),
            Err(_) if path.ends_with("reserve") => Vec::new(),
            Err(_) => fs::read(&path).map(|bytes| (path, bytes)).into_iter().collect(),
        }
    }

    quorumscope_harness::eventually("two reads of the directory agree", || {
        Some(read_files(dir.into())).filter(|files| *files == read_files(dir.into()))
    })
}

/// Restarts a follower that at first receives messages but can neither request nor store entries, and checks that it is
/// not ready until it has caught up.
async fn assert_ready_only_after_catch_up<D: TestDaemon>(plan: ClusterPlan) {
    let mut nodes = Nodes::<D>::start(plan, |_| {}).await;
    let follower = nodes.find_follower().await;

    // The follower misses a commit, and restarts with a hung disk and cut links.
    nodes.running[follower] = None;
    let commit_index = nodes.commit_entry().await;
    nodes.start_node(follower).await;
    let all_nodes = Vec::from_iter(nodes.configs.iter().map(|config| config.node.id.to_string()));
    let faults = json!({ "cut": all_nodes, "disk_hangs": true }).to_string();
    assert_eq!(nodes.request(follower, "PUT /faults", &faults).await.status, 200);

    // The follower must not be ready before it has applied that commit.
    let mut connected_polls = 0;
    eventually("the follower is connected", async || {
        let status_before = nodes.status(follower).await;
        let is_ready = nodes.request(follower, "GET /ready", "").await.status == 200;
        let applied = nodes.status(follower).await["applied"].as_u64();
        assert!(!is_ready || applied >= Some(commit_index), "ready at {applied:?} of {commit_index}: {status_before}");

        let is_connected = status_before["peers"].as_array().unwrap().iter().all(|peer| peer["connected"] == true);
        connected_polls += u32::from(is_connected);
        // In some protocols, a node that cannot send messages never learns the leader.
        let knows_leader = is_connected && status_before["leader"].is_string();
        (knows_leader || connected_polls > 20).then_some(())
    })
    .await;

    // Without the faults, the follower catches up.
    assert_eq!(nodes.request(follower, "PUT /faults", "{}").await.status, 200);
    nodes.wait_until_ready(follower).await;
    assert!(nodes.status(follower).await["applied"].as_u64() >= Some(commit_index));
    for node in 0..nodes.configs.len() {
        assert_eq!(nodes.status(node).await["lost"], json!([]), "a restart loses nothing");
    }
}

pub async fn restarted_node_is_ready_only_after_catch_up<D: TestDaemon>() {
    let plans = ProtocolKind::ALL.map(|protocol| ordinary(if protocol.is_byzantine() { 4 } else { 3 }, protocol));
    let checks = served_plans::<D>(plans.into_iter().chain([sharded(3), federated(3)]))
        .into_iter()
        .map(assert_ready_only_after_catch_up::<D>);
    futures_util::future::join_all(checks).await;
}

pub async fn hung_disk_fails_readiness<D: TestDaemon>() {
    let check_cluster = async |plan: ClusterPlan| {
        let nodes = Nodes::<D>::start(plan, |_| {}).await;
        assert_eq!(nodes.request(2, "PUT /faults", r#"{"disk_hangs":true}"#).await.status, 200);
        let readiness_status = eventually("the capacity is critical", async || {
            let is_critical =
                nodes.request(2, "GET /health", "").await.json["checks"]["capacity"]["status"] == "critical";
            let status = nodes.request(2, "GET /ready", "").await.status;
            if is_critical { Some(status) } else { None }
        });
        let writes = async {
            nodes.commit_entry().await;
            std::future::pending().await
        };
        assert_eq!(tokio::select! { status = readiness_status => status, status = writes => status }, 503);
        nodes.request(2, "PUT /faults", "{}").await;
    };
    let plans = served_plans::<D>([ordinary(4, ProtocolKind::Pbft), sharded(3)]);
    futures_util::future::join_all(plans.into_iter().map(check_cluster)).await;
}
