//! The types of the fields of a [`Config`](crate::Config).

#[doc(inline)]
pub use {
    crate::setup::config::{Cluster, Consensus, InitialRole, Local},
    quorumscope_core::crypto::PublicKey,
    quorumscope_core::protocols::raft::Profile,
};
