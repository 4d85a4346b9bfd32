//! The setup of a run, and its validation.

use quorumscope_core::entry::DurabilityClass;
use quorumscope_core::machine::any::{AnyMachine, MachineKind};
use quorumscope_core::machine::kv::KeyValue;
use quorumscope_core::machine::session::{Payload, Sessions};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::{DiskSpeed, Names};
use quorumscope_core::rules::Switches;
use quorumscope_core::sim::HUNG_LATENCY;
use quorumscope_core::sim::TRUE_RATE_PPM;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RequestNumber, Term, TimeDelta, WallTime};

use super::initial_state::{self, InvalidStart};
pub use super::network::{Network, ZoneLatency};
use crate::adversary::ClientAttack;
use crate::keys::Scheme;
use crate::protocols::{ProtocolName, Settings};

/// A disk is slow if its mean latency is at least this many times the cluster's.
const SLOW_DISK_FACTOR: u64 = 4;

/// A disk with a lower mean latency is not slow, however fast the others are.
const MIN_SLOW_DISK_LATENCY: TimeDelta = TimeDelta::from_millis(5);

/// The initial configuration of a simulation run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    /// The run's name.
    pub name: String,
    /// The display names and the zones to draw. They do not affect the run.
    pub names: Names,
    /// The consensus protocol to run.
    pub protocol: ProtocolName,
    /// The protocol settings.
    pub settings: Settings,
    /// The initial voters, sorted.
    pub voters: Vec<NodeId>,
    /// The protocol rules that are enabled.
    pub rules: Switches,
    /// The signature scheme, if the protocol uses signatures.
    pub signer: Scheme,
    /// The zone of each node, sorted.
    pub zones: Vec<(NodeId, u32)>,
    /// All nodes, including non-voters.
    pub nodes: Vec<NodeId>,
    /// The clients. Manual operations go through the first client without a workload, or else through the first one.
    pub clients: Vec<ClientSetup>,
    /// The seed for all random choices.
    pub seed: u64,
    /// The network's latency, loss and duplication.
    pub network: Network,
    /// The range of the disk sync latency, which is uniformly distributed.
    pub disk: (TimeDelta, TimeDelta),
    /// The replicated state machine.
    pub machine: MachineSetup,
    /// Per-node overrides.
    pub node_overrides: Vec<NodeSetup>,
    /// The index up to which the initial logs are committed.
    pub committed: LogIndex,
}

/// One node's overrides: settings, disk, clock, and in Raft its initial state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSetup {
    /// The node that the overrides apply to.
    pub node: NodeId,
    /// The protocol settings; `None` uses the cluster's.
    pub settings: Option<Settings>,
    /// The protocol settings after the first restart, the second, and so on. The last also apply to later restarts.
    pub restarts: Vec<Settings>,
    /// The range of the disk sync latency; `None` uses the cluster's.
    pub disk: Option<(TimeDelta, TimeDelta)>,
    /// The start and the end of a period in which the disk is low on space. Only the nodes' drivers notice it.
    pub low_space: Option<(TimeDelta, TimeDelta)>,
    /// The initial offset of the node's clocks ahead of global time.
    pub skew: TimeDelta,
    /// The clock rate in parts per million. 1,000,000 is the rate of global time.
    pub rate_ppm: u32,
    /// The terms of the entries in the initial log.
    pub log: Vec<Term>,
    /// The initial `currentTerm`; `None` uses the earliest term in which the logs can occur.
    pub term: Option<Term>,
    /// The initial `votedFor`.
    pub voted_for: Option<NodeId>,
}

impl NodeSetup {
    /// Creates a setup without overrides for `node`.
    #[must_use]
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            settings: None,
            restarts: Vec::new(),
            disk: None,
            low_space: None,
            skew: TimeDelta(0),
            rate_ppm: TRUE_RATE_PPM,
            log: Vec::new(),
            term: None,
            voted_for: None,
        }
    }

    /// The node's own settings at its first start and at its restarts.
    pub(crate) fn all_settings(&self) -> impl Iterator<Item = &Settings> {
        self.settings.iter().chain(&self.restarts)
    }

    /// The node's own settings at its first start and at its restarts, for changing them.
    pub fn all_settings_mut(&mut self) -> impl Iterator<Item = &mut Settings> {
        self.settings.iter_mut().chain(&mut self.restarts)
    }

    /// The node's settings after this many restarts; `None` if it uses the cluster's.
    pub(crate) fn settings_after(&self, restarts: usize) -> Option<&Settings> {
        self.restarts.iter().take(restarts).next_back().or(self.settings.as_ref())
    }
}

