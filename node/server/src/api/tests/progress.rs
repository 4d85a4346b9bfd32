//! Tests of stalled replicas that apply only to key-value nodes.
//!
//! A stall takes 5 s to detect, so each test runs its clusters concurrently.

use futures_util::future::join_all;
use quorumscope_core::types::NodeId;
use quorumscope_node::setup::keys::ClusterPlan;

use super::common::progress::{HANGS, each_protocol};
use super::fixture::Nodes;
use super::until;
use crate::VoterChange;

/// The replica's links stay open and it keeps its view, so it still knows a leader.
#[tokio::test]
async fn partitioned_byzantine_replica_ends_streams() {
    let partitions = async |plan: ClusterPlan| {
        let nodes = Nodes::start(plan, |_| {}).await;
        let streams = nodes.streams(3).await;
        join_all((0..3).map(|node| nodes.inject(node, r#"{"cut":["n4"]}"#))).await;
        for mut stream in streams {
            stream.end().await;
        }
        nodes.not_ready(3).await;
    };
    join_all(each_protocol().filter(|plan| plan.protocol.is_byzantine()).map(partitions)).await;
}

/// The stalled voter stays connected. Without the healthy voter, every quorum would need it.
#[tokio::test]
async fn removal_does_not_count_stalled_voter() {
    let removes = async |plan: ClusterPlan| {
        let nodes = Nodes::start(plan, |_| {}).await;
        let stalled = nodes.follower().await;
        nodes.inject(stalled, HANGS).await;
        nodes.commit().await;
        nodes.commit().await;
        let cluster = &nodes.configs[0].cluster;
        let body = if cluster.protocol.is_byzantine() {
            let change = VoterChange { add: Vec::new(), remove: vec![NodeId(4)], epoch: 0, number: 1 };
            change.signed_request_body(cluster.id, &nodes.authority()).to_string()
        } else {
            r#"{"remove":["n1"]}"#.to_owned()
        };
        let name = nodes.configs[stalled].node.id.to_string();
        let mut healthy = (0..3).filter(|node| *node != stalled).cycle();
        until(async || {
            let response = nodes.request(healthy.next()?, "POST /raft/members", &body).await;
            assert_ne!(response.status, 200);
            let names_voter = response.json["detail"].as_str()?.contains(&name);
            (names_voter && response.problem() == (503, "not-yet")).then_some(())
        })
        .await;
        nodes.commit().await;
    };
    join_all(each_protocol().map(removes)).await;
}
