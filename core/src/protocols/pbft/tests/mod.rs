//! PBFT tests: properties from the paper, each rule enabled and disabled, and randomized runs.

mod arbitrary;
mod cluster;
mod evidence;
mod byzantine;
mod liveness;
mod paper;
mod restart;
mod runs;
mod safety;
mod traps;
