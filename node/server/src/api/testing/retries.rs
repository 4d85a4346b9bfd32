//! Tests that the client gets past nodes that hang.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use quorumscope_core::protocol::ReadConsistency::Index;
use quorumscope_harness::asynchronous::with_timeout;
use quorumscope_node::setup::config::ClientConfig;
use quorumscope_node::setup::config::ProtocolKind::{HotStuff, Hybrid, Paxos, Pbft, Raft};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::fixture::{Nodes, ordinary, sharded};
use super::{TestDaemon, served_plans};
use crate::api::client::{Client, Condition};

/// A client that waited six seconds for each hung node in turn would exceed its timeout.
const HUNG_NODES: usize = 8;
pub const CLIENT_TIMEOUT: Duration = Duration::from_secs(40);

pub const READINESS_PROBE: &str = "GET /ready";
pub const PROBES: [&str; 2] = ["GET /raft/status", READINESS_PROBE];

/// Maps a request line to a delay in milliseconds and a raw response. `None` never responds.
pub type ResponseScript = fn(&str) -> Option<(u64, String)>;

/// A server that follows a script, and records the request lines except for probes.
pub struct FakeNode {
    pub url: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl FakeNode {
    pub async fn start(script: ResponseScript) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let node = Self { url: format!("http://{}", listener.local_addr().unwrap()), requests: Arc::default() };
        let requests = Arc::clone(&node.requests);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(Self::serve(stream, script, Arc::clone(&requests)));
            }
        });
        node
    }

    async fn serve(mut stream: TcpStream, script: ResponseScript, requests: Arc<Mutex<Vec<String>>>) {
        let (reader, mut writer) = stream.split();
        let mut lines = BufReader::new(reader).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            let Some(request) = line.strip_suffix(" HTTP/1.1") else { continue };
            if !PROBES.contains(&request) {
                requests.lock().unwrap().push(request.into());
            }
            if let Some((delay_ms, response)) = script(request) {
                tokio::time::sleep(Duration::from_millis(delay_ms)).await;
                drop(writer.write_all(response.as_bytes()).await);
            }
        }
    }

    pub fn request_count(&self) -> usize {
        self.requests.lock().unwrap().len()
    }
}

/// Returns a configuration whose first endpoints accept connections and never respond.
pub async fn config_with_hung_nodes<D: TestDaemon>(nodes: &Nodes<D>) -> ClientConfig {
    let hung_nodes = join_all((0..HUNG_NODES).map(|_| FakeNode::start(|_| None))).await;
    let endpoints = hung_nodes.into_iter().map(|node| node.url).chain([nodes.url(0).into()]);
    ClientConfig { endpoints: endpoints.collect(), ..nodes.client_config() }
}

pub async fn key_requests_pass_hung_nodes<D: TestDaemon>() {
    let plans = [Raft, Paxos, Pbft, HotStuff, Hybrid].map(|protocol| ordinary(1, protocol));
    for plan in served_plans::<D>(plans.into_iter().chain([sharded(1)])) {
        let nodes = Nodes::<D>::start(plan, |_| {}).await;
        let cursor = nodes.client().list("", None, 1, Index).await.unwrap().cursor;
        nodes.client().set("x", "1", None).await.unwrap();

        let config = config_with_hung_nodes(&nodes).await;
        let client = || Client::new(&config, CLIENT_TIMEOUT).unwrap();
        tokio::join!(
            async { client().set_if("a", "1", None, Condition::Absent).await.unwrap() },
            async { client().with_one_off_writes().set_if("b", "1", None, Condition::Absent).await.unwrap() },
            async { assert_eq!(client().get("x", Index).await.unwrap().as_deref(), Some("1")) },
            async {
                let mut watch = client().watch("x", Some(&cursor)).await.unwrap();
                assert_eq!(with_timeout("the watch reports the write", watch.next()).await.unwrap().key, "x");
            },
            async { client().backup().await.unwrap() },
        );
    }
}
