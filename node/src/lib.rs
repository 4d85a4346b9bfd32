//! The native node: runs a protocol on a real machine.
//!
//! The core's [`Durable`](quorumscope_core::executor::Durable) executor keeps the protocol's contract without I/O. This
//! crate supplies the clocks, the store and the connections.
//!
//! - [`Daemon`] is a key-value server. [`GroupDaemon`] serves a [`federation`] or a sharded cluster.
//! - [`Node`] embeds a node in a program. A [`Handle`] sends it requests, and [`Hooks`] hear of changes.
//! - [`Host`] runs the page's cluster in one process.
//!
//! # Layers
//!
//! Each layer is a folder, and imports only the layers before it.
//!
//! 1. `os`: clocks, random bytes and locks.
//! 2. `storage`: the [`Store`], its files and its writer thread.
//! 3. `setup`: [`config`], [`keys`], [`token`], [`tls`], [`backup`] and [`advice`].
//! 4. `net`: the links to the [`peers`] and to the relay.
//! 5. `node`: the event loop of one key-value node.
//! 6. [`groups`]: many Raft groups in one process, and the event loops of a federation and of shards.
//! 7. `server`: the [`api`], [`telemetry`], and the programs that join all layers.
//!
//! **Time.** A node reads two clocks of its own: a monotonic one that counts suspend, for
//! deadlines, and the wall clock, for log time. The global time of its records is its own
//! estimate: its wall clock when it started, since the cluster's epoch, carried on by the
//! monotonic clock. Nodes of one process share one estimate; those of several machines differ as
//! much as their wall clocks do.

pub mod groups;
mod net;
mod node;
mod os;
mod server;
mod setup;
mod storage;

pub use groups::federation;
pub use net::link::Address;
pub use net::peers;
pub use node::handle::{Commit, Commits, Compacted, Executed, FORMAT_KEY, Handle, InSession, Session};
pub use node::hooks::{Hooks, NoHooks};
pub use node::keys::{Found, Listed, Updated};
pub use node::observed::{Counters, LATENCY_BOUNDS_US, Observed, Span};
pub use node::propose::{Placed, ProposeError};
pub use node::replica::change::VoterChange;
pub use node::settings::ROOM;
pub use node::{DaemonError, Node, NodeSettings, StartError};
pub use os::clock::{Clock, unix_now_us};
pub use os::entropy::{NoEntropy, random_seed, random_token};
pub use quorumscope_core::executor::Report;
pub use server::daemon::{Daemon, Retired};
pub use server::group_daemon::GroupDaemon;
pub use server::host::{Host, HostError, HostSettings, Presenter, TabSettings, Tabs, qr_code};
pub use server::{api, telemetry};
pub use setup::sort::Sort;
pub use setup::{advice, backup, config, keys, tls, token};
pub use storage::disk::{
    Damage, Disk, DiskFaults, DiskSettings, DiskStore, Durable, Identity, NEWEST_FORMAT, Opened, Refusal, SharedLog,
    Usage, repair,
};
pub use storage::store::{MemoryStore, Store, StoreError};
