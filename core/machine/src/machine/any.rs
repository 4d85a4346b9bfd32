//! A state machine chosen at run time.
//!
//! The laboratory selects the state machine from the scenario, or runs an application's as a [`SharedMachine`]. A
//! native node knows its state machine statically and does not use this module. Commands of different state machines
//! differ in their first byte, so a payload can be decoded without knowing the machine.

use core::fmt;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::conviction::Conviction;
use quorumscope_base::entry::Tags;
use quorumscope_base::tree::StateTree;
use quorumscope_base::types::{Digest, LogIndex, WallTime};
use strum::IntoStaticStr;

use super::kv::{KeyValue, Operation};
use super::lookup::{self, LookupQuery};
use super::{InvalidSnapshot, RawStateMachine, cluster, user, workflow};

/// The kind of built-in state machine.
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
    /// An application's state machine.
    User(SharedMachine),
}

/// A handle to an application's state machine.
///
/// An application's state cannot be cloned, so clones of the handle refer to the same instance. Only
/// [`RawStateMachine::freeze`] makes a copy. Handles are equal if their digests are.
#[derive(Clone)]
pub struct SharedMachine(pub Arc<dyn DynMachine>);

/// The dyn-compatible part of [`RawStateMachine`], with interior mutability.
///
/// A program that has no implementation of this trait, such as the page, contains no code for application machines.
pub trait DynMachine: Send + Sync {
    /// See [`RawStateMachine::apply`].
    fn apply(&self, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes;

    /// See [`RawStateMachine::digest`].
    fn digest(&self) -> Digest;

    /// See [`RawStateMachine::snapshot`].
    fn snapshot(&self) -> Bytes;

    /// See [`RawStateMachine::restore`].
    ///
    /// # Errors
    /// Fails if `bytes` is not a snapshot of this state machine.
    fn restore(&self, bytes: &[u8]) -> Result<(), InvalidSnapshot>;

    /// See [`RawStateMachine::freeze`].
    fn freeze(&self) -> SharedMachine;

    /// See [`RawStateMachine::failure`].
    fn failure(&self) -> Option<&str>;

    /// See [`RawStateMachine::advance`].
    fn advance(&self, log_time: WallTime);

    /// See [`RawStateMachine::next_expiry`].
    fn next_expiry(&self) -> Option<WallTime>;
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
    /// An application's command, as [`user::encode_command`] returns it. Only its label is readable.
    User(Bytes),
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
            Self::User(command) => command.clone(),
        }
    }

    /// Decodes a command of any state machine. Returns `None` if it is malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        match *bytes.first()? {
            workflow::COMMAND_PREFIX => workflow::Command::decode(bytes).map(Self::Workflow),
            cluster::COMMAND_PREFIX => cluster::Command::decode(bytes).map(Self::Cluster),
            lookup::QUERY_PREFIX => LookupQuery::decode(bytes).map(Self::Lookup),
            user::COMMAND_PREFIX => user::split_command(bytes).map(|_| Self::User(Bytes::copy_from_slice(bytes))),
            _ => Operation::decode(bytes).map(Self::Kv),
        }
    }

    /// Parses a command's text form. The key-value store's plain operations have no text form.
    ///
    /// # Errors
    /// Returns a one-line description of this state machine's command syntax.
    pub fn parse(kind: MachineKind, text: &str) -> Result<Self, String> {
        if kind != MachineKind::Kv
            && let Some(("get", name)) = text.trim().split_once(char::is_whitespace)
        {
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

    /// The kind of state machine that the command is for; `None` for an application's command.
    #[must_use]
    pub fn kind(&self) -> Option<MachineKind> {
        match self {
            Self::Kv(_) => Some(MachineKind::Kv),
            Self::Workflow(_) => Some(MachineKind::Workflow),
            Self::Cluster(_) => Some(MachineKind::Cluster),
            Self::Lookup(lookup) => Some(lookup.machine()),
            Self::User(_) => None,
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
            | Self::Cluster(_)
            | Self::User(_) => None,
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
            Self::User(command) => user_label(command).into(),
        }
    }
}

/// The label of an application's command, or a placeholder if it has none.
fn user_label(command: &[u8]) -> &str {
    match user::split_command(command) {
        Some(("", _)) | None => "command",
        Some((label, _)) => label,
    }
}

impl fmt::Display for AnyCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kv(operation) => operation.fmt(f),
            Self::Workflow(command) => command.fmt(f),
            Self::Cluster(command) => command.fmt(f),
            Self::Lookup(lookup) => lookup.fmt(f),
            Self::User(command) => f.write_str(user_label(command)),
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

    /// Lists all names with their values, as returned by [`RawStateMachine::lookup`].
    #[must_use]
    pub fn rows(&self) -> Vec<(String, String)> {
        let names: Vec<String> = match self {
            Self::Kv(machine) => machine.iter().map(|(key, _)| key.to_owned()).collect(),
            Self::Workflow(machine) => machine.names(),
            Self::Cluster(machine) => machine.names(),
            Self::User(_) => Vec::new(),
        };

        let mut rows = Vec::new();
        for name in names {
            if let Some(value) = self.lookup(&name) {
                rows.push((name, value));
            }
        }
        rows
    }
}

