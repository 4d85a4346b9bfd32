//! Application code that blocks stops neither the protocol nor the runtime.
//!
//! An overloaded test machine can cause an election by itself. These tests therefore show that the protocol keeps
//! running, and the simulator's `backlog_tests` show that the term stays the same.

use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use quorumscope_harness::asynchronous::wait_until;

use super::{cluster_size, under_each_protocol};
use crate::testing::TestCluster;
use crate::{Context, Handle, Hooks, LogIndex, Node, NodeError, ProtocolKind, Rejection, Stall, StateMachine};
use crate::{SnapshotError, Snapshotter, WallTime};

/// The limit that `Handle::read_stale` documents.
const MAX_WAITING_READS: usize = 16_384;

/// The calls that a [`Gate`] can block.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Call {
    Apply,
    Read,
    Save,
    Restore,
    Hook,
}

#[derive(Default)]
struct GateState {
    closed_for: Option<Call>,
    blocked_calls: usize,
    /// The number of states that were dropped on their own thread.
    dropped_states: usize,
}

/// Blocks one kind of call on all nodes.
#[derive(Default)]
struct Gate {
    state: Mutex<GateState>,
    changed: Condvar,
}

impl Gate {
    fn close_for(&self, call: Call) {
        self.set_closed_for(Some(call));
    }

    fn open(&self) {
        self.set_closed_for(None);
    }

    fn set_closed_for(&self, closed_for: Option<Call>) {
        self.state.lock().unwrap().closed_for = closed_for;
        self.changed.notify_all();
    }

    fn wait_until_open(&self, call: Call) {
        assert_eq!(is_machine_thread(), call != Call::Hook, "{call:?}");
        let mut state = self.state.lock().unwrap();
        state.blocked_calls += 1;
        let mut state = self.changed.wait_while(state, |state| state.closed_for == Some(call)).unwrap();
        state.blocked_calls -= 1;
    }

    async fn wait_for_blocked(&self, count: usize) {
        wait_until(&format!("{count} calls are blocked"), async || self.state.lock().unwrap().blocked_calls >= count)
            .await;
    }
}

impl Hooks for Arc<Gate> {
    fn on_commit(&mut self, _: LogIndex, _: LogIndex) {
        self.wait_until_open(Call::Hook);
    }
}

fn is_machine_thread() -> bool {
    std::thread::current().name() == Some("state-machine")
}

/// Counts its commands. Each takes the given number of milliseconds.
struct GatedCounter {
    count: u64,
    gate: Arc<Gate>,
}

impl GatedCounter {
    fn new(gate: &Arc<Gate>) -> Self {
        Self { count: 0, gate: Arc::clone(gate) }
    }

    fn read(&self) -> u64 {
        self.gate.wait_until_open(Call::Read);
        self.count
    }
}

impl StateMachine for GatedCounter {
    type Command = u64;
    type Output = u64;

    fn apply(&mut self, duration_ms: u64, _: &Context) -> u64 {
        self.gate.wait_until_open(Call::Apply);
        std::thread::sleep(Duration::from_millis(duration_ms));
        self.count += 1;
        self.count
    }

    fn next_expiry(&self) -> Option<WallTime> {
        assert!(is_machine_thread());
        None
    }
}

impl Snapshotter for GatedCounter {
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        self.gate.wait_until_open(Call::Save);
        self.count.save()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.gate.wait_until_open(Call::Restore);
        self.count.restore(snapshot)
    }
}

impl Drop for GatedCounter {
    fn drop(&mut self) {
        if is_machine_thread() {
            self.gate.state.lock().unwrap().dropped_states += 1;
        }
    }
}

