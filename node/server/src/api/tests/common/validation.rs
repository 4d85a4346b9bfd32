//! Checks that every operation of a service rejects input that it would otherwise ignore, and that the OpenAPI
//! document lists exactly what is accepted.

use std::collections::BTreeSet;

use quorumscope_node::setup::keys::ClusterPlan;
use quorumscope_server::api::endpoint::{Endpoint, SEMANTIC_HEADERS, is_semantic};
use quorumscope_server::api::fallback::SERVED_PATHS;
use quorumscope_server::api::service::{Service, all_endpoints};
use serde_json::{Value, json};

use super::fixture::Nodes;
use super::{bearer, send};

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

/// The query parameters of all kinds of node, and one of etcd.
const PARAMETERS: [&str; 8] =
    ["after", "consistency", "global", "limit", "one_off_ms", "prefix", "ttl_ms", "prevValue"];

fn line_of<S>(operation: &Endpoint<S>) -> String {
    format!("{} {}", operation.method, example_path(operation.path))
}

fn example_path(template: &str) -> String {
    let parts = template.split('/').map(|part| if part.starts_with('{') { "x" } else { part });
    parts.collect::<Vec<_>>().join("/")
}

/// Compares the route table with the service's entry in `SERVED_PATHS`.
pub fn lists_served_paths<S: Service>() {
    let (_, listed) = SERVED_PATHS.iter().find(|(kind, _)| *kind == S::CLUSTER_KIND).unwrap();
    let routed: BTreeSet<_> = S::endpoints().iter().map(|operation| operation.path).collect();
    assert_eq!(BTreeSet::from_iter(listed.iter().copied()), routed);
}

/// Compares the route table with the OpenAPI document: operations, query parameters, headers and bodies.
pub fn documents<S: Service>() {
    let document: Value = serde_json::from_str(S::document()).unwrap();
    let items = document["paths"].as_object().unwrap().values().flat_map(|item| item.as_object().unwrap().keys());
    assert_eq!(items.filter(|name| *name != "parameters").count(), all_endpoints::<S>().len(), "{}", S::CLUSTER_KIND);
    for operation in all_endpoints::<S>() {
        let line = format!("{}: {}", S::CLUSTER_KIND, line_of(&operation));
        let item = &document["paths"][operation.path];
        let method = operation.method.as_str().to_lowercase();
        let described = &item[&method];
        let responses = &item[&method]["responses"];
        assert!(
            responses["200"].is_object() && (responses["400"].is_object() || responses["default"].is_object()),
            "{line}"
        );
        let named = |place: &str| -> BTreeSet<_> {
            let all = [&item["parameters"], &described["parameters"]].into_iter().filter_map(Value::as_array).flatten();
            let all = all.map(|parameter| {
                parameter["$ref"].as_str().map_or(parameter, |target| document.pointer(&target[1..]).unwrap())
            });
            all.filter(|parameter| parameter["in"] == place)
                .map(|parameter| parameter["name"].as_str().unwrap().to_lowercase())
                .collect()
        };
        let mut headers = named("header");
        if described["security"].to_string().contains("signature") {
            headers.insert("signed-by".into());
        }
        assert_eq!(named("query"), operation.query.iter().map(ToString::to_string).collect(), "{line}");
        assert_eq!(headers, operation.headers.iter().map(ToString::to_string).collect(), "{line}");
        assert_eq!(described["requestBody"].is_object(), operation.has_body, "{line}");
        assert!(
            operation.headers.iter().all(|header| is_semantic(header)),
            "{line}: add its headers to SEMANTIC_HEADERS"
        );
    }
    for reference in document.to_string().split(r##""$ref":"#"##).skip(1).filter_map(|rest| rest.split('"').next()) {
        assert!(document.pointer(reference).is_some_and(Value::is_object), "{}: {reference}", S::CLUSTER_KIND);
    }
}

pub async fn rejects_unsupported_input<S: Service>(plan: ClusterPlan) {
    let nodes = Nodes::start(plan, |_| {}).await;
    let url = nodes.url(0);
    let document: Value = serde_json::from_str(S::document()).unwrap();
    assert_eq!(send(url, "GET /openapi.json", &[], "").await.json, document);
    let headers: BTreeSet<_> = SEMANTIC_HEADERS.iter().chain(&STANDARD).collect();
    let rejects = async |line: &str, headers: &[&'static str], body: &'static str, named: &str| {
        let sent = Vec::from_iter(headers.iter().map(|name| (*name, "1".to_owned())).chain([bearer(&nodes.admin)]));
        let response = send(url, line, &sent, body).await;
        assert_eq!(response.problem(), (400, "malformed"), "{line} {headers:?} {body}");
        assert!(response.text.contains(named), "{line} {headers:?} {body}: {}", response.text);
    };
    for operation in all_endpoints::<S>() {
        let line = line_of(&operation);
        let described = &document["paths"][operation.path][operation.method.as_str().to_lowercase()];
        assert!(operation.query.iter().all(|name| PARAMETERS.contains(name)), "{line}: extend PARAMETERS");
        assert!(operation.headers.iter().all(|name| headers.contains(name)), "{line}: extend STANDARD");
        for name in &PARAMETERS {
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
        assert!(
            [anonymous.to_string().as_str(), "default"].iter().any(|status| described["responses"][status].is_object())
        );
        if operation.method == "GET" {
            let head = send(url, &line.replace("GET", "HEAD"), &[], "").await;
            assert!(head.text.is_empty() && head.status != 405 && (head.status == 401) == (anonymous == 401), "{line}");
        }
    }
    let own = all_endpoints::<S>();
    let all_paths = SERVED_PATHS.iter().flat_map(|(_, paths)| *paths);
    for foreign in all_paths.filter(|path| own.iter().all(|operation| operation.path != **path)) {
        for method in ["GET", "PUT", "POST", "PATCH", "DELETE"] {
            let response = nodes.request(0, &format!("{method} {}", example_path(foreign)), "").await;
            assert_eq!(response.problem(), (404, "unsupported"), "{method} {foreign}");
            let (fact, advice) = response.json["detail"].as_str().unwrap().split_once("; ").unwrap();
            assert!(fact.contains(S::CLUSTER_KIND));
            assert!(advice.split(' ').any(|word| own.iter().any(|operation| operation.path == word)));
        }
    }
    assert_eq!(nodes.request(0, "GET /version", "").await.problem(), (404, "no-path"));
    assert_eq!(nodes.request(0, "POST /health", "").await.headers["allow"], "GET, HEAD");
    assert_eq!(nodes.request(0, "PUT /faults", "{}").await.status, 200);
}
