//! Tests of operations: each protocol keeps its data, a backup restores, and the command line works.

use quorumscope_tests::cluster::{Cluster, ClusterPlan};
use quorumscope_tests::eventually;

use super::{binary, fill, raft, session};

fn survives_sigkill_of_one_and_of_all(protocol: &str) {
    let mut cluster = Cluster::launch(ClusterPlan::new(&binary(), protocol).with_snapshots_every(8));
    let mut pairs = Vec::new();
    fill(&cluster, "first", 10, &mut pairs);
    let leader = cluster.leader();
    cluster.kill(&[leader]);
    let index = fill(&cluster, "without-one", 10, &mut pairs);
    cluster.start(leader);
    cluster.assert_holds(leader, index, &pairs);

    cluster.kill(&cluster.nodes());
    cluster.start_all();
    assert_eq!(cluster.get("without-one/9").as_deref(), Some("without-one 9"));
    let index = fill(&cluster, "after-all", 2, &mut pairs);
    for node in cluster.nodes() {
        cluster.assert_holds(node, index, &pairs);
    }
}

/// The peers hold such a snapshot only in its file.
#[test]
fn node_installs_large_snapshot_and_restarts() {
    for protocol in ["raft", "paxos"] {
        let mut cluster = Cluster::launch(ClusterPlan::new(&binary(), protocol).with_snapshots_every(128));
        let lagging_node = cluster.others(cluster.leader())[0];
        let mut pairs = Vec::new();
        cluster.kill(&[lagging_node]);
        for number in 0..260 {
            let key = format!("large/{number}");
            let value = format!("{number:04}").repeat(16_384);
            cluster.set(&key, &value);
            if number % 37 == 0 {
                pairs.push((key, value));
            }
        }
        let index = fill(&cluster, "small", 130, &mut pairs);
        for _ in 0..2 {
            cluster.start(lagging_node);
            cluster.assert_holds(lagging_node, index, &pairs);
            cluster.kill(&[lagging_node]);
        }
    }
}

#[test]
fn raft_survives_node_and_cluster_sigkill() {
    survives_sigkill_of_one_and_of_all("raft");
}

#[test]
fn paxos_survives_node_and_cluster_sigkill() {
    survives_sigkill_of_one_and_of_all("paxos");
}

#[test]
fn pbft_survives_node_and_cluster_sigkill() {
    survives_sigkill_of_one_and_of_all("pbft");
}

#[test]
fn hotstuff_survives_node_and_cluster_sigkill() {
    survives_sigkill_of_one_and_of_all("hotstuff");
}

#[test]
fn hybrid_survives_node_and_cluster_sigkill() {
    survives_sigkill_of_one_and_of_all("hybrid");
}

#[test]
fn restored_cluster_keeps_data_and_sessions() {
    let mut old = Cluster::launch(raft());
    let mut pairs = Vec::new();
    let headers = session(&old);
    assert_eq!(old.retry("PUT /kv/once", &headers, "first").status, 200);
    old.set("once", "second");
    let old_index = fill(&old, "kept", 10, &mut pairs);
    eventually("the backup succeeds", || old.try_run("admin backup saved").ok());
    old.set("late", "not in the backup");
    old.kill(&old.nodes());

    let mut new = Cluster::restore(raft(), &old.sandbox.dir.join("saved"));
    let retry = new.retry("PUT /kv/once", &headers, "first");
    assert_eq!((retry.status, retry.text("previous")), (200, None), "the retry gets its first response: {retry:?}");
    assert_eq!(new.get("once").as_deref(), Some("second"));
    assert_eq!(new.get("late"), None);
    let index = new.set("new", "write");
    assert!(index > old_index + (1 << 32), "indexes continue far above the old cluster's, not at {index}");
    for node in new.nodes() {
        new.assert_holds(node, index, &pairs);
    }
}

#[test]
fn kv_command_sets_gets_and_deletes() {
    let cluster = Cluster::launch(raft());
    cluster.run("kv set app/x 1");
    assert_eq!(cluster.get("app/x").as_deref(), Some("1"));
    cluster.set("app/x", "two");
    assert_eq!(cluster.run("kv get app/x").trim(), "two");
    cluster.run("kv delete app/x");
    assert_eq!(cluster.get("app/x"), None);
    assert!(cluster.try_run("kv get app/x").is_err());
}
