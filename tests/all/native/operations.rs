//! Tests of operations: each protocol keeps its data, a backup restores, and the command line works.

use quorumscope_harness::cluster::{Cluster, ClusterPlan, raft_plan};
use quorumscope_harness::command::binary;
use quorumscope_harness::eventually;

use super::write_keys;

fn assert_survives_node_and_cluster_sigkill(protocol: &str) {
    let mut cluster = Cluster::launch(ClusterPlan::new(&binary(), protocol).with_snapshots_every(8));
    let mut pairs = Vec::new();
    write_keys(&cluster, "first", 10, &mut pairs);
    let leader = cluster.await_leader();
    cluster.kill(&[leader]);
    let index = write_keys(&cluster, "without-one", 10, &mut pairs);
    cluster.start(leader);
    cluster.assert_has_keys(leader, index, &pairs);

    cluster.kill(&cluster.nodes());
    cluster.start_all();
    assert_eq!(cluster.get("without-one/9").as_deref(), Some("without-one 9"));
    let index = write_keys(&cluster, "after-all", 2, &mut pairs);
    for node in cluster.nodes() {
        cluster.assert_has_keys(node, index, &pairs);
    }
}

/// The snapshot is so large that the peers hold it only in its file, not in memory.
#[test]
#[ignore = "starts the executable"]
fn node_installs_large_snapshot_and_restarts() {
    for protocol in ["raft", "paxos"] {
        let mut cluster = Cluster::launch(ClusterPlan::new(&binary(), protocol).with_snapshots_every(128));
        let lagging_node = cluster.other_voters(cluster.await_leader())[0];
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
        let index = write_keys(&cluster, "small", 130, &mut pairs);
        for _ in 0..2 {
            cluster.start(lagging_node);
            cluster.assert_has_keys(lagging_node, index, &pairs);
            cluster.kill(&[lagging_node]);
        }
    }
}

#[test]
#[ignore = "starts the executable"]
fn raft_survives_node_and_cluster_sigkill() {
    assert_survives_node_and_cluster_sigkill("raft");
}

#[test]
#[ignore = "starts the executable"]
fn paxos_survives_node_and_cluster_sigkill() {
    assert_survives_node_and_cluster_sigkill("paxos");
}

#[test]
#[ignore = "starts the executable"]
fn pbft_survives_node_and_cluster_sigkill() {
    assert_survives_node_and_cluster_sigkill("pbft");
}

#[test]
#[ignore = "starts the executable"]
fn hotstuff_survives_node_and_cluster_sigkill() {
    assert_survives_node_and_cluster_sigkill("hotstuff");
}

#[test]
#[ignore = "starts the executable"]
fn hybrid_survives_node_and_cluster_sigkill() {
    assert_survives_node_and_cluster_sigkill("hybrid");
}

#[test]
#[ignore = "starts the executable"]
fn restored_cluster_keeps_data_and_sessions() {
    let mut old_cluster = Cluster::launch(raft_plan());
    let mut pairs = Vec::new();
    let headers = old_cluster.open_session();
    assert_eq!(old_cluster.retry_request("PUT /kv/once", &headers, "first").status, 200);
    old_cluster.set("once", "second");
    let old_index = write_keys(&old_cluster, "kept", 10, &mut pairs);
    eventually("the backup succeeds", || old_cluster.try_run_cli("admin backup saved").ok());
    old_cluster.set("late", "not in the backup");
    old_cluster.kill(&old_cluster.nodes());

    let mut new_cluster = Cluster::restore(raft_plan(), &old_cluster.sandbox.dir.join("saved"));
    let retried_write = new_cluster.retry_request("PUT /kv/once", &headers, "first");
    assert_eq!(
        (retried_write.status, retried_write.string_field("previous")),
        (200, None),
        "the retry gets its first response: {retried_write:?}"
    );
    assert_eq!(new_cluster.get("once").as_deref(), Some("second"));
    assert_eq!(new_cluster.get("late"), None);
    let index = new_cluster.set("new", "write");
    assert!(index > old_index + (1 << 32), "indexes continue far above the old cluster's, not at {index}");
    for node in new_cluster.nodes() {
        new_cluster.assert_has_keys(node, index, &pairs);
    }
}

#[test]
#[ignore = "starts the executable"]
fn kv_command_sets_gets_and_deletes() {
    let cluster = Cluster::launch(raft_plan());
    cluster.run_cli("kv set app/x 1 --timeout 60s");
    assert_eq!(cluster.get("app/x").as_deref(), Some("1"));
    cluster.set("app/x", "two");
    assert_eq!(cluster.run_cli("kv get app/x --timeout 60s").trim(), "two");
    cluster.run_cli("kv delete app/x --timeout 60s");
    assert_eq!(cluster.get("app/x"), None);
    assert!(cluster.try_run_cli("kv get app/x --timeout 60s").is_err());
}
