//! Ordinary serde types work in commands, outputs and states, and a changed type never changes data silently.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt::Debug;

use quorumscope_harness::asynchronous::with_timeout;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

use super::{cluster_size, impl_queue_machine, start_confirmed_cluster, under_each_protocol, wait_for_status};
use crate::testing::TestCluster;
use crate::{Context, LogIndex, Node, NodeError, Previous, ProtocolKind, Rejection, RequestError, StateMachine};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Job<Set, Map> {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    priority: Option<u32>,
    id: usize,
    delay: Option<Option<u32>>,
    workers: Set,
    #[serde(flatten)]
    extra_fields: Map,
}

type HashedJob = Job<HashSet<u32>, HashMap<String, Value>>;
type SortedJob = Job<BTreeSet<u32>, BTreeMap<String, Value>>;

#[derive(Default, Serialize, Deserialize)]
struct HashedQueue {
    jobs: HashMap<usize, HashedJob>,
}

#[derive(Default, Serialize, Deserialize)]
struct SortedQueue {
    jobs: BTreeMap<usize, SortedJob>,
}

impl_queue_machine!(HashedQueue, |queue, job: HashedJob| -> HashedJob {
    queue.jobs.entry(job.id).or_insert(job).clone()
});

// A command may hold hash tables under any protocol.
impl_queue_machine!(SortedQueue, |queue, job: HashedJob| -> SortedJob {
    let Job { priority, id, delay, workers, extra_fields } = job;
    let sorted = Job {
        priority,
        id,
        delay,
        workers: workers.into_iter().collect(),
        extra_fields: extra_fields.into_iter().collect(),
    };
    queue.jobs.entry(id).or_insert(sorted).clone()
});

fn sample_job<Set: FromIterator<u32>, Map: FromIterator<(String, Value)>>(id: usize) -> Job<Set, Map> {
    let extra_fields = Map::from_iter([("owner".into(), Value::Null), ("body".into(), json!({ "id": id }))]);
    Job { priority: None, id, delay: Some(None), workers: (1..4).collect(), extra_fields }
}

async fn check_jobs_survive_snapshot<S>(
    protocol: ProtocolKind,
    expected_output: fn(usize) -> S::Output,
    read_jobs: fn(&S) -> BTreeMap<usize, S::Output>,
) where
    S: StateMachine<Command = HashedJob, Output: Debug + PartialEq + Send> + Default,
{
    let mut cluster = TestCluster::start(protocol, cluster_size(protocol), S::default).await.unwrap();
    let mut jobs = BTreeMap::new();
    with_timeout("a snapshot holds the jobs", async {
        while jobs.len() < 10 || cluster.node(0).status().await.unwrap().snapshot_index == LogIndex::ZERO {
            let id = jobs.len();
            assert_eq!(cluster.node(0).propose(sample_job(id)).await.unwrap().output, expected_output(id));
            jobs.insert(id, expected_output(id));
        }
    })
    .await;
    cluster.restart(0).await.unwrap();
    for node in cluster.running() {
        assert_eq!(node.read(read_jobs).await.unwrap(), jobs);
    }
}

/// Under a Byzantine protocol, a snapshot exists only if a quorum has produced the same bytes.
async fn serde_types_survive_snapshot(protocol: ProtocolKind) {
    if protocol.is_byzantine() {
        let error = TestCluster::start(protocol, 1, HashedQueue::default).await.unwrap_err().to_string();
        assert!(error.contains("`.jobs`") && error.contains("use a `BTreeMap`"), "{error}");
        check_jobs_survive_snapshot::<SortedQueue>(protocol, sample_job, |queue| queue.jobs.clone()).await;
    } else {
        check_jobs_survive_snapshot::<HashedQueue>(protocol, sample_job, |queue| {
            queue.jobs.clone().into_iter().collect()
        })
        .await;
    }
}

under_each_protocol!(serde_types_survive_snapshot);

#[tokio::test]
async fn map_written_as_two_columns_survives_restart() {
    struct Column<I>(I);

    impl<I: Iterator<Item: Serialize> + Clone> Serialize for Column<I> {
        fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
            out.collect_seq(self.0.clone())
        }
    }

    #[derive(Default)]
    struct Bank(HashMap<String, u64>);

    impl Serialize for Bank {
        fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
            (Column(self.0.keys()), Column(self.0.values())).serialize(out)
        }
    }

    impl<'de> Deserialize<'de> for Bank {
        fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
            let (names, balances) = <(Vec<String>, Vec<u64>)>::deserialize(input)?;
            Ok(Self(names.into_iter().zip(balances).collect()))
        }
    }

    impl_queue_machine!(Bank, |bank, account: (String, u64)| -> () { bank.0.extend([account]) });

    for protocol in [ProtocolKind::Raft, ProtocolKind::Paxos] {
        let mut cluster = start_confirmed_cluster(protocol, Bank::default).await;
        cluster.node(0).propose(("ann".into(), 900)).await.unwrap();
        cluster.node(0).propose(("bob".into(), 5)).await.unwrap();
        for index in 0..3 {
            cluster.node(index).read(|_| ()).await.unwrap();
            cluster.node(index).take_snapshot().await.unwrap();
        }
        for index in 0..3 {
            cluster.restart(index).await.unwrap();
        }
        for node in cluster.running() {
            assert_eq!(node.read(|bank| (bank.0["ann"], bank.0["bob"])).await, Ok((900, 5)));
        }
    }
}

