//! Simulation, checkers and display for Multi-Paxos.

mod board;
mod checks;
pub(crate) mod describe;
mod explore;
pub(crate) mod messages;
pub(crate) mod phases;
pub(crate) mod present;
pub mod setup;
pub(crate) mod adapter;
#[cfg(test)]
mod tests;
