//! Replicates your own state machine under Raft, Multi-Paxos, PBFT, HotStuff or a hybrid, which runs a Byzantine
//! protocol of two rounds through the leader and switches to PBFT under attack.
//!
//! Implement [`StateMachine`], start a [`Node`] on each machine, and call [`propose`](Handle::propose) on any of them.
//! The node supplies the log and the snapshots on disk, mutual TLS between peers, and exactly-once retries. The state
//! itself lives in memory, or in your database: see [`DiskStateMachine`].
//!
//! Start with the [`tutorial`].
//!
//! # Examples
//!
//! [`testing::TestCluster`] runs real nodes in one process.
//!
//! ```
//! use quorumscope_node::{Context, ProtocolKind, StateMachine, testing::TestCluster};
//!
//! #[derive(Default, serde::Serialize, serde::Deserialize)]
//! struct Counter(u64);
//!
//! impl StateMachine for Counter {
//!     type Command = u64;
//!     type Output = u64;
//!
//!     fn apply(&mut self, step: u64, _: &Context) -> u64 {
//!         self.0 += step;
//!         self.0
//!     }
//! }
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = TestCluster::start(ProtocolKind::Raft, 3, Counter::default).await?;
//! assert_eq!(cluster.node(0).propose(5).await?.output, 5);
//! assert_eq!(cluster.node(2).read(|counter| counter.0).await?, 5);
//! # Ok(())
//! # }
//! ```
//!
//! In production, build each node's configuration with [`Config::new`] or [`Config::generate`], call [`Node::init`]
//! once, and then [`Node::start`] on every start.
//!
//! With a [`Relay`], a browser shows the running cluster. `quorumscope-lab` runs the same state machine in a deterministic
//! simulator, under crashes and partitions.
//!
//! # Features
//!
//! Both are enabled by default.
//!
//! - `metrics`: `Handle::register_metrics`, for Prometheus.
//! - `wss`: relays at `wss://` URLs, which are verified against the system's root certificates.

#[macro_use]
mod doctest;

// Each layer imports only the layers listed before it. The hidden ones are public only for our servers, and may
// change in any release.
#[doc(hidden)]
pub mod os;

#[doc(hidden)]
pub mod storage;

#[doc(hidden)]
pub mod setup;

#[doc(hidden)]
pub mod net;

#[doc(hidden)]
pub mod runtime;

mod node;
#[cfg(test)]
use quorumscope_testing::sweep;

pub use node::backup::Retired;
pub use node::error::{Rejection, RequestError, UnknownOutcome};
pub use node::handle::{Applied, Handle, MAX_COMMAND_BYTES};
pub use node::replay::ReplayReport;
pub use node::status::{PeerStatus, Status};
pub use node::subscription::{Expiry, Subscription, SubscriptionError, Update};
pub use node::{Node, config, testing};
#[cfg(feature = "metrics")]
pub use prometheus_client;
pub use quorumscope_core::machine::{
    Batch, Context, DiskResult, DiskStateMachine, EncodingError, Fingerprint, OnDisk, Position, Previous,
    SnapshotError, Snapshotter, StateMachine, encoding,
};
pub use quorumscope_core::protocol::Role;
pub use quorumscope_core::types::{LogIndex, NodeId, Term, TimeDelta, WallTime};
#[doc(inline)]
pub use {
    quorumscope_core::driver::Stall,
    quorumscope_core::protocols::hybrid::threat::Level as ThreatLevel,
    quorumscope_core::record::Stage,
    runtime::hooks::Hooks,
    runtime::observed::{Counters, LATENCY_BOUNDS_US},
    runtime::{NodeError, StopReason},
    setup::backup::application::Backup,
    setup::config::{Config, ConfigError, Member, ProtocolKind, Relay},
    setup::keys::{Authority, ClusterPlan, KeysError, SecretKey},
    setup::tls::Credentials,
    storage::store::StoreError,
};

/// The details within [`KeysError`] and [`StoreError`].
pub mod causes {
    #[doc(inline)]
    pub use {
        super::os::entropy::EntropyError,
        super::setup::secret::KeyFileError,
        super::storage::disk::{Damage, RepairRejection},
        quorumscope_core::snapshot::LogBase,
        quorumscope_core::storage::LogGap,
    };
}

// The file is a symbolic link into `docs/`, which `cargo package` replaces with a copy.
#[cfg(any(doc, doctest))]
#[doc = include_str!("../tutorial.md")]
pub mod tutorial {}
