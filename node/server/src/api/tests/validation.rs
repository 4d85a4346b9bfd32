//! Tests that every operation, on every kind of node, rejects input that it would otherwise ignore, and that the
//! OpenAPI specifications list exactly what is accepted.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::fixture::{Nodes, federated, ordinary, sharded};
use super::{bearer, send};
use crate::api::endpoint::{Endpoint, is_semantic};
use crate::api::fallback::operations;
use crate::api::federation::FederationService;
use crate::api::shards::ShardService;
use crate::api::{KvService, pipeline::Routes};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;

/// Standard headers that a node must reject, rather than ignore, if the operation does not support them.
const STANDARD: [&str; 8] = [
    "if-match",
    "if-none-match",
    "if-modified-since",
    "if-unmodified-since",
    "if-range",
    "range",
    "content-range",
    "content-encoding",
];

fn of_all_kinds() -> Vec<Endpoint<()>> {
    [operations::<KvService>(), operations::<ShardService>(), operations::<FederationService>()].concat()
}

fn line_of(operation: &Endpoint<()>) -> String {
    let parts = operation.path.split('/').map(|part| if part.starts_with('{') { "x" } else { part });
    format!("{} {}", operation.method, parts.collect::<Vec<_>>().join("/"))
}

fn documents<S: Routes>() {
    let document: Value = serde_json::from_str(S::document()).unwrap();
    let items = document["paths"].as_object().unwrap().values().flat_map(|item| item.as_object().unwrap().keys());
    assert_eq!(items.filter(|name| *name != "parameters").count(), operations::<S>().len(), "{}", S::CLUSTER_KIND);
    for operation in operations::<S>() {
        let line = format!("{}: {}", S::CLUSTER_KIND, line_of(&operation));
        let (item, method) = (&document["paths"][operation.path], operation.method.to_lowercase());
        let (described, responses) = (&item[&method], &item[&method]["responses"]);
        assert!(
            responses["200"].is_object() && (responses["400"].is_object() || responses["default"].is_object()),
            "{line}"
        );
        let named = |place: &str| -> BTreeSet<_> {
            let all = [&item["parameters"], &described["parameters"]].into_iter().filter_map(Value::as_array).flatten();
            let all = all.map(|it| it["$ref"].as_str().map_or(it, |target| document.pointer(&target[1..]).unwrap()));
            all.filter(|it| it["in"] == place).map(|it| it["name"].as_str().unwrap().to_lowercase()).collect()
        };
        let mut headers = named("header");
        headers.extend(described["security"].to_string().contains("signature").then(|| "signed-by".into()));
        assert_eq!(named("query"), operation.query.iter().map(ToString::to_string).collect(), "{line}");
        assert_eq!(headers, operation.headers.iter().map(ToString::to_string).collect(), "{line}");
        assert_eq!(described["requestBody"].is_object(), operation.has_body, "{line}");
        assert!(operation.headers.iter().all(|header| is_semantic(header)), "{line}: add its headers to BINDING");
    }
    for reference in document.to_string().split(r##""$ref":"#"##).skip(1).filter_map(|rest| rest.split('"').next()) {
        assert!(document.pointer(reference).is_some_and(Value::is_object), "{}: {reference}", S::CLUSTER_KIND);
    }
}

/// Compares operations, query parameters, headers and bodies.
#[test]
fn openapi_specs_match_route_tables() {
    documents::<KvService>();
    documents::<ShardService>();
    documents::<FederationService>();
}

