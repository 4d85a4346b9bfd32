//! The node's event loop.
//!
//! Each iteration passes all ready events to the executor, then starts writes, publishes records, sends messages and
//! responds to clients. A busy node therefore batches many requests into one write and one message per peer.
//!
//! `requests` handles local clients, `packet` direct peer connections, `relay` the relay, and `tabs` browser tabs.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::crypto::Signer;
use quorumscope_core::executor::RecordingExecutor;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::protocol::OperatorResponse;
use quorumscope_core::record::Role;
use quorumscope_core::snapshot::TakenSnapshot;
use quorumscope_core::types::{Incarnation, LogIndex, MonoTime, NodeId, TimeDelta};
use quorumscope_core::wire::Frame;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::net::link::RelayLink;
use crate::net::peers::Peers;
use crate::node::disk_pressure::{DiskPressure, RECLAIM_INTERVAL};
use crate::node::gateway::Gateway;
use crate::node::handle::Control;
use crate::node::monitor::Monitor;
use crate::node::propose::ProposeError;
use crate::node::protocols::NativeProtocol;
use crate::node::reclaim::ReclaimState;
use crate::node::reports::ProgressReports;
use crate::node::tracker::ProgressTracker;
use crate::os::clock::Clock;
use crate::storage::disk::Disk;
use crate::storage::store::StoreError;
use crate::storage::writer::{WriteProgress, Writer, make_snapshot};

/// Interval at which the loop checks the clock and pending requests. Polling is needed because the clock includes time
/// spent suspended and a sleep does not.
const SWEEP_INTERVAL: TimeDelta = TimeDelta::from_millis(100);

/// Maximum number of requests, and of packets, per iteration, so that timers and the disk are not starved.
const EVENTS_PER_TURN: usize = 1_024;

/// The result of building a snapshot, with the time it was requested. `Ok(None)` means not enough disk space.
type SnapshotResult = Result<Option<(MonoTime, TakenSnapshot)>, String>;

/// The state of a running node.
pub(super) struct EventLoop<P: NativeProtocol> {
    pub(super) node: NodeId,
    pub(super) clock: Clock,
    pub(super) executor: RecordingExecutor<P, Clock>,
    pub(super) gateway: Gateway,
    pub(super) monitor: Monitor,
    /// The cluster ID and the key that signs client requests. Only set for Byzantine protocols.
    pub(super) signer: Option<(u64, Arc<dyn Signer>)>,
    pub(super) replica: Option<super::replica::Replica>,
    pub(super) relay: Option<RelayLink>,
    pub(super) peers: Option<Peers>,
    pub(super) tabs: Option<super::tabs::Tabs>,
    pub(super) writer: Writer<P::Hard>,
    pub(super) disk: Disk,
    pub(super) pressure: DiskPressure,
    /// Bounded in practice, because a protocol requests one snapshot at a time.
    pub(super) snapshot_results: mpsc::UnboundedSender<SnapshotResult>,
    pub(super) applied: watch::Sender<LogIndex>,
    pub(super) fatal: watch::Sender<Option<String>>,
    /// The maximum election timeout.
    pub(super) election_timeout: Duration,
    pub(super) log_limit: Option<u64>,
    pub(super) work: LoopState,
}

/// The event loop's work in progress.
#[derive(Debug, Default)]
pub(super) struct LoopState {
    pub(super) paused: bool,
    /// Frames received from the relay while paused.
    pub(super) stalled: VecDeque<Frame>,
    /// Set during shutdown: the deadline for transferring leadership.
    pub(super) stop_deadline: Option<Instant>,
    /// The error that made the store stop accepting writes.
    pub(super) failed: Option<StoreError>,
    /// Cloned by the running backup task, so the reference count shows whether one is in progress.
    pub(super) backup: Arc<()>,
    /// This node's encoded disk image, cached while a peer with a corrupt log fetches it.
    pub(super) image: Option<(MonoTime, Arc<OnceLock<Bytes>>)>,
    /// Whether a background thread is building a snapshot.
    pub(super) snapshotting: bool,
    pub(super) tracker: ProgressTracker,
    pub(super) reports: ProgressReports,
    pub(super) reclaim: ReclaimState,
    next_sweep: MonoTime,
    /// The disk format that the store was last told to use.
    format: u8,
}

impl LoopState {
    /// `last_index` is the last log index in the data directory at startup.
    pub(super) fn new(incarnation: Incarnation, last_index: LogIndex) -> Self {
        Self { reports: ProgressReports::new(incarnation, last_index), ..Self::default() }
    }
}

