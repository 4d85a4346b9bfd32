//! The key-value server behind `quorumscope node` and `quorumscope serve`. It runs on the runtime of `quorumscope-node`.
//!
//! - [`Daemon`] is a key-value node with a REST API.
//! - [`Node`] is a key-value node without a REST API. A [`Handle`] sends it requests.
//! - [`Host`] runs the web app's cluster in one process. [`DaemonHost`] lets the web app control daemons.
//!
//! The modules that are hidden from this documentation are public only for `quorumscope-federation-server`, which builds
//! its own REST APIs from them.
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
//! use quorumscope_server::{Clock, MemoryStore, Node, NodeSettings, ProposeError, random_seed};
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

pub mod api;
#[doc(hidden)]
pub mod daemon;
mod daemon_host;
mod host;
mod kv;
pub mod signed;
mod tabs;
pub mod telemetry;

pub use daemon::{Daemon, RetiredState};
pub use daemon_host::{DaemonHost, ProcessAction, ProcessRequest};
pub use host::{Host, HostError, HostSettings, Presenter, TabSettings, Tabs, qr_code};
pub use kv::{Commit, Commits, Compacted, ExecuteResponse, GetResponse, Handle, ListResponse, Node, UpdateResponse};
pub use quorumscope_core::driver::ProposeError;
pub use quorumscope_node::net::link::RelayAddress;
pub use quorumscope_node::os::clock::{Clock, unix_now_us};
pub use quorumscope_node::os::entropy::{EntropyError, random_seed, random_token};
pub use quorumscope_node::runtime::byzantine::change::VoterChange;
pub use quorumscope_node::runtime::settings::ROOM;
pub use quorumscope_node::runtime::{NodeError, NodeSettings};
pub use quorumscope_node::setup::kind::ClusterKind;
pub use quorumscope_node::setup::{advice, backup, config, credential, keys, tls, token};
pub use quorumscope_node::storage::disk::{DiskFaults, NEWEST_FORMAT, OLDEST_FORMAT};
pub use quorumscope_node::storage::store::{MemoryStore, StoreError};
