//! Runs a user's program as the nodes of a cluster.
//!
//! The program speaks Maelstrom's JSON-lines protocol. This module does no I/O and accesses each process through
//! [`NodeUnderTest`]. [`run()`] simulates the network and the clients and writes a [`journal`]. It only checks that the
//! output is well-formed. A run records its requests and faults as a [`Scenario`], which [`shrink()`] minimizes.
//!
//! Crashes and duplicated messages are not simulated, because these nodes have no disk and their clients have no
//! sessions.

mod clients;
mod file;
mod generate;
pub mod journal;
mod network;
mod output;
mod run;
mod scenario;
mod shrink;
#[cfg(test)]
mod tests;
mod wire;

use quorumscope_core::types::Time;

pub use generate::FaultLevel;
pub use run::{FinishedRun, Inconclusive, run};
pub use scenario::{Action, MAX_NODES, MAX_UNTIL, MessageFault, Scenario, Step};
pub use shrink::{Trial, shrink};

/// The maximum number of bytes that a node may write in one step or in one second. A [`NodeUnderTest`] need not buffer
/// more.
pub const FLOOD_BYTES: usize = 32 << 20;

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
    pub next: Option<Time>,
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
    Loops(u64),
    /// The process made this many system calls in one step without blocking.
    NeverWaits(u64),
    /// The process wrote more than [`FLOOD_BYTES`] in one step.
    Floods,
    /// The process did something that is not supported in virtual time. The text completes a sentence that begins with
    /// the node's name.
    Unsupported(String),
}
