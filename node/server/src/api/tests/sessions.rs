//! Session tests: a session belongs to one subject, binds each request number to one request, and can be closed.

use futures_util::{StreamExt as _, stream};
use quorumscope_core::machine::session::MAX_RESULTS;

use super::fixture::{Nodes, ordinary, sharded};
use super::{bearer, send, until};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::token::Operation;

#[tokio::test]
async fn session_rejects_other_subject_and_reused_number() {
    for plan in [ordinary(1, ProtocolKind::Raft), ordinary(1, ProtocolKind::Pbft), sharded(1)] {
        let nodes = Nodes::start(plan, |_| {}).await;
        let (own, other) = (&nodes.admin, &nodes.token("app", &[Operation::Get, Operation::Set], &[""]));
        nodes.request(0, "PUT /kv/secret", "hidden").await;
        let session = nodes.request(0, "POST /sessions", "").await.json["session"].as_str().unwrap().to_owned();
        let put = async |token: &str, key: &str, number: u64| {
            let headers = [bearer(token), ("session", session.clone()), ("request-number", number.to_string())];
            send(nodes.url(0), &format!("PUT /kv/{key}"), &headers, "new").await
        };
        let close =
            async |token: &str| send(nodes.url(0), &format!("DELETE /sessions/{session}"), &[bearer(token)], "").await;

        let first = put(own, "secret", 2).await;
        assert_eq!((first.status, &first.json["revision"]), (200, &put(own, "secret", 2).await.json["revision"]));
        assert_eq!(put(other, "open", 2).await.problem(), (409, "no-session"));
        assert_eq!(put(own, "open", 2).await.problem(), (409, "number-reused"));
        assert_eq!(nodes.request(0, "GET /kv/open", "").await.status, 404);

        assert_eq!(close(other).await.problem(), (409, "no-session"));
        assert_eq!(put(own, "open", 3).await.status, 200);
        assert_eq!(close(own).await.status, 200);
        assert_eq!(put(own, "open", 4).await.problem(), (409, "no-session"));
    }
}

#[tokio::test]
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
            until(async || {
                let response = send(nodes.url(0), "PUT /kv/x", &headers, "1").await;
                (response.status < 500 && response.problem() != (429, "overloaded")).then_some(response)
            })
            .await
        };
        let excess = MAX_RESULTS + 2;
        stream::iter(2..excess).map(|number| put(number, 1)).buffer_unordered(32).count().await;
        assert_eq!(put(excess, 1).await.problem(), (429, "unacknowledged"), "{protocol:?}");
        assert_eq!(put(excess, excess - 1).await.status, 200, "{protocol:?}");
    }
}

#[tokio::test]
async fn closing_session_frees_cached_previous_value() {
    let (nodes, value) = (Nodes::start(ordinary(1, ProtocolKind::Raft), |_| {}).await, "x".repeat(100_000));
    let snapshot_after = async |writes: usize| {
        for _ in 0..writes {
            let mut client = nodes.client();
            client.set("one", &value, None).await.unwrap();
            client.close().await;
        }
        nodes.request(0, "POST /raft/snapshot", "").await.json["bytes"].as_u64().unwrap()
    };
    // Fill the change history first, so that it no longer grows the snapshot.
    let before = snapshot_after(HISTORY_WRITES).await;
    assert!(snapshot_after(8).await < before + 300_000);
}

const HISTORY_WRITES: usize = quorumscope_core::machine::kv::SAVED_HISTORY_BYTES / 100_000 + 2;
