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
//!
//! # Examples
//!
//! The cluster group's state machine places a new agent on the only node. In a running cluster, the commands come from
//! the Raft log.
//!
//! ```
//! use quorumscope_core::crypto::PublicKey;
//! use quorumscope_core::types::{LogIndex, NodeId, WallTime};
//! use quorumscope_federation::cluster::{ClusterGroup, Command, Spec};
//! use quorumscope_federation::join::{Applicant, Genesis, Permissions};
//! use quorumscope_federation::rules::Rules;
//! use quorumscope_federation::types::{AgentId, NodeKind, NodeProfile, ProcessId, Resources, Zone};
//!
//! let node = NodeId(1);
//! let capacity = Resources { cpu_milli: 1_000, memory_mib: 512 };
//! let profile = NodeProfile { zone: Zone(1), kind: NodeKind::Voter, capacity };
//! let founders = vec![Applicant { node, key: PublicKey([0; 32]), profile, permissions: Permissions::ALL }];
//! let mut group = ClusterGroup::new(&Genesis { nonce: 1, founders, topology: None }, Rules::default());
//!
//! let need = Resources { cpu_milli: 100, memory_mib: 16 };
//! let spec = Spec { name: "visits".into(), program: "counter".into(), need, replicas: 1, ..Spec::default() };
//! group.execute(LogIndex(1), WallTime(0), Some(Command::Up(node, ProcessId::default())))?;
//! group.execute(LogIndex(2), WallTime(0), Some(Command::Spawn(vec![spec])))?;
//! assert_eq!(group.state().agents[&AgentId(1)].holder(), Some(node));
//! # Ok::<(), quorumscope_federation::cluster::ClusterRejection>(())
//! ```

// Tests may use `unwrap`; other code must use `expect` and state why the value is present.
#![warn(clippy::unwrap_used)]

pub mod agent;
pub mod backup;
pub mod cluster;
pub mod data;
mod describe;
pub mod detector;
pub mod join;
pub mod node;
pub mod process;
pub mod rules;
pub mod scheduler;
pub mod shard;
#[cfg(test)]
mod testing;
pub mod topology;
pub mod types;

#[cfg(test)]
use quorumscope_testing::sweep;
