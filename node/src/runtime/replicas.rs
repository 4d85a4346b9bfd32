//! The replicas of one node, and what they share: the clock, the peer transport, disk space and the shared log.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::driver::{DiskPressure, SWEEP_INTERVAL};
use quorumscope_core::executor::LogApplier as _;
use quorumscope_core::executor::StopReason;
use quorumscope_core::record::SymptomKind;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{MonoTime, NodeId};
use tokio::sync::{Notify, mpsc, watch};
use tracing::Instrument as _;

use super::driver::connected_peers;
use super::error::Fatal;
use super::event_loop::{Event, EventLoop, Extension, LoopRequest, RunningNode};
use super::handle::{Control, Handle};
use super::packet::{MAX_BATCH_PACKETS, Outbound, Packet, take_packet};
use super::protocols::NativeProtocol;
use super::replica::{Replica, ReplicaSettings};
use super::shared_log::SharedWriter;
use super::{GroupId, Options, StartError};
use crate::net::link::LinkEvent;
use crate::net::peers::{Inbox, Peers};
use crate::os::clock::Clock;
use crate::storage::store::Store;
use crate::storage::writer::FormatUpgrade;

/// Capacity of the event loop's request queue. Callers wait while it is full.
const REQUEST_QUEUE_CAPACITY: usize = 4_096;

/// All replicas of one node.
pub struct Replicas<P: NativeProtocol> {
    /// This node's ID.
    pub node: NodeId,
    /// The clock that all replicas follow.
    pub clock: Clock,
    pub(super) replicas: Vec<Replica<P>>,
    /// `None` if the relay carries the node's messages.
    pub(super) peers: Option<Peers>,
    /// Only set on a node with several groups.
    pub(super) shared_log: Option<SharedWriter>,
    pub(super) disk_pressure: DiskPressure,
    pub(super) outbound: Outbound,
    /// The nodes that may send packets to the replicas. `None` admits all peers.
    pub(super) admitted_nodes: Option<Vec<NodeId>>,
    /// The events for the extension.
    pub(super) events: Vec<Event>,
    /// Signals a finished write or snapshot.
    pub(super) wakeup: Arc<Notify>,
    /// The reason for the node's first fatal error.
    pub(super) fatal: watch::Sender<Option<Fatal>>,
    /// Set as soon as peers have shown a loss of data. `fatal` follows once that fact is stored.
    pub(super) has_lost_data: bool,
    requests: mpsc::WeakSender<LoopRequest>,
    /// The channels that `spawn` moves into the event loop.
    inboxes: Option<Inboxes>,
    /// The time of the next periodic maintenance. Waking for it also reads the clock, which counts time spent
    /// suspended, unlike a sleep.
    next_sweep: MonoTime,
    /// The disk format that the stores were last told to use.
    format: u8,
}

/// The event loop's input channels, before it has started.
struct Inboxes {
    /// Keeps `requests` open until the first handle exists.
    _request_sender: mpsc::Sender<LoopRequest>,
    requests: mpsc::Receiver<LoopRequest>,
    packets: Option<Inbox>,
}

impl<P: NativeProtocol> Replicas<P> {
    pub(super) fn new(node: NodeId, clock: Clock, transport: Option<(Peers, Inbox)>) -> Self {
        let (peers, packets) = transport.unzip();
        let (sender, receiver) = mpsc::channel(REQUEST_QUEUE_CAPACITY);
        Self {
            node,
            clock,
            replicas: Vec::new(),
            peers,
            shared_log: None,
            disk_pressure: DiskPressure::new(node),
            outbound: Outbound::default(),
            admitted_nodes: None,
            events: Vec::new(),
            wakeup: Arc::default(),
            fatal: watch::Sender::new(None),
            has_lost_data: false,
            requests: sender.downgrade(),
            inboxes: Some(Inboxes { _request_sender: sender, requests: receiver, packets }),
            next_sweep: MonoTime(0),
            format: 0,
        }
    }