/// Starts a cluster in which every node has applied one command.
async fn start_gated_cluster(protocol: ProtocolKind, nodes: u16) -> (TestCluster<GatedCounter>, Arc<Gate>) {
    let gate = Arc::new(Gate::default());
    let shared_gate = Arc::clone(&gate);
    let cluster = TestCluster::start(protocol, nodes, move || GatedCounter::new(&shared_gate)).await.unwrap();
    cluster.node(0).propose(0).await.unwrap();
    for node in cluster.running() {
        assert_eq!(node.read(GatedCounter::read).await, Ok(1));
    }
    (cluster, gate)
}

/// Waits until `node` has committed another entry. A barrier is never held back for a slow state machine.
async fn wait_for_next_commit(node: &Handle<GatedCounter>) {
    let before = node.status().await.unwrap().commit_index;
    let barrier = node.connection.replica.execute(crate::runtime::handle::Command::barrier(), None);
    let committed = wait_until("another entry commits", async || node.status().await.unwrap().commit_index > before);
    tokio::select! {
        result = barrier => panic!("a blocked state machine has responded: {result:?}"),
        () = committed => {}
    }
}

/// All state machines block, first in a command and then in a read. There are more of them than Tokio has workers.
async fn blocked_machines_keep_committing(protocol: ProtocolKind) {
    let (cluster, gate) = start_gated_cluster(protocol, cluster_size(protocol)).await;
    let commit_and_release = async || {
        gate.wait_for_blocked(cluster_size(protocol).into()).await;
        wait_for_next_commit(cluster.node(0)).await;
        gate.open();
    };
    gate.close_for(Call::Apply);
    let (applied, ()) = tokio::join!(cluster.node(0).propose(0), commit_and_release());
    assert_eq!(applied.unwrap().output, 2);

    gate.close_for(Call::Read);
    let reads = join_all(cluster.running().map(|node| node.read_stale(GatedCounter::read)));
    let (counts, ()) = tokio::join!(reads, commit_and_release());
    assert!(counts.iter().all(|count| *count == Ok(2)), "{counts:?}");
}

/// The burst is larger than the window, and each batch ends in the middle of the committed entries.
async fn slow_burst_is_applied_once(protocol: ProtocolKind) {
    let (cluster, _) = start_gated_cluster(protocol, cluster_size(protocol)).await;
    let results = join_all((0..150).map(|number| cluster.node(number % 2).propose(5))).await;
    let mut counts: Vec<_> = results.into_iter().map(|result| result.unwrap().output).collect();
    counts.sort_unstable();
    assert_eq!(counts, Vec::from_iter(2..152));
}

under_each_protocol!(
    #[ignore = "waits for timeouts or restarts"]
    blocked_machines_keep_committing,
    slow_burst_is_applied_once
);

