//! The wasm module of a tab in a PBFT cluster. It is separate, so that a phone downloads only one protocol.

pub mod bindings;
mod pictures;

type Protocol = quorumscope_tabs::pbft::Replica;

fn main() {}
