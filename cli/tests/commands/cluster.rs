//! `keys` and `cluster`, as processes.

use std::io::{BufRead as _, BufReader};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::{folder, quorumscope, refused, text};

/// A running `quorumscope cluster`. Dropping it kills it.
struct Cluster {
    child: Child,
    output: BufReader<ChildStdout>,
    nodes: Vec<Pid>,
}

impl Cluster {
    fn start(dir: &str, port: u16) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorumscope"));
        command.args(["cluster", "--dir", dir, "--port", &port.to_string()]).stdout(Stdio::piped());
        let mut child = command.env("QUORUMSCOPE_NODE_SEGMENT_BYTES", "65536").spawn().expect("the binary starts");
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        let mut cluster = Self { child, output, nodes: Vec::new() };
        let pid = |line: &str| Pid::from_raw(line.split_once(" pid ")?.1.split(' ').next()?.parse().ok()?);
        cluster.nodes = cluster.read_until("Ctrl-C").lines().filter_map(pid).collect();
        assert_eq!(cluster.nodes.len(), 3);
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

fn ports(base: u16) -> impl Iterator<Item = (&'static str, u16)> {
    [1, 2, 3, 101, 102, 103].into_iter().map(move |offset| ("127.0.0.1", base + offset))
}

/// The range lies below the ports that the kernel hands out, and no other test uses it.
fn free_base() -> u16 {
    let bases = (0..20).map(|step| 9_400 + 4 * ((std::process::id() + step) % 20) as u16);
    bases.into_iter().find(|base| ports(*base).all(|address| TcpListener::bind(address).is_ok())).expect("free ports")
}

fn eventually(what: &str, holds: impl Fn() -> bool) {
    let tries = (0..600).find(|_| {
        holds() || {
            std::thread::sleep(Duration::from_millis(100));
            false
        }
    });
    assert!(tries.is_some(), "{what}");
}

#[test]
fn a_cluster_keeps_its_data_outlives_a_node_and_leaves_no_process() {
    let (dir, port) = (folder("cluster").display().to_string(), free_base());
    let client = format!("{dir}/client.toml");
    let stopped = || ports(port).all(|address| TcpStream::connect(address).is_err());

    let mut cluster = Cluster::start(&dir, port);
    eventually("a write succeeds", || quorumscope(&["kv", "set", "x", "kept", "--config", &client]).status.success());
    let second = quorumscope(&["cluster", "--dir", &dir]);
    assert!(second.status.code() == Some(3) && text(&second.stderr).contains("n1 cannot listen"), "{second:?}");
    kill_process(Pid::from_child(&cluster.child), Signal::INT).expect("it runs");
    assert!(cluster.child.wait().expect("it ends").success() && stopped());

    let mut cluster = Cluster::start(&dir, port);
    kill_process(cluster.nodes[0], Signal::KILL).expect("it runs");
    cluster.read_until("n1 stopped");
    eventually("two nodes answer", || {
        text(&quorumscope(&["kv", "get", "x", "--config", &client]).stdout).contains("kept")
    });
    drop(cluster);
    eventually("the nodes stop after their supervisor is killed", stopped);
}

#[test]
fn keys_refuses_bad_input_in_one_line_and_prints_only_the_token() {
    let dir = folder("keys").display().to_string();
    let token = ["keys", "token", "--dir", &dir, "--subject", "alice", "--allow"];
    assert!(refused(&[&token[..], &["get"]].concat()).contains("`quorumscope keys generate` writes one"));
    assert!(refused(&["keys", "generate", "--dir", &dir, "--hosts", "a,b"]).contains("2 hosts do not fit 3 nodes"));
    assert!(refused(&["cluster", "--dir", &dir, "--latency", "40ms"]).contains("add --zones"));

    assert!(quorumscope(&["keys", "generate", "--dir", &dir, "--protocol", "pbft"]).status.success());
    assert!(refused(&["keys", "generate", "--dir", &dir]).contains("never overwritten"));
    assert!(text(&quorumscope(&["keys", "add", "--dir", &dir]).stdout).contains("admin add n5"));
    assert!(refused(&[&token[..], &["read"]].concat()).contains("write get, set, delete or admin"));
    let printed = text(&quorumscope(&[&token[..], &["get,set"]].concat()).stdout);
    assert_eq!((printed.lines().count(), printed.split('.').count()), (1, 3));
}
