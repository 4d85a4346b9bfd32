//! A replay of a stopped node's log names the first non-deterministic command, and changes nothing.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};

use super::{under_each_protocol, wait_for_status};
use crate::testing::TestCluster;
use crate::{Context, Node, ProtocolKind, Stall, StateMachine};

#[derive(Debug, Serialize, Deserialize)]
enum Job {
    Count,
    StoreTime,
    ReturnTime,
}

/// Reads the system clock, unless `IS_FIXED`.
#[derive(Default, Serialize, Deserialize)]
struct Worker<const IS_FIXED: bool> {
    count: u64,
    last_run: u64,
}

impl<const IS_FIXED: bool> StateMachine for Worker<IS_FIXED> {
    type Command = Job;
    type Output = u64;

    fn apply(&mut self, job: Job, _: &Context) -> u64 {
        let now = UNIX_EPOCH.elapsed().unwrap();
        match job {
            Job::Count => self.count += 1,
            _ if IS_FIXED => {}
            Job::StoreTime => self.last_run = now.as_nanos() as u64,
            Job::ReturnTime => return now.as_secs(),
        }
        self.count
    }

    fn name() -> &'static str {
        "Worker"
    }
}

fn read_files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.is_file()).map(|path| (path.clone(), std::fs::read(path).unwrap())).collect()
}

/// The cluster runs the correct version, so that its log continues after the command.
async fn replay_names_the_command(protocol: ProtocolKind) {
    let nodes = if protocol.is_byzantine() { 4 } else { 3 };
    let mut cluster = TestCluster::start(protocol, nodes, Worker::<true>::default).await.unwrap();
    cluster.node(0).propose(Job::Count).await.unwrap();
    let index = cluster.node(0).propose(Job::StoreTime).await.unwrap().index;
    cluster.node(0).propose(Job::ReturnTime).await.unwrap();
    let config = cluster.config(0).clone();
    let error = Node::replay(&config, Worker::<true>::default).unwrap_err();
    assert!(error.to_string().contains("the node is running"), "{error}");

    cluster.kill(0).await;
    let files = read_files(&config.node.data);
    let report = Node::replay(&config, Worker::<true>::default).unwrap();
    assert!(report.nondeterministic_entry.is_none() && !report.to_string().contains("(commands: 0)"), "{report}");

    let report = Node::replay(&config, Worker::<false>::default).unwrap();
    let line =
        format!("At entry {index}, StoreTime: one replay has a different state than another (first at `.last_run`)");
    assert!(report.nondeterministic_entry == Some(index) && report.to_string().contains(&line), "{report}");
    assert!(files == read_files(&config.node.data), "the replay has changed the data directory");
}

under_each_protocol!(
    #[ignore = "waits for the system clock"]
    replay_names_the_command
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for the system clock"]
async fn replay_begins_at_the_snapshot_and_compares_outputs() {
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, Worker::<true>::default).await.unwrap();
    cluster.node(0).propose(Job::StoreTime).await.unwrap();
    cluster.node(0).take_snapshot().await.unwrap();
    let index = cluster.node(0).propose(Job::ReturnTime).await.unwrap().index;
    cluster.kill(0).await;

    let report = Node::replay(cluster.config(0), Worker::<false>::default).unwrap();
    assert!(report.to_string().contains(&format!("At entry {index}, ReturnTime: one replay returned ")), "{report}");
}

/// A shutdown usually replaces the log by a snapshot, but not with a state that no quorum has confirmed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for the system clock"]
async fn diverged_node_keeps_the_command_through_a_shutdown() {
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 3, Worker::<false>::default).await.unwrap();
    let index = cluster.node(0).propose(Job::StoreTime).await.unwrap().index;
    wait_for_status(cluster.node(0), "reports the divergence", |status| {
        matches!(status.stall, Some(Stall::Diverged { .. }))
    })
    .await;
    cluster.take(0).unwrap().shutdown().await;

    let report = Node::replay(cluster.config(0), Worker::<false>::default).unwrap();
    assert_eq!(report.nondeterministic_entry, Some(index), "{report}");
}
