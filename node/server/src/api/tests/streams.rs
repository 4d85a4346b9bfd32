//! Tests of event streams: resuming, falling behind and stream limits.

use std::time::Duration;

use quorumscope_core::machine::kv::HISTORY_BYTES;
use quorumscope_harness::asynchronous::{TIMEOUT, eventually, with_timeout};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::token::{Capability, Operation};

use super::Nodes;
use super::fixture::ordinary;
use super::{Cluster, Limits};
use crate::api::MAX_VALUE_BYTES;
use crate::api::client::{ClientError, WatchEventKind};
use crate::api::testing::reader::EventStreamReader;

/// Also checks that closing a stream releases its permit.
#[tokio::test]
async fn stream_limits_apply_per_subject_and_overall() {
    let cluster = Cluster::start_raft(1).await;
    cluster.wait_for_leader().await;
    let url = format!(
        "http://{}",
        cluster.serve_with_limits(Limits { max_streams: 3, max_streams_per_subject: 2, ..Limits::default() }).await
    );
    let open = async |subject: &str, target| {
        let token = cluster.sign(&Capability { subject: subject.into(), ..cluster.capability(&[Operation::Get], "") });
        EventStreamReader::open(&url, target, &token, None).await
    };
    let mut open_streams =
        vec![open("greedy", "/watch").await.unwrap(), open("greedy", "/raft/commits").await.unwrap()];
    assert_eq!([open("greedy", "/watch").await.err(), open("greedy", "/raft/commits").await.err()], [Some(429); 2]);

    open_streams.push(open("second", "/watch").await.unwrap());
    assert_eq!(open("third", "/watch").await.err(), Some(429));
    open_streams.remove(0);
    eventually("the closed stream's permit is released", async || open("greedy", "/watch").await.ok()).await;
}

#[tokio::test]
async fn stalled_watcher_is_dropped_then_gets_410() {
    let cluster = Cluster::start_raft(1).await;
    let mut client = cluster.client();
    let start_cursor = client.set("x", "", None).await.unwrap().revision.unwrap().to_string();
    let limits = Limits {
        max_streams: 1,
        stall_timeout: Duration::from_millis(500),
        idle_timeout: 2 * TIMEOUT,
        ..Limits::default()
    };
    let url = format!("http://{}", cluster.serve_with_limits(limits).await);
    let _stalled = EventStreamReader::open(&url, "/watch", &cluster.admin, Some(&start_cursor)).await.unwrap();

    // Write more than the history holds, while the watcher reads nothing.
    let value = "v".repeat(MAX_VALUE_BYTES);
    for key in 0..HISTORY_BYTES / MAX_VALUE_BYTES + 2 {
        client.set(&key.to_string(), &value, None).await.unwrap();
    }
    eventually("the stalled watcher is dropped", async || {
        EventStreamReader::open(&url, "/watch", &cluster.admin, None).await.ok()
    })
    .await;

    // The next entry discards the history that the stalled watcher held.
    client.set("x", "", None).await.unwrap();
    let resume_error =
        async || EventStreamReader::open(&url, "/watch", &cluster.admin, Some(&start_cursor)).await.err();
    assert_eq!(
        eventually("the resumed watch is rejected", async || resume_error().await.filter(|status| *status != 429))
            .await,
        410
    );
    assert!(matches!(client.watch("", Some(&start_cursor)).await, Err(ClientError::Compacted(_))));
}

#[tokio::test]
async fn client_watch_fails_over_to_another_node() {
    let mut nodes = Nodes::start(ordinary(3, ProtocolKind::Raft), |_| {}).await;
    // A new client connects to the first node.
    let mut watch = nodes.client().watch("k", None).await.unwrap();
    let mut client = nodes.client();
    for round in 0..2 {
        let values = [0, 1].map(|count| format!("{round}.{count}"));
        for value in &values {
            client.set("k", value, None).await.unwrap();
        }

        for value in values {
            let event = with_timeout("the watch reports the write", watch.next()).await.unwrap();
            assert_eq!(event.kind, WatchEventKind::Set(value.into()));
        }
        nodes.running[0] = None;
    }
}
