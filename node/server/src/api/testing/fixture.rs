//! Test fixture that runs any kind of cluster in-process.

use std::path::PathBuf;
use std::time::Duration;

use quorumscope_harness::asynchronous::{TIMEOUT, eventually, wait_until};
use quorumscope_node::os::entropy::EntropyError;
use quorumscope_node::setup::backup;
use quorumscope_node::setup::config::{Capacity, ClientConfig, NodeConfig, ProtocolKind};
use quorumscope_node::setup::keys::{self, ClusterPlan};
use quorumscope_node::setup::token::{Capability, Operation};
use tempfile::TempDir;

use super::{TestDaemon, TestResponse, bearer, free_base_port, send};
use crate::api::client::Client;

pub struct Nodes<D> {
    /// Dropping a daemon kills it.
    pub running: Vec<Option<D>>,
    pub configs: Vec<NodeConfig>,
    pub admin: String,
    dir: TempDir,
}

/// Plans a key-value cluster with a single consensus group.
pub fn ordinary(nodes: u16, protocol: ProtocolKind) -> ClusterPlan {
    ClusterPlan { nodes, protocol, ..ClusterPlan::default() }
}

pub fn sharded(nodes: u16) -> ClusterPlan {
    ClusterPlan { nodes, shards: Some(1), ..ClusterPlan::default() }
}

pub fn federated(nodes: u16) -> ClusterPlan {
    ClusterPlan { nodes, agents: Some(Capacity { cpu_milli: 1_000, memory_mib: 256 }), ..ClusterPlan::default() }
}

impl<D: TestDaemon> Nodes<D> {
    /// Starts all nodes, and waits until they are ready.
    pub async fn start(plan: ClusterPlan, adjust: impl Fn(&mut NodeConfig)) -> Self {
        Self::start_from(None, plan, adjust).await
    }

    /// Like [`Self::start`], and restores the nodes from `backup_file` if it is given.
    pub async fn start_from(backup_file: Option<&[u8]>, plan: ClusterPlan, adjust: impl Fn(&mut NodeConfig)) -> Self {
        let plan = ClusterPlan { backup: backup_file.map(|backup_file| backup::name(backup_file).unwrap()), ..plan };
        let mut nodes = Self::configure(plan, keys::SecretKey::generate, adjust);
        for config in &nodes.configs {
            match backup_file {
                Some(backup_file) => D::restore(config, backup_file).unwrap(),
                None => D::init(config).unwrap(),
            }
        }

        for node in 0..nodes.configs.len() {
            nodes.start_node(node).await;
        }
        for node in 0..nodes.configs.len() {
            nodes.wait_until_ready(node).await;
        }
        nodes
    }

    /// Generates the nodes' files, and neither formats nor starts them.
    pub fn configure(
        plan: ClusterPlan,
        next_key: impl FnMut() -> Result<keys::SecretKey, EntropyError>,
        adjust: impl Fn(&mut NodeConfig),
    ) -> Self {
        let dir = TempDir::new().unwrap();
        let files: Vec<PathBuf> =
            keys::generate_with(dir.path(), &ClusterPlan { port: free_base_port::<D>(), ..plan }, next_key).unwrap();
        let admin = std::fs::read_to_string(dir.path().join("admin.token")).unwrap().trim().to_owned();

        let mut nodes = Self { running: Vec::new(), configs: Vec::new(), admin, dir };
        for file in files {
            let mut config = NodeConfig::load_with(file, []).unwrap();
            (config.node.segment_bytes, config.server.allow_faults) = (Some(1 << 20), true);
            config.consensus.request_timeout = Some(TIMEOUT);
            config.consensus.election_timeout = Some(Duration::from_millis(if plan.nodes == 1 { 150 } else { 400 }));
            adjust(&mut config);
            nodes.configs.push(config);
            nodes.running.push(None);
        }
        nodes
    }

    /// Starts a node, retrying because a killed node takes a moment to release its data directory and ports.
    pub async fn start_node(&mut self, node: usize) {
        let config = &self.configs[node];
        let start = async || D::start(config.clone()).await.ok();
        self.running[node] = Some(eventually(&format!("node {node} starts"), start).await);
    }

    pub fn url(&self, node: usize) -> &str {
        self.configs[node].cluster.members[node].api.as_deref().unwrap()
    }

    /// Sends `line`, such as `GET /kv/x`, with the admin token.
    pub async fn request(&self, node: usize, line: &str, body: &str) -> TestResponse {
        send(self.url(node), line, &[bearer(&self.admin)], body.to_owned()).await
    }

    pub fn client(&self) -> Client {
        Client::new(&self.client_config(), TIMEOUT).unwrap()
    }

    pub fn client_config(&self) -> ClientConfig {
        ClientConfig::load(self.dir.path().join("client.toml")).unwrap()
    }

    pub fn authority(&self) -> keys::SecretKey {
        keys::SecretKey::read(&self.dir.path().join("ca.key")).unwrap()
    }

    pub fn token(&self, subject: &str, operations: &[Operation], prefixes: &[&str]) -> String {
        let operations = operations.into();
        let prefixes = prefixes.iter().map(ToString::to_string).collect();
        let subject = subject.into();
        let cluster = self.configs[0].cluster.id;
        let key = keys::SecretKey::read(&self.dir.path().join("token.key")).unwrap();
        Capability { subject, operations, prefixes, expires_s: u64::MAX, cluster }.sign(&key)
    }

    pub async fn wait_until_ready(&self, node: usize) {
        wait_until(&format!("node {node} is ready"), async || self.request(node, "GET /ready", "").await.status == 200)
            .await;
    }
}
