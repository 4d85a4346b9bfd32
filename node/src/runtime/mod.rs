//! The runtime that every kind of node shares.
//!
//! A node consists of one event loop, which drives one replica for each consensus group, and a writer thread for each
//! store. Killing it drops the loop and all writes that have not started, leaving only the stores.
//!
//! Start reading at `event_loop`, then `replica`. `driver` connects a replica to the core's
//! [`Driver`](quorumscope_core::driver::Driver), which makes the decisions. `launch` starts a node with one group, and
//! `groups` one with many. `hosted` starts the nodes of a cluster that runs in one process. `machine_thread` runs an
//! application's state machine.
//!
//! `admin`, `health`, `metrics` and `offline` are the operations that the library and the servers share.
//!
//! A state machine reaches the loop behind one dynamic call, so the loop is compiled once for each protocol. Shards and
//! federation add an `Extension`, which the loop calls once per turn.

pub mod admin;
pub mod byzantine;
mod callers;
mod checkpoints;
mod driver;
mod error;
mod event_loop;
pub mod exports;
pub mod failed_snapshots;
pub mod groups;
pub mod handle;
pub mod health;
pub mod hooks;
pub mod hosted;
mod launch;
mod machine;
pub mod machine_thread;
#[cfg(feature = "metrics")]
pub mod metrics;
mod monitor;
pub mod observed;
pub mod offline;
mod operator;
mod own_loss;
pub mod packet;
mod protocols;
mod relay;
mod repair;
mod replica;
mod replicas;
mod requests;
pub mod settings;
mod shared_log;
pub mod signatures;
mod symptoms;
pub mod tabs;
mod timing;
pub mod verification;

pub use error::{NodeError, StartError, StopReason};
pub use event_loop::{Event, Extension, RunningNode};
pub(crate) use launch::open_on;
pub use launch::{NodeSettings, OpenedNode, Options, open, open_store, start_relayed};
pub use machine::{Machine, StateCopy};
pub use monitor::Tracing;
pub use packet::GroupId;
pub use replica::Replica;
pub use replicas::Replicas;
