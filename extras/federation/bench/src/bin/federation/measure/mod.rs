//! Benchmarks. Those of the detector and the topology use simulated time, so their results are machine-independent.

pub mod detector;
pub mod scheduler;
pub mod topology;
