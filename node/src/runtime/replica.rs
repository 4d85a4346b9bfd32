//! One replica of a node: its executor, its driver and its store.
//!
//! `requests` handles local clients, `packet` direct peer connections, `relay` the relay, and `tabs` browser tabs.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::crypto::{Signer, Verifier};
use quorumscope_core::driver::{self, Driver, ProposeError};
use quorumscope_core::executor::{RecordingExecutor, StopReason};
use quorumscope_core::protocol::OperatorResponse;
use quorumscope_core::protocols::raft;
use quorumscope_core::record::{Body, ConditionKind, Role, SymptomKind};
use quorumscope_core::snapshot::TakenSnapshot;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{LogIndex, MonoTime, NodeId, TimeDelta, WriteId};
use quorumscope_core::wire::{ErrorCode, Frame};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;

use super::byzantine::ByzantineState;
use super::callers::Callers;
use super::checkpoints::CheckpointState;
use super::exports::Exports;
use super::failed_snapshots::SnapshotFailure;
use super::machine_thread::AttachedThread;
use super::monitor::Monitor;
use super::operator::ForwardedRequests;
use super::packet::Outbound;
use super::protocols::NativeProtocol;
use super::relay::Reporting;
use super::repair::CachedImage;
use super::shared_log::SharedWriter;
use super::signatures::Keys;
use super::symptoms::Symptoms;
use super::tabs::TabRoom;
use super::timing::RequestTimer;
use super::verification::Verification;
use super::{Event, GroupId, Machine, NodeSettings, Options, StartError, StateCopy};
use crate::net::link::RelayLink;
use crate::net::peers::Peers;
use crate::os::clock::Clock;
use crate::storage::disk::Disk;
use crate::storage::router::Lane;
use crate::storage::store::{Store, StoreError};
use crate::storage::writer::{WriteProgress, Writer, make_snapshot};

/// The outcome of a background thread that builds a snapshot.
struct SnapshotResult {
    started_at: MonoTime,
    index: LogIndex,
    /// `Ok(None)` means not enough disk space.
    snapshot: Result<Option<TakenSnapshot>, StopReason>,
}

/// The settings of one replica. `C` is the protocol's configuration.
pub(super) struct ReplicaSettings<C> {
    pub(super) node: NodeSettings<C>,
    /// `None` on a node with one group.
    pub(super) group: Option<GroupId>,
    /// The preferred leaders. `None` on a node with one group.
    pub(super) leader_zones: Option<Vec<Vec<NodeId>>>,
    /// The initial voters according to the settings.
    pub(super) voters: Vec<NodeId>,
    /// The maximum election timeout.
    pub(super) election_timeout: Duration,
    /// The log size in bytes above which the replica requests a snapshot.
    pub(super) log_limit: Option<u64>,
    /// Only set for Byzantine protocols. A hosted replica has keys, but no certificates and no backups.
    pub(super) byzantine: Option<(Option<ByzantineState>, Keys)>,
    /// Only set for a node with a relay and direct connections.
    pub(super) reporting: Option<Reporting>,
    /// Only set for a node with one group and direct connections.
    pub(super) symptoms: Option<Symptoms>,
}

impl ReplicaSettings<raft::Config> {
    pub(super) fn raft(node: NodeSettings, group: Option<GroupId>) -> Self {
        let (_, max_timeout) = node.config.election_timeout;
        let election_timeout = Duration::from_micros(max_timeout.0);
        let leader_zones = if group.is_some() { Some(node.config.leader_zones.clone()) } else { None };
        Self {
            voters: node.config.voters.clone(),
            node,
            group,
            leader_zones,
            election_timeout,
            log_limit: None,
            byzantine: None,
            reporting: None,
            symptoms: None,
        }
    }
}