/// The channels that wake the loop.
pub(super) struct Inboxes {
    pub(super) controls: mpsc::Receiver<Control>,
    pub(super) packets: Option<mpsc::Receiver<(NodeId, Bytes)>>,
    pub(super) written: watch::Receiver<WriteProgress>,
    pub(super) snapshots: mpsc::UnboundedReceiver<SnapshotResult>,
}

impl<P: NativeProtocol> EventLoop<P> {
    /// Runs until the node is stopped or dropped. After a fatal error the loop keeps serving status requests.
    pub(super) async fn run(mut self, Inboxes { mut controls, mut packets, mut written, mut snapshots }: Inboxes) {
        let timer = tokio::time::sleep(Duration::ZERO);
        let (mut timer, mut armed) = (std::pin::pin!(timer), MonoTime(0));
        loop {
            self.handle_outputs();
            self.sync_clock();
            if self.keep_filling() {
                self.submit();
                self.handle_outputs();
            }
            if self.may_stop() {
                return;
            }
            // Deadlines usually move later. One early wakeup is cheaper than resetting the timer on every iteration.
            let wake = self.executor.next_wake().map_or(self.work.next_sweep, |at| at.min(self.work.next_sweep));
            if wake < armed {
                armed = wake;
                timer.as_mut().reset(Instant::now() + self.clock.until(wake));
            }
            let runs = !self.work.paused;
            tokio::select! {
                Some((from, packet)) = recv(packets.as_mut()), if runs => self.on_packet(from, &packet),
                changed = written.changed(), if runs && self.executor.fatal_error().is_none() => {
                    self.on_written(&written.borrow_and_update().clone());
                    if changed.is_err() {
                        self.executor.halt("the writer thread is running");
                    }
                }
                control = controls.recv() => match control {
                    Some(control) => self.on_control(control),
                    None => return,
                },
                Some(event) = recv(self.relay.as_mut().map(|relay| &mut relay.socket.events)) => self.on_link(event),
                Some(frame) = recv(self.tabs.as_mut().map(|tabs| &mut tabs.socket.events)) => self.on_tab_frame(frame),
                Some(made) = snapshots.recv(), if runs => self.on_snapshot_built(made),
                () = &mut timer, if runs => armed = MonoTime(u64::MAX),
            }
            if !self.work.paused {
                let ready = std::iter::from_fn(|| packets.as_mut()?.try_recv().ok());
                ready.take(EVENTS_PER_TURN).for_each(|(from, packet)| self.on_packet(from, &packet));
                if written.has_changed().is_ok_and(|changed| changed) {
                    self.on_written(&written.borrow_and_update().clone());
                }
                // Timers run after packets, so that a starved node sees queued heartbeats before it times out.
                self.on_time();
            }
            let ready = std::iter::from_fn(|| controls.try_recv().ok());
            ready.take(EVENTS_PER_TURN).for_each(|control| self.on_control(control));
            self.submit();
        }
    }

    /// Synchronizes log time with the peers. A node connected only to the relay uses its own wall clock.
    fn sync_clock(&mut self) {
        if let Some(peers) = &self.peers {
            let voters = self.executor.protocol().latest_voters();
            peers.sync_clock(&mut self.clock, voters, || self.executor.last_log_time());
            self.executor.set_clock(self.clock);
        }
    }

    fn on_time(&mut self) {
        self.executor.on_wake();
        let now = self.clock.now().mono;
        if now >= self.work.next_sweep {
            let late = now - self.work.next_sweep;
            if late > SWEEP_INTERVAL && self.work.next_sweep > MonoTime(0) && self.monitor.status.role == Role::Leader {
                tracing::warn!(took = ?Duration::from_micros(late.0), "the leader stalled");
            }
            self.work.next_sweep = now + SWEEP_INTERVAL;
            self.sweep(now);
            self.report_if_due(now);
        }
    }

    /// Whether a requested shutdown can complete: the node is paused or has failed, or it is leaving and its writes are
    /// finished or blocked by a full disk.
    fn may_stop(&self) -> bool {
        let is_stuck = self.work.paused || self.executor.fatal_error().is_some();
        self.work.stop_deadline.is_some() && is_stuck
            || self.is_draining() && (self.writer.is_idle() || self.disk.is_stalled())
    }

