//! Checks that every operation of a service rejects input that it would otherwise ignore, and that the OpenAPI
//! document lists exactly what is accepted.

use std::collections::BTreeSet;

use quorumscope_node::setup::keys::ClusterPlan;
use serde_json::{Value, json};

use super::fixture::Nodes;
use super::{TestDaemon, bearer, send};
use crate::api::endpoint::{Endpoint, SEMANTIC_HEADERS, is_semantic};
use crate::api::fallback::SERVED_PATHS;
use crate::api::service::{Service, all_endpoints};

/// Standard headers that a node must reject, rather than ignore, if the operation does not support them.
const STANDARD_HEADERS: [&str; 8] = [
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
const QUERY_PARAMETERS: [&str; 8] =
    ["after", "consistency", "global", "limit", "one_off_ms", "prefix", "ttl_ms", "prevValue"];

fn request_line<S>(endpoint: &Endpoint<S>) -> String {
    format!("{} {}", endpoint.method, example_path(endpoint.path))
}

fn example_path(template: &str) -> String {
    let parts = template.split('/').map(|part| if part.starts_with('{') { "x" } else { part });
    parts.collect::<Vec<_>>().join("/")
}

/// Compares the route table with the service's entry in `SERVED_PATHS`.
pub fn assert_served_paths_match_routes<S: Service>() {
    let (_, listed) = SERVED_PATHS.iter().find(|(kind, _)| *kind == S::CLUSTER_KIND).unwrap();
    let routed: BTreeSet<_> = S::endpoints().iter().map(|endpoint| endpoint.path).collect();
    assert_eq!(BTreeSet::from_iter(listed.iter().copied()), routed);
}

/// Returns the lower-case names of the parameters that `owners` declare at `location`, such as `header`.
fn parameter_names(document: &Value, owners: [&Value; 2], location: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for owner in owners {
        let Some(parameters) = owner["parameters"].as_array() else { continue };
        for parameter in parameters {
            let parameter = match parameter["$ref"].as_str() {
                Some(target) => document.pointer(&target[1..]).unwrap(),
                None => parameter,
            };
            if parameter["in"] == location {
                names.insert(parameter["name"].as_str().unwrap().to_lowercase());
            }
        }
    }
    names
}

/// Compares the route table with the OpenAPI document: operations, query parameters, headers and bodies.
pub fn assert_document_matches_routes<S: Service>() {
    let document: Value = serde_json::from_str(S::document()).unwrap();
    let path_item_keys =
        document["paths"].as_object().unwrap().values().flat_map(|path_item| path_item.as_object().unwrap().keys());
    assert_eq!(
        path_item_keys.filter(|name| *name != "parameters").count(),
        all_endpoints::<S>().len(),
        "{}",
        S::CLUSTER_KIND
    );
    for endpoint in all_endpoints::<S>() {
        let line = format!("{}: {}", S::CLUSTER_KIND, request_line(&endpoint));
        let path_item = &document["paths"][endpoint.path];
        let method = endpoint.method.as_str().to_lowercase();
        let operation = &path_item[&method];
        let responses = &path_item[&method]["responses"];
        assert!(
            responses["200"].is_object() && (responses["400"].is_object() || responses["default"].is_object()),
            "{line}"
        );
        let names_in = |location: &str| parameter_names(&document, [path_item, operation], location);
        let mut headers = names_in("header");
        if operation["security"].to_string().contains("signature") {
            headers.insert("signed-by".into());
        }
        assert_eq!(names_in("query"), endpoint.query.iter().map(ToString::to_string).collect(), "{line}");
        assert_eq!(headers, endpoint.headers.iter().map(ToString::to_string).collect(), "{line}");
        assert_eq!(operation["requestBody"].is_object(), endpoint.has_body, "{line}");
        assert!(
            endpoint.headers.iter().all(|header| is_semantic(header)),
            "{line}: add its headers to SEMANTIC_HEADERS"
        );
    }

    // Every reference resolves.
    for reference in document.to_string().split(r##""$ref":"#"##).skip(1).filter_map(|rest| rest.split('"').next()) {
        assert!(document.pointer(reference).is_some_and(Value::is_object), "{}: {reference}", S::CLUSTER_KIND);
    }
}

pub async fn rejects_unsupported_input<D: TestDaemon, S: Service>(plan: ClusterPlan) {
    let nodes = Nodes::<D>::start(plan, |_| {}).await;
    let url = nodes.url(0);
    let document: Value = serde_json::from_str(S::document()).unwrap();
    assert_eq!(send(url, "GET /openapi.json", &[], "").await.json, document);

    let headers: BTreeSet<_> = SEMANTIC_HEADERS.iter().chain(&STANDARD_HEADERS).collect();
    let assert_rejected = async |line: &str, headers: &[&'static str], body: &'static str, expected_text: &str| {
        let sent_headers =
            Vec::from_iter(headers.iter().map(|name| (*name, "1".to_owned())).chain([bearer(&nodes.admin)]));
        let response = send(url, line, &sent_headers, body).await;
        assert_eq!(response.problem(), (400, "malformed"), "{line} {headers:?} {body}");
        assert!(response.text.contains(expected_text), "{line} {headers:?} {body}: {}", response.text);
    };
    for endpoint in all_endpoints::<S>() {
        let line = request_line(&endpoint);
        let operation = &document["paths"][endpoint.path][endpoint.method.as_str().to_lowercase()];
        assert!(endpoint.query.iter().all(|name| QUERY_PARAMETERS.contains(name)), "{line}: extend QUERY_PARAMETERS");
        assert!(endpoint.headers.iter().all(|name| headers.contains(name)), "{line}: extend STANDARD_HEADERS");

        // Undeclared and repeated input is rejected.
        for name in &QUERY_PARAMETERS {
            if endpoint.query.contains(name) {
                assert_rejected(&format!("{line}?{name}=1&{name}=1"), &[], "", &format!("{name} is repeated")).await;
            } else {
                let expected_text = format!("accept the query parameter {name}");
                assert_rejected(&format!("{line}?{name}=1"), &[], "", &expected_text).await;
            }
        }

        for name in &headers {
            if !endpoint.headers.contains(name) {
                assert_rejected(&line, &[name], "", &format!("accept the header {name}")).await;
            } else if name.ends_with("-match") {
                assert_rejected(&line, &[name], "", &format!("{name} takes *")).await;
            } else {
                assert_rejected(&line, &[name, name], "", &format!("{name} is repeated")).await;
            }
        }
        assert_rejected(&line, &["authorization"], "", "authorization is repeated").await;

        if !endpoint.has_body {
            assert_rejected(&line, &[], "1", "does not accept a request body").await;
        } else if operation["requestBody"]["content"]["application/json"].is_object() {
            assert_rejected(&line, &[], r#"{"misspelt":1}"#, "unknown field misspelt").await;
        }

        // A token is required exactly if the document says so.
        let anonymous_status = send(url, &line, &[], "").await.status;
        assert_eq!(anonymous_status == 401, operation["security"] != json!([]), "{line}");
        assert!(
            [anonymous_status.to_string().as_str(), "default"]
                .iter()
                .any(|status| operation["responses"][status].is_object())
        );
        if endpoint.method == "GET" {
            let head = send(url, &line.replace("GET", "HEAD"), &[], "").await;
            assert!(
                head.text.is_empty() && head.status != 405 && (head.status == 401) == (anonymous_status == 401),
                "{line}"
            );
        }
    }

    // The paths of other kinds of cluster get an error that suggests a path of this kind.
    let endpoints = all_endpoints::<S>();
    let all_paths = SERVED_PATHS.iter().flat_map(|(_, paths)| *paths);
    for foreign_path in all_paths.filter(|path| endpoints.iter().all(|endpoint| endpoint.path != **path)) {
        for method in ["GET", "PUT", "POST", "PATCH", "DELETE"] {
            let response = nodes.request(0, &format!("{method} {}", example_path(foreign_path)), "").await;
            assert_eq!(response.problem(), (404, "unsupported"), "{method} {foreign_path}");
            let (fact, advice) = response.json["detail"].as_str().unwrap().split_once("; ").unwrap();
            assert!(fact.contains(S::CLUSTER_KIND));
            assert!(advice.split(' ').any(|word| endpoints.iter().any(|endpoint| endpoint.path == word)));
        }
    }

    assert_eq!(nodes.request(0, "GET /version", "").await.problem(), (404, "no-path"));
    assert_eq!(nodes.request(0, "POST /health", "").await.headers["allow"], "GET, HEAD");
    assert_eq!(nodes.request(0, "PUT /faults", "{}").await.status, 200);
}
