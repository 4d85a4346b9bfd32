//! Building blocks shared by the Byzantine fault-tolerant protocols.
//!
//! Up to f = ⌊(n−1)/3⌋ voters may behave arbitrarily. Any two quorums of ⌊(n+f)/2⌋ + 1 voters intersect in an honest
//! one (see [`quorum`](quorumscope_base::quorum)). Clients sign their requests ([`Bundle`]). Replicas order the
//! requests in batches ([`Batch`]) and execute them as entries of a log that is identical on all honest nodes. Each
//! replica sends a [`Reply`], and the client waits for f+1 matching replies.
//!
//! Every statement is signed. [`Protocol::claims`](quorumscope_base::protocol::Protocol::claims) lists the signatures
//! in a message, and the executor verifies them before it delivers the message.
//!
//! Start with `batch` and `pool`, then read `kernel`. `evidence` handles proofs of Byzantine behaviour.

// Tests may use `unwrap`. Protocol code must use `expect` and state why the value is present.
#![warn(clippy::unwrap_used)]

pub mod batch;
mod budget;
pub mod certificate;
pub mod checkpoint;
pub mod epoch;
pub mod evidence;
pub mod internal;
#[allow(missing_docs, reason = "exported only as part of `internal`")]
mod kernel;
pub mod log_time;
mod note;
pub mod pool;
pub mod probe;
pub mod receipt;
pub mod signed;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
pub mod transfer;

use core::fmt::Debug;
use std::sync::Arc;

pub use batch::Batch;
pub use certificate::Certificate;
pub use checkpoint::{Checkpoint, CheckpointVotes, StableCheckpoint};
pub use evidence::submission::bundle_claims;
pub use log_time::Tolerance;
pub use note::{KernelEvent, ReplicaEvent};
pub use pool::Pool;
pub use probe::Probe;
pub use quorumscope_base::client::{reply, request, session};
use quorumscope_base::crypto::Signer;
use quorumscope_base::types::NodeId;
pub use reply::{Reply, ReplyQuorum};
pub use request::Bundle;
pub use transfer::{Chunk, FetchChunk};

/// A source of signing keys. The simulator has the keys of all nodes, whereas a native node has only its own.
pub trait Signers: Debug + Send + Sync {
    /// Returns the signer for `node`, or `None` if this process lacks the key. A node without a key sends no messages.
    fn signer(&self, node: NodeId) -> Option<Arc<dyn Signer>>;
}
