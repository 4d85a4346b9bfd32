//! A rolling upgrade of separate processes, each of which proposes commands all the time.
//!
//! The test binary runs itself as each node. A node inherits its peer socket as its standard input, and prints one line
//! for each acknowledged command.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::{Path, PathBuf};
use std::process::{self, Stdio};
use std::time::Duration;

use quorumscope_harness::asynchronous::{wait_until, with_timeout};
use quorumscope_harness::process::{Process, Signal};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::queue::{Command, Queue, v1};
use crate::node::tests::{cluster_size, under_each_protocol};
use crate::runtime::hooks::NoHooks;
use crate::{ClusterPlan, Config, Handle, Node, ProtocolKind, Rejection, RequestError, StateMachine};

/// The environment variable that holds a node's `Launch`.
const LAUNCH_VARIABLE: &str = "UPGRADE_TEST_NODE";

/// The pause between a client's commands.
const COMMAND_INTERVAL: Duration = Duration::from_millis(30);

#[derive(Serialize, Deserialize)]
struct Launch {
    dir: PathBuf,
    addresses: Vec<String>,
    version: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum Outcome {
    Queued,
    TooLong,
    Urgent,
    Cancelled,
    TooNew,
}

impl Launch {
    fn config(&self) -> Config {
        let mut config = Config::load_with(self.dir.join("node.toml"), []).unwrap();
        for (member, address) in config.cluster.members.iter_mut().zip(&self.addresses) {
            member.peer.clone_from(address);
        }
        config.node.segment_bytes = Some(1 << 20);
        config.consensus.election_timeout = Some(Duration::from_millis(400));
        config.consensus.request_timeout = Some(Duration::from_secs(120));
        if !config.cluster.protocol.is_byzantine() {
            config.consensus.snapshot_threshold = Some(50);
        }
        config
    }

    async fn start<S: StateMachine + Default>(&self, listener: &TcpListener) -> Node<S> {
        Node::start_on(Some(listener), self.config(), S::default, Box::new(NoHooks)).await.unwrap()
    }

    /// Forwards the node's lines to `lines`, and then `None` if the node has failed.
    fn spawn(&self, listener: &TcpListener, lines: mpsc::UnboundedSender<Option<(Outcome, String)>>) -> Process {
        let mut command = process::Command::new(std::env::current_exe().unwrap());
        command
            .args(["upgrade::processes::node", "--ignored", "--nocapture", "--quiet"])
            .env(LAUNCH_VARIABLE, serde_json::to_string(self).unwrap())
            .stdin(OwnedFd::from(listener.try_clone().unwrap()))
            .stdout(Stdio::piped());
        let mut process = Process::spawn(&mut command);
        let output = BufReader::new(process.take_stdout());
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                let acknowledgement = serde_json::from_str(&line).ok();
                if acknowledgement.is_some() || line.contains("FAILED") {
                    drop(lines.send(acknowledgement));
                }
            }
        });
        process
    }
}

fn print_outcome(outcome: Outcome, job: &str) {
    println!("{}", serde_json::json!([outcome, job]));
}

/// Every second job is too long for version 2.
async fn push_jobs<S: StateMachine<Output = bool>>(node: &Handle<S>, push: fn(String) -> S::Command) {
    for number in 0..usize::MAX {
        let padding = if number % 2 == 1 { "!".repeat(20) } else { String::new() };
        let job = format!("{}v{}-{number}{padding}", node.id(), S::VERSION);
        let is_queued = node.propose(push(job.clone())).await.unwrap().output;
        print_outcome(if is_queued { Outcome::Queued } else { Outcome::TooLong }, &job);
        sleep(COMMAND_INTERVAL).await;
    }
}

async fn use_new_commands(node: &Handle<Queue>) {
    for number in 0..usize::MAX {
        let job = format!("{}v2+{number}", node.id());
        match node.propose(Command::Push { job: job.clone(), urgent: true }).await {
            Err(RequestError::Rejected(Rejection::NeedsUpgrade(_))) => print_outcome(Outcome::TooNew, &job),
            result => {
                assert!(result.unwrap().output);
                print_outcome(Outcome::Urgent, &job);
                node.propose(Command::Push { job: job.clone(), urgent: false }).await.unwrap();
                node.propose(Command::Cancel(job.clone())).await.unwrap();
                print_outcome(Outcome::Cancelled, &job);
            }
        }
        sleep(COMMAND_INTERVAL).await;
    }
}

async fn wait_for_file(path: &Path) {
    while !path.exists() {
        sleep(COMMAND_INTERVAL).await;
    }
}

