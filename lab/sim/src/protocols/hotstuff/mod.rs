//! Simulation, settings and attacks for HotStuff.

pub(crate) mod adapter;
mod attacks;
mod explore;
mod rival;
pub mod setup;
mod tail_fork;
