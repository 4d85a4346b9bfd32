//! The native node: runs a consensus protocol on a real machine.
//!
//! The core's [`DurableExecutor`](quorumscope_core::executor::DurableExecutor) executor implements the protocol's
//! contract without I/O. This crate supplies the clocks, storage and networking.
//!
//! - [`Daemon`] is a key-value server. [`GroupDaemon`] serves a [`federation`] or a sharded cluster.
//! - [`Node`] embeds a node in a program. A [`Handle`] sends it requests, and [`Hooks`] receive its events.
//! - [`Host`] runs the web app's cluster in one process.
//!
//! # Layers
//!
//! Each layer is a directory and imports only the layers listed before it.
//!
//! 1. `os`: clocks, random bytes and locks.
//! 2. `storage`: the [`Store`], its files and its writer thread.
//! 3. `setup`: [`config`], [`keys`], [`token`], [`tls`], [`backup`] and [`advice`].
//! 4. `net`: connections to [`peers`] and to the relay.
//! 5. `node`: the event loop of one key-value node.
//! 6. [`groups`]: multiple Raft groups in one process, and the event loops for federated and sharded clusters.
//! 7. `server`: the [`api`], [`telemetry`], and the daemons that combine all layers.
//!
//! # Time
//!
//! A node reads two local clocks: a monotonic clock that includes time spent suspended, for deadlines, and the wall
//! clock, for log time. The global time in its records is a local estimate: the wall-clock time at startup, relative to
//! the cluster's epoch, plus the monotonic time elapsed since. Nodes in one process share one estimate. Estimates on
//! different machines differ as much as their wall clocks do.
//!
//! # Examples
//!
//! Start a single-node cluster with an in-memory store, write a key and read it back.
//!
//! ```no_run
//! use quorumscope_core::protocols::raft::{AllOn, Config};
//! use quorumscope_core::{machine::kv::Operation, protocol::ReadConsistency, types::NodeId};
//! use quorumscope_node::{Clock, MemoryStore, Node, NodeSettings, ProposeError, random_seed};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let id = NodeId(1);
//! let config = Config::new(vec![id], AllOn);
//! let clock = Clock::since_epoch(0);
//! let settings = NodeSettings { node: id, cluster: 9, config, relay: None, seed: random_seed()?, clock };
//! let node = Node::start(settings, MemoryStore::formatted(9, id, &[id]))?;
//!
//! // The node rejects writes until it has elected itself.
//! let set = || Operation::Set { key: "x".into(), value: "1".into() };
//! while let Err(ProposeError::NotLeader { .. }) = node.execute(set(), None).await {
//!     tokio::time::sleep(std::time::Duration::from_millis(10)).await;
//! }
//! assert_eq!(node.read("x".into(), ReadConsistency::Index).await?.value.as_deref(), Some("1"));
//! node.stop().await;
//! # Ok(())
//! # }
//! ```

pub mod groups;
mod net;
mod node;
mod os;
mod server;
mod setup;
mod storage;

pub use groups::federation;
pub use net::link::RelayAddress;
pub use net::peers;
pub use node::handle::{Commit, Commits, Compacted, ExecuteResponse, Handle, Session, SessionRequest};
pub use node::hooks::{Hooks, NoHooks};
pub use node::keys::{GetResponse, ListResponse, UpdateResponse};
pub use node::observed::{Counters, LATENCY_BOUNDS_US, Observation, TraceSpan};
pub use node::propose::{ProposeError, ProposeResponse};
pub use node::replica::change::VoterChange;
pub use node::settings::ROOM;
pub use node::{DaemonError, Node, NodeSettings, StartError};
pub use os::clock::{Clock, unix_now_us};
pub use os::entropy::{EntropyError, random_seed, random_token};
pub use quorumscope_core::executor::NodeReport;
pub use server::daemon::{Daemon, RetiredState};
pub use server::group_daemon::GroupDaemon;
pub use server::host::{Host, HostError, HostSettings, Presenter, TabSettings, Tabs, qr_code};
pub use server::{api, telemetry};
pub use setup::kind::ClusterKind;
pub use setup::{advice, backup, config, keys, tls, token};
pub use storage::disk::{
    Damage, Disk, DiskFaults, DiskSettings, DiskStore, DiskUsage, Identity, NEWEST_FORMAT, OLDEST_FORMAT, OpenedStore,
    RepairRejection, SharedLog, StorableState, repair,
};
pub use storage::store::{MemoryStore, Store, StoreError};
