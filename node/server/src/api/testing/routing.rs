//! Tests of unusual paths and methods, which a router could treat differently from the documented API.

use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::token::Operation;

use super::fixture::{Nodes, federated, ordinary, sharded};
use super::{TestDaemon, bearer, send, served_plans};

async fn start_key_value_node<D: TestDaemon>() -> Nodes<D> {
    let plan = served_plans::<D>([ordinary(1, ProtocolKind::Raft), sharded(1)]).remove(0);
    Nodes::<D>::start(plan, |_| {}).await
}

/// A key is the rest of the path, decoded once. A `%` that starts no escape stands for itself.
pub async fn key_is_rest_of_path<D: TestDaemon>() {
    let nodes = start_key_value_node::<D>().await;
    let cases = [
        ("a/b", "a/b"),
        ("a%2Fc", "a/c"),
        ("a/", "a/"),
        ("/", "/"),
        ("a//../b", "a//../b"),
        ("a+b%20c", "a+b c"),
        ("%2541", "%41"),
        ("%zz%", "%zz%"),
        ("%C3%A9", "é"),
        ("{*key}:x", "{*key}:x"),
    ];
    for (encoded, key) in cases {
        assert_eq!(nodes.request(0, &format!("PUT /kv/{encoded}"), key).await.status, 200, "{encoded}");
    }

    let page = nodes.request(0, "GET /kv", "").await.json;
    let items = page["items"].as_array().unwrap();
    assert_eq!(items.len(), cases.len());
    for item in items {
        assert_eq!(item["key"], item["value"]);
    }
}

pub async fn invalid_path_parameter_is_rejected_after_authentication<D: TestDaemon>() {
    let nodes = start_key_value_node::<D>().await;
    let escaped_session = format!("DELETE /sessions/%30{}", "0".repeat(31));
    let cases = [
        ("GET /kv/", "must not be empty"),
        ("PUT /kv/", "must not be empty"),
        ("GET /kv/%ff", "must be UTF-8"),
        ("DELETE /kv/%00", "start with NUL"),
        ("DELETE /sessions/", "32 hex digits"),
        ("DELETE /sessions/%ff", "32 hex digits"),
        (&escaped_session, "32 hex digits"),
    ];
    for (line, detail) in cases {
        assert_eq!(send(nodes.url(0), line, &[], "").await.problem(), (401, "unauthorized"), "{line}");

        let response = nodes.request(0, line, "").await;
        assert_eq!(response.problem(), (400, "malformed"), "{line}");
        assert!(response.text.contains(detail), "{line}: {}", response.text);
    }
}

pub async fn permission_is_checked_before_body<D: TestDaemon>() {
    let nodes = start_key_value_node::<D>().await;
    let reader = [bearer(&nodes.token("reader", &[Operation::Get], &[""]))];
    let body = "x".repeat(9_000);
    for line in ["POST /raft/members", "POST /raft/format", "PUT /faults"] {
        assert_eq!(send(nodes.url(0), line, &[], body.clone()).await.status, 401, "{line}");
        assert_eq!(send(nodes.url(0), line, &reader, body.clone()).await.status, 403, "{line}");
        assert_eq!(nodes.request(0, line, &body).await.problem(), (413, "too-large"), "{line}");
    }
    assert_eq!(send(nodes.url(0), "PUT /kv/x?ttl_ms=0", &reader, body).await.status, 403);
}

/// The method is checked before the parameters and the token. The API does not support CORS.
pub async fn unsupported_method_lists_allowed_ones<D: TestDaemon>() {
    let nodes = start_key_value_node::<D>().await;
    let origin = [("origin", "https://example.org".to_owned())];
    let cases = [
        ("POST /kv/x?unknown=1", "PUT, GET, HEAD, DELETE, PATCH"),
        ("OPTIONS /kv/", "PUT, GET, HEAD, DELETE, PATCH"),
        ("PURGE /kv", "GET, HEAD"),
        ("GET /sessions/", "DELETE"),
        ("GET /faults", "PUT"),
    ];
    for (line, allowed) in cases {
        let response = send(nodes.url(0), line, &origin, "").await;
        assert_eq!(response.problem(), (405, "no-method"), "{line}");
        assert_eq!(response.headers["allow"], allowed, "{line}");
        assert!(!response.headers.contains_key("access-control-allow-origin"), "{line}");
    }
}

pub async fn paths_match_exactly<D: TestDaemon>() {
    for plan in served_plans::<D>([ordinary(1, ProtocolKind::Raft), sharded(1), federated(1)]) {
        let nodes = Nodes::<D>::start(plan, |_| {}).await;
        let lines = ["GET /", "OPTIONS *", "GET /health/", "GET //health", "GET /%68ealth", "DELETE /sessions/a/b"];
        for line in lines {
            assert_eq!(send(nodes.url(0), line, &[], "").await.problem(), (404, "no-path"), "{line}");
        }
        assert_eq!(send(nodes.url(0), "POST /ready", &[], "").await.status, 405);

        let metrics = nodes.request(0, "GET /metrics", "").await.text;
        let expected_counter = format!("consensus_api_errors_total{{status=\"404\"}} {}\n", lines.len());
        assert!(metrics.contains(&expected_counter), "{metrics}");
        assert!(metrics.contains("consensus_api_errors_total{status=\"405\"} 0\n"), "`/ready` is not counted");
    }
}

/// A 304 must not declare a length other than that of the value (RFC 9110 §8.6).
pub async fn head_has_headers_of_get<D: TestDaemon>() {
    let nodes = start_key_value_node::<D>().await;
    assert_eq!(nodes.request(0, "PUT /kv/x", "value").await.status, 200);
    let token = bearer(&nodes.admin);
    let accept_bytes = [token.clone(), ("accept", "application/octet-stream".into())];
    let if_none_match = [token, ("if-none-match", "*".into())];
    for (path, headers, status) in
        [("/kv/x", &accept_bytes, 200), ("/kv/y", &accept_bytes, 404), ("/kv/x", &if_none_match, 304)]
    {
        let get = send(nodes.url(0), &format!("GET {path}"), headers, "").await;
        let head = send(nodes.url(0), &format!("HEAD {path}"), headers, "").await;
        assert_eq!([get.status, head.status], [status; 2]);
        assert_eq!(head.text, "");

        for name in ["content-length", "content-type", "etag", "vary"] {
            assert_eq!(head.headers.get(name), get.headers.get(name), "{name} of a {status}");
        }
    }
}
