//! `quorumscope analyze` names the faults of our own nodes from their logs.

use std::thread::sleep;
use std::time::Duration;

use quorumscope_harness::cluster::{Cluster, raft_plan};
use quorumscope_harness::wait_until;
use serde_json::{Value, json};

/// A node does not log short stalls.
const LOGGED_STALL_DURATION: Duration = Duration::from_millis(500);

const MAX_ATTEMPTS: usize = 5;

pub fn analyze_logs(cluster: &Cluster) -> Value {
    let mut command = cluster.cli_command("analyze --json");
    let output = command.args(cluster.nodes().into_iter().map(|node| cluster.sandbox.log_path(node))).output();
    serde_json::from_slice(&output.expect("the program starts").stdout).expect("an analysis")
}

/// Repeats `inject_fault` on the leader until the analysis names `cause`. A chance election can make a fault
/// miss the leader.
fn assert_diagnoses(cause: &str, inject_fault: impl Fn(&mut Cluster, u16)) {
    let mut cluster = Cluster::launch(raft_plan());
    for _ in 0..MAX_ATTEMPTS {
        cluster.set("key", "before");
        let leader = cluster.await_leader();
        inject_fault(&mut cluster, leader);
        let index = cluster.set("key", "after");
        cluster.await_applied(leader, index);

        let analysis = analyze_logs(&cluster);
        assert_eq!(analysis["checks"][0]["holds"], true, "{analysis:#}");
        for tenure in analysis["leaders"].as_array().expect("a list") {
            let lane = &analysis["lanes"][tenure["leader"].as_u64().expect("a lane") as usize];
            if lane["name"] == format!("n{leader}") && tenure["ending"]["cause"] == cause {
                return;
            }
        }
    }
    panic!("no `{cause}` in {:#}", analyze_logs(&cluster)["leaders"]);
}

#[test]
#[ignore = "starts the executable"]
fn analyzer_diagnoses_killed_leader() {
    assert_diagnoses("process_ended", |cluster, leader| {
        cluster.kill(&[leader]);
        cluster.await_leader();
        cluster.start(leader);
    });
}

#[test]
#[ignore = "starts the executable"]
fn analyzer_diagnoses_leader_shutdown() {
    assert_diagnoses("shutdown", |cluster, leader| {
        cluster.terminate(leader);
        cluster.await_leader();
        cluster.start(leader);
    });
}

#[test]
#[ignore = "starts the executable"]
fn analyzer_diagnoses_paused_leader() {
    assert_diagnoses("paused", |cluster, leader| {
        cluster.pause(leader);
        cluster.set("key", "meanwhile");
        sleep(LOGGED_STALL_DURATION);
        cluster.resume();
    });
}

#[test]
#[ignore = "starts the executable"]
fn analyzer_diagnoses_hung_disk() {
    assert_diagnoses("slow_disk", |cluster, leader| {
        cluster.set_faults(leader, &json!({ "disk_hangs": true }));
        cluster.set("key", "meanwhile");
        wait_until("another node leads", || cluster.await_leader() != leader);
        sleep(LOGGED_STALL_DURATION);
        cluster.set_faults(leader, &json!({}));
    });
}
