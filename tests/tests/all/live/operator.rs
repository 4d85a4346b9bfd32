//! Tests of operator requests over the relay: membership changes, and reads without a log entry.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::{Command, Role, Verdict};
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_core::wire::{Capability, ErrorCode, Problem};
use quorumscope_lab::view::View;

use super::harness::{TestRelay, Watcher};

/// The newest configuration in a node's log, and whether it is committed there.
fn members(view: &View, node: NodeId) -> Option<(Membership, bool)> {
    let node = &view.nodes[&node];
    let entry = node.log.iter().rev().find(|entry| entry.kind == EntryKind::Configuration)?;
    Some((Membership::decode(&entry.payload)?, entry.index <= node.status.commit))
}

async fn change(watcher: &mut Watcher, node: NodeId, change: MembershipChange) -> Result<(), Problem> {
    watcher.command(Command::Reconfigure { node, change }).await
}

/// Reads until the leader has committed a non-joint configuration with these voters and learners.
async fn await_membership(watcher: &mut Watcher, leader: NodeId, voters: &[NodeId], learners: &[NodeId]) {
    watcher
        .until("the change is over", |view| {
            members(view, leader).is_some_and(|(members, committed)| {
                committed && !members.is_joint() && (&*members.voters, &*members.learners) == (voters, learners)
            })
        })
        .await;
}

fn one(node: NodeId) -> Vec<NodeId> {
    vec![node]
}

/// Rejected membership changes are reported too.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_voter_rejoins_as_learner_and_is_promoted() {
    let relay = TestRelay::start().await;
    let host = relay.host(3);
    let mut watcher = Watcher::controller(&relay).await;
    let leader = watcher.elect().await;
    watcher.set("1").await;
    assert!(watcher.cluster.as_ref().is_some_and(|cluster| cluster.abilities.contains(&Capability::Members)));
    let nodes = [1, 2, 3].map(NodeId);
    let others: Vec<NodeId> = nodes.into_iter().filter(|node| *node != leader).collect();
    let staying_node = others[0];
    let leaving_node = others[1];
    let none = MembershipChange::default;

    let rejected =
        change(&mut watcher, staying_node, MembershipChange { remove: one(leaving_node), ..none() }).await.unwrap_err();
    assert_eq!(rejected.code, ErrorCode::WrongState);
    assert!(rejected.text.ends_with(&format!("it is not the leader; send the request to {leader}")), "{rejected}");
    let invalid_change =
        change(&mut watcher, leader, MembershipChange { promote: one(leaving_node), ..none() }).await.unwrap_err();
    assert_eq!(invalid_change.code, ErrorCode::WrongState, "{invalid_change}");
    let non_member =
        change(&mut watcher, leader, MembershipChange { add: one(NodeId(9)), ..none() }).await.unwrap_err();
    assert_eq!(non_member.code, ErrorCode::UnknownNode);

    change(&mut watcher, leader, MembershipChange { remove: one(leaving_node), ..none() }).await.unwrap();
    let mut voters = vec![leader, staying_node];
    voters.sort();
    await_membership(&mut watcher, leader, &voters, &[]).await;
    change(&mut watcher, leader, MembershipChange { add: one(leaving_node), ..none() }).await.unwrap();
    await_membership(&mut watcher, leader, &voters, &[leaving_node]).await;
    watcher.until("it learns", |view| view.nodes[&leaving_node].status.role == Role::Learner).await;
    // The node is not promoted until it has caught up, and the operator is informed.
    while let Err(problem) =
        change(&mut watcher, leader, MembershipChange { promote: one(leaving_node), ..none() }).await
    {
        assert_eq!(problem.code, ErrorCode::WrongState, "{problem}");
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    await_membership(&mut watcher, leader, &nodes, &[]).await;
    watcher.set("2").await;
    host.stop().await;
    relay.stop().await;
}

