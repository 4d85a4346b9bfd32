//! Tests that data in an unsupported format is rejected and left unchanged.
//!
//! The fixtures were written by builds that preceded the first release.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::revisions::generate;
use super::{Cluster, ProtocolKind, until};
use crate::{Daemon, GroupDaemon, NEWEST_FORMAT, NodeError, OLDEST_FORMAT, StoreError};
use quorumscope_node::setup::backup::{self, BackupError};
use quorumscope_node::setup::keys::ClusterPlan;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures").join(name)
}

/// Returns all paths under `dir`, with the content of each file.
fn tree(dir: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut found = BTreeMap::new();
    for entry in dir.read_dir().unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(tree(&path));
        }
        found.insert(path.clone(), fs::read(path).ok());
    }
    found
}

#[tokio::test]
async fn older_data_directory_is_rejected_and_unchanged() {
    for (shards, store) in [(None, ""), (Some(2), "global")] {
        let (config, _dir) = generate(ClusterPlan { shards, ..ClusterPlan::default() });
        let data = config.node.data.clone();
        fs::create_dir_all(data.join(store)).unwrap();
        for file in fixture("format-1").read_dir().unwrap() {
            let file = file.unwrap();
            fs::copy(file.path(), data.join(store).join(file.file_name())).unwrap();
        }
        let before = tree(&data);
        let error = match shards {
            None => Daemon::start(config).await.err(),
            Some(_) => GroupDaemon::start(config).await.err(),
        };
        let Some(NodeError::Store(error)) = error else { panic!("{error:?}") };
        assert_eq!(error, StoreError::OlderFormat { found: 1, oldest: OLDEST_FORMAT });
        assert!(error.to_string().ends_with("write the data to a new cluster"));
        assert!(tree(&data) == before, "the data directory has changed");
    }
}

#[test]
fn older_backup_is_rejected_before_formatting() {
    let (config, _dir) = generate(ClusterPlan::default());
    let saved = fs::read(fixture("backup-1")).unwrap();
    assert_eq!(backup::name(&saved), Err(BackupError::Version(1)));
    let error = Daemon::restore(&config, &saved).unwrap_err().to_string();
    assert!(error.contains(&BackupError::Version(1).to_string()), "{error}");
    assert!(!config.node.data.exists());
}

/// A Byzantine replica can skip the check of `admin upgrade`.
#[tokio::test]
async fn unsupported_upgrade_does_not_stop_byzantine_replicas() {
    for protocol in [ProtocolKind::Pbft, ProtocolKind::HotStuff, ProtocolKind::Hybrid] {
        let cluster = Cluster::in_format(OLDEST_FORMAT, 1, protocol, |_| {}).await;
        let mut client = cluster.client();
        client.set("x", "1", None).await.unwrap();
        cluster.daemons[0].as_ref().unwrap().node().upgrade_format(NEWEST_FORMAT + 1).await.unwrap();
        client.set("x", "2", None).await.unwrap();
        until(async || (client.status_of(cluster.url(0)).await.unwrap()["format"] == NEWEST_FORMAT).then_some(()))
            .await;
    }
}
