//! Browser tabs as nodes of a Raft or PBFT cluster.
//!
//! This crate does no I/O. The tab's worker, the native node and `quorumscope serve` each own one of the following
//! types, feed it frames and the time, and execute its output:
//!
//! - [`tab::Tab`] is a node in a browser. It persists one frame per turn of its event loop (`journal`).
//! - [`member::Member`] connects a node to the room. The node is a tab, or a native node that accepts tabs as peers.
//! - [`host::Host`] admits tabs and decides who votes ([`policy`]).
//!
//! All three communicate through an untrusted relay. [`trust`] defines identities, [`frame`] the relay protocol,
//! `channel` the end-to-end encryption, and [`message`] the encrypted payloads. [`pbft`] adds signatures, epochs and
//! attacks.
//!
//! Caveats: Raft trusts its voters, so a malicious voting tab can harm the cluster. A tab detects a rollback of its
//! store only if a running peer remembers a later frame. Read `trust` next.
//!
//! # Examples
//!
//! A new tab signs the relay's challenge to enter a room. Real keys, secrets, seeds and challenges must be random.
//!
//! ```
//! use quorumscope_core::types::MonoTime;
//! use quorumscope_tabs::frame::{self, DownFrame, UpFrame};
//! use quorumscope_tabs::tab::{Input, Tab};
//! use quorumscope_tabs::trust::{Invitation, Key, Room};
//!
//! let room = Room::new("relay token", &Key::new([1; 32]).public());
//! // A real caller persists `_write` before the first turn.
//! let (mut tab, _write) = <Tab>::start(Invitation { room, secret: [2; 16] }, Vec::new(), [3; 32], MonoTime(0));
//!
//! let challenge = [4; 32];
//! tab.push(Input::Frame(frame::encode(&DownFrame::Challenge(challenge)).to_vec()));
//! assert!(tab.begin_turn(MonoTime(0)).is_none(), "a tab has no Raft state to persist before admission");
//! let output = tab.end_turn();
//!
//! let Some(UpFrame::Enter(registration)) = frame::decode::<UpFrame>(&output.frames[0]) else {
//!     panic!("expected a registration");
//! };
//! assert!(registration.is_valid(&challenge, "relay token"));
//! assert!(!registration.is_valid(&challenge, "another token"));
//! ```

mod channel;
pub mod endpoint;
pub mod frame;
pub mod host;
mod journal;
pub mod member;
pub mod message;
pub mod pace;
pub mod pbft;
pub mod policy;
pub mod tab;
#[cfg(test)]
mod tests;
pub mod trust;
