//! End-to-end tests of `config` and `cluster`.

use std::io::{BufRead as _, BufReader};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::{expect_error, lossy_text, quorumscope, test_dir};

/// A running `quorumscope cluster`, killed on drop.
struct Cluster {
    child: Child,
    output: BufReader<ChildStdout>,
    nodes: Vec<Pid>,
    announcement: String,
}

impl Cluster {
    fn start(dir: &str, port: u16) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorumscope"));
        command.args(["cluster", "--dir", dir, "--port", &port.to_string()]).stdout(Stdio::piped());
        let mut child = command.env("QUORUMSCOPE_NODE_SEGMENT_BYTES", "65536").spawn().expect("the binary starts");
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        let mut cluster = Self { child, output, nodes: Vec::new(), announcement: String::new() };
        let parse_pid = |line: &str| Pid::from_raw(line.split_once(" pid ")?.1.split(' ').next()?.parse().ok()?);
        cluster.announcement = cluster.read_until("Ctrl-C");
        cluster.nodes = cluster.announcement.lines().filter_map(parse_pid).collect();
        assert!(cluster.nodes.len() >= 3, "{}", cluster.announcement);
        cluster
    }

    fn read_until(&mut self, words: &str) -> String {
        let mut text = String::new();
        while !text.contains(words) {
            assert!(self.output.read_line(&mut text).expect("text") > 0, "the cluster ended: {text}");
        }
        text
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

fn node_addresses(base: u16) -> impl Iterator<Item = (&'static str, u16)> {
    [1, 2, 3, 4, 101, 102, 103, 104].into_iter().map(move |offset| ("127.0.0.1", base + offset))
}

/// Finds a free base port. The range is below the ephemeral ports, and no other test uses it.
fn free_base_port() -> u16 {
    let mut bases = (0..20).map(|step| 9_400 + 4 * ((std::process::id() + step) % 20) as u16);
    bases.find(|base| node_addresses(*base).all(|address| TcpListener::bind(address).is_ok())).expect("free ports")
}

fn eventually(description: &str, condition: impl Fn() -> bool) {
    for _ in 0..600 {
        if condition() {
            return;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    panic!("{description}");
}

/// The cluster keeps its data and membership, survives the loss of a node, and stops with its supervisor.
#[test]
fn cluster_survives_restarts_and_leaves_no_orphans() {
    let dir = test_dir("cluster").display().to_string();
    let port = free_base_port();
    let client_file = format!("{dir}/client.toml");
    let have_nodes_stopped = || node_addresses(port).all(|address| TcpStream::connect(address).is_err());

    let mut cluster = Cluster::start(&dir, port);
    eventually("a write succeeds", || {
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
    let mut init = Command::new(env!("CARGO_BIN_EXE_quorumscope"));
    init.args(["node", "--config", &format!("{dir}/n4/node.toml"), "--init"]);
    assert!(init.env("QUORUMSCOPE_NODE_SEGMENT_BYTES", "65536").output().expect("the binary starts").status.success());
    kill_process(Pid::from_child(&cluster.child), Signal::INT).expect("a live process");
    assert!(cluster.child.wait().expect("the process exits").success() && have_nodes_stopped());

    // After a restart, n4 replaces n3.
    let has_role =
        |table: &str, node: &str, role: &str| table.lines().any(|line| line.starts_with(node) && line.contains(role));
    let admin =
        |words: &[&str]| lossy_text(&quorumscope(&[&["admin"], words, &["--client", &client_file]].concat()).stdout);
    let mut cluster = Cluster::start(&dir, port);
    let is_listed = |list: &str, node: &str| {
        let rows: serde_json::Value = serde_json::from_str(&admin(&["status", "--json"])).unwrap_or_default();
        rows[0][list].as_array().is_some_and(|nodes| nodes.contains(&node.into()))
    };
    let change_membership = |words: [&str; 2], is_done: &dyn Fn() -> bool| {
        eventually(words[0], || !admin(&words).is_empty() || is_done());
    };
    change_membership(["add", "n4"], &|| is_listed("learners", "n4"));
    change_membership(["promote", "n4"], &|| is_listed("voters", "n4"));
    change_membership(["remove", "n3"], &|| has_role(&admin(&["status"]), "n3", "removed"));
    eventually("the status calls n3 removed", || has_role(&admin(&["status"]), "n3", "removed"));
    kill_process(Pid::from_child(&cluster.child), Signal::INT).expect("a live process");
    assert!(cluster.child.wait().expect("the process exits").success());

    // The membership and the data survive another restart, and the loss of n1.
    let mut cluster = Cluster::start(&dir, port);
    let announcement = &cluster.announcement;
    // On an overloaded machine, the command may time out waiting for a leader and print "unknown".
    assert!(
        has_role(announcement, "n4", "voter") && has_role(announcement, "n3", "removed")
            || announcement.contains("unknown"),
        "{announcement}"
    );
    eventually("n3 is still removed", || has_role(&admin(&["status"]), "n3", "removed"));
    kill_process(cluster.nodes[0], Signal::KILL).expect("a live process");
    cluster.read_until("n1 stopped");
    eventually("two nodes answer", || {
        lossy_text(&quorumscope(&["kv", "get", "x", "--client", &client_file]).stdout).contains("kept")
    });
    drop(cluster);
    eventually("the nodes stop after their supervisor is killed", have_nodes_stopped);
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
fn join_without_config_suggests_add_node() {
    let config = test_dir("join").join("node.toml").display().to_string();
    let line = expect_error(&["federation", "join", "--config", &config, "--invitation", "invitation"]);
    assert!(line.contains(&config) && line.contains("config add-node"), "{line}");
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
