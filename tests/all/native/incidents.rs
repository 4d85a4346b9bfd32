//! Plants faults in real daemons without a relay, and reads their files of symptoms afterwards.

use std::thread::sleep;
use std::time::Duration;

use quorumscope_harness::cluster::{Cluster, ClusterPlan};
use quorumscope_harness::command::{binary, lossy_text, quorumscope};
use quorumscope_harness::wait_until;
use serde_json::json;

/// Waits for an incident that has these parts, in this order. A busy machine may add others.
fn await_incident(cluster: &Cluster, parts: &[&str]) {
    let file_of =
        |node| cluster.sandbox.dir.join(format!("cluster/n{node}/data/n{node}.qs-symptoms")).display().to_string();
    let files: Vec<String> = cluster.nodes().into_iter().map(file_of).collect();
    let arguments: Vec<&str> = ["trace", "show"].into_iter().chain(files.iter().map(String::as_str)).collect();
    wait_until(&parts.join(" … "), || {
        let has_parts = |line: &str| parts.iter().try_fold(line, |rest, part| Some(rest.split_once(part)?.1)).is_some();
        lossy_text(&quorumscope(&arguments).stdout).lines().any(has_parts)
    });
}

fn assert_faults_are_named(protocol: &str) {
    let mut cluster = Cluster::launch(ClusterPlan::new(&binary(), protocol));
    cluster.set("x", "1");

    cluster.set_faults(2, &json!({ "disk_delay_ms": 700 }));
    cluster.set("x", "2");
    await_incident(&cluster, &["n2 had a slow disk"]);
    cluster.set_faults(2, &json!({}));

    let leader = cluster.await_leader();
    cluster.pause(leader);
    cluster.set("x", "3");
    sleep(Duration::from_secs(1));
    cluster.resume();
    await_incident(&cluster, &[&format!("n{leader}"), " did not run for "]);
    assert!(cluster.read_log(leader).contains("the process did not run"));

    cluster.kill(&[3]);
    await_incident(&cluster, &["heard nothing from", "n3"]);
    cluster.start(3);
    await_incident(&cluster, &["n3 was down for "]);
    await_incident(&cluster, &["n2 had a slow disk"]);
}

#[test]
#[ignore = "starts the executable"]
fn raft_faults_are_named_afterwards() {
    assert_faults_are_named("raft");
}

#[test]
#[ignore = "starts the executable"]
fn pbft_faults_are_named_afterwards() {
    assert_faults_are_named("pbft");
}
