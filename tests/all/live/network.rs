//! Generated runs of real nodes whose links to the relay are slow, long and unreliable. The view must agree with what
//! the nodes did.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use quorumscope_core::record::{Body, Record, Reporting};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_harness::asynchronous::with_timeout;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::state::Liveness;
use quorumscope_lab::trace;
use quorumscope_node::testing::TestCluster;
use quorumscope_node::{Context, ProtocolKind, Rejection, Relay, StateMachine};
use quorumscope_relay::{LIVE_PATH, PEER_PATH};
use quorumscope_view::View;
use quorumscope_view::slow_motion::{PeriodKind, SlowMotionDetector};
use quorumscope_view::timeline::{MarkKind, Timeline};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::harness::{ROOM, TestConnection, TestRelay, Watcher, test_tokens};

/// A run mostly waits, so several share the machine.
const CONCURRENT_RUNS: usize = 10;

#[derive(Default, Serialize, Deserialize)]
struct Register(u64);

impl StateMachine for Register {
    type Command = u64;
    type Output = ();

    fn apply(&mut self, value: u64, _: &Context) {
        self.0 = value;
    }
}

/// The properties of a link. The delay is that of a round trip.
#[derive(Clone, Copy, Debug)]
struct Shape {
    delay: Duration,
    bytes_per_second: u32,
}

/// A TCP proxy.
struct Link {
    address: SocketAddr,
    drop_connections: Arc<Notify>,
    _task: JoinSet<()>,
}

impl Shape {
    fn generate(rng: &mut Rng) -> Self {
        let delay = Duration::from_millis([0, 0, 20, 300, 1_000, 2_000][rng.below(6) as usize]);
        Self { delay, bytes_per_second: [20_000, 200_000, u32::MAX][rng.below(3) as usize] }
    }
}

impl Link {
    async fn start(target: SocketAddr, shape: Shape) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let drop_connections = Arc::new(Notify::new());
        let dropped = Arc::clone(&drop_connections);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut directions = JoinSet::new();
            loop {
                let near = tokio::select! {
                    accepted = listener.accept() => accepted.unwrap().0,
                    () = dropped.notified() => {
                        directions.abort_all();
                        continue;
                    }
                };
                let (near_reader, near_writer) = near.into_split();
                let (far_reader, far_writer) = TcpStream::connect(target).await.unwrap().into_split();
                directions.spawn(carry(near_reader, far_writer, shape));
                directions.spawn(carry(far_reader, near_writer, shape));
            }
        });
        Self { address, drop_connections, _task: task }
    }
}

