//! A simulated machine that runs one replica per group.
//!
//! Each replica runs the core crate's Raft in a [`DurableExecutor`], as on a native node. A crash preserves
//! synced writes and possibly some unsynced ones. Taking a snapshot is instantaneous.

use core::any::Any;
use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_core::entry::EntryRef;
use quorumscope_core::executor::{DurableExecutor, LogApplier, Output, StopReason};
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{ApplyResult, Input, Protocol, Role};
use quorumscope_core::protocols::raft::{self, AllOn, Raft};
use quorumscope_core::sim::Clock;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Digest, Incarnation, LogIndex, MonoTime, NodeId, Now, Term, Time, TimeDelta, WallTime};

use super::store::{Drive, Store};

pub type RaftMessage = <Raft as Protocol>::Message;
type Observer = dyn Fn(EntryRef<'_>, &dyn Any, Option<&ApplyResult>);

trait AnyMachine: LogApplier + Any {
    fn clone_boxed(&self) -> Box<dyn AnyMachine>;
}

impl<M: LogApplier + Clone + Any> AnyMachine for M {
    fn clone_boxed(&self) -> Box<dyn AnyMachine> {
        Box::new(self.clone())
    }
}

/// A state machine that reports each applied entry to a checker. It is type-erased so that all groups can use the same
/// executor type.
pub struct ObservedStateMachine {
    machine: Box<dyn AnyMachine>,
    observer: Box<Observer>,
}

impl ObservedStateMachine {
    /// Wraps `machine`. `observer` is called with each entry, the state after applying it, and its result.
    pub fn new<M: LogApplier + Clone + Any>(
        machine: M,
        observer: impl Fn(EntryRef<'_>, &M, Option<&ApplyResult>) + 'static,
    ) -> Self {
        let observer = move |entry: EntryRef<'_>, machine: &dyn Any, applied: Option<&ApplyResult>| {
            observer(entry, machine.downcast_ref().expect("a state machine's type never changes"), applied);
        };
        Self { machine: Box::new(machine), observer: Box::new(observer) }
    }
}

/// Clones are only used to take snapshots, so they do not report to the checker.
impl Clone for ObservedStateMachine {
    fn clone(&self) -> Self {
        Self { machine: self.machine.clone_boxed(), observer: Box::new(|_, _, _| {}) }
    }
}

impl LogApplier for ObservedStateMachine {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        let applied = self.machine.apply(entry);
        (self.observer)(entry, &*self.machine, applied.as_ref());
        applied
    }

    fn read(&self, query: &[u8]) -> Bytes {
        self.machine.read(query)
    }

    fn snapshot(&self, ranges: Option<&[u64]>) -> (Digest, Bytes) {
        self.machine.snapshot(ranges)
    }

    fn allows_replay(&self) -> bool {
        self.machine.allows_replay()
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.machine.restore(snapshot)
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.machine.next_expiry()
    }
}

struct Replica {
    executor: DurableExecutor<Raft, ObservedStateMachine>,
    /// The state before the first entry.
    initial_state: ObservedStateMachine,
    store: Store,
}

impl Replica {
    /// Processes pending writes and snapshots, and reports their completion to Raft.
    fn flush(&mut self, time: Time, now: Now, drive: &mut Drive) {
        let Self { executor, initial_state, store } = self;
        loop {
            for write in executor.outbox.writes.drain(..) {
                store.write(now.mono, write);
            }
            let completion = match store.advance(time, drive) {
                Some(written) => written.map(Input::Written).map_err(|gap| StopReason::Storage(gap.to_string())),
                None => {
                    let Some(state) = executor.outbox.snapshots.pop() else { return };
                    let snapshot = state.into_snapshot(initial_state.clone());
                    snapshot.map(|snapshot| Input::SnapshotTaken(Box::new(snapshot)))
                }
            };
            match completion {
                Ok(input) => executor.step(now, input),
                Err(reason) => executor.halt(reason),
            }
        }
    }
}

/// A simulated machine: its clocks, its disk and its replicas, keyed by the group ID type `G`.
pub struct ReplicaHost<G> {
    id: NodeId,
    pub clock: Clock,
    /// The offset of the wall clock from true time, in microseconds. Positive means ahead.
    pub wall_offset_us: i64,
    /// The number of times a process has started on this disk.
    pub incarnation: Incarnation,
    pub drive: Drive,
    replicas: BTreeMap<G, Box<Replica>>,
    /// The disk images of crashed replicas, kept for recovery.
    pub disk_images: BTreeMap<G, DiskImage<<Raft as Protocol>::Hard>>,
}

impl<G: Copy + Ord> ReplicaHost<G> {
    pub fn new(id: NodeId, clock: Clock, wall_offset_us: i64, drive: Drive) -> Self {
        Self {
            id,
            clock,
            wall_offset_us,
            incarnation: Incarnation(0),
            drive,
            replicas: BTreeMap::new(),
            disk_images: BTreeMap::new(),
        }
    }

    pub fn now(&self, time: Time) -> Now {
        Now { mono: self.clock.read(time).mono, wall: WallTime(time.0.saturating_add_signed(self.wall_offset_us)) }
    }

