//! Simulation, settings and attacks for PBFT.

pub(crate) mod adapter;
mod attacks;
mod explore;
pub mod setup;
