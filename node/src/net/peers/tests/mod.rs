//! Tests of peer links on real sockets. `refusals` covers the handshake, and `traffic` covers open links.

mod refusals;
mod traffic;

use std::path::Path;

use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use super::connect::{self, Failure};
use super::hello::{Refusal, Session};
use super::link::Socket;
use super::*;
use crate::setup::keys::{self, Plan};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);

/// Timeout that keeps a failing test from hanging.
const PATIENCE: Duration = Duration::from_secs(120);

/// The files and ports of a test cluster. The ports stay bound, so that a node can restart on the same one.
struct Site {
    dir: tempfile::TempDir,
    listeners: Vec<std::net::TcpListener>,
}

struct Running {
    peers: Peers,
    inbox: mpsc::Receiver<(NodeId, Bytes)>,
}

impl Site {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        keys::generate(dir.path(), &Plan { zones: vec!["a".into(), "b".into()], ..Plan::default() }).unwrap();
        Self { dir, listeners: (0..4).map(|_| listener()).collect() }
    }

    fn address(&self, node: NodeId) -> SocketAddr {
        self.listeners[node.0 as usize - 1].local_addr().unwrap()
    }

    fn config(&self, node: NodeId) -> NodeConfig {
        let mut config = NodeConfig::load_with(self.dir.path().join(format!("{node}/node.toml")), []).unwrap();
        config.cluster.members.iter_mut().for_each(|member| member.peer = self.address(member.id).to_string());
        config
    }

    fn start(&self, node: NodeId, incarnation: u32) -> Running {
        let config = self.config(node);
        self.start_with(&config, hello(&config, incarnation))
    }

    fn start_with(&self, config: &NodeConfig, hello: Hello) -> Running {
        run(self.listeners[config.node.id.0 as usize - 1].try_clone().unwrap(), config, hello)
    }

    /// Opens TLS and the WebSocket to n1.
    async fn call(&self, connector: &TlsConnector) -> Result<(Socket, Session), Failure> {
        let stream = TcpStream::connect(self.address(N1)).await.unwrap();
        connect::call(connector, stream, &tls::node_name(N1, self.config(N1).cluster.id)).await
    }

    /// Sends n1 a hello under the certificate of `config`, and returns n1's verdict.
    async fn greet(&self, config: &NodeConfig, seal: impl FnOnce(&[u8; 32]) -> Vec<u8>) -> (Socket, Option<Refusal>) {
        let (mut socket, session) = self.call(&tls::peer_ends(config).unwrap().1).await.unwrap();
        connect::exchange(&mut socket, seal(&session.nonce)).await.unwrap();
        let verdict = connect::exchange(&mut socket, b"null".into()).await.unwrap();
        (socket, serde_json::from_slice(&verdict).unwrap())
    }

    async fn verdict(&self, config: &NodeConfig, hello: &Hello) -> Option<Refusal> {
        self.greet(config, |nonce| hello.seal(config.key(), nonce)).await.1
    }

    /// Opens a raw link to n1 as n2. Nothing is sent or read except by the test.
    async fn bare_link(&self, n1: &Running) -> Socket {
        let config = self.config(N2);
        let (socket, verdict) = self.greet(&config, |nonce| hello(&config, 1).seal(config.key(), nonce)).await;
        assert_eq!(verdict, None);
        until(|| n1.info(N2).connected).await;
        socket
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }
}

impl Running {
    fn info(&self, node: NodeId) -> PeerInfo {
        self.peers.list().into_iter().find(|info| info.node == node).unwrap_or_default()
    }

    async fn next(&mut self) -> (NodeId, Bytes) {
        tokio::time::timeout(PATIENCE, self.inbox.recv()).await.unwrap().unwrap()
    }

    async fn refusal(&self, node: NodeId, says: &str) {
        until(|| self.info(node).refusal.is_some_and(|refusal| refusal.contains(says))).await;
    }
}

fn listener() -> std::net::TcpListener {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap()
}

fn hello(config: &NodeConfig, incarnation: u32) -> Hello {
    Hello::new(config, Incarnation(incarnation)).unwrap()
}

fn run(listener: std::net::TcpListener, config: &NodeConfig, hello: Hello) -> Running {
    listener.set_nonblocking(true).unwrap();
    let (peers, inbox) = Peers::start_on(TcpListener::from_std(listener).unwrap(), config, hello).unwrap();
    Running { peers, inbox }
}

async fn until(holds: impl Fn() -> bool) {
    let wait = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(PATIENCE, wait).await.expect("the condition comes true");
}

/// Waits until both links are open at both ends, after which payloads stay in order.
async fn linked(one: &Running, other: &Running) {
    let links = |from: &Running, to: &Running| from.peers.shared.table().links(to.peers.shared.hello.node);
    until(|| links(one, other) == 2 && links(other, one) == 2).await;
}

async fn closed(stream: &mut TcpStream) {
    let _ = tokio::time::timeout(PATIENCE, stream.read_to_end(&mut Vec::new())).await.expect("the node closes it");
}
