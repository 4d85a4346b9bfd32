//! Runs a user's program as the nodes of a cluster.
//!
//! The program speaks Maelstrom's JSON-lines protocol. This crate does no I/O and accesses each process through
//! [`NodeUnderTest`]. [`run()`] simulates the network and the clients and writes a [`journal`]. It only checks that the
//! output is well-formed. A run records its requests and faults as a [`Scenario`], which [`shrink()`] minimizes.
//!
//! `nemesis` chooses the faults. Messages are never duplicated, because Maelstrom's clients have no sessions.

mod agenda;
mod budget;
mod clients;
mod fields;
mod file;
mod generate;
pub mod journal;
mod nemesis;
mod network;
mod output;
mod run;
mod scenario;
mod schedules;
mod shrink;
#[cfg(test)]
mod tests;
mod wire;

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{Time, TimeDelta};

pub use fields::{Field, FieldMap};
pub use generate::FaultLevel;
use journal::NodeIndex;
pub use nemesis::{Episode, FaultSource};
pub use run::{FinishedRun, RunOptions, run};
pub use scenario::{Action, CrashMode, MAX_NODES, MAX_UNTIL, MessageFault, Scenario, Step};
pub use shrink::{TrialOutcome, shrink};

/// The maximum number of bytes that a node may write in one step or in one second. A [`NodeUnderTest`] need not buffer
/// more.
pub const FLOOD_BYTES: usize = 32 << 20;

/// The virtual time that a sync takes in a run with crashes.
pub const SYNC_TIME: TimeDelta = TimeDelta::from_millis(2);

/// The machines of one run. Each has a directory that outlives its processes.
pub trait Hosts {
    /// Starts a process for `node`, which has crashed `incarnation` times. Dropping the result kills the process.
    ///
    /// # Errors
    /// Fails if the program cannot be executed.
    fn start(&mut self, node: NodeIndex, incarnation: u32) -> Result<Box<dyn NodeUnderTest>, HostError>;

    /// Discards unsynced data of a node whose process was just killed. Returns the relative path of each changed file,
    /// with the number of bytes that it lost.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    fn lose_power(&mut self, node: NodeIndex, loss: PowerLoss) -> Result<Vec<(String, u64)>, HostError>;
}

/// An error of [`Hosts`], with a message for the user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// The program cannot be executed.
    #[error("{0}")]
    Start(String),
    /// A node's directory cannot be read or written.
    #[error("{0}")]
    Storage(String),
}

/// How much unsynced data a power loss discards.
pub enum PowerLoss {
    /// Every file reverts to its last sync.
    Total,
    /// The generator decides for each sector, and for the length of each file, whether it reverts.
    Torn(Rng),
}

/// A Raft request that the nemesis reacts to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaftRequest {
    /// AppendEntries or a heartbeat.
    Append {
        /// The term that the sender leads.
        term: u64,
    },
    /// A request for a vote or a pre-vote.
    Vote,
}

/// One process of the user's program.
pub trait NodeUnderTest {
    /// Moves the node's clock to `now`, gives it the input, and returns what it has written since the last step.
    fn step(&mut self, now: Time, input: Input<'_>) -> Output;

    /// Suspends or resumes a node that also runs between steps. `step` is not called on a paused node.
    fn set_paused(&mut self, _paused: bool) {}
}

/// The input to one step of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input<'a> {
    /// No input. Only the clock advances.
    Nothing,
    /// A line for stdin, without its line feed.
    Line(&'a str),
    /// The end of stdin. Most programs then exit, and flush their output.
    End,
}

/// The output of one step of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Output {
    /// New bytes on stdout. They may end inside a line.
    pub stdout: Vec<u8>,
    /// New bytes on stderr. They may end inside a line.
    pub stderr: Vec<u8>,
    /// The time at which the node must be stepped again, even without input.
    pub next_wakeup: Option<Time>,
    /// Whether the node began to sync a file. The sync completes after [`SYNC_TIME`].
    pub began_sync: bool,
    /// The failure that stopped the node, if any.
    pub failure: Option<NodeFailure>,
}

/// A failure that stops a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeFailure {
    /// The process exited with this code.
    Exited(i32),
    /// The process was killed by this signal.
    Killed(i32),
    /// The process used this many seconds of CPU time without blocking or reading a clock.
    BusyLoop(u64),
    /// The process made this many system calls in one step without blocking.
    NeverBlocks(u64),
    /// The process wrote more than [`FLOOD_BYTES`] in one step.
    OutputFlood,
    /// The process did something that is not supported in virtual time. The text completes a sentence that begins with
    /// the node's name.
    Unsupported(String),
    /// The process did something else that prevents a verdict. The text completes a sentence in the same way, and
    /// suggests a remedy.
    Inconclusive(String),
}
