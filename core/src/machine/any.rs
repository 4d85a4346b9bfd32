//! A state machine chosen at run time.
//!
//! The laboratory selects the state machine from the scenario. A native node knows its state machine statically and
//! does not use this module. Commands of different state machines differ in their first byte, so a payload can be
//! decoded without knowing the machine.

use core::fmt;

use bytes::Bytes;
use strum::IntoStaticStr;

use super::kv::{KeyValue, Operation};
use super::lookup::{self, LookupQuery};
use super::{InvalidSnapshot, StateMachine, cluster, workflow};
use crate::conviction::Conviction;
use crate::entry::Tags;
use crate::types::{Digest, LogIndex, WallTime};

/// The kind of state machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum MachineKind {
    /// The key-value store.
    #[default]
    Kv,
    /// Workflow cases.
    Workflow,
    /// Cluster state.
    Cluster,
}

impl MachineKind {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Kv, Self::Workflow, Self::Cluster];

    /// The kind's name, as written in scenario files.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// A state machine of any kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AnyMachine {
    /// The key-value store.
    Kv(KeyValue),
    /// Workflow cases.
    Workflow(workflow::Workflow),
    /// Cluster state.
    Cluster(cluster::ClusterMachine),
}

/// A command for any kind of state machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum AnyCommand {
    /// A key-value operation.
    Kv(Operation),
    /// A workflow command.
    Workflow(workflow::Command),
    /// A cluster command.
    Cluster(cluster::Command),
    /// A query for the workflow or cluster state machine.
    Lookup(LookupQuery),
}

impl From<Operation> for AnyCommand {
    fn from(operation: Operation) -> Self {
        Self::Kv(operation)
    }
}

impl AnyCommand {
    /// Encodes the command for a log entry.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        match self {
            Self::Kv(operation) => operation.encode(),
            Self::Workflow(command) => command.encode(),
            Self::Cluster(command) => command.encode(),
            Self::Lookup(lookup) => lookup.encode(),
        }
    }

    /// Decodes a command of any state machine. Returns `None` if it is malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        match *bytes.first()? {
            workflow::MARK => workflow::Command::decode(bytes).map(Self::Workflow),
            cluster::MARK => cluster::Command::decode(bytes).map(Self::Cluster),
            lookup::MARK => LookupQuery::decode(bytes).map(Self::Lookup),
            _ => Operation::decode(bytes).map(Self::Kv),
        }
    }

    /// Parses a command's text form. The key-value store's plain operations have no text form.
    ///
    /// # Errors
    /// Returns a one-line description of this state machine's command syntax.
    pub fn read(kind: MachineKind, text: &str) -> Result<Self, String> {
        if let (true, Some(("get", name))) = (kind != MachineKind::Kv, text.trim().split_once(char::is_whitespace)) {
            return LookupQuery::new(kind, name.trim()).map(Self::Lookup).map_err(|error| error.to_string());
        }
        match kind {
            MachineKind::Kv => Operation::from_text(text)
                .map(Self::Kv)
                .ok_or_else(|| "expected set, get, delete, or a command such as \"set x = 1 if revision 4\"".into()),
            MachineKind::Workflow => {
                text.parse().map(Self::Workflow).map_err(|error: workflow::ParseCommandError| error.to_string())
            }
            MachineKind::Cluster => {
                text.parse().map(Self::Cluster).map_err(|error: cluster::ParseCommandError| error.to_string())
            }
        }
    }

    /// The kind of state machine that the command is for.
    #[must_use]
    pub fn kind(&self) -> MachineKind {
        match self {
            Self::Kv(_) => MachineKind::Kv,
            Self::Workflow(_) => MachineKind::Workflow,
            Self::Cluster(_) => MachineKind::Cluster,
            Self::Lookup(lookup) => lookup.machine(),
        }
    }

    /// Creates the query that looks up a name or key in this kind of state machine.
    ///
    /// # Errors
    /// Returns a one-line description of the valid names.
    pub fn lookup(kind: MachineKind, name: &str) -> Result<Self, String> {
        match kind {
            MachineKind::Kv => Ok(Self::Kv(Operation::Get { key: name.into() })),
            MachineKind::Workflow | MachineKind::Cluster => {
                LookupQuery::new(kind, name).map(Self::Lookup).map_err(|error| error.to_string())
            }
        }
    }

    /// Returns the queried name or key if the command is read-only. Such a command may bypass the log.
    #[must_use]
    pub fn queried_name(&self) -> Option<&str> {
        match self {
            Self::Kv(Operation::Get { key } | Operation::Read { key }) => Some(key),
            Self::Lookup(lookup) => Some(lookup.name()),
            Self::Kv(
                Operation::Set { .. } | Operation::SetFor { .. } | Operation::Delete { .. } | Operation::Update(_),
            )
            | Self::Workflow(_)
            | Self::Cluster(_) => None,
        }
    }

    /// A short label for displaying the command in a log view.
    #[must_use]
    pub fn label(&self) -> String {
        match self {
            Self::Kv(operation) => operation.label(),
            Self::Workflow(command) => command.label(),
            Self::Cluster(command) => command.label(),
            Self::Lookup(lookup) => lookup.label(),
        }
    }
}

