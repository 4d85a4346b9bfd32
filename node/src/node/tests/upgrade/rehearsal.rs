//! A faulty migration leaves the cluster serving on the old version, and the old binary able to start.

use std::sync::{Arc, Mutex};

use futures_util::future::join_all;
use quorumscope_harness::asynchronous::with_timeout;
use serde::{Deserialize, Serialize};

use crate::ProtocolKind::{self, Pbft, Raft};
use crate::node::tests::{cluster_size, impl_queue_machine, start_confirmed_cluster, wait_for_status};
use crate::testing::TestCluster;
use crate::{Context, Fingerprint, Node, Previous, Rejection, RequestError, SnapshotError, Snapshotter};
use crate::{StateMachine, encoding};

#[derive(Default, Serialize, Deserialize)]
struct Old {
    jobs: Vec<u64>,
}

impl_queue_machine!(Old, |queue, job: u64| -> usize { toggle(&mut queue.jobs, job) });

/// Adds a job, or removes it if it exists. Returns the number of jobs.
fn toggle(jobs: &mut Vec<u64>, job: u64) -> usize {
    match jobs.iter().position(|other| *other == job) {
        Some(position) => _ = jobs.remove(position),
        None => jobs.push(job),
    }
    jobs.len()
}

// The values of `FAULT`.
const PANICS_AT_ZERO: u8 = 0;
const FAILS: u8 = 1;
const CONVERSION_DROPS: u8 = 2;
const MIGRATION_DROPS: u8 = 3;
const TO_OLD_FORGETS: u8 = 4;

#[derive(Default, Serialize, Deserialize)]
struct New<const FAULT: u8> {
    #[serde(alias = "jobs")]
    pending: Vec<u64>,
}

impl<const FAULT: u8> StateMachine for New<FAULT> {
    type Command = u64;
    type Output = usize;

    const VERSION: u32 = 2;

    fn previous() -> Option<Previous<Self>> {
        let previous = Previous::converting(|queue: &Self| Old { jobs: queue.pending.clone() });
        Some(match FAULT {
            PANICS_AT_ZERO => previous.on_activation(|queue, _| assert!(!queue.pending.contains(&0), "job 0")),
            FAILS => previous.restore_with(|snapshot| {
                let queue: Self = encoding::decode(snapshot)?;
                if queue.pending.is_empty() { Ok(queue) } else { Err("a bug".into()) }
            }),
            CONVERSION_DROPS => previous.restore_with(|_| Ok(Self::default())),
            TO_OLD_FORGETS => Previous::converting(|_| Old::default()),
            _ => previous.on_activation(|queue, _| queue.pending.truncate(1)),
        })
    }

    fn apply(&mut self, job: u64, _: &Context) -> usize {
        toggle(&mut self.pending, job)
    }

    fn name() -> &'static str {
        "Queue"
    }
}

async fn upgrade_all<S: StateMachine + Default>(
    cluster: &mut TestCluster<Old>,
    protocol: ProtocolKind,
) -> Vec<Node<S>> {
    let mut nodes = Vec::new();
    for index in 0..cluster_size(protocol).into() {
        let node = cluster.restart_as(index, S::default).await.unwrap();
        node.wait_until_ready().await.unwrap();
        nodes.push(node);
    }
    nodes
}

/// Kills all upgraded nodes, and starts the old binary.
async fn roll_back<S: StateMachine>(cluster: &mut TestCluster<Old>, nodes: Vec<Node<S>>, jobs: usize) {
    let size = nodes.len();
    join_all(nodes.into_iter().map(Node::kill)).await;
    for index in 0..size {
        cluster.restart(index).await.unwrap();
    }
    for node in cluster.running() {
        assert_eq!(node.read(|queue| queue.jobs.len()).await, Ok(jobs));
    }
}

/// Rolls `S` out, adds a job, and rolls back.
async fn assert_stays_on_old_version<S>(protocol: ProtocolKind, reason: &str)
where
    S: StateMachine<Command = u64, Output = usize> + Default,
{
    let mut cluster = start_with_two_jobs(protocol).await;
    let nodes = upgrade_all::<S>(&mut cluster, protocol).await;
    assert_eq!(nodes[0].propose(2).await.unwrap().output, 3);
    for node in &nodes {
        let status = node.status().await.unwrap();
        assert_eq!((status.version, status.ready_version), (Some(1), None));
        assert!(status.upgrade_error.as_ref().unwrap().contains(reason), "{status:?}");
    }
    roll_back(&mut cluster, nodes, 3).await;
}

