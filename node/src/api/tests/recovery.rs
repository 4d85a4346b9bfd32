//! A damaged log, a lost majority and a backup, on real daemons.

use std::os::unix::fs::FileExt as _;

use quorumscope_core::types::NodeId;

use super::*;
use crate::{DaemonError, StoreError, backup};

const MARKED: &str = "a value that the test finds on the disk";

#[tokio::test]
async fn a_peer_repairs_a_log_that_is_damaged_in_the_middle() {
    let mut cluster = Cluster::of(3).await;
    let victim = (cluster.leader().await + 1) % 3;
    let mut client = cluster.client();
    let has = async |cluster: &Cluster, key: &str| {
        let line = format!("GET /kv/{key}?consistency=stale");
        until(async || Some(cluster.ask(victim, &line, "").await).filter(|answer| answer.status == 200)).await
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
    let started = tokio::time::timeout(PATIENCE, Daemon::start(cluster.configs[victim].clone())).await;
    cluster.daemons[victim] = Some(started.expect("a peer repairs it").unwrap());
    assert_eq!(has(&cluster, "marked").await.json["value"], MARKED);
}

#[tokio::test]
async fn a_survivor_founds_a_new_cluster_with_all_its_entries() {
    let mut cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let written = cluster.ask(leader, "PUT /kv/x", "kept").await.json["index"].as_u64().unwrap();
    for node in [leader + 1, leader + 2, leader] {
        cluster.stop(node % 3).await;
    }
    let (old, others) = (&cluster.configs[leader], [1, 2].map(|after| NodeId((leader as u32 + after) % 3 + 1)));
    assert!(Daemon::retire(old, &others[..1]).unwrap_err().to_string().contains("a majority survives"));
    let retired = Daemon::retire(old, &others).unwrap();
    assert!(matches!(Daemon::start(old.clone()).await, Err(DaemonError::Store(StoreError::Retired))));
    assert!(Daemon::restore(old, &retired.backup).unwrap_err().to_string().contains("not generated for this backup"));

    let dir = TempDir::new().unwrap();
    let plan = Plan { nodes: 1, port: free_base(), backup: backup::name(&retired.backup).ok(), ..Plan::default() };
    let mut new = NodeConfig::load_with(&keys::generate(dir.path(), &plan).unwrap()[0], []).unwrap();
    new.node.segment_bytes = Some(1 << 20);
    assert!(Daemon::init(&new).unwrap_err().to_string().contains("--restore"));
    Daemon::restore(&new, &retired.backup).unwrap();
    let daemon = Daemon::start(new).await.unwrap();
    let read =
        until(async || daemon.node().read("x".into(), quorumscope_core::protocol::ReadHow::Index).await.ok()).await;
    assert_eq!(read.value.as_deref(), Some("kept"));
    assert!(read.index.0 > written + (1 << 32));
}
