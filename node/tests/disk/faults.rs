//! A state on disk under power loss, errors and an operator's mistakes, and with the node's other features.

use std::ops::Range;

use futures_util::future::try_join_all;
use quorumscope_harness::asynchronous::{eventually, wait_until, with_timeout};
use quorumscope_node::ProtocolKind::{self, HotStuff, Hybrid, Paxos, Pbft, Raft};
use quorumscope_node::testing::TestCluster;
use quorumscope_node::{ClusterPlan, Config, Handle, Node, NodeId, OnDisk, Update};

use super::ledger::{Contents, EXPIRING_ROW, Ledger, MIGRATION_ROW, SimDisk, ledger};

type Cluster = TestCluster<OnDisk<Ledger>>;

async fn start_cluster(protocol: ProtocolKind, nodes: u16) -> Cluster {
    TestCluster::start(protocol, nodes, ledger).await.unwrap()
}

async fn append_rows(node: &Handle<OnDisk<Ledger>>, numbers: Range<u64>) {
    try_join_all(numbers.map(|number| node.propose(number))).await.unwrap();
}

/// Appends 120 rows, and compacts all logs beyond the entries before them.
async fn append_and_compact(cluster: &Cluster, first_row: u64, nodes: &[usize]) {
    for batch_start in (first_row..first_row + 120).step_by(40) {
        append_rows(cluster.node(nodes[0]), batch_start..batch_start + 40).await;
        for node in nodes {
            cluster.node(*node).read(|_| ()).await.unwrap();
            cluster.node(*node).take_snapshot().await.unwrap();
        }
    }
}

async fn assert_rows(cluster: &Cluster, count: u64) {
    for node in cluster.running() {
        let mut rows = node.read(|ledger| ledger.rows.clone()).await.unwrap();
        rows.sort_unstable();
        assert_eq!(rows, Vec::from_iter(0..count), "{}", node.id());
    }
}

#[track_caller]
fn assert_mentions(message: impl ToString, expected: &str) {
    let message = message.to_string();
    assert!(message.contains(expected), "{message:?} lacks {expected:?}");
}

/// Returns why node 0 fails to start, or stops afterwards.
async fn restart_until_stopped(cluster: &mut Cluster) -> String {
    match cluster.restart(0).await {
        Ok(()) => with_timeout("the node stops", cluster.node(0).stopped()).await.to_string(),
        Err(error) => error.to_string(),
    }
}

