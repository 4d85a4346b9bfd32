//! End-to-end tests of `node --retire`.

use quorumscope_core::machine::kv::KeyValue;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::membership::Membership;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::types::{LogIndex, NodeId, Term, WallTime};
use quorumscope_server::backup;
use quorumscope_server::config::ProtocolKind;

use super::{expect_error, lossy_text, quorumscope, test_dir};

#[track_caller]
fn expect_success(arguments: &[&str]) -> String {
    let output = quorumscope(arguments);
    assert!(output.status.success(), "{output:?}");
    lossy_text(&output.stdout)
}

/// A backup gives the survivors a state without running them.
fn empty_backup() -> Vec<u8> {
    let machine = Sessions::<KeyValue>::default();
    let meta = SnapshotMeta {
        index: LogIndex(1),
        term: Term(1),
        log_time: WallTime(0),
        membership: Membership::from_voters(vec![NodeId(1)]),
        digest: machine.snapshot_digest(),
        subscription: None,
    };
    backup::encode(ProtocolKind::Paxos, &Snapshot { meta, data: machine.snapshot().into() }).into()
}

#[test]
fn paxos_survivors_exchange_vote_files() {
    let root = test_dir("retire");
    let path = |name: &str| root.join(name).display().to_string();
    let initial_backup = path("seed");
    std::fs::write(&initial_backup, empty_backup()).expect("the directory is writable");
    expect_success(&[
        "config",
        "generate",
        "--dir",
        &path("old"),
        "--protocol",
        "paxos",
        "--nodes",
        "4",
        "--backup",
        &initial_backup,
    ]);
    for node in ["n1", "n2"] {
        let config = path(&format!("old/{node}/node.toml"));
        expect_success(&["node", "--config", &config, "--restore", &initial_backup]);
        let printed = expect_success(&["node", "--config", &config, "--retire", &path(node), "--lost", "n3,n4"]);
        assert!(printed.contains(&format!("{node}.votes")) && printed.contains("--votes"), "{printed}");
    }

    let config = path("old/n1/node.toml");
    std::fs::remove_file(path("n1")).expect("the backup exists");
    expect_success(&["node", "--config", &config, "--retire", &path("n1"), "--lost", "n3,n4"]);

    let combined_backup = path("combined");
    let retire_arguments = ["node", "--config", &config, "--retire", &combined_backup, "--lost", "n3,n4", "--votes"];
    assert!(expect_error(&[&retire_arguments[..], &[&initial_backup]].concat()).contains("is corrupt"));
    assert!(expect_success(&[&retire_arguments[..], &[&path("n2.votes")]].concat()).contains("Restore this backup"));
    expect_success(&["config", "generate", "--dir", &path("new"), "--protocol", "paxos", "--backup", &combined_backup]);
}
