//! The interface that an application implements to replicate its own state.
//!
//! `user` adapts it to the byte-level interface that executors run.

mod disk;
mod previous;

use core::time::Duration;

pub use disk::{Batch, DiskResult, DiskStateMachine, OnDisk, Position};
pub(super) use disk::{Database, ExportFn, Transaction};
pub use previous::Previous;
use quorumscope_base::types::{LogIndex, WallTime};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::encoding;
use super::fingerprint::Fingerprint;

/// An application's replicated state (Schneider, "Implementing Fault-Tolerant Services Using the State Machine
/// Approach", §1).
///
/// Every node applies the same commands in the same order, so [`apply`](Self::apply) must be deterministic: it must not
/// read a clock, random numbers, files or the iteration order of a `HashMap`. The whole state lives in memory;
/// for a database, see [`DiskStateMachine`].
///
/// Commands and outputs may be any serde types. Their [`encoding`] stores the names of fields and variants. Under a
/// Byzantine protocol, the state and the outputs must not contain a `HashMap` or `HashSet`.
///
/// # Examples
///
/// ```
/// # use quorumscope_machine as quorumscope_core;
/// use quorumscope_core::machine::{Context, StateMachine};
///
/// #[derive(Default, serde::Serialize, serde::Deserialize)]
/// struct Counter(u64);
///
/// impl StateMachine for Counter {
///     type Command = u64;
///     type Output = u64;
///
///     fn apply(&mut self, step: u64, _: &Context) -> u64 {
///         self.0 = self.0.saturating_add(step);
///         self.0
///     }
/// }
///
/// assert_eq!(Counter(40).apply(2, &Context::default()), 42);
/// assert_eq!(Counter::name(), "Counter");
/// ```
pub trait StateMachine: Snapshotter + Send + Sized + 'static {
    /// A change to the state.
    type Command: Serialize + DeserializeOwned;

    /// The result of a command. Use a `Result` for commands that the application may reject. An output that encodes to
    /// more than 4 MiB is replaced by an error.
    type Output: Serialize + DeserializeOwned;

    /// The version of the rules and the formats. Raise it in a release that changes either, and implement
    /// [`previous`](Self::previous).
    ///
    /// The new version becomes active once all voters run it, and have rehearsed its migration. Until then,
    /// [`Context::version`] is the old one, and `apply` must follow the old rules. Afterwards an older binary refuses to
    /// run.
    const VERSION: u32 = 1;

    /// Applies a committed command.
    ///
    /// After a restart, the node restores its last snapshot and applies the later commands again. A panic stops the
    /// node and leaves its data directory intact.
    fn apply(&mut self, command: Self::Command, context: &Context) -> Self::Output;

    /// Describes the version that this one upgrades from. A node refuses data of any other older version.
    #[must_use]
    fn previous() -> Option<Previous<Self>> {
        None
    }

    /// The name that identifies this state machine in data directories and to peers.
    ///
    /// The default is the type's name without its path and parameters. Override it before you rename the type.
    #[must_use]
    fn name() -> &'static str {
        short_type_name::<Self>()
    }

    /// Whether a command may make the state larger. A node that is low on disk space accepts only the other commands, and
    /// so does a Byzantine replica that has failed to save two checkpoints in a row.
    fn adds_data(_command: &Self::Command) -> bool {
        true
    }

    /// A short text for a command, such as `ann +5`. It is all that the relay and the live view learn of the command.
    ///
    /// A node that has a relay calls it in `propose`, and stores the first 128 bytes in the log with the command. After
    /// a panic, the command has no label.
    fn label(_command: &Self::Command) -> Option<String> {
        None
    }

    /// Returns a copy that later commands do not change, if making one is cheap, as with persistent data structures.
    ///
    /// Another thread then serializes the copy. By default the node serializes the state itself between two commands,
    /// and applies none meanwhile.
    fn freeze(&self) -> Option<Self> {
        None
    }

    /// The log time at which [`expire`](Self::expire) has work to do, if any. It is called after every command.
    fn next_expiry(&self) -> Option<WallTime> {
        None
    }

    /// Removes everything that expires at or before `now`. All nodes call it at the same position in the log, before
    /// any later command.
    fn expire(&mut self, _now: WallTime) {}

    /// Like [`expire`](Self::expire) at `context.time`, which it calls by default. Implement it instead to see the
    /// active version, or to tell subscribers what has expired: they receive the returned outputs.
    fn on_expiry(&mut self, context: &Context) -> Vec<Self::Output> {
        self.expire(context.time);
        Vec::new()
    }

    // Only `OnDisk` overrides the remaining items.

    #[doc(hidden)]
    const IS_ON_DISK: bool = false;

    #[doc(hidden)]
    fn in_transaction(&mut self, _work: &mut dyn FnMut(&mut dyn Transaction<Self>) -> DiskResult) -> DiskResult {
        Err("the state machine is not an `OnDisk`".into())
    }

    #[doc(hidden)]
    fn as_database(&self) -> Option<&dyn Database> {
        None
    }

    #[doc(hidden)]
    fn as_database_mut(&mut self) -> Option<&mut dyn Database> {
        None
    }
}

