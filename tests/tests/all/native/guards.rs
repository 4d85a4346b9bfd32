//! Tests of the requests that the REST interfaces of a federation and of a sharded cluster reject.

use quorumscope_tests::TIMEOUT;
use quorumscope_tests::cluster::{Cluster, ClusterPlan};
use quorumscope_tests::federation::{self, send_request};
use quorumscope_tests::http::Connection;
use serde_json::json;

use super::{binary, raft};

fn launch(mut plan: ClusterPlan) -> Cluster {
    plan.overrides.remove("NODE_ALLOW_FAULTS");
    Cluster::launch(plan.with("NODE_SEGMENT_BYTES", 65_536))
}

/// Tries each operation of the served document, so a new route needs `admin` unless one of the lists names it.
///
/// Routes in `open` need no token, those in `any` a valid one, and those in `named` one that covers the path's name.
fn assert_tokens_are_checked(cluster: &Cluster, open: &[&str], any: &[&str], named: &[&str]) {
    let token = |options: &str| cluster.run(&format!("config token --dir cluster --subject app --allow {options}"));
    let tokens = [String::new(), token("get,set,delete --prefix other"), token("get,set,delete --prefix own")];
    let document = send_request(cluster, "GET /openapi.json", &json!(null));
    for (path, item) in document["paths"].as_object().unwrap() {
        let segments: Vec<_> = path.split('/').map(|part| if part.starts_with('{') { "own" } else { part }).collect();
        for method in item.as_object().unwrap().keys().filter(|name| *name != "parameters") {
            let request = format!("{} {}", method.to_uppercase(), segments.join("/"));
            // A watch with a valid cursor would never end.
            let line = format!("{request}{}", if path.starts_with("/watch") { "?after=none" } else { "" });
            let rejections = tokens.each_ref().map(|token| {
                let reply = Connection::new(cluster.sandbox.port + 1, token.trim(), TIMEOUT).request(&line, "{}");
                let status = reply.unwrap().status;
                if matches!(status, 401 | 403) { Some(status) } else { None }
            });
            let expected = match request.as_str() {
                "GET /raft/status" | "GET /health" | "GET /ready" | "GET /metrics" | "GET /openapi.json" => [None; 3],
                request if open.contains(&request) => [None; 3],
                request if any.contains(&request) => [Some(401), None, None],
                request if named.contains(&request) => [Some(401), Some(403), None],
                _ => [Some(401), Some(403), Some(403)],
            };
            assert_eq!(rejections, expected, "{request}");
        }
    }
}

#[test]
fn all_federation_routes_require_token() {
    let mut cluster = launch(federation::plan(&binary(), 1, ""));
    send_request(&cluster, "POST /federation/agents", &json!({ "name": "own", "program": "counter" }));
    let call = "POST /federation/agents/own/call";
    let acknowledge = "POST /federation/mailboxes/own/acknowledge";
    let named = ["GET /federation/agents/own", call, "GET /federation/mailboxes/own", acknowledge];
    assert_tokens_are_checked(&cluster, &["POST /federation/join"], &["GET /federation/status"], &named);
    assert_eq!(cluster.retry("PUT /faults", "", "{}").status, 403, "the configuration allows no faults");

    cluster.token = cluster.run("config token --dir cluster --subject app --allow get --prefix own").trim().into();
    let requests = [(call, r#"{"read":true}"#), (call, "{}"), (acknowledge, r#"{"number":0}"#)];
    assert_eq!(requests.map(|(request, body)| cluster.retry(request, "", body).status), [200, 403, 403]);
}

#[test]
fn all_sharded_routes_require_token() {
    let cluster = launch(ClusterPlan { shards: Some(1), nodes: 1, ..raft() });
    let paths = ["kv", "global", "local"];
    let keys = paths.map(|path| ["GET", "PUT", "PATCH", "DELETE"].map(|method| format!("{method} /{path}/own")));
    let keys: Vec<_> = keys.iter().flatten().map(String::as_str).collect();
    // A list and a watch leave out the keys that the token may not get.
    let filtered = ["GET /kv", "GET /global", "GET /local", "GET /watch", "GET /watch/global", "GET /watch/local"];
    let any = [&filtered[..], &["POST /sessions", "DELETE /sessions/own"]].concat();
    assert_tokens_are_checked(&cluster, &["GET /shards"], &any, &keys);
}

/// Each request is valid except for one limit. JSON and WebAssembly text allow trailing spaces.
#[test]
fn federation_rejects_requests_over_limits() {
    let cluster = launch(federation::plan(&binary(), 1, ""));
    let spawn = "POST /federation/agents";
    let call = "POST /federation/agents/own/call";
    send_request(&cluster, spawn, &json!({ "name": "own", "program": "cache" }));
    let padded = |text: &str, bytes: usize| format!("{text}{}", " ".repeat(bytes - text.len()));
    let text = |bytes: usize| json!({ "text": "=".repeat(bytes) }).to_string();
    let agents = |name: &str, count: Option<u32>| json!({ "name": name, "program": "counter", "count": count });
    let program = include_str!("../../../../federation/core/agents/counter.wat");
    for (request, body, status, detail) in [
        (call, text(64 << 10), 200, ""),
        (call, text((64 << 10) + 1), 413, "a request may have at most 65536"),
        (call, padded("{}", 386 << 10), 413, "this body"),
        (spawn, padded(&agents("new", None).to_string(), (8 << 10) + 1), 413, "this body"),
        (spawn, agents("new", Some(2_049)).to_string(), 400, "count"),
        (spawn, agents("a7", None).to_string(), 400, "a name"),
        (spawn, agents("a/b", None).to_string(), 400, "a name"),
        (spawn, json!({ "name": "new", "program": "none" }).to_string(), 404, "no such program"),
        ("POST /federation/programs", padded(program, (1 << 20) + 1), 413, "this body"),
        ("POST /federation/programs", "no program".into(), 400, ""),
        ("POST /federation/invitations", r#"{"expires_ms":86400001}"#.into(), 400, "24 hours"),
    ] {
        let reply = cluster.retry(request, "", &body);
        assert!(reply.status == status && reply.body.contains(detail), "{request}, {} bytes: {reply:?}", body.len());
    }
}