/// The settings of the replicated state machine and its executor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MachineSetup {
    /// The kind of state machine.
    pub kind: MachineKind,
    /// The log time after which an idle session expires; `None` uses the default.
    pub session_timeout: Option<TimeDelta>,
    /// Clients with an id up to this one start with an open session, without a log entry.
    pub open_sessions: Option<ClientId>,
    /// Whether the key-value store keeps the history of changes for watchers, as on a native node.
    pub change_history: bool,
    /// The range of the time that the state machine takes for a batch of work; `None` if it completes within the step.
    pub apply_latency: Option<(TimeDelta, TimeDelta)>,
    /// The size of the pending writes and applies above which a node drops its input; `None` uses the default.
    pub max_backlog_bytes: Option<u32>,
}

impl MachineSetup {
    /// Builds the initial state machine.
    #[must_use]
    pub fn initial_machine(self) -> Sessions<AnyMachine> {
        if self.change_history && self.kind == MachineKind::Kv {
            return self.with_sessions(AnyMachine::Kv(KeyValue::default()));
        }
        self.with_sessions(AnyMachine::new(self.kind))
    }

    /// Wraps `machine` in the initial sessions.
    pub(crate) fn with_sessions(self, machine: AnyMachine) -> Sessions<AnyMachine> {
        let mut machine = Sessions::new(machine);
        if let Some(limit) = self.session_timeout {
            machine = machine.with_idle_limit(limit);
        }
        let last_open_client = self.open_sessions.map_or(0, |client| client.0);
        for client in 1..=last_open_client {
            machine.apply(LogIndex::ZERO, WallTime(0), ClientId(client), RequestNumber(0), &Payload::Open.encode());
        }
        machine
    }
}

/// The settings of a simulated client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientSetup {
    /// The client's id.
    pub id: ClientId,
    /// The generated workload; `None` if the client only sends manual operations.
    pub workload: Option<Workload>,
    /// Whether the client calls the driver of any node, instead of sending requests as in the papers.
    pub driver: bool,
    /// Whether its writes are one-off writes, of which the drivers also get late copies. Requires `driver`.
    pub one_off: bool,
    /// The time to wait for a response before retrying, or after which a driver gives up. Must be positive.
    pub timeout: TimeDelta,
    /// The backoff between a rejection and the retry. Must be positive.
    pub pause: TimeDelta,
    /// The maximum number of attempts per operation; 0 means unlimited.
    pub attempts: u32,
    /// Determines whether writes may be acknowledged before a quorum has them. Reads are never acknowledged early.
    pub class: DurabilityClass,
    /// The attacks with which the client sends its generated operations; empty if it is honest. Crash-tolerant
    /// protocols have no Byzantine clients.
    pub attacks: Vec<ClientAttack>,
}

impl ClientSetup {
    /// Returns whether the client has any attack.
    pub(crate) fn is_byzantine(&self) -> bool {
        !self.attacks.is_empty()
    }

    /// The time after which the client repeats an unanswered request; `None` if it leaves that to a driver.
    pub(crate) fn retry_timeout(&self) -> Option<TimeDelta> {
        if self.driver { None } else { Some(self.timeout) }
    }

    /// Whether the client has a setting that needs its own session.
    fn needs_session(&self) -> bool {
        let uses_session_feature =
            |workload: Workload| workload.mixed || workload.takes_turns || workload.session_operations > 0;
        self.is_byzantine()
            || self.attempts > 0
            || self.class != DurabilityClass::Critical
            || self.workload.is_some_and(uses_session_feature)
    }

    /// Returns the workload's read consistency level; `None` if reads go through the log.
    pub(crate) fn reads(&self) -> Option<ReadConsistency> {
        self.workload?.reads
    }

    /// Creates a client without a workload, with a 500 ms timeout, a 50 ms backoff and unlimited attempts.
    #[must_use]
    pub fn manual(id: ClientId) -> Self {
        Self {
            id,
            workload: None,
            driver: false,
            one_off: false,
            timeout: TimeDelta::from_millis(500),
            pause: TimeDelta::from_millis(50),
            attempts: 0,
            class: DurabilityClass::Critical,
            attacks: Vec::new(),
        }
    }
}