/// The runtime has a single thread.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn save_and_restore_do_not_block_runtime() {
    let (mut cluster, gate) = start_gated_cluster(ProtocolKind::Raft, 1).await;
    gate.close_for(Call::Save);
    cluster.node(0).connection.replica.take_snapshot().await;
    gate.wait_for_blocked(1).await;
    wait_for_next_commit(cluster.node(0)).await;
    gate.open();
    wait_until("the snapshot is stored", async || {
        cluster.node(0).status().await.unwrap().snapshot_index > LogIndex::ZERO
    })
    .await;
    cluster.take(0).unwrap().shutdown().await;

    gate.close_for(Call::Restore);
    let release = async {
        gate.wait_for_blocked(1).await;
        gate.open();
    };
    let (restarted, ()) = tokio::join!(cluster.restart(0), release);
    restarted.unwrap();
    assert_eq!(cluster.node(0).read_stale(GatedCounter::read).await, Ok(1));
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn queued_reads_are_bounded_and_cancelled() {
    let (cluster, gate) = start_gated_cluster(ProtocolKind::Raft, 1).await;
    let node = cluster.node(0);
    gate.close_for(Call::Read);
    let queue_more = async {
        gate.wait_for_blocked(1).await;
        let captured_token = Arc::new(());
        let read = || {
            let captured_token = Arc::clone(&captured_token);
            move |_: &GatedCounter| drop(captured_token)
        };
        let impatient_node = node.with_timeout(Duration::from_millis(20));
        assert_eq!(impatient_node.read_stale(read()).await, Err(Rejection::Busy));
        assert_eq!(impatient_node.read(read()).await, Err(Rejection::Busy));

        let mut waiting: Vec<_> = (0..MAX_WAITING_READS).map(|_| Box::pin(node.read_stale(read()))).collect();
        for read in &mut waiting {
            assert_eq!(read.now_or_never(), None);
        }
        assert_eq!(node.read_stale(read()).await, Err(Rejection::Overloaded));
        drop(waiting);
        assert_eq!(Arc::strong_count(&captured_token), 1);
        gate.open();
    };
    let (count, ()) = tokio::join!(node.read(GatedCounter::read), queue_more);
    assert_eq!(count, Ok(1));
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn hung_machine_is_reported_and_blocks_restart() {
    let (mut cluster, gate) = start_gated_cluster(ProtocolKind::Raft, 1).await;
    let node = cluster.node(0).handle();
    gate.close_for(Call::Apply);
    let stop = async {
        gate.wait_for_blocked(1).await;
        wait_until("the stall is reported", async || node.status().await.unwrap().stall == Some(Stall::StateMachine))
            .await;
        assert!(node.with_timeout(Duration::from_millis(20)).propose(0).await.is_err());
        let (read, ()) = tokio::join!(node.read_stale(GatedCounter::read), cluster.take(0).unwrap().shutdown());
        assert!(matches!(read, Err(Rejection::Stopped(_))), "{read:?}");
    };
    let (proposal, ()) = tokio::join!(node.propose(0), stop);
    assert!(proposal.is_err());

    let mut config = cluster.config(0).clone();
    config.consensus.request_timeout = Some(Duration::from_millis(20));
    let started = Node::<GatedCounter>::start(config, || panic!("a second state was created")).await;
    assert!(matches!(started, Err(NodeError::StillRunning(_))), "{started:?}");

    gate.open();
    cluster.restart(0).await.unwrap();
    assert_eq!(gate.state.lock().unwrap().dropped_states, 1);
    assert_eq!(
        cluster.node(0).read(GatedCounter::read).await,
        Ok(2),
        "the command during the stall never reached the log"
    );
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn blocked_hook_does_not_block_node() {
    let (mut cluster, gate) = start_gated_cluster(ProtocolKind::Raft, 1).await;
    cluster.kill(0).await;
    gate.close_for(Call::Hook);
    let config = cluster.config(0).clone();
    let node = Node::start_with_hooks(config, || GatedCounter::new(&gate), Arc::clone(&gate)).await.unwrap();
    gate.wait_for_blocked(1).await;
    let applied = node.propose(0).await;
    gate.open();
    assert_eq!(applied.unwrap().output, 2);
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn failed_save_of_frozen_copy_keeps_log() {
    #[derive(Default)]
    struct FailingCopy {
        count: u64,
        is_copy: bool,
    }

    impl StateMachine for FailingCopy {
        type Command = ();
        type Output = ();

        fn apply(&mut self, (): (), _: &Context) {
            self.count += 1;
        }

        fn freeze(&self) -> Option<Self> {
            Some(Self { count: self.count, is_copy: true })
        }
    }

    impl Snapshotter for FailingCopy {
        fn save(&self) -> Result<Vec<u8>, SnapshotError> {
            if self.is_copy && self.count > 0 { Err("a bug in the copy".into()) } else { self.count.save() }
        }

        fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
            self.count.restore(snapshot)
        }
    }

    let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, FailingCopy::default).await.unwrap();
    cluster.node(0).propose(()).await.unwrap();
    assert!(cluster.node(0).take_snapshot().await.unwrap_err().to_string().contains("a bug in the copy"));
    cluster.node(0).propose(()).await.unwrap();
    cluster.restart(0).await.unwrap();
    assert_eq!(cluster.node(0).read(|state| state.count).await, Ok(2));
}
