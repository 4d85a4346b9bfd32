//! The executor, which runs any protocol: [`DurableExecutor`] on the caller's storage, and its in-memory wrappers.

mod applier;
mod cluster;
mod durable;
mod memory;
mod on_disk;
mod stop;

pub use applier::LogApplier;
pub use cluster::MemoryCluster;
pub use durable::{
    ApplyHook, ClientResponse, DurableExecutor, FinishedBatch, FrozenState, Hook, MAX_BACKLOG_BYTES, Outbox, Outgoing,
    TaskQueue,
};
pub use memory::{Executor, Output};
pub use stop::StopReason;
