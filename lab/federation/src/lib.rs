//! Deterministic simulations of the federation's agents and shards, and the engine that visualizes them.
//!
//! This crate does no I/O and reads no clock. Each layer imports only the layers listed before it.
//!
//! 1. [`sim`]: a simulator for many Raft groups.
//! 2. [`agents`] and [`shards`]: two simulations built on it, each with its own scripts, clients and checker.
//! 3. [`scenario`]: the file format for simulated runs.
//! 4. [`map`]: the engine of `map.html`.

// Only tests may unwrap. Other code uses `expect` to state why the value is present.
#![warn(clippy::unwrap_used)]

pub mod agents;
pub mod map;
pub mod scenario;
pub mod shards;
pub mod sim;

#[cfg(test)]
mod golden;
#[cfg(test)]
#[path = "../../../tests/sweep.rs"]
mod sweep;
