//! Tests that `/ready`, `/health` and `/raft/status` are accurate on every kind of cluster.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::fixture::{Nodes, federated, ordinary, sharded};
use super::{is_served, served, until};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;

impl Nodes {
    async fn status(&self, node: usize) -> Value {
        self.request(node, "GET /raft/status", "").await.json
    }

    /// Commits an entry in the first group, through any running node. Returns that node's commit index.
    pub async fn commit(&self) -> u64 {
        let cluster = &self.configs[0].cluster;
        until(async || {
            let name = format!("x{}", quorumscope_server::random_seed().unwrap());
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
    pub async fn follower(&self) -> usize {
        if self.status(2).await["role"] == "leader" { 1 } else { 2 }
    }
}

/// Reads all files under a directory, repeating until two reads agree. The call blocks the event loops, so disk writes
/// soon stop.
fn files_at_rest(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    fn read(path: PathBuf) -> Vec<(PathBuf, Vec<u8>)> {
        match fs::read_dir(&path) {
            Ok(entries) => entries.flat_map(|entry| read(entry.unwrap().path())).collect(),
            Err(_) if path.ends_with("reserve") => Vec::new(),
            Err(_) => fs::read(&path).map(|bytes| (path, bytes)).into_iter().collect(),
        }
    }
    std::iter::repeat_with(|| read(dir.into())).find(|files| *files == read(dir.into())).unwrap()
}

/// Restarts a follower that at first receives messages but can neither request nor store entries, and checks that it is
/// not ready until it has caught up.
async fn is_ready_only_with_all_commits(plan: ClusterPlan) {
    let mut nodes = Nodes::start(plan, |_| {}).await;
    let follower = nodes.follower().await;
    nodes.running[follower] = None;
    let goal = nodes.commit().await;
    nodes.resume(follower).await;
    let others = Vec::from_iter(nodes.configs.iter().map(|config| config.node.id.to_string()));
    let hangs = json!({ "cut": others, "disk_hangs": true }).to_string();
    assert_eq!(nodes.request(follower, "PUT /faults", &hangs).await.status, 200);
    let mut looks = 0;
    until(async || {
        let before = nodes.status(follower).await;
        let is_ready = nodes.request(follower, "GET /ready", "").await.status == 200;
        let applied = nodes.status(follower).await["applied"].as_u64();
        assert!(!is_ready || applied >= Some(goal), "ready at {applied:?} of {goal}: {before}");
        let is_connected = before["peers"].as_array().unwrap().iter().all(|peer| peer["connected"] == true);
        looks += u32::from(is_connected);
        // In some protocols, a node that cannot send messages never learns the leader.
        (is_connected && before["leader"].is_string() || looks > 20).then_some(())
    })
    .await;
    assert_eq!(nodes.request(follower, "PUT /faults", "{}").await.status, 200);
    nodes.ready(follower).await;
    assert!(nodes.status(follower).await["applied"].as_u64() >= Some(goal));
    for node in 0..nodes.configs.len() {
        assert_eq!(nodes.status(node).await["lost"], json!([]), "a restart loses nothing");
    }
}

#[tokio::test]
async fn restarted_node_is_ready_only_after_catch_up() {
    let plans = ProtocolKind::ALL.map(|protocol| ordinary(if protocol.is_byzantine() { 4 } else { 3 }, protocol));
    let all =
        served(plans.into_iter().chain([sharded(3), federated(3)])).into_iter().map(is_ready_only_with_all_commits);
    futures_util::future::join_all(all).await;
}

/// Checks that a node started from an old copy of its data is reported. If `restarts` is set, the node restarts once
/// after the copy is taken, so the copy's incarnation is stale.
///
/// A newly elected leader has no record of the follower's progress, so the follower may catch up undetected. The test
/// retries in that case.
async fn reports_old_copy(plan: ClusterPlan, restarts: bool) {
    let is_byzantine = plan.protocol.is_byzantine();
    let mut nodes = Nodes::start(plan, |_| {}).await;
    for attempt in 0..10 {
        let follower = nodes.follower().await;
        let name = nodes.configs[follower].node.id.to_string();
        let data = nodes.configs[follower].node.data.clone();
        let old = data.with_file_name(format!("old{attempt}"));
        let others = [0, 3 - follower];
        for (path, bytes) in files_at_rest(&data) {
            let path = old.join(path.strip_prefix(&data).unwrap());
            fs::create_dir_all(path.parent().unwrap()).and_then(|()| fs::write(path, bytes)).unwrap();
        }
        if restarts {
            nodes.running[follower] = None;
            nodes.resume(follower).await;
        }
        let goal = nodes.commit().await;
        let listed = |list: &Value| list.as_array().unwrap().iter().find(|member| member["node"] == name).cloned();
        for other in others {
            let has = |status: &Value| listed(&status["peers"]).unwrap()["acknowledged"].as_u64() >= Some(goal);
            let is_told = |status: &Value| has(status) || !is_byzantine && status["role"] == "follower";
            until(async || Some(nodes.status(other).await).filter(is_told)).await;
        }
        (nodes.running[follower], nodes.configs[follower].node.data) = (None, old);
        nodes.resume(follower).await;
        let witness = until(async || {
            let is_unseen = !is_byzantine && nodes.status(follower).await["caught_up"] == true;
            for other in others {
                if listed(&nodes.status(other).await["lost"]).is_some() {
                    return Some(Some(other));
                }
            }
            is_unseen.then_some(None)
        });
        if let Some(witness) = witness.await {
            let check = nodes.request(witness, "GET /health", "").await.json["checks"]["replication"].clone();
            return assert_ne!(check["status"], "healthy");
        }
    }
    panic!("no {} node names the old copy", nodes.configs[0].cluster.protocol);
}

#[tokio::test]
async fn node_with_stale_data_copy_is_reported() {
    let plans = ProtocolKind::ALL.map(|protocol| ordinary(if protocol.is_byzantine() { 4 } else { 3 }, protocol));
    let all = served(plans.into_iter().chain([sharded(3), federated(3)])).into_iter().map(|plan| (plan, false));
    let all = all.chain([(ordinary(3, ProtocolKind::Raft), true)]).filter(|(plan, _)| is_served(plan));
    futures_util::future::join_all(all.map(|(plan, restarts)| reports_old_copy(plan, restarts))).await;
}

#[tokio::test]
async fn hung_disk_fails_readiness() {
    let hangs = async |plan: ClusterPlan| {
        let nodes = Nodes::start(plan, |_| {}).await;
        assert_eq!(nodes.request(2, "PUT /faults", r#"{"disk_hangs":true}"#).await.status, 200);
        let fails = until(async || {
            let has_waited =
                nodes.request(2, "GET /health", "").await.json["checks"]["capacity"]["status"] == "critical";
            let status = nodes.request(2, "GET /ready", "").await.status;
            if has_waited { Some(status) } else { None }
        });
        let writes = async {
            nodes.commit().await;
            std::future::pending().await
        };
        assert_eq!(tokio::select! { status = fails => status, status = writes => status }, 503);
        nodes.request(2, "PUT /faults", "{}").await;
    };
    let plans = served([ordinary(4, ProtocolKind::Pbft), sharded(3)]);
    futures_util::future::join_all(plans.into_iter().map(hangs)).await;
}