/// This node's replica of one consensus group.
pub struct Replica<P: NativeProtocol> {
    pub(super) node: NodeId,
    /// `None` on a node with one group.
    pub(super) group: Option<GroupId>,
    pub(super) clock: Clock,
    pub(super) executor: RecordingExecutor<P, Clock, Machine>,
    /// If set, the executor holds only a summary of the state machine.
    pub(super) machine_thread: Option<AttachedThread>,
    pub(super) driver: Driver,
    pub(super) monitor: Monitor,
    /// Whether the replica has had input since its outputs were last handled. Idle replicas skip most of a turn.
    pub(super) has_input: bool,
    /// The cluster ID and the key that signs client requests. Only set for Byzantine protocols.
    pub(super) signer: Option<(u64, Arc<dyn Signer>)>,
    pub(super) byzantine: Option<ByzantineState>,
    pub(super) relay: Option<RelayLink>,
    pub(super) reporting: Option<Reporting>,
    pub(super) symptoms: Option<Symptoms>,
    pub(super) peers: Option<Peers>,
    pub(super) tabs: Option<Box<dyn TabRoom>>,
    pub(super) writer: Writer<P::Hard>,
    pub(super) write_progress: watch::Receiver<WriteProgress>,
    /// The writes in flight to the store and to the shared log.
    pub(super) lane: Lane,
    pub(super) disk: Disk,
    pub(super) applied: watch::Sender<LogIndex>,
    /// The maximum election timeout.
    pub(super) election_timeout: Duration,
    pub(super) state: ReplicaState,
    /// Bounded in practice, because a protocol requests one snapshot at a time.
    snapshot_sender: mpsc::UnboundedSender<SnapshotResult>,
    snapshot_receiver: mpsc::UnboundedReceiver<SnapshotResult>,
    /// Wakes the event loop.
    pub(super) wakeup: Arc<Notify>,
}

/// A replica's work in progress.
#[derive(Debug, Default)]
pub(super) struct ReplicaState {
    pub(super) is_paused: bool,
    pub(super) request_timer: RequestTimer,
    /// Frames received from the relay while paused.
    pub(super) paused_frames: VecDeque<Frame>,
    /// The reason for which the relay last closed the connection.
    pub(super) relay_problem: Option<ErrorCode>,
    /// Describes `relay_problem`, until the relay has accepted the node again.
    pub(super) relay_error: Option<String>,
    /// Set during shutdown: the deadline for transferring leadership.
    pub(super) stop_deadline: Option<Instant>,
    /// The error that made the store stop accepting writes.
    pub(super) store_error: Option<StoreError>,
    /// Cloned by the running backup task, so the reference count shows whether one is in progress.
    pub(super) backup_guard: Arc<()>,
    /// This node's encoded disk image, cached while a peer with a corrupt log fetches it.
    pub(super) cached_image: Option<CachedImage>,
    /// Whether a background thread is building a snapshot.
    pub(super) is_snapshotting: bool,
    /// A finished snapshot that waits for the confirmation of its state.
    pub(super) unconfirmed_snapshot: Option<TakenSnapshot>,
    pub(super) verification: Option<watch::Sender<Verification>>,
    /// When the last attempt to build or stage a snapshot ended.
    pub(super) snapshot_finished_at: Option<MonoTime>,
    /// Set from a failed snapshot or checkpoint until the next successful one.
    pub(super) snapshot_failure: Option<SnapshotFailure>,
    pub(super) checkpoints: CheckpointState,
    /// Only set if the state is on disk.
    pub(super) exports: Option<Exports>,
    pub(super) callers: Callers,
    pub(super) forwarded: ForwardedRequests,
    /// The last durable write to the replica's own store.
    durable_in_store: Option<WriteId>,
    /// The last write that the executor knows to be durable.
    reported_durable: Option<WriteId>,
}

