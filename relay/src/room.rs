//! Routes frames between the members of a room.
//!
//! Envelopes go from node to node, client requests and responses between the host and the nodes, commands from
//! controllers to the host, and records into the stream. If a message is undeliverable, the relay notifies its sender,
//! which records the loss.
//!
//! One lock protects the state. It is held only for short, synchronous steps.

mod observed;
mod records;
mod self_described;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use quorumscope_core::record::{Command, DropReason, Endpoint, Record, SymptomLog};
use quorumscope_core::types::{NodeId, RecordId, Time, TimeDelta};
use quorumscope_core::wire::{
    ClientRead, ClientResponse, ClusterInfo, Envelope, ErrorCode, Frame, Hello, MAX_MEMBERS, Problem, RELAY, Request,
    Role, SignedRequest,
};
use tokio::sync::{mpsc, watch};

use self::observed::Observation;
use crate::clock::{RoomClock, unix_now_us};
use crate::limits::{MAX_IN_FLIGHT, MAX_PENDING_COMMANDS, MAX_VIEWERS};
use crate::merge::Merger;
use crate::stream::Stream;
use crate::tokens::RoomSettings;
use crate::viewer::Viewer;

/// How long the merger remembers a message in flight. A later delivery only waits a moment longer.
const DEPARTURE_MEMORY: TimeDelta = TimeDelta::from_secs(10);

/// A group of connections that belong to one cluster.
#[derive(Debug)]
pub(crate) struct Room {
    settings: RoomSettings,
    state: Mutex<RoomState>,
    /// Wakes the viewers after each tick.
    ticks: watch::Sender<()>,
}

/// Handle for sending frames to a connection or closing it.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    /// Unique connection ID.
    pub(crate) id: u64,
    /// Queue of outgoing frames.
    pub(crate) queue: mpsc::Sender<Bytes>,
    /// Closes the connection with an error.
    pub(crate) close: watch::Sender<Option<Problem>>,
}

impl Peer {
    /// Queues a frame. If the queue is full, closes the connection as too slow and returns `false`.
    fn send(&self, frame: &Frame) -> bool {
        let is_queued = self.queue.try_send(frame.encode()).is_ok();
        if !is_queued {
            let text = "the connection is reading frames too slowly";
            self.close.send_replace(Some(ErrorCode::TooSlow.with_message(text)));
        }
        is_queued
    }
}

#[derive(Debug)]
struct RoomState {
    cluster: Option<ClusterInfo>,
    /// Counts from the epoch of `cluster`.
    clock: RoomClock,
    nodes: BTreeMap<NodeId, ConnectedNode>,
    host: Option<Peer>,
    /// The observers and the controllers, by connection ID.
    viewers: BTreeMap<u64, (Role, Peer)>,
    /// The links on which messages are dropped, as (sender, receiver).
    cut_links: BTreeSet<(Endpoint, Endpoint)>,
    merger: Merger,
    stream: Stream,
    /// Commands awaiting the host's response, by the number that the relay assigned.
    pending_commands: BTreeMap<u64, PendingCommand>,
    next_command_number: u64,
    /// The relay's own records that still hold, by their node. Each segment restates them.
    lasting_records: BTreeMap<Option<NodeId>, Record>,
    /// The nodes' symptoms, for viewers that have not seen their records.
    symptoms: SymptomLog,
    /// `Some` if the nodes connect directly, so that the room only observes them.
    observation: Option<Observation>,
    /// Whether the observed nodes describe their cluster themselves.
    is_self_described: bool,
    /// Whether the node list has changed, for example because a tab joined or left.
    has_node_list_changed: bool,
}

/// A command that was forwarded to the host.
#[derive(Debug)]
struct PendingCommand {
    /// The controller's connection ID.
    controller: u64,
    /// The number that the controller assigned.
    number: u64,
    /// The node that the command kills, if any.
    killed_node: Option<NodeId>,
}