/// A client's generated workload: one operation at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Workload {
    /// The total number of operations.
    pub operations: u32,
    /// The number of distinct keys.
    pub keys: u32,
    /// The range of the think time between two operations, which is uniformly distributed.
    pub think: (TimeDelta, TimeDelta),
    /// The read consistency level; `None` if reads go through the log, like writes.
    pub reads: Option<ReadConsistency>,
    /// The range of the TTL that some writes set, which is uniformly distributed; `None` if no value expires.
    pub ttl: Option<(TimeDelta, TimeDelta)>,
    /// Whether each write gets a random `DurabilityClass` instead of the client's.
    pub mixed: bool,
    /// Whether to issue revision reads and conditional writes instead of plain gets, sets and deletes.
    pub swaps: bool,
    /// The length to which written values are padded, in bytes.
    pub value_bytes: u32,
    /// The length to which a random eighth of the values is padded instead, in bytes; 0 if there are no large values.
    pub large_value_bytes: u32,
    /// The number of operations after which the client closes its session and opens one under a fresh client ID; 0 for
    /// never. Must be 0 if `endless` is set, because the bounds on progress assume one request per operation.
    pub session_operations: u32,
    /// Whether the load never stops. The simulator then checks that the cluster makes progress under it.
    pub endless: bool,
    /// Whether the client only sets its own key to one digit, and takes turns with the other clients that do. One of
    /// these writes is outstanding at a time, so a viewer can follow it.
    pub takes_turns: bool,
}

impl Workload {
    /// The maximum of `value_bytes` and `large_value_bytes` in a scenario. It fits into an entry of the default limit.
    pub const MAX_VALUE_BYTES: u32 = 1_000_000;

    /// The longest value of which a workload may write any number.
    pub const MAX_UNCOUNTED_VALUE_BYTES: u32 = 16 << 10;

    /// With longer values, the limit on `operations` times their length. A run keeps all values in its history.
    const MAX_TOTAL_BYTES: u64 = 64_000_000;

    /// The length of the longest padded value, in bytes.
    pub(crate) fn longest_value_bytes(&self) -> u64 {
        self.value_bytes.max(self.large_value_bytes).into()
    }

    /// Creates a workload of `operations` over `keys` keys. It reads through the log, uses the client's class and sets
    /// no TTL.
    #[must_use]
    pub fn new(operations: u32, keys: u32, think: (TimeDelta, TimeDelta)) -> Self {
        Self {
            operations,
            keys,
            think,
            reads: None,
            ttl: None,
            mixed: false,
            swaps: false,
            value_bytes: 0,
            large_value_bytes: 0,
            session_operations: 0,
            endless: false,
            takes_turns: false,
        }
    }

    /// Like `new`, but the workload lasts as long as the run.
    #[must_use]
    pub fn endless(keys: u32, think: (TimeDelta, TimeDelta)) -> Self {
        Self { endless: true, ..Self::new(u32::MAX, keys, think) }
    }
}

