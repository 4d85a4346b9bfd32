//! Simulation and settings for Raft.

pub(crate) mod adapter;
mod explore;
pub mod setup;
mod targeted_search;
