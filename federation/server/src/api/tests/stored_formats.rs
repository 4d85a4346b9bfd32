//! Opens the committed data directories and backups. `common::stored_formats` explains the fixtures.

use quorumscope_federation::cluster::ClusterState;
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::shard::{Group, GroupId, Settings};
use quorumscope_node::setup::backup::groups::GroupsBackup;
use quorumscope_node::setup::config::NodeConfig;

use super::common::fixture::{federated, sharded};
use super::common::stored_formats::{FORMAT_CHANGED, check_stored_format, describe_state};

#[tokio::test]
async fn shards_read_their_files() {
    check_stored_format("shards", sharded(1), describe).await;
}

#[tokio::test]
async fn federation_reads_its_files() {
    check_stored_format("federation", federated(1), describe).await;
}

/// The groups have Raft's stores, and the backup shows their states.
fn describe(_: &NodeConfig, saved: &[u8]) -> Vec<String> {
    match GroupsBackup::decode(saved).expect(FORMAT_CHANGED).expect(FORMAT_CHANGED) {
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