/// A connected node.
#[derive(Debug)]
struct ConnectedNode {
    peer: Peer,
    /// Messages forwarded to this node but not yet delivered, with their senders.
    in_flight: BTreeMap<RecordId, Role>,
    /// Whether the node lets the relay cut its links. `None` until it has described its cluster.
    allows_cuts: Option<bool>,
}

impl Room {
    pub(crate) fn new(settings: RoomSettings) -> Self {
        let state = RoomState {
            cluster: None,
            clock: RoomClock::since_epoch(0),
            nodes: BTreeMap::new(),
            host: None,
            viewers: BTreeMap::new(),
            cut_links: BTreeSet::new(),
            merger: Merger::default(),
            stream: Stream::new(unix_now_us()),
            pending_commands: BTreeMap::new(),
            next_command_number: 1,
            lasting_records: BTreeMap::new(),
            symptoms: SymptomLog::default(),
            observation: None,
            is_self_described: false,
            has_node_list_changed: false,
        };
        Self { settings, state: Mutex::new(state), ticks: watch::Sender::new(()) }
    }

    /// Ignores lock poisoning: no update panics midway, so the state is always consistent.
    fn lock_state(&self) -> MutexGuard<'_, RoomState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes this room observe a cluster whose nodes connect directly. Such a room needs no host.
    pub(crate) fn watch(&self, cluster: ClusterInfo) {
        let mut state = self.lock_state();
        state.clock = RoomClock::since_epoch(cluster.epoch_unix_us);
        state.cluster = Some(cluster);
        state.observation = Some(Observation::default());
    }

    /// Like [`Self::watch`], for whichever cluster the nodes describe.
    pub(crate) fn watch_any(&self) {
        let mut state = self.lock_state();
        state.clock = RoomClock::since_epoch(unix_now_us());
        state.observation = Some(Observation::default());
        state.is_self_described = true;
    }

    /// The role that the hello's token allows, if any. A page asks to control, and may only have a read-only link.
    pub(crate) fn granted_role(&self, hello: &Hello) -> Option<Role> {
        let fallback = if hello.role == Role::Controller { Some(Role::Observer) } else { None };
        [hello.role].into_iter().chain(fallback).find(|role| self.settings.tokens.verify(*role, &hello.token))
    }

    /// Adds an authenticated connection to the room. It replaces an earlier one of the same node or of the host, whose
    /// machine may have lost power.
    pub(crate) fn join(&self, hello: &Hello, peer: Peer) -> Result<(), Problem> {
        let mut state = self.lock_state();
        state.check_admission(hello)?;

        peer.send(&Frame::Welcome(hello.role));
        if let Some(cluster) = &state.cluster {
            peer.send(&Frame::Cluster(cluster.clone()));
        }
        let replaced = match hello.role {
            Role::Node(node) => {
                let replaced = state.remove_node(node);
                state.nodes.insert(node, ConnectedNode { peer, in_flight: BTreeMap::new(), allows_cuts: None });
                state.send_to_host(&Frame::Joined(node));
                replaced
            }
            Role::Host => {
                let replaced = state.remove_host();
                for node in state.nodes.keys() {
                    peer.send(&Frame::Joined(*node));
                }
                state.host = Some(peer);
                replaced
            }
            Role::Observer | Role::Controller => {
                state.viewers.insert(peer.id, (hello.role, peer));
                return Ok(());
            }
        };
        if let Some(replaced) = replaced {
            let text = "another process has joined the room in this one's place; stop one of them";
            replaced.close.send_replace(Some(ErrorCode::Replaced.with_message(text)));
        }
        state.on_publisher_joined(hello.role);
        Ok(())
    }

    /// Removes a closed connection from the room.
    pub(crate) fn leave(&self, role: Role, connection_id: u64) {
        let mut state = self.lock_state();
        if state.peer(role, connection_id).is_none() {
            return;
        }
        match role {
            Role::Node(node) => {
                state.remove_node(node);
                state.send_to_host(&Frame::Left(node));
            }
            Role::Host => drop(state.remove_host()),
            Role::Observer | Role::Controller => {
                state.viewers.remove(&connection_id);
                state.pending_commands.retain(|_, command| command.controller != connection_id);
            }
        }
        state.on_publisher_left(role);
    }

