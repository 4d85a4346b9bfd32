//! Exhaustive state search (model checking) for small Raft clusters.
//!
//! The search starts from a cluster with empty logs and takes every enabled transition: a timer fires, a message is
//! delivered or lost, a disk completes a write, a node crashes with any prefix of its pending writes on disk, or a
//! leader receives a client command. The search ends after visiting all states within the bounds, or with a shortest
//! counterexample.
//!
//! The search does not use `crate::sim`, because a state must not contain time, queues, records or RNGs. A state
//! consists of nodes with their disks (`local`) and messages in flight (`cluster`). `moves` encodes each transition as
//! a number.
//!
//! Not modelled: leases, check-quorum and pre-vote, which need time; reads, leadership transfers, snapshots, membership
//! changes and message duplication.

mod bounds;
mod check;
mod cluster;
mod describe;
mod hash;
mod local;
mod moves;
mod search;
#[cfg(test)]
mod tests;

pub use bounds::{Bounds, BoundsError};
pub use check::OWN_INVARIANT;
pub use search::{Counterexample, Search, SearchStats, SearchStatus};
