//! The node's event loop.
//!
//! Each turn, or iteration of the loop, passes all ready events to the replicas, then starts their writes, publishes
//! records, sends messages and responds to clients. A busy node therefore batches many requests into one write and one
//! message per peer.
//!
//! An [`Extension`] adds logic that spans the groups of a node. It runs at the end of each turn.

use std::any::Any;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::{ClientId, MonoTime, NodeId, RequestNumber};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::error::Fatal;
use super::handle::{Control, Handle};
use super::protocols::NativeProtocol;
use super::{GroupId, Replicas, StopReason};
use crate::net::link::LinkEvent;
use crate::net::peers::Inbox;
use crate::storage::peer_records::PeerRecords;
use crate::storage::writer::WriteProgress;

/// Maximum number of requests, and of packets, per turn, so that timers and the disk are not starved.
const MAX_EVENTS_PER_TURN: usize = 1_024;

/// How long a stopping node waits for its last symptoms to be written.
const SYMPTOM_FILE_TIMEOUT: Duration = Duration::from_secs(1);

/// Logic that runs in the event loop beside the replicas. The loop drops it after a fatal error.
pub trait Extension<P: NativeProtocol>: Any + Send {
    /// Handles the events of one turn, and the passing of time.
    fn on_turn(&mut self, replicas: &mut Replicas<P>, events: &mut Vec<Event>);

    /// The latest time for the next turn. Turns are at most 100 ms apart anyway.
    fn next_deadline(&self) -> Option<MonoTime> {
        None
    }

    /// Whether to deliver a peer's message to a replica that runs `protocol`.
    fn admits(&self, _from: NodeId, _protocol: &P, _message: &P::Message) -> bool {
        true
    }
}

/// An event for the [`Extension`].
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A message that an authenticated peer sent with [`Replicas::send`].
    Message(NodeId, Bytes),
    /// The response to a proposal or read from [`Replicas::submit`].
    Response(ClientId, RequestNumber, Outcome),
    /// A group's state machine has applied entries or restored a snapshot.
    Applied(GroupId),
}

/// A closure that receives the extension and the [`Replicas`].
pub(super) type ExtensionCall = Box<dyn FnOnce(&mut dyn Any, &mut dyn Any) + Send>;

/// A request to the event loop.
pub(super) enum LoopRequest {
    /// A request to the replica at this position.
    Replica(usize, Control),
    Extension(ExtensionCall),
    Stop,
}

/// What ended the wait between two turns.
enum Wakeup {
    Packet(NodeId, Bytes),
    Request(LoopRequest),
    Relay(LinkEvent),
    TabFrame(Option<Bytes>),
    Timer,
    /// A write or a snapshot has finished, or a replica has input left from the last turn.
    Work,
}

pub(super) struct EventLoop<P: NativeProtocol> {
    pub(super) replicas: Replicas<P>,
    pub(super) extension: Option<Box<dyn Extension<P>>>,
}

impl<P: NativeProtocol> EventLoop<P> {
    /// Runs until the node is stopped or dropped. After a fatal error the loop keeps serving status requests.
    pub(super) async fn run(mut self, mut requests: mpsc::Receiver<LoopRequest>, mut packets: Option<Inbox>) {
        let timer = tokio::time::sleep(Duration::ZERO);
        let mut timer = std::pin::pin!(timer);
        let mut timer_deadline = MonoTime(0);
        let work_available = self.replicas.wakeup.clone();
        loop {
            self.finish_turn();
            if self.replicas.may_stop() {
                return;
            }
            // Deadlines usually move later. One early wakeup is cheaper than resetting the timer in every turn.
            let deadline = self.next_deadline();
            if deadline < timer_deadline {
                timer_deadline = deadline;
                timer.as_mut().reset(Instant::now() + self.replicas.clock.time_until(deadline));
            }

            let is_running = !self.replicas.is_paused();
            let has_input = self.replicas.has_input();
            let (relay, tabs) = self.replicas.side_channels();
            let wakeup = tokio::select! {
                Some((from, packet)) = recv_optional(packets.as_mut()), if is_running => Wakeup::Packet(from, packet),
                () = work_available.notified(), if is_running => Wakeup::Work,
                request = requests.recv() => match request {
                    Some(request) => Wakeup::Request(request),
                    None => return,
                },
                Some(event) = recv_optional(relay) => Wakeup::Relay(event),
                Some(frame) = recv_optional(tabs) => Wakeup::TabFrame(frame),
                () = &mut timer, if is_running => Wakeup::Timer,
                () = tokio::task::yield_now(), if has_input => Wakeup::Work,
            };

            // Tokio runs a woken task next, so without yielding each request of an application would get its own turn.
            let expects_requests = matches!(wakeup, Wakeup::Request(_)) && self.replicas.has_machine_thread();
            match wakeup {
                Wakeup::Packet(from, packet) => _ = self.replicas.on_payload(from, &packet, self.extension.as_deref()),
                Wakeup::Request(request) => self.on_request(request),
                Wakeup::Relay(event) => self.replicas.with_side_channel_owner(|replica| replica.on_relay_event(event)),
                Wakeup::TabFrame(frame) => self.replicas.with_side_channel_owner(|replica| replica.on_tab_frame(frame)),
                Wakeup::Timer => timer_deadline = MonoTime(u64::MAX),
                Wakeup::Work => {}
            }
            // A turn costs more with many groups, so let the links and clients add to this one.
            if expects_requests || self.replicas.has_groups() {
                tokio::task::yield_now().await;
            }

            if !self.replicas.is_paused() {
                if let Some(packets) = &mut packets {
                    self.handle_ready_packets(packets);
                }
                // Timers run after packets, so that a starved node sees queued heartbeats before it times out.
                self.replicas.poll();
            }
            for _ in 0..MAX_EVENTS_PER_TURN {
                let Ok(request) = requests.try_recv() else { break };
                self.on_request(request);
            }
        }
    }

