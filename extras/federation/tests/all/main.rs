//! Black-box tests of a federation and of a sharded cluster, on real processes.
//!
//! They need an executable with the feature `federation`. No test asserts a time. On a loaded machine an election can
//! happen at any moment, and the tests allow for that.

mod agents;
mod commands;
mod effects;
mod faults;
mod federation;
mod groups;
mod guards;
mod monitoring;
mod regions;
mod shards;
mod voters;