async fn carry(mut reader: OwnedReadHalf, mut writer: OwnedWriteHalf, shape: Shape) {
    let (sender, mut in_flight) = mpsc::unbounded_channel();
    let sending = async move {
        let mut buffer = [0; 4_096];
        let mut busy_until = Instant::now();
        while let Ok(count @ 1..) = reader.read(&mut buffer).await {
            busy_until = busy_until.max(Instant::now()) + Duration::from_secs(count as u64) / shape.bytes_per_second;
            sleep_until(busy_until).await;
            drop(sender.send((busy_until + shape.delay / 2, buffer[..count].to_vec())));
        }
    };
    let arriving = async move {
        while let Some((arrival, bytes)) = in_flight.recv().await {
            sleep_until(arrival).await;
            if writer.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(sending, arriving);
}

/// What has really happened in a run.
#[derive(Debug, Default)]
struct Truth {
    restarted: BTreeSet<NodeId>,
    /// The nodes that have lost the relay, for whatever reason.
    disconnected: BTreeSet<NodeId>,
    /// The longest time from the start of a write until all nodes had applied the next one, which bounds any request.
    slowest_request: Duration,
    written: Vec<LogIndex>,
}

fn is_complete(view: &View, node_count: usize, index: u64) -> bool {
    let is_current =
        |node: &quorumscope_lab::state::NodeView| node.liveness == Liveness::Up && node.status.commit.0 >= index;
    view.nodes.len() == node_count && view.nodes.values().all(is_current) && view.cut.is_empty()
}

/// Reads the stream and reconnects, like the page, until the view has the entry at `goal`.
async fn watch_until(
    url: String,
    node_count: usize,
    goal: watch::Receiver<Option<u64>>,
    view: watch::Sender<View>,
) -> Vec<Record> {
    let role = quorumscope_core::wire::Role::Observer;
    let mut watcher = Watcher::new(TestConnection::join(&url, role, &test_tokens().observer).await);
    while !goal.borrow().is_some_and(|index| is_complete(&watcher.view, node_count, index)) {
        if watcher.try_receive_frame().await.is_none() {
            watcher.reconnect(&url).await;
        }
        view.send_replace(watcher.view.clone());
    }
    watcher.records
}

async fn check_run(seed: u64) {
    let mut rng = Rng::new(seed, 0);
    let (protocol, node_count) = if seed.is_multiple_of(2) { (ProtocolKind::Raft, 3) } else { (ProtocolKind::Pbft, 4) };
    let relay = TestRelay::start_with(|relay| relay.watch_any(ROOM)).await;
    let mut cluster = TestCluster::start(protocol, node_count as u16, Register::default).await.unwrap();
    let shapes = Vec::from_iter((0..=node_count).map(|_| Shape::generate(&mut rng)));
    let mut links = Vec::new();
    for shape in &shapes {
        links.push(Link::start(relay.address, *shape).await);
    }
    for (index, link) in links.iter().enumerate().take(node_count) {
        cluster.config_mut(index).relay =
            Some(Relay::new(format!("ws://{}{PEER_PATH}", link.address), test_tokens().node));
        // With the default timeout, so many clusters can keep a loaded machine from completing an election.
        let consensus = &mut cluster.config_mut(index).consensus;
        consensus.election_timeout = Some(Duration::from_secs(2));
        consensus.heartbeat = Some(Duration::from_millis(200));
        cluster.restart(index).await.unwrap();
    }

    let (goal, goal_receiver) = watch::channel(None);
    let (view_sender, mut view) = watch::channel(View::default());
    let url = format!("ws://{}{LIVE_PATH}", links[node_count].address);
    let viewer = tokio::spawn(watch_until(url, node_count, goal_receiver, view_sender));
    let index = cluster.node(0).propose(0).await.unwrap().index;
    let start = view.wait_for(|view| is_complete(view, node_count, index.0)).await.unwrap().at;

    let mut truth = Truth::default();
    let is_healthy = seed % 4 < 2;
    let mut last_index = index;
    let mut previous_write = Instant::now();
    for step in 1..=60 {
        let victim = rng.below(node_count as u64 + 1) as usize;
        let victim_id = NodeId(victim as u32 + 1);
        // The viewer's own connection drops only once, because a test's handshake does not retry.
        if step % 20 == 10 && (victim < node_count || step == 10) {
            links[victim].drop_connections.notify_one();
            truth.disconnected.insert(victim_id);
        } else if step == 25 && !is_healthy && victim < node_count {
            cluster.kill(victim).await;
            sleep(Duration::from_millis(rng.below(1_500))).await;
            cluster.restart(victim).await.unwrap();
            truth.restarted.insert(victim_id);
            truth.disconnected.insert(victim_id);
        }
        let write = Instant::now();
        last_index = cluster.node(step % node_count).propose(step as u64).await.unwrap().index;
        for node in 0..node_count {
            // A restarted replica may need longer than one request's timeout.
            while let Err(Rejection::NotApplied(_)) = cluster.node(node).wait_for_index(last_index).await {}
        }
        truth.written.push(last_index);
        truth.slowest_request = truth.slowest_request.max(std::mem::replace(&mut previous_write, write).elapsed());
        sleep(Duration::from_millis(50)).await;
    }
    goal.send_replace(Some(last_index.0));
    let records = viewer.await.unwrap();
    let context = format!("seed {seed}, {shapes:?}, {truth:?}");

    trace::read(&trace::write(trace::Header::recording("raft", "test"), &records)).expect(&context);
    let mut timeline = Timeline::new();
    timeline.push(records.clone());
    let marks = timeline.marks().iter().filter(|mark| mark.at > start);
    let marked = |kind| BTreeSet::from_iter(marks.clone().filter(|mark| mark.kind == kind).map(|mark| mark.node));
    assert_eq!(marked(MarkKind::Crash), BTreeSet::new(), "the relay cannot see a crash: {context}");
    assert_eq!(marked(MarkKind::Restart), truth.restarted.iter().copied().map(Some).collect(), "{context}");
    if truth.restarted.is_empty() {
        assert_eq!(marked(MarkKind::Fault), BTreeSet::new(), "{context}");
    }
    check_records(records.iter().filter(|record| record.at > start), &truth, &context);
    // A request that a crash has lost is repeated later, which the other writes do not wait for.
    if truth.restarted.is_empty() {
        check_durations(&records, ProtocolName::named(protocol.name()).unwrap(), &truth, &context);
    }
}

fn check_durations(records: &[Record], protocol: ProtocolName, truth: &Truth, context: &str) {
    let timed_indexes = truth.written[0]..truth.written[truth.written.len() - 1];
    let mut commit_indexes = BTreeMap::new();
    let mut detector = SlowMotionDetector::default();
    for record in records {
        if let Body::Status(change) = &record.body {
            commit_indexes.insert(record.node, change.status.commit);
        }
        let is_timed = commit_indexes.get(&record.node).is_some_and(|index| timed_indexes.contains(index));
        if (is_timed || matches!(record.body, Body::Gap { .. }))
            && let Some(period) = detector.observe(record, protocol)
            && let (PeriodKind::Request(_), Some(duration)) = (&period.kind, period.duration)
        {
            assert!(Duration::from_micros(duration.0) <= truth.slowest_request, "{period:?}: {context}");
        }
    }
}

fn check_records<'a>(records: impl Iterator<Item = &'a Record>, truth: &Truth, context: &str) {
    let mut delivered = BTreeSet::new();
    let mut dropped = BTreeSet::new();
    for record in records {
        let node = record.node.unwrap_or_default();
        match record.body {
            Body::Delivered { message } => drop(delivered.insert(message)),
            Body::Dropped { message, .. } => {
                assert!(!truth.restarted.is_empty(), "a healthy cluster has lost {record:?}: {context}");
                assert_eq!(record.id.origin, message.origin, "only the sender knows of a loss: {context}");
                dropped.insert(message);
            }
            Body::Reporting(Reporting::Disconnected) if !record.is_restatement() => {
                assert!(truth.disconnected.contains(&node), "{node}: {context}")
            }
            _ => {}
        }
    }
    assert_eq!(delivered.intersection(&dropped).next(), None, "{context}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn view_agrees_with_the_nodes_on_bad_links() {
    let run = async |seed| with_timeout(&format!("the run of seed {seed} ends"), check_run(seed)).await;
    futures_util::stream::iter(crate::sweep::long::seeds(0..200)).for_each_concurrent(CONCURRENT_RUNS, run).await;
}
