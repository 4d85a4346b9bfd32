//! End-to-end tests of `config` and `cluster`.

use std::net::TcpStream;
use std::process::Command;

use quorumscope_harness::command::binary;
use quorumscope_harness::process::{PipedProcess, Sandbox, Signal};
use quorumscope_harness::wait_until;
use rustix::process::{Pid, kill_process};

use super::{expect_error, lossy_text, quorumscope, test_dir};

/// A running `quorumscope cluster`, killed on drop.
struct Cluster {
    supervisor: PipedProcess,
    nodes: Vec<Pid>,
    announcement: String,
}

impl Cluster {
    fn start(dir: &str, port: u16) -> Self {
        let mut command = Command::new(binary());
        command.args(["cluster", "--dir", dir, "--port", &port.to_string()]);
        let supervisor = PipedProcess::start(command.env("QUORUMSCOPE_NODE_SEGMENT_BYTES", "65536"));
        let announcement = supervisor.stdout.read_until("Ctrl-C").join("\n");
        let parse_pid = |line: &str| Pid::from_raw(line.split_once(" pid ")?.1.split(' ').next()?.parse().ok()?);
        let nodes: Vec<_> = announcement.lines().filter_map(parse_pid).collect();
        assert!(nodes.len() >= 3, "{announcement}");
        Self { supervisor, nodes, announcement }
    }

    /// Sends SIGINT, after which the command must exit with success.
    fn interrupt(mut self) {
        self.supervisor.process.signal(Signal::INT);
        let output = self.supervisor.wait_for_output();
        assert!(output.status.success(), "{output:?}");
    }
}

fn node_addresses(base: u16) -> impl Iterator<Item = (&'static str, u16)> {
    [1, 2, 3, 4, 101, 102, 103, 104].into_iter().map(move |offset| ("127.0.0.1", base + offset))
}

/// The cluster keeps its data and membership, survives the loss of a node, and stops with its supervisor.
#[test]
fn cluster_survives_restarts_and_leaves_no_orphans() {
    let sandbox = Sandbox::new(&test_dir("cluster"));
    let dir = sandbox.dir.display().to_string();
    let port = sandbox.port;
    let client_file = format!("{dir}/client.toml");
    let have_nodes_stopped = || node_addresses(port).all(|address| TcpStream::connect(address).is_err());

    let cluster = Cluster::start(&dir, port);
    wait_until("a write succeeds", || {
        quorumscope(&["kv", "set", "x", "kept", "--client", &client_file]).status.success()
    });

    // A second cluster cannot take the same ports, and options cannot change an existing cluster.
    let second_cluster = quorumscope(&["cluster", "--dir", &dir]);
    assert!(
        second_cluster.status.code() == Some(3) && lossy_text(&second_cluster.stderr).contains("n1 cannot listen"),
        "{second_cluster:?}"
    );
    let other_dir = test_dir("second").join("cluster");
    let second_cluster =
        quorumscope(&["cluster", "--dir", &other_dir.display().to_string(), "--port", &port.to_string()]);
    assert!(second_cluster.status.code() == Some(3) && !other_dir.exists(), "{second_cluster:?}");
    for option in [["--port", "7400"], ["--nodes", "5"], ["--protocol", "paxos"], ["--shards", "2"], ["--zones", "a"]] {
        assert!(expect_error(&["cluster", "--dir", &dir, option[0], option[1]]).contains(option[0]));
    }

    // Prepare a fourth node, and stop the cluster.
    assert!(quorumscope(&["config", "add-node", "--dir", &dir]).status.success());
    let mut init = Command::new(binary());
    init.args(["node", "--config", &format!("{dir}/n4/node.toml"), "--init"]);
    assert!(init.env("QUORUMSCOPE_NODE_SEGMENT_BYTES", "65536").output().expect("the binary starts").status.success());
    cluster.interrupt();
    assert!(have_nodes_stopped());

    // After a restart, n4 replaces n3.
    let has_role =
        |table: &str, node: &str, role: &str| table.lines().any(|line| line.starts_with(node) && line.contains(role));
    let admin =
        |words: &[&str]| lossy_text(&quorumscope(&[&["admin"], words, &["--client", &client_file]].concat()).stdout);
    let cluster = Cluster::start(&dir, port);
    let is_listed = |list: &str, node: &str| {
        let rows: serde_json::Value = serde_json::from_str(&admin(&["status", "--json"])).unwrap_or_default();
        rows[0][list].as_array().is_some_and(|nodes| nodes.contains(&node.into()))
    };
    let change_membership = |words: [&str; 2], is_done: &dyn Fn() -> bool| {
        wait_until(words[0], || !admin(&words).is_empty() || is_done());
    };
    change_membership(["add", "n4"], &|| is_listed("learners", "n4"));
    change_membership(["promote", "n4"], &|| is_listed("voters", "n4"));
    change_membership(["remove", "n3"], &|| has_role(&admin(&["status"]), "n3", "removed"));
    wait_until("the status calls n3 removed", || has_role(&admin(&["status"]), "n3", "removed"));
    cluster.interrupt();

    // The membership and the data survive another restart, and the loss of n1.
    let cluster = Cluster::start(&dir, port);
    let announcement = &cluster.announcement;
    // On an overloaded machine, the command may time out waiting for a leader and print "unknown".
    assert!(
        has_role(announcement, "n4", "voter") && has_role(announcement, "n3", "removed")
            || announcement.contains("unknown"),
        "{announcement}"
    );
    wait_until("n3 is still removed", || has_role(&admin(&["status"]), "n3", "removed"));
    kill_process(cluster.nodes[0], Signal::KILL).expect("a live process");
    cluster.supervisor.stdout.wait_for("n1 stopped");
    wait_until("two nodes answer", || {
        lossy_text(&quorumscope(&["kv", "get", "x", "--client", &client_file]).stdout).contains("kept")
    });
    drop(cluster);
    wait_until("the nodes stop after their supervisor is killed", have_nodes_stopped);
}

