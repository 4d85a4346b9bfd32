//! Opens the committed data directories and backups. `testing::stored_formats` explains the fixtures.

use quorumscope_federation::cluster::ClusterState;
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::shard::{Group, GroupId, Settings};
use quorumscope_node::setup::backup::groups::GroupsBackup;
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_server::api::testing::stored_formats::{FORMAT_CHANGED, check_stored_format, describe_state};

use super::fixture::{federated, sharded};
use crate::GroupDaemon;

#[tokio::test]
async fn shards_read_their_files() {
    check_stored_format::<GroupDaemon>("shards", sharded(1), describe_backup).await;
}

#[tokio::test]
async fn federation_reads_its_files() {
    check_stored_format::<GroupDaemon>("federation", federated(1), describe_backup).await;
}

/// Describes the state of each group in a backup. The data directories hold ordinary Raft stores.
fn describe_backup(_: &NodeConfig, backup_bytes: &[u8]) -> Vec<String> {
    match GroupsBackup::decode(backup_bytes).expect(FORMAT_CHANGED).expect(FORMAT_CHANGED) {
        GroupsBackup::Shards { keys, groups } => vec![
            format!("backup of {keys} keys"),
            describe_state(Group::new(GroupId::Global, Settings::new(1)), &groups[0]),
            describe_state(Group::new(GroupId::Shard(1), Settings::new(1)), &groups[1]),
        ],
        GroupsBackup::Federation { parts, .. } => vec![
            format!("backup of {} agents on level {:?}", parts[0].agents, parts[0].level),
            format!("{:?}", parts[0].groups[0].data.decode::<ClusterState>().expect(FORMAT_CHANGED)),
            describe_state(DataGroup::default(), &parts[0].groups[1]),
        ],
    }
}
