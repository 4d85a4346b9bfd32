//! The laboratory of the federation: seeded simulations of agents and of shards, and the map that draws them.
//!
//! This crate does no I/O and reads no clock. Each layer imports only the layers before it.
//!
//! 1. [`sim`]: one simulation of many Raft groups.
//! 2. [`agents`] and [`shards`]: its two uses, each with its scripts, clients and checker.
//! 3. [`scenario`]: simulated runs as files.
//! 4. [`map`]: the engine of `map.html`.

// Tests may; other code says with `expect` why the value is there.
#![warn(clippy::unwrap_used)]

pub mod agents;
pub mod map;
pub mod scenario;
pub mod shards;
pub mod sim;

#[cfg(test)]
mod golden;
#[cfg(test)]
#[path = "/tmp/probe.rs"]
mod probe;
