//! Browser tabs as nodes of a Raft cluster.
//!
//! Nothing here does I/O. The tab's worker, the native node and `quorumscope serve` each own one of these types, give it
//! frames and time, and carry out what it returns:
//!
//! - [`tab::Tab`] is a node in a browser. It stores one frame for each turn (`journal`).
//! - [`member::Member`] joins any node to the room: a tab, or a native node that takes tabs.
//! - [`host::Host`] admits tabs and decides who votes ([`policy`]).
//!
//! All three talk through a relay that they do not trust. [`trust`] says who is who, [`frame`] is what the relay sees,
//! `channel` seals what it carries, and [`message`] is what the seals hold.
//!
//! Caveats: Raft believes its voters, so a tab that was given a vote can harm the cluster. A tab notices a rollback of
//! its store only if a running peer remembers a later frame. Read `trust` next.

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
