//! The laboratory of the federation: seeded simulations of agents and of shards, and the map that draws them.
//!
//! This crate does no I/O and reads no clock. Each layer imports only the layers before it.
//!
//! 1. [`agents`] and [`shards`]: the two simulations, each with its scripts, clients and checker.
//! 2. [`scenario`]: simulated runs as files.
//! 3. [`map`]: the engine of `map.html`.

// Tests may; other code says with `expect` why the value is there.
#![warn(clippy::unwrap_used)]

pub mod agents;
pub mod map;
pub mod scenario;
pub mod shards;

#[cfg(test)]
mod golden;
#[cfg(test)]
#[path = "../../../tests/sweep.rs"]
mod sweep;
