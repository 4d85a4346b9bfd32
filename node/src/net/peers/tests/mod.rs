//! Tests of peer links on real sockets. `handshake` covers the handshake, and `traffic` covers open links.

mod handshake;
mod traffic;

use std::path::Path;

use quorumscope_core::types::Incarnation;
use quorumscope_harness::asynchronous::{wait_until, with_timeout};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use super::connect::{self, HandshakeError};
use super::hello::{HelloRejection, TlsSession};
use super::link::Socket;
use super::*;
use crate::setup::config::NodeConfig;
use crate::setup::keys::{self, ClusterPlan};
use crate::setup::tls;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);

/// The files and ports of a test cluster. The ports stay bound, so that a node can restart on the same one.
struct Fixture {
    dir: tempfile::TempDir,
    listeners: Vec<std::net::TcpListener>,
}

struct TestNode {
    peers: Peers,
    inbox: mpsc::Receiver<(NodeId, Bytes)>,
}

impl Fixture {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zones = vec!["a".into(), "b".into()];
        keys::generate(dir.path(), &ClusterPlan { zones, port: keys::DEFAULT_SERVER_PORT, ..ClusterPlan::default() })
            .unwrap();
        Self { dir, listeners: (0..4).map(|_| bind_listener()).collect() }
    }

    fn address(&self, node: NodeId) -> SocketAddr {
        self.listeners[node.0 as usize - 1].local_addr().unwrap()
    }

    fn config(&self, node: NodeId) -> ReplicaConfig {
        let mut config =
            NodeConfig::load_with(self.dir.path().join(format!("{node}/node.toml")), []).unwrap().replica();
        for member in &mut config.cluster.members {
            member.peer = self.address(member.id).to_string();
        }
        config
    }

    fn start(&self, node: NodeId, incarnation: u32) -> TestNode {
        let config = self.config(node);
        self.start_with(&config, new_hello(&config, incarnation))
    }

    fn start_with(&self, config: &ReplicaConfig, hello: Hello) -> TestNode {
        start_node(self.listeners[config.node.id.0 as usize - 1].try_clone().unwrap(), config, hello)
    }

    /// Opens TLS and the WebSocket to n1.
    async fn connect_to_n1(&self, connector: &TlsConnector) -> Result<(Socket, TlsSession), HandshakeError> {
        let stream = TcpStream::connect(self.address(N1)).await.unwrap();
        connect::open_outbound(connector, stream, &tls::node_name(N1, self.config(N1).cluster.id)).await
    }

    /// Sends n1 a hello under the certificate of `config`, and returns n1's verdict.
    async fn send_hello(
        &self,
        config: &ReplicaConfig,
        sign_hello: impl FnOnce(&[u8; 32]) -> Vec<u8>,
    ) -> (Socket, Option<HelloRejection>) {
        let (_, connector) = config.credentials.peer_tls(config.cluster.id).unwrap();
        let (mut socket, session) = self.connect_to_n1(&connector).await.unwrap();
        connect::exchange(&mut socket, sign_hello(&session.nonce)).await.unwrap();
        let verdict = connect::exchange(&mut socket, b"null".into()).await.unwrap();
        (socket, serde_json::from_slice(&verdict).unwrap())
    }

    async fn verdict_on(&self, config: &ReplicaConfig, hello: &Hello) -> Option<HelloRejection> {
        let (_, verdict) = self.send_hello(config, |nonce| hello.sign(config.key(), nonce)).await;
        verdict
    }

    /// Opens a raw link to n1 as n2. Nothing is sent or read except by the test.
    async fn open_raw_link(&self, n1: &TestNode) -> Socket {
        let config = self.config(N2);
        let (socket, verdict) = self.send_hello(&config, |nonce| new_hello(&config, 1).sign(config.key(), nonce)).await;
        assert_eq!(verdict, None);
        wait_until("the raw link is connected", async || n1.peer_info(N2).connected).await;
        socket
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }
}

impl TestNode {
    fn peer_info(&self, node: NodeId) -> PeerInfo {
        self.peers.list().into_iter().find(|info| info.node == node).unwrap_or_default()
    }

    async fn receive(&mut self) -> (NodeId, Bytes) {
        with_timeout("a payload arrives", self.inbox.recv()).await.unwrap()
    }

    async fn receive_payload(&mut self) -> Bytes {
        let (_, payload) = self.receive().await;
        payload
    }

    async fn wait_for_rejection(&self, node: NodeId, expected: &str) {
        wait_until(&format!("{node} is rejected with {expected:?}"), async || {
            self.peer_info(node).rejection.is_some_and(|rejection| rejection.contains(expected))
        })
        .await;
    }
}

fn bind_listener() -> std::net::TcpListener {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap()
}

fn new_hello(config: &ReplicaConfig, incarnation: u32) -> Hello {
    Hello::new(config, Incarnation(incarnation)).unwrap()
}

fn start_node(listener: std::net::TcpListener, config: &ReplicaConfig, hello: Hello) -> TestNode {
    listener.set_nonblocking(true).unwrap();
    let (peers, inbox) =
        Peers::start_with_hello(TcpListener::from_std(listener).unwrap(), config, hello, Arc::default()).unwrap();
    TestNode { peers, inbox }
}

/// Waits until both links are open at both ends, after which payloads stay in order.
async fn wait_for_links(node: &TestNode, peer: &TestNode) {
    let link_count = |from: &TestNode, to: &TestNode| from.peers.shared.table().link_count(to.peers.shared.hello.node);
    wait_until("both links are open", async || link_count(node, peer) == 2 && link_count(peer, node) == 2).await;
}

async fn wait_for_close(stream: &mut TcpStream) {
    let _ = with_timeout("the connection closes", stream.read_to_end(&mut Vec::new())).await;
}