fn short_type_name<T>() -> &'static str {
    let path = core::any::type_name::<T>().split('<').next().unwrap_or_default();
    path.rsplit("::").next().unwrap_or_default()
}

/// The position of a command in the log, which is the same on every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Context {
    /// The index of the command's log entry. Indexes increase, but not every entry is a command.
    pub index: LogIndex,
    /// The log time in microseconds since the Unix epoch. It never decreases. Use it instead of the system clock.
    pub time: WallTime,
    /// The active [version](StateMachine::VERSION). During an upgrade, and in a replay of older commands, it is the
    /// previous one.
    pub version: u32,
}

impl Default for Context {
    fn default() -> Self {
        Self::new(LogIndex::ZERO, WallTime(0))
    }
}

impl Context {
    /// Creates a context of version 1, for calling [`StateMachine::apply`] in a unit test.
    #[must_use]
    pub fn new(index: LogIndex, time: WallTime) -> Self {
        Self { index, time, version: 1 }
    }

    /// Returns this context with another active version.
    #[must_use]
    pub fn with_version(self, version: u32) -> Self {
        Self { version, ..self }
    }

    /// The log time as a duration since the Unix epoch.
    #[must_use]
    pub fn unix_time(&self) -> Duration {
        Duration::from_micros(self.time.0)
    }
}

/// An error from saving or restoring a state.
pub type SnapshotError = Box<dyn core::error::Error + Send + Sync>;

/// Converts a state to a snapshot and back.
///
/// Every type that implements serde's `Serialize` and `Deserialize` implements this trait. Implement it yourself for a
/// state that wraps another in-memory store, or that is shared with the rest of the program through an `Arc`. An upgrade
/// that converts or migrates such a state also needs [`fingerprint`](Self::fingerprint) and
/// [`new_empty`](Self::new_empty).
///
/// Byzantine protocols sign snapshots, so there equal states must produce equal bytes. In your own `save`, use
/// [`encoding::encode_deterministic`].
pub trait Snapshotter {
    /// Serializes the whole state.
    ///
    /// # Errors
    /// After an error or a panic, the node keeps its log, reports the failure in its status, and tries again.
    fn save(&self) -> Result<Vec<u8>, SnapshotError>;

    /// Replaces the whole state with the output of [`save`](Self::save), which may come from another node.
    ///
    /// # Errors
    /// An error stops the node.
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError>;

    /// Summarizes the state with [`Fingerprint::of`], so that replicas can compare it. With `None`, Raft and Paxos
    /// compare only outputs, because the snapshots of equal states may differ.
    ///
    /// Under a Byzantine protocol it is part of the format, so a release that adds it needs [`Previous::converting`].
    fn fingerprint(&self) -> Option<Fingerprint> {
        None
    }

    /// Creates an empty state that shares no data, lock or file with any other. A node restores a snapshot into it, to
    /// rehearse an upgrade without touching the live state.
    #[must_use]
    fn new_empty() -> Option<Self>
    where
        Self: Sized,
    {
        None
    }

    /// Whether this is the implementation for serde types.
    #[doc(hidden)]
    fn is_serde_type(&self) -> bool {
        false
    }

    /// Like `save`, but rejects a state whose bytes may differ between nodes. `None` if `save` is hand-written.
    #[doc(hidden)]
    fn save_deterministic(&self) -> Result<Option<Vec<u8>>, SnapshotError> {
        Ok(None)
    }

    /// Restores a snapshot as an independent state. Returns `None` if `new_empty` does.
    #[doc(hidden)]
    fn restore_copy(snapshot: &[u8]) -> Result<Option<Self>, SnapshotError>
    where
        Self: Sized,
    {
        let Some(mut copy) = Self::new_empty() else { return Ok(None) };
        copy.restore(snapshot)?;
        Ok(Some(copy))
    }

    /// Converts the state to a type that lacks some of its fields.
    #[doc(hidden)]
    fn drop_new_fields<Old: Serialize + DeserializeOwned>(&self) -> Result<Old, SnapshotError>
    where
        Self: Sized,
    {
        Ok(encoding::decode(&self.save()?)?)
    }
}

impl<T: Serialize + DeserializeOwned> Snapshotter for T {
    /// Verifies the round trip, because a loss must not come to light only after the log has been compacted.
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        Ok(encoding::encode_checked(self)?)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        *self = encoding::decode_lossless(snapshot)?;
        Ok(())
    }

    fn fingerprint(&self) -> Option<Fingerprint> {
        Fingerprint::of(self)
    }

    fn save_deterministic(&self) -> Result<Option<Vec<u8>>, SnapshotError> {
        Ok(Some(encoding::encode_deterministic(self)?))
    }

    fn is_serde_type(&self) -> bool {
        true
    }

    fn restore_copy(snapshot: &[u8]) -> Result<Option<Self>, SnapshotError> {
        Ok(Some(encoding::decode_lossless(snapshot)?))
    }

    fn drop_new_fields<Old: Serialize + DeserializeOwned>(&self) -> Result<Old, SnapshotError> {
        Ok(encoding::drop_new_fields(self)?)
    }
}
