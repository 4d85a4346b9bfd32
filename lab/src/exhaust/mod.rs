//! Exhaustive state search for small Raft clusters.
//!
//! A search starts from a cluster with empty logs and takes every step that is possible: any timer fires, any message
//! arrives or is lost, any disk finishes a write, any node crashes with any part of its unfinished writes, a client's
//! command reaches any leader. It ends when all states within the bounds were seen, or with a shortest counterexample.
//!
//! The search does not use `crate::sim`, because a state must not contain time, queues, records or generators. A state
//! consists of nodes with their disks (`local`) and messages in flight (`cluster`). `moves` encodes each transition as
//! a number.
//!
//! Left out: leases, check-quorum and pre-vote, which need time; reads, transfers, snapshots and membership changes.
//! Messages are delivered once.

mod bounds;
mod check;
mod cluster;
mod hash;
mod local;
mod moves;
mod search;
mod tell;
#[cfg(test)]
mod tests;

pub use bounds::{Bounds, BoundsError};
pub use check::OWN_INVARIANT;
pub use search::{Counterexample, Figures, Search, SearchStatus};
