//! Tests that a key-value node rejects undeclared input.

use quorumscope_node::setup::config::ProtocolKind;

use super::Nodes;
use super::fixture::ordinary;
use super::{bearer, send};
use crate::api::KvService;
use crate::api::testing::validation::{
    assert_document_matches_routes, assert_served_paths_match_routes, rejects_unsupported_input,
};
use crate::daemon::Daemon;

#[test]
fn openapi_spec_matches_route_table() {
    assert_document_matches_routes::<KvService>();
}

#[test]
fn served_paths_match_route_table() {
    assert_served_paths_match_routes::<KvService>();
}

#[tokio::test]
async fn unsharded_node_rejects_undeclared_input() {
    rejects_unsupported_input::<Daemon, KvService>(ordinary(1, ProtocolKind::Raft)).await;
}

#[tokio::test]
async fn invalid_option_combinations_are_rejected() {
    let nodes = Nodes::start(ordinary(1, ProtocolKind::Raft), |_| {}).await;
    let headers = [bearer(&nodes.admin), ("signed-at", "1".into())];
    assert_eq!(send(nodes.url(0), "POST /sessions", &headers, "").await.problem(), (400, "malformed"));
}
