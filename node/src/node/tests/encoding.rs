//! Ordinary serde types work in commands, outputs and states, and a changed type never changes data silently.

use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{machine, size_of, under_each_protocol};
use crate::testing::TestCluster;
use crate::{Context, LogIndex, Node, NodeError, ProtocolKind, Rejection, RequestError, StateMachine};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Job {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    priority: Option<u32>,
    id: usize,
    delay: Option<Option<u32>>,
    workers: HashSet<u32>,
    #[serde(flatten)]
    rest: HashMap<String, Value>,
}

#[derive(Default, Serialize, Deserialize)]
struct Queue(HashMap<usize, Job>);

machine!(Queue, |queue, job: Job| -> Job { queue.0.entry(job.id).or_insert(job).clone() });

fn job(id: usize) -> Job {
    let rest = HashMap::from([("owner".into(), Value::Null), ("body".into(), json!({ "id": id }))]);
    Job { priority: None, id, delay: Some(None), workers: HashSet::from([1, 2, 3]), rest }
}

/// Under a Byzantine protocol, a snapshot exists only if a quorum has produced the same bytes.
async fn serde_types_survive_snapshot(protocol: ProtocolKind) {
    let mut cluster = TestCluster::start(protocol, size_of(protocol), Queue::default).await.unwrap();
    let mut jobs = HashMap::new();
    while jobs.len() < 10 || cluster.node(0).status().await.unwrap().snapshot_index == LogIndex::ZERO {
        let job = job(jobs.len());
        assert_eq!(cluster.node(0).propose(job.clone()).await.unwrap().output, job);
        jobs.insert(job.id, job);
    }
    cluster.restart(0).await.unwrap();
    for node in cluster.running() {
        assert_eq!(node.read(|queue| queue.0.clone()).await.unwrap(), jobs);
    }
}

under_each_protocol!(serde_types_survive_snapshot);

#[tokio::test]
async fn ambiguous_command_and_output_are_errors() {
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Target {
        User(u64),
        Group(u64),
    }

    #[derive(Default, Serialize, Deserialize)]
    struct Grants(u64);

    machine!(Grants, |grants, _target: Target| -> Target {
        grants.0 += 1;
        Target::Group(1)
    });

    let cluster = TestCluster::start(ProtocolKind::Raft, 1, Grants::default).await.unwrap();
    let result = cluster.node(0).propose(Target::Group(1)).await;
    assert!(matches!(result, Err(RequestError::Rejected(Rejection::Encoding(_)))), "{result:?}");
    let result = cluster.node(0).propose(Target::User(1)).await;
    assert!(matches!(result, Err(RequestError::InvalidOutput { .. })), "{result:?}");
    assert_eq!(cluster.node(0).read(|grants| grants.0).await, Ok(1));
}

#[derive(Default, Serialize, Deserialize)]
struct Counter {
    jobs: u64,
}

machine!(Counter, |counter, _job: u64| -> () { counter.jobs += 1 });

/// Pushes 150 jobs under `Counter`, and then starts `S` on its snapshot.
async fn restart_as<S: StateMachine + Default>() -> (TestCluster<Counter>, Result<Node<S>, NodeError>) {
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, Counter::default).await.unwrap();
    for job in 0..150 {
        cluster.node(0).propose(job).await.unwrap();
    }
    cluster.take(0).unwrap().shutdown().await;
    let node = Node::start(cluster.config(0).clone(), S::default).await;
    (cluster, node)
}

#[tokio::test]
async fn state_gains_default_field() {
    #[derive(Default, Serialize, Deserialize)]
    struct Pausable {
        #[serde(default)]
        paused: bool,
        jobs: u64,
    }

    machine!(Pausable, |counter, _job: u64| -> () { counter.jobs += 1 });

    let (_cluster, node) = restart_as::<Pausable>().await;
    assert_eq!(node.unwrap().read(|counter| counter.jobs).await, Ok(150));
}

#[tokio::test]
async fn renamed_field_fails_start() {
    #[derive(Default, Serialize, Deserialize)]
    struct Renamed {
        #[serde(default)]
        count: u64,
    }

    machine!(Renamed, |counter, _job: u64| -> () { counter.count += 1 });

    let (mut cluster, node) = restart_as::<Renamed>().await;
    let error = node.unwrap_err().to_string();
    assert!(error.contains("jobs"), "{error}");
    cluster.restart(0).await.unwrap();
    assert_eq!(cluster.node(0).read(|counter| counter.jobs).await, Ok(150));
}
