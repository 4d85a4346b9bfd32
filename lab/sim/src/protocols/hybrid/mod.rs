//! Simulation, attacks and display for the hybrid protocol.

pub(crate) mod adapter;
mod attacks;
pub(crate) mod describe;
mod explore;
pub(crate) mod messages;
pub(crate) mod phases;
mod picture;
pub(crate) mod present;
pub mod setup;
mod tally;
