//! Tests that sharded nodes and federation nodes reject undeclared input.

use super::common::fixture::{Nodes, federated, sharded};
use super::common::validation::{documents, lists_served_paths, rejects_unsupported_input};
use crate::api::federation::FederationService;
use crate::api::shards::ShardService;

#[test]
fn openapi_specs_match_route_tables() {
    documents::<ShardService>();
    documents::<FederationService>();
}

#[test]
fn served_paths_match_route_tables() {
    lists_served_paths::<ShardService>();
    lists_served_paths::<FederationService>();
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
}