impl<P: NativeProtocol> Replica<P> {
    /// Starts a replica from `image`, the result of opening `store`.
    pub(super) fn start(
        settings: ReplicaSettings<P::Config>,
        (store, image): (impl Store<P::Hard>, &DiskImage<P::Hard>),
        Options { machine, thread, verification, on_disk, mut hooks, forwards_to_leader, tracing, tabs }: Options,
        peers: Option<Peers>,
        wakeup: Arc<Notify>,
    ) -> Result<Self, StartError> {
        let ReplicaSettings {
            node,
            group,
            leader_zones,
            voters,
            election_timeout,
            log_limit,
            byzantine,
            reporting,
            symptoms,
        } = settings;
        let NodeSettings { node, cluster, config, relay, seed, clock } = node;
        image.belongs_to(cluster, node).map_err(StoreError::from)?;

        let (byzantine, signer, verifier) = match byzantine {
            Some((state, keys)) => (state, Some((cluster, keys.signer)), Some(keys.members as Arc<dyn Verifier>)),
            None => (None, None, None),
        };
        let is_recording = relay.is_some() && peers.is_none();
        let mut executor =
            RecordingExecutor::start(&config, node, (image, machine), seed, clock, verifier, is_recording);
        if let Some(reason) = voters_mismatch(image, &voters) {
            tracing::warn!("{reason}");
            hooks.on_settings_differ(&reason);
            executor.record(Body::ConditionChanged { kind: ConditionKind::Notice, text: reason });
        }

        let mut machine_thread = None;
        if let Some(thread) = thread {
            let applier = executor.defer_tasks();
            machine_thread = Some(thread.attach(applier, executor.applied(), Arc::clone(&wakeup)));
        }

        let disk = store.disk();
        executor.configure(|protocol: &mut P| protocol.spool_to(Arc::new(disk.clone())));
        let (writer, write_progress) = Writer::start(store, image.snapshot.as_deref(), Arc::clone(&wakeup))
            .map_err(|error| StartError::Thread(error.kind()))?;
        let driver_settings = driver::Settings {
            node,
            family: P::FAMILY,
            retries: forwards_to_leader,
            leader_timeout: TimeDelta(election_timeout.as_micros().try_into().unwrap_or(u64::MAX)),
            log_limit_bytes: log_limit,
            leader_zones,
        };

        let mut relay = relay.map(|address| RelayLink::spawn(address, seed));
        if let Some(relay) = &mut relay
            && let Some(Reporting { is_redacted: true, .. }) = reporting
        {
            relay.redact_records();
        }

        let (snapshot_sender, snapshot_receiver) = mpsc::unbounded_channel();
        let mut replica = Self {
            node,
            group,
            clock,
            driver: Driver::new(driver_settings, seed, image.incarnation, image.last_index()),
            monitor: Monitor::new(hooks, clock, tracing, seed, group),
            applied: watch::Sender::new(LogIndex::ZERO),
            executor,
            machine_thread,
            has_input: true,
            signer,
            byzantine,
            relay,
            reporting,
            symptoms,
            peers,
            tabs,
            writer,
            write_progress,
            lane: Lane::default(),
            disk,
            election_timeout,
            state: ReplicaState { verification, ..ReplicaState::default() },
            snapshot_sender,
            snapshot_receiver,
            wakeup,
        };
        if let Some(options) = on_disk {
            replica.keep_state_on_disk(options);
        }
        Ok(replica)
    }

    /// The group's ID.
    #[must_use]
    pub fn id(&self) -> GroupId {
        self.group.unwrap_or(GroupId::FIRST)
    }

    /// The replica's protocol state: role, leader, term and log.
    #[must_use]
    pub fn protocol(&self) -> &P {
        self.executor.protocol()
    }

