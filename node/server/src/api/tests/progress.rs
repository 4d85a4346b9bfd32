//! Tests of stalled replicas that apply only to key-value nodes.
//!
//! A stall takes 5 s to detect, so each test runs its clusters concurrently.

use futures_util::future::join_all;
use quorumscope_core::types::NodeId;
use quorumscope_harness::asynchronous::eventually;
use quorumscope_node::setup::keys::ClusterPlan;

use super::Nodes;
use crate::VoterChange;
use crate::api::testing::progress::{DISK_HANGS, plan_per_protocol};

/// The replica's links stay open and it keeps its view, so it still knows a leader.
#[tokio::test]
#[ignore = "slow without optimisation"]
async fn partitioned_byzantine_replica_ends_streams() {
    let check_cluster = async |plan: ClusterPlan| {
        let nodes = Nodes::start(plan, |_| {}).await;
        let streams = nodes.open_streams(3).await;
        join_all((0..3).map(|node| nodes.inject_faults(node, r#"{"cut":["n4"]}"#))).await;
        for mut stream in streams {
            stream.read_to_end().await;
        }
        nodes.wait_until_unready(3).await;
    };
    join_all(plan_per_protocol().filter(|plan| plan.protocol.is_byzantine()).map(check_cluster)).await;
}

/// The stalled voter stays connected. Without the healthy voter, every quorum would need it.
#[tokio::test]
#[ignore = "slow without optimisation"]
async fn removal_does_not_count_stalled_voter() {
    let check_cluster = async |plan: ClusterPlan| {
        let nodes = Nodes::start(plan, |_| {}).await;
        let stalled = nodes.find_follower().await;
        nodes.inject_faults(stalled, DISK_HANGS).await;
        nodes.commit_entry().await;
        nodes.commit_entry().await;

        let cluster = &nodes.configs[0].cluster;
        let body = if cluster.protocol.is_byzantine() {
            let change = VoterChange { add: Vec::new(), remove: vec![NodeId(4)], epoch: 0, number: 1 };
            change.signed_request_body(cluster.id, &nodes.authority()).to_string()
        } else {
            r#"{"remove":["n1"]}"#.to_owned()
        };

        let stalled_name = nodes.configs[stalled].node.id.to_string();
        let mut healthy_nodes = (0..3).filter(|node| *node != stalled).cycle();
        eventually("the rejection names the stalled voter", async || {
            let response = nodes.request(healthy_nodes.next()?, "POST /raft/members", &body).await;
            assert_ne!(response.status, 200);
            let names_voter = response.json["detail"].as_str()?.contains(&stalled_name);
            (names_voter && response.problem() == (503, "not-yet")).then_some(())
        })
        .await;
        nodes.commit_entry().await;
    };
    join_all(plan_per_protocol().map(check_cluster)).await;
}