    /// Handles a member's frame, which had `bytes` on the wire. An error closes that member's connection.
    pub(crate) fn handle_frame(
        &self,
        role: Role,
        connection_id: u64,
        frame: Frame,
        bytes: usize,
    ) -> Result<(), Problem> {
        let mut state = self.lock_state();
        // The room has closed this connection already.
        if state.peer(role, connection_id).is_none() {
            return Ok(());
        }
        if let Some(publisher) = state.publisher(role) {
            publisher.on_frame(bytes);
        }
        match (role, frame) {
            (Role::Node(node), Frame::Peer(envelope)) if envelope.from == node => state.forward_message(envelope),
            (Role::Node(node), Frame::Answer(response)) if response.from == node => state.forward_response(response),
            (Role::Node(_) | Role::Host, Frame::Records(records)) => return state.publish(role, records, bytes),
            (Role::Node(_) | Role::Host, Frame::ProbeReply { sent, at, unconnected }) => {
                state.on_probe_reply(role, sent, at, &unconnected);
            }
            (Role::Node(node), Frame::Cluster(cluster)) if state.observation.is_some() => {
                return state.on_description(node, cluster);
            }
            (Role::Host, Frame::Request(request)) => state.forward_request(request),
            (Role::Host, Frame::Signed(request)) => state.forward_signed(request),
            (Role::Host, Frame::Read(read)) => state.forward_read(read),
            (Role::Host, Frame::Cluster(cluster)) if state.observation.is_none() => state.set_cluster(cluster),
            (Role::Host, Frame::Links { cut }) => {
                state.cut_links = cut.into_iter().collect();
                state.record_cuts();
            }
            (Role::Host, Frame::Done { number, problem }) => {
                if let Some(command) = state.pending_commands.remove(&number) {
                    if let Some(node) = command.killed_node.filter(|_| problem.is_none()) {
                        state.on_killed(node);
                    }
                    state.send_done(command.controller, command.number, problem);
                }
            }
            (Role::Controller, Frame::Command { number, command }) if state.is_self_described => {
                let problem = state.execute(command).err();
                state.send_done(connection_id, number, problem);
            }
            (Role::Controller, Frame::Command { number, command }) => {
                if let Err(problem) = state.forward_command(connection_id, number, command) {
                    state.send_done(connection_id, number, Some(problem));
                }
            }
            (Role::Node(_) | Role::Observer | Role::Controller | Role::Host, _) => {
                return Err(ErrorCode::NotAllowed.with_message("this role may not send this frame"));
            }
        }
        Ok(())
    }

    /// Probes the members, and makes the newest records available to the viewers.
    pub(crate) fn tick(&self) {
        let mut state = self.lock_state();
        state.probe_publishers();
        state.release_records();
        let now = state.clock.now();
        state.merger.forget_before(Time(now.0.saturating_sub(DEPARTURE_MEMORY.0)));
        state.stream.seal_block(now);
        drop(state);
        self.ticks.send_replace(());
    }

    /// Changes after each tick.
    pub(crate) fn subscribe(&self) -> watch::Receiver<()> {
        self.ticks.subscribe()
    }

    /// The next frame for a viewer, or `None` if it has everything so far.
    pub(crate) fn next_frame(&self, viewer: &mut Viewer) -> Option<Frame> {
        let mut state = self.lock_state();
        let now = state.clock.now();
        viewer.next_frame(&mut *state, now)
    }

    /// How far the records that a viewer has been sent are behind the relay's clock.
    pub(crate) fn lag_of(&self, viewer: &Viewer) -> TimeDelta {
        let state = self.lock_state();
        let now = state.clock.now();
        now - viewer.backlog_start(&state.stream).unwrap_or_else(|| state.horizon(now))
    }
}

