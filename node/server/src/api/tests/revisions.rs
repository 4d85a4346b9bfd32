//! Tests of revisions through the node handles, below the REST API: format upgrades and restores.

use quorumscope_core::machine::kv::{Condition, Cursor, ListRequest, Update, WatchError, WriteResult};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_harness::asynchronous::eventually;
use quorumscope_node::setup::backup;
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;

use crate::api::testing::{generate_single_node, init_with_format};
use crate::{Daemon, Handle, NEWEST_FORMAT, OLDEST_FORMAT};

async fn write_and_get_revision(node: &Handle, update: Update) -> u64 {
    let updated = eventually("the write succeeds", async || node.update(update.clone(), None).await.ok()).await;
    let WriteResult::Done { revision, .. } = updated.written else { panic!("{updated:?}") };
    revision
}

/// A format upgrade goes through the log, and changes neither revisions nor the history.
#[tokio::test]
async fn conditional_write_and_watch_span_format_upgrade() {
    for protocol in [ProtocolKind::Raft, ProtocolKind::Pbft] {
        let (config, _dir) = generate_single_node::<Daemon>(ClusterPlan { protocol, ..ClusterPlan::default() });
        init_with_format::<Daemon>(&config, OLDEST_FORMAT);
        let daemon = Daemon::start(config).await.unwrap();
        let node = daemon.node();
        let first_revision = write_and_get_revision(node, Update::set("x", "old")).await;
        let listed = node
            .list(ListRequest { prefix: String::new(), after: None, limit: 9 }, ReadConsistency::Index)
            .await
            .unwrap();
        assert!(matches!(&listed.page.items[..], [(key, item)] if key == "x" && item.revision == first_revision));

        node.upgrade_format(NEWEST_FORMAT).await.unwrap();
        let revision =
            write_and_get_revision(node, Update::set("x", vec![0xff]).when(Condition::revision(first_revision))).await;
        assert_eq!(node.get("x".into(), ReadConsistency::Index).await.unwrap().item.unwrap().revision, revision);
        let batch = node.changes("", &listed.cursor, &mut Default::default()).await.unwrap().unwrap();
        assert!(matches!(&batch.changes[..], [(change, _)] if change.revision == revision));
    }
}

#[tokio::test]
async fn revisions_increase_across_repeated_restores() {
    let (config, _dir) = generate_single_node::<Daemon>(ClusterPlan::default());
    Daemon::init(&config).unwrap();
    let daemon = Daemon::start(config).await.unwrap();
    let backed_up_revision = write_and_get_revision(daemon.node(), Update::set("x", "1")).await;
    let backup_file = backup::encode(ProtocolKind::Raft, &daemon.node().backup().await.unwrap());
    let mut highest_revision = write_and_get_revision(daemon.node(), Update::set("x", "2")).await;
    for _ in 0..2 {
        let (config, _dir) = generate_single_node::<Daemon>(ClusterPlan {
            backup: backup::name(&backup_file).ok(),
            ..ClusterPlan::default()
        });
        Daemon::restore(&config, &backup_file).unwrap();
        let daemon = Daemon::start(config).await.unwrap();
        let revision =
            write_and_get_revision(daemon.node(), Update::set("x", "3").when(Condition::revision(backed_up_revision)))
                .await;
        assert!(revision > highest_revision, "{revision} follows {highest_revision}");

        let deletion = daemon.node().update(Update::delete("x"), None).await.unwrap();
        let WriteResult::Done { revision, .. } = deletion.written else { panic!("{deletion:?}") };
        let batch =
            daemon.node().commits_after(deletion.index.previous(), &mut Default::default()).await.unwrap().unwrap();
        assert_eq!((batch.effects[0].index, batch.effects[0].change.revision), (deletion.index, revision));

        let stale_cursor_check = daemon.node().check_cursor(&Cursor::after(highest_revision)).await;
        assert!(matches!(stale_cursor_check, Some(Err(WatchError::Gone { .. }))));
        highest_revision = revision;
    }
}
