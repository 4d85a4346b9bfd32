//! Ready-made executors for running a node.
//!
//! - [`Executor`] holds one node of any protocol, with its store and state machine in memory. It executes each effect
//!   synchronously. A [`MemoryCluster`] connects several of them in one process.
//! - [`DurableExecutor`] runs a node on a real disk. It passes each write to the caller, and holds a message until the
//!   write that it depends on is durable.
//! - [`RecordingExecutor`] is a durable node that also publishes records.

#[cfg(test)]
mod durable_tests;
mod recording;
#[cfg(test)]
mod snapshot_tests;
#[cfg(test)]
mod tests;

pub use quorumscope_base::executor::*;
pub use recording::{Clock, NodeReport, Recorder, RecordingExecutor};
