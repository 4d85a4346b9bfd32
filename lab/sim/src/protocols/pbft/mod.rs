//! Simulation, attacks and display for PBFT.

pub(crate) mod adapter;
mod attacks;
pub(crate) mod batches;
pub(crate) mod describe;
mod explore;
pub(crate) mod messages;
pub(super) mod new_view;
#[cfg(test)]
pub(crate) mod paper_tests;
pub(crate) mod phases;
pub(crate) mod picture;
pub(crate) mod present;
pub mod setup;
pub(crate) mod tally;
pub(crate) mod variables;
