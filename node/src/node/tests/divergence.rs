//! Replicas that disagree do not both keep serving, and a corrected binary recovers them.

use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use quorumscope_core::driver::client_of;
use quorumscope_core::machine::user::{Announcement, Control, Hashes, Scope, encode_command};
use quorumscope_harness::asynchronous::with_timeout;
use serde::{Deserialize, Serialize};

use super::{impl_queue_machine, start_confirmed_cluster, under_each_protocol, wait_for_status};
use crate::ProtocolKind::{self, HotStuff, Hybrid, Pbft, Raft};
use crate::runtime::handle::Command;
use crate::testing::TestCluster;
use crate::{Context, LogIndex, NodeId, Rejection, SnapshotError, Snapshotter, Stall, StateMachine};

/// Counts the jobs below a limit. No output reveals the limit.
#[derive(Default, Serialize, Deserialize)]
struct Queue<const LIMIT: u64>(u64);
impl_queue_machine!(Queue<1000>, |state, size: u64| -> () { state.0 += u64::from(size < 1000) });
impl_queue_machine!(Queue<10>, |state, size: u64| -> () { state.0 += u64::from(size < 10) });

#[track_caller]
fn assert_diverged(reason: &crate::StopReason) {
    assert!(matches!(reason, crate::StopReason::Diverged { .. }), "{reason}");
    let reason = reason.to_string();
    assert!(reason.starts_with("this node has diverged") && reason.contains("at index"), "{reason}");
}

async fn differing_node_stops_and_recovers(protocol: ProtocolKind) {
    let mut cluster = start_confirmed_cluster(protocol, Queue::<1000>::default).await;
    let divergent = cluster.restart_as(2, Queue::<10>::default).await.unwrap();
    assert_eq!(divergent.read(|queue| queue.0).await, Ok(0));
    // The commands make a snapshot due, which must not replace the log.
    try_join_all((0..110).map(|_| cluster.node(0).propose(50))).await.unwrap();
    assert_diverged(&with_timeout("the node stops", divergent.stopped()).await);
    divergent.shutdown().await;
    cluster.restart(2).await.unwrap();
    for node in cluster.running() {
        assert_eq!(node.read(|queue| queue.0).await, Ok(110));
    }
}