    /// Starts the replica of `group` from its store. If there is no store, formats one with the cluster ID `cluster`.
    pub fn recover(
        &mut self,
        time: Time,
        (group, cluster): (G, u64),
        config: &raft::Config,
        initial_state: ObservedStateMachine,
        seed: u64,
    ) {
        let format_disk = || DiskImage::formatted(cluster, self.id, Membership::from_voters(config.voters.clone()));
        let mut image = self.disk_images.remove(&group).unwrap_or_else(format_disk);
        image.incarnation = self.incarnation;

        let unobserved_state = initial_state.clone();
        let now = self.now(time);
        let executor = DurableExecutor::recover(config, self.id, &image, initial_state, (), seed, now);
        let replica = Replica { executor, initial_state: unobserved_state, store: Store::new(image) };
        self.replicas.insert(group, Box::new(replica));
    }

    /// Crashes all replicas. Returns whether any was running.
    pub fn crash(&mut self) -> bool {
        let replicas = core::mem::take(&mut self.replicas);
        let was_up = !replicas.is_empty();
        for (group, replica) in replicas {
            self.disk_images.insert(group, replica.store.crash(&mut self.drive));
        }
        was_up
    }

    /// Returns whether any replica is running.
    pub fn is_up(&self) -> bool {
        !self.replicas.is_empty()
    }

    pub fn raft(&self, group: G) -> Option<&Raft> {
        self.replicas.get(&group).map(|replica| replica.executor.protocol())
    }

    /// Returns the state machine of the replica of `group`.
    pub fn state<M: Any>(&self, group: G) -> Option<&M> {
        <dyn Any>::downcast_ref(&*self.replicas.get(&group)?.executor.machine().machine)
    }

    /// Returns the current term if this host is the leader of `group`.
    pub fn leader_term(&self, group: G) -> Option<Term> {
        let raft = self.raft(group)?;
        if raft.role() == Role::Leader { Some(raft.current_term()) } else { None }
    }

    /// Returns the last applied index of the replica of `group`.
    pub fn applied_index(&self, group: G) -> Option<LogIndex> {
        Some(self.replicas.get(&group)?.executor.applied())
    }

    pub fn deadline(&self, group: G) -> Option<MonoTime> {
        self.replicas.get(&group)?.executor.next_deadline()
    }

    /// Returns the replica's next deadline or the end of its disk sync, whichever is earlier, in true time.
    pub fn next_wake(&self, group: G) -> Option<Time> {
        let sync_end = self.replicas.get(&group)?.store.sync_due_at();
        let deadline = self.deadline(group).map(|deadline| self.clock.time_of(deadline));
        [deadline, sync_end].into_iter().flatten().min()
    }

    /// Returns a group whose disk sync has finished but has not been reported to its replica yet.
    pub fn group_with_finished_sync(&self, time: Time) -> Option<G> {
        for (group, replica) in &self.replicas {
            if replica.store.sync_due_at().is_some_and(|due| due <= time) {
                return Some(*group);
            }
        }
        None
    }

    /// Returns the age of the oldest unsynced write of any replica.
    pub fn disk_wait(&self, time: Time) -> TimeDelta {
        let now = self.now(time).mono;
        self.replicas.values().map(|replica| replica.store.oldest_write_age(now)).max().unwrap_or_default()
    }

    /// Delivers disk completions and then `input` to a replica. Returns its outputs and, if it has halted, the reason.
    pub fn step(
        &mut self,
        time: Time,
        group: G,
        input: Option<Input<RaftMessage>>,
    ) -> (Vec<Output<Raft>>, Option<String>) {
        let now = self.now(time);
        let Some(replica) = self.replicas.get_mut(&group) else { return (Vec::new(), None) };
        replica.flush(time, now, &mut self.drive);
        if let Some(input) = input {
            replica.executor.step(now, input);
            replica.flush(time, now, &mut self.drive);
        }

        let outbox = &mut replica.executor.outbox;
        let messages = outbox.messages.drain(..).map(|envelope| Output::Send(envelope.to, envelope.message));
        let responses = outbox
            .responses
            .drain(..)
            .map(|response| Output::Response(response.client, response.number, response.outcome));
        let outputs = messages.chain(responses).chain(outbox.operator.drain(..).map(Output::Operator)).collect();

        // WebAssembly builds omit this check to keep the download small.
        if cfg!(not(target_family = "wasm"))
            && let Err(invariant) = replica.executor.protocol().check_invariants()
        {
            replica.executor.halt(StopReason::Invariant(invariant));
        }
        (outputs, replica.executor.stop_reason().map(StopReason::fault))
    }
}

/// Returns the leader of `group` with the highest term.
pub fn find_leader<'a, G: Copy + Ord + 'a>(
    hosts: impl Iterator<Item = &'a ReplicaHost<G>>,
    group: G,
) -> Option<NodeId> {
    let terms_and_leaders = hosts.filter_map(|host| Some((host.leader_term(group)?, host.id)));
    let (_, leader) = terms_and_leaders.max()?;
    Some(leader)
}

/// The simulation's Raft configuration. Snapshots are frequent so that even short runs restore and transfer them.
pub fn raft_config(voters: &[NodeId]) -> raft::Config {
    raft::Config {
        election_timeout: (TimeDelta::from_millis(300), TimeDelta::from_millis(600)),
        heartbeat: TimeDelta::from_millis(100),
        snapshots: raft::SnapshotConfig { threshold: 32, retained_entries: 4, ..raft::SnapshotConfig::default() },
        ..raft::Config::new(voters.to_vec(), AllOn)
    }
}
