//! Recovery tests on real daemons: a corrupt log, a lost majority and restoring a backup.

use std::os::unix::fs::FileExt as _;

use quorumscope_core::types::NodeId;
use quorumscope_node::setup::backup;

use super::*;
use crate::NodeError;
use crate::StoreError;
use crate::daemon::Daemon;

const MARKER_VALUE: &str = "a value that the test finds on the disk";

#[tokio::test]
async fn corrupt_log_is_repaired_from_peer() {
    let mut cluster = Cluster::start_raft(3).await;
    let corrupt_node = (cluster.wait_for_leader().await + 1) % 3;
    let mut client = cluster.client();
    let wait_for_key = async |cluster: &Cluster, key: &str| {
        let line = format!("GET /kv/{key}?consistency=stale");
        eventually(&format!("the node has the key {key}"), async || {
            Some(cluster.request(corrupt_node, &line, "").await).filter(|response| response.status == 200)
        })
        .await
    };
    for (key, value) in [("marked", MARKER_VALUE), ("later", "")] {
        client.set(key, value, None).await.unwrap();
        wait_for_key(&cluster, key).await;
    }

    // Overwrite one byte of the value in the stopped node's log.
    cluster.stop(corrupt_node).await;
    let mut corrupted_files = 0;
    for file in std::fs::read_dir(&cluster.configs[corrupt_node].node.data).unwrap().map(|file| file.unwrap().path()) {
        let bytes = std::fs::read(&file).unwrap();
        if let Some(offset) = bytes.windows(MARKER_VALUE.len()).position(|window| window == MARKER_VALUE.as_bytes()) {
            std::fs::File::options().write(true).open(&file).unwrap().write_all_at(b"?", offset as u64).unwrap();
            corrupted_files += 1;
        }
    }
    assert_eq!(corrupted_files, 1);

    let started = with_timeout("a peer repairs the store", Daemon::start(cluster.configs[corrupt_node].clone())).await;
    cluster.daemons[corrupt_node] = Some(started.unwrap());
    assert_eq!(wait_for_key(&cluster, "marked").await.json["value"], MARKER_VALUE);
}

#[tokio::test]
async fn retired_survivor_bootstraps_new_cluster() {
    let mut cluster = Cluster::start_raft(3).await;
    let leader = cluster.wait_for_leader().await;
    let written_index = cluster.request(leader, "PUT /kv/x", "kept").await.json["index"].as_u64().unwrap();
    // The leader stops last, and would wait a whole election timeout for a successor.
    cluster.stop((leader + 1) % 3).await;
    cluster.stop((leader + 2) % 3).await;
    assert!(cluster.daemons[leader].as_ref().unwrap().node().set_paused(true).await);
    cluster.stop(leader).await;

    // The leader can be retired only if both other nodes are lost.
    let old_config = &cluster.configs[leader];
    let lost_nodes = [1, 2].map(|offset| NodeId((leader as u32 + offset) % 3 + 1));
    assert!(Daemon::retire(old_config, &lost_nodes[..1], &[]).unwrap_err().to_string().contains("a quorum survives"));

    let retired = Daemon::retire(old_config, &lost_nodes, &[]).unwrap();
    assert!(matches!(Daemon::start(old_config.clone()).await, Err(NodeError::Store(StoreError::Retired))));
    assert!(
        Daemon::restore(old_config, &retired.backup).unwrap_err().to_string().contains("not generated for this backup")
    );

    let dir = TempDir::new().unwrap();
    let plan = ClusterPlan {
        nodes: 1,
        port: free_base_port::<Daemon>(),
        backup: backup::name(&retired.backup).ok(),
        ..ClusterPlan::default()
    };
    let mut new_config = NodeConfig::load_with(&keys::generate(dir.path(), &plan).unwrap()[0], []).unwrap();
    new_config.node.segment_bytes = Some(1 << 20);
    assert!(Daemon::init(&new_config).unwrap_err().to_string().contains("--restore"));

    Daemon::restore(&new_config, &retired.backup).unwrap();
    let daemon = Daemon::start(new_config).await.unwrap();
    let read = eventually("the new cluster serves a read", async || {
        daemon.node().read("x".into(), quorumscope_core::protocol::ReadConsistency::Index).await.ok()
    })
    .await;
    assert_eq!(read.value.as_deref(), Some("kept"));
    assert!(read.index.0 > written_index + (1 << 32));
}

/// Large values trigger a snapshot by log size, and sessions do not cache the values of unsigned gets.
#[tokio::test]
async fn large_values_do_not_accumulate() {
    for protocol in [ProtocolKind::Raft, ProtocolKind::Paxos] {
        let cluster = Cluster::start(1, protocol, |config| config.consensus.snapshot_bytes = Some(100_000)).await;
        cluster.wait_for_leader().await;
        let value = "v".repeat(10_000);
        for _ in 0..12 {
            cluster.request(0, "PUT /kv/x", &value).await;
        }
        let node = cluster.daemons[0].as_ref().unwrap().node();
        eventually("the node takes a snapshot", async || {
            node.observe().await.filter(|observation| observation.snapshot_index.0 > 0)
        })
        .await;

        let session = cluster.request(0, "POST /sessions", "").await.json["session"].as_str().unwrap().to_owned();
        for number in 2..12 {
            let headers =
                [bearer(&cluster.admin), ("session", session.clone()), ("request-number", number.to_string())];
            let read = send(cluster.url(0), "POST /raft/propose", &headers, r#"{"get":{"key":"x"}}"#).await;
            assert_eq!(read.json["value"], value);
        }
        let snapshot_bytes = cluster.request(0, "POST /raft/snapshot", "").await.json["bytes"].as_u64();
        assert!(snapshot_bytes.unwrap() < 50_000);
    }
}

/// The follower also shuts down cleanly while entries keep arriving.
#[tokio::test]
async fn restarted_follower_catches_up_before_ready() {
    let mut cluster = Cluster::start_raft(3).await;
    let follower = (cluster.wait_for_leader().await + 1) % 3;
    cluster.stop(follower).await;
    let mut client = cluster.client();
    client.set("missed", "1", None).await.unwrap();

    // The follower restarts with a slow disk, and has the missed write once it is ready.
    cluster.configs[follower].server.allow_faults = true;
    cluster.daemons[follower] = Some(Daemon::start(cluster.configs[follower].clone()).await.unwrap());
    cluster.request(follower, "PUT /faults", r#"{"disk_delay_ms":200}"#).await;
    wait_until("the follower is ready", async || cluster.request(follower, "GET /ready", "").await.status == 200).await;
    assert_eq!(cluster.request(follower, "GET /kv/missed?consistency=stale", "").await.status, 200);

    let load = tokio::spawn(async move { while client.set("load", "", None).await.is_ok() {} });
    wait_until("the follower has applied the load", async || {
        cluster.request(follower, "GET /kv/load?consistency=stale", "").await.status == 200
    })
    .await;
    cluster.stop(follower).await;
    load.abort();
}