impl RoomState {
    /// Checks that the room has capacity for the role in `hello`, and shows the cluster that it names.
    fn check_admission(&self, hello: &Hello) -> Result<(), Problem> {
        let is_vacant = self.is_self_described && self.nodes.is_empty();
        if let Some(cluster) = &self.cluster
            && let Some(requested_id) = hello.cluster
            && cluster.id != requested_id
            && !is_vacant
        {
            return Err(ErrorCode::WrongCluster.with_message("this room shows another cluster"));
        }
        match hello.role {
            Role::Node(node) => self.check_node_admission(node),
            Role::Observer | Role::Controller
                if self.viewers.values().filter(|(role, _)| *role == hello.role).count() >= MAX_VIEWERS =>
            {
                Err(ErrorCode::Full.with_message(format!("this link already has {MAX_VIEWERS} viewers")))
            }
            Role::Host | Role::Observer | Role::Controller => Ok(()),
        }
    }

    fn check_node_admission(&self, node: NodeId) -> Result<(), Problem> {
        if node.0 == 0 || node == RELAY {
            return Err(ErrorCode::NotAdmitted.with_message("nodes are numbered from 1"));
        }
        if !self.is_self_described && self.cluster.as_ref().is_some_and(|cluster| !cluster.nodes.contains(&node)) {
            return Err(ErrorCode::WrongCluster.with_message(format!("{node} is not a node of this room's cluster")));
        }
        if self.nodes.len() >= MAX_MEMBERS && !self.nodes.contains_key(&node) {
            return Err(ErrorCode::Full.with_message("the room has reached its node limit"));
        }
        Ok(())
    }

    /// The member with this role and this connection ID, unless it has been replaced.
    fn peer(&self, role: Role, connection_id: u64) -> Option<&Peer> {
        let peer = match role {
            Role::Node(node) => self.nodes.get(&node).map(|member| &member.peer),
            Role::Host => self.host.as_ref(),
            Role::Observer | Role::Controller => self.viewers.get(&connection_id).map(|(_, peer)| peer),
        };
        peer.filter(|peer| peer.id == connection_id)
    }

    fn remove_node(&mut self, node: NodeId) -> Option<Peer> {
        let member = self.nodes.remove(&node)?;
        for (message, sender) in member.in_flight {
            self.report_dropped(sender, message, DropReason::ReceiverDown);
        }
        Some(member.peer)
    }

    fn remove_host(&mut self) -> Option<Peer> {
        for PendingCommand { controller, number, .. } in std::mem::take(&mut self.pending_commands).into_values() {
            self.send_done(controller, number, Some(ErrorCode::NoHost.with_message("the host has left the room")));
        }
        self.host.take()
    }

    fn send_to_host(&self, frame: &Frame) {
        if let Some(host) = &self.host {
            host.send(frame);
        }
    }

    fn broadcast(&self, frame: &Frame) {
        let nodes = self.nodes.values().map(|member| &member.peer);
        for peer in nodes.chain(self.viewers.values().map(|(_, peer)| peer)) {
            peer.send(frame);
        }
    }

    /// Updates the cluster description. The host resends it when a tab joins or leaves, and sends a new cluster ID when
    /// it replaces the cluster.
    fn set_cluster(&mut self, cluster: ClusterInfo) {
        let is_new_epoch = self.cluster.as_ref().is_none_or(|previous| previous.epoch_unix_us != cluster.epoch_unix_us);
        if is_new_epoch {
            self.clock = RoomClock::since_epoch(cluster.epoch_unix_us);
        }
        match self.cluster.replace(cluster.clone()) {
            Some(previous) if previous.id == cluster.id && !is_new_epoch => {
                if previous.nodes != cluster.nodes {
                    self.has_node_list_changed = true;
                    self.record_node_list();
                }
            }
            Some(previous) if previous.id != cluster.id => {
                self.merger = Merger::default();
                self.stream = Stream::new(unix_now_us());
                self.lasting_records.clear();
                self.symptoms = SymptomLog::default();
                self.has_node_list_changed = false;
                for (_, viewer) in std::mem::take(&mut self.viewers).values() {
                    let change =
                        if self.is_self_described { "another cluster has connected" } else { "a new round has begun" };
                    let problem = ErrorCode::WrongCluster.with_message(format!("{change}; reload the page"));
                    viewer.close.send_replace(Some(problem));
                }
            }
            Some(_) | None => self.broadcast(&Frame::Cluster(cluster)),
        }
        self.release_records();
    }

