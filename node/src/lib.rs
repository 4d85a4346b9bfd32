//! The native node: runs a protocol on a real machine.
//!
//! This crate supplies the clocks, the store and the connections. It keeps the same contract as the simulator and
//! publishes the same records.
//!
//! - [`Daemon`] is a server: it joins a node with its `disk`, its [`peers`], its [`api`] and its [`telemetry`].
//! - [`Node`] runs an event loop and a `writer` thread. A [`Handle`] sends it requests, and [`Hooks`] hear of changes.
//! - `executor` turns effects into writes, messages and records, and `gateway` turns requests into proposals. Neither
//!   does I/O.
//! - [`groups`] runs many Raft groups with any state machine in one process.
//! - [`federation`] is a server that runs agents on three such groups.
//! - [`shards`] is a server that divides keys among many such groups.
//! - [`config`], [`keys`], [`token`] and [`tls`] say who a node is and whom it trusts.
//! - [`Host`] runs the page's cluster in one process. Its nodes talk through the relay (`link`).
//!
//! **Time.** A node reads two clocks of its own: a monotonic one that counts suspend, for
//! deadlines, and the wall clock, for log time. The global time of its records is its own
//! estimate: its wall clock when it started, since the cluster's epoch, carried on by the
//! monotonic clock. Nodes of one process share one estimate; those of several machines differ as
//! much as their wall clocks do.

pub mod api;
pub mod backup;
mod client;
mod clock;
pub mod config;
mod daemon;
mod disk;
mod entropy;
mod executor;
pub mod federation;
mod gateway;
pub mod groups;
mod handle;
mod hooks;
mod host;
pub mod keys;
mod link;
mod monitor;
mod node;
mod observed;
pub mod peers;
mod propose;
mod protocols;
mod secret;
pub mod shards;
mod signatures;
mod store;
pub mod telemetry;
pub mod tls;
pub mod token;
mod writer;

pub use clock::{Clock, unix_now_us};
pub use daemon::{Daemon, DaemonError, ROOM, Retired};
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
