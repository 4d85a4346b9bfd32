//! The wasm module of a tab in a Raft cluster.

pub mod bindings;
mod pictures;

type Protocol = quorumscope_core::protocols::raft::Raft;

fn main() {}
