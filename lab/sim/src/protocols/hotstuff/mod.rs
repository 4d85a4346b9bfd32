//! Simulation, attacks and display for HotStuff.

pub(crate) mod adapter;
mod attacks;
mod board;
pub(crate) mod describe;
mod explore;
pub(crate) mod messages;
pub(crate) mod phases;
mod picture;
pub(crate) mod present;
mod rival;
pub mod setup;
mod tail_fork;
mod tally;
