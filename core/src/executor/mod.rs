//! The executor that runs a node, and its wrappers.
//!
//! - [`DurableExecutor`] carries out a protocol's effects. It passes each write to the caller, and holds a message until
//!   the write that it depends on is durable.
//! - [`Executor`] wraps it with a store in memory. A [`MemoryCluster`] connects several of them in one process.
//! - [`RecordingExecutor`] wraps it with records, a clock and signature verification.

#[cfg(test)]
mod durable_tests;
mod recording;
#[cfg(test)]
mod snapshot_tests;
#[cfg(test)]
mod tests;

pub use quorumscope_machine::executor::*;
pub use recording::{Clock, LiveApplier, NodeReport, Recorder, RecordingExecutor};
