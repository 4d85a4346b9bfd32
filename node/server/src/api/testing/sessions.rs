//! Tests that a session belongs to one subject, binds each request number to one request, and can be closed.

use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::token::Operation;

use super::fixture::{Nodes, ordinary, sharded};
use super::{TestDaemon, bearer, send, served_plans};

pub async fn session_rejects_other_subject_and_reused_number<D: TestDaemon>() {
    for plan in served_plans::<D>([ordinary(1, ProtocolKind::Raft), ordinary(1, ProtocolKind::Pbft), sharded(1)]) {
        let nodes = Nodes::<D>::start(plan, |_| {}).await;
        let owner_token = &nodes.admin;
        let other_token = &nodes.token("app", &[Operation::Get, Operation::Set], &[""]);
        nodes.request(0, "PUT /kv/secret", "hidden").await;
        let session = nodes.request(0, "POST /sessions", "").await.json["session"].as_str().unwrap().to_owned();
        let put = async |token: &str, key: &str, number: u64| {
            let headers = [bearer(token), ("session", session.clone()), ("request-number", number.to_string())];
            send(nodes.url(0), &format!("PUT /kv/{key}"), &headers, "new").await
        };
        let close =
            async |token: &str| send(nodes.url(0), &format!("DELETE /sessions/{session}"), &[bearer(token)], "").await;

        let first_response = put(owner_token, "secret", 2).await;
        assert_eq!(
            (first_response.status, &first_response.json["revision"]),
            (200, &put(owner_token, "secret", 2).await.json["revision"])
        );
        assert_eq!(put(other_token, "open", 2).await.problem(), (409, "no-session"));
        assert_eq!(put(owner_token, "open", 2).await.problem(), (409, "number-reused"));
        assert_eq!(nodes.request(0, "GET /kv/open", "").await.status, 404);

        assert_eq!(close(other_token).await.problem(), (409, "no-session"));
        assert_eq!(put(owner_token, "open", 3).await.status, 200);
        assert_eq!(close(owner_token).await.status, 200);
        assert_eq!(put(owner_token, "open", 4).await.problem(), (409, "no-session"));
    }
}
