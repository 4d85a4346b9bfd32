//! The page's cluster on real disks, and daemons that the page watches.

use quorumscope_core::machine::kv::Operation;
use quorumscope_core::record::{Body, Command};
use quorumscope_core::types::{NodeId, TimeDelta};
use quorumscope_core::wire::ErrorCode;
use quorumscope_harness::asynchronous::eventually;
use quorumscope_lab::sim::HUNG_LATENCY;
use quorumscope_lab::state::Liveness;
use quorumscope_server::config::NodeConfig;
use quorumscope_server::keys::{self, ClusterPlan};
use quorumscope_server::{Daemon, Host, HostSettings};

use super::harness::{TestRelay, Watcher, test_tokens};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn cluster_with_data_dir_survives_restart() {
    let dir = tempfile::tempdir().unwrap();
    let start_host = |relay: &TestRelay, nodes| {
        Host::start(HostSettings { data: Some(dir.path().into()), ..relay.host_settings(nodes, 0) })
    };
    let relay = TestRelay::start().await;
    let host = start_host(&relay, 3).unwrap();
    let mut watcher = Watcher::controller(&relay).await;
    let leader = watcher.wait_for_leader().await;
    watcher.set_x("kept").await;

    // A crash releases the directory even while a write hangs.
    watcher.send_command(Command::Disk { node: leader, latency: (HUNG_LATENCY, HUNG_LATENCY) }).await.unwrap();
    watcher.send_command(Command::Snapshot(leader)).await.unwrap();
    watcher.send_command(Command::Crash(leader)).await.unwrap();
    watcher.send_command(Command::Disk { node: leader, latency: (TimeDelta(0), TimeDelta(0)) }).await.unwrap();
    watcher.send_command(Command::Restart(leader)).await.unwrap();
    host.stop().await;
    relay.stop().await;

    let relay = TestRelay::start().await;
    assert!(start_host(&relay, 5).unwrap_err().to_string().contains("--nodes 3 --spares 0"));
    let host = start_host(&relay, 3).unwrap();
    let mut watcher = Watcher::controller(&relay).await;
    let leader = watcher.wait_for_leader().await;
    watcher.wait_until("the log is applied", |view| view.nodes[&leader].status.applied.0 > 3).await;
    assert_eq!(host.report(leader).await.unwrap().machine.get("x"), Some("kept"));
    host.stop().await;
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn watched_daemons_are_read_only() {
    let dir = tempfile::tempdir().unwrap();
    // Below the ephemeral ports of Linux and macOS, and used by no other test.
    let files = keys::generate(dir.path(), &ClusterPlan { port: 11_400, ..ClusterPlan::default() }).unwrap();
    let configs: Vec<_> = files.iter().map(|file| NodeConfig::load_with(file, []).unwrap()).collect();
    let relay = TestRelay::start_watching(Some(Daemon::describe(&configs[0]))).await;
    std::fs::write(dir.path().join("relay.token"), test_tokens().node).unwrap();
    let mut daemons = Vec::new();
    for mut config in configs {
        config.server.relay.url = Some(relay.peer_url());
        config.server.relay.token_file = Some(dir.path().join("relay.token"));
        config.node.segment_bytes = Some(1 << 20);
        Daemon::init(&config).unwrap();
        daemons.push(Daemon::start(config).await.unwrap());
    }

    // The watcher sees a write that goes directly to a daemon.
    let mut watcher = Watcher::controller(&relay).await;
    let operation = Operation::Set { key: "x".into(), value: "1".into() };
    let write = eventually("a write succeeds", async || {
        for daemon in &daemons {
            if let Ok(write) = daemon.node().execute(operation.clone(), None).await {
                return Some(write);
            }
        }
        None
    })
    .await;
    watcher.wait_for_leader().await;
    let has_write =
        |node: &quorumscope_lab::state::NodeView| node.status.applied >= write.index && node.durable >= write.index;
    watcher.wait_until("all hold the write", |view| view.nodes.values().all(has_write)).await;
    watcher.wait_for_record("an arrival", |record| matches!(record.body, Body::Delivered { .. })).await;

    // The watcher sees a backup.
    let mut candidates = daemons.iter().cycle();
    eventually("a backup succeeds", async || candidates.next()?.node().backup().await.ok()).await;
    watcher.wait_for_record("the backup", |record| matches!(record.body, Body::BackupBegan { .. })).await;

    // The watcher cannot crash a daemon, but sees it stop.
    assert_eq!(watcher.send_command(Command::Crash(NodeId(1))).await.unwrap_err().code, ErrorCode::NoHost);
    daemons.remove(0).stop().await;
    watcher.wait_until("n1 is gone", |view| view.nodes[&NodeId(1)].liveness == Liveness::Unknown).await;
    relay.stop().await;
}
