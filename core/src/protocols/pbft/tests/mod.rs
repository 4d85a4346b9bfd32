//! Does the replica do what the paper says?

mod arbitrary;
mod cluster;
mod evidence;
mod liars;
mod liveness;
mod paper;
mod restart;
mod runs;
mod safety;
mod traps;
