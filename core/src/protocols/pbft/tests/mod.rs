//! Tests of PBFT: the claims of the paper, each rule on and off, and random runs.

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
