//! Tests of the responses that a session caches.

use futures_util::{StreamExt as _, stream};
use quorumscope_core::machine::session::MAX_RESULTS;
use quorumscope_harness::asynchronous::eventually;
use quorumscope_node::setup::config::ProtocolKind;

use super::Nodes;
use super::fixture::ordinary;
use super::{bearer, send};

#[tokio::test]
#[ignore = "slow without optimisation"]
async fn full_session_accepts_retry_after_acknowledgement() {
    use ProtocolKind::{HotStuff, Hybrid, Paxos, Pbft, Raft};
    for protocol in [Raft, Paxos, Pbft, HotStuff, Hybrid] {
        let nodes = Nodes::start(ordinary(1, protocol), |_| {}).await;
        let session = nodes.request(0, "POST /sessions", "").await.json["session"].as_str().unwrap().to_owned();
        let put = async |number: usize, acknowledged: usize| {
            let headers = [
                bearer(&nodes.admin),
                ("session", session.clone()),
                ("request-number", number.to_string()),
                ("acknowledged", acknowledged.to_string()),
            ];
            eventually("the write gets a final response", async || {
                let response = send(nodes.url(0), "PUT /kv/x", &headers, "1").await;
                (response.status < 500 && response.problem() != (429, "overloaded")).then_some(response)
            })
            .await
        };
        let first_excess_number = MAX_RESULTS + 2;
        stream::iter(2..first_excess_number).map(|number| put(number, 1)).buffer_unordered(32).count().await;
        assert_eq!(put(first_excess_number, 1).await.problem(), (429, "unacknowledged"), "{protocol:?}");
        assert_eq!(put(first_excess_number, first_excess_number - 1).await.status, 200, "{protocol:?}");
    }
}

#[tokio::test]
async fn closing_session_frees_cached_previous_value() {
    let nodes = Nodes::start(ordinary(1, ProtocolKind::Raft), |_| {}).await;
    let value = "x".repeat(100_000);
    let snapshot_bytes_after = async |writes: usize| {
        for _ in 0..writes {
            let mut client = nodes.client();
            client.set("one", &value, None).await.unwrap();
            client.close().await;
        }
        nodes.request(0, "POST /raft/snapshot", "").await.json["bytes"].as_u64().unwrap()
    };

    // Every write sets the same value, so the change history adds no copies of it.
    let bytes_before = snapshot_bytes_after(1).await;
    assert!(snapshot_bytes_after(8).await < bytes_before + 300_000);
}
