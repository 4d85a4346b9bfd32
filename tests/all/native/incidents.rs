//! Plants faults in real daemons without a relay, and reads their files of symptoms afterwards.

use std::thread::sleep;
use std::time::Duration;

use quorumscope_harness::cluster::{Cluster, ClusterPlan};
use quorumscope_harness::command::{binary, lossy_text, quorumscope};
use quorumscope_harness::eventually;
use serde_json::json;

/// Returns the output of `trace show` for the nodes' symptoms.
fn show(cluster: &Cluster, options: &[&str]) -> String {
    let file_of =
        |node| cluster.sandbox.dir.join(format!("cluster/n{node}/data/n{node}.qs-symptoms")).display().to_string();
    let files: Vec<String> = cluster.nodes().into_iter().map(file_of).collect();
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    lossy_text(&quorumscope(&[&["trace", "show"], &files[..], options].concat()).stdout).to_string()
}

/// Waits for an incident that has these parts, in this order, and returns its line. A busy machine may add others.
fn await_incident(cluster: &Cluster, parts: &[&str]) -> String {
    let has_parts = |line: &&str| parts.iter().try_fold(*line, |rest, part| Some(rest.split_once(part)?.1)).is_some();
    eventually(&parts.join(" … "), || show(cluster, &[]).lines().find(has_parts).map(String::from))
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

    // No further symptom may change the numbers.
    cluster.kill(&cluster.nodes());
    let line = await_incident(&cluster, &["n2 had a slow disk"]);
    let scenario = show(&cluster, &["--scenario-of", line.split_whitespace().next().unwrap()]);
    assert!(scenario.contains("This is not the same run") && scenario.contains("disk = {"), "{scenario}");
    let file = cluster.sandbox.dir.join("incident.toml");
    std::fs::write(&file, scenario).unwrap();
    let output = quorumscope(&["run", &file.display().to_string()]);
    assert!(output.status.success(), "{output:?}");
}

#[test]
#[ignore = "starts the executable"]
fn timeout_says_what_the_write_waited_for() {
    for (protocol, awaited) in [("raft", "a quorum to store it"), ("pbft", "the replicas to agree on its order")] {
        let plan = ClusterPlan::new(&binary(), protocol).with_override("CONSENSUS_REQUEST_TIMEOUT", "1s");
        // A Raft leader steps down if its followers' disks take longer than the election timeout.
        let cluster = Cluster::launch(plan.with_override("CONSENSUS_ELECTION_TIMEOUT", "4s"));
        cluster.set("x", "1");
        // A busy machine may change the leader meanwhile.
        eventually("the error names the stage", || {
            let leader = cluster.await_leader();
            for node in cluster.nodes() {
                cluster.set_faults(node, &json!({ "disk_delay_ms": if node == leader { 0 } else { 2_000 } }));
            }
            let reply = cluster.connect(leader, Duration::from_secs(10)).request("PUT /kv/x", "2").ok();
            for node in cluster.nodes() {
                cluster.set_faults(node, &json!({}));
            }
            reply.filter(|reply| reply.status == 504 && reply.body.contains(&format!("while it waited for {awaited}")))
        });
    }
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
