//! Nodes that a program runs itself, without a host, over a relay on loopback.

use quorumscope_core::membership::MembershipChange;
use quorumscope_core::protocol::OperatorResponse;
use quorumscope_core::record::{Progress, Role as NodeRole};
use quorumscope_core::types::{NodeId, Term};
use quorumscope_core::wire::{Hello, Role};
use quorumscope_harness::asynchronous::{eventually, with_timeout};
use quorumscope_server::{Clock, MemoryStore, Node, NodeSettings, RelayAddress};

use super::harness::{ROOM, TestRelay, stable_config, test_tokens};

const CLUSTER_ID: u64 = 9;

fn start_node(relay: &TestRelay, node: NodeId) -> Node {
    let role = Role::Node(node);
    let token = test_tokens().node;
    let hello = Hello { role, room: ROOM.into(), token, cluster: Some(CLUSTER_ID) };
    let settings = NodeSettings {
        node,
        cluster: CLUSTER_ID,
        config: stable_config(3),
        relay: Some(RelayAddress { url: relay.peer_url(), hello }),
        seed: u64::from(node.0),
        clock: Clock::since_epoch(0),
    };
    Node::start(settings, MemoryStore::formatted(CLUSTER_ID, node, &[1, 2, 3].map(NodeId))).expect("a formatted store")
}

/// Makes `node` the leader, and waits until `followers` nodes have all committed entries. Returns its term.
async fn await_followers(node: &Node, followers: usize) -> Term {
    eventually("the followers have caught up", async || {
        let status = node.report().await?.status;
        // Pre-votes are lost until the nodes have reached the relay.
        if matches!(status.role, NodeRole::Follower | NodeRole::PreCandidate) {
            assert!(node.fire_timer().await);
        }
        let is_caught_up = |follower: &&Progress| follower.matched >= status.commit;
        let is_followed = status.commit.0 > 0 && status.progress.iter().filter(is_caught_up).count() == followers;
        if status.role == NodeRole::Leader && is_followed { Some(status.term) } else { None }
    })
    .await
}

/// Stops the leader. A new term must begin before it exits, so that no node waits for an election timeout.
async fn assert_shutdown_starts_new_term(mut nodes: Vec<(NodeId, Node)>) {
    let term = await_followers(&nodes[0].1, nodes.len() - 1).await;
    let (_, old_leader) = nodes.remove(0);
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
    await_followers(&nodes[0].1, 2).await;
    let change = MembershipChange { observe: vec![NodeId(4)], ..MembershipChange::default() };
    let (_, leader) = &nodes[0];
    let response = leader.change_members(change).await;
    assert!(matches!(response, Some(OperatorResponse::ChangeAccepted { .. })), "{response:?}");
    assert_shutdown_starts_new_term(nodes).await;
    relay.stop().await;
}
