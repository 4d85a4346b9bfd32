//! The servers of a federation and of a sharded cluster. Each of their nodes runs many Raft groups.
//!
//! [`GroupDaemon`] formats, restores and runs a node. [`federation`] and `shards` connect the state machines of
//! `quorumscope-federation` to the runtime of `quorumscope-node`. `api` adds their operations to the REST server of
//! `quorumscope-server`.

mod api;
pub mod federation;
mod group_backup;
mod group_daemon;
mod group_stores;
mod shards;

pub use group_daemon::GroupDaemon;