    /// Starts a replica from an open store and its recovered image.
    pub(super) fn add(
        &mut self,
        settings: ReplicaSettings<P::Config>,
        store: (impl Store<P::Hard>, &DiskImage<P::Hard>),
        options: Options,
    ) -> Result<(), StartError> {
        self.replicas.push(Replica::start(settings, store, options, self.peers.clone(), Arc::clone(&self.wakeup))?);
        Ok(())
    }

    /// Returns the handle of a group's replica.
    #[must_use]
    pub fn handle(&self, id: GroupId) -> Option<Handle> {
        let position = self.position(id)?;
        let applied = self.replicas[position].applied.subscribe();
        let fatal = self.fatal.subscribe();
        Some(Handle { requests: self.requests.upgrade()?, position, applied, fatal })
    }

    /// Starts the event loop.
    pub(super) fn spawn(mut self, extension: Option<Box<dyn Extension<P>>>) -> RunningNode {
        let first_group = self.replicas.first().map(Replica::id);
        let handle = first_group.and_then(|id| self.handle(id)).expect("a node has a replica");
        let Inboxes { requests, packets, .. } = self.inboxes.take().expect("a node is spawned once");

        let mut writers: Vec<_> = self.replicas.iter().map(|replica| replica.write_progress.clone()).collect();
        if let Some(shared_log) = &self.shared_log {
            writers.push(shared_log.watch_progress());
        }
        if let Some(peers) = &self.peers {
            let log_times = self.replicas.iter().map(|replica| replica.executor.last_log_time());
            peers.resume_clock(log_times.max().unwrap_or_default());
        }
        let records = self.peers.as_ref().map(Peers::records);
        let symptom_file = self.replicas.iter_mut().find_map(|replica| replica.symptoms.as_mut()?.file_closed.take());
        let task = tokio::spawn(EventLoop { replicas: self, extension }.run(requests, packets).in_current_span());
        RunningNode { handle, task, writers, records, symptom_file }
    }

    /// Stops all replicas with a fatal error.
    pub fn fail(&mut self, reason: &StopReason) {
        if !self.has_failed() {
            let halted = self.replicas.iter().find(|replica| replica.executor.stop_reason() == Some(reason));
            let group = halted.and_then(|replica| replica.group);
            let verification = self.replicas.first().and_then(|replica| replica.state.verification.as_ref());
            let diverged_at = verification.and_then(|verification| verification.borrow().diverged_at);
            let reason = super::StopReason::from_executor(reason, diverged_at);
            let diverged_at = if let super::StopReason::Diverged { index, .. } = reason { Some(index) } else { None };
            if let Some(first) = self.replicas.first_mut() {
                first.report_moment(SymptomKind::Halted { diverged_at });
            }
            self.fatal.send_replace(Some(Fatal { reason, group }));
        }
        for replica in &mut self.replicas {
            replica.halt(reason.clone());
        }
    }

    pub(super) fn position(&self, id: GroupId) -> Option<usize> {
        self.replicas.iter().position(|replica| replica.id() == id)
    }

    pub(super) fn has_groups(&self) -> bool {
        self.shared_log.is_some()
    }

    pub(super) fn has_machine_thread(&self) -> bool {
        self.replicas.first().is_some_and(|replica| replica.machine_thread.is_some())
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_lost_data || self.fatal.borrow().is_some()
    }

    pub(super) fn has_input(&self) -> bool {
        !self.events.is_empty() || self.replicas.iter().any(|replica| replica.has_input)
    }

    /// Only a node with one group can be paused.
    pub(super) fn is_paused(&self) -> bool {
        self.replicas.first().is_some_and(|replica| replica.state.is_paused)
    }

    pub(super) fn may_stop(&self) -> bool {
        self.replicas.iter().all(Replica::may_stop)
    }

    pub(super) fn next_deadline(&self) -> MonoTime {
        let deadlines =
            self.replicas.iter().flat_map(|replica| [replica.executor.next_wake(), replica.driver_deadline()]);
        deadlines.flatten().fold(self.next_sweep, MonoTime::min)
    }

