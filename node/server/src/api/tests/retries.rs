//! Tests of the client against nodes that hang, or that respond late.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use hyper::Method;
use quorumscope_core::protocol::ReadConsistency::Index;
use quorumscope_node::setup::config::ProtocolKind::{HotStuff, Hybrid, Paxos, Pbft, Raft};
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::fixture::{Nodes, federated, ordinary, sharded};
use super::{Client, ClientConfig};
use crate::api::client::{ClientError, Condition};

/// A client that waited six seconds for each hung node in turn would exceed its timeout.
const HUNG_NODES: usize = 8;
const CLIENT_TIMEOUT: Duration = Duration::from_secs(40);

const READINESS: &str = "GET /ready";
const PROBES: [&str; 2] = ["GET /raft/status", READINESS];

/// Maps a request line to a delay in milliseconds and a raw response. `None` never responds.
type Script = fn(&str) -> Option<(u64, String)>;

/// A server that follows a script, and records the request lines except for probes.
struct FakeNode {
    url: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl FakeNode {
    async fn start(script: Script) -> Self {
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

    async fn serve(mut stream: TcpStream, script: Script, requests: Arc<Mutex<Vec<String>>>) {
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

    fn request_count(&self) -> usize {
        self.requests.lock().unwrap().len()
    }
}

fn response(status: u16) -> String {
    format!("HTTP/1.1 {status} -\r\nContent-Length: 2\r\n\r\n{{}}")
}

/// Responds to a probe at once, and to any other request after it has become late.
fn slowly(request: &str, status: u16) -> (u64, String) {
    if PROBES.contains(&request) { (0, response(200)) } else { (1_500, response(status)) }
}

async fn fake_cluster(scripts: &[Script]) -> (Vec<FakeNode>, Client) {
    let nodes = join_all(scripts.iter().copied().map(FakeNode::start)).await;
    let endpoints = nodes.iter().map(|node| node.url.clone()).collect();
    (nodes, Client::new(&ClientConfig { endpoints, ..ClientConfig::default() }, CLIENT_TIMEOUT).unwrap())
}

/// Returns a configuration whose first endpoints accept connections and never respond.
async fn behind_hung_nodes(nodes: &Nodes) -> ClientConfig {
    let hung = join_all((0..HUNG_NODES).map(|_| FakeNode::start(|_| None))).await;
    let endpoints = hung.into_iter().map(|node| node.url).chain([nodes.url(0).into()]);
    ClientConfig { endpoints: endpoints.collect(), ..nodes.client_config() }
}

#[tokio::test]
async fn key_requests_pass_hung_nodes() {
    let plans = [Raft, Paxos, Pbft, HotStuff, Hybrid].map(|protocol| ordinary(1, protocol));
    for plan in plans.into_iter().chain([sharded(1)]) {
        let nodes = Nodes::start(plan, |_| {}).await;
        let cursor = nodes.client().list("", None, 1, Index).await.unwrap().cursor;
        nodes.client().set("x", "1", None).await.unwrap();
        let config = behind_hung_nodes(&nodes).await;
        let client = || Client::new(&config, CLIENT_TIMEOUT).unwrap();
        tokio::join!(
            async { client().set_if("a", "1", None, Condition::Absent).await.unwrap() },
            async { client().with_one_off_writes().set_if("b", "1", None, Condition::Absent).await.unwrap() },
            async { assert_eq!(client().get("x", Index).await.unwrap().as_deref(), Some("1")) },
            async { assert_eq!(client().watch("x", Some(&cursor)).await.unwrap().next().await.unwrap().key, "x") },
            async { client().backup().await.unwrap() },
        );
    }
}

#[tokio::test]
async fn federation_requests_pass_hung_nodes() {
    let nodes = Nodes::start(federated(1), |_| {}).await;
    let client = Client::new(&behind_hung_nodes(&nodes).await, CLIENT_TIMEOUT).unwrap();
    let spawn = r#"{"name":"visits","program":"counter"}"#;
    client.clone().request(Method::POST, "/federation/agents", spawn).await.unwrap();
    let agent = client.clone().request(Method::GET, "/federation/agents/visits", "").await.unwrap();
    assert_eq!(agent["name"], "visits");
}

/// The hung node would execute its copy when it resumes.
#[tokio::test]
async fn request_without_session_reaches_one_node() {
    let slow: Script = |request| Some(slowly(request, 200));
    let (nodes, client) = fake_cluster(&[|_| None, slow, slow]).await;
    tokio::join!(
        async { client.clone().post("/raft/transfer", &json!({})).await.unwrap() },
        async { client.clone().request(Method::DELETE, "/federation/agents/a", "").await.unwrap() },
        async { client.clone().backup().await.unwrap() },
    );
    assert_eq!(nodes[0].request_count(), 0);
    assert_eq!(nodes[1].request_count() + nodes[2].request_count(), 3);
}

/// Like a node with a hung disk or a cut link, the first two respond to probes and to nothing else.
#[tokio::test]
async fn request_without_session_prefers_ready_node() {
    let stalled: Script =
        |request| PROBES.contains(&request).then(|| (0, response(if request == READINESS { 503 } else { 200 })));
    let (nodes, mut client) = fake_cluster(&[stalled, stalled, |_| Some((0, response(200)))]).await;
    client.clone().post("/raft/transfer", &json!({})).await.unwrap();
    client.backup().await.unwrap();
    assert_eq!(nodes.iter().map(FakeNode::request_count).collect::<Vec<_>>(), [0, 0, 2]);
}

#[tokio::test]
async fn request_reaches_cluster_without_ready_node() {
    let unready: Script = |request| Some((0, response(if request == READINESS { 503 } else { 200 })));
    let (_, mut client) = fake_cluster(&[unready; 2]).await;
    client.post("/raft/transfer", &json!({})).await.unwrap();
}

#[tokio::test]
async fn admin_request_with_unknown_outcome_is_not_repeated() {
    let unknown: Script = |request| Some(slowly(request, 504));
    let (nodes, mut client) = fake_cluster(&[unknown; 3]).await;
    assert!(matches!(client.post("/raft/transfer", &json!({})).await, Err(ClientError::Unknown(_))));
    assert_eq!(nodes.iter().map(FakeNode::request_count).sum::<usize>(), 1);
}

#[tokio::test]
async fn rejection_is_not_final_while_copy_is_in_flight() {
    let rejects: Script = |_| Some((0, response(409)));
    let (_, mut client) = fake_cluster(&[|_| None, rejects]).await;
    assert!(matches!(client.post_in_session("/call", &json!({})).await, Err(ClientError::Unknown(_))));
    let (_, mut client) = fake_cluster(&[rejects]).await;
    assert!(matches!(client.post_in_session("/call", &json!({})).await, Err(ClientError::Rejected { .. })));
}

#[tokio::test]
async fn watch_resumes_after_its_node_hangs() {
    const START: &str = "HTTP/1.1 200 -\r\n\r\nid: 7\n\n";
    const CHANGE: &str = "id: 8\ndata: {\"type\":\"delete\",\"key\":\"x\"}\n\n";
    let hangs: Script = |request| request.ends_with("prefix=").then(|| (0, START.into()));
    let resumes: Script = |request| request.ends_with("after=7").then(|| (0, format!("{START}{CHANGE}")));
    let (_, client) = fake_cluster(&[hangs, resumes]).await;
    assert_eq!(client.watch("", None).await.unwrap().next().await.unwrap().key, "x");
}

#[tokio::test]
async fn compacted_watch_fails_despite_hung_node() {
    let compacted: Script = |_| Some((0, response(410)));
    let (_, client) = fake_cluster(&[compacted, |_| None]).await;
    let watch = tokio::time::timeout(CLIENT_TIMEOUT / 2, client.watch("", Some("7"))).await;
    assert!(matches!(watch, Ok(Err(ClientError::Compacted(_)))));
}
