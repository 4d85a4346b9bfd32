//! Nodes that a program runs itself, without a host, over a relay on loopback.

use std::time::Duration;

use quorumscope_core::membership::MembershipChange;
use quorumscope_core::protocol::OperatorResponse;
use quorumscope_core::protocols::raft::{AllOn, Config};
use quorumscope_core::record::Role as NodeRole;
use quorumscope_core::types::{NodeId, Term};
use quorumscope_core::wire::{Hello, Role};
use quorumscope_server::{Clock, MemoryStore, Node, NodeSettings, RelayAddress};

use super::harness::{ROOM, TestRelay, test_tokens, with_timeout};

const CLUSTER_ID: u64 = 9;

fn start_node(relay: &TestRelay, node: NodeId) -> Node {
    let role = Role::Node(node);
    let token = test_tokens().node;
    let hello = Hello { role, room: ROOM.into(), token, cluster: Some(CLUSTER_ID) };
    let settings = NodeSettings {
        node,
        cluster: CLUSTER_ID,
        config: Config::new((1..=3).map(NodeId).collect(), AllOn),
        relay: Some(RelayAddress { url: relay.peer_url(), hello }),
        seed: u64::from(node.0),
        clock: Clock::since_epoch(0),
    };
    Node::start(settings, MemoryStore::formatted(CLUSTER_ID, node, &[1, 2, 3].map(NodeId))).expect("a formatted store")
}

/// Waits for a leader with `followers` followers that have all committed entries. Returns its index and term.
async fn await_leader(nodes: &[(NodeId, Node)], followers: usize) -> (usize, Term) {
    loop {
        for (index, (_, node)) in nodes.iter().enumerate() {
            let Some(report) = node.report().await else { continue };
            let is_caught_up = |follower: &quorumscope_core::record::Progress| follower.matched >= report.status.commit;
            // All nodes follow, so the successor is not behind.
            if report.status.role == NodeRole::Leader
                && report.status.commit.0 > 0
                && report.status.progress.iter().filter(|follower| is_caught_up(follower)).count() == followers
            {
                return (index, report.status.term);
            }
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Stops the leader. A new term must begin before it exits, so that no node waits for an election timeout.
async fn assert_shutdown_starts_new_term(mut nodes: Vec<(NodeId, Node)>) {
    let (index, term) = with_timeout("a leader", await_leader(&nodes, nodes.len() - 1)).await;
    let (_, old_leader) = nodes.remove(index);
    with_timeout("the leader stops", old_leader.stop()).await;
    let mut highest_term = Term(0);
    for (_, node) in &nodes {
        highest_term = highest_term.max(node.report().await.expect("the node is up").status.term);
    }
    assert!(highest_term > term, "the next term began before the leader stopped");
    for (_, node) in nodes {
        node.kill().await;
    }
}

/// Another node leads as soon as the leader has stopped, without an election timeout.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn shutdown_transfers_leadership() {
    let relay = TestRelay::start().await;
    assert_shutdown_starts_new_term((1..=3).map(NodeId).map(|node| (node, start_node(&relay, node))).collect()).await;
    relay.stop().await;
}

/// An observer has the whole log but no vote, so leadership must not be transferred to it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn shutdown_transfer_skips_observers() {
    let relay = TestRelay::start().await;
    let nodes: Vec<(NodeId, Node)> = (1..=4).map(NodeId).map(|node| (node, start_node(&relay, node))).collect();
    let (index, _) = with_timeout("a leader", await_leader(&nodes, 2)).await;
    let change = MembershipChange { observe: vec![NodeId(4)], ..MembershipChange::default() };
    let (_, leader) = &nodes[index];
    let response = leader.change_members(change).await;
    assert!(matches!(response, Some(OperatorResponse::ChangeAccepted { .. })), "{response:?}");
    assert_shutdown_starts_new_term(nodes).await;
    relay.stop().await;
}