async fn start_with_two_jobs(protocol: ProtocolKind) -> TestCluster<Old> {
    let cluster = start_confirmed_cluster(protocol, Old::default).await;
    for job in 0..2 {
        cluster.node(0).propose(job).await.unwrap();
    }
    cluster
}

/// The nodes have no snapshot, which these conversions would fail to restore at the start.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn faulty_conversion_keeps_old_version() {
    for protocol in [Raft, Pbft] {
        assert_stays_on_old_version::<New<FAILS>>(protocol, "a bug").await;
        assert_stays_on_old_version::<New<CONVERSION_DROPS>>(protocol, "`.pending` does not survive").await;
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn migration_fails_on_real_data() {
    for protocol in [Raft, Pbft] {
        assert_stays_on_old_version::<New<PANICS_AT_ZERO>>(protocol, "job 0").await;
        assert_stays_on_old_version::<New<MIGRATION_DROPS>>(protocol, "leaves 1 of the").await;
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn conversion_that_drops_data_of_snapshot_fails_start() {
    let mut cluster = TestCluster::start(Raft, 1, Old::default).await.unwrap();
    cluster.node(0).propose(7).await.unwrap();
    cluster.node(0).take_snapshot().await.unwrap();
    let error = cluster.restart_as(0, New::<CONVERSION_DROPS>::default).await.unwrap_err().to_string();
    assert!(error.contains("does not reproduce the state of version 1 at `.jobs[0]`"), "{error}");
    cluster.restart(0).await.unwrap();
    assert_eq!(cluster.node(0).read(|queue| queue.jobs.clone()).await, Ok(vec![7]));
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn failed_rehearsal_is_repeated_after_repair() {
    let mut cluster = TestCluster::start(Raft, 1, Old::default).await.unwrap();
    cluster.node(0).propose(0).await.unwrap();
    let node = cluster.restart_as(0, New::<PANICS_AT_ZERO>::default).await.unwrap();
    assert_eq!(node.propose(0).await.unwrap().output, 0);
    wait_for_status(&node, "runs version 2", |status| status.version == Some(2) && status.upgrade_error.is_none())
        .await;
}

/// The data that breaks the migration arrives after all nodes have rehearsed it.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn manual_activation_tests_current_state() {
    for protocol in [Raft, Pbft] {
        let mut cluster = start_confirmed_cluster(protocol, Old::default).await;
        for index in 0..cluster_size(protocol).into() {
            cluster.config_mut(index).node.manual_activation = true;
        }
        let activate = async |nodes: &[Node<New<PANICS_AT_ZERO>>]| {
            if protocol.is_byzantine() {
                assert_eq!(nodes[1].activate_version().await, Ok(false));
            }
            nodes[0].activate_version().await
        };

        let nodes = upgrade_all(&mut cluster, protocol).await;
        wait_for_status(&nodes[0], "is ready for version 2", |status| status.ready_version == Some(2)).await;
        nodes[0].propose(0).await.unwrap();
        let result = activate(&nodes).await;
        assert!(matches!(result, Err(RequestError::Rejected(Rejection::Upgrade(_)))), "{result:?}");
        roll_back(&mut cluster, nodes, 1).await;
        cluster.node(0).propose(0).await.unwrap();

        // Commands that meet the activation are applied once, before or after it.
        let nodes = upgrade_all(&mut cluster, protocol).await;
        assert_eq!(nodes[0].status().await.unwrap().version, Some(1));
        let add_jobs = async |client: u64| {
            let node = &nodes[client as usize % nodes.len()];
            let mut count = 0;
            while node.status().await.unwrap().version == Some(1) {
                count += 1;
                node.propose(10 * count + client).await.unwrap();
            }
            count as usize
        };
        let clients = with_timeout("all nodes run version 2", join_all((0..8).map(add_jobs)));
        let (counts, result) = tokio::join!(clients, activate(&nodes));
        assert_eq!(result, Ok(true));
        assert_eq!(nodes[2].read(|queue| queue.pending.len()).await, Ok(counts.iter().sum()));
    }
}

/// The state is empty during the first rehearsals, so the conversion loses nothing until all nodes run it.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn forgetful_conversion_loses_no_command() {
    for protocol in [Raft, Pbft] {
        let mut cluster = start_confirmed_cluster(protocol, Old::default).await;
        for index in 0..cluster_size(protocol).into() {
            cluster.config_mut(index).node.manual_activation = true;
        }
        let nodes = upgrade_all::<New<TO_OLD_FORGETS>>(&mut cluster, protocol).await;
        wait_for_status(&nodes[0], "is ready for version 2", |status| status.ready_version == Some(2)).await;
        let index = nodes[0].propose(7).await.unwrap().index;
        // The response can arrive before this node reports the entry as applied, and a snapshot would then omit it.
        wait_for_status(&nodes[0], "has applied the job", |status| status.applied_index >= index).await;
        if protocol.is_byzantine() {
            assert_eq!(nodes[1].activate_version().await, Ok(false));
        } else {
            let error = nodes[0].take_snapshot().await.unwrap_err().to_string();
            assert!(error.contains("`.pending` does not survive"), "{error}");
        }
        nodes[0].activate_version().await.unwrap_err();
        assert_eq!(nodes[0].read(|queue| queue.pending.clone()).await, Ok(vec![7]));
        roll_back(&mut cluster, nodes, 1).await;
    }
}

// The values of `LACKS`.
const NOTHING: u8 = 0;
const NEW_EMPTY: u8 = 1;
const FINGERPRINT: u8 = 2;

/// Its migration panics at job 0 while it holds the lock, and drops job 9.
#[derive(Clone, Default)]
struct Shared<const LACKS: u8>(Arc<Mutex<Old>>);

impl<const LACKS: u8> Snapshotter for Shared<LACKS> {
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        self.0.lock().unwrap().save()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.0.lock().unwrap().restore(snapshot)
    }

    fn fingerprint(&self) -> Option<Fingerprint> {
        if LACKS == FINGERPRINT { None } else { self.0.lock().unwrap().fingerprint() }
    }

    fn new_empty() -> Option<Self> {
        if LACKS == NEW_EMPTY { None } else { Some(Self::default()) }
    }
}

impl<const LACKS: u8> StateMachine for Shared<LACKS> {
    type Command = u64;
    type Output = usize;

    const VERSION: u32 = 2;

    fn previous() -> Option<Previous<Self>> {
        Some(Previous::<Self>::same_formats().on_activation(|shared, _| {
            let mut queue = shared.0.lock().unwrap();
            queue.jobs.retain(|job| *job != 9);
            for job in &mut queue.jobs {
                *job = 60 / *job + 1;
            }
        }))
    }

    fn apply(&mut self, job: u64, context: &Context) -> usize {
        self.0.lock().unwrap().apply(job, context)
    }

    fn name() -> &'static str {
        "Queue"
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn panicking_migration_spares_shared_state() {
    for protocol in [Raft, Pbft] {
        assert_stays_on_old_version::<Shared<NOTHING>>(protocol, "divide by zero").await;
    }
}

/// The factory returns a clone of the program's own handle, so it yields no independent instance.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn shared_state_is_migrated_after_repair() {
    let mut cluster = TestCluster::start(Raft, 1, Old::default).await.unwrap();
    for job in [5, 9] {
        cluster.node(0).propose(job).await.unwrap();
    }
    let shared = Shared::<NOTHING>::default();
    let node = cluster.restart_as(0, || shared.clone()).await.unwrap();
    let status = wait_for_status(&node, "reports the failed rehearsal", |status| status.upgrade_error.is_some()).await;
    assert!(status.upgrade_error.unwrap().contains("leaves 1 of the 2 records at `.jobs`"));
    assert_eq!(shared.0.lock().unwrap().jobs, [5, 9]);
    node.propose(9).await.unwrap();
    wait_for_status(&node, "runs version 2", |status| status.version == Some(2)).await;
    assert_eq!(shared.0.lock().unwrap().jobs, [13]);
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn unverifiable_migration_names_missing_method() {
    assert_stays_on_old_version::<Shared<NEW_EMPTY>>(Raft, "implement `Snapshotter::new_empty`").await;
    assert_stays_on_old_version::<Shared<FINGERPRINT>>(Raft, "implement `Snapshotter::fingerprint`").await;
}
