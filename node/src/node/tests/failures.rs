//! Bad commands, bugs in the state machine and wrong data directories get a clear error and lose nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use quorumscope_harness::asynchronous::{wait_until, with_timeout};
use serde::{Deserialize, Serialize};

use super::{Bank, Deposit, cluster_size, deposit, start_bank_cluster, total_balance, under_each_protocol};
use crate::testing::TestCluster;
use crate::{Config, Context, MAX_COMMAND_BYTES, Node, NodeError, ProtocolKind, Rejection, RequestError, StateMachine};
use crate::{SnapshotError, Snapshotter, StoreError, UnknownOutcome};

const UNLUCKY_STEP: u64 = 13;

/// A counter whose `apply` panics halfway through [`UNLUCKY_STEP`], until the bug is fixed.
struct Counter {
    count: u64,
    is_fixed: bool,
}

impl StateMachine for Counter {
    type Command = u64;
    type Output = u64;

    fn apply(&mut self, step: u64, _: &Context) -> u64 {
        self.count += step;
        assert!(self.is_fixed || step != UNLUCKY_STEP, "an unlucky step");
        self.count
    }
}

impl Snapshotter for Counter {
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        self.count.save()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.count.restore(snapshot)
    }
}

async fn panic_stops_node_and_loses_nothing(protocol: ProtocolKind) {
    let is_fixed = Arc::new(AtomicBool::new(false));
    let shared_is_fixed = Arc::clone(&is_fixed);
    let new_counter = move || Counter { count: 0, is_fixed: shared_is_fixed.load(Relaxed) };
    let mut cluster = TestCluster::start(protocol, cluster_size(protocol), new_counter).await.unwrap();
    cluster.node(0).propose(1).await.unwrap();
    let node = cluster.node(cluster.leader().await.unwrap()).handle();
    let ((), mut updates) = node.subscribe(|_| ()).await.unwrap();

    let Err(RequestError::OutcomeUnknown(UnknownOutcome::Stopped(reason))) = node.propose(UNLUCKY_STEP).await else {
        panic!("the node must stop");
    };
    let crate::StopReason::StateMachine(message) = &reason else { panic!("{reason}") };
    assert!(message.contains("panicked while applying entry") && message.contains("an unlucky step"), "{message}");
    wait_until("the subscription ends", async || updates.next().await.is_none()).await;
    assert_eq!(node.read_stale(|counter| counter.count).await, Err(Rejection::Stopped(reason.clone())));
    assert_eq!(node.propose(1).await, Err(Rejection::Stopped(reason).into()));

    is_fixed.store(true, Relaxed);
    for index in 0..cluster_size(protocol).into() {
        cluster.restart(index).await.unwrap();
    }
    assert_eq!(cluster.node(0).propose(100).await.unwrap().output, 114);
}

under_each_protocol!(panic_stops_node_and_loses_nothing);

/// Version 2 adds the command `Double`, which version 1 cannot decode.
#[derive(Default, Serialize, Deserialize)]
struct Register<const VERSION: u8>(u64);

#[derive(Serialize, Deserialize)]
enum CommandV1 {
    Set(u64),
}

#[derive(Serialize, Deserialize)]
enum CommandV2 {
    Set(u64),
    Double,
}

impl StateMachine for Register<1> {
    type Command = CommandV1;
    type Output = ();

    fn apply(&mut self, CommandV1::Set(value): CommandV1, _: &Context) {
        self.0 = value;
    }
}

impl StateMachine for Register<2> {
    type Command = CommandV2;
    type Output = ();

    fn apply(&mut self, command: CommandV2, _: &Context) {
        self.0 = if let CommandV2::Set(value) = command { value } else { 2 * self.0 };
    }
}

#[tokio::test]
async fn old_version_stops_at_new_command_and_continues_after_upgrade() {
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 3, Register::<2>::default).await.unwrap();
    cluster.node(2).propose(CommandV2::Set(21)).await.unwrap();
    cluster.kill(2).await;
    cluster.node(0).propose(CommandV2::Double).await.unwrap();
    let old_node = Node::start(cluster.config(2).clone(), Register::<1>::default).await.unwrap();
    let reason = with_timeout("the node stops", old_node.stopped()).await.to_string();
    assert!(reason.starts_with("this version of Register cannot decode the command in entry"), "{reason}");
    old_node.shutdown().await;
    cluster.restart(2).await.unwrap();
    assert_eq!(cluster.node(2).read(|register| register.0).await, Ok(42));
}

