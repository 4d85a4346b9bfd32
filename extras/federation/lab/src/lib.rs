//! Deterministic simulations of the federation's agents and shards, and the engine that visualizes them.
//!
//! This crate does no I/O and reads no clock. Each layer imports only the layers listed before it.
//!
//! 1. [`sim`]: a simulator for many Raft groups.
//! 2. [`agents`] and [`shards`]: two simulations built on it, each with its own scripts, clients and checker.
//! 3. [`scenario`]: the file format for simulated runs.
//! 4. [`map`]: the engine of `map.html`.
//!
//! This simulator is separate from the laboratory's, in which a node has one protocol, one log and one disk.
//!
//! # Examples
//!
//! A rule's witness passes with all rules enabled. Without the rule, a paused host serves a stale read as fresh.
//!
//! ```
//! use quorumscope_federation::rules::{Rule, Rules};
//! use quorumscope_federation_lab::agents::{self, Invariant, Options, named};
//!
//! let (script, _) = named::witness(Rule::ClockPerRead);
//! assert_eq!(agents::run(&script, &Options::default()).violation, None);
//!
//! let options = Options { rules: Rules::default().without(Rule::ClockPerRead), ..Options::default() };
//! let violation = agents::run(&script, &options).violation.expect("the witness fails without its rule");
//! assert_eq!(violation.invariant, Invariant::OneReader);
//! ```

// wasm-pack builds every test target, but the unit tests need the native interpreter. `tests/browser.rs` runs in wasm.
#![cfg(not(all(test, target_family = "wasm")))]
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
use quorumscope_testing::sweep;