#[test]
fn config_validates_input_and_prints_token() {
    let dir = test_dir("keys").display().to_string();
    let token_command = ["config", "token", "--dir", &dir, "--subject", "alice", "--allow"];
    assert!(
        expect_error(&[&token_command[..], &["get"]].concat()).contains("`quorumscope config generate` writes one")
    );
    assert!(expect_error(&["config", "generate", "--dir", &dir, "--hosts", "a,b"]).contains("got 2 hosts for 3 nodes"));
    assert!(expect_error(&["cluster", "--dir", &dir, "--latency", "40ms"]).contains("add --zones"));

    let small_cluster = test_dir("weak").display().to_string();
    let output = quorumscope(&["config", "generate", "--dir", &small_cluster, "--protocol", "pbft", "--nodes", "3"]);
    assert!(output.status.success() && lossy_text(&output.stderr).contains("tolerates no fault"), "{output:?}");
    let generated = quorumscope(&["config", "generate", "--dir", &dir, "--protocol", "pbft"]);
    assert!(generated.status.success() && generated.stderr.is_empty(), "{generated:?}");
    assert!(expect_error(&["config", "generate", "--dir", &dir]).contains("never overwritten"));
    assert!(lossy_text(&quorumscope(&["config", "add-node", "--dir", &dir]).stdout).contains("admin add n5"));
    assert!(expect_error(&[&token_command[..], &["read"]].concat()).contains("expected get, set, delete or admin"));
    let printed = lossy_text(&quorumscope(&[&token_command[..], &["get,set"]].concat()).stdout);
    assert_eq!((printed.lines().count(), printed.split('.').count()), (1, 3));
}

#[test]
fn restore_error_names_the_backup() {
    let dir = test_dir("restore").display().to_string();
    assert!(quorumscope(&["config", "generate", "--dir", &dir]).status.success());
    let backup = format!("{dir}/old.backup");
    std::fs::write(&backup, b"QSBACKUP\x01").expect("the directory is writable");
    let line = expect_error(&["node", "--config", &format!("{dir}/n1/node.toml"), "--restore", &backup]);
    assert!(line.contains(&format!("{backup}: the backup has version 1")), "{line}");
}
