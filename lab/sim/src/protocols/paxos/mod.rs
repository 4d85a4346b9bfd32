//! Simulation, settings and checkers for Multi-Paxos.

pub(crate) mod adapter;
mod checks;
mod explore;
pub mod setup;
