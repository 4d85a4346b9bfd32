//! Simulation, attacks and display for PBFT.

pub(super) mod board;
pub(crate) mod describe;
mod explore;
mod lies;
pub(crate) mod messages;
pub(crate) mod phases;
pub(crate) mod present;
pub mod setup;
pub(crate) mod subject;
