//! Tests of normal API and client operation.

use std::time::Duration;

use quorumscope_core::protocol::ReadConsistency;
use quorumscope_harness::asynchronous::{TIMEOUT, eventually, wait_until, with_timeout};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::token::Operation;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::{Client, ClientConfig, Cluster, bearer, send};
use crate::api::testing::reader::EventStreamReader;
use crate::api::{MAX_KEY_BYTES, MAX_VALUE_BYTES};

#[tokio::test]
async fn key_operations_work_over_tls() {
    let cluster = Cluster::start(1, ProtocolKind::Raft, |config| {
        config.server.tls.api = true;
        let api = config.cluster.members[0].api.as_mut().unwrap();
        *api = api.replace("http:", "https:");
    });
    let cluster = cluster.await;
    let mut client = cluster.client();
    let key = "a/b?c=%20 ü/..";
    assert_eq!(client.set(key, "\"1\"\n", None).await.unwrap().previous, None);

    for consistency in [ReadConsistency::Index, ReadConsistency::Lease, ReadConsistency::Stale] {
        assert_eq!(client.get(key, consistency).await.unwrap().as_deref(), Some("\"1\"\n"));
    }
    assert_eq!(client.delete(key).await.unwrap().previous, Some("\"1\"\n".into()));
    assert_eq!(client.get(key, ReadConsistency::Index).await.unwrap(), None);

    client.set(&"k".repeat(MAX_KEY_BYTES), &"v".repeat(MAX_VALUE_BYTES), None).await.unwrap();

    // A key expires once log time has passed its TTL.
    client.set("brief", "1", Some(Duration::from_millis(1))).await.unwrap();
    eventually("the key expires", async || {
        client.set("moves log time", "", None).await.unwrap();
        client.get("brief", ReadConsistency::Index).await.unwrap().is_none().then_some(())
    })
    .await;

    let (protocol, snapshot) = quorumscope_node::setup::backup::decode(&client.backup().await.unwrap()).unwrap();
    assert!(protocol == ProtocolKind::Raft && snapshot.data.len() > MAX_VALUE_BYTES);
}

#[tokio::test]
async fn write_applies_once_after_lost_response() {
    let cluster = Cluster::start_raft(1).await;
    cluster.wait_for_leader().await;
    // The first endpoint is a proxy that closes the connection instead of forwarding a write's response.
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let node = cluster.configs[0].server.listen_api;
    let endpoints = vec![format!("http://{}", proxy.local_addr().unwrap()), cluster.url(0).into()];
    let lost_response = tokio::spawn(async move {
        let (mut from_client, mut to_client) = proxy.accept().await.unwrap().0.into_split();
        let (mut from_node, mut to_node) = TcpStream::connect(node).await.unwrap().into_split();
        tokio::spawn(async move { tokio::io::copy(&mut from_client, &mut to_node).await });
        loop {
            let mut response = String::new();
            while !response.ends_with('}') {
                response.push(from_node.read_u8().await.unwrap().into());
            }
            if response.contains("previous") {
                return response;
            }
            to_client.write_all(response.as_bytes()).await.unwrap();
        }
    });

    let config =
        ClientConfig { endpoints, token_file: Some(cluster.dir.path().join("admin.token")), ..ClientConfig::default() };
    let written = Client::new(&config, TIMEOUT).unwrap().set("x", "1", None).await.unwrap();
    let lost_response = with_timeout("the proxy drops the response", lost_response).await.unwrap();
    assert!(lost_response.starts_with("HTTP/1.1 200"));
    assert_eq!(written.previous, None, "a second application would have replaced the first");
}

/// Reads the stream's first `count` events, as id and data.
async fn read_commit_events(cluster: &Cluster, token: &str, last_event_id: u64, count: usize) -> Vec<(u64, Value)> {
    let mut reader = EventStreamReader::open(cluster.url(0), "/raft/commits", token, Some(&last_event_id.to_string()))
        .await
        .unwrap();
    let mut events = Vec::new();
    while events.len() < count {
        let (id, data) = reader.next_event().await;
        events.push((id.parse().unwrap(), data));
    }
    events
}

