//! The crate `openraft` 0.10 in the peer loop, on a single-threaded runtime.
//!
//! Storage and network are in memory: an RPC is a direct call on the other node's handle. Ticks are disabled, so
//! nothing depends on the wall clock. A batch is submitted with one `client_write_many` call, and then all responses
//! are awaited. The crate-level documentation explains how this affects the comparison.

use std::collections::VecDeque;
use std::fmt::{self, Debug};
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse, WriteOption};
use openraft::rt::WatchReceiver as _;
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::{
    BasicNode, Config, EntryPayload, LogState, OptionalSend, Raft, RaftLogReader, RaftSnapshotBuilder, SnapshotPolicy,
};
use tokio::runtime::Runtime;

use crate::{Cluster, Commands, Setup, Tally};

openraft::declare_raft_types!(
    Types: D = Command, R = ()
);

/// A newtype, because openraft requires commands to implement `Display`.
#[derive(Clone, Debug)]
struct Command(Bytes);

impl fmt::Display for Command {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} bytes", self.0.len())
    }
}

type NodeId = u64;
type Snapshot = SnapshotOf<Types, ()>;
type Rpc<T> = Result<T, RPCError<Types>>;

/// The in-memory log store: the vote, the last purged log id and the entries after it.
#[derive(Default)]
struct Log {
    vote: Option<VoteOf<Types>>,
    purged: Option<LogIdOf<Types>>,
    entries: VecDeque<EntryOf<Types>>,
}

impl Log {
    fn first(&self) -> u64 {
        self.purged.map_or(0, |id| id.index + 1)
    }

    fn position(&self, index: u64) -> usize {
        (index.saturating_sub(self.first()) as usize).min(self.entries.len())
    }
}

#[derive(Clone, Default)]
struct LogStore(Arc<Mutex<Log>>);

fn locked<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        let log = locked(&self.0);
        let start = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => index + 1,
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        let start = log.position(start);
        let end = log.position(end);
        Ok(log.entries.range(start..end.max(start)).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(locked(&self.0).vote)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let log = locked(&self.0);
        let last_log_id = log.entries.back().map(|entry| entry.log_id).or(log.purged);
        Ok(LogState { last_purged_log_id: log.purged, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        locked(&self.0).vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        locked(&self.0).entries.extend(entries);
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        let mut log = locked(&self.0);
        let retained_count = last.map_or(0, |last| log.position(last.index + 1));
        log.entries.truncate(retained_count);
        Ok(())
    }

    async fn purge(&mut self, log_id: LogIdOf<Types>) -> io::Result<()> {
        let mut log = locked(&self.0);
        let through = log.position(log_id.index + 1);
        log.entries.drain(..through);
        log.purged = Some(log_id);
        Ok(())
    }
}

/// A node's applied state, and its last snapshot.
#[derive(Default)]
struct State {
    tally: Tally,
    applied: Option<LogIdOf<Types>>,
    membership: StoredMembershipOf<Types>,
    snapshot: Option<Snapshot>,
}

#[derive(Clone, Default)]
struct Machine(Arc<Mutex<State>>);

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let mut state = locked(&self.0);
        let meta = SnapshotMetaOf::<Types> { last_log_id: state.applied, last_membership: state.membership.clone() };
        let snapshot = Snapshot { meta, snapshot: () };
        state.snapshot = Some(snapshot.clone());
        Ok(snapshot)
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = ();
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let state = locked(&self.0);
        Ok((state.applied, state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let mut state = locked(&self.0);
            state.applied = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(command) => state.tally.apply(&command.0),
                EntryPayload::Membership(members) => {
                    state.membership = StoredMembershipOf::<Types>::new(Some(entry.log_id), members);
                }
            }
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, snapshot: ()) -> io::Result<()> {
        // No node falls behind in this loop. One that did would lack commands, and its tally would show that.
        let mut state = locked(&self.0);
        state.applied = meta.last_log_id;
        state.membership = meta.last_membership.clone();
        state.snapshot = Some(Snapshot { meta: meta.clone(), snapshot });
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(locked(&self.0).snapshot.clone())
    }
}

/// All nodes, once they are started.
type Everybody = Arc<OnceLock<Vec<Raft<Types, Machine>>>>;

#[derive(Clone)]
struct Wire {
    everybody: Everybody,
    target: NodeId,
}

impl Wire {
    fn node(&self) -> &Raft<Types, Machine> {
        &self.everybody.get().expect("all nodes are started before the first message")[self.target as usize - 1]
    }
}