/// A spare node runs from the start, and is shown as a non-member until it is added.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spare_node_joins_only_when_added() {
    let relay = TestRelay::start().await;
    let host = relay.host_with(3, 1);
    let mut watcher = Watcher::controller(&relay).await;
    let voters = [1, 2, 3].map(NodeId);
    let spare = NodeId(4);
    let find_leader = |view: &View| voters.into_iter().find(|node| view.nodes[node].status.role == Role::Leader);
    watcher
        .until("a leader that the voters know", |view| {
            view.nodes.len() == 4
                && find_leader(view)
                    .is_some_and(|leader| voters.iter().all(|n| view.nodes[n].status.leader == Some(leader)))
        })
        .await;
    assert_eq!(watcher.view.voters, voters, "the first record lists the voters");
    assert_eq!(watcher.cluster.as_ref().map(|cluster| cluster.nodes.len()), Some(4));
    let leader = find_leader(&watcher.view).expect("a leader");
    watcher.set("1").await;
    let report = host.report(spare).await.expect("the node is up");
    assert_eq!((report.status.role, report.status.term.0, report.log.len()), (Role::Learner, 0, 0), "a waiting spare");

    let none = MembershipChange::default;
    change(&mut watcher, leader, MembershipChange { add: one(spare), ..none() }).await.unwrap();
    await_membership(&mut watcher, leader, &voters, &[spare]).await;
    while let Err(problem) = change(&mut watcher, leader, MembershipChange { promote: one(spare), ..none() }).await {
        assert_eq!(problem.code, ErrorCode::WrongState, "{problem}");
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    await_membership(&mut watcher, leader, &[1, 2, 3, 4].map(NodeId), &[]).await;
    watcher.until("it follows", |view| view.nodes[&spare].status.role == Role::Follower).await;
    host.stop().await;
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_complete_without_log_entries() {
    let relay = TestRelay::start().await;
    let host = relay.host(3);
    let mut watcher = Watcher::controller(&relay).await;
    let leader = watcher.elect().await;
    watcher.set("1").await;
    let follower = [1, 2, 3].map(NodeId).into_iter().find(|node| *node != leader).unwrap();
    let query = Operation::Get { key: "x".into() }.encode();
    for (to, consistency, asked, wanted) in [
        (follower, ReadConsistency::Index, "get x (read index)", "1"),
        (leader, ReadConsistency::Lease, "get x (lease)", "1 (by lease)"),
    ] {
        watcher.command(Command::Read { to: Some(to), consistency, query: query.clone() }).await.unwrap();
        watcher
            .until(asked, |view| {
                let mut operations = view.clients.values().flat_map(|client| &client.operations);
                operations.any(|seen| {
                    seen.operation.to_string() == asked
                        && matches!(&seen.completion, Some((_, Verdict::Ok, told)) if told.to_string().starts_with("1"))
                })
            })
            .await;
        let told = watcher
            .view
            .clients
            .values()
            .flat_map(|client| &client.operations)
            .find(|seen| seen.operation.to_string() == asked);
        let told = told.and_then(|seen| seen.completion.clone()).map(|(_, _, told)| told.to_string());
        // A leader whose lease has briefly expired confirms its leadership with the others.
        assert!(
            told.as_deref() == Some(wanted) || consistency == ReadConsistency::Lease && told.as_deref() == Some("1"),
            "{told:?}"
        );
    }
    let last = |view: &View| view.nodes[&leader].last_index();
    // The no-op, the session and the one command. Reads append no entries.
    assert_eq!(last(&watcher.view), LogIndex(3));
    let set = Operation::Set { key: "x".into(), value: "2".into() }.encode();
    let consistency = ReadConsistency::Index;
    let rejected = watcher.command(Command::Read { to: None, consistency, query: set }).await.unwrap_err();
    assert_eq!(rejected.code, ErrorCode::Malformed);
    host.stop().await;
    relay.stop().await;
}