    /// The replica's state machine, if it has type `M`.
    #[must_use]
    pub fn machine<M: 'static>(&self) -> Option<&M> {
        self.executor.machine().get()
    }

    /// The index of the last applied entry.
    #[must_use]
    pub fn applied(&self) -> LogIndex {
        self.executor.applied()
    }

    /// The replica's disk, for statistics and fault injection.
    #[must_use]
    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Captures the applied state. Returns `None` before the first entry, while a snapshot is being installed, and if
    /// the state machine has its own thread.
    #[must_use]
    pub fn copy_state(&self) -> Option<StateCopy> {
        if self.machine_thread.is_some() {
            return None;
        }
        let meta = self.executor.applied_meta()?;
        Some(StateCopy { meta, state: self.executor.freeze(), blank: self.executor.machine().blank() })
    }

    pub(super) fn is_leader(&self) -> bool {
        self.monitor.status.role == Role::Leader
    }

    pub(super) fn has_side_channels(&self) -> bool {
        self.relay.is_some() || self.tabs.is_some()
    }

    pub(super) fn halt(&mut self, reason: StopReason) {
        self.has_input = true;
        self.executor.halt(reason);
    }

    /// Whether a requested shutdown can complete: the replica is paused or has failed, or it is leaving and its writes
    /// are finished or blocked by a full disk.
    pub(super) fn may_stop(&self) -> bool {
        let is_stuck = self.state.is_paused || self.executor.stop_reason().is_some();
        if is_stuck && self.state.stop_deadline.is_some() {
            return true;
        }
        self.is_draining() && (self.writer.is_idle() || self.disk.is_stalled())
    }

    /// Whether shutdown is only waiting for the disk. The replica then accepts no new work, or a busy node would never
    /// stop.
    pub(super) fn is_draining(&self) -> bool {
        self.state.stop_deadline.is_some_and(|deadline| !self.is_leader() || Instant::now() >= deadline)
    }

    /// Begins shutdown. A leader first transfers leadership if it has a successor.
    pub(super) fn begin_shutdown(&mut self) {
        self.report_moment(SymptomKind::ShutDown);
        let mut grace_period = Duration::ZERO;
        if !self.state.is_paused
            && let Some(successor) = self.executor.successor()
            && self.transfer_leadership(successor).is_some()
        {
            grace_period = self.election_timeout;
        }
        self.state.stop_deadline = Some(Instant::now() + grace_period);
        self.has_input = true;
    }

    pub(super) fn transfer_leadership(&mut self, to: NodeId) -> Option<OperatorResponse> {
        if self.executor.status().role == Role::Leader {
            tracing::info!(peer = %to, group = self.group.map(|group| group.0), "transferring leadership");
            self.report_moment(SymptomKind::Transfer);
        }
        self.executor.on_transfer_request(to)
    }

    /// Handles finished writes, a finished snapshot and the protocol's timer. `shared_log` is the shared log's
    /// progress.
    pub(super) fn poll(&mut self, now: MonoTime, shared_log: Option<&WriteProgress>) {
        if self.executor.stop_reason().is_some() {
            return;
        }
        self.poll_writes(shared_log);
        self.poll_machine(now);
        if self.state.is_snapshotting
            && let Ok(result) = self.snapshot_receiver.try_recv()
        {
            self.has_input = true;
            self.on_snapshot_built(result);
        }
        self.adopt_confirmed_snapshot();
        if P::FAMILY.is_byzantine() {
            self.poll_checkpoints(now);
        }
        if self.executor.next_wake().is_some_and(|deadline| deadline <= now) {
            self.has_input = true;
            self.executor.on_wake();
        }
        if self.driver_deadline().is_some_and(|deadline| deadline <= now) {
            self.has_input = true;
        }
    }

    /// When the driver submits the requests that it is holding. A paused replica submits nothing.
    pub(super) fn driver_deadline(&self) -> Option<MonoTime> {
        if self.state.is_paused { None } else { self.driver.next_deadline() }
    }

    fn poll_writes(&mut self, shared_log: Option<&WriteProgress>) {
        let has_changed = self.write_progress.has_changed();
        let mut failure = shared_log.and_then(|progress| progress.error.clone());
        if !matches!(has_changed, Ok(false)) {
            let progress = self.write_progress.borrow_and_update().clone();
            self.state.durable_in_store = progress.durable_through;
            failure = progress.error.or(failure);
        }

        let durable_in_shared_log = shared_log.and_then(|progress| progress.durable_through);
        let durable = self.lane.on_written(self.state.durable_in_store, durable_in_shared_log);
        if durable > self.state.reported_durable
            && let Some(write_id) = durable
        {
            self.state.reported_durable = durable;
            self.has_input = true;
            self.writer.on_written(write_id);
            self.executor.on_written(write_id);
        }

        if let Some(error) = failure {
            self.halt(StopReason::Storage(error.to_string()));
            self.state.store_error = Some(error);
        } else if has_changed.is_err() {
            self.halt(StopReason::WriterExited);
        }
    }

    fn on_snapshot_built(&mut self, SnapshotResult { started_at, index, snapshot }: SnapshotResult) {
        let now = self.clock.now().mono;
        self.state.is_snapshotting = false;
        self.state.snapshot_finished_at = Some(now);
        match snapshot {
            Ok(None) => {
                self.state.snapshot_failure = None;
                self.executor.retry_snapshot();
            }
            Ok(Some(snapshot)) => {
                self.monitor.on_snapshot_created((started_at, now), snapshot.index, snapshot.data.len() as u64);
                self.state.snapshot_failure = None;
                self.state.unconfirmed_snapshot = Some(snapshot);
            }
            Err(StopReason::StateMachine(reason)) => self.on_snapshot_failed(now, index, reason),
            Err(reason) => self.halt(reason),
        }
    }

    /// Starts the executor's writes. With a shared log, this must run in every turn, even for an idle replica.
    pub(super) fn start_writes(&mut self, now: MonoTime, shared_log: Option<&mut SharedWriter>) {
        let unstarted_count = self.executor.outbox().writes.len();
        if self.executor.may_defer_writes(unstarted_count) && self.state.stop_deadline.is_none() {
            return;
        }
        let writes = &mut self.executor.outbox().writes;
        self.writer.track(now, writes);
        if let Some(shared_log) = shared_log
            && let Some(writes) = P::raft_writes(writes)
        {
            *writes = shared_log.route(&mut self.lane, writes, &self.disk);
        }
        self.writer.queue(writes);
    }

    /// Executes the rest of the executor's output. Records are published before messages are sent, so that a receive is
    /// never recorded before its send.
    pub(super) fn handle_outputs(&mut self, now: MonoTime, outbound: &mut Outbound, events: &mut Vec<Event>) {
        self.dispatch_tasks(now);
        self.start_snapshots(now);
        if P::FAMILY.is_byzantine() {
            self.start_checkpoints(now);
        }

        self.add_keep_alives();
        self.publish_records();
        self.send_to_tabs(now);
        self.send_messages(outbound);
        self.sign_backups_for_peers();
        self.sign_receipts();

        self.monitor.observe(now, self.executor.status_summary());
        self.observe_leader(now);
        self.observe_progress(now);
        self.deliver_responses(now, events);
        self.report_progress(events);

        self.with_driver(now, Driver::end_turn);
        self.handle_driver_outputs(now, outbound);
        self.publish_records();
        self.has_input |= self.driver.has_unsubmitted() && !self.state.is_paused;
    }

    fn start_snapshots(&mut self, now: MonoTime) {
        for state in std::mem::take(&mut self.executor.outbox().snapshots) {
            self.state.is_snapshotting = true;
            let sender = self.snapshot_sender.clone();
            let wakeup = Arc::clone(&self.wakeup);
            let disk = self.disk.clone();
            let blank = self.executor.machine().blank();
            tokio::task::spawn_blocking(move || {
                let index = state.index();
                let result = SnapshotResult { started_at: now, index, snapshot: make_snapshot(state, blank, &disk) };
                // The node may have stopped by now.
                drop(sender.send(result));
                wakeup.notify_one();
            });
        }
    }

    fn report_progress(&mut self, events: &mut Vec<Event>) {
        if let Some(interval) = self.executor.recorder().restoring.take()
            && let Some(snapshot) = self.executor.snapshot()
        {
            self.monitor.on_snapshot_restored(interval, snapshot.meta.index, snapshot.data.len() as u64);
        }
        let applied = self.executor.applied();
        let has_advanced = self.applied.send_if_modified(|published| std::mem::replace(published, applied) != applied);
        if has_advanced && let Some(group) = self.group {
            events.push(Event::Applied(group));
        }
        if self.executor.stop_reason().is_some() {
            let error = match &self.state.store_error {
                Some(error) => ProposeError::Storage(error.to_string()),
                None => ProposeError::Stopped,
            };
            self.driver.stop(error);
        }
    }
}

/// Returns a warning if the configured voters differ from those that the store was formatted with.
fn voters_mismatch<H>(image: &DiskImage<H>, configured: &[NodeId]) -> Option<String> {
    let stored = image.initial_members()?;
    if stored.voters == configured {
        return None;
    }
    let format_nodes = |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
    Some(format!(
        "the settings list the voters {}, but the store was created with {}: using the stored voters; to change the \
         membership, send a request to the leader",
        format_nodes(configured),
        format_nodes(&stored.voters)
    ))
}
