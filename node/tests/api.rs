//! Checks from outside the crate that an application can name every part of its errors, without a hidden module.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use quorumscope_node::causes::{Damage, EntropyError, KeyFileError, LogBase, LogGap, RepairRejection};
use quorumscope_node::config::*;
use quorumscope_node::testing::TestCluster;
use quorumscope_node::*;

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Divider;

impl StateMachine for Divider {
    type Command = u64;
    type Output = u64;

    fn apply(&mut self, divisor: u64, _: &Context) -> u64 {
        60 / divisor
    }
}

/// The variants' constructors have these types.
#[test]
fn errors_hold_only_public_types() {
    let _: [fn(String) -> NodeError; 3] = [NodeError::Input, NodeError::StateMachine, NodeError::System];
    let _: [fn(PathBuf) -> NodeError; 2] = [NodeError::NotInitialized, NodeError::StillRunning];
    let _: fn(SocketAddr, io::Error) -> NodeError = NodeError::Listen;
    let _: fn(StoreError) -> NodeError = NodeError::Store;
    let _: fn(Damage) -> StoreError = StoreError::Damaged;
    let _: fn(LogGap) -> StoreError = StoreError::Gap;
    let _: fn(RepairRejection) -> StoreError = StoreError::RepairRejected;
    let _: fn(LogBase) -> RepairRejection = RepairRejection::Behind;
    let _: fn(EntropyError) -> KeysError = KeysError::Entropy;
    let _: fn(KeyFileError) -> KeysError = KeysError::Key;

    let error = NodeError::Listen(([127, 0, 0, 1], 7201).into(), io::ErrorKind::AddrInUse.into());
    assert!(error.to_string().ends_with("change listen_peer"), "{error}");
}

/// With both glob imports, a second `Role` would be ambiguous.
#[tokio::test]
async fn roles_and_stop_reasons_are_distinct_enums() {
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, Divider::default).await.unwrap();
    assert_eq!(cluster.config(0).cluster.members[0].role, InitialRole::Voter);
    let handle = cluster.node(0).handle();
    handle.propose(5).await.unwrap();
    assert_eq!(handle.status().await.unwrap().role, Role::Leader);
    cluster.restart(0).await.unwrap();
    assert_eq!(handle.stopped().await, StopReason::Shutdown);

    cluster.node(0).propose(0).await.unwrap_err();
    assert!(matches!(cluster.node(0).stopped().await, StopReason::StateMachine(_)));
}
