//! Tests of revisions through the node handles, below the REST API: format upgrades and restores.

use quorumscope_core::machine::kv::{Condition, Cursor, ListRequest, Update, WatchError, WriteResult};
use quorumscope_core::protocol::ReadConsistency;

use super::common::{generate, init_as};
use super::until;
use crate::{Daemon, Handle, NEWEST_FORMAT, OLDEST_FORMAT};
use quorumscope_node::setup::backup;
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;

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
