//! Recovery tests on real daemons: a corrupt log, a lost majority and restoring a backup.

use std::os::unix::fs::FileExt as _;

use quorumscope_core::types::NodeId;

use super::*;
use crate::NodeError;
use crate::StoreError;
use quorumscope_node::setup::backup;

const MARKED: &str = "a value that the test finds on the disk";

#[tokio::test]
async fn corrupt_log_is_repaired_from_peer() {
    let mut cluster = Cluster::of(3).await;
    let victim = (cluster.leader().await + 1) % 3;
    let mut client = cluster.client();
    let has = async |cluster: &Cluster, key: &str| {
        let line = format!("GET /kv/{key}?consistency=stale");
        until(async || Some(cluster.request(victim, &line, "").await).filter(|response| response.status == 200)).await
    };
    for (key, value) in [("marked", MARKED), ("later", "")] {
        client.set(key, value, None).await.unwrap();
        has(&cluster, key).await;
    }
    cluster.stop(victim).await;
    let mut flipped = 0;
    for file in std::fs::read_dir(&cluster.configs[victim].node.data).unwrap().map(|file| file.unwrap().path()) {
        let bytes = std::fs::read(&file).unwrap();
        if let Some(at) = bytes.windows(MARKED.len()).position(|window| window == MARKED.as_bytes()) {
            std::fs::File::options().write(true).open(&file).unwrap().write_all_at(b"?", at as u64).unwrap();
            flipped += 1;
        }
    }
    assert_eq!(flipped, 1);
    let started = tokio::time::timeout(TIMEOUT, Daemon::start(cluster.configs[victim].clone())).await;
    cluster.daemons[victim] = Some(started.expect("a peer repairs the store").unwrap());
    assert_eq!(has(&cluster, "marked").await.json["value"], MARKED);
}

#[tokio::test]
async fn retired_survivor_bootstraps_new_cluster() {
    let mut cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let written = cluster.request(leader, "PUT /kv/x", "kept").await.json["index"].as_u64().unwrap();
    for node in [leader + 1, leader + 2, leader] {
        cluster.stop(node % 3).await;
    }
    let old = &cluster.configs[leader];
    let others = [1, 2].map(|after| NodeId((leader as u32 + after) % 3 + 1));
    assert!(Daemon::retire(old, &others[..1], &[]).unwrap_err().to_string().contains("a quorum survives"));
    let retired = Daemon::retire(old, &others, &[]).unwrap();
    assert!(matches!(Daemon::start(old.clone()).await, Err(NodeError::Store(StoreError::Retired))));
    assert!(Daemon::restore(old, &retired.backup).unwrap_err().to_string().contains("not generated for this backup"));

    let dir = TempDir::new().unwrap();
    let plan = ClusterPlan {
        nodes: 1,
        port: free_base(),
        backup: backup::name(&retired.backup).ok(),
        ..ClusterPlan::default()
    };
    let mut new = NodeConfig::load_with(&keys::generate(dir.path(), &plan).unwrap()[0], []).unwrap();
    new.node.segment_bytes = Some(1 << 20);
    assert!(Daemon::init(&new).unwrap_err().to_string().contains("--restore"));
    Daemon::restore(&new, &retired.backup).unwrap();
    let daemon = Daemon::start(new).await.unwrap();
    let read =
        until(async || daemon.node().read("x".into(), quorumscope_core::protocol::ReadConsistency::Index).await.ok())
            .await;
    assert_eq!(read.value.as_deref(), Some("kept"));
    assert!(read.index.0 > written + (1 << 32));
}

/// Large values trigger a snapshot by log size, and sessions do not cache the values of unsigned gets.
#[tokio::test]
async fn large_values_do_not_accumulate() {
    for protocol in [ProtocolKind::Raft, ProtocolKind::Paxos] {
        let cluster = Cluster::start(1, protocol, |config| config.consensus.snapshot_bytes = Some(100_000)).await;
        cluster.leader().await;
        let value = "v".repeat(10_000);
        for _ in 0..12 {
            cluster.request(0, "PUT /kv/x", &value).await;
        }
        let node = cluster.daemons[0].as_ref().unwrap().node();
        until(async || node.observe().await.filter(|now| now.snapshot_index.0 > 0)).await;
        let session = cluster.request(0, "POST /sessions", "").await.json["session"].as_str().unwrap().to_owned();
        for number in 2..12 {
            let headers =
                [bearer(&cluster.admin), ("session", session.clone()), ("request-number", number.to_string())];
            let read = send(cluster.url(0), "POST /raft/propose", &headers, r#"{"get":{"key":"x"}}"#).await;
            assert_eq!(read.json["value"], value);
        }
        let bytes = cluster.request(0, "POST /raft/snapshot", "").await.json["bytes"].as_u64();
        let history = 12 * 10_000;
        assert!(bytes.unwrap() < history + 50_000);
    }
}

/// The follower also shuts down cleanly while entries keep arriving.
#[tokio::test]
async fn restarted_follower_catches_up_before_ready() {
    let mut cluster = Cluster::of(3).await;
    let follower = (cluster.leader().await + 1) % 3;
    cluster.stop(follower).await;
    let mut client = cluster.client();
    client.set("missed", "1", None).await.unwrap();
    cluster.configs[follower].node.allow_faults = true;
    cluster.daemons[follower] = Some(Daemon::start(cluster.configs[follower].clone()).await.unwrap());
    cluster.request(follower, "PUT /faults", r#"{"disk_delay_ms":200}"#).await;
    until(async || (cluster.request(follower, "GET /ready", "").await.status == 200).then_some(())).await;
    assert_eq!(cluster.request(follower, "GET /kv/missed?consistency=stale", "").await.status, 200);
    let load = tokio::spawn(async move { while client.set("load", "", None).await.is_ok() {} });
    until(async || (cluster.request(follower, "GET /kv/load?consistency=stale", "").await.status == 200).then_some(()))
        .await;
    tokio::time::timeout(TIMEOUT, cluster.stop(follower)).await.expect("the node stops despite ongoing appends");
    load.abort();
}
