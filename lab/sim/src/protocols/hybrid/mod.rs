//! Simulation, settings and attacks for the hybrid protocol.

pub(crate) mod adapter;
mod attacks;
mod explore;
pub mod setup;
