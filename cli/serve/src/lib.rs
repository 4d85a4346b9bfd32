//! The `serve` command, and the helpers that it shares with the other commands of `quorumscope`.
//!
//! This crate does not depend on the simulator, the analyzer or NATS, so `./run` starts native nodes before those are
//! compiled. Start with [`serve`].

pub mod page;
pub mod process;
pub mod serve;