#[tokio::test]
async fn unordered_output_stops_byzantine_node_until_replaced() {
    #[derive(Default, Serialize, Deserialize)]
    struct Lister<const IS_SORTED: bool>(u64);

    impl_queue_machine!(Lister<false>, |state, id: usize| -> HashedJob {
        state.0 += 1;
        sample_job(id)
    });
    impl_queue_machine!(Lister<true>, |state, id: usize| -> SortedJob {
        state.0 += 1;
        sample_job(id)
    });

    let mut cluster = TestCluster::start(ProtocolKind::Pbft, 1, Lister::<false>::default).await.unwrap();
    cluster.node(0).propose(1).await.unwrap_err();
    let reason = with_timeout("the node stops", cluster.node(0).stopped()).await.to_string();
    assert!(reason.contains("`.workers`") && reason.contains("`BTreeSet`"), "{reason}");
    let corrected = cluster.restart_as(0, Lister::<true>::default).await.unwrap();
    assert_eq!(corrected.propose(2).await.unwrap().output, sample_job(2));
}

#[tokio::test]
async fn reordered_fields_need_new_version_under_byzantine_protocol() {
    #[derive(Default, Serialize, Deserialize)]
    struct Old {
        jobs: u64,
        limit: u64,
    }

    #[derive(Default, Serialize, Deserialize)]
    struct New {
        limit: u64,
        jobs: u64,
    }

    impl_queue_machine!(Old, |state, jobs: u64| -> () { state.jobs += jobs });
    impl_queue_machine!(New, |state, jobs: u64| -> () { state.jobs += jobs });

    let mut cluster = TestCluster::start(ProtocolKind::Pbft, 1, Old::default).await.unwrap();
    cluster.node(0).propose(1).await.unwrap();
    let error = cluster.restart_as(0, New::default).await.unwrap_err().to_string();
    assert!(error.contains("raise `StateMachine::VERSION`"), "{error}");
}

#[tokio::test]
async fn upgrade_renames_field_of_many_distinct_records() {
    #[derive(Serialize, Deserialize)]
    struct OldItem {
        name: u64,
        #[serde(flatten)]
        labels: BTreeMap<String, u64>,
    }

    #[derive(Serialize, Deserialize)]
    struct NewItem {
        #[serde(alias = "name")]
        title: u64,
        #[serde(flatten)]
        labels: BTreeMap<String, u64>,
    }

    #[derive(Default, Serialize, Deserialize)]
    struct Old(Vec<OldItem>);

    #[derive(Default, Serialize, Deserialize)]
    struct Queue(Vec<NewItem>);

    fn labels(name: u64) -> BTreeMap<String, u64> {
        BTreeMap::from([(format!("label-{name}"), 1)])
    }

    impl_queue_machine!(Old, |state, count: u64| -> () {
        state.0.extend((0..count).map(|name| OldItem { name, labels: labels(name) }));
    });

    impl StateMachine for Queue {
        type Command = u64;
        type Output = ();

        const VERSION: u32 = 2;

        fn previous() -> Option<Previous<Self>> {
            Some(Previous::converting(|upgraded: &Self| {
                Old(upgraded.0.iter().map(|item| OldItem { name: item.title, labels: item.labels.clone() }).collect())
            }))
        }

        fn apply(&mut self, count: u64, _: &Context) {
            self.0.extend((0..count).map(|title| NewItem { title, labels: labels(title) }));
        }
    }

    let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, Old::default).await.unwrap();
    cluster.node(0).propose(200).await.unwrap();
    cluster.node(0).take_snapshot().await.unwrap();
    let upgraded = cluster.restart_as(0, Queue::default).await.unwrap();
    wait_for_status(&upgraded, "runs version 2", |status| status.version == Some(2)).await;
    assert_eq!(upgraded.read(|queue| queue.0[199].title).await, Ok(199));
}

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

    impl_queue_machine!(Grants, |grants, _target: Target| -> Target {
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

impl_queue_machine!(Counter, |counter, _job: u64| -> () { counter.jobs += 1 });

/// Pushes 150 jobs under `Counter`, and then starts `S` on its snapshot.
async fn restart_counter_as<S: StateMachine + Default>() -> (TestCluster<Counter>, Result<Node<S>, NodeError>) {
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

    impl_queue_machine!(Pausable, |counter, _job: u64| -> () { counter.jobs += 1 });

    let (_cluster, node) = restart_counter_as::<Pausable>().await;
    assert_eq!(node.unwrap().read(|counter| counter.jobs).await, Ok(150));
}

#[tokio::test]
async fn renamed_field_fails_start() {
    #[derive(Default, Serialize, Deserialize)]
    struct Renamed {
        #[serde(default)]
        count: u64,
    }

    impl_queue_machine!(Renamed, |counter, _job: u64| -> () { counter.count += 1 });

    let (mut cluster, node) = restart_counter_as::<Renamed>().await;
    let error = node.unwrap_err().to_string();
    assert!(error.contains("jobs"), "{error}");
    cluster.restart(0).await.unwrap();
    assert_eq!(cluster.node(0).read(|counter| counter.jobs).await, Ok(150));
}
