//! How does one process run many Raft groups?
//!
//! [`Groups`] holds durable Raft groups over one set of [`Peers`]. Each group has its own store, writer thread and
//! state machine. Use an enum for machines of several kinds. The groups append to one [`SharedLog`], so that one sync
//! covers all of them.
//!
//! The owner runs the loop: it awaits [`Groups::wait`] beside its own channels, then calls [`Groups::turn`] and handles
//! the [`Event`]s. One turn makes one write to that log, and one flush to each peer. Read `group` next.
//! [`federation`] and `shards` are two such owners.
//!
//! Left out: records for the page, edges, spans, and the repair of a damaged log from a peer.

mod backup;
pub mod federation;
mod format;
mod group;
mod room;
pub(crate) mod shards;
mod shared;
mod tally;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::executor::{Durable, Machine, Outgoing};
use quorumscope_core::protocol::{Input, OperatorAnswer, Outcome};
use quorumscope_core::protocols::raft::{self, HardState};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{ClientId, Mono, NodeId, RequestNumber, Span};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;

use crate::net::peers::Peers;
use crate::node::observed::Reading;
use crate::node::room::Rooms;
use crate::node::{StartError, settings};
use crate::os::clock::Clock;
use crate::setup::config::NodeConfig;
use crate::storage::disk::{DiskSettings, SharedLog};
use crate::storage::store::Store;
pub use group::Group;
use shared::Shared;
use tally::Tally;

/// One turn takes at most this many packets, so that timers and disks get their turn.
const PACKETS_PER_TURN: usize = 1_024;

/// A wait ends after this time at the latest. A sleep does not count suspend, but the clock does.
const LONGEST_WAIT: Span = Span::from_millis(100);

/// Each store keeps a spare segment and a reserve, so many stores need smaller segments than one.
const SEGMENT_BYTES: u64 = 16 << 20;

/// The first byte of a packet says whom it is for.
const FOR_OWNER: u8 = 0;
const FOR_GROUP: u8 = 1;
const FOR_ROOM: u8 = 2;

/// The number of a group. It is the same on all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId(pub u32);

/// What a turn tells the owner.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// What this authenticated peer passed to [`Groups::send`], in postcard encoding.
    Message(NodeId, Bytes),
    /// A group answers a proposal or a read.
    Answer(GroupId, ClientId, RequestNumber, Outcome),
    /// A group answers a change of members or a transfer of leadership.
    Operator(GroupId, OperatorAnswer),
    /// A group's state machine has applied entries or restored a snapshot.
    Applied(GroupId),
    /// A group has stopped for this reason. The process should exit.
    Broken(GroupId, String),
}

/// The Raft groups of one node. Dropping it kills them.
#[derive(Debug)]
pub struct Groups<M> {
    node: NodeId,
    clock: Clock,
    peers: Peers,
    packets: mpsc::Receiver<(NodeId, Bytes)>,
    /// The packet that ended the last wait.
    first: Option<(NodeId, Bytes)>,
    groups: BTreeMap<GroupId, Group<M>>,
    shared: Shared,
    /// The only nodes whose Raft messages count. `None` admits every peer.
    admitted: Option<Vec<NodeId>>,
    rooms: Rooms,
    /// When the node next looks at its disk.
    next_look: Mono,
    /// Signals a finished write or snapshot, or a new input.
    work: Arc<Notify>,
}

/// An event loop that runs, and what its API needs.
pub(crate) struct Launched<H> {
    pub(crate) handle: H,
    /// The event loop. It returns why it ended.
    pub(crate) tasks: JoinSet<String>,
    pub(crate) listener: TcpListener,
    pub(crate) peers: Peers,
}

/// The store in the subfolder `name` of a node's data folder. It opens only under this name.
#[must_use]
pub fn disk_settings(config: &NodeConfig, name: &str) -> DiskSettings {
    let mut settings = settings::disk(config);
    settings.folder.push(name);
    settings.identity.protocol = name.into();
    settings.segment_bytes = config.node.segment_bytes.unwrap_or(SEGMENT_BYTES);
    settings
}

