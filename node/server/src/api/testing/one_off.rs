//! Tests that a one-off write takes effect once.

use quorumscope_node::setup::config::ProtocolKind::{Pbft, Raft};
use quorumscope_node::setup::token::Operation;

use super::fixture::{Nodes, ordinary, sharded};
use super::{TestDaemon, TestResponse, bearer, send, served_plans};

/// A lifetime that outlasts any test.
pub const LONG_LIFETIME_MS: u64 = 500_000;

pub async fn open_one_off_session<D: TestDaemon>(nodes: &Nodes<D>, lifetime_ms: u64) -> String {
    let opened = nodes.request(0, &format!("POST /sessions?one_off_ms={lifetime_ms}"), "").await;
    opened.json["session"].as_str().unwrap().into()
}

pub async fn put_in_session<D: TestDaemon>(nodes: &Nodes<D>, token: &str, session: &str, value: &str) -> TestResponse {
    let headers = [bearer(token), ("session", session.into()), ("request-number", "2".into())];
    send(nodes.url(0), "PUT /kv/x", &headers, value.to_owned()).await
}

pub async fn replay_returns_first_result<D: TestDaemon>() {
    for plan in served_plans::<D>([ordinary(1, Raft), ordinary(1, Pbft), sharded(1)]) {
        let nodes = Nodes::<D>::start(plan, |_| {}).await;
        let session = open_one_off_session(&nodes, LONG_LIFETIME_MS).await;
        let first = put_in_session(&nodes, &nodes.admin, &session, "old").await;
        assert_eq!(first.status, 200);
        nodes.client().with_one_off_writes().set("x", "new", None).await.unwrap();

        assert_eq!(put_in_session(&nodes, &nodes.admin, &session, "old").await.headers["etag"], first.headers["etag"]);
        assert_eq!(put_in_session(&nodes, &nodes.admin, &session, "other").await.status, 409);
        let other_token = nodes.token("app", &[Operation::Set], &[""]);
        assert_eq!(put_in_session(&nodes, &other_token, &session, "old").await.problem(), (409, "no-session"));
        assert_eq!(nodes.request(0, "GET /kv/x", "").await.json["value"], "new");
        assert_eq!(nodes.request(0, "POST /sessions?one_off_ms=540001", "").await.problem(), (400, "malformed"));
    }
}
