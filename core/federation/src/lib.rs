//! Agents that survive their machines.
//!
//! Three consensus groups of the core carry a federation. The *cluster group* decides which nodes are up and which node
//! runs which agent. The *data group* holds each agent's history. A third group stores programs. This crate does
//! no I/O and reads no clock.
//!
//! [`shard`] partitions keys and values over many groups. It shares only helpers with the rest.
//!
//! Each layer imports only the layers before it.
//!
//! 1. [`types`] and [`rules`].
//! 2. [`scheduler`], [`detector`], [`topology`], [`join`] and [`agent`].
//! 3. The state machines: [`cluster`] and [`data`].
//! 4. [`node`]: a host, a failure detector, and the leader's work. [`backup`] joins copies of the state machines.
//! 5. [`process`]: all that a node decides about its peers, its clients' calls and its disk.
//!
//! The crate `quorumscope-federation-lab` simulates and checks all of this.

// Tests may; other code says with `expect` why the value is there.
#![warn(clippy::unwrap_used)]

pub mod agent;
pub mod backup;
pub mod cluster;
pub mod data;
pub mod detector;
pub mod join;
pub mod node;
pub mod process;
pub mod rules;
pub mod scheduler;
pub mod shard;
mod tell;
pub mod topology;
pub mod types;

#[cfg(test)]
#[path = "../../../tests/sweep.rs"]
mod sweep;