impl RaftNetworkFactory<Types> for Wire {
    type Network = Self;

    async fn new_client(&mut self, target: NodeId, _: &BasicNode) -> Self {
        Self { target, ..self.clone() }
    }
}

impl RaftNetworkV2<Types> for Wire {
    type SnapshotData = ();

    async fn append_entries(&mut self, rpc: AppendEntriesRequest<Types>, _: RPCOption) -> Rpc<AppendResult<Types>> {
        Ok(self.node().append_entries(rpc).await.map_err(|error| Unreachable::new(&error))?)
    }

    async fn vote(&mut self, rpc: VoteRequest<Types>, _: RPCOption) -> Rpc<VoteResponse<Types>> {
        Ok(self.node().vote(rpc).await.map_err(|error| Unreachable::new(&error))?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: Snapshot,
        _: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Ok(self.node().install_full_snapshot(vote, snapshot).await.map_err(|error| Unreachable::new(&error))?)
    }
}

struct Peers {
    runtime: Runtime,
    nodes: Vec<Raft<Types, Machine>>,
    machines: Vec<Machine>,
}

/// A generous timeout that only expires if the cluster hangs.
const PATIENCE: Duration = Duration::from_secs(30);

pub(crate) fn elected(setup: &Setup) -> Box<dyn Cluster> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime starts");
    let snapshot_policy = setup.compact_every.map_or(SnapshotPolicy::Never, SnapshotPolicy::LogsSinceLast);
    let config = Config {
        enable_tick: false,
        // Use long timeouts: a leader rejects commands after its lease expires, and it sits idle while other crates
        // run.
        election_timeout_min: 3_600_000,
        election_timeout_max: 7_200_000,
        max_payload_entries: 512,
        snapshot_policy,
        replication_lag_threshold: u64::MAX,
        max_in_snapshot_log_to_keep: 0,
        ..Config::default()
    };
    let config = Arc::new(config.validate().expect("valid settings"));
    let everybody = Everybody::default();
    let machines: Vec<_> = (0..setup.nodes).map(|_| Machine::default()).collect();
    let nodes = runtime.block_on(async {
        let mut nodes = Vec::new();
        for (id, machine) in (1..).zip(&machines) {
            let wire = Wire { everybody: Arc::clone(&everybody), target: id };
            let node = Raft::new(id, Arc::clone(&config), wire, LogStore::default(), machine.clone()).await;
            nodes.push(node.expect("an empty store starts"));
        }
        let _ = everybody.set(nodes.clone());
        let voters = (1..=NodeId::from(setup.nodes)).map(|id| (id, BasicNode::default()));
        nodes[0].initialize(voters.collect::<std::collections::BTreeMap<_, _>>()).await.expect("logs are empty");
        nodes[0].wait(Some(PATIENCE)).current_leader(1, "the first node leads").await.expect("the node is elected");
        nodes[0]
            .wait(Some(PATIENCE))
            .applied_index_at_least(Some(1), "it has a lease")
            .await
            .expect("a quorum responds");
        nodes
    });
    Box::new(Peers { runtime, nodes, machines })
}

impl Cluster for Peers {
    fn round(&mut self, batch: usize, commands: &mut Commands) {
        let leader = &self.nodes[0];
        self.runtime.block_on(async {
            let batch: Vec<_> = (0..batch).map(|_| Command(Bytes::copy_from_slice(commands.take()))).collect();
            let submission = leader.client_write_many(batch, WriteOption::default()).await;
            let mut responses = submission.expect("the leader accepts commands");
            while let Some(response) = responses.next().await {
                response.expect("the leader is running").expect("the command is committed");
            }
        });
    }

    fn finish(&mut self) -> Vec<Tally> {
        self.runtime.block_on(async {
            self.nodes[0].trigger().heartbeat().await.expect("the leader is running");
            let last = self.nodes[0].metrics().borrow_watched().last_log_index;
            for node in &self.nodes {
                let applied = node.wait(Some(PATIENCE)).applied_index_at_least(last, "everything is applied").await;
                applied.expect("a node applies what is committed");
            }
        });
        self.machines.iter().map(|machine| locked(&machine.0).tally).collect()
    }
}

impl Drop for Peers {
    fn drop(&mut self) {
        // The nodes form a reference cycle, so shut them down explicitly.
        self.runtime.block_on(async {
            for node in &self.nodes {
                let _ = node.shutdown().await;
            }
        });
    }
}
