//! Routes frames between the members of a room.
//!
//! Envelopes go from node to node, client requests and responses between the host and the nodes, commands from
//! controllers to the host, and records into the stream. If a message is undeliverable, the relay notifies its sender,
//! which records the loss.
//!
//! One lock protects the state. It is held only for short, synchronous steps.

mod records;
mod self_described;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use quorumscope_core::record::{Command, DropReason, Endpoint};
use quorumscope_core::types::{NodeId, RecordId};
use quorumscope_core::wire::{
    ClientRead, ClientResponse, ClusterInfo, Envelope, ErrorCode, Frame, Hello, MAX_MEMBERS, Problem, RELAY, Request,
    Role, SignedRequest,
};
use tokio::sync::{mpsc, watch};

use crate::clock::RoomClock;
use crate::limits::{MAX_IN_FLIGHT, MAX_OBSERVERS, MAX_PENDING_COMMANDS};
use crate::reorder::ReorderBuffer;
use crate::stream::{Cursor, Stream, StreamRead};
use crate::tokens::RoomSettings;

/// A group of connections that belong to one cluster.
#[derive(Debug)]
pub(crate) struct Room {
    settings: RoomSettings,
    state: Mutex<RoomState>,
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
    observers: BTreeMap<u64, Peer>,
    /// The links on which messages are dropped, as (sender, receiver).
    cut_links: BTreeSet<(Endpoint, Endpoint)>,
    stream: Stream,
    /// Commands awaiting the host's response, by the number that the relay assigned.
    pending_commands: BTreeMap<u64, PendingCommand>,
    next_command_number: u64,
    /// Sequence counter for records that the relay itself creates, such as `Gap` and `Began`.
    relay_record_count: u64,
    /// Reorder buffer. `Some` if messages bypass the room, because the nodes connect directly or include a tab.
    reorder: Option<ReorderBuffer>,
    /// Whether the nodes run outside the host, so that the room only observes them.
    is_observe_only: bool,
    /// Whether the observed nodes describe their cluster themselves.
    is_self_described: bool,
    /// The relay's own last `LinksCut` record.
    last_cut_record: Option<RecordId>,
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
            observers: BTreeMap::new(),
            cut_links: BTreeSet::new(),
            stream: Stream::new(),
            pending_commands: BTreeMap::new(),
            next_command_number: 1,
            relay_record_count: 0,
            reorder: None,
            is_observe_only: false,
            is_self_described: false,
            last_cut_record: None,
            has_node_list_changed: false,
        };
        Self { settings, state: Mutex::new(state) }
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
        state.reorder = Some(ReorderBuffer::default());
        state.is_observe_only = true;
    }

    /// Like [`Self::watch`], for whichever cluster the nodes describe.
    pub(crate) fn watch_any(&self) {
        let mut state = self.lock_state();
        state.reorder = Some(ReorderBuffer::default());
        state.is_observe_only = true;
        state.is_self_described = true;
    }

    /// Returns whether the hello carries the correct token for its role.
    pub(crate) fn accepts_token(&self, hello: &Hello) -> bool {
        self.settings.tokens.verify(hello.role, &hello.token)
    }

    /// Adds an authenticated connection to the room.
    pub(crate) fn join(&self, hello: &Hello, peer: Peer) -> Result<(), Problem> {
        let mut state = self.lock_state();
        state.check_admission(hello)?;

        peer.send(&Frame::Welcome(hello.role));
        if let Some(cluster) = &state.cluster {
            peer.send(&Frame::Cluster(cluster.clone()));
        }
        match hello.role {
            Role::Node(node) => {
                state.nodes.insert(node, ConnectedNode { peer, in_flight: BTreeMap::new(), allows_cuts: None });
                state.send_to_host(&Frame::Joined(node));
            }
            Role::Host => {
                for node in state.nodes.keys() {
                    peer.send(&Frame::Joined(*node));
                }
                state.host = Some(peer);
            }
            Role::Observer | Role::Controller => {
                state.observers.insert(peer.id, peer);
            }
        }
        Ok(())
    }

    /// Removes a closed connection from the room.
    pub(crate) fn leave(&self, role: Role, connection_id: u64) {
        let mut state = self.lock_state();
        match role {
            Role::Node(node) => {
                if let Some(member) = state.nodes.remove(&node) {
                    for (message, sender) in member.in_flight {
                        state.report_dropped(sender, message, DropReason::ReceiverDown);
                    }
                }
                state.on_node_left(node);
                state.send_to_host(&Frame::Left(node));
            }
            Role::Host => {
                state.host = None;
                for PendingCommand { controller, number } in std::mem::take(&mut state.pending_commands).into_values() {
                    state.send_done(
                        controller,
                        number,
                        Some(ErrorCode::NoHost.with_message("the host has left the room")),
                    );
                }
            }
            Role::Observer | Role::Controller => {
                state.observers.remove(&connection_id);
                state.pending_commands.retain(|_, command| command.controller != connection_id);
            }
        }
        state.stream.on_left(role, Instant::now());
    }

    /// Handles a frame from a member. An error closes that member's connection.
    pub(crate) fn handle_frame(
        &self,
        role: Role,
        connection_id: u64,
        frame: Frame,
        cursor: &Mutex<Cursor>,
    ) -> Result<(), Problem> {
        let mut state = self.lock_state();
        match (role, frame) {
            (Role::Node(node), Frame::Peer(envelope)) if envelope.from == node => state.forward_message(envelope),
            (Role::Node(node), Frame::Answer(response)) if response.from == node => state.forward_response(response),
            (Role::Node(_) | Role::Host, Frame::Records(records)) => return state.publish(role, records),
            (Role::Node(node), Frame::Cluster(cluster)) if state.is_observe_only => {
                return state.on_description(node, cluster);
            }
            (Role::Host, Frame::Request(request)) => state.forward_request(request),
            (Role::Host, Frame::Signed(request)) => state.forward_signed(request),
            (Role::Host, Frame::Read(read)) => state.forward_read(read),
            (Role::Host, Frame::Cluster(cluster)) => state.set_cluster(cluster),
            (Role::Host, Frame::Links { cut }) => state.cut_links = cut.into_iter().collect(),
            (Role::Host, Frame::Done { number, problem }) => {
                if let Some(PendingCommand { controller, number }) = state.pending_commands.remove(&number) {
                    state.send_done(controller, number, problem);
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
            (Role::Observer | Role::Controller, Frame::Resync { .. }) => {
                state.stream.skip_ahead(&mut cursor.lock().unwrap_or_else(PoisonError::into_inner));
                state.begin_round();
            }
            (Role::Node(_) | Role::Observer | Role::Controller | Role::Host, _) => {
                return Err(ErrorCode::NotAllowed.with_message("this role may not send this frame"));
            }
        }
        Ok(())
    }

    /// Returns the next frames for an observer, or none if there are no new records.
    pub(crate) fn next_frames(&self, cursor: &Mutex<Cursor>) -> Vec<Bytes> {
        let mut state = self.lock_state();
        if state.cluster.is_none() {
            return Vec::new(); // Records cannot be interpreted without the cluster description.
        }
        let mut cursor = cursor.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new_observer = *cursor == Cursor::New;
        match state.stream.read_next(&mut cursor, Instant::now()) {
            StreamRead::Nothing => Vec::new(),
            StreamRead::NeedsRound => {
                state.begin_round();
                Vec::new()
            }
            StreamRead::Archived(read) => {
                let mut frames = Vec::new();
                if let Some(markers) = state.start_markers(read.gap_start, is_new_observer, read.missing) {
                    frames.push(markers);
                }
                frames.extend(read.frames());
                frames
            }
            StreamRead::Skipped { at, missing } => {
                let mut frames = Vec::new();
                if let Some(markers) = state.start_markers(at, false, missing) {
                    frames.push(markers);
                }
                if let StreamRead::Records(batch) = state.stream.read_next(&mut cursor, Instant::now()) {
                    frames.push(batch.finish(state.clock.now()));
                }
                frames
            }
            StreamRead::Records(batch) => vec![batch.finish(state.clock.now())],
        }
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
            Role::Host if self.host.is_some() => Err(ErrorCode::Taken.with_message("the room already has a host")),
            Role::Observer | Role::Controller if self.observers.len() >= MAX_OBSERVERS => {
                Err(ErrorCode::Full.with_message("the room has reached its observer limit"))
            }
            Role::Host | Role::Observer | Role::Controller => Ok(()),
        }
    }

    fn check_node_admission(&self, node: NodeId) -> Result<(), Problem> {
        if self.nodes.contains_key(&node) {
            return Err(ErrorCode::Taken.with_message(format!("{node} is already in the room")));
        }
        if node.0 == 0 || node == RELAY {
            return Err(ErrorCode::NotAdmitted.with_message("nodes are numbered from 1"));
        }
        if !self.is_self_described && self.cluster.as_ref().is_some_and(|cluster| !cluster.nodes.contains(&node)) {
            return Err(ErrorCode::WrongCluster.with_message(format!("{node} is not a node of this room's cluster")));
        }
        if self.nodes.len() >= MAX_MEMBERS {
            return Err(ErrorCode::Full.with_message("the room has reached its node limit"));
        }
        Ok(())
    }

    fn send_to_host(&self, frame: &Frame) {
        if let Some(host) = &self.host {
            host.send(frame);
        }
    }

    fn broadcast(&self, frame: &Frame) {
        let nodes = self.nodes.values().map(|member| &member.peer);
        for peer in nodes.chain(self.observers.values()) {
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
                    self.reorder.get_or_insert_default();
                    self.has_node_list_changed = true;
                    self.record_node_list();
                }
            }
            Some(previous) if previous.id != cluster.id => {
                self.stream = Stream::new();
                self.reorder = None;
                for observer in std::mem::take(&mut self.observers).values() {
                    let problem = ErrorCode::WrongCluster.with_message("a new round has begun; reload the page");
                    observer.close.send_replace(Some(problem));
                }
            }
            Some(_) | None => self.broadcast(&Frame::Cluster(cluster)),
        }
    }

    fn send_done(&self, controller: u64, number: u64, problem: Option<Problem>) {
        if let Some(peer) = self.observers.get(&controller) {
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
        self.pending_commands.insert(relay_number, PendingCommand { controller, number });
        host.send(&Frame::Command { number: relay_number, command });
        Ok(())
    }
}

/// All rooms of a relay.
pub(crate) type Rooms = Arc<BTreeMap<String, Room>>;
