//! The setup of a run, and its validation.

use std::sync::Arc;

use quorumscope_core::entry::Class;
use quorumscope_core::machine::any::{AnyMachine, MachineKind};
use quorumscope_core::machine::session::{Payload, Sessions};
use quorumscope_core::protocol::ReadHow;
use quorumscope_core::replica::Signers;
use quorumscope_core::rules::Switches;
use quorumscope_core::sim::TRUE_RATE_PPM;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RequestNumber, Span, Term, Wall};

use super::given::{self, InvalidStart};
pub use super::network::{Between, Network};
use crate::keys::{Keys, Scheme};
use crate::protocols::{ProtocolName, Settings};

/// Everything a run starts from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    /// The run's name.
    pub name: String,
    /// The protocol.
    pub protocol: ProtocolName,
    /// Its settings.
    pub settings: Settings,
    /// The initial voters, sorted.
    pub voters: Vec<NodeId>,
    /// Which rules hold.
    pub rules: Switches,
    /// The signature scheme, if the protocol signs.
    pub signer: Scheme,
    /// The zone of each node, sorted.
    pub zones: Vec<(NodeId, u32)>,
    /// The nodes.
    pub nodes: Vec<NodeId>,
    /// The clients; operations by hand go through the first one without a workload, else through the first.
    pub clients: Vec<ClientSetup>,
    /// The seed for all random choices.
    pub seed: u64,
    /// The network's latency, loss and duplication.
    pub network: Network,
    /// How long a sync takes, uniform between two values.
    pub disk: (Span, Span),
    /// The replicated state machine.
    pub machine: MachineSetup,
    /// Per-node overrides.
    pub own: Vec<NodeSetup>,
    /// Up to this index, the logs that the run begins with are committed.
    pub committed: LogIndex,
}

/// One node's overrides: settings, disk, clock, and in Raft its initial state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSetup {
    /// Which node.
    pub node: NodeId,
    /// Its settings; `None` for the cluster's.
    pub settings: Option<Settings>,
    /// Its sync latency; `None` for the cluster's.
    pub disk: Option<(Span, Span)>,
    /// How far its clocks are ahead.
    pub skew: Span,
    /// The rate of its clocks, in parts per million of global time.
    pub rate_ppm: u32,
    /// The terms of the entries in its log.
    pub log: Vec<Term>,
    /// Its current term; `None` for the highest in any log.
    pub term: Option<Term>,
    /// Its vote in that term.
    pub voted_for: Option<NodeId>,
}

impl NodeSetup {
    /// A node without overrides.
    #[must_use]
    pub fn of(node: NodeId) -> Self {
        let (skew, rate_ppm) = (Span(0), TRUE_RATE_PPM);
        Self { node, settings: None, disk: None, skew, rate_ppm, log: Vec::new(), term: None, voted_for: None }
    }
}

/// The settings of the replicated state machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MachineSetup {
    /// Which machine.
    pub kind: MachineKind,
    /// After how much log time an unused session expires; `None` for the usual time.
    pub session_timeout: Option<Span>,
    /// The clients up to this one have a session from the start, which no entry opens.
    pub open_sessions: Option<ClientId>,
}

impl MachineSetup {
    /// The machine before the first entry.
    pub(crate) fn empty(self) -> Sessions<AnyMachine> {
        let mut machine = Sessions::of(AnyMachine::new(self.kind));
        if let Some(limit) = self.session_timeout {
            machine = machine.with_idle_limit(limit);
        }
        for client in 1..=self.open_sessions.map_or(0, |last| last.0) {
            machine.apply(LogIndex::ZERO, Wall(0), ClientId(client), RequestNumber(0), &Payload::Open.encode());
        }
        machine
    }
}

/// A client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientSetup {
    /// Its name.
    pub id: ClientId,
    /// Its generated workload; `None` if it acts only by hand.
    pub workload: Option<Workload>,
    /// How long it waits for an answer before it tries another node.
    pub timeout: Span,
    /// How long it waits after a refusal before it tries again.
    pub pause: Span,
    /// After how many tries it gives up; 0 for never.
    pub attempts: u32,
    /// Whether its writes may be answered before a quorum has them. Reads have no early answer.
    pub class: Class,
}

impl ClientSetup {
    /// The workload's read mode; `None` if reads go through the log.
    pub(crate) fn reads(&self) -> Option<ReadHow> {
        self.workload?.reads
    }

    /// A client that acts by hand only.
    #[must_use]
    pub fn by_hand(id: ClientId) -> Self {
        let (timeout, pause) = (Span::from_millis(500), Span::from_millis(50));
        Self { id, workload: None, timeout, pause, attempts: 0, class: Class::Critical }
    }
}

/// A client's generated workload: one operation at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Workload {
    /// How many operations.
    pub operations: u32,
    /// Over how many keys.
    pub keys: u32,
    /// How long it thinks between two operations, uniform between two values.
    pub think: (Span, Span),
    /// The read mode; `None` if reads go through the log, like writes.
    pub reads: Option<ReadHow>,
    /// The time to live of some values, uniform between two values; `None` if none expires.
    pub ttl: Option<(Span, Span)>,
    /// Whether each write draws its class.
    pub mixed: bool,
    /// Whether it reads revisions and writes under conditions, in place of the plain operations.
    pub swaps: bool,
}

impl Workload {
    /// A workload of `operations` over `keys`. It reads through the log, uses the client's class, and sets no time to
    /// live.
    #[must_use]
    pub fn of(operations: u32, keys: u32, think: (Span, Span)) -> Self {
        Self { operations, keys, think, reads: None, ttl: None, mixed: false, swaps: false }
    }
}