#[tokio::test]
async fn commit_stream_filters_by_prefix_and_resumes() {
    let cluster = Cluster::start_raft(1).await;
    let mut client = cluster.client();
    let token = cluster.sign(&cluster.capability(&[Operation::Get], "app/"));
    let first_write = client.set("app/a", "1\n", None).await.unwrap();
    client.set("web/a", "2", None).await.unwrap();
    let (events, deletion) = tokio::join!(read_commit_events(&cluster, &token, 0, 2), client.delete("app/a"));
    let expected_event =
        json!({ "index": first_write.index, "term": first_write.term, "set": { "key": "app/a", "value": "1\n" } });
    assert_eq!(events[0], (first_write.index, expected_event));
    assert_eq!((events[1].0, &events[1].1["delete"]["key"]), (deletion.unwrap().index, &json!("app/a")));
    assert_eq!(read_commit_events(&cluster, &cluster.admin, first_write.index, 1).await[0].1["set"]["key"], "web/a");
}

#[tokio::test]
async fn commit_stream_returns_410_after_compaction() {
    let cluster = Cluster::start(1, ProtocolKind::Raft, |config| config.consensus.snapshot_threshold = Some(4)).await;
    let mut client = cluster.client();
    for _ in 0..12 {
        client.set("x", "1", None).await.unwrap();
    }
    assert_eq!(cluster.request(0, "POST /raft/snapshot", "").await.status, 200);
    assert_eq!(cluster.request(0, "GET /raft/commits?after=0", "").await.problem(), (410, "compacted"));
}

/// The large state keeps an automatic snapshot in progress while another write and the snapshot request arrive.
#[tokio::test]
async fn requested_snapshot_waits_for_running_snapshot() {
    let cluster = Cluster::start(1, ProtocolKind::Raft, |config| config.consensus.snapshot_threshold = Some(8)).await;
    let mut client = cluster.client();
    let large = "x".repeat(500_000);
    for key in 0..16 {
        client.set(&key.to_string(), &large, None).await.unwrap();
    }
    for _ in 0..4 {
        for _ in 0..9 {
            client.set("x", "1", None).await.unwrap();
        }
        assert_eq!(cluster.request(0, "POST /raft/snapshot", "").await.status, 200);
    }
}

