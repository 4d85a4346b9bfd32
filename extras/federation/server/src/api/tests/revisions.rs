//! Tests of a sharded node's revisions and read barriers, below the REST API.

use std::time::Duration;

use quorumscope_core::machine::kv::{Action, ChangeKind, Condition, ListRequest, Update, WriteResult};
use quorumscope_core::types::TimeDelta;
use quorumscope_federation::shard::{Command, GroupId, ShardRequest, ShardResponse, Slot};
use quorumscope_harness::asynchronous::{TIMEOUT, eventually};
use quorumscope_node::setup::keys::ClusterPlan;
use quorumscope_server::api::testing::{generate_single_node, init_with_format};
use quorumscope_server::{NEWEST_FORMAT, OLDEST_FORMAT};
use tokio::time::Instant;

use crate::GroupDaemon;
use crate::shards::{self, Scope};

/// A sharded node upgrades its format on request, and a watch sees a key expire after its range has moved.
#[tokio::test]
async fn upgraded_shard_reports_expiry_after_move() {
    let (config, _dir) = generate_single_node::<GroupDaemon>(ClusterPlan { shards: Some(2), ..ClusterPlan::default() });
    init_with_format::<GroupDaemon>(&config, OLDEST_FORMAT);
    let running_groups = shards::start(&config, 2, None).await.unwrap();
    let node = &running_groups.handle;
    let deadline = Instant::now() + TIMEOUT;
    let write = async |update| match node.update(Scope::Sharded, update, None, deadline).await {
        Ok((group, ShardResponse::Written(WriteResult::Done { revision, .. }))) => (group, revision),
        unexpected => panic!("{unexpected:?}"),
    };

    // Write a key, upgrade the format, and start a watch.
    let (_, old_revision) = write(Update::set("abc", "old")).await;
    node.request(|_| GroupId::Global, ShardRequest::Command(Command::Upgrade(NEWEST_FORMAT)), deadline).await.unwrap();
    let (mut cursor, mut hold) = node.current_cursor(Scope::Sharded, deadline).await.unwrap();

    // Give the key a long TTL, and move its range to g1.
    let lease = Update {
        action: Action::Set { value: "new".into(), ttl: Some(TimeDelta::from_secs(900)) },
        ..Update::delete("abc")
    };
    let (_, lease_revision) = write(lease.when(Condition::revision(old_revision))).await;
    node.request(|_| GroupId::Global, ShardRequest::Command(Command::Move(Slot::of_key("abc"), 1)), deadline)
        .await
        .unwrap();
    let is_moved = |(group, _): &(GroupId, _)| *group == GroupId::Shard(1);
    let (_, item) = eventually("the key has moved", async || {
        node.get(Scope::Sharded, "abc".into(), deadline).await.ok().filter(is_moved)
    })
    .await;

    // The key keeps its TTL in the new group.
    node.barrier(Scope::Sharded, deadline).await.unwrap();
    let (page, _) =
        node.list(Scope::Sharded, ListRequest { prefix: "a".into(), after: None, limit: 9 }, deadline).await.unwrap();
    assert_eq!(page.items, [("abc".into(), item.clone().unwrap())]);
    assert!(item.unwrap().expires.is_some());

    // Shorten the TTL, so that the watch sees the key expire.
    let renewal = Update { action: Action::Renew { ttl: TimeDelta(1_000) }, ..Update::delete("abc") };
    assert_eq!(write(renewal).await, (GroupId::Shard(1), lease_revision));
    let mut changes_seen = Vec::new();
    while changes_seen.len() < 2 {
        let batch = node.changes(Scope::Sharded, "a", &cursor, &mut hold).await.unwrap().unwrap();
        changes_seen.extend(batch.changes.into_iter().map(|(change, _)| change.kind));
        cursor = batch.next;
    }
    assert_eq!(changes_seen, [ChangeKind::Set("new".into()), ChangeKind::Expired]);

    let is_format_raised = |groups: &Vec<shards::GroupStatus>| {
        groups.iter().all(|group| group.reading.disk.usage().format == NEWEST_FORMAT)
    };
    eventually("the format is raised", async || node.status().await.ok().filter(is_format_raised)).await;
}

/// The barrier is polled only once, so a group that it would query after another one never sees a read.
#[tokio::test]
async fn barrier_queries_all_shards_at_once() {
    let (config, _dir) = generate_single_node::<GroupDaemon>(ClusterPlan { shards: Some(4), ..ClusterPlan::default() });
    GroupDaemon::init(&config).unwrap();
    let running_groups = shards::start(&config, 4, None).await.unwrap();
    let node = &running_groups.handle;
    let deadline = Instant::now() + TIMEOUT;
    node.barrier(Scope::Sharded, deadline).await.unwrap();

    let mut barrier = std::pin::pin!(node.barrier(Scope::Sharded, deadline));
    assert!(futures_util::FutureExt::now_or_never(barrier.as_mut()).is_none());
    let has_served_both_barriers = |group: &&shards::GroupStatus| group.reading.observation.counters.reads == 2;
    eventually("all groups have served both barriers", async || {
        (node.status().await.unwrap().iter().filter(has_served_both_barriers).count() == 4).then_some(())
    })
    .await;

    let expired_deadline = Instant::now() - Duration::from_secs(1);
    assert_eq!(node.barrier(Scope::Sharded, expired_deadline).await, Err(shards::RequestError::ReadTimedOut));
}