impl Default for AnyMachine {
    fn default() -> Self {
        Self::new(MachineKind::default())
    }
}

/// Dispatches a call to the wrapped state machine.
macro_rules! dispatch {
    ($self:ident, $machine:ident => $call:expr) => {
        match $self {
            Self::Kv($machine) => $call,
            Self::Workflow($machine) => $call,
            Self::Cluster($machine) => $call,
            Self::User($machine) => $call,
        }
    };
}

impl RawStateMachine for AnyMachine {
    fn apply(&mut self, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes {
        dispatch!(self, machine => machine.apply(index, log_time, command))
    }

    fn digest(&self) -> Digest {
        dispatch!(self, machine => machine.digest())
    }

    fn snapshot(&self) -> Bytes {
        dispatch!(self, machine => machine.snapshot())
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        dispatch!(self, machine => machine.restore(bytes))
    }

    fn tree(&mut self) -> Option<&mut StateTree> {
        dispatch!(self, machine => machine.tree())
    }

    fn restore_tree(&mut self, tree: &StateTree) -> Result<(), InvalidSnapshot> {
        dispatch!(self, machine => machine.restore_tree(tree))
    }

    /// Returns `None` for the built-in machines, whose clones are independent of the original.
    fn freeze(&self) -> Option<Self> {
        match self {
            Self::Kv(_) | Self::Workflow(_) | Self::Cluster(_) => None,
            Self::User(machine) => machine.freeze().map(Self::User),
        }
    }

    #[inline]
    fn failure(&self) -> Option<&str> {
        dispatch!(self, machine => machine.failure())
    }

    fn on_convicted(&mut self, log_time: WallTime, conviction: &Conviction) {
        dispatch!(self, machine => machine.on_convicted(log_time, conviction));
    }

    fn begin_entry(&mut self, index: LogIndex) {
        dispatch!(self, machine => machine.begin_entry(index));
    }

    fn advance(&mut self, log_time: WallTime) {
        dispatch!(self, machine => machine.advance(log_time));
    }

    fn next_expiry(&self) -> Option<WallTime> {
        dispatch!(self, machine => machine.next_expiry())
    }

    fn query(&self, command: &[u8]) -> Bytes {
        dispatch!(self, machine => machine.query(command))
    }

    fn lookup(&self, name: &str) -> Option<String> {
        dispatch!(self, machine => machine.lookup(name))
    }

    fn retry_outcome(&self, result: &Bytes) -> Bytes {
        if let Self::Kv(machine) = self { machine.retry_outcome(result) } else { result.clone() }
    }

    fn is_read_only(command: &[u8]) -> bool {
        command.first() == Some(&lookup::QUERY_PREFIX) || KeyValue::is_read_only(command)
    }

    fn ranges(command: &[u8]) -> Tags {
        match AnyCommand::decode(command) {
            Some(AnyCommand::Kv(_)) => KeyValue::ranges(command),
            Some(AnyCommand::Workflow(_)) => workflow::Workflow::ranges(command),
            Some(AnyCommand::Lookup(lookup)) if lookup.machine() == MachineKind::Workflow => {
                workflow::Workflow::ranges(command)
            }
            Some(AnyCommand::Cluster(_) | AnyCommand::Lookup(_) | AnyCommand::User(_)) | None => Tags::new(),
        }
    }

    fn project(&self, ranges: &[u64]) -> Self {
        match self {
            Self::Kv(machine) => Self::Kv(machine.project(ranges)),
            Self::Workflow(machine) => Self::Workflow(machine.project(ranges)),
            Self::Cluster(machine) => Self::Cluster(machine.project(ranges)),
            Self::User(machine) => Self::User(machine.project(ranges)),
        }
    }
}

impl RawStateMachine for SharedMachine {
    fn apply(&mut self, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes {
        self.0.apply(index, log_time, command)
    }

    fn digest(&self) -> Digest {
        self.0.digest()
    }

    fn snapshot(&self) -> Bytes {
        self.0.snapshot()
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        self.0.restore(bytes)
    }

    fn freeze(&self) -> Option<Self> {
        Some(self.0.freeze())
    }

    fn failure(&self) -> Option<&str> {
        self.0.failure()
    }

    fn advance(&mut self, log_time: WallTime) {
        self.0.advance(log_time);
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.0.next_expiry()
    }

    /// Applications read their state directly, so there are no queries.
    fn query(&self, _command: &[u8]) -> Bytes {
        Bytes::new()
    }

    fn lookup(&self, _name: &str) -> Option<String> {
        None
    }

    fn ranges(_command: &[u8]) -> Tags {
        Tags::new()
    }

    /// Returns a frozen copy of the whole state, because any command may touch all of it.
    fn project(&self, _ranges: &[u64]) -> Self {
        self.0.freeze()
    }
}

impl fmt::Debug for SharedMachine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SharedMachine").field(&self.digest()).finish()
    }
}

impl PartialEq for SharedMachine {
    fn eq(&self, other: &Self) -> bool {
        self.digest() == other.digest()
    }
}

impl Eq for SharedMachine {}
