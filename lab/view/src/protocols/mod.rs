//! The text and display data of each protocol.
//!
//! There is one directory for each protocol in [`with_protocols!`](quorumscope_core::with_protocols).

pub(crate) mod hotstuff;
pub(crate) mod hybrid;
pub(crate) mod paxos;
pub(crate) mod pbft;
pub(crate) mod raft;
pub(crate) mod replica;

#[cfg(test)]
mod paper_tests;
