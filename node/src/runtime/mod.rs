//! The runtime that every kind of node shares.
//!
//! A node consists of one event loop, which drives one replica for each consensus group, and a writer thread for each
//! store. Killing it drops the loop and all writes that have not started, leaving only the stores.
//!
//! Start reading at `event_loop`, then `replica`. `gateway` converts the requests of a [`Handle`](handle::Handle) into
//! proposals, without I/O. `launch` starts a node with one group, and `groups` one with many. `hosted` starts
//! the nodes of a cluster that runs in one process.

pub mod byzantine;
mod checkpoints;
mod disk_pressure;
mod error;
mod event_loop;
mod forward;
pub mod gateway;
pub mod groups;
pub mod handle;
pub mod hooks;
pub mod hosted;
mod launch;
mod machine;
mod monitor;
pub mod observed;
pub mod packet;
mod progress;
pub mod propose;
mod protocols;
mod reclaim;
mod relay;
mod repair;
mod replica;
mod replicas;
mod reports;
mod requests;
pub mod settings;
mod shared_log;
pub mod signatures;
pub mod tabs;
pub mod tracker;
pub mod watchdog;

pub use error::{NodeError, StartError};
pub use event_loop::{Event, Extension, RunningNode};
pub use launch::{NodeSettings, OpenedNode, Options, format, open, open_store, start_relayed};
pub use machine::{Machine, StateCopy};
pub use monitor::Tracing;
pub use packet::GroupId;
pub use repair::last_members;
pub use replica::Replica;
pub use replicas::Replicas;
