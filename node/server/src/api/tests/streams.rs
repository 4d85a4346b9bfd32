//! Tests of event streams: resuming, falling behind and stream limits.

use std::time::Duration;

use quorumscope_core::machine::kv::HISTORY_BYTES;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::TcpSocket;
use tokio::time::timeout;

use super::fixture::{Nodes, ordinary, sharded};
use super::{Cluster, Limits, TIMEOUT, until};
use crate::api::MAX_VALUE_BYTES;
use crate::api::client::{ClientError, WatchEventKind};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;
use quorumscope_node::setup::token::{Capability, Operation};

/// An event stream client that reads only on demand.
pub(super) struct Reader(Lines<BufReader<tokio::net::TcpStream>>);

impl Reader {
    /// Opens a stream. Returns the HTTP status as the error if the request is rejected.
    pub(super) async fn open(url: &str, target: &str, token: &str, last: Option<&str>) -> Result<Self, u16> {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(64 << 10).unwrap();
        let mut stream = socket.connect(url.trim_start_matches("http://").parse().unwrap()).await.unwrap();
        let last = last.map(|id| format!("Last-Event-ID: {id}\r\n")).unwrap_or_default();
        // Use HTTP/1.0 to avoid chunked encoding.
        let head = format!("GET {target} HTTP/1.0\r\nAuthorization: Bearer {token}\r\n{last}\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut reader = Self(BufReader::new(stream).lines());
        let status = reader.line().await.split(' ').nth(1).unwrap().parse().unwrap();
        if status == 200 { Ok(reader) } else { Err(status) }
    }

    /// The next event's id and data.
    pub(super) async fn event(&mut self) -> (String, Value) {
        let read = async {
            let mut id = String::new();
            loop {
                match self.line().await.split_once(": ") {
                    Some(("id", text)) => id = text.into(),
                    Some(("data", data)) => return (id, serde_json::from_str(data).unwrap()),
                    _ => {}
                }
            }
        };
        timeout(TIMEOUT, read).await.expect("an event arrives")
    }

    /// Reads until the node ends the stream.
    pub(super) async fn end(&mut self) {
        let read = async { while self.0.next_line().await.unwrap().is_some() {} };
        timeout(TIMEOUT, read).await.expect("the stream ends");
    }

    async fn line(&mut self) -> String {
        timeout(TIMEOUT, self.0.next_line()).await.unwrap().unwrap().expect("the stream continues")
    }
}

/// Also checks that closing a stream releases its permit.
#[tokio::test]
async fn stream_limits_apply_per_subject_and_overall() {
    let cluster = Cluster::of(1).await;
    cluster.leader().await;
    let url =
        format!("http://{}", cluster.limited(Limits { streams: 3, subject_streams: 2, ..Limits::default() }).await);
    let open = async |subject: &str, target| {
        let token = cluster.sign(&Capability { subject: subject.into(), ..cluster.capability(&[Operation::Get], "") });
        Reader::open(&url, target, &token, None).await
    };
    let mut held = vec![open("greedy", "/watch").await.unwrap(), open("greedy", "/raft/commits").await.unwrap()];
    assert_eq!([open("greedy", "/watch").await.err(), open("greedy", "/raft/commits").await.err()], [Some(429); 2]);
    held.push(open("second", "/watch").await.unwrap());
    assert_eq!(open("third", "/watch").await.err(), Some(429));
    held.remove(0);
    until(async || open("greedy", "/watch").await.ok()).await;
}

#[tokio::test]
async fn stalled_watcher_is_dropped_then_gets_410() {
    let cluster = Cluster::of(1).await;
    let mut client = cluster.client();
    let start = client.set("x", "", None).await.unwrap().revision.unwrap().to_string();
    let limits = Limits { streams: 1, stall: Duration::from_millis(500), idle: 2 * TIMEOUT, ..Limits::default() };
    let url = format!("http://{}", cluster.limited(limits).await);
    let _stalled = Reader::open(&url, "/watch", &cluster.admin, Some(&start)).await.unwrap();
    let value = "v".repeat(MAX_VALUE_BYTES);
    for key in 0..HISTORY_BYTES / MAX_VALUE_BYTES + 2 {
        client.set(&key.to_string(), &value, None).await.unwrap();
    }
    until(async || Reader::open(&url, "/watch", &cluster.admin, None).await.ok()).await;
    // The next entry discards the history that the stalled watcher held.
    client.set("x", "", None).await.unwrap();
    let again = async || Reader::open(&url, "/watch", &cluster.admin, Some(&start)).await.err();
    assert_eq!(until(async || again().await.filter(|status| *status != 429)).await, 410);
    assert!(matches!(client.watch("", Some(&start)).await, Err(ClientError::Compacted(_))));
}

#[tokio::test]
async fn client_watch_fails_over_to_another_node() {
    let mut nodes = Nodes::start(ordinary(3, ProtocolKind::Raft), |_| {}).await;
    // A new client connects to the first node.
    let (mut watch, mut client) = (nodes.client().watch("k", None).await.unwrap(), nodes.client());
    for round in 0..2 {
        let values = [0, 1].map(|count| format!("{round}.{count}"));
        for value in &values {
            client.set("k", value, None).await.unwrap();
        }
        for value in values {
            assert_eq!(timeout(TIMEOUT, watch.next()).await.unwrap().unwrap().kind, WatchEventKind::Set(value.into()));
        }
        nodes.running[0] = None;
    }
}

/// The writes exceed the shard's history while the watcher is not reading, as they do within one turn of a busy node.
#[tokio::test]
async fn watcher_survives_burst_larger_than_history() {
    const WRITES: usize = HISTORY_BYTES / MAX_VALUE_BYTES;
    let nodes = Nodes::start(ClusterPlan { shards: Some(8), ..sharded(1) }, |_| {}).await;
    let open = async |target| Reader::open(nodes.url(0), target, &nodes.admin, None).await.unwrap();
    let mut quiet = open("/watch?prefix=quiet").await;
    let mut busy = open("/watch?prefix=busy").await;
    let value = "v".repeat(MAX_VALUE_BYTES);
    let writes = futures_util::future::join_all((0..WRITES).map(|_| nodes.request(0, "PUT /kv/busy", &value))).await;
    assert!(writes.iter().all(|response| response.status == 200));
    assert_eq!(nodes.request(0, "PUT /kv/quiet", "1").await.status, 200);
    for _ in 0..WRITES {
        assert_eq!(busy.event().await.1["key"], "busy");
    }
    assert_eq!(quiet.event().await.1["key"], "quiet");
}

#[tokio::test]
async fn list_needs_one_barrier_for_all_prefixes() {
    let nodes = Nodes::start(sharded(1), |_| {}).await;
    assert_eq!(nodes.request(0, "PUT /kv/c", "1").await.status, 200);
    let token = [super::bearer(&nodes.token("reader", &[Operation::Get], &["a", "b", "c"]))];
    assert_eq!(super::send(nodes.url(0), "GET /kv", &token, "").await.json["items"][0]["key"], "c");
    let metrics = nodes.request(0, "GET /metrics", "").await.text;
    assert!(metrics.contains("consensus_reads_total{group=\"g1\"} 1\n"), "{metrics}");
}