impl fmt::Display for AnyCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kv(operation) => operation.fmt(f),
            Self::Workflow(command) => command.fmt(f),
            Self::Cluster(command) => command.fmt(f),
            Self::Lookup(lookup) => lookup.fmt(f),
        }
    }
}

impl AnyMachine {
    /// An empty machine of this kind.
    #[must_use]
    pub fn new(kind: MachineKind) -> Self {
        match kind {
            MachineKind::Kv => Self::Kv(KeyValue::without_history()),
            MachineKind::Workflow => Self::Workflow(workflow::Workflow::default()),
            MachineKind::Cluster => Self::Cluster(cluster::ClusterMachine::default()),
        }
    }

    /// Lists all names with their values, as returned by [`StateMachine::lookup`].
    #[must_use]
    pub fn rows(&self) -> Vec<(String, String)> {
        let names: Vec<String> = match self {
            Self::Kv(machine) => machine.iter().map(|(key, _)| key.to_owned()).collect(),
            Self::Workflow(machine) => machine.names(),
            Self::Cluster(machine) => machine.names(),
        };
        names.into_iter().filter_map(|name| self.lookup(&name).map(|value| (name, value))).collect()
    }
}

impl Default for AnyMachine {
    fn default() -> Self {
        Self::new(MachineKind::default())
    }
}

/// Dispatches a call to the wrapped state machine.
macro_rules! each {
    ($self:ident, $machine:ident => $call:expr) => {
        match $self {
            Self::Kv($machine) => $call,
            Self::Workflow($machine) => $call,
            Self::Cluster($machine) => $call,
        }
    };
}

impl StateMachine for AnyMachine {
    fn apply(&mut self, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes {
        each!(self, machine => machine.apply(index, log_time, command))
    }

    fn digest(&self) -> Digest {
        each!(self, machine => machine.digest())
    }

    fn snapshot(&self) -> Bytes {
        each!(self, machine => machine.snapshot())
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        each!(self, machine => machine.restore(bytes))
    }

    fn on_convicted(&mut self, log_time: WallTime, conviction: &Conviction) {
        each!(self, machine => machine.on_convicted(log_time, conviction));
    }

    fn begin_entry(&mut self, index: LogIndex) {
        each!(self, machine => machine.begin_entry(index));
    }

    fn advance(&mut self, log_time: WallTime) {
        each!(self, machine => machine.advance(log_time));
    }

    fn next_expiry(&self) -> Option<WallTime> {
        each!(self, machine => machine.next_expiry())
    }

    fn query(&self, command: &[u8]) -> Bytes {
        each!(self, machine => machine.query(command))
    }

    fn lookup(&self, name: &str) -> Option<String> {
        each!(self, machine => machine.lookup(name))
    }

    fn ranges(command: &[u8]) -> Tags {
        match AnyCommand::decode(command) {
            Some(AnyCommand::Kv(_)) => KeyValue::ranges(command),
            Some(AnyCommand::Workflow(_)) => workflow::Workflow::ranges(command),
            Some(AnyCommand::Lookup(lookup)) if lookup.machine() == MachineKind::Workflow => {
                workflow::Workflow::ranges(command)
            }
            Some(AnyCommand::Cluster(_) | AnyCommand::Lookup(_)) | None => Tags::new(),
        }
    }

    fn project(&self, ranges: &[u64]) -> Self {
        match self {
            Self::Kv(machine) => Self::Kv(machine.project(ranges)),
            Self::Workflow(machine) => Self::Workflow(machine.project(ranges)),
            Self::Cluster(machine) => Self::Cluster(machine.project(ranges)),
        }
    }
}