    /// The channels from the relay and from browser tabs. At most one replica has them.
    pub(super) fn side_channels(&mut self) -> (Option<&mut mpsc::Receiver<LinkEvent>>, Option<&mut TabFrames>) {
        let Some(Replica { relay, tabs, .. }) = self.replicas.iter_mut().find(|replica| replica.has_side_channels())
        else {
            return (None, None);
        };
        (relay.as_mut().map(|relay| &mut relay.socket.events), tabs.as_mut().map(|tabs| tabs.frames()))
    }

    /// Passes input to the replica that has the side channels.
    pub(super) fn with_side_channel_owner(&mut self, input: impl FnOnce(&mut Replica<P>)) {
        if let Some(replica) = self.replicas.iter_mut().find(|replica| replica.has_side_channels()) {
            replica.has_input = true;
            input(replica);
        }
    }

    pub(super) fn on_control(&mut self, position: usize, control: Control) {
        if let Some(replica) = self.replicas.get_mut(position) {
            replica.has_input = true;
            replica.on_control(control, &self.disk_pressure);
        }
    }

    pub(super) fn begin_shutdown(&mut self) {
        tracing::info!("stopping");
        for replica in &mut self.replicas {
            replica.begin_shutdown();
        }
    }

    /// Handles the packets in one payload from a peer, and returns their number.
    pub(super) fn on_payload(
        &mut self,
        from: NodeId,
        mut payload: &[u8],
        extension: Option<&dyn Extension<P>>,
    ) -> usize {
        let is_admitted = self.admitted_nodes.as_ref().is_none_or(|nodes| nodes.contains(&from));
        let now = self.clock.now().mono;
        let mut packet_count = 0;
        while !payload.is_empty() {
            packet_count += 1;
            let decoded =
                if packet_count <= MAX_BATCH_PACKETS { take_packet(&mut payload, self.has_groups()) } else { None };
            let Some((id, packet)) = decoded else {
                if let Some(first) = self.replicas.first_mut() {
                    first.monitor.counters.messages_lost += 1;
                }
                break;
            };

            match packet {
                Packet::DiskSpace(has_space) => {
                    self.disk_pressure.on_notice(now, from, has_space, connected_peers(self.peers.as_ref()));
                }
                Packet::Extension(message) => self.events.push(Event::Message(from, message)),
                _ if !is_admitted => {}
                packet => {
                    let Some(position) = self.position(id) else { continue };
                    let replica = &mut self.replicas[position];
                    if let Packet::Message(_, message) = &packet
                        && let Some(extension) = extension
                        && !extension.admits(from, replica.executor.protocol(), message)
                    {
                        continue;
                    }
                    replica.has_input = true;
                    replica.on_packet(now, from, packet, &self.disk_pressure);
                }
            }
        }
        packet_count
    }

    /// Handles finished writes and snapshots, timers and periodic maintenance.
    pub(super) fn poll(&mut self) {
        let now = self.clock.now().mono;
        if now >= self.next_sweep && self.next_sweep > MonoTime(0) {
            for replica in &mut self.replicas {
                replica.on_late_sweep(now - self.next_sweep);
            }
        }
        let shared = self.shared_log.as_mut().map(SharedWriter::begin_turn);
        for replica in &mut self.replicas {
            replica.poll(now, shared);
        }
        if now >= self.next_sweep {
            self.sweep(now);
        }
    }

