//! Simulation, attacks and display for PBFT.

pub(super) mod board;
pub(crate) mod describe;
mod explore;
mod attacks;
pub(crate) mod messages;
pub(crate) mod phases;
pub(crate) mod present;
pub mod setup;
pub(crate) mod adapter;
