//! Gives a driver access to the state of its simulated node.
//!
//! A disk is low on space during its node's `low_space`, whatever the node stores. If the disk also hangs, its writes
//! count as blocked for lack of space.

use core::time::Duration;

use bytes::Bytes;
use quorumscope_core::driver::{
    Context, DiskPressure, Driver, Host, MachineLoad, ProgressHint, ProtocolFamily, RequestId, Settings, SnapshotState,
};
use quorumscope_core::protocol::Protocol as _;
use quorumscope_core::record::NodeStatus;
use quorumscope_core::sim::HUNG_LATENCY;
use quorumscope_core::types::{Incarnation, LogIndex, MonoTime, NodeId, RecordId, TimeDelta};

use super::World;
use super::checks::NodeChecks;
use super::links::LinkPacket;
use crate::protocols::ProtocolName;
use crate::sim::protocol::SimProtocol as _;

/// A node's driver with the state of its event loop. It lasts for one incarnation.
#[derive(Clone)]
pub(super) struct DrivenNode {
    pub(super) index: usize,
    pub(super) incarnation: Incarnation,
    pub(super) driver: Driver,
    pub(super) pressure: DiskPressure,
    /// The replica's status after its last step.
    status: NodeStatus,
    /// The connected peers as of the last sweep, because a transport needs time to notice a failure.
    pub(super) connected: Vec<NodeId>,
    /// The evidence from the message that the replica is handling.
    pub(super) hint: Option<(NodeId, ProgressHint)>,
    /// The packets that arrived while the node was paused.
    pub(super) buffered: Vec<(NodeId, LinkPacket)>,
    /// The calls that await a response.
    pub(super) calls: Vec<usize>,
    pub(super) next_sweep: MonoTime,
    /// Whether an event for the driver's deadline is scheduled.
    pub(super) has_timer: bool,
    /// Whether the node needs a turn.
    pub(super) has_input: bool,
    /// The record of the latest input, as the cause of the driver's actions.
    pub(super) cause: RecordId,
    pub(super) checks: NodeChecks,
}

impl DrivenNode {
    pub(super) fn start(world: &mut World, index: usize) -> Self {
        let seed = world.seed_rng.bits();
        let node = &world.nodes[index];
        let protocol = world.setup.protocol;
        let family = match protocol {
            ProtocolName::Raft => ProtocolFamily::Raft,
            ProtocolName::Paxos => ProtocolFamily::Paxos,
            ProtocolName::Pbft | ProtocolName::Hybrid => ProtocolFamily::Pbft,
            ProtocolName::HotStuff => ProtocolFamily::HotStuff,
        };
        let mut protocol_settings = world.setup.settings.clone();
        let leader_timeout = protocol_settings.timers(protocol).map(|timers| *timers.timeout.0).unwrap_or_default();
        let settings = Settings {
            node: node.id,
            family,
            retries: true,
            leader_timeout,
            log_limit_bytes: None,
            leader_zones: None,
        };
        Self {
            index,
            incarnation: node.incarnation,
            checks: NodeChecks::new(settings.resubmission_interval()),
            driver: Driver::new(settings, seed, node.incarnation, node.disk.image.last_index()),
            pressure: DiskPressure::new(node.id),
            status: node.protocol().map(|protocol| protocol.status_summary()).unwrap_or_default(),
            connected: Vec::new(),
            hint: None,
            buffered: Vec::new(),
            calls: Vec::new(),
            next_sweep: MonoTime(0),
            has_timer: false,
            has_input: false,
            cause: node.timer_cause,
        }
    }

    pub(super) fn on_stepped(&mut self, world: &World, cause: RecordId) {
        let Some(executor) = world.nodes[self.index].running_executor() else { return };
        self.status = executor.protocol().status_summary();
        self.cause = cause;
        self.has_input = true;
        if let Some((from, hint)) = self.hint.take() {
            self.driver.on_hint(from, hint, executor.protocol().heartbeat_round(), executor.log());
        }
    }

    /// Calls the driver. Returns `None` if the node is down.
    pub(super) fn with_driver<T>(
        &mut self,
        world: &World,
        call: impl FnOnce(&mut Driver, &Context<'_>, &DiskPressure) -> T,
    ) -> Option<T> {
        let host = SimHost { world, index: self.index, status: &self.status, connected: &self.connected };
        Some(call(&mut self.driver, &host.context()?, &self.pressure))
    }
}

/// The monotonic time of node `index`.
pub(super) fn monotonic_time(world: &World, index: usize) -> MonoTime {
    world.nodes[index].clock.read(world.now).mono
}

pub(super) fn has_disk_space(world: &World, index: usize) -> bool {
    let overrides = world.setup.node_overrides.iter().find(|overrides| overrides.node == world.nodes[index].id);
    let Some((start, end)) = overrides.and_then(|overrides| overrides.low_space) else { return true };
    !(start.0..end.0).contains(&world.now.0)
}

struct SimHost<'a> {
    world: &'a World,
    index: usize,
    status: &'a NodeStatus,
    connected: &'a [NodeId],
}

impl SimHost<'_> {
    fn context(&self) -> Option<Context<'_>> {
        let node = &self.world.nodes[self.index];
        let executor = node.running_executor()?;
        let snapshot = executor.snapshot();
        let disk_wait = node.disk.pending_since().map_or(TimeDelta(0), |since| self.world.now - since);
        Some(Context {
            now: monotonic_time(self.world, self.index),
            status: self.status,
            log: executor.log(),
            applied: executor.applied(),
            voters: &executor.protocol().members().unwrap_or(executor.members()).voters,
            snapshots: SnapshotState {
                index: snapshot.map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index),
                bytes: snapshot.map_or(0, |snapshot| snapshot.data.len() as u64),
                is_busy: !node.jobs.is_empty(),
                ..SnapshotState::default()
            },
            disk_wait: Duration::from_micros(disk_wait.0),
            is_draining: false,
            host: self,
        })
    }
}

impl Host for SimHost<'_> {
    fn connected(&self) -> Vec<NodeId> {
        self.connected.to_vec()
    }

    fn read(&self, query: &[u8]) -> Bytes {
        self.world.nodes[self.index].machine().read(query).encode()
    }

    fn disputed_checkpoint(&self) -> Option<LogIndex> {
        self.world.nodes[self.index].protocol()?.disputed_checkpoint()
    }

    /// A simulated client waits for every response.
    fn is_abandoned(&self, _: RequestId) -> bool {
        false
    }

    fn reserve_space(&self, _: usize) -> bool {
        has_disk_space(self.world, self.index)
    }

    fn is_disk_tight(&self) -> bool {
        !has_disk_space(self.world, self.index)
    }

    fn is_disk_blocked(&self) -> bool {
        self.is_disk_tight() && self.world.nodes[self.index].disk.latency.0 >= HUNG_LATENCY
    }

    /// Simulated stores are tiny. They stand for stores that are large enough to be worth compacting.
    fn stored_bytes(&self) -> u64 {
        u64::MAX
    }

    /// A simulated batch takes the same time for any number of entries, so that time is the bound for one entry.
    fn machine_load(&self) -> Option<MachineLoad> {
        let (_, entry_time) = self.world.setup.machine.apply_latency?;
        let batch = self.world.nodes[self.index].running_tasks;
        let busy_time = batch.map_or(TimeDelta(0), |batch| self.world.now - batch.started_at);
        Some(MachineLoad { entry_time, queue_wait: busy_time, busy: busy_time })
    }
}
