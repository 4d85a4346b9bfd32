//! How does one simulated machine run its replicas?
//!
//! Each replica is the core's Raft in [`Durable`], as on a native node. A crash keeps only what the stores have synced,
//! and perhaps some later writes. A snapshot takes no time.

use core::any::Any;
use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_core::entry::EntryRef;
use quorumscope_core::executor::{Durable, Machine, Output};
use quorumscope_core::machine::NotAState;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Applied, Input, Protocol, Role};
use quorumscope_core::protocols::raft::{self, AllOn, Raft};
use quorumscope_core::sim::Clock;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Digest, Incarnation, LogIndex, Mono, NodeId, Now, Span, Term, Time, Wall};

use super::store::{Drive, Store};

pub type RaftMessage = <Raft as Protocol>::Message;
type Watch = dyn Fn(EntryRef<'_>, &dyn Any, Option<&Applied>);

trait AnyMachine: Machine + Any {
    fn copy(&self) -> Box<dyn AnyMachine>;
}

impl<M: Machine + Clone + Any> AnyMachine for M {
    fn copy(&self) -> Box<dyn AnyMachine> {
        Box::new(self.clone())
    }
}

/// A state machine that shows each applied entry to a checker. It hides its type, so all groups share one executor.
pub struct Observed(Box<dyn AnyMachine>, Box<Watch>);

impl Observed {
    /// `watch` gets each entry, the state after it, and its result.
    pub fn new<M: Machine + Clone + Any>(
        machine: M,
        watch: impl Fn(EntryRef<'_>, &M, Option<&Applied>) + 'static,
    ) -> Self {
        let watch = move |entry: EntryRef<'_>, machine: &dyn Any, applied: Option<&Applied>| {
            watch(entry, machine.downcast_ref().expect("a machine keeps its type"), applied);
        };
        Self(Box::new(machine), Box::new(watch))
    }
}

/// A copy only makes a snapshot, so no checker watches it.
impl Clone for Observed {
    fn clone(&self) -> Self {
        Self(self.0.copy(), Box::new(|_, _, _| {}))
    }
}

impl Machine for Observed {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<Applied> {
        let applied = self.0.apply(entry);
        (self.1)(entry, &*self.0, applied.as_ref());
        applied
    }

    fn read(&self, query: &[u8]) -> Bytes {
        self.0.read(query)
    }

    fn snapshot(&self, ranges: Option<&[u64]>) -> (Digest, Bytes) {
        self.0.snapshot(ranges)
    }

    fn allows_replay(&self) -> bool {
        self.0.allows_replay()
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), NotAState> {
        self.0.restore(snapshot)
    }

    fn next_expiry(&self) -> Option<Wall> {
        self.0.next_expiry()
    }
}

struct Replica {
    executor: Durable<Raft, Observed>,
    /// The state before the first entry.
    blank: Observed,
    store: Store,
}

impl Replica {
    /// Makes the snapshots and the writes that are due, and tells Raft.
    fn settle(&mut self, time: Time, now: Now, drive: &mut Drive) {
        let Self { executor, blank, store } = self;
        loop {
            executor.outbox.writes.drain(..).for_each(|write| store.write(now.mono, write));
            let report = match store.advance(time, drive) {
                Some(written) => written.map(Input::Written).map_err(|_| "a write continues the log without a gap"),
                None => {
                    let Some(state) = executor.outbox.snapshots.pop() else { return };
                    let taken = state.make(blank.clone()).map_err(|_| "the node can read its last snapshot");
                    taken.map(|taken| Input::SnapshotTaken(Box::new(taken)))
                }
            };
            match report {
                Ok(input) => executor.step(now, input),
                Err(fact) => executor.halt(fact),
            }
        }
    }
}

/// One machine: its clocks, its disk, and its replica of each group `G`.
pub struct Host<G> {
    id: NodeId,
    pub clock: Clock,
    /// Its wall clock is ahead of true time by so many microseconds.
    pub wall_offset: i64,
    /// The number of processes that have started on its disk.
    pub starts: Incarnation,
    pub drive: Drive,
    replicas: BTreeMap<G, Box<Replica>>,
    /// The stores of the replicas that a crash has ended.
    pub stores: BTreeMap<G, DiskImage<<Raft as Protocol>::Hard>>,
}

impl<G: Copy + Ord> Host<G> {
    pub fn new(id: NodeId, clock: Clock, wall_offset: i64, drive: Drive) -> Self {
        let (replicas, stores) = Default::default();
        Self { id, clock, wall_offset, starts: Incarnation(0), drive, replicas, stores }
    }

    pub fn now(&self, time: Time) -> Now {
        Now { mono: self.clock.read(time).mono, wall: Wall(time.0.saturating_add_signed(self.wall_offset)) }
    }

    /// Starts the replica of a group from its store. Without a store it formats one for the cluster of this number.
    pub fn recover(
        &mut self,
        time: Time,
        (group, cluster): (G, u64),
        config: &raft::Config,
        blank: Observed,
        seed: u64,
    ) {
        let formatted = || DiskImage::formatted(cluster, self.id, Membership::of(config.voters.clone()));
        let mut store = self.stores.remove(&group).unwrap_or_else(formatted);
        store.incarnation = self.starts;
        let (unwatched, now) = (blank.clone(), self.now(time));
        let executor = Durable::recover(config, self.id, &store, blank, (), seed, now);
        self.replicas.insert(group, Box::new(Replica { executor, blank: unwatched, store: Store::new(store) }));
    }

    /// Ends all replicas. Returns whether any ran.
    pub fn crash(&mut self) -> bool {
        let replicas = core::mem::take(&mut self.replicas);
        let was_up = !replicas.is_empty();
        self.stores.extend(replicas.into_iter().map(|(group, replica)| (group, replica.store.crash(&mut self.drive))));
        was_up
    }

    /// Whether any replica runs.
    pub fn is_up(&self) -> bool {
        !self.replicas.is_empty()
    }

    pub fn raft(&self, group: G) -> Option<&Raft> {
        self.replicas.get(&group).map(|replica| replica.executor.protocol())
    }

    /// The state machine of a replica.
    pub fn state<M: Any>(&self, group: G) -> Option<&M> {
        <dyn Any>::downcast_ref(&*self.replicas.get(&group)?.executor.machine().0)
    }

    /// The term in which it leads a group.
    pub fn leads(&self, group: G) -> Option<Term> {
        self.raft(group).filter(|raft| raft.role() == Role::Leader).map(|raft| raft.current_term())
    }

    /// The last entry that a replica has applied.
    pub fn applied(&self, group: G) -> Option<LogIndex> {
        Some(self.replicas.get(&group)?.executor.applied())
    }

    pub fn deadline(&self, group: G) -> Option<Mono> {
        self.replicas.get(&group)?.executor.next_deadline()
    }

    /// The true time of a replica's deadline or of the end of its sync, whichever comes first.
    pub fn next_wake(&self, group: G) -> Option<Time> {
        let due = self.replicas.get(&group)?.store.due();
        self.deadline(group).map(|deadline| self.clock.when(deadline)).into_iter().chain(due).min()
    }

    /// A replica that has not heard of the end of its sync.
    pub fn synced(&self, time: Time) -> Option<G> {
        self.replicas.iter().find(|(_, it)| it.store.due().is_some_and(|due| due <= time)).map(|(group, _)| *group)
    }

    /// How long the oldest unfinished write of any replica has waited.
    pub fn disk_wait(&self, time: Time) -> Span {
        let now = self.now(time).mono;
        self.replicas.values().map(|replica| replica.store.wait(now)).max().unwrap_or_default()
    }

    /// Lets a replica hear its disk, and then an input. Returns its outputs, and why it has stopped.
    pub fn step(
        &mut self,
        time: Time,
        group: G,
        input: Option<Input<RaftMessage>>,
    ) -> (Vec<Output<Raft>>, Option<String>) {
        let now = self.now(time);
        let Some(replica) = self.replicas.get_mut(&group) else { return (Vec::new(), None) };
        replica.settle(time, now, &mut self.drive);
        if let Some(input) = input {
            replica.executor.step(now, input);
            replica.settle(time, now, &mut self.drive);
        }
        let outbox = &mut replica.executor.outbox;
        let sent = outbox.messages.drain(..).map(|it| Output::Send(it.to, it.message));
        let answers = outbox.answers.drain(..).map(|it| Output::Answer(it.client, it.number, it.outcome));
        let outputs = sent.chain(answers).chain(outbox.operator.drain(..).map(Output::Operator)).collect();
        (outputs, replica.executor.broken().map(str::to_owned))
    }
}

/// The host that leads a group in the highest term.
pub fn leader<'a, G: Copy + Ord + 'a>(hosts: impl Iterator<Item = &'a Host<G>>, group: G) -> Option<NodeId> {
    hosts.filter_map(|host| Some((host.leads(group)?, host.id))).max().map(|(_, leader)| leader)
}

/// Snapshots are frequent, so that short runs restore and transfer them.
pub fn settings(voters: &[NodeId]) -> raft::Config {
    raft::Config {
        election_timeout: (Span::from_millis(300), Span::from_millis(600)),
        heartbeat: Span::from_millis(100),
        snapshots: raft::Snapshots { threshold: 32, retained_entries: 4, ..raft::Snapshots::default() },
        ..raft::Config::new(voters.to_vec(), AllOn)
    }
}