/// A setup that cannot run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SetupError {
    /// The run has no nodes.
    #[error("a run needs at least one node")]
    NoNodes,
    /// Id zero is reserved for the simulator.
    #[error("nodes and clients are numbered from 1")]
    Zero,
    /// A node or client is named twice.
    #[error("{0} is named twice")]
    Twice(String),
    /// Only a listed node can vote.
    #[error("voters: {0} votes and is not one of the nodes: add it to \"nodes\"")]
    UnknownVoter(NodeId),
    /// A range's minimum exceeds its maximum.
    #[error("{what} must be a range, shortest first, and is {low} to {high} microseconds")]
    Range {
        /// The setting.
        what: &'static str,
        /// Shortest.
        low: Span,
        /// Longest.
        high: Span,
    },
    /// A rate exceeds 100%.
    #[error("{what} is at most 1,000,000 parts per million")]
    Rate {
        /// The setting.
        what: &'static str,
    },
    /// A client's timeout is zero.
    #[error("timeout and pause of {0} must be above zero")]
    ZeroTimeout(ClientId),
    /// The settings do not make a lease safe.
    #[error("{0} reads by lease, and a lease needs {1}")]
    Lease(ClientId, &'static str),
    /// The protocol does not serve this kind of read.
    #[error("{1} does not serve the reads of {0}: write reads = \"log\"")]
    UnsupportedReads(ClientId, &'static str),
    /// The logs that the run is to begin with are impossible.
    #[error(transparent)]
    Given(#[from] InvalidStart),
    /// The protocol's settings are invalid.
    #[error("{0}")]
    Settings(String),
    /// The list of voters is invalid.
    #[error("a run needs at least one voter, and voters must be sorted and named once each")]
    Voters,
    /// A client reads outside the log, but a Byzantine node's local read proves nothing.
    #[error(
        "{0} reads beside the log, and {1} answers through the log alone: f+1 laggards and liars could agree on an old value"
    )]
    ReadsBesideLog(ClientId, &'static str),
}

impl SetupError {
    /// The client at fault, if any.
    pub(crate) fn client(&self) -> Option<ClientId> {
        match self {
            Self::ZeroTimeout(client)
            | Self::Lease(client, _)
            | Self::UnsupportedReads(client, _)
            | Self::ReadsBesideLog(client, _) => Some(*client),
            _ => None,
        }
    }
}

/// Rejects a range whose minimum exceeds its maximum.
pub(crate) fn check_range(what: &'static str, (low, high): (Span, Span)) -> Result<(), SetupError> {
    if low > high { Err(SetupError::Range { what, low, high }) } else { Ok(()) }
}

impl Setup {
    /// Checks that the setup can run.
    ///
    /// # Errors
    /// The first invalid setting, and how to fix it.
    pub fn validate(&self) -> Result<(), SetupError> {
        if self.nodes.is_empty() {
            return Err(SetupError::NoNodes);
        }
        let mut names = std::collections::BTreeSet::new();
        let nodes = self.nodes.iter().map(|node| (u64::from(node.0), node.to_string()));
        for (number, name) in nodes.chain(self.clients.iter().map(|client| (client.id.0, client.id.to_string()))) {
            if number == 0 {
                return Err(SetupError::Zero);
            }
            if !names.insert(name.clone()) {
                return Err(SetupError::Twice(name));
            }
        }
        check_range("network latency", self.network.latency)?;
        for pair in &self.network.between {
            check_range("network latency", pair.latency)?;
        }
        for disk in self.own.iter().filter_map(|own| own.disk).chain([self.disk]) {
            check_range("disk latency", disk)?;
        }
        for (what, ppm) in [("loss", self.network.drop_ppm), ("duplication", self.network.duplicate_ppm)] {
            if ppm > 1_000_000 {
                return Err(SetupError::Rate { what });
            }
        }
        for client in &self.clients {
            if client.timeout == Span(0) || client.pause == Span(0) {
                return Err(SetupError::ZeroTimeout(client.id));
            }
            if let Some(workload) = client.workload {
                check_range("think time", workload.think)?;
                workload.ttl.map_or(Ok(()), |ttl| check_range("time to live", ttl))?;
            }
        }
        self.validate_protocol()
    }

    fn validate_protocol(&self) -> Result<(), SetupError> {
        let protocol = self.protocol;
        if self.voters.is_empty() || !self.voters.is_sorted_by(|a, b| a < b) {
            return Err(SetupError::Voters);
        }
        if let Some(voter) = self.voters.iter().find(|voter| !self.nodes.contains(voter)) {
            return Err(SetupError::UnknownVoter(*voter));
        }
        if let Some(client) = self.clients.iter().find(|client| client.reads().is_some_and(|how| !protocol.reads(how)))
        {
            let error = if protocol.signs() { SetupError::ReadsBesideLog } else { SetupError::UnsupportedReads };
            return Err(error(client.id, protocol.name()));
        }
        for settings in [&self.settings].into_iter().chain(self.own.iter().filter_map(|own| own.settings.as_ref())) {
            settings.of(protocol).check().map_err(SetupError::Settings)?;
            settings.of(protocol).check_run(self)?;
        }
        Ok(given::check(&self.own, &self.voters, self.committed)?)
    }

    /// The nodes' signers.
    pub(crate) fn signers(&self) -> Arc<dyn Signers> {
        super::signers_of(Keys::new(self.seed, self.signer))
    }
}