/// An error in a simulation's setup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SetupError {
    /// The run has no nodes.
    #[error("a run needs at least one node")]
    NoNodes,
    /// A node or client has id 0, which is reserved for the simulator.
    #[error("nodes and clients are numbered from 1")]
    ZeroId,
    /// A client has an id that is reserved for the later sessions of other clients.
    #[error("{0} is out of range: clients are numbered below 1,000")]
    ClientIdTooHigh(ClientId),
    /// A client with an endless workload closes its sessions.
    #[error("session_operations of {0} requires a number of operations")]
    EndlessSessionChurn(ClientId),
    /// A client's large values would take too much memory.
    #[error("{0} writes too much: with values over 16,384 bytes, operations × value_bytes may be at most 64,000,000")]
    TooMuchData(ClientId),
    /// A node or client is listed twice.
    #[error("{0} is listed twice")]
    DuplicateId(String),
    /// A voter is missing from the list of nodes.
    #[error("voters: {0} is not one of the nodes: add it to \"nodes\"")]
    UnknownVoter(NodeId),
    /// A range's minimum exceeds its maximum.
    #[error("{setting} must be a range with the minimum first, got {min} to {max} microseconds")]
    Range {
        /// The name of the setting.
        setting: &'static str,
        /// The minimum.
        min: TimeDelta,
        /// The maximum.
        max: TimeDelta,
    },
    /// A rate exceeds 100%.
    #[error("{setting} must be at most 1,000,000 parts per million")]
    Rate {
        /// The name of the setting.
        setting: &'static str,
    },
    /// A client's timeout or backoff is zero.
    #[error("timeout and pause of {0} must be greater than zero")]
    ZeroTimeout(ClientId),
    /// A client uses lease reads, but the protocol settings disable leases.
    #[error("{0} uses lease reads, which require {1}")]
    LeasesDisabled(ClientId, &'static str),
    /// The protocol does not serve this kind of read.
    #[error("{1} does not support the read mode of {0}: use reads = \"log\"")]
    UnsupportedReads(ClientId, &'static str),
    /// The initial logs, terms or votes are unreachable in correct Raft.
    #[error(transparent)]
    InitialState(#[from] InvalidStart),
    /// The protocol's settings are invalid.
    #[error("{0}")]
    Settings(String),
    /// The list of voters is empty, unsorted or contains duplicates.
    #[error("a run needs at least one voter, and voters must be sorted and unique")]
    Voters,
    /// A client's reads bypass the log in a Byzantine protocol, where a replica's local read cannot be trusted.
    #[error(
        "{0} bypasses the log for reads, but {1} reads only through the log: f+1 lagging or Byzantine replicas could \
         agree on a stale value"
    )]
    ReadsBypassLog(ClientId, &'static str),
    /// A client calls a driver, but has a setting of the papers' clients.
    #[error("{0} uses the driver: remove its attempts, byzantine, class, session_operations and takes_turns")]
    DriverClient(ClientId),
    /// A client has `one_off`, but does not call a driver.
    #[error("one_off of {0} requires driver = true")]
    OneOffWithoutDriver(ClientId),
    /// This WebAssembly module has not called [`link_driver`](super::link_driver).
    #[error("\"driver\" and \"low_space\" are not available here: use `quorumscope run`")]
    NoDriver,
    /// A client has attacks in a crash-tolerant protocol.
    #[error("{0} is Byzantine, but {1} tolerates only crashes")]
    ByzantineClient(ClientId, &'static str),
}

impl SetupError {
    /// Returns the client that the error refers to, if any.
    pub(crate) fn client(&self) -> Option<ClientId> {
        match self {
            Self::ZeroTimeout(client)
            | Self::ClientIdTooHigh(client)
            | Self::EndlessSessionChurn(client)
            | Self::LeasesDisabled(client, _)
            | Self::UnsupportedReads(client, _)
            | Self::ByzantineClient(client, _)
            | Self::ReadsBypassLog(client, _) => Some(*client),
            _ => None,
        }
    }
}

/// Rejects a range whose minimum exceeds its maximum.
pub(crate) fn check_range(setting: &'static str, (min, max): (TimeDelta, TimeDelta)) -> Result<(), SetupError> {
    if min > max { Err(SetupError::Range { setting, min, max }) } else { Ok(()) }
}

impl Setup {
    /// Compares a disk's range of sync latencies with the cluster's.
    pub(crate) fn disk_speed(&self, latency: (TimeDelta, TimeDelta)) -> DiskSpeed {
        let mean = |(low, high): (TimeDelta, TimeDelta)| low.0.midpoint(high.0);
        let threshold = mean(self.disk).saturating_mul(SLOW_DISK_FACTOR).max(MIN_SLOW_DISK_LATENCY.0);
        if latency.0 >= HUNG_LATENCY {
            DiskSpeed::Hung
        } else if mean(latency) >= threshold {
            DiskSpeed::Slow(latency.0, latency.1)
        } else {
            DiskSpeed::Normal
        }
    }

    /// The disks that do not begin at normal speed.
    pub(crate) fn slow_disks(&self) -> Vec<(NodeId, DiskSpeed)> {
        let mut slow_disks = Vec::new();
        for node in &self.nodes {
            let overrides = self.node_overrides.iter().find(|overrides| overrides.node == *node);
            let speed = self.disk_speed(overrides.and_then(|overrides| overrides.disk).unwrap_or(self.disk));
            if speed != DiskSpeed::Normal {
                slow_disks.push((*node, speed));
            }
        }
        slow_disks
    }

    /// Checks that the setup can run.
    ///
    /// # Errors
    /// Returns an error for the first invalid setting.
    pub fn validate(&self) -> Result<(), SetupError> {
        self.validate_ids()?;
        self.validate_timing()?;
        self.validate_clients()?;
        self.validate_protocol()
    }

    /// Checks that there is a node, and that the IDs of nodes and clients are positive and unique.
    fn validate_ids(&self) -> Result<(), SetupError> {
        if self.nodes.is_empty() {
            return Err(SetupError::NoNodes);
        }
        let mut names = std::collections::BTreeSet::new();
        let nodes = self.nodes.iter().map(|node| (u64::from(node.0), node.to_string()));
        let clients = self.clients.iter().map(|client| (client.id.0, client.id.to_string()));
        for (number, name) in nodes.chain(clients) {
            if number == 0 {
                return Err(SetupError::ZeroId);
            }
            if !names.insert(name.clone()) {
                return Err(SetupError::DuplicateId(name));
            }
        }
        Ok(())
    }

    /// Checks the latency ranges, and the rates of loss and duplication.
    fn validate_timing(&self) -> Result<(), SetupError> {
        check_range("network latency", self.network.latency)?;
        for pair in &self.network.between {
            check_range("network latency", pair.latency)?;
        }
        for disk in self.node_overrides.iter().filter_map(|overrides| overrides.disk).chain([self.disk]) {
            check_range("disk latency", disk)?;
        }
        check_range("apply latency", self.machine.apply_latency.unwrap_or_default())?;
        for (setting, ppm) in [("loss", self.network.drop_ppm), ("duplication", self.network.duplicate_ppm)] {
            if ppm > 1_000_000 {
                return Err(SetupError::Rate { setting });
            }
        }
        Ok(())
    }

    fn validate_clients(&self) -> Result<(), SetupError> {
        for client in &self.clients {
            if client.timeout == TimeDelta(0) || client.pause == TimeDelta(0) {
                return Err(SetupError::ZeroTimeout(client.id));
            }
            if client.id.0 >= crate::session_ids::STRIDE {
                return Err(SetupError::ClientIdTooHigh(client.id));
            }
            if client.one_off && !client.driver {
                return Err(SetupError::OneOffWithoutDriver(client.id));
            }
            if client.driver && client.needs_session() {
                return Err(SetupError::DriverClient(client.id));
            }
            if let Some(workload) = client.workload {
                if workload.endless && workload.session_operations > 0 {
                    return Err(SetupError::EndlessSessionChurn(client.id));
                }
                let value_bytes = workload.longest_value_bytes();
                let total_bytes = u64::from(workload.operations) * value_bytes;
                if value_bytes > Workload::MAX_UNCOUNTED_VALUE_BYTES.into() && total_bytes > Workload::MAX_TOTAL_BYTES {
                    return Err(SetupError::TooMuchData(client.id));
                }
                check_range("think time", workload.think)?;
                if let Some(ttl) = workload.ttl {
                    check_range("time to live", ttl)?;
                }
            }
        }
        Ok(())
    }

    fn validate_protocol(&self) -> Result<(), SetupError> {
        let protocol = self.protocol;
        if self.voters.is_empty() || !self.voters.is_sorted_by(|a, b| a < b) {
            return Err(SetupError::Voters);
        }
        if let Some(voter) = self.voters.iter().find(|voter| !self.nodes.contains(voter)) {
            return Err(SetupError::UnknownVoter(*voter));
        }

        for client in &self.clients {
            if let Some(consistency) = client.reads()
                && !protocol.supports_reads(consistency)
            {
                let error = if protocol.is_bft() { SetupError::ReadsBypassLog } else { SetupError::UnsupportedReads };
                return Err(error(client.id, protocol.name()));
            }
        }
        if let Some(client) = self.clients.iter().find(|client| client.is_byzantine() && !protocol.is_bft()) {
            return Err(SetupError::ByzantineClient(client.id, protocol.name()));
        }

        for settings in [&self.settings].into_iter().chain(self.node_overrides.iter().flat_map(NodeSetup::all_settings))
        {
            settings.for_protocol(protocol).check().map_err(SetupError::Settings)?;
        }
        self.settings.for_protocol(protocol).check_run(self)?;
        Ok(initial_state::check(self)?)
    }

    /// Whether the nodes run drivers.
    pub(crate) fn has_drivers(&self) -> bool {
        self.clients.iter().any(|client| client.driver)
            || self.node_overrides.iter().any(|overrides| overrides.low_space.is_some())
    }
}
