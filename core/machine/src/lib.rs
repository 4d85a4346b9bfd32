//! State machines, client sessions, the encoding of their state, and the executor that runs them with any protocol.
//!
//! Applications depend on `quorumscope-core`, which re-exports the public parts of this crate. Start with [`machine`].

// Tests may use `unwrap`. Protocol code must use `expect` and state why the value is present.
#![warn(clippy::unwrap_used)]

pub mod edge;
pub mod executor;
pub mod machine;
pub mod paged;
