//! Tests of operator requests over the relay: membership changes, and reads without a log entry.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::{Command, Role, Verdict};
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_core::wire::{Capability, ErrorCode, Problem};
use quorumscope_view::View;

use super::harness::{TestRelay, Watcher};

/// The newest configuration in a node's log, and whether it is committed there.
fn latest_membership(view: &View, node: NodeId) -> Option<(Membership, bool)> {
    let node = &view.nodes[&node];
    let entry = node.log.iter().rev().find(|entry| entry.kind == EntryKind::Configuration)?;
    Some((Membership::decode(&entry.payload)?, entry.index <= node.status.commit))
}

async fn reconfigure(watcher: &mut Watcher, node: NodeId, change: MembershipChange) -> Result<(), Problem> {
    watcher.send_command(Command::Reconfigure { node, change }).await
}

/// Reads until the leader has committed a non-joint configuration with these voters and learners.
async fn await_membership(watcher: &mut Watcher, leader: NodeId, voters: &[NodeId], learners: &[NodeId]) {
    watcher
        .wait_until("the change is over", |view| {
            latest_membership(view, leader).is_some_and(|(members, is_committed)| {
                is_committed && !members.is_joint() && (&*members.voters, &*members.learners) == (voters, learners)
            })
        })
        .await;
}

fn adding(node: NodeId) -> MembershipChange {
    MembershipChange { add: vec![node], ..MembershipChange::default() }
}

fn promoting(node: NodeId) -> MembershipChange {
    MembershipChange { promote: vec![node], ..MembershipChange::default() }
}

fn removing(node: NodeId) -> MembershipChange {
    MembershipChange { remove: vec![node], ..MembershipChange::default() }
}

/// Rejected membership changes are reported too.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn removed_voter_rejoins_as_learner_and_is_promoted() {
    let relay = TestRelay::start().await;
    let (host, mut watcher, leader) = relay.start_stable_host(0).await;
    watcher.set_x("1").await;
    assert!(watcher.cluster.as_ref().is_some_and(|cluster| cluster.abilities.contains(&Capability::Members)));
    let nodes = [1, 2, 3].map(NodeId);
    let followers: Vec<NodeId> = nodes.into_iter().filter(|node| *node != leader).collect();
    let staying_node = followers[0];
    let leaving_node = followers[1];

    // A follower, a voter's promotion and an unknown node each cause a rejection.
    let rejected = reconfigure(&mut watcher, staying_node, removing(leaving_node)).await.unwrap_err();
    assert_eq!(rejected.code, ErrorCode::WrongState);
    assert!(rejected.text.ends_with(&format!("it is not the leader; send the request to {leader}")), "{rejected}");
    let invalid_change = reconfigure(&mut watcher, leader, promoting(leaving_node)).await.unwrap_err();
    assert_eq!(invalid_change.code, ErrorCode::WrongState, "{invalid_change}");
    let non_member = reconfigure(&mut watcher, leader, adding(NodeId(9))).await.unwrap_err();
    assert_eq!(non_member.code, ErrorCode::UnknownNode);

    // The node leaves, returns as a learner, and becomes a voter again.
    reconfigure(&mut watcher, leader, removing(leaving_node)).await.unwrap();
    let mut voters = vec![leader, staying_node];
    voters.sort();
    await_membership(&mut watcher, leader, &voters, &[]).await;
    reconfigure(&mut watcher, leader, adding(leaving_node)).await.unwrap();
    await_membership(&mut watcher, leader, &voters, &[leaving_node]).await;
    watcher.wait_until("it learns", |view| view.nodes[&leaving_node].status.role == Role::Learner).await;
    // The node is not promoted until it has caught up, and the operator is informed.
    let promotion = Command::Reconfigure { node: leader, change: promoting(leaving_node) };
    watcher.send_until_accepted(promotion, ErrorCode::WrongState).await;
    await_membership(&mut watcher, leader, &nodes, &[]).await;
    watcher.set_x("2").await;
    host.stop().await;
    relay.stop().await;
}

/// A spare node runs from the start, and is shown as a non-member until it is added.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn spare_node_joins_only_when_added() {
    let relay = TestRelay::start().await;
    let (host, mut watcher, leader) = relay.start_stable_host(1).await;
    let voters = [1, 2, 3].map(NodeId);
    let spare = NodeId(4);
    assert_eq!(watcher.view.voters, voters, "the first record lists the voters");
    assert_eq!(watcher.cluster.as_ref().map(|cluster| cluster.nodes.len()), Some(4));
    watcher.set_x("1").await;
    let report = host.report(spare).await.expect("the node is up");
    assert_eq!((report.status.role, report.status.term.0, report.log.len()), (Role::Learner, 0, 0), "a waiting spare");

    reconfigure(&mut watcher, leader, adding(spare)).await.unwrap();
    await_membership(&mut watcher, leader, &voters, &[spare]).await;
    let promotion = Command::Reconfigure { node: leader, change: promoting(spare) };
    watcher.send_until_accepted(promotion, ErrorCode::WrongState).await;
    await_membership(&mut watcher, leader, &[1, 2, 3, 4].map(NodeId), &[]).await;
    watcher.wait_until("it follows", |view| view.nodes[&spare].status.role == Role::Follower).await;
    host.stop().await;
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn reads_complete_without_log_entries() {
    let relay = TestRelay::start().await;
    let (host, mut watcher, leader) = relay.start_stable_host(0).await;
    watcher.set_x("1").await;
    let follower = [1, 2, 3].map(NodeId).into_iter().find(|node| *node != leader).unwrap();
    let query = Operation::Get { key: "x".into() }.encode();
    for (to, consistency, description, expected_response) in [
        (follower, ReadConsistency::Index, "get x (read index)", "1"),
        (leader, ReadConsistency::Lease, "get x (lease)", "1 (by lease)"),
    ] {
        watcher.send_command(Command::Read { to: Some(to), consistency, query: query.clone() }).await.unwrap();
        watcher
            .wait_until(description, |view| {
                let mut operations = view.clients.values().flat_map(|client| &client.operations);
                operations.any(|call| {
                    let Some((_, Verdict::Ok, response)) = &call.completion else { return false };
                    call.operation.to_string() == description && response.to_string().starts_with("1")
                })
            })
            .await;
        let response = watcher
            .view
            .clients
            .values()
            .flat_map(|client| &client.operations)
            .find(|call| call.operation.to_string() == description);
        let response = response.and_then(|call| call.completion.clone()).map(|(_, _, response)| response.to_string());
        // A leader whose lease has briefly expired confirms its leadership with the others.
        assert!(
            response.as_deref() == Some(expected_response)
                || consistency == ReadConsistency::Lease && response.as_deref() == Some("1"),
            "{response:?}"
        );
    }

    // The no-op, the session and the one command. Reads append no entries.
    assert_eq!(watcher.view.nodes[&leader].last_index(), LogIndex(3));

    // A write cannot be sent as a read.
    let write_operation = Operation::Set { key: "x".into(), value: "2".into() }.encode();
    let consistency = ReadConsistency::Index;
    let rejected =
        watcher.send_command(Command::Read { to: None, consistency, query: write_operation }).await.unwrap_err();
    assert_eq!(rejected.code, ErrorCode::Malformed);
    host.stop().await;
    relay.stop().await;
}