    fn send_done(&self, controller: u64, number: u64, problem: Option<Problem>) {
        if let Some((_, peer)) = self.viewers.get(&controller) {
            peer.send(&Frame::Done { number, problem });
        }
    }

    /// Notifies the sender that a message was dropped, or the host if the sender has disconnected.
    fn report_dropped(&self, sender: Role, message: RecordId, reason: DropReason) {
        let frame = Frame::Returned { message, reason };
        if let Role::Node(node) = sender
            && let Some(member) = self.nodes.get(&node)
        {
            member.peer.send(&frame);
        } else {
            self.send_to_host(&frame);
        }
    }

    /// Forwards a message to a node, or reports it to the sender as dropped.
    fn forward(&mut self, sender: Role, link: (Endpoint, NodeId), message: RecordId, frame: &Frame) {
        let (from, to) = link;
        if self.cut_links.contains(&(from, Endpoint::Node(to))) {
            return self.report_dropped(sender, message, DropReason::Cut);
        }
        let Some(member) = self.nodes.get_mut(&to) else {
            return self.report_dropped(sender, message, DropReason::ReceiverDown);
        };
        if member.peer.send(frame) {
            member.in_flight.insert(message, sender);
            if member.in_flight.len() > MAX_IN_FLIGHT {
                member.in_flight.pop_first();
            }
        } else {
            self.report_dropped(sender, message, DropReason::ReceiverDown);
        }
    }

    fn forward_message(&mut self, envelope: Envelope) {
        let link = (Endpoint::Node(envelope.from), envelope.to);
        self.forward(Role::Node(envelope.from), link, envelope.id, &Frame::Peer(envelope));
    }

    fn forward_request(&mut self, request: Request) {
        let link = (Endpoint::Client(request.proposal.client), request.to);
        self.forward(Role::Host, link, request.id, &Frame::Request(request));
    }

    fn forward_signed(&mut self, request: SignedRequest) {
        let link = (Endpoint::Client(request.bundle.client()), request.to);
        self.forward(Role::Host, link, request.id, &Frame::Signed(request));
    }

    fn forward_read(&mut self, read: ClientRead) {
        let link = (Endpoint::Client(read.request.client), read.to);
        self.forward(Role::Host, link, read.id, &Frame::Read(read));
    }

    fn forward_response(&mut self, response: ClientResponse) {
        let sender = Role::Node(response.from);
        let message = response.id;
        let link = (Endpoint::Node(response.from), Endpoint::Client(response.client));
        if self.cut_links.contains(&link) {
            self.report_dropped(sender, message, DropReason::Cut);
        } else if self.host.is_none() {
            self.report_dropped(sender, message, DropReason::ReceiverDown);
        } else {
            self.send_to_host(&Frame::Answer(response));
        }
    }

    /// Forwards a controller's command to the host under a relay-assigned number.
    fn forward_command(&mut self, controller: u64, number: u64, command: Command) -> Result<(), Problem> {
        let Some(host) = &self.host else {
            return Err(ErrorCode::NoHost.with_message("no connection in this room can execute commands"));
        };
        if self.pending_commands.len() >= MAX_PENDING_COMMANDS {
            return Err(ErrorCode::Busy.with_message("too many commands are pending; try again"));
        }
        let relay_number = self.next_command_number;
        self.next_command_number += 1;
        let killed_node = if let Command::Crash(node) = command { Some(node) } else { None };
        self.pending_commands.insert(relay_number, PendingCommand { controller, number, killed_node });
        host.send(&Frame::Command { number: relay_number, command });
        Ok(())
    }
}

/// All rooms of a relay.
pub(crate) type Rooms = Arc<BTreeMap<String, Room>>;
