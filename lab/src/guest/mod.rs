//! Runs a program of the user as the nodes of a cluster.
//!
//! The program speaks Maelstrom's JSON lines. This module does no I/O: it reaches each process through [`Guest`].
//! [`run()`] plays the network and the clients, and writes a [`journal`]. It judges nothing but the form of the lines.
//! A run records its requests and faults as a [`Scenario`], which [`shrink()`] shortens.
//!
//! Left out: crashes and duplicates, because these nodes have no disk and their clients have no sessions.

mod clients;
mod draw;
mod file;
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

pub use draw::Faults;
pub use run::{CannotJudge, Ran, run};
pub use scenario::{Action, MAX_NODES, MAX_UNTIL, Mishap, Scenario, Step};
pub use shrink::{Trial, shrink};

/// The most bytes that a node may write in one step or in one second. A [`Guest`] need not keep more.
pub const FLOOD_BYTES: usize = 32 << 20;

/// One process of the user's program.
pub trait Guest {
    /// Moves the node's clock to `now`, gives it the input, and returns what it has written since the last step.
    fn step(&mut self, now: Time, input: Input<'_>) -> Output;

    /// Stops or continues a node that also runs between its steps. A paused node gets no steps.
    fn set_paused(&mut self, _paused: bool) {}
}

/// What a step gives to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input<'a> {
    /// Only the time.
    Nothing,
    /// A line for stdin, without its line feed.
    Line(&'a str),
    /// The end of stdin. Most programs then exit, and flush their output.
    End,
}

/// What a step of a node yields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Output {
    /// New bytes on stdout. They may end inside a line.
    pub stdout: Vec<u8>,
    /// New bytes on stderr. They may end inside a line.
    pub stderr: Vec<u8>,
    /// When the node needs a step even without input.
    pub next: Option<Time>,
    /// Why the node can take no further step.
    pub trouble: Option<Trouble>,
}

/// Why a node can take no further step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// It exited with this code.
    Exited(i32),
    /// This signal ended it.
    Killed(i32),
    /// It computed for this many seconds of CPU time, and never waited or read a clock.
    Loops(u64),
    /// It made this many system calls in one step, and never waited.
    NeverWaits(u64),
    /// It wrote more than [`FLOOD_BYTES`] in one step.
    Floods,
    /// It does what virtual time cannot follow. The text continues a sentence that begins with the node's name.
    Unsupported(String),
}
