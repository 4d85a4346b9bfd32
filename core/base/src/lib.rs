//! The data types, the protocol interface, the state machines and the executors that all protocols share.
//!
//! Applications depend on `quorumscope-core`, which re-exports every module but [`internal`] and `testing`. Start with
//! [`protocol`].

// Tests may use `unwrap`. Protocol code must use `expect` and state why the value is present.
#![warn(clippy::unwrap_used)]

pub mod client;
pub mod clocks;
pub mod conviction;
pub mod crypto;
pub mod digest;
pub mod edge;
pub mod entry;
pub mod executor;
pub mod internal;
mod invariant;
pub mod log;
pub mod machine;
pub mod membership;
pub mod paged;
pub mod protocol;
pub mod quorum;
pub mod readable;
pub mod replica;
pub mod rng;
pub mod rules;
pub mod sim;
mod sink;
pub mod small_sort;
pub mod snapshot;
pub mod storage;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod tree;
pub mod types;
pub mod usage;
