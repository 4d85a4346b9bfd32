//! The code that the commands of `quorumscope` share with the commands in `extras/`.
//!
//! A command is a module with a type `Arguments`, and a function `run` that returns an exit code or a
//! [`Failure`](failure::Failure). The helpers that `serve` needs too are in `quorumscope-serve`, which builds without
//! the simulator.

pub mod connection;
pub mod failure;
pub mod input;
pub mod parallel;
pub mod report;
pub mod runtime;
pub mod table;
