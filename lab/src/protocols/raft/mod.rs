//! Simulation and display for Raft.

mod basis;
pub(crate) mod describe;
mod explore;
mod hunt;
pub(crate) mod messages;
pub(crate) mod phases;
pub(crate) mod present;
mod reasons;
mod rounds;
pub mod setup;
pub(crate) mod subject;
mod why;