/// Starts three nodes, and stops node 2 before 120 rows that only a snapshot can give it.
async fn start_with_lagging_node(protocol: ProtocolKind) -> Cluster {
    let mut cluster = start_cluster(protocol, 3).await;
    assert_rows(&cluster, 0).await;
    cluster.kill(2).await;
    append_and_compact(&cluster, 0, &[0, 1]).await;
    cluster
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn restart_repeats_only_unsynced_batches() {
    for (protocol, nodes) in [(Raft, &[0][..]), (Raft, &[0, 1, 2]), (Paxos, &[0, 1, 2])] {
        let mut cluster = start_cluster(protocol, nodes.len() as u16).await;
        append_and_compact(&cluster, 0, nodes).await;
        append_rows(cluster.node(0), 120..130).await;
        assert_rows(&cluster, 130).await;
        let disk = SimDisk::of_node(cluster.config(0));
        let apply_calls = disk.call_count("apply");
        cluster.restart(0).await.unwrap();
        assert_rows(&cluster, 130).await;
        assert_eq!(disk.call_count("apply"), apply_calls);

        // After a power loss, the nodes repeat the unsynced rows.
        let mut lost_rows = 0;
        for node in nodes {
            cluster.kill(*node).await;
            lost_rows += SimDisk::of_node(cluster.config(*node)).lose_power();
        }
        assert!(lost_rows >= 10);
        for node in nodes {
            cluster.restart(*node).await.unwrap();
        }
        assert_rows(&cluster, 130).await;
    }
}

/// The leader commits a command but never responds. The proposer's retry reaches a node that has restarted since.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn retry_after_restart_is_applied_once() {
    for protocol in [Raft, Paxos] {
        let mut cluster = start_cluster(protocol, 3).await;
        assert_rows(&cluster, 0).await;
        let leader = cluster.leader().await.unwrap();
        let proposer = cluster.node((leader + 1) % 3).handle();
        let third_node = (leader + 2) % 3;
        let leader_disk = SimDisk::of_node(cluster.config(leader));
        leader_disk.state().blocking_method = "apply";

        let proposal = tokio::spawn(async move { proposer.propose(0).await });
        wait_until("the third node has committed the row", async || {
            SimDisk::of_node(cluster.config(third_node)).state().committed.rows == [0]
        })
        .await;
        cluster.restart(third_node).await.unwrap();
        leader_disk.state().failing_method = "apply";
        leader_disk.state().blocking_method = "";
        cluster.kill(leader).await;
        assert_eq!(proposal.await.unwrap().unwrap().output, 1);
        append_rows(cluster.node((leader + 1) % 3), 1..2).await;
        assert_rows(&cluster, 2).await;
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn error_stops_node_and_loses_nothing() {
    let mut cluster = start_cluster(Raft, 1).await;
    let disk = SimDisk::of_node(cluster.config(0));
    for (count, method) in (1..).zip(["begin", "apply", "expire", "store_position", "commit", "sync"]) {
        append_rows(cluster.node(0), count - 1..count).await;
        disk.state().failing_method = method;
        assert!(cluster.node(0).propose(EXPIRING_ROW).await.is_err() || method == "sync");
        assert!(cluster.node(0).take_snapshot().await.is_err());
        assert_mentions(
            with_timeout("the node stops", cluster.node(0).stopped()).await,
            &format!("{method} is broken"),
        );
        cluster.kill(0).await;
        disk.lose_power();
        disk.state().failing_method = "";
        cluster.restart(0).await.unwrap();
        assert_rows(&cluster, count).await;
    }

    disk.state().failing_method = "open";
    assert_mentions(cluster.restart(0).await.unwrap_err(), "open is broken");
    disk.state().failing_method = "";
    disk.state().ignores_positions = true;
    assert_mentions(restart_until_stopped(&mut cluster).await, "`store_position` must store");
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn wrong_database_is_rejected() {
    let foreign_cluster = start_cluster(Raft, 1).await;
    append_rows(foreign_cluster.node(0), 0..1).await;
    let mut cluster = start_cluster(Raft, 3).await;
    let disks = [0, 2].map(|node| SimDisk::of_node(cluster.config(node)));
    let contents = |disk: &SimDisk| disk.state().committed.clone();
    append_rows(cluster.node(0), 0..5).await;
    assert_rows(&cluster, 5).await;

    // A database without positions is rejected.
    cluster.kill(2).await;
    let old_contents = contents(&disks[1]);
    disks[1].state().committed.positions.clear();
    assert_mentions(cluster.restart(2).await.unwrap_err(), "did not come from this node's log");
    // The log is still complete, so it rebuilds a missing database.
    disks[1].state().committed = Contents::default();
    cluster.restart(2).await.unwrap();
    append_and_compact(&cluster, 5, &[0, 1, 2]).await;

    // Once the log is compacted, only the node's current database is accepted.
    cluster.kill(2).await;
    append_rows(cluster.node(0), 125..130).await;
    assert_rows(&cluster, 130).await;
    let current_contents = contents(&disks[1]);
    let mut corrupt = current_contents.clone();
    corrupt.positions.get_mut(&0).unwrap()[3] ^= 1;
    for (wrong_contents, expected) in [
        (Contents::default(), "is missing or empty"),
        (old_contents, "an old copy"),
        (contents(&disks[0]), "but the log ends"),
        (contents(&SimDisk::of_node(foreign_cluster.config(0))), "belongs to cluster"),
        (corrupt, "corrupt"),
    ] {
        disks[1].state().committed = wrong_contents;
        assert_mentions(cluster.restart(2).await.unwrap_err(), expected);
    }
    disks[1].state().committed = current_contents;
    cluster.restart(2).await.unwrap();
    assert_rows(&cluster, 130).await;
}

/// The logs are compacted several times during both the export and the installation.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn slow_transfer_needs_one_export() {
    for protocol in [Raft, Paxos] {
        let mut cluster = start_with_lagging_node(protocol).await;
        let disks = [0, 1, 2].map(|node| SimDisk::of_node(cluster.config(node)));
        let exports = || disks[0].call_count("export") + disks[1].call_count("export");
        assert_eq!(exports(), 0, "a dead peer needs no export");
        let term = cluster.node(0).status().await.unwrap().term;

        // Compact the logs while the export is blocked.
        for (disk, method) in disks.iter().zip(["export", "export", "install"]) {
            disk.state().blocking_method = method;
        }
        cluster.restart(2).await.unwrap();
        let ((), mut updates) = cluster.node(2).subscribe(|_| ()).await.unwrap();
        wait_until("an export begins", async || exports() > 0).await;
        append_and_compact(&cluster, 120, &[0, 1]).await;
        disks[0].state().blocking_method = "";
        disks[1].state().blocking_method = "";

        // Compact them again while the installation is blocked.
        wait_until("the installation begins", async || disks[2].call_count("install") > 0).await;
        append_and_compact(&cluster, 240, &[0, 1]).await;
        disks[2].state().blocking_method = "";
        assert_rows(&cluster, 360).await;
        // A new leader has not retained its log.
        if cluster.node(0).status().await.unwrap().term == term {
            assert_eq!(disks[2].call_count("install"), 1, "{protocol}");
        }
        let restored = async { while !matches!(updates.next().await.unwrap(), Ok(Update::Restored)) {} };
        with_timeout("the subscription reports the snapshot", restored).await;
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn interrupted_installation_is_repeated_without_peers() {
    for (protocol, method) in [(Raft, "install"), (Paxos, "sync")] {
        let mut cluster = start_with_lagging_node(protocol).await;
        let disk = SimDisk::of_node(cluster.config(2));
        disk.state().failing_method = method;
        cluster.restart(2).await.unwrap();
        assert_mentions(with_timeout("the node stops", cluster.node(2).stopped()).await, "is broken");
        for node in 0..3 {
            cluster.kill(node).await;
        }
        disk.state().failing_method = "";
        for _ in 0..2 {
            cluster.restart(2).await.unwrap();
            assert_eq!(cluster.node(2).read_stale(|ledger| ledger.rows.len()).await, Ok(120));
            assert_eq!(disk.call_count("install"), 2);
            cluster.kill(2).await;
            disk.lose_power();
        }
    }
}

/// The restarted node can neither commit nor have its state confirmed until the lagging one has that state.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn lagging_node_completes_quorum() {
    for protocol in [Raft, Paxos] {
        let mut cluster = start_with_lagging_node(protocol).await;
        append_rows(cluster.node(0), 120..130).await;
        assert_rows(&cluster, 130).await;
        cluster.kill(1).await;
        cluster.restart(0).await.unwrap();
        cluster.restart(2).await.unwrap();
        assert_rows(&cluster, 130).await;
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn edited_database_is_detected() {
    let mut cluster = start_cluster(Paxos, 3).await;
    assert_rows(&cluster, 0).await;
    cluster.kill(2).await;
    SimDisk::of_node(cluster.config(2)).state().committed.rows.push(7);
    append_rows(cluster.node(0), 0..1).await;
    cluster.restart(2).await.unwrap();
    assert_mentions(with_timeout("the node stops", cluster.node(2).stopped()).await, "has diverged");
    cluster.kill(2).await;
    assert_rows(&cluster, 1).await;
}

/// A single node has only its own earlier results to compare with.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn differing_replay_stops_every_start() {
    let mut cluster = start_cluster(Raft, 1).await;
    append_and_compact(&cluster, 0, &[0]).await;
    append_rows(cluster.node(0), 120..121).await;
    cluster.kill(0).await;
    let disk = SimDisk::of_node(cluster.config(0));
    disk.lose_power();
    disk.state().committed.rows.push(7);
    for _ in 0..2 {
        assert_mentions(restart_until_stopped(&mut cluster).await, "has diverged");
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn upgrade_migrates_once_and_rejects_old_binary() {
    let mut cluster = start_cluster(Raft, 1).await;
    append_rows(cluster.node(0), 1..2).await;
    cluster.kill(0).await;
    let mut expected = vec![1, MIGRATION_ROW];
    for _ in 0..2 {
        SimDisk::of_node(cluster.config(0)).lose_power();
        let node = cluster.restart_as(0, ledger::<2>).await.unwrap();
        node.propose(2).await.unwrap();
        expected.push(4);
        assert_eq!(node.read(|ledger| ledger.rows.clone()).await.unwrap(), expected);
        node.kill().await;
    }
    assert_mentions(cluster.restart(0).await.unwrap_err(), "version 2");
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn failed_migration_keeps_old_version() {
    for (protocol, method) in [(Raft, "migrate"), (Paxos, "migrate with a panic"), (Raft, "expire")] {
        let mut cluster = start_cluster(protocol, 3).await;
        append_rows(cluster.node(0), 0..1).await;
        let mut upgraded = Vec::new();
        for index in 0..3 {
            SimDisk::of_node(cluster.config(index)).state().failing_method = method;
            let node = cluster.restart_as(index, ledger::<2>).await.unwrap();
            node.propose(index as u64 + 1).await.unwrap();
            let status = node.status().await.unwrap();
            assert_eq!(status.version, Some(1));
            assert_mentions(status.upgrade_error.unwrap(), &format!("{method} is broken"));
            upgraded.push(node);
        }
        for (index, node) in upgraded.into_iter().enumerate() {
            node.kill().await;
            cluster.restart(index).await.unwrap();
        }
        assert_rows(&cluster, 4).await;
    }
}

/// A rehearsal never commits, so it misses this error. The guide names the remedy.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn corrected_migration_recovers_from_failed_commit() {
    let mut cluster = start_cluster(Raft, 1).await;
    append_rows(cluster.node(0), 1..2).await;
    let disk = SimDisk::of_node(cluster.config(0));
    disk.state().failing_method = "commit of the migration";
    let node = cluster.restart_as(0, ledger::<2>).await.unwrap();
    assert_mentions(with_timeout("the node stops", node.stopped()).await, "commit of the migration is broken");
    node.kill().await;

    disk.state().failing_method = "";
    let node = cluster.restart_as(0, ledger::<2>).await.unwrap();
    assert_eq!(node.read(|ledger| ledger.rows.clone()).await, Ok(vec![1, MIGRATION_ROW]));
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn backup_and_survivor_restore_all_rows() {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    let cluster = start_cluster(Raft, 1).await;
    append_and_compact(&cluster, 0, &[0]).await;
    for method in ["snapshot", "export"] {
        SimDisk::of_node(cluster.config(0)).state().failing_method = method;
        assert_mentions(cluster.node(0).backup(&backup).await.unwrap_err(), &format!("{method} is broken"));
    }
    SimDisk::of_node(cluster.config(0)).state().failing_method = "";
    cluster.node(0).backup(&backup).await.unwrap();

    let mut cluster = Cluster::restore(Paxos, 3, ledger, &backup).await.unwrap();
    append_rows(cluster.node(0), 120..130).await;
    assert_rows(&cluster, 130).await;
    cluster.kill(0).await;
    assert_mentions(Node::restore(cluster.config(0), ledger::<1>, &backup).unwrap_err(), "already contains a store");
    SimDisk::of_node(cluster.config(0)).lose_power();
    let salvaged = dir.path().join("salvaged");
    Node::retire(cluster.config(0), ledger::<1>, &[NodeId(2), NodeId(3)], &salvaged).unwrap();

    let mut cluster = Cluster::restore(Raft, 1, ledger, &salvaged).await.unwrap();
    let joining = cluster.start_new_node().await.unwrap();
    cluster.change_voters(&[joining], &[]).await.unwrap();
    assert_rows(&cluster, 130).await;
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn failed_restore_is_repeated() {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    let cluster = start_cluster(Raft, 1).await;
    append_rows(cluster.node(0), 0..3).await;
    let name = cluster.node(0).backup(&backup).await.unwrap().name;
    let plan = ClusterPlan { backup: Some(name), nodes: 1, ..ClusterPlan::default() };
    let mut config = Config::generate(dir.path().join("new"), &plan).unwrap().remove(0);
    config.node.listen_peer.set_port(0);
    config.node.segment_bytes = Some(1 << 20);
    let disk = SimDisk::of_node(&config);

    // Data from elsewhere is never replaced, not even by a second call.
    disk.state().committed.rows.push(7);
    for _ in 0..2 {
        assert_mentions(Node::restore(&config, ledger::<1>, &backup).unwrap_err(), "did not come from this node's log");
    }
    disk.state().committed.rows.clear();

    for method in ["install", "commit", "sync"] {
        disk.state().failing_method = method;
        assert_mentions(Node::restore(&config, ledger::<1>, &backup).unwrap_err(), &format!("{method} is broken"));
    }
    disk.state().failing_method = "";
    Node::restore(&config, ledger::<1>, &backup).unwrap();
    let node = Node::start(config, ledger::<1>).await.unwrap();
    assert_eq!(node.read(|ledger| ledger.rows.len()).await, Ok(3));
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn failed_export_keeps_sender_running() {
    for (protocol, method) in [(Raft, "export"), (Paxos, "snapshot")] {
        let mut cluster = start_with_lagging_node(protocol).await;
        for node in 0..2 {
            SimDisk::of_node(cluster.config(node)).state().failing_method = method;
        }
        cluster.restart(2).await.unwrap();
        let first_error = eventually("a sender reports the error", async || {
            for node in 0..2 {
                if let Some(error) = cluster.node(node).status().await.unwrap().snapshot_error {
                    return Some(error);
                }
            }
            None
        });
        assert_mentions(first_error.await, &format!("{method} is broken"));
        append_rows(cluster.node(0), 120..121).await;
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn byzantine_protocols_are_rejected() {
    for protocol in [Pbft, HotStuff, Hybrid] {
        assert_mentions(Cluster::start(protocol, 4, ledger).await.unwrap_err(), "use Raft or Paxos");
    }
}