#[tokio::test]
async fn requested_snapshot_is_reported_once_durable() {
    for protocol in [ProtocolKind::Raft, ProtocolKind::Paxos] {
        let cluster = Cluster::start(1, protocol, |config| config.server.allow_faults = true).await;
        cluster.client().set("x", "1", None).await.unwrap();
        let snapshot_index = async || cluster.request(0, "GET /raft/status", "").await.json["snapshot_index"].as_u64();

        cluster.request(0, "PUT /faults", r#"{"disk_hangs":true}"#).await;
        let repair = async {
            let is_created = |metrics: &str| metrics.contains("consensus_snapshots_total 1\n");
            wait_until("the snapshot is created", async || {
                is_created(&cluster.request(0, "GET /metrics", "").await.text)
            })
            .await;
            let index = snapshot_index().await;
            cluster.request(0, "PUT /faults", "{}").await;
            index
        };
        let (response, index_before_repair) = tokio::join!(cluster.request(0, "POST /raft/snapshot", ""), repair);
        assert_eq!(index_before_repair, Some(0));
        assert_eq!((response.status, response.json["index"].as_u64()), (200, snapshot_index().await));
    }
}

/// Covers leadership transfer, full disks, a membership change, a format upgrade and loss of quorum.
#[tokio::test]
async fn health_tracks_admin_operations_and_faults() {
    let mut cluster = Cluster::start_in_format(16, 3, ProtocolKind::Raft, |config| {
        config.server.allow_faults = true;
        // The last step waits until the leader steps down.
        config.consensus.election_timeout = Some(Duration::from_secs(4));
        config.node.max_format = config.node.max_format.or((config.node.id.0 == 3).then_some(16));
    })
    .await;
    let mut client = cluster.client();
    let wait_for_health = async |cluster: &Cluster, check: &str, status: &str| {
        let has_status = |response: &super::TestResponse| response.json["checks"][check]["status"] == status;
        eventually(&format!("the check {check} is {status}"), async || {
            Some(cluster.request(0, "GET /health", "").await).filter(has_status)
        })
        .await
    };

    // After a leadership transfer, followers redirect to the new leader.
    assert_eq!(client.post("/raft/transfer", &json!({ "to": "n1" })).await.unwrap()["leader"], "n1");
    let redirect = eventually("the follower redirects", async || {
        Some(cluster.request(1, "PUT /kv/x?ttl_ms=9", "").await).filter(|response| response.status == 307)
    })
    .await;
    assert_eq!(redirect.headers["location"], format!("{}/kv/x?ttl_ms=9", cluster.url(0)));
    assert_eq!(redirect.json["leader"], "n1");
    wait_for_health(&cluster, "connectivity", "healthy").await;

    // n3 blocks the format upgrade.
    let upgrade = json!({ "level": 17 });
    let rejection = client.post("/raft/format", &upgrade).await.unwrap_err().to_string();
    assert_eq!(rejection, "n3 supports formats up to 16; upgrade it first");

    // Fill n1's disk last, or it would transfer leadership to a node with free space.
    for node in [2, 1, 0] {
        assert_eq!(cluster.request(node, "PUT /faults", r#"{"disk_full":true}"#).await.status, 200);
    }
    assert_eq!(wait_for_health(&cluster, "capacity", "critical").await.status, 503);
    assert_eq!(cluster.request(0, "PUT /kv/x", "1").await.problem(), (503, "disk-full"));
    assert_eq!(cluster.request(0, "GET /ready", "").await.status, 200);

    for node in 0..3 {
        assert_eq!(cluster.request(node, "PUT /faults", "{}").await.status, 200);
    }

    // The upgrade succeeds once n3 has been removed.
    cluster.stop(2).await;
    assert_eq!(wait_for_health(&cluster, "connectivity", "warning").await.status, 200);
    assert!(client.post("/raft/format", &upgrade).await.unwrap_err().to_string().contains("n3 is not connected"));
    assert_eq!(
        client.post("/raft/members", &json!({ "remove": ["n3"] })).await.unwrap()["voters"],
        json!(["n1", "n2"])
    );
    assert_eq!(cluster.request(1, "GET /raft/status", "").await.json["format"], 16);

    client.post("/raft/format", &upgrade).await.unwrap();
    wait_until("n2 has the new format", async || cluster.request(1, "GET /raft/status", "").await.json["format"] == 17)
        .await;

    // Without n2, the cluster has no quorum.
    cluster.stop(1).await;
    wait_for_health(&cluster, "connectivity", "critical").await;
    wait_for_health(&cluster, "consensus", "critical").await;
    assert_eq!(cluster.request(0, "GET /ready", "").await.problem(), (503, "not-ready"));
    let rejected = cluster.request(0, "PUT /kv/x", "1").await;
    assert_eq!((rejected.problem(), &rejected.headers["retry-after"]), ((503, "no-leader"), &1.into()));
}

/// Any PBFT replica serves key requests. Snapshot and transfer requests are rejected as unsupported.
#[tokio::test]
async fn pbft_replicas_serve_requests_and_report_unsupported() {
    let cluster = Cluster::start(4, ProtocolKind::Pbft, |_| {}).await;
    assert_eq!(cluster.request(1, "PUT /kv/x", "1").await.status, 200);
    assert_eq!(cluster.request(2, "GET /kv/x", "").await.json["value"], "1");
    let status = send(cluster.url(3), "GET /bft/status", &[], "").await.json;
    assert_eq!(
        [&status["threat_level"], &status["tolerates"], &status["convictions"]],
        [&json!("none"), &json!(1), &json!([])]
    );
    for (line, body) in [("POST /raft/snapshot", ""), ("POST /raft/transfer", r#"{"to":"n2"}"#)] {
        let response = send(cluster.url(0), line, &[bearer(&cluster.admin)], body).await;
        assert_eq!(response.problem(), (409, "unsupported"), "{line}");
    }
}