#[tokio::test]
#[ignore = "runs as a child process of `rolling_upgrade_keeps_commands`"]
async fn node() {
    let Ok(launch) = std::env::var(LAUNCH_VARIABLE) else { return };
    let launch: Launch = serde_json::from_str(&launch).unwrap();
    let listener = TcpListener::from(std::io::stdin().as_fd().try_clone_to_owned().unwrap());
    if launch.version == 1 {
        let node = launch.start::<v1::Queue>(&listener).await;
        let signal = launch.dir.join("shut-down");
        tokio::select! {
            () = push_jobs(&node, |job| v1::Command::Push { job }) => {}
            () = wait_for_file(&signal) => {}
        }
        node.shutdown().await;
    } else {
        let node = launch.start::<Queue>(&listener).await;
        tokio::join!(push_jobs(&node, |job| Command::Push { job, urgent: false }), use_new_commands(&node));
    }
}

struct History {
    lines: mpsc::UnboundedReceiver<Option<(Outcome, String)>>,
    acknowledged: Vec<(Outcome, String)>,
}

impl History {
    /// Waits until `count` jobs of this node and version have had `outcome`.
    async fn wait_for(&mut self, index: usize, version: u32, outcome: Outcome, count: usize) {
        let prefix = format!("n{}v{version}", index + 1);
        let is_match = |(actual, job): &&(Outcome, String)| *actual == outcome && job.starts_with(&prefix);
        with_timeout(&format!("{count} jobs of {prefix} are {outcome:?}"), async {
            while self.acknowledged.iter().filter(is_match).count() < count {
                self.acknowledged.push(self.lines.recv().await.flatten().expect("a node has failed"));
            }
        })
        .await;
    }

    fn assert_consistent_with(&self, jobs: &[String], urgent: &[String]) {
        assert_eq!(BTreeSet::from_iter(jobs).len(), jobs.len(), "a job was applied twice");
        for (outcome, job) in &self.acknowledged {
            let is_consistent = match outcome {
                Outcome::Queued => jobs.contains(job) && !urgent.contains(job),
                Outcome::Urgent => urgent.contains(job),
                Outcome::Cancelled => !jobs.contains(job),
                Outcome::TooLong | Outcome::TooNew => !jobs.contains(job) && !urgent.contains(job),
            };
            assert!(is_consistent, "{job} was acknowledged as {outcome:?}");
        }
    }
}

async fn rolling_upgrade_keeps_commands(protocol: ProtocolKind) {
    let dir = tempfile::tempdir().unwrap();
    let plan = ClusterPlan { protocol, nodes: cluster_size(protocol), ..ClusterPlan::default() };
    let nodes = 0..Config::generate(&dir, &plan).unwrap().len();
    let listeners: Vec<_> = nodes.clone().map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let launch = |index: usize, version| Launch {
        dir: dir.path().join(format!("n{}", index + 1)),
        addresses: listeners.iter().map(|listener| listener.local_addr().unwrap().to_string()).collect(),
        version,
    };

    // Start all nodes at version 1.
    let (sender, lines) = mpsc::unbounded_channel();
    let mut history = History { lines, acknowledged: Vec::new() };
    let mut processes = Vec::new();
    for index in nodes.clone() {
        Node::<v1::Queue>::init(&launch(index, 1).config()).unwrap();
        processes.push(launch(index, 1).spawn(&listeners[index], sender.clone()));
    }

    // Upgrade one node at a time, after a kill or a shutdown in turn.
    for index in nodes.clone() {
        history.wait_for(index, 1, Outcome::Queued, 10).await;
        if index == nodes.end - 1 {
            history.wait_for(0, 2, Outcome::TooNew, 1).await;
            assert!(
                history.acknowledged.iter().all(|(outcome, _)| matches!(outcome, Outcome::Queued | Outcome::TooNew))
            );
        }
        if index % 2 == 0 {
            processes[index].signal(Signal::KILL);
        } else {
            std::fs::write(launch(index, 1).dir.join("shut-down"), []).unwrap();
        }
        wait_until("the old version exits", async || processes[index].exit_status().is_some()).await;
        processes[index] = launch(index, 2).spawn(&listeners[index], sender.clone());
        history.wait_for(index, 2, Outcome::Queued, 5).await;
    }

    // Every node follows the rules of version 2.
    for index in nodes.clone() {
        history.wait_for(index, 2, Outcome::TooLong, 1).await;
        history.wait_for(index, 2, Outcome::Cancelled, 1).await;
    }

    // After a restart, every node's state matches all acknowledgements.
    drop((processes, sender));
    while let Some(line) = with_timeout("the output ends", history.lines.recv()).await {
        history.acknowledged.push(line.expect("a node has failed"));
    }
    let mut restarted = Vec::new();
    for index in nodes {
        restarted.push(launch(index, 2).start::<Queue>(&listeners[index]).await);
    }
    for node in &restarted {
        let (jobs, urgent) = node.read(|queue| (queue.jobs.clone(), queue.urgent.clone())).await.unwrap();
        history.assert_consistent_with(&jobs, &urgent);
    }
}

under_each_protocol!(
    #[ignore = "waits for timeouts or restarts"]
    rolling_upgrade_keeps_commands
);
