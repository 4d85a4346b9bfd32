//! Tests of the client against nodes that hang, or that respond late.

use futures_util::future::join_all;
use hyper::Method;
use quorumscope_harness::asynchronous::with_timeout;
use serde_json::json;

use super::{Client, ClientConfig};
use crate::api::client::ClientError;
use crate::api::testing::retries::{CLIENT_TIMEOUT, FakeNode, PROBES, READINESS_PROBE, ResponseScript};

/// The client treats a request as late after one second.
const LATE_DELAY_MS: u64 = 1_500;

fn raw_response(status: u16) -> String {
    format!("HTTP/1.1 {status} -\r\nContent-Length: 2\r\n\r\n{{}}")
}

/// Responds to a probe at once, and to any other request after it has become late.
fn late_response(request: &str, status: u16) -> (u64, String) {
    if PROBES.contains(&request) { (0, raw_response(200)) } else { (LATE_DELAY_MS, raw_response(status)) }
}

async fn fake_cluster(scripts: &[ResponseScript]) -> (Vec<FakeNode>, Client) {
    let nodes = join_all(scripts.iter().copied().map(FakeNode::start)).await;
    let endpoints = nodes.iter().map(|node| node.url.clone()).collect();
    (nodes, Client::new(&ClientConfig { endpoints, ..ClientConfig::default() }, CLIENT_TIMEOUT).unwrap())
}

/// The hung node would execute its copy when it resumes.
#[tokio::test]
async fn request_without_session_reaches_one_node() {
    let responds_late: ResponseScript = |request| Some(late_response(request, 200));
    let (nodes, client) = fake_cluster(&[|_| None, responds_late, responds_late]).await;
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
    let stalled: ResponseScript = |request| {
        PROBES.contains(&request).then(|| (0, raw_response(if request == READINESS_PROBE { 503 } else { 200 })))
    };
    let (nodes, mut client) = fake_cluster(&[stalled, stalled, |_| Some((0, raw_response(200)))]).await;
    client.clone().post("/raft/transfer", &json!({})).await.unwrap();
    client.backup().await.unwrap();
    assert_eq!(nodes.iter().map(FakeNode::request_count).collect::<Vec<_>>(), [0, 0, 2]);
}

#[tokio::test]
async fn request_reaches_cluster_without_ready_node() {
    let unready: ResponseScript = |request| Some((0, raw_response(if request == READINESS_PROBE { 503 } else { 200 })));
    let (_, mut client) = fake_cluster(&[unready; 2]).await;
    client.post("/raft/transfer", &json!({})).await.unwrap();
}

#[tokio::test]
async fn admin_request_with_unknown_outcome_is_not_repeated() {
    let responds_unknown: ResponseScript = |request| Some(late_response(request, 504));
    let (nodes, mut client) = fake_cluster(&[responds_unknown; 3]).await;
    assert!(matches!(client.post("/raft/transfer", &json!({})).await, Err(ClientError::Unknown(_))));
    assert_eq!(nodes.iter().map(FakeNode::request_count).sum::<usize>(), 1);
}

#[tokio::test]
async fn rejection_is_not_final_while_copy_is_in_flight() {
    let rejects: ResponseScript = |_| Some((0, raw_response(409)));
    let (_, mut client) = fake_cluster(&[|_| None, rejects]).await;
    assert!(matches!(client.post_in_session("/call", &json!({})).await, Err(ClientError::Unknown(_))));
    let (_, mut client) = fake_cluster(&[rejects]).await;
    assert!(matches!(client.post_in_session("/call", &json!({})).await, Err(ClientError::Rejected { .. })));
}

#[tokio::test]
async fn watch_resumes_after_its_node_hangs() {
    const START: &str = "HTTP/1.1 200 -\r\n\r\nid: 7\n\n";
    const CHANGE: &str = "id: 8\ndata: {\"type\":\"delete\",\"key\":\"x\"}\n\n";
    let hangs: ResponseScript = |request| request.ends_with("prefix=").then(|| (0, START.into()));
    let resumes: ResponseScript = |request| request.ends_with("after=7").then(|| (0, format!("{START}{CHANGE}")));
    let (_, client) = fake_cluster(&[hangs, resumes]).await;
    let mut watch = client.watch("", None).await.unwrap();
    assert_eq!(with_timeout("the watch resumes", watch.next()).await.unwrap().key, "x");
}

#[tokio::test]
async fn compacted_watch_fails_despite_hung_node() {
    let responds_compacted: ResponseScript = |_| Some((0, raw_response(410)));
    let (_, client) = fake_cluster(&[responds_compacted, |_| None]).await;
    let watch = tokio::time::timeout(CLIENT_TIMEOUT / 2, client.watch("", Some("7"))).await;
    assert!(matches!(watch, Ok(Err(ClientError::Compacted(_)))));
}
