//! The interface that an application implements to replicate its own state.
//!
//! `user` adapts it to the byte-level interface that executors run.

use core::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::encoding;
use crate::types::{LogIndex, WallTime};

/// An application's replicated state (Schneider, "Implementing Fault-Tolerant Services Using the State Machine
/// Approach", §2).
///
/// Every node applies the same commands in the same order, so [`apply`](Self::apply) must be deterministic: it must not
/// read a clock, random numbers, files or the iteration order of a `HashMap`. The whole state lives in memory.
///
/// Commands and outputs may be any serde types. Their [`encoding`] stores the names of fields and variants.
///
/// # Examples
///
/// ```
/// # use quorumscope_base as quorumscope_core;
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

    /// Whether to skip a committed command that cannot be decoded.
    ///
    /// By default the node stops at such a command and keeps its data. It may come from a newer version, whose nodes
    /// apply it, so skipping it would make the replicas diverge.
    ///
    /// Under a Byzantine protocol, a faulty voter could use this to stop every node. Set the constant there if all
    /// nodes always run the same version of `Command`.
    const SKIP_UNKNOWN_COMMANDS: bool = false;

    /// Applies a committed command.
    ///
    /// After a restart, the node restores its last snapshot and applies the later commands again. A panic stops the
    /// node and leaves its data directory intact.
    fn apply(&mut self, command: Self::Command, context: &Context) -> Self::Output;

    /// The name that identifies this state machine in data directories and to peers.
    ///
    /// The default is the type's name without its path and parameters. Override it before you rename the type.
    #[must_use]
    fn name() -> &'static str {
        let path = core::any::type_name::<Self>().split('<').next().unwrap_or_default();
        path.rsplit("::").next().unwrap_or_default()
    }

    /// Whether a command may make the state larger. A node that is low on disk space accepts only the other commands.
    fn adds_data(_command: &Self::Command) -> bool {
        true
    }

    /// Returns a copy that later commands do not change, if making one is cheap, as with persistent data structures.
    ///
    /// Another thread then serializes the copy. By default the node serializes the state itself between two commands,
    /// and does nothing else meanwhile.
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
}

/// The position of a command in the log, which is the same on every node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Context {
    /// The index of the command's log entry. Indexes increase, but not every entry is a command.
    pub index: LogIndex,
    /// The log time in microseconds since the Unix epoch. It never decreases. Use it instead of the system clock.
    pub time: WallTime,
}

impl Context {
    /// Creates a context, for calling [`StateMachine::apply`] in a unit test.
    #[must_use]
    pub fn new(index: LogIndex, time: WallTime) -> Self {
        Self { index, time }
    }

    /// The log time as a duration since the Unix epoch.
    #[must_use]
    pub fn unix_time(&self) -> Duration {
        Duration::from_micros(self.time.0)
    }
}

/// An error from saving or restoring a state. It stops the node.
pub type SnapshotError = Box<dyn core::error::Error + Send + Sync>;

/// Converts a state to a snapshot and back.
///
/// Every type that implements serde's `Serialize` and `Deserialize` implements this trait. Implement it yourself for a
/// state that wraps another in-memory store, that is shared with the rest of the program through an `Arc`, or that must
/// read the snapshots of its earlier versions.
///
/// Equal states must produce equal bytes, because replicas compare them. The functions of [`encoding`] ensure that.
pub trait Snapshotter {
    /// Serializes the whole state.
    ///
    /// # Errors
    /// An error stops the node before it compacts its log, so no data is lost.
    fn save(&self) -> Result<Vec<u8>, SnapshotError>;

    /// Replaces the whole state with the output of [`save`](Self::save), which may come from another node.
    ///
    /// # Errors
    /// An error stops the node.
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError>;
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
}
