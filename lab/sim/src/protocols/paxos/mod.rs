//! Simulation, checkers and display for Multi-Paxos.

pub(crate) mod adapter;
mod board;
mod checks;
pub(crate) mod describe;
mod explore;
pub(crate) mod messages;
pub(crate) mod phases;
mod picture;
pub(crate) mod present;
pub mod setup;
mod tally;
#[cfg(test)]
mod tests;
