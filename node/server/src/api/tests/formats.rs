//! Tests that data in an unsupported format is rejected and left unchanged.
//!
//! The fixtures were written by builds that preceded the first release.

use std::fs;

use quorumscope_harness::asynchronous::wait_until;
use quorumscope_node::setup::backup::{self, BackupError};
use quorumscope_node::setup::keys::ClusterPlan;

use super::{Cluster, ProtocolKind};
use crate::api::testing::formats::fixture_path;
use crate::api::testing::generate_single_node;
use crate::{Daemon, NEWEST_FORMAT, OLDEST_FORMAT};

#[test]
fn older_backup_is_rejected_before_formatting() {
    let (config, _dir) = generate_single_node::<Daemon>(ClusterPlan::default());
    let saved = fs::read(fixture_path("backup-1")).unwrap();
    assert_eq!(backup::name(&saved), Err(BackupError::Version(1)));
    let error = Daemon::restore(&config, &saved).unwrap_err().to_string();
    assert!(error.contains(&BackupError::Version(1).to_string()), "{error}");
    assert!(!config.node.data.exists());
}

/// A Byzantine replica can skip the check of `admin upgrade`.
#[tokio::test]
async fn unsupported_upgrade_does_not_stop_byzantine_replicas() {
    for protocol in [ProtocolKind::Pbft, ProtocolKind::HotStuff, ProtocolKind::Hybrid] {
        let cluster = Cluster::start_in_format(OLDEST_FORMAT, 1, protocol, |_| {}).await;
        let mut client = cluster.client();
        client.set("x", "1", None).await.unwrap();
        cluster.daemons[0].as_ref().unwrap().node().upgrade_format(NEWEST_FORMAT + 1).await.unwrap();
        client.set("x", "2", None).await.unwrap();
        wait_until("the node has the newest format", async || {
            client.status_of(cluster.url(0)).await.unwrap()["format"] == NEWEST_FORMAT
        })
        .await;
    }
}
