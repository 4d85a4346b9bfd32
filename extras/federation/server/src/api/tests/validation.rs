//! Tests that sharded nodes and federation nodes reject undeclared input.

use quorumscope_server::api::testing::validation::{
    assert_document_matches_routes, assert_served_paths_match_routes, rejects_unsupported_input,
};

use super::Nodes;
use super::fixture::{federated, sharded};
use crate::GroupDaemon;
use crate::api::federation::FederationService;
use crate::api::shards::ShardService;

#[test]
fn openapi_specs_match_route_tables() {
    assert_document_matches_routes::<ShardService>();
    assert_document_matches_routes::<FederationService>();
}

#[test]
fn served_paths_match_route_tables() {
    assert_served_paths_match_routes::<ShardService>();
    assert_served_paths_match_routes::<FederationService>();
}

#[tokio::test]
async fn sharded_node_rejects_undeclared_input() {
    rejects_unsupported_input::<GroupDaemon, ShardService>(sharded(1)).await;
}

#[tokio::test]
async fn federation_node_rejects_undeclared_input() {
    rejects_unsupported_input::<GroupDaemon, FederationService>(federated(1)).await;
}

#[tokio::test]
async fn invalid_option_combinations_are_rejected() {
    let nodes = Nodes::start(federated(1), |_| {}).await;
    for call in [r#"{"stale":true}"#, r#"{"read":true,"session":{"id":"s","number":1}}"#] {
        assert_eq!(nodes.request(0, "POST /federation/agents/x/call", call).await.problem(), (400, "malformed"));
    }
    assert!(nodes.request(0, "GET /kv/x", "").await.text.contains("use `quorumscope agent call`"));
}

/// A name is one path segment. It may be empty, and is not percent-decoded.
#[tokio::test]
async fn names_in_paths_are_literal() {
    let nodes = Nodes::start(federated(1), |_| {}).await;
    nodes.retry_until_response("POST /federation/agents", r#"{"name":"call","program":"counter"}"#, (200, "")).await;
    let cases = [
        ("GET /federation/agents/call", (200, "")),
        ("POST /federation/agents/call", (405, "no-method")),
        ("GET /federation/agents/%63all", (404, "no-agent")),
        ("GET /federation/agents/%ff", (404, "no-agent")),
        ("GET /federation/agents/", (404, "no-agent")),
        ("GET /federation/agents//why", (404, "no-agent")),
        ("GET /federation/agents/call/", (404, "no-path")),
        ("GET /federation/agents/a/b/why", (404, "no-path")),
        ("GET /federation/mailboxes/", (400, "malformed")),
        ("GET /federation/mailboxes/%61", (400, "malformed")),
        ("GET /kv/", (404, "unsupported")),
        ("GET /kv/a/%ff", (404, "unsupported")),
    ];
    for (line, expected) in cases {
        assert_eq!(nodes.request(0, line, "").await.problem(), expected, "{line}");
    }
}
