//! Simulation and display for Raft.

mod rationale;
pub(crate) mod describe;
mod explore;
mod targeted_search;
pub(crate) mod messages;
pub(crate) mod phases;
pub(crate) mod present;
mod reasons;
mod rounds;
pub mod setup;
pub(crate) mod adapter;
mod explanation;