async fn rejects_unsupported_input<S: Routes>(plan: ClusterPlan) {
    let nodes = Nodes::start(plan, |_| {}).await;
    let (url, all) = (nodes.url(0), of_all_kinds());
    let document: Value = serde_json::from_str(S::document()).unwrap();
    assert_eq!(send(url, "GET /openapi.json", &[], "").await.json, document);
    let parameters: BTreeSet<_> = all.iter().flat_map(|it| it.query).chain(&["prevValue"]).collect();
    let headers: BTreeSet<_> = all.iter().flat_map(|it| it.headers).chain(&STANDARD).collect();
    let rejects = async |line: &str, headers: &[&'static str], body: &'static str, named: &str| {
        let sent = Vec::from_iter(headers.iter().map(|name| (*name, "1".to_owned())).chain([bearer(&nodes.admin)]));
        let response = send(url, line, &sent, body).await;
        assert_eq!(response.problem(), (400, "malformed"), "{line} {headers:?} {body}");
        assert!(response.text.contains(named), "{line} {headers:?} {body}: {}", response.text);
    };
    for operation in operations::<S>() {
        let (line, described) =
            (line_of(&operation), &document["paths"][operation.path][operation.method.to_lowercase()]);
        for name in &parameters {
            match operation.query.contains(name) {
                true => rejects(&format!("{line}?{name}=1&{name}=1"), &[], "", &format!("{name} is repeated")).await,
                false => {
                    rejects(&format!("{line}?{name}=1"), &[], "", &format!("accept the query parameter {name}")).await
                }
            }
        }
        for name in &headers {
            match operation.headers.contains(name) {
                true if name.ends_with("-match") => rejects(&line, &[name], "", &format!("{name} takes *")).await,
                true => rejects(&line, &[name, name], "", &format!("{name} is repeated")).await,
                false => rejects(&line, &[name], "", &format!("accept the header {name}")).await,
            }
        }
        rejects(&line, &["authorization"], "", "authorization is repeated").await;
        if !operation.has_body {
            rejects(&line, &[], "1", "does not accept a request body").await;
        } else if described["requestBody"]["content"]["application/json"].is_object() {
            rejects(&line, &[], r#"{"misspelt":1}"#, "unknown field misspelt").await;
        }
        let anonymous = send(url, &line, &[], "").await.status;
        assert_eq!(anonymous == 401, described["security"] != json!([]), "{line}");
        assert!([anonymous.to_string().as_str(), "default"].iter().any(|it| described["responses"][it].is_object()));
        if operation.method == "GET" {
            let head = send(url, &line.replace("GET", "HEAD"), &[], "").await;
            assert!(head.text.is_empty() && head.status != 405 && (head.status == 401) == (anonymous == 401), "{line}");
        }
    }
    let own = operations::<S>();
    for foreign in all.iter().filter(|other| own.iter().all(|it| it.path != other.path)) {
        let response = nodes.request(0, &line_of(foreign), "").await;
        assert_eq!(response.problem(), (404, "unsupported"), "{}", foreign.path);
        let (fact, advice) = response.json["detail"].as_str().unwrap().split_once("; ").unwrap();
        assert!(fact.contains(S::CLUSTER_KIND) && advice.split(' ').any(|word| own.iter().any(|it| it.path == word)));
    }
    assert_eq!(nodes.request(0, "GET /version", "").await.problem(), (404, "no-path"));
    assert_eq!(nodes.request(0, "POST /health", "").await.headers["allow"], "GET, HEAD");
    assert_eq!(nodes.request(0, "PUT /faults", "{}").await.status, 200);
}

#[tokio::test]
async fn unsharded_node_rejects_undeclared_input() {
    rejects_unsupported_input::<KvService>(ordinary(1, ProtocolKind::Raft)).await;
}

#[tokio::test]
async fn sharded_node_rejects_undeclared_input() {
    rejects_unsupported_input::<ShardService>(sharded(1)).await;
}

#[tokio::test]
async fn federation_node_rejects_undeclared_input() {
    rejects_unsupported_input::<FederationService>(federated(1)).await;
}

#[tokio::test]
async fn invalid_option_combinations_are_rejected() {
    let nodes = Nodes::start(federated(1), |_| {}).await;
    for call in [r#"{"stale":true}"#, r#"{"read":true,"session":{"id":"s","number":1}}"#] {
        assert_eq!(nodes.request(0, "POST /federation/agents/x/call", call).await.problem(), (400, "malformed"));
    }
    assert!(nodes.request(0, "GET /kv/x", "").await.text.contains("use `quorumscope agent call`"));
    let nodes = Nodes::start(ordinary(1, ProtocolKind::Raft), |_| {}).await;
    let headers = [bearer(&nodes.admin), ("signed-at", "1".into())];
    assert_eq!(send(nodes.url(0), "POST /sessions", &headers, "").await.problem(), (400, "malformed"));
}
