//! The native node: runs a protocol on a real machine.
//!
//! This crate supplies the clocks, the store and the connections. It keeps the same contract as the simulator and
//! publishes the same records.
//!
//! - `executor` turns effects into writes, messages and records, without I/O.
//! - `node` is the owner's handle, and `node/life` the event loop.
//! - `hooks` and `propose` are the interface for embedding programs.
//! - `store` holds the state that survives a restart, currently in memory.
//! - `link` keeps the connection to the relay.
//! - `host` owns the nodes of a process and executes commands.
//!
//! **Time.** A node reads two clocks of its own: a monotonic one that counts suspend, for
//! deadlines, and the wall clock, for log time. The global time of its records is its own
//! estimate: its wall clock when it started, since the cluster's epoch, carried on by the
//! monotonic clock. Nodes of one process share one estimate; those of several machines differ as
//! much as their wall clocks do.
//!
//! Not implemented: a log on disk, and direct connections between nodes.

pub mod api;
pub mod backup;
mod client;
mod clock;
pub mod config;
mod disk;
mod entropy;
mod executor;
#[allow(dead_code)]
mod handle;
mod hooks;
mod host;
pub mod keys;
mod link;
mod node;
mod observed;
pub mod peers;
mod propose;
mod secret;
mod store;
pub mod telemetry;
pub mod tls;
pub mod token;
mod writer;

pub use clock::{Clock, unix_now_us};
pub use disk::{
    Damage, Disk, DiskFaults, DiskSettings, DiskStore, Durable, Identity, NEWEST_FORMAT, Refusal, Usage, repair,
};
pub use entropy::{NoEntropy, random_seed, random_token};
pub use executor::Report;
pub use handle::{Commit, Commits, Compacted, Executed, FORMAT_KEY, Handle, InSession, Session};
pub use hooks::{Hooks, NoHooks};
pub use host::{Host, HostError, HostSettings};
pub use link::Address;
pub use node::{Node, NodeSettings, StartError};
pub use observed::{Counters, LATENCY_BOUNDS_US, Observed, Span};
pub use propose::{Placed, ProposeError};
pub use store::{MemoryStore, Store, StoreError};