under_each_protocol!(
    #[ignore = "waits for timeouts or restarts"]
    differing_node_stops_and_recovers
);

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn new_rule_serves_no_read_from_old_commands() {
    for nodes in [1, 3] {
        let mut cluster = TestCluster::start(Raft, nodes, Queue::<1000>::default).await.unwrap();
        cluster.node(0).propose(50).await.unwrap();
        let divergent = cluster.restart_as(0, Queue::<10>::default).await.unwrap();
        let Err(Rejection::Stopped(reason)) = divergent.read(|queue| queue.0).await else {
            panic!("the node must stop")
        };
        assert_diverged(&reason);
        divergent.shutdown().await;
        cluster.restart(0).await.unwrap();
        assert_eq!(cluster.node(0).read(|queue| queue.0).await, Ok(1));
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn divergence_names_the_undecodable_command() {
    #[derive(Default, Serialize, Deserialize)]
    struct Flags(u64);
    impl_queue_machine!(Flags, |state, _flag: bool| -> () { state.0 += 1 });

    let mut cluster = start_confirmed_cluster(Pbft, Queue::<1000>::default).await;
    let divergent = cluster.restart_as(2, Flags::default).await.unwrap();
    assert_eq!(divergent.read(|flags| flags.0).await, Ok(0));
    cluster.node(0).propose(50).await.unwrap();
    let reason = with_timeout("the node stops", divergent.stopped()).await.to_string();
    assert!(reason.contains("could not decode the command in entry"), "{reason}");
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn operator_can_accept_other_results() {
    let mut cluster = TestCluster::start(Raft, 1, Queue::<1000>::default).await.unwrap();
    cluster.node(0).propose(50).await.unwrap();
    // A start puts a check into the log.
    cluster.restart(0).await.unwrap();
    cluster.node(0).propose(50).await.unwrap();
    std::fs::write(cluster.config(0).node.data.join("accept-replay"), []).unwrap();
    for _ in 0..2 {
        let upgraded = cluster.restart_as(0, Queue::<10>::default).await.unwrap();
        assert_eq!(upgraded.read(|queue| queue.0).await, Ok(0));
        upgraded.kill().await;
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn without_agreeing_quorum_no_node_serves() {
    let mut cluster = TestCluster::start(Raft, 2, Queue::<1000>::default).await.unwrap();
    let divergent = cluster.restart_as(1, Queue::<10>::default).await.unwrap();
    divergent.propose(50).await.unwrap();
    let status = wait_for_status(&divergent, "reports the divergence", |status| {
        matches!(status.stall, Some(Stall::Diverged { .. }))
    })
    .await;
    let Some(Stall::Diverged { index }) = status.stall else { unreachable!() };
    let impatient_node = divergent.with_timeout(Duration::from_millis(200));
    assert_eq!(impatient_node.propose(1).await, Err(Rejection::Diverged { index }.into()));
    assert!(impatient_node.read(|queue| queue.0).await.is_err());
    divergent.kill().await;
    cluster.restart(1).await.unwrap();
    assert_eq!(cluster.node(1).read(|queue| queue.0).await, Ok(1));
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn observer_with_other_initial_state_stops_and_recovers() {
    let mut cluster = TestCluster::start(Raft, 1, Queue::<1000>::default).await.unwrap();
    cluster.node(0).propose(1).await.unwrap();
    let index = cluster.start_new_node().await.unwrap();
    std::fs::remove_file(cluster.config(index).node.data.join("initial-state")).unwrap();
    let divergent = cluster.restart_as(index, || Queue::<1000>(7)).await.unwrap();
    cluster.node(0).add_observer(divergent.id()).await.unwrap();
    assert_diverged(&with_timeout("the node stops", divergent.stopped()).await);
    divergent.kill().await;
    cluster.restart(index).await.unwrap();
    assert_eq!(cluster.node(index).read(|queue| queue.0).await, Ok(1));
}

/// Keeps one byte for each job in a file. Its output is the file's length, plus `output_offset`.
struct FileBackedQueue {
    path: PathBuf,
    output_offset: u64,
}
impl_queue_machine!(FileBackedQueue, |state, job: u8| -> u64 {
    let mut file = std::fs::File::options().append(true).open(&state.path).unwrap();
    file.write_all(&[job]).unwrap();
    file.metadata().unwrap().len() + state.output_offset
});

impl Snapshotter for FileBackedQueue {
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        Ok(std::fs::read(&self.path)?)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        Ok(std::fs::write(&self.path, snapshot)?)
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn retire_applies_once_and_rejects_other_results() {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    let state_dir = dir.path().to_owned();
    let file_count = std::sync::atomic::AtomicU32::new(0);
    let queue_in_new_file = move || {
        let path = state_dir.join(file_count.fetch_add(1, std::sync::atomic::Ordering::Relaxed).to_string());
        std::fs::write(&path, []).unwrap();
        FileBackedQueue { path, output_offset: 0 }
    };
    let mut cluster = TestCluster::start(Raft, 2, queue_in_new_file).await.unwrap();
    cluster.node(0).propose(0).await.unwrap();
    let file = cluster.node(0).read(|state| state.path.clone()).await.unwrap();
    cluster.kill(0).await;

    let retire = |offset| {
        crate::Node::retire(
            cluster.config(0),
            || FileBackedQueue { path: file.clone(), output_offset: offset },
            &[NodeId(2)],
            &backup,
        )
    };
    for _ in 0..2 {
        let error = retire(1).unwrap_err().to_string();
        assert!(error.contains("results differ") && !backup.exists(), "{error}");
    }
    retire(0).unwrap();
    let restored =
        TestCluster::restore(Raft, 1, move || FileBackedQueue { path: file.clone(), output_offset: 0 }, &backup)
            .await
            .unwrap();
    assert_eq!(restored.node(0).propose(0).await.unwrap().output, 2);
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn state_in_file_is_applied_once_and_outputs_are_compared() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_owned();
    let mut cluster =
        TestCluster::start(Raft, 1, move || FileBackedQueue { path: path.clone(), output_offset: 0 }).await.unwrap();
    cluster.node(0).propose(0).await.unwrap();
    cluster.restart(0).await.unwrap();
    assert_eq!(cluster.node(0).propose(0).await.unwrap().output, 2);
    let divergent =
        cluster.restart_as(0, || FileBackedQueue { path: file.path().into(), output_offset: 1 }).await.unwrap();
    assert_diverged(&with_timeout("the node stops", divergent.stopped()).await);
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn byzantine_voter_cannot_stop_the_others() {
    #[derive(Serialize, Deserialize)]
    struct Forged<const VERSION: u32>;

    impl<const VERSION: u32> StateMachine for Forged<VERSION> {
        type Command = String;
        type Output = ();

        const VERSION: u32 = VERSION;

        fn apply(&mut self, _: String, _: &Context) {}
    }

    for protocol in [Pbft, HotStuff, Hybrid] {
        let cluster = start_confirmed_cluster(protocol, Queue::<1000>::default).await;
        let attacker = &cluster.node(3).connection.replica;
        let submit_forged =
            |bytes| attacker.execute(Command { timeout: Duration::from_secs(120), ..Command::new(bytes) }, None);

        // The reports share a batch with the request, so they arrive before the honest ones.
        let next_index = cluster.node(3).propose(1).await.unwrap().index.0 + 1;
        let mut forged_commands = vec![Control::Check { scope: Scope::Format, from: LogIndex(u64::MAX) }.encode()];
        for check in (next_index..next_index + 12).map(LogIndex) {
            forged_commands.push(Control::Report { check, hashes: Some(Hashes::default()) }.encode());
        }
        forged_commands.push(Control::Announce(Announcement::for_machine::<Forged<9>>()).encode());
        forged_commands.push(encode_command::<Forged<1>>(&"not a number".into(), "").unwrap());
        forged_commands.push(encode_command::<Forged<9>>(&"too new".into(), "").unwrap());
        forged_commands.push(Bytes::from_static(b"not a command"));
        try_join_all(forged_commands.into_iter().map(submit_forged)).await.unwrap();

        cluster.node(0).propose(1).await.unwrap();
        for node in cluster.running() {
            assert_eq!(node.read(|queue| queue.0).await, Ok(2), "{protocol}");
            assert_eq!(node.status().await.unwrap().version, Some(1), "{protocol}");
        }
        // Any voter can sign for an ordinary session of n1, so that must not count as n1.
        let replica = crate::node::agreement::replica_info(&cluster.node(0).connection.config);
        assert_eq!((replica.sender_of)(client_of(NodeId(1), 7)), None);
    }
}