#[tokio::test]
async fn oversized_command_is_rejected_and_largest_is_applied() {
    let cluster = start_bank_cluster(ProtocolKind::Raft).await;
    let encoding_overhead = 11;
    let deposit_of_size = |bytes: usize| Deposit("x".repeat(bytes - encoding_overhead), 1);
    let bytes = MAX_COMMAND_BYTES as u64 + 1;
    let limit = MAX_COMMAND_BYTES as u64;
    for node in cluster.running() {
        assert_eq!(
            node.propose(deposit_of_size(MAX_COMMAND_BYTES + 1)).await,
            Err(Rejection::TooLarge { bytes, limit }.into())
        );
        node.propose(deposit_of_size(MAX_COMMAND_BYTES)).await.unwrap();
    }
    assert_eq!(cluster.node(0).read(total_balance).await, Ok(3));
}

#[tokio::test]
async fn oversized_output_is_reported_on_every_node() {
    #[derive(Default, Serialize, Deserialize)]
    struct LargeOutput;

    impl StateMachine for LargeOutput {
        type Command = usize;
        type Output = String;

        fn apply(&mut self, bytes: usize, _: &Context) -> String {
            "x".repeat(bytes)
        }
    }

    let cluster = TestCluster::start(ProtocolKind::Raft, 3, LargeOutput::default).await.unwrap();
    for node in cluster.running() {
        let error = node.propose(9 << 20).await.unwrap_err();
        assert!(matches!(error, RequestError::InvalidOutput { .. }) && error.to_string().contains("4 MiB"), "{error}");
    }
}

#[tokio::test]
async fn membership_change_without_quorum_is_not_reported_as_done() {
    let mut cluster = start_bank_cluster(ProtocolKind::Raft).await;
    cluster.kill(1).await;
    cluster.kill(2).await;
    cluster.kill(0).await;
    let mut config = cluster.config(0).clone();
    config.consensus.request_timeout = Some(std::time::Duration::from_millis(200));
    // This node cannot know whether the others have added n4.
    let lone_node = Node::start(config, Bank::default).await.unwrap();
    assert_eq!(lone_node.change_voters(&[], &[crate::NodeId(4)], None).await, Err(Rejection::Unavailable.into()));
}

#[tokio::test]
async fn panic_in_hook_is_reported() {
    struct PanickingHooks;

    impl crate::Hooks for PanickingHooks {
        fn on_leader(&mut self, _: Option<crate::NodeId>, _: crate::Term) {
            panic!("a bug");
        }
    }

    let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, Bank::default).await.unwrap();
    cluster.kill(0).await;
    let node = Node::start_with_hooks(cluster.config(0).clone(), Bank::default, PanickingHooks).await.unwrap();
    assert!(with_timeout("the node stops", node.stopped()).await.to_string().contains("panicked"));
}

#[tokio::test]
async fn data_directory_of_another_state_machine_is_rejected() {
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, Bank::default).await.unwrap();
    cluster.node(0).propose(deposit(5)).await.unwrap();
    cluster.kill(0).await;
    let config = cluster.config(0).clone();
    let error = Node::start(config.clone(), Register::<1>::default).await.unwrap_err().to_string();
    assert!(error.contains("raft `Bank`") && error.contains("raft `Register`"), "{error}");
    assert!(matches!(Node::<Register<1>>::init(&config), Err(NodeError::Store(StoreError::Formatted))));
    cluster.restart(0).await.unwrap();
    assert_eq!(cluster.node(0).read(total_balance).await, Ok(5));
}

#[tokio::test]
async fn unreadable_snapshot_fails_start() {
    #[derive(Default, Serialize, Deserialize)]
    struct Register(u64, String);

    impl StateMachine for Register {
        type Command = CommandV1;
        type Output = ();

        fn apply(&mut self, _: CommandV1, _: &Context) {}
    }

    let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, self::Register::<1>::default).await.unwrap();
    let node = cluster.node(0);
    super::propose_until_snapshot(node, async || _ = node.propose(CommandV1::Set(9)).await.unwrap()).await;
    cluster.take(0).unwrap().shutdown().await;
    let error = Node::start(cluster.config(0).clone(), Register::default).await.unwrap_err().to_string();
    assert!(error.starts_with("the snapshot cannot be restored: invalid type: integer"), "{error}");
    cluster.restart(0).await.unwrap();
    assert_eq!(cluster.node(0).read(|register| register.0).await, Ok(9));
}

#[tokio::test]
async fn start_rejects_missing_store_and_invalid_settings() {
    let dir = tempfile::tempdir().unwrap();
    let config = Config::generate(dir.path(), &Default::default()).unwrap().remove(0);
    let start_error = async |change: fn(&mut Config)| {
        let mut config = config.clone();
        change(&mut config);
        Node::start(config, Bank::default).await.unwrap_err().to_string()
    };
    assert!(start_error(|_| ()).await.contains("call `Node::init`"));
    assert!(start_error(|config| config.consensus.snapshot_threshold = Some(0)).await.contains("is zero"));
}
