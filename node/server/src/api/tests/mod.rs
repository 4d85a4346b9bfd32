//! API tests against real in-process daemons, and their shared cluster fixture.

mod attempts;
mod checkpoints;
mod disk_full;
mod formats;
mod limits;
mod one_off;
mod operations;
mod progress;
mod readiness;
mod recovery;
mod replacement;
mod retries;
mod revisions;
mod sessions;
mod stored_formats;
mod streams;
mod telemetry;
mod validation;
mod values;
mod verified;

use std::net::SocketAddr;
use std::time::Duration;

use quorumscope_core::types::Incarnation;
use quorumscope_harness::asynchronous::{STABLE_ELECTION_TIMEOUT, TIMEOUT, eventually, wait_until, with_timeout};
use quorumscope_node::net::peers::Peers;
use quorumscope_node::setup::config::{ClientConfig, NodeConfig, ProtocolKind};
use quorumscope_node::setup::keys::{self, ClusterPlan, SecretKey};
use quorumscope_node::setup::token::{Capability, Operation};
use quorumscope_node::storage::disk::Disk;
use tempfile::TempDir;
use tokio::net::TcpSocket;

use super::client::{Client, Connection};
use super::testing::{TestDaemon, TestResponse, bearer, elect, fixture, free_base_port, send, send_on};
use super::{Context, Limits, service};
use crate::daemon::Daemon;
use crate::{ClusterKind, NodeError};

/// The tests that apply to several kinds of cluster.
mod common {
    crate::common_api_tests!(crate::Daemon);
}

type Nodes = fixture::Nodes<Daemon>;

impl TestDaemon for Daemon {
    const FIRST_PORT: u16 = 12_000;
    const CRATE_DIR: &str = env!("CARGO_MANIFEST_DIR");

    fn serves(plan: &ClusterPlan) -> bool {
        matches!(plan.kind(), ClusterKind::KeyValue(_))
    }

    fn init(config: &NodeConfig) -> Result<(), NodeError> {
        Self::init(config)
    }

    fn restore(config: &NodeConfig, backup: &[u8]) -> Result<(), NodeError> {
        Self::restore(config, backup)
    }

    async fn start(config: NodeConfig) -> Result<Self, NodeError> {
        Self::start(config).await
    }

    async fn failure(&mut self) -> String {
        Self::failure(self).await
    }

    async fn stop(self) {
        self.stop().await;
    }
}

struct Cluster {
    daemons: Vec<Option<Daemon>>,
    configs: Vec<NodeConfig>,
    admin: String,
    dir: TempDir,
}

impl Cluster {
    async fn start_raft(nodes: u16) -> Self {
        Self::start(nodes, ProtocolKind::Raft, |_| {}).await
    }

    async fn start(nodes: u16, protocol: ProtocolKind, adjust: impl Fn(&mut NodeConfig)) -> Self {
        Self::start_in_format(crate::NEWEST_FORMAT, nodes, protocol, adjust).await
    }

    /// Starts a cluster whose data directories use disk format `format`, so that a test can upgrade it.
    async fn start_in_format(format: u8, nodes: u16, protocol: ProtocolKind, adjust: impl Fn(&mut NodeConfig)) -> Self {
        let dir = TempDir::new().unwrap();
        let files = keys::generate(
            dir.path(),
            &ClusterPlan { nodes, protocol, port: free_base_port::<Daemon>(), ..ClusterPlan::default() },
        );
        let admin = std::fs::read_to_string(dir.path().join("admin.token")).unwrap().trim().to_owned();
        let mut cluster = Self { daemons: Vec::new(), configs: Vec::new(), admin, dir };

        for file in files.unwrap() {
            let mut config = NodeConfig::load_with(file, []).unwrap();
            config.node.segment_bytes = Some(1 << 20);
            config.consensus.request_timeout = Some(TIMEOUT);
            if protocol.is_byzantine() {
                // Any replica serves a request in any view, so a view change on a loaded machine does no harm.
                config.consensus.election_timeout = Some(Duration::from_millis(if nodes == 1 { 150 } else { 1_500 }));
            } else {
                config.consensus.election_timeout = Some(STABLE_ELECTION_TIMEOUT);
                config.consensus.heartbeat = Some(Duration::from_millis(50));
            }
            adjust(&mut config);
            let mut capped_config = config.clone();
            capped_config.node.max_format = Some(format);
            Daemon::init(&capped_config).unwrap();
            cluster.configs.push(config);
        }

        for config in &cluster.configs {
            cluster.daemons.push(Some(Daemon::start(config.clone()).await.unwrap()));
        }
        if !protocol.is_byzantine() {
            elect(cluster.daemons.last().unwrap().as_ref().unwrap().node()).await;
        }
        cluster
    }

    async fn stop(&mut self, node: usize) {
        with_timeout("the node stops", self.daemons[node].take().unwrap().stop()).await;
    }

    fn url(&self, node: usize) -> &str {
        self.configs[node].cluster.members[node].api.as_deref().unwrap()
    }

    fn client(&self) -> Client {
        let mut config = ClientConfig::load(self.dir.path().join("client.toml")).unwrap();
        config.endpoints = (0..self.configs.len()).map(|node| self.url(node).to_owned()).collect();
        config.ca = Some(self.dir.path().join("ca.crt"));
        Client::new(&config, TIMEOUT).unwrap()
    }

    /// Waits until a leader has committed a write, and returns the leader's index in `daemons`.
    async fn wait_for_leader(&self) -> usize {
        let mut client = self.client();
        client.set("ready", "", None).await.unwrap();
        eventually("a node leads", async || {
            for node in 0..self.daemons.len() {
                if client.status_of(self.url(node)).await.is_ok_and(|status| status["role"] == "leader") {
                    return Some(node);
                }
            }
            None
        })
        .await
    }

    fn capability(&self, operations: &[Operation], prefix: &str) -> Capability {
        let operations = operations.into();
        let prefixes = vec![prefix.into()];
        let cluster = self.configs[0].cluster.id;
        Capability { subject: "alice".into(), operations, prefixes, expires_s: u64::MAX, cluster }
    }

    fn sign(&self, capability: &Capability) -> String {
        capability.sign(&SecretKey::read(&self.dir.path().join("token.key")).unwrap())
    }

    /// Sends `line`, such as `GET /kv/x`, with the admin token.
    async fn request(&self, node: usize, line: &str, body: &str) -> TestResponse {
        send(self.url(node), line, &[bearer(&self.admin)], body.to_owned()).await
    }

    /// Serves the first node's API on a second port with the given limits.
    async fn serve_with_limits(&self, limits: Limits) -> SocketAddr {
        let socket = TcpSocket::new_v4().unwrap();
        // Use a small send buffer, so that the kernel cannot buffer an entire large response.
        socket.set_send_buffer_size(64 << 10).unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = socket.listen(128).unwrap();
        let address = listener.local_addr().unwrap();
        let mut config = self.configs[0].clone();
        config.node.listen_peer.set_port(0);
        let (peers, _) = Peers::start(&config.replica(), Incarnation(1)).await.unwrap();
        let node = crate::Handle::clone(self.daemons[0].as_ref().unwrap().node());
        let context = Context { config: config.into(), node, peers, disk: Disk::default() };
        tokio::spawn(service::serve(context.into_service(limits), listener, None));
        address
    }
}
