//! Opens the committed data directory and backup of each protocol. `testing::stored_formats` explains the fixtures.

use std::fmt::Debug;

use quorumscope_core::machine::kv::{KeyValue, Operation};
use quorumscope_core::machine::session::{Payload, Sessions};
use quorumscope_core::protocols::{hotstuff, hybrid, paxos, pbft, raft};
use quorumscope_node::runtime::settings;
use quorumscope_node::setup::backup::{self, TrustAnchor};
use quorumscope_node::setup::config::{NodeConfig, ProtocolKind};
use quorumscope_node::storage::disk::{DiskStore, StorableState};
use quorumscope_node::storage::store::Store as _;

use super::fixture::ordinary;
use crate::api::testing::stored_formats::{FORMAT_CHANGED, check_stored_format, describe_state};
use crate::daemon::Daemon;

#[tokio::test]
async fn raft_reads_its_files() {
    check_stored_format::<Daemon>("raft", ordinary(1, ProtocolKind::Raft), describe).await;
}

#[tokio::test]
async fn paxos_reads_its_files() {
    check_stored_format::<Daemon>("paxos", ordinary(1, ProtocolKind::Paxos), describe).await;
}

#[tokio::test]
async fn pbft_reads_its_files() {
    check_stored_format::<Daemon>("pbft", ordinary(1, ProtocolKind::Pbft), describe).await;
}

#[tokio::test]
async fn hotstuff_reads_its_files() {
    check_stored_format::<Daemon>("hotstuff", ordinary(1, ProtocolKind::HotStuff), describe).await;
}

#[tokio::test]
async fn hybrid_reads_its_files() {
    check_stored_format::<Daemon>("hybrid", ordinary(1, ProtocolKind::Hybrid), describe).await;
}

fn describe(config: &NodeConfig, backup_file: &[u8]) -> Vec<String> {
    [describe_store(config), describe_backup(config, backup_file)].concat()
}

fn describe_store(config: &NodeConfig) -> Vec<String> {
    match config.cluster.protocol {
        ProtocolKind::Raft => describe_image::<raft::HardState>(config),
        ProtocolKind::Paxos => describe_image::<paxos::HardState>(config),
        ProtocolKind::Pbft => describe_image::<pbft::HardState>(config),
        ProtocolKind::HotStuff => describe_image::<hotstuff::HardState>(config),
        ProtocolKind::Hybrid => describe_image::<hybrid::HardState>(config),
    }
}

fn describe_image<H: StorableState + Debug>(config: &NodeConfig) -> Vec<String> {
    let mut store = DiskStore::<H>::new(settings::disk(&config.replica()));
    let image = store.open().expect(FORMAT_CHANGED);
    let mut lines = vec![format!("{:?}", (image.format, image.incarnation, image.base)), format!("{:?}", image.hard)];
    for entry in image.log {
        let payload = Payload::decode(&entry.payload);
        lines.push(format!("{entry:?} {payload:?}"));
        if let Some(Payload::Command { command, .. }) = payload {
            lines.push(format!("{:?}", Operation::decode(&command)));
        }
    }

    let snapshot = image.snapshot.expect(FORMAT_CHANGED);
    if config.cluster.protocol.is_byzantine() {
        // The protocol converts its checkpoint to a tree before it restores it.
        snapshot.data.tree().expect(FORMAT_CHANGED);
    }
    lines.push(describe_state(Sessions::<KeyValue>::default(), &snapshot));
    lines
}

fn describe_backup(config: &NodeConfig, backup_file: &[u8]) -> Vec<String> {
    let (protocol, snapshot) = backup::decode(backup_file).expect(FORMAT_CHANGED);
    let trust = TrustAnchor { cluster: config.cluster.clone(), voters: None };
    let verified = backup::verify(backup_file, protocol.is_byzantine().then_some(&trust)).expect(FORMAT_CHANGED);
    vec![format!("backup of {protocol}: {verified:?}"), describe_state(Sessions::<KeyValue>::default(), &snapshot)]
}
