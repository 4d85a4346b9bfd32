//! Consensus protocols as deterministic state machines.
//!
//! This crate does no I/O and reads no clock. An *executor* passes each input to a node and carries out
//! the effects that the node returns. Start with [`protocol`], then read [`protocols::raft`].
//!
//! # Example
//!
//! A Raft cluster of one node elects itself and commits a command. The loop stands in for a disk.
//! `examples/own_io/` runs a cluster over files and sockets.
//!
//! ```
//! use quorumscope_core::entry::Proposal;
//! use quorumscope_core::executor::DurableExecutor;
//! use quorumscope_core::machine::{kv::KeyValue, session::Sessions};
//! use quorumscope_core::membership::Membership;
//! use quorumscope_core::protocol::{Input, Outcome, Role};
//! use quorumscope_core::protocols::raft::{AllOn, Config, Raft};
//! use quorumscope_core::storage::DiskImage;
//! use quorumscope_core::types::{ClientId, NodeId, Now, RequestNumber};
//!
//! let id = NodeId(1);
//! let seed = 7;
//! let mut now = Now::default();
//! let mut disk = DiskImage::formatted(1, id, Membership::from_voters(vec![id]));
//! disk.incarnation.0 += 1;
//! let config = Config::new(vec![id], AllOn);
//! let machine = Sessions::<KeyValue>::default();
//! let mut node = DurableExecutor::<Raft, _>::recover(&config, id, &disk, machine, (), seed, now);
//!
//! // Time is an input: jump to the election timeout.
//! now.mono = node.next_deadline().expect("a voter has an election timer");
//! let command = Proposal::open_session(ClientId(1), RequestNumber(1));
//!
//! for input in [Input::DeadlineReached, Input::Propose(vec![command])] {
//!     node.step(now, input);
//!     while let Some(last) = node.last_pending_write() {
//!         for write in node.outbox.writes.drain(..) {
//!             disk.apply(&write)?;
//!         }
//!         node.step(now, Input::Written(last));
//!     }
//! }
//!
//! assert_eq!(node.protocol().role(), Role::Leader);
//! assert!(matches!(node.outbox.responses[0].outcome, Outcome::Applied { .. }));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Layers
//!
//! Each layer imports only the layers before it. Layers 1 and 2 are re-exported from `quorumscope-base`, layer 3 from
//! `quorumscope-bft`, layer 4 from `quorumscope-machine`, and each protocol from its own crate.
//!
//! 1. Data: [`types`], [`entry`], [`log`], [`membership`], [`storage`], [`crypto`], [`tree`], [`rules`].
//!    [`clocks`] computes the time that a majority confirms. [`sim`] has simulated clocks, disks and an event
//!    queue.
//! 2. [`protocol`]: the interface between a node and its executor.
//! 3. [`replica`]: code shared by the Byzantine protocols.
//! 4. [`machine`]: state machines and client sessions.
//! 5. [`protocols`]: one module for each protocol, and the protocol registry. [`adversary`] forges their messages.
//! 6. [`event`], [`record`], [`wire`]: protocol-independent types for observers. [`client`] is the session client.
//! 7. [`executor`]: runs a node, in memory or on storage that the caller provides.
//! 8. [`driver`]: a node's decisions around its executor: retries, forwarding, readiness and low disk space.

// Tests may use `unwrap`. Protocol code must use `expect` and state why the value is present.
#![warn(clippy::unwrap_used)]

pub mod adversary;
pub mod client;
pub mod driver;
pub mod event;
pub mod executor;
pub mod protocols;
pub mod record;
pub mod recovery;
#[cfg(test)]
mod tests;
pub mod wire;

#[doc(inline)]
pub use quorumscope_base::{
    clocks, conviction, crypto, digest, entry, log, membership, protocol, quorum, readable, rng, rules, sim, snapshot,
    storage, tree, types, usage,
};
#[doc(inline)]
pub use quorumscope_machine::{edge, machine};

/// Building blocks shared by the Byzantine fault-tolerant protocols. [`quorumscope_bft`] has an overview.
pub mod replica {
    #[doc(inline)]
    pub use quorumscope_bft::{
        Batch, Bundle, Certificate, Checkpoint, CheckpointVotes, Chunk, FetchChunk, KernelEvent, Pool, Probe,
        ReplicaEvent, Reply, ReplyQuorum, Signers, StableCheckpoint, Tolerance, batch, bundle_claims, certificate,
        checkpoint, epoch, evidence, log_time, pool, probe, receipt, reply, request, session, signed, transfer,
    };
}

/// Utilities for the other crates of this workspace. They are not part of the API, and may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use quorumscope_base::small_sort;
    pub use quorumscope_machine::paged;
}