    /// Whether shutdown is only waiting for the disk. The node then accepts no new work, or a busy
    /// node would never stop.
    pub(super) fn is_draining(&self) -> bool {
        self.work.stop_deadline.is_some_and(|until| self.monitor.status.role != Role::Leader || Instant::now() >= until)
    }

    /// Begins shutdown. A leader first transfers leadership if it has a successor.
    pub(super) fn begin_shutdown(&mut self) {
        tracing::info!("stopping");
        let successor = self.executor.successor().filter(|_| !self.work.paused);
        let waits = successor.and_then(|successor| self.transfer_leadership(successor)).is_some();
        self.work.stop_deadline = Some(Instant::now() + if waits { self.election_timeout } else { Duration::ZERO });
    }

    pub(super) fn transfer_leadership(&mut self, to: NodeId) -> Option<OperatorResponse> {
        if self.executor.status().role == Role::Leader {
            tracing::info!(peer = %to, "hands over");
        }
        self.executor.on_transfer_request(to)
    }

    fn on_written(&mut self, written: &WriteProgress) {
        if let Some(write_id) = written.through {
            self.writer.on_written(write_id);
            self.executor.on_written(write_id);
        }
        if let Some(error) = &written.failed {
            self.work.failed = Some(error.clone());
            self.executor.halt(&format!("the store failed: {error}"));
        }
    }

    fn on_snapshot_built(&mut self, made: SnapshotResult) {
        self.work.snapshotting = false;
        self.work.reclaim.next = self.clock.now().mono + RECLAIM_INTERVAL;
        match made {
            Ok(None) => {
                let state = self.executor.freeze();
                self.executor.outbox().snapshots.push(state);
            }
            Ok(Some((since, made))) => {
                self.monitor.on_snapshot(true, (since, self.clock.now().mono), made.index, made.data.len() as u64);
                self.executor.on_snapshot_made(made);
            }
            Err(fact) => self.executor.halt(&fact),
        }
    }

    /// Executes the executor's output. Records are published before messages are sent, so that a receive is never
    /// recorded before its send.
    fn handle_outputs(&mut self) {
        let now = self.clock.now().mono;
        if let Err(fact) = self.writer.write(now, &mut self.executor.outbox().writes) {
            self.executor.halt(fact);
        }
        for state in self.executor.outbox().snapshots.drain(..) {
            self.work.snapshotting = true;
            let (made, disk, is_signed) = (self.snapshot_results.clone(), self.disk.clone(), self.signer.is_some());
            tokio::task::spawn_blocking(move || {
                // Byzantine protocols sign the hash. Computing it during a step would block the event loop.
                let hashed =
                    |taken: TakenSnapshot| TakenSnapshot { hash: is_signed.then(|| taken.data.sha256()), ..taken };
                let taken = make_snapshot(state, Sessions::default(), &disk, is_signed);
                // The node may have stopped by now.
                drop(made.send(taken.map(|taken| taken.map(|taken| (now, hashed(taken))))));
            });
        }
        self.publish();
        self.send_to_tabs();
        self.send_messages();
        self.sign_for_peers();
        self.monitor.observe(now, self.executor.status());
        self.work.tracker.on_turn(&self.executor);
        self.deliver_responses(now);
        self.publish();
        self.report_progress();
    }

    fn report_progress(&mut self) {
        if let (Some(time), Some(snapshot)) = (self.executor.recorder().restoring.take(), self.executor.snapshot()) {
            self.monitor.on_snapshot(false, time, snapshot.meta.index, snapshot.data.len() as u64);
        }
        let applied = self.executor.applied();
        self.applied.send_if_modified(|known| std::mem::replace(known, applied) != applied);
        let format = self.executor.machine().format();
        if format > self.work.format {
            self.work.format = format;
            self.writer.set_format(format);
        }
        if let Some(fact) = self.executor.fatal_error().filter(|_| self.fatal.borrow().is_none()) {
            self.fatal.send_replace(Some(fact.into()));
            let reason = self.fatal_error();
            self.gateway.fail_pending(&reason, |_| true);
        }
    }

    /// The error returned to clients after a fatal error.
    pub(super) fn fatal_error(&self) -> ProposeError {
        self.work.failed.clone().map_or(ProposeError::Stopped, ProposeError::Storage)
    }
}

/// Receives from an optional channel.
async fn recv<T>(channel: Option<&mut mpsc::Receiver<T>>) -> Option<T> {
    channel?.recv().await
}