impl<M: Machine + Clone + Send + 'static> Groups<M> {
    /// A node without groups, on the links that [`Peers::start`] returned.
    ///
    /// # Errors
    /// The system refuses a thread.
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
            rooms: Rooms::new(node),
            next_look: Mono(0),
            work,
        })
    }

    /// Starts a group from the image that its store gave when it was opened. Add each number once.
    ///
    /// `blank` is the state before the first entry. `seed` must differ between nodes and between starts.
    ///
    /// # Errors
    /// The settings make no sense, or the system refuses a thread.
    pub fn add(
        &mut self,
        id: GroupId,
        config: &raft::Config,
        (store, image): (impl Store<HardState>, &DiskImage<HardState>),
        blank: M,
        seed: u64,
    ) -> Result<(), StartError> {
        config.validate()?;
        let executor =
            Durable::recover(config, self.node, image, blank.clone(), Tally::default(), seed, self.clock.now());
        let mut group = Group::start(id, executor, store, blank, self.work.clone())?;
        group.usual_zones.clone_from(&config.leader_zones);
        self.groups.insert(id, group);
        self.work.notify_one();
        Ok(())
    }

    /// Kills all groups, and waits until their stores are free.
    pub async fn close(self) {
        for group in self.groups.into_values() {
            group.close().await;
        }
        self.shared.close().await;
    }

    /// Drops the Raft messages of all other nodes from now on.
    pub fn admit_only(&mut self, nodes: Vec<NodeId>) {
        self.admitted = Some(nodes);
    }

    /// This node's replica of a group.
    #[must_use]
    pub fn get(&self, id: GroupId) -> Option<&Group<M>> {
        self.groups.get(&id)
    }

    /// All replicas of this node.
    pub fn iter(&self) -> impl Iterator<Item = (GroupId, &Group<M>)> {
        self.groups.iter().map(|(id, group)| (*id, group))
    }

    /// The links.
    #[must_use]
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// How long the oldest unfinished write of any group has waited.
    #[must_use]
    pub fn disk_wait(&self) -> Duration {
        let now = self.clock.now().mono;
        self.groups.values().map(|group| group.writer.wait(now)).max().unwrap_or_default()
    }

    /// A replica for metrics and health checks, under this name.
    pub(crate) fn read(&self, id: GroupId, name: String) -> Option<Reading> {
        let group = self.groups.get(&id)?;
        let mut now = group.observe(self.clock.now().mono);
        now.full_peers = self.rooms.full_peers();
        Some(Reading { group: Some(name), now, disk: group.disk().clone() })
    }

    /// Queues proposals, reads or an operator's request for the next turn. Returns `false` if the group is not here.
    pub fn submit(&mut self, id: GroupId, input: Input<raft::Message>) -> bool {
        self.work.notify_one();
        self.groups.get_mut(&id).map(|group| group.submit(input)).is_some()
    }

    /// Sends a message to the owner on another node. It may be lost. Returns `false` if it is lost already.
    pub fn send(&self, to: NodeId, message: &impl Serialize) -> bool {
        send(&self.peers, to, &(FOR_OWNER, message))
    }

    /// Waits until a turn has something to do, or until the owner's own deadline. Cancelling it loses nothing.
    pub async fn wait(&mut self, until: Option<Mono>) {
        let deadlines = self.groups.values().filter_map(|group| group.executor.next_deadline()).chain(until);
        let wake = deadlines.fold(self.clock.now().mono + LONGEST_WAIT, Mono::min);
        if self.first.is_none() {
            tokio::select! {
                Some(packet) = self.packets.recv() => self.first = Some(packet),
                () = self.work.notified() => {}
                () = tokio::time::sleep(self.clock.until(wake)) => {}
            }
        }
        // The links and the clients run first. They send what is queued, and fill this turn's batch.
        tokio::task::yield_now().await;
    }

    /// All groups share one time. The admitted nodes vote on it, or else the voters of the first group.
    fn agree_on_time(&mut self) {
        let first = self.groups.values().next().map(|group| &group.raft().membership().voters);
        let voters = self.admitted.as_ref().or(first).map_or(&[][..], Vec::as_slice);
        let log_time = || self.groups.values().map(|group| group.executor.last_log_time()).max().unwrap_or_default();
        self.peers.agree_on_time(&mut self.clock, voters, log_time);
    }

    /// Handles all that is ready, starts writes and sends messages. It never blocks.
    pub fn turn(&mut self, events: &mut Vec<Event>) {
        self.turn_admitting(events, |_, _, _| true);
    }

    /// The same, but a replica takes a peer's message only if `admits` says so.
    pub fn turn_admitting(
        &mut self,
        events: &mut Vec<Event>,
        admits: impl Fn(NodeId, &raft::Raft, &raft::Message) -> bool,
    ) {
        self.agree_on_time();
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
                Some((&FOR_ROOM, notice)) => self.on_room(from, notice),
                Some(_) | None => {}
            }
        }
        self.tend_disk(self.clock.now().mono);
        // After the packets: a node that was starved hears its leader before it misses it.
        self.shared.begin_turn();
        self.groups.values_mut().for_each(|group| group.turn(self.clock.now(), &mut self.shared, events));
        let needed = self.groups.values().filter_map(|group| group.lane.needs()).min();
        if let Err(fact) = self.shared.end_turn(self.clock.now().mono, needed) {
            self.groups.values_mut().for_each(|group| group.executor.halt(fact));
        }
        for (id, group) in &mut self.groups {
            let Durable { outbox, hook: tally, .. } = &mut group.executor;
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
