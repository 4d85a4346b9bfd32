//! Runs multiple Raft groups in one process.
//!
//! [`Groups`] holds durable Raft groups that share one set of [`Peers`]. Each group has its own store, writer thread
//! and state machine. To mix several kinds of state machine, use an enum. The groups append to one [`SharedLog`], so
//! that one sync covers all of them.
//!
//! The owner drives the event loop: it awaits [`Groups::wait`] along with its own channels, then calls
//! [`Groups::turn`] and handles the [`Event`]s. Each turn makes at most one write to the shared log and one flush to
//! each peer. See `group` for a single replica. [`federation`] and `shards` are two such owners.
//!
//! Not supported: records for the web app, edge nodes, tracing spans, and repairing a corrupt log from a peer.

mod backup;
mod counters;
mod disk_pressure;
pub mod federation;
mod format;
mod group;
pub(crate) mod shards;
mod shared;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::executor::{DurableExecutor, LogApplier, Outgoing};
use quorumscope_core::protocol::{Input, OperatorResponse, Outcome};
use quorumscope_core::protocols::raft::{self, HardState};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{ClientId, MonoTime, NodeId, RequestNumber, TimeDelta};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;

use crate::net::peers::Peers;
use crate::node::disk_pressure::DiskPressure;
use crate::node::observed::ReplicaReading;
use crate::node::{StartError, settings};
use crate::os::clock::Clock;
use crate::setup::config::NodeConfig;
use crate::storage::disk::{DiskSettings, SharedLog};
use crate::storage::store::Store;
use counters::GroupCounters;
pub use group::Group;
use shared::Shared;

/// Maximum number of packets per turn, so that timers and disks are not starved.
const PACKETS_PER_TURN: usize = 1_024;

/// Maximum duration of one wait. Needed because the clock includes time spent suspended and a sleep does not.
const MAX_WAIT: TimeDelta = TimeDelta::from_millis(100);

/// Smaller than for a single store, because each store keeps a spare segment and a reserve.
const SEGMENT_BYTES: u64 = 16 << 20;

/// Values of a packet's first byte, which selects its recipient.
const FOR_OWNER: u8 = 0;
const FOR_GROUP: u8 = 1;
const FOR_DISK_NOTICE: u8 = 2;

/// The ID of a Raft group, identical on all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId(pub u32);

/// An event that a turn reports to the owner.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A postcard-encoded message that an authenticated peer sent with [`Groups::send`].
    Message(NodeId, Bytes),
    /// A group's response to a proposal or read.
    Response(GroupId, ClientId, RequestNumber, Outcome),
    /// A group's response to a membership change or leadership transfer.
    Operator(GroupId, OperatorResponse),
    /// A group's state machine has applied entries or restored a snapshot.
    Applied(GroupId),
    /// A group has stopped with this fatal error. The process should exit.
    Fatal(GroupId, String),
}

/// The Raft groups of one node. Dropping it kills them.
#[derive(Debug)]
pub struct Groups<M> {
    node: NodeId,
    clock: Clock,
    peers: Peers,
    packets: mpsc::Receiver<(NodeId, Bytes)>,
    /// The packet that ended the last wait, not yet processed.
    first: Option<(NodeId, Bytes)>,
    groups: BTreeMap<GroupId, Group<M>>,
    shared: Shared,
    /// The nodes whose Raft messages are accepted. `None` accepts all peers.
    admitted: Option<Vec<NodeId>>,
    pressure: DiskPressure,
    /// The time of the next disk space check.
    next_disk_check: MonoTime,
    /// Signals a finished write or snapshot, or a new input.
    work: Arc<Notify>,
}

/// A running event loop and the resources that its API needs.
pub(crate) struct RunningLoop<H> {
    pub(crate) handle: H,
    /// The event loop task, which returns the reason that it stopped.
    pub(crate) tasks: JoinSet<String>,
    pub(crate) listener: TcpListener,
    pub(crate) peers: Peers,
}

