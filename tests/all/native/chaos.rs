//! The short chaos run, and a history that its checker must reject.

use std::time::Duration;

use quorumscope_core::machine::kv::Operation;
use quorumscope_harness::cluster::{Cluster, raft_plan};
use quorumscope_harness::command::binary;
use quorumscope_harness::wait_until;
use quorumscope_lab::check::linearizable::Verdict;
use quorumscope_tests::chaos::clients::{Client, ClientStyle, Recorder, SessionKind};
use quorumscope_tests::chaos::{self, Fault, Settings};
use serde_json::json;

#[test]
#[ignore = "starts the executable"]
fn faults_preserve_linearizability_and_durability() {
    let length = Duration::ZERO;
    let hold_time = Duration::from_millis(400);
    let report =
        chaos::run(&Settings { binary: &binary(), protocol: "raft", seed: 1, length, hold_time, stale_reads: false });
    println!("{report}");
    assert_eq!(report.rounds, Fault::fault_list("raft", true).len());
    assert!(report.completed > report.rounds * 3, "the clients got no responses");
}

#[test]
#[ignore = "starts the executable"]
fn linearizability_check_rejects_stale_reads() {
    let cluster = Cluster::launch(raft_plan());
    let recorder = Recorder::default();
    let key = String::from("x");
    let mut client = Client::new(&cluster, 1, ClientStyle { session: SessionKind::None, read_consistency: "stale" }, 1);
    // n3 receives nothing from now on, so it falls behind.
    for node in [1, 2] {
        cluster.set_faults(node, &json!({ "cut": ["n3"] }));
    }
    wait_until("a write is acknowledged", || {
        client.perform(&recorder, 1, Operation::Set { key: key.clone(), value: "new".into() });
        recorder.completed_count() > 0
    });
    assert_eq!(recorder.verdict(), Verdict::Linearizable);
    wait_until("the checker rejects a read from n3", || {
        client.perform(&recorder, 3, Operation::Get { key: key.clone() });
        matches!(recorder.verdict(), Verdict::NotLinearizable(_))
    });
}
