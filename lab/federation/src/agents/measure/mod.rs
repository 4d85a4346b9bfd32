//! Measurements. The detector's and the topology's are in simulated time, so each machine gets the same figures.

pub mod detector;
pub mod scheduler;
pub mod topology;