/// Settings for the store in subdirectory `name` of a node's data directory. The store opens only under this name.
#[must_use]
pub fn disk_settings(config: &NodeConfig, name: &str) -> DiskSettings {
    let mut settings = settings::disk(config);
    settings.dir.push(name);
    settings.identity.protocol = name.into();
    settings.segment_bytes = config.node.segment_bytes.unwrap_or(SEGMENT_BYTES);
    settings
}

impl<M: LogApplier + Clone + Send + 'static> Groups<M> {
    /// Creates a node with no groups, using the transport returned by [`Peers::start`].
    ///
    /// # Errors
    /// Fails if the writer thread cannot be spawned.
    pub fn new(
        node: NodeId,
        (peers, packets): (Peers, mpsc::Receiver<(NodeId, Bytes)>),
        log: SharedLog,
    ) -> Result<Self, StartError> {
        let (clock, groups, work) = (Clock::since_epoch(0), BTreeMap::new(), Arc::<Notify>::default());
        Ok(Self {
            node,
            clock,
            peers,
            packets,
            first: None,
            groups,
            shared: Shared::start(log, work.clone())?,
            admitted: None,
            pressure: DiskPressure::new(node),
            next_disk_check: MonoTime(0),
            work,
        })
    }

    /// Starts a group from an open store and its recovered image. Each `id` must be added only once.
    ///
    /// `blank` is the initial state machine. `seed` must differ between nodes and between restarts.
    ///
    /// # Errors
    /// Fails if `config` is invalid or the writer thread cannot be spawned.
    pub fn add(
        &mut self,
        id: GroupId,
        config: &raft::Config,
        (store, image): (impl Store<HardState>, &DiskImage<HardState>),
        blank: M,
        seed: u64,
    ) -> Result<(), StartError> {
        config.validate()?;
        let executor = DurableExecutor::recover(
            config,
            self.node,
            image,
            blank.clone(),
            GroupCounters::default(),
            seed,
            self.clock.now(),
        );
        let mut group = Group::start(id, executor, store, blank, self.work.clone())?;
        group.default_zones.clone_from(&config.leader_zones);
        self.groups.insert(id, group);
        self.work.notify_one();
        Ok(())
    }

    /// Kills all groups and waits until their stores are released.
    pub async fn close(self) {
        for group in self.groups.into_values() {
            group.close().await;
        }
        self.shared.close().await;
    }

    /// Accepts Raft messages only from `nodes` from now on.
    pub fn admit_only(&mut self, nodes: Vec<NodeId>) {
        self.admitted = Some(nodes);
    }

    /// Returns the local replica of a group.
    #[must_use]
    pub fn get(&self, id: GroupId) -> Option<&Group<M>> {
        self.groups.get(&id)
    }

    /// Iterates over all local replicas.
    pub fn iter(&self) -> impl Iterator<Item = (GroupId, &Group<M>)> {
        self.groups.iter().map(|(id, group)| (*id, group))
    }

    /// The peer transport.
    #[must_use]
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// How long the oldest unfinished write of any group has waited.
    #[must_use]
    pub fn disk_wait(&self) -> Duration {
        let now = self.clock.now().mono;
        self.groups.values().map(|group| group.writer.oldest_wait(now)).max().unwrap_or_default()
    }

    /// Returns a replica's state for metrics and health checks, labelled `name`.
    pub(crate) fn read(&self, id: GroupId, name: String) -> Option<ReplicaReading> {
        let group = self.groups.get(&id)?;
        let mut now = group.observe(self.clock.now().mono);
        now.full_peers = self.pressure.full_peers();
        Some(ReplicaReading { group: Some(name), now, disk: group.disk().clone() })
    }

    /// Queues proposals, reads or an operator request for the next turn. Returns `false` if the group does not exist.
    pub fn submit(&mut self, id: GroupId, input: Input<raft::Message>) -> bool {
        self.work.notify_one();
        self.groups.get_mut(&id).map(|group| group.submit(input)).is_some()
    }

    /// Sends a best-effort message to the owner on another node. Returns `false` if it was dropped locally.
    pub fn send(&self, to: NodeId, message: &impl Serialize) -> bool {
        send(&self.peers, to, &(FOR_OWNER, message))
    }

    /// Waits until there is work for a turn, or until the deadline `until`. Cancel safe.
    pub async fn wait(&mut self, until: Option<MonoTime>) {
        let deadlines = self.groups.values().filter_map(|group| group.executor.next_deadline()).chain(until);
        let wake = deadlines.fold(self.clock.now().mono + MAX_WAIT, MonoTime::min);
        if self.first.is_none() {
            tokio::select! {
                Some(packet) = self.packets.recv() => self.first = Some(packet),
                () = self.work.notified() => {}
                () = tokio::time::sleep(self.clock.until(wake)) => {}
            }
        }
        // Let the links and clients run first, to flush queued messages and fill this turn's batch.
        tokio::task::yield_now().await;
    }

    /// Updates the clock that all groups share, using the admitted nodes or else the first group's voters.
    fn sync_clock(&mut self) {
        let first = self.groups.values().next().map(|group| &group.raft().membership().voters);
        let voters = self.admitted.as_ref().or(first).map_or(&[][..], Vec::as_slice);
        let log_time = || self.groups.values().map(|group| group.executor.last_log_time()).max().unwrap_or_default();
        self.peers.sync_clock(&mut self.clock, voters, log_time);
    }

    /// Processes all ready work, starts writes and sends messages. Never blocks.
    pub fn turn(&mut self, events: &mut Vec<Event>) {
        self.turn_admitting(events, |_, _, _| true);
    }

    /// Like `turn`, but delivers a peer's Raft message only if `admits` returns `true`.
    pub fn turn_admitting(
        &mut self,
        events: &mut Vec<Event>,
        admits: impl Fn(NodeId, &raft::Raft, &raft::Message) -> bool,
    ) {
        self.sync_clock();
        for _ in 0..PACKETS_PER_TURN {
            let Some((from, packet)) = self.first.take().or_else(|| self.packets.try_recv().ok()) else { break };
            match packet.split_first() {
                Some((&FOR_OWNER, _)) => events.push(Event::Message(from, packet.slice(1..))),
                Some((&FOR_GROUP, rest)) if self.admitted.as_ref().is_none_or(|nodes| nodes.contains(&from)) => {
                    if let Ok((id, message)) = postcard::from_bytes::<(GroupId, raft::Message)>(rest)
                        && let Some(group) = self.groups.get_mut(&id)
                        && admits(from, group.raft(), &message)
                    {
                        group.step(self.clock.now(), Input::Receive { from, message }, events);
                    }
                }
                Some((&FOR_DISK_NOTICE, notice)) => self.on_disk_notice(from, notice),
                Some(_) | None => {}
            }
        }
        self.check_disk_space(self.clock.now().mono);
        // Timers run after packets, so that a starved node sees queued heartbeats before it times out.
        self.shared.begin_turn();
        self.groups.values_mut().for_each(|group| group.turn(self.clock.now(), &mut self.shared, events));
        let needed = self.groups.values().filter_map(|group| group.lane.needs()).min();
        if let Err(fact) = self.shared.end_turn(self.clock.now().mono, needed) {
            self.groups.values_mut().for_each(|group| group.executor.halt(fact));
        }
        for (id, group) in &mut self.groups {
            let DurableExecutor { outbox, hook: tally, .. } = &mut group.executor;
            for Outgoing { to, message, .. } in outbox.messages.drain(..) {
                tally.counters.messages_lost += u64::from(!send(&self.peers, to, &(FOR_GROUP, id, message)));
            }
        }
    }
}

fn send(peers: &Peers, to: NodeId, packet: &impl Serialize) -> bool {
    let size = postcard::experimental::serialized_size(packet).unwrap_or_default();
    postcard::to_extend(packet, Vec::with_capacity(size)).is_ok_and(|bytes| peers.send(to, bytes.into()))
}
