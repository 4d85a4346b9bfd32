//! The page's commands under each protocol.

use quorumscope_core::record::{Body, Command, DropReason};
use quorumscope_core::types::NodeId;
use quorumscope_core::wire::ErrorCode;
use quorumscope_server::config::ProtocolKind;
use quorumscope_server::{Host, HostSettings};
use quorumscope_view::View;

use super::harness::{TestRelay, Watcher};

/// Writes `value`, and checks that all four nodes apply it.
async fn write_everywhere(watcher: &mut Watcher, host: &Host, value: &str) {
    watcher.set_x(value).await;
    let write_index = watcher.view.nodes.values().map(|node| node.status.applied).max().unwrap();
    let has_applied = |view: &View| view.nodes.values().all(|node| node.status.applied >= write_index);
    watcher.wait_until("all nodes apply the write", has_applied).await;
    for node in (1..=4).map(NodeId) {
        assert_eq!(host.report(node).await.unwrap().machine.get("x"), Some(value));
    }
}

async fn assert_survives_crash_and_partition(protocol: ProtocolKind) {
    let relay = TestRelay::start().await;
    let host = Host::start(HostSettings { protocol, ..relay.host_settings(4, 0) }).unwrap();
    let mut watcher = Watcher::controller(&relay).await;
    write_everywhere(&mut watcher, &host, "1").await;
    assert_eq!(watcher.view.protocol, protocol.name());
    let has_reply_quorum =
        watcher.records.iter().any(|record| matches!(record.body, Body::ReplyReceived { equal: 2, needed: 2, .. }));
    assert_eq!(has_reply_quorum, protocol.is_byzantine());

    // HotStuff may be between two leaders.
    let leader = watcher.view.leader().unwrap_or(NodeId(1));
    watcher.send_command(Command::Crash(leader)).await.unwrap();
    watcher.set_x("2").await;
    watcher.send_command(Command::Restart(leader)).await.unwrap();
    write_everywhere(&mut watcher, &host, "3").await;

    let leader = watcher.view.leader().unwrap_or(NodeId(2));
    watcher.send_command(Command::Partition(vec![vec![leader]])).await.unwrap();
    watcher.set_x("4").await;
    watcher
        .wait_for_record("a drop", |record| matches!(record.body, Body::Dropped { reason: DropReason::Cut, .. }))
        .await;
    assert_eq!(host.report(leader).await.unwrap().machine.get("x"), Some("3"));
    watcher.send_command(Command::Heal).await.unwrap();
    write_everywhere(&mut watcher, &host, "5").await;

    let transfer = watcher.send_command(Command::Transfer { from: NodeId(1), to: NodeId(2) }).await;
    assert_eq!(transfer.unwrap_err().code, ErrorCode::NotSupported);
    host.stop().await;
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn paxos_survives_crash_and_partition() {
    assert_survives_crash_and_partition(ProtocolKind::Paxos).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn pbft_survives_crash_and_partition() {
    assert_survives_crash_and_partition(ProtocolKind::Pbft).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn hotstuff_survives_crash_and_partition() {
    assert_survives_crash_and_partition(ProtocolKind::HotStuff).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn hybrid_survives_crash_and_partition() {
    assert_survives_crash_and_partition(ProtocolKind::Hybrid).await;
}

/// If the second run reused its request numbers, the replicas would confirm its write with the first run's reply.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn pbft_executes_new_writes_after_a_host_restart() {
    let dir = tempfile::tempdir().unwrap();
    for value in ["1", "2"] {
        let relay = TestRelay::start().await;
        let settings = HostSettings { data: Some(dir.path().into()), ..relay.host_settings(4, 0) };
        let host = Host::start(HostSettings { protocol: ProtocolKind::Pbft, ..settings.clone() }).unwrap();
        write_everywhere(&mut Watcher::controller(&relay).await, &host, value).await;
        host.stop().await;
        assert!(Host::start(settings).unwrap_err().to_string().contains("--protocol pbft"));
        relay.stop().await;
    }
}
