//! Simulation, attacks and display for HotStuff.

mod board;
pub(crate) mod describe;
mod explore;
mod attacks;
pub(crate) mod messages;
pub(crate) mod phases;
pub(crate) mod present;
mod rival;
pub mod setup;
pub(crate) mod adapter;
