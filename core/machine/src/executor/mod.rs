//! The executor, which runs any protocol: [`DurableExecutor`] on the caller's storage, and its in-memory wrappers.
//!
//! `durable` holds a message until its write is durable, runs the state machine at once or later, and drops input while
//! too much work is pending. `stop` lists the reasons for which a node stops.
//!
//! | wrapper | disk | used by |
//! | --- | --- | --- |
//! | `RecordingExecutor` in `quorumscope-core` adds records, a clock and signature checks | the caller's | native nodes and browser tabs |
//! | `lab/sim/src/sim/execute.rs` adds records, digests, checkers and attacks | simulated | the laboratory |
//! | [`Executor`] completes each write within the step | memory | [`MemoryCluster`], twins and benchmarks |
//! | none | simulated | the groups of federation and shards, and the test clusters |
//!
//! Only the model checker interprets effects itself, because it needs hashable states.

mod applier;
mod cluster;
mod durable;
mod memory;
mod on_disk;
mod stop;

pub use applier::{ApplyEntry, LogApplier};
pub use cluster::MemoryCluster;
pub use durable::{
    ApplyHook, ClientResponse, DurableExecutor, FinishedBatch, FrozenState, Hook, MAX_BACKLOG_BYTES, Outbox, Outgoing,
    TaskQueue,
};
pub use memory::{Executor, Output};
pub use stop::StopReason;
