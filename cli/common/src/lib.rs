//! The code that the commands of `quorumscope` share with the commands in `extras/`.
//!
//! A command is a module with a type `Arguments`, and a function `run` that returns an exit code or a
//! [`Failure`](failure::Failure). The helpers that `serve` needs too are in `quorumscope-cli-system` and
//! `quorumscope-serve`, which build without the simulator. The npm package's wasm build omits sockets and threads.

#[cfg(not(target_family = "wasm"))]
pub mod connection;
pub mod failure;
pub mod input;
#[cfg(not(target_family = "wasm"))]
pub mod parallel;
pub mod report;
#[cfg(not(target_family = "wasm"))]
pub mod runtime;
pub mod table;
