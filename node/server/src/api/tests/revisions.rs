//! Tests of revisions through the node handles, below the REST API: format upgrades, restores and sharded nodes.

use std::time::Duration;

use quorumscope_core::machine::kv::{
    Action, ChangeKind, Condition, Cursor, ListRequest, Update, WatchError, WriteResult,
};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::types::TimeDelta;
use quorumscope_federation::shard::{Command, GroupId, ShardRequest, ShardResponse, Slot};
use tempfile::TempDir;
use tokio::time::Instant;

use super::{TIMEOUT, free_base, until};
use crate::shards::{self, Scope};
use crate::{Daemon, Handle, NEWEST_FORMAT, OLDEST_FORMAT};
use quorumscope_node::setup::backup;
use quorumscope_node::setup::config::{NodeConfig, ProtocolKind};
use quorumscope_node::setup::keys::{self, ClusterPlan};

/// Generates the configuration for a single-node cluster.
pub(super) fn generate(plan: ClusterPlan) -> (NodeConfig, TempDir) {
    let dir = TempDir::new().unwrap();
    let files = keys::generate(dir.path(), &ClusterPlan { nodes: 1, port: free_base(), ..plan }).unwrap();
    let mut config = NodeConfig::load_with(&files[0], []).unwrap();
    (config.node.segment_bytes, config.consensus.election_timeout) = (Some(1 << 20), Some(Duration::from_millis(150)));
    (config, dir)
}

fn init_as(config: &NodeConfig, format: u8) {
    let mut older = config.clone();
    older.node.max_format = Some(format);
    Daemon::init(&older).unwrap();
}

async fn write(node: &Handle, update: Update) -> u64 {
    let updated = until(async || node.update(update.clone(), None).await.ok()).await;
    let WriteResult::Done { revision, .. } = updated.written else { panic!("{updated:?}") };
    revision
}

/// A format upgrade goes through the log, and changes neither revisions nor the history.
#[tokio::test]
async fn conditional_write_and_watch_span_format_upgrade() {
    for protocol in [ProtocolKind::Raft, ProtocolKind::Pbft] {
        let (config, _dir) = generate(ClusterPlan { protocol, ..ClusterPlan::default() });
        init_as(&config, OLDEST_FORMAT);
        let daemon = Daemon::start(config).await.unwrap();
        let node = daemon.node();
        let first = write(node, Update::set("x", "old")).await;
        let listed = node
            .list(ListRequest { prefix: String::new(), after: None, limit: 9 }, ReadConsistency::Index)
            .await
            .unwrap();
        assert!(matches!(&listed.page.items[..], [(key, item)] if key == "x" && item.revision == first));
        node.upgrade_format(NEWEST_FORMAT).await.unwrap();
        let revision = write(node, Update::set("x", vec![0xff]).when(Condition::revision(first))).await;
        assert_eq!(node.get("x".into(), ReadConsistency::Index).await.unwrap().item.unwrap().revision, revision);
        let run = node.changes("", &listed.cursor, &mut Default::default()).await.unwrap().unwrap();
        assert!(matches!(&run.changes[..], [(change, _)] if change.revision == revision));
    }
}

#[tokio::test]
async fn revisions_increase_across_repeated_restores() {
    let (config, _dir) = generate(ClusterPlan::default());
    Daemon::init(&config).unwrap();
    let daemon = Daemon::start(config).await.unwrap();
    let kept = write(daemon.node(), Update::set("x", "1")).await;
    let saved = backup::encode(ProtocolKind::Raft, &daemon.node().backup().await.unwrap());
    let mut highest = write(daemon.node(), Update::set("x", "2")).await;
    for _ in 0..2 {
        let (config, _dir) = generate(ClusterPlan { backup: backup::name(&saved).ok(), ..ClusterPlan::default() });
        Daemon::restore(&config, &saved).unwrap();
        let daemon = Daemon::start(config).await.unwrap();
        let revision = write(daemon.node(), Update::set("x", "3").when(Condition::revision(kept))).await;
        assert!(revision > highest, "{revision} follows {highest}");
        let last = daemon.node().update(Update::delete("x"), None).await.unwrap();
        let WriteResult::Done { revision, .. } = last.written else { panic!("{last:?}") };
        let run = daemon.node().commits_after(last.index.previous(), &mut Default::default()).await.unwrap().unwrap();
        assert_eq!((run.effects[0].index, run.effects[0].change.revision), (last.index, revision));
        let stale = daemon.node().check_cursor(&Cursor::after(highest)).await;
        assert!(matches!(stale, Some(Err(WatchError::Gone { .. }))));
        highest = revision;
    }
}

