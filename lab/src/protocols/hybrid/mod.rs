//! Simulation, attacks and display for the hybrid protocol.

mod board;
pub(crate) mod describe;
mod explore;
mod attacks;
pub(crate) mod messages;
pub(crate) mod phases;
pub(crate) mod present;
pub mod setup;
pub(crate) mod adapter;
