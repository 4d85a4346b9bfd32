//! The cross-crate tests: one binary, with one module per claim.

mod citations;
mod classes;
mod features;
mod fold;
mod fuzz;
mod heavy;
mod live;
mod native;
mod parity;
mod paths;
mod readme;
mod regressions;
mod snapshot;
use quorumscope_testing::sweep;
mod sweeps;
mod witness;