/// A sharded node upgrades its format on request, and a watch sees a key expire after its range has moved.
#[tokio::test]
async fn upgraded_shard_reports_expiry_after_move() {
    let (config, _dir) = generate(ClusterPlan { shards: Some(2), ..ClusterPlan::default() });
    init_as(&config, OLDEST_FORMAT);
    let launched = shards::start(&config, 2, None).await.unwrap();
    let (node, deadline) = (&launched.handle, Instant::now() + TIMEOUT);
    let write = async |update| match node.update(Scope::Sharded, update, None, deadline).await {
        Ok((group, ShardResponse::Written(WriteResult::Done { revision, .. }))) => (group, revision),
        other => panic!("{other:?}"),
    };
    let (_, first) = write(Update::set("abc", "old")).await;
    node.request(|_| GroupId::Global, ShardRequest::Command(Command::Upgrade(NEWEST_FORMAT)), deadline).await.unwrap();
    let (mut cursor, mut hold) = node.cursor(Scope::Sharded, deadline).await.unwrap();
    let lease = Update {
        action: Action::Set { value: "new".into(), ttl: Some(TimeDelta::from_secs(900)) },
        ..Update::delete("abc")
    };
    let (_, token) = write(lease.when(Condition::revision(first))).await;
    node.request(|_| GroupId::Global, ShardRequest::Command(Command::Move(Slot::of("abc"), 1)), deadline)
        .await
        .unwrap();
    let is_moved = |(group, _): &(GroupId, _)| *group == GroupId::Shard(1);
    let (_, item) = until(async || node.get(Scope::Sharded, "abc".into(), deadline).await.ok().filter(is_moved)).await;
    node.barrier(Scope::Sharded, deadline).await.unwrap();
    let (page, _) =
        node.list(Scope::Sharded, ListRequest { prefix: "a".into(), after: None, limit: 9 }, deadline).await.unwrap();
    assert_eq!(page.items, [("abc".into(), item.clone().unwrap())]);
    assert!(item.unwrap().expires.is_some());
    let renewal = Update { action: Action::Renew { ttl: TimeDelta(1_000) }, ..Update::delete("abc") };
    assert_eq!(write(renewal).await, (GroupId::Shard(1), token));
    let mut heard = Vec::new();
    while heard.len() < 2 {
        let run = node.changes(Scope::Sharded, "a", &cursor, &mut hold).await.unwrap().unwrap();
        heard.extend(run.changes.into_iter().map(|(change, _)| change.kind));
        cursor = run.next;
    }
    assert_eq!(heard, [ChangeKind::Set("new".into()), ChangeKind::Expired]);
    let is_raised =
        |groups: &Vec<shards::GroupStatus>| groups.iter().all(|it| it.reading.disk.usage().format == NEWEST_FORMAT);
    until(async || node.status().await.ok().filter(is_raised)).await;
}

/// The barrier is polled only once, so a group that it would query after another one never sees a read.
#[tokio::test]
async fn barrier_queries_all_shards_at_once() {
    let (config, _dir) = generate(ClusterPlan { shards: Some(4), ..ClusterPlan::default() });
    Daemon::init(&config).unwrap();
    let launched = shards::start(&config, 4, None).await.unwrap();
    let (node, deadline) = (&launched.handle, Instant::now() + TIMEOUT);
    node.barrier(Scope::Sharded, deadline).await.unwrap();
    let mut barrier = std::pin::pin!(node.barrier(Scope::Sharded, deadline));
    assert!(futures_util::FutureExt::now_or_never(barrier.as_mut()).is_none());
    let has_read = |group: &&shards::GroupStatus| group.reading.now.counters.reads == 2;
    until(async || (node.status().await.unwrap().iter().filter(has_read).count() == 4).then_some(())).await;

    let passed = Instant::now() - Duration::from_secs(1);
    assert_eq!(node.barrier(Scope::Sharded, passed).await, Err(shards::RequestError::ReadTimedOut));
}