    /// Periodic maintenance.
    fn sweep(&mut self, now: MonoTime) {
        let delay = now - self.next_sweep;
        let is_late = delay > SWEEP_INTERVAL && self.next_sweep > MonoTime(0);
        if is_late && self.replicas.iter().any(Replica::is_leader) {
            tracing::warn!(took = ?Duration::from_micros(delay.0), "the leader stalled");
        }
        self.next_sweep = now + SWEEP_INTERVAL;

        // A reporter may have become a voter since its report.
        self.check_loss_reports();

        // The groups share a disk, so one notice covers all of them.
        let has_space = self.replicas.iter().all(|replica| replica.disk.has_free_space());
        let was_full = self.disk_pressure.is_full(self.node);
        if was_full && has_space {
            tracing::info!("the disk has enough free space again");
        } else if !was_full && !has_space {
            tracing::warn!("the disk is nearly full; the node rejects writes that add data");
        }
        let peers = self.peers.as_ref();
        let group = if self.has_groups() { Some(GroupId::FIRST) } else { None };
        for peer in self.disk_pressure.poll(now, has_space, || connected_peers(peers)) {
            if let Some(peers) = peers {
                peers.send(*peer, Packet::<P::Message>::DiskSpace(has_space).encode_for(group));
            }
        }

        for replica in &mut self.replicas {
            // The agreed time may have jumped.
            replica.has_input |= replica.executor.on_wake();
            replica.sweep(now, &self.disk_pressure);
        }
    }

    /// Submits the requests of this turn, starts the writes, and then sends messages and responses.
    pub(super) fn handle_outputs(&mut self) {
        if self.peers.as_ref().is_some_and(Peers::has_new_loss_report) {
            self.check_loss_reports();
        }
        self.sync_clock();
        let now = self.clock.now().mono;
        for replica in &mut self.replicas {
            if replica.has_input {
                replica.submit_requests(now, &mut self.outbound);
            }
            replica.start_writes(now, self.shared_log.as_mut());
        }
        let first_needed = self.replicas.iter().filter_map(|replica| replica.lane.first_needed_index()).min();
        if let Some(log) = &mut self.shared_log {
            log.end_turn(now, first_needed);
        }
        for replica in &mut self.replicas {
            if std::mem::take(&mut replica.has_input) {
                replica.handle_outputs(now, &mut self.outbound, &mut self.events);
            }
        }
        self.apply_format_upgrade();
        if !self.has_failed()
            && let Some(reason) = self.replicas.iter().find_map(|replica| replica.executor.stop_reason().cloned())
        {
            self.fail(&reason);
        }
    }

    /// Sends the packets that this turn has batched.
    pub(super) fn flush(&mut self) {
        if let Some(peers) = &self.peers {
            self.outbound.flush(peers);
        }
    }

    /// Synchronizes log time with the admitted nodes, or else with the first group's voters. A node connected only to
    /// the relay uses its own wall clock.
    fn sync_clock(&mut self) {
        let Some(peers) = &self.peers else { return };
        let Some(first) = self.replicas.first() else { return };
        let voters = self.admitted_nodes.as_deref().unwrap_or(first.executor.protocol().latest_voters());

        // The log of a local group may be ahead of all others, and says nothing about their time.
        let only_this_node = [self.node];
        let has_other_voters = self.has_groups() && voters != only_this_node;
        let is_local =
            |replica: &Replica<P>| has_other_voters && replica.executor.protocol().latest_voters() == only_this_node;

        let replicated_groups = || self.replicas.iter().filter(|replica| !is_local(replica));
        let applied_time =
            replicated_groups().map(|replica| replica.executor.applied_log_time()).max().unwrap_or_default();
        let last_entry_time =
            || replicated_groups().map(|replica| replica.executor.last_log_time()).max().unwrap_or_default();
        peers.sync_clock(&mut self.clock, voters, applied_time, last_entry_time);

        for replica in &mut self.replicas {
            let time = if is_local(replica) { peers.local_time() } else { self.clock.agreed_time() };
            replica.clock.set_agreed_time(time);
            replica.executor.set_clock(replica.clock);
        }
    }

    /// Upgrades all stores once the first group has applied a format upgrade.
    fn apply_format_upgrade(&mut self) {
        let format = self.replicas.first().map_or(0, |first| first.executor.machine().format());
        if format > self.format {
            self.format = format;
            for replica in &self.replicas {
                replica.writer.set_format(FormatUpgrade { level: format, is_trusted: replica.signer.is_none() });
            }
        }
    }
}

type TabFrames = mpsc::Receiver<Option<Bytes>>;
