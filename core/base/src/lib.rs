//! The data types, the log, quorums, snapshots and the protocol interface, which all protocols share.
//!
//! Applications depend on `quorumscope-core`, which re-exports the public parts of this crate. Start with [`protocol`].

// Tests may use `unwrap`. Protocol code must use `expect` and state why the value is present.
#![warn(clippy::unwrap_used)]

pub mod client;
pub mod clocks;
pub mod conviction;
pub mod crypto;
pub mod digest;
pub mod edge;
pub mod entry;
pub mod internal;
mod invariant;
pub mod log;
pub mod membership;
#[allow(missing_docs, reason = "exported only as part of `internal`")]
mod persist;
pub mod protocol;
pub mod quorum;
pub mod readable;
pub mod rng;
pub mod rules;
pub mod session;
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
mod waitlist;