    /// The earliest deadline of the replicas and the extension.
    fn next_deadline(&self) -> MonoTime {
        let extension_deadline = self.extension.as_ref().and_then(|extension| extension.next_deadline());
        let replica_deadline = self.replicas.next_deadline();
        match extension_deadline {
            Some(deadline) => deadline.min(replica_deadline),
            None => replica_deadline,
        }
    }

    fn handle_ready_packets(&mut self, packets: &mut Inbox) {
        let mut packet_count = 0;
        while packet_count < MAX_EVENTS_PER_TURN
            && let Ok((from, payload)) = packets.try_recv()
        {
            packet_count += self.replicas.on_payload(from, &payload, self.extension.as_deref()).max(1);
        }
    }

    fn on_request(&mut self, request: LoopRequest) {
        match (request, self.extension.as_deref_mut()) {
            (LoopRequest::Replica(position, control), _) => self.replicas.on_control(position, control),
            (LoopRequest::Extension(call), Some(extension)) => call(extension, &mut self.replicas),
            (LoopRequest::Extension(_), None) => {}
            (LoopRequest::Stop, _) => self.replicas.begin_shutdown(),
        }
    }

    fn finish_turn(&mut self) {
        self.replicas.handle_outputs();
        let mut events = std::mem::take(&mut self.replicas.events);
        if self.extension.is_some() && self.replicas.has_failed() {
            self.extension = None;
        }
        if let Some(extension) = &mut self.extension {
            extension.on_turn(&mut self.replicas, &mut events);
        }

        // Reuse the allocation, and keep the events that the extension has just caused.
        events.clear();
        events.append(&mut self.replicas.events);
        self.replicas.events = events;
        self.replicas.flush();
    }
}

impl<P: NativeProtocol> Drop for EventLoop<P> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let reason = "its event loop panicked, for example in a hook; the panic message is on standard error";
            self.replicas.fatal.send_modify(|fatal| {
                if fatal.is_none() {
                    *fatal = Some(Fatal { reason: StopReason::Internal(reason.into()), group: None });
                }
            });
        }
    }
}

/// Receives from an optional channel.
async fn recv_optional<T>(channel: Option<&mut mpsc::Receiver<T>>) -> Option<T> {
    channel?.recv().await
}

/// A running event loop. Dereferences to the [`Handle`] of its first replica. Dropping it kills the node.
pub struct RunningNode {
    pub(super) handle: Handle,
    pub(super) task: JoinHandle<()>,
    /// One channel for each writer thread. It closes when the thread has released its store.
    pub(super) writers: Vec<watch::Receiver<WriteProgress>>,
    /// `None` if the relay carries the node's messages.
    pub(super) records: Option<Arc<PeerRecords>>,
    /// Closes when the file of symptoms is complete.
    pub(super) symptom_file: Option<oneshot::Receiver<()>>,
}

impl RunningNode {
    /// Kills the node. A write in progress still completes. On return, the event loop and the writers have exited and
    /// the stores are released.
    pub async fn kill(mut self) {
        self.task.abort();
        self.wait_for_exit().await;
    }

    /// Shuts the node down gracefully. A leader first transfers leadership, waiting at most the maximum election
    /// timeout. On return, all writes are durable.
    pub async fn stop(mut self) {
        // The event loop may have exited already.
        let _ = self.handle.requests.send(LoopRequest::Stop).await;
        self.wait_for_exit().await;
    }

    async fn wait_for_exit(&mut self) {
        let _ = (&mut self.task).await;
        if let Some(records) = self.records.take() {
            let _ = tokio::task::spawn_blocking(move || records.close()).await;
        }
        if let Some(closed) = self.symptom_file.take() {
            let _ = tokio::time::timeout(SYMPTOM_FILE_TIMEOUT, closed).await;
        }
        for progress in &mut self.writers {
            while progress.changed().await.is_ok() {}
        }
    }
}

impl Drop for RunningNode {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Deref for RunningNode {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        &self.handle
    }
}

impl fmt::Debug for RunningNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunningNode").finish_non_exhaustive()
    }
}
