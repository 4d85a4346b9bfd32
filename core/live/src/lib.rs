//! Browser tabs as nodes of a Raft cluster.
//!
//! This crate does no I/O. The tab's worker, the native node and `quorumscope serve` each own one of the following
//! types, feed it frames and the time, and execute its output:
//!
//! - [`tab::Tab`] is a node in a browser. It persists one frame per turn of its event loop (`journal`).
//! - [`member::Member`] connects a node to the room. The node is a tab, or a native node that accepts tabs as peers.
//! - [`host::Host`] admits tabs and decides who votes ([`policy`]).
//!
//! All three communicate through an untrusted relay. [`trust`] defines identities, [`frame`] the relay protocol,
//! `channel` the end-to-end encryption, and [`message`] the encrypted payloads.
//!
//! Caveats: Raft trusts its voters, so a malicious voting tab can harm the cluster. A tab detects a rollback of its
//! store only if a running peer remembers a later frame. Read `trust` next.

mod channel;
pub mod client;
pub mod endpoint;
pub mod frame;
pub mod host;
mod journal;
pub mod member;
pub mod message;
pub mod policy;
pub mod tab;
#[cfg(test)]
mod tests;
pub mod trust;
