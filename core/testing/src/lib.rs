//! Test support for all crates of the workspace: keys, requests, sweeps and a simulated cluster.
//!
//! This crate is only a dev-dependency. It re-exports the modules `testing` of `quorumscope-base` and
//! `quorumscope-bft`, which hold the parts that those crates' own tests and the protocols' adapters need.

#![allow(missing_docs, reason = "test code")]

pub mod cluster;
pub mod epochs;
pub mod evidence;
pub mod executor;
pub mod guides;
mod keys;
pub mod properties;

pub use keys::RealKeys;
pub use quorumscope_base::property_config;
pub use quorumscope_base::testing::*;
pub use quorumscope_bft::testing::{self as adapters, TestKeys};
