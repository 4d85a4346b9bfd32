//! How does one simulated machine run its replicas?
//!
//! Each replica is the core's Raft in the core's executor. A crash keeps only the stores. A write is durable at once:
//! the laboratory tests Raft against slow and lossy disks.

use core::any::Any;
use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_core::entry::Entry;
use quorumscope_core::executor::{Broken, Executor, Machine, Output};
use quorumscope_core::machine::NotAState;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Applied, Input, Protocol, Role};
use quorumscope_core::protocols::raft::{self, AllOn, Raft};
use quorumscope_core::sim::Clock;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Digest, Incarnation, Mono, NodeId, Now, Span, Term, Time, Wall};

pub type RaftMessage = <Raft as Protocol>::Message;
type Watch = dyn Fn(&Entry, &dyn Any, Option<&Applied>);

trait AnyMachine: Machine + Any {}

impl<M: Machine + Any> AnyMachine for M {}

/// A state machine that shows each applied entry to a checker. It hides its type, so all groups share one executor.
pub struct Observed(Box<dyn AnyMachine>, Box<Watch>);

impl Observed {
    /// `watch` gets each entry, the state after it, and its result.
    pub fn new<M: Machine + Any>(machine: M, watch: impl Fn(&Entry, &M, Option<&Applied>) + 'static) -> Self {
        let watch = move |entry: &Entry, machine: &dyn Any, applied: Option<&Applied>| {
            watch(entry, machine.downcast_ref().expect("a machine keeps its type"), applied);
        };
        Self(Box::new(machine), Box::new(watch))
    }
}

impl Machine for Observed {
    fn apply(&mut self, entry: &Entry) -> Option<Applied> {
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

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), NotAState> {
        self.0.restore(snapshot)
    }

    fn next_expiry(&self) -> Option<Wall> {
        self.0.next_expiry()
    }
}

/// One machine: its clocks, and its replica of each group `G`.
pub struct Host<G> {
    id: NodeId,
    pub clock: Clock,
    /// Its wall clock is ahead of true time by so many microseconds.
    pub wall_offset: i64,
    /// The number of processes that have started on its disk.
    pub starts: Incarnation,
    replicas: BTreeMap<G, Box<Executor<Raft, Observed>>>,
    /// The stores of the replicas that a crash has ended.
    pub stores: BTreeMap<G, DiskImage<<Raft as Protocol>::Hard>>,
}

impl<G: Copy + Ord> Host<G> {
    pub fn new(id: NodeId, clock: Clock, wall_offset: i64) -> Self {
        Self { id, clock, wall_offset, starts: Incarnation(0), replicas: BTreeMap::new(), stores: BTreeMap::new() }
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
        self.replicas.insert(group, Box::new(Executor::recover(config, self.id, store, blank, seed, self.now(time))));
    }

    /// Ends all replicas. Returns whether any ran.
    pub fn crash(&mut self) -> bool {
        let replicas = core::mem::take(&mut self.replicas);
        self.stores.extend(replicas.iter().map(|(group, replica)| (*group, replica.image().clone())));
        !replicas.is_empty()
    }

    /// Whether any replica runs.
    pub fn is_up(&self) -> bool {
        !self.replicas.is_empty()
    }

    pub fn raft(&self, group: G) -> Option<&Raft> {
        self.replicas.get(&group).map(|replica| replica.protocol())
    }

    /// The state machine of a replica.
    pub fn state<M: Any>(&self, group: G) -> Option<&M> {
        <dyn Any>::downcast_ref(&*self.replicas.get(&group)?.machine().0)
    }

    /// The term in which it leads a group.
    pub fn leads(&self, group: G) -> Option<Term> {
        self.raft(group).filter(|raft| raft.role() == Role::Leader).map(|raft| raft.current_term())
    }

    pub fn deadline(&self, group: G) -> Option<Mono> {
        self.replicas.get(&group)?.next_deadline()
    }

    /// Passes an input to a replica. One that does not run has no outputs.
    pub fn step(&mut self, time: Time, group: G, input: Input<RaftMessage>) -> (Vec<Output<Raft>>, Option<Broken>) {
        let (now, mut outputs) = (self.now(time), Vec::new());
        let replica = self.replicas.get_mut(&group);
        let broken = replica.and_then(|replica| replica.step(now, input, |output| outputs.push(output)).err());
        (outputs, broken)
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
