//! Tests of a sharded node's watches, listings, format upgrades and range moves.

use quorumscope_core::machine::kv::HISTORY_BYTES;
use quorumscope_harness::asynchronous::eventually;
use quorumscope_node::setup::keys::ClusterPlan;
use quorumscope_node::setup::token::Operation;
use quorumscope_server::api::MAX_VALUE_BYTES;
use quorumscope_server::api::client::Condition;
use quorumscope_server::api::testing::reader::EventStreamReader;
use quorumscope_server::api::testing::values::listed_keys;
use quorumscope_server::api::testing::{bearer, send};

use super::Nodes;
use super::fixture::sharded;

/// The writes exceed the shard's history while the watcher is not reading, as they do within one turn of a busy node.
#[tokio::test]
async fn watcher_survives_burst_larger_than_history() {
    const WRITES: usize = HISTORY_BYTES / MAX_VALUE_BYTES;
    let nodes = Nodes::start(ClusterPlan { shards: Some(8), ..sharded(1) }, |_| {}).await;
    let open_watch = async |target| EventStreamReader::open(nodes.url(0), target, &nodes.admin, None).await.unwrap();
    let mut quiet_watch = open_watch("/watch?prefix=quiet").await;
    let mut busy_watch = open_watch("/watch?prefix=busy").await;

    // Write a burst to one prefix and a single value to the other, while neither watch is read.
    let value = "v".repeat(MAX_VALUE_BYTES);
    let writes = (0..WRITES).map(|_| nodes.request(0, "PUT /kv/busy", &value));
    let responses = futures_util::future::join_all(writes).await;
    assert!(responses.iter().all(|response| response.status == 200));
    assert_eq!(nodes.request(0, "PUT /kv/quiet", "1").await.status, 200);

    // Both watches deliver every event.
    for _ in 0..WRITES {
        let (_, busy_event) = busy_watch.next_event().await;
        assert_eq!(busy_event["key"], "busy");
    }
    let (_, quiet_event) = quiet_watch.next_event().await;
    assert_eq!(quiet_event["key"], "quiet");
}

#[tokio::test]
async fn list_needs_one_barrier_for_all_prefixes() {
    let nodes = Nodes::start(sharded(1), |_| {}).await;
    assert_eq!(nodes.request(0, "PUT /kv/c", "1").await.status, 200);

    // List with a token that is limited to three prefixes.
    let token = nodes.token("reader", &[Operation::Get], &["a", "b", "c"]);
    let headers = [bearer(&token)];
    let listing = send(nodes.url(0), "GET /kv", &headers, "").await;
    assert_eq!(listing.json["items"][0]["key"], "c");

    // The group served all three prefixes with one consensus read.
    let metrics = nodes.request(0, "GET /metrics", "").await.text;
    assert!(metrics.contains("consensus_reads_total{group=\"g1\"} 1\n"), "{metrics}");
}

#[tokio::test]
async fn shards_keep_old_format_until_upgraded() {
    let mut nodes = Nodes::start(sharded(1), |config| config.node.max_format = Some(16)).await;
    let upgrade = r#"{"level":17}"#;
    let current_format = async |nodes: &Nodes| nodes.request(0, "GET /raft/status", "").await.json["format"].clone();

    // A node that is limited to the old format rejects the upgrade.
    let response = nodes.request(0, "POST /raft/format", upgrade).await;
    assert_eq!(response.problem(), (409, "refused"));

    // Restart the node without the limit on its format.
    nodes.running[0] = None;
    nodes.configs[0].node.max_format = None;
    nodes.start_node(0).await;
    nodes.wait_until_ready(0).await;

    // The node serves requests, but does not upgrade by itself.
    let mut client = nodes.client();
    client.set("a", "1", None).await.unwrap();
    client.close().await;
    assert_eq!(listed_keys(&nodes.request(0, "GET /kv", "").await), ["a"]);
    assert_eq!(current_format(&nodes).await, 16);

    // Now the upgrade succeeds, and watches and conditional writes work in the new format.
    assert_eq!(nodes.request(0, "POST /raft/format", upgrade).await.status, 200);
    eventually("the format is raised", async || (current_format(&nodes).await == 17).then_some(())).await;
    let mut watch = client.watch("", None).await.unwrap();
    client.set_if("b", "2", None, Condition::Absent).await.unwrap();
    assert_eq!(watch.next().await.unwrap().key, "b");
}

#[tokio::test]
async fn full_sharded_node_rejects_range_move() {
    let nodes = Nodes::start(ClusterPlan { shards: Some(2), ..sharded(1) }, |_| {}).await;
    nodes.set_disk_full(0, true).await;
    nodes.retry_until_response("POST /shards/move", r#"{"slot":0,"to":"g2"}"#, (503, "disk-full")).await;
}
