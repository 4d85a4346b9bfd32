//! Fault-tolerant agents: stateful programs that survive the failure of their hosts.
//!
//! A federation runs on three of the core's consensus groups. The *cluster group* decides which nodes are up and which
//! node runs which agent. The *data group* stores each agent's history. A third group stores programs. This crate does
//! no I/O and reads no clock.
//!
//! [`shard`] partitions a key-value store across many groups. It shares only helper code with the other modules.
//!
//! Each layer imports only the layers before it.
//!
//! 1. [`types`] and [`rules`].
//! 2. [`scheduler`], [`detector`], [`topology`], [`join`] and [`agent`].
//! 3. The state machines: [`cluster`] and [`data`].
//! 4. [`node`]: agent hosting, failure detection and leader duties. [`backup`] restores the state machines.
//! 5. [`process`]: a node's logic for authorizing peers, routing client calls and monitoring its disk.
//!
//! The crate `quorumscope-federation-lab` simulates and checks all of this.

// Tests may use `unwrap`; other code must use `expect` and state why the value is present.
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
