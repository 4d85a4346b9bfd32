//! Simulation and display for Raft.

pub(crate) mod adapter;
pub(crate) mod describe;
mod explanation;
mod explore;
pub(crate) mod messages;
#[cfg(test)]
pub(crate) mod paper_tests;
pub(crate) mod phases;
mod picture;
pub(crate) mod present;
mod rationale;
mod reasons;
mod rounds;
pub mod setup;
mod targeted_search;
pub(crate) mod variables;
