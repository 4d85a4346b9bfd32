//! The types of the fields of a [`Config`](crate::Config).

#[doc(inline)]
pub use {
    crate::setup::config::library::{Cluster, Local},
    crate::setup::config::{Consensus, InitialRole},
    quorumscope_core::crypto::PublicKey,
    quorumscope_core::protocols::raft::Profile,
};
