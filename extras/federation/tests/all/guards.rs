//! Tests of the requests that the REST interfaces of a federation and of a sharded cluster reject.

use quorumscope_federation_tests::{self as federation, send_request};
use quorumscope_harness::TIMEOUT;
use quorumscope_harness::cluster::{Cluster, ClusterPlan, raft_plan};
use quorumscope_harness::command::binary;
use quorumscope_harness::http::Connection;
use serde_json::json;

fn launch_without_fault_injection(mut plan: ClusterPlan) -> Cluster {
    plan.overrides.remove("NODE_ALLOW_FAULTS");
    Cluster::launch(plan.with_override("NODE_SEGMENT_BYTES", 65_536))
}

/// Tries each operation of the served document, so a new route needs `admin` unless one of the lists names it.
///
/// `public_routes` need no token, `any_token_routes` a valid one, and `scoped_routes` one that covers the path's name.
fn assert_tokens_are_checked(
    cluster: &Cluster,
    public_routes: &[&str],
    any_token_routes: &[&str],
    scoped_routes: &[&str],
) {
    let issue_token =
        |options: &str| cluster.run_cli(&format!("config token --dir cluster --subject app --allow {options}"));
    let tokens =
        [String::new(), issue_token("get,set,delete --prefix other"), issue_token("get,set,delete --prefix own")];
    let document = send_request(cluster, "GET /openapi.json", &json!(null));
    for (path, item) in document["paths"].as_object().unwrap() {
        let segments: Vec<_> = path.split('/').map(|part| if part.starts_with('{') { "own" } else { part }).collect();
        for method in item.as_object().unwrap().keys().filter(|name| *name != "parameters") {
            let request = format!("{} {}", method.to_uppercase(), segments.join("/"));
            // A watch with a valid cursor would never end.
            let request_line = format!("{request}{}", if path.starts_with("/watch") { "?after=none" } else { "" });
            let rejections = tokens.each_ref().map(|token| {
                let reply =
                    Connection::new(cluster.sandbox.port + 1, token.trim(), TIMEOUT).request(&request_line, "{}");
                let status = reply.unwrap().status;
                if matches!(status, 401 | 403) { Some(status) } else { None }
            });
            let expected = match request.as_str() {
                "GET /raft/status" | "GET /health" | "GET /ready" | "GET /metrics" | "GET /openapi.json" => [None; 3],
                request if public_routes.contains(&request) => [None; 3],
                request if any_token_routes.contains(&request) => [Some(401), None, None],
                request if scoped_routes.contains(&request) => [Some(401), Some(403), None],
                _ => [Some(401), Some(403), Some(403)],
            };
            assert_eq!(rejections, expected, "{request}");
        }
    }
}

#[test]
#[ignore = "starts the executable"]
fn all_federation_routes_require_token() {
    let mut cluster = launch_without_fault_injection(federation::plan(&binary(), 1, ""));
    send_request(&cluster, "POST /federation/agents", &json!({ "name": "own", "program": "counter" }));
    let call = "POST /federation/agents/own/call";
    let acknowledge = "POST /federation/mailboxes/own/acknowledge";
    let scoped_routes = ["GET /federation/agents/own", call, "GET /federation/mailboxes/own", acknowledge];
    assert_tokens_are_checked(&cluster, &["POST /federation/join"], &["GET /federation/status"], &scoped_routes);
    assert_eq!(cluster.retry_request("PUT /faults", "", "{}").status, 403, "the configuration allows no faults");

    cluster.token = cluster.run_cli("config token --dir cluster --subject app --allow get --prefix own").trim().into();
    let requests = [(call, r#"{"read":true}"#), (call, "{}"), (acknowledge, r#"{"number":0}"#)];
    assert_eq!(requests.map(|(request, body)| cluster.retry_request(request, "", body).status), [200, 403, 403]);
}

#[test]
#[ignore = "starts the executable"]
fn all_sharded_routes_require_token() {
    let cluster = launch_without_fault_injection(ClusterPlan { shards: Some(1), nodes: 1, ..raft_plan() });
    let paths = ["kv", "global", "local"];
    let key_routes = paths.map(|path| ["GET", "PUT", "PATCH", "DELETE"].map(|method| format!("{method} /{path}/own")));
    let key_routes: Vec<_> = key_routes.iter().flatten().map(String::as_str).collect();
    // A list and a watch leave out the keys that the token may not get.
    let filtered_routes =
        ["GET /kv", "GET /global", "GET /local", "GET /watch", "GET /watch/global", "GET /watch/local"];
    let any_token_routes = [&filtered_routes[..], &["POST /sessions", "DELETE /sessions/own"]].concat();
    assert_tokens_are_checked(&cluster, &["GET /shards"], &any_token_routes, &key_routes);
}

/// Each request is valid except for one limit. JSON and WebAssembly text allow trailing spaces.
#[test]
#[ignore = "starts the executable"]
fn federation_rejects_requests_over_limits() {
    let cluster = launch_without_fault_injection(federation::plan(&binary(), 1, ""));
    let spawn = "POST /federation/agents";
    let call = "POST /federation/agents/own/call";
    send_request(&cluster, spawn, &json!({ "name": "own", "program": "cache" }));
    let padded = |text: &str, bytes: usize| format!("{text}{}", " ".repeat(bytes - text.len()));
    let text_body = |bytes: usize| json!({ "text": "=".repeat(bytes) }).to_string();
    let spawn_body = |name: &str, count: Option<u32>| json!({ "name": name, "program": "counter", "count": count });
    let program = include_str!("../../core/agents/counter.wat");
    for (request, body, status, detail) in [
        (call, text_body(64 << 10), 200, ""),
        (call, text_body((64 << 10) + 1), 413, "a request may have at most 65536"),
        (call, padded("{}", 386 << 10), 413, "this body"),
        (spawn, padded(&spawn_body("new", None).to_string(), (8 << 10) + 1), 413, "this body"),
        (spawn, spawn_body("new", Some(2_049)).to_string(), 400, "count"),
        (spawn, spawn_body("a7", None).to_string(), 400, "a name"),
        (spawn, spawn_body("a/b", None).to_string(), 400, "a name"),
        (spawn, json!({ "name": "new", "program": "none" }).to_string(), 404, "no such program"),
        ("POST /federation/programs", padded(program, (1 << 20) + 1), 413, "this body"),
        ("POST /federation/programs", "no program".into(), 400, ""),
        ("POST /federation/invitations", r#"{"expires_ms":86400001}"#.into(), 400, "24 hours"),
    ] {
        let reply = cluster.retry_request(request, "", &body);
        assert!(reply.status == status && reply.body.contains(detail), "{request}, {} bytes: {reply:?}", body.len());
    }
}
