//! The parts that the Byzantine protocols share.
//!
//! Up to f = ⌊(n−1)/3⌋ voters may do anything; quorums of ⌊(n+f)/2⌋ + 1 share an honest one
//! ([`quorum`](crate::quorum)). Requests are signed by their clients ([`Bundle`]), ordered in batches ([`Batch`]),
//! executed as entries of a log that is identical at all honest nodes, and answered by each of them ([`Reply`]): a
//! client accepts f+1 equal answers. Every statement is signed; signatures are listed by
//! [`Protocol::claims`](crate::protocol::Protocol::claims) and verified by the executor before a protocol sees the
//! message.
//!
//! Read `batch` and `pool` next, then `kernel`. `evidence` proves that a node has lied.

pub mod batch;
pub mod certificate;
pub mod checkpoint;
pub mod epoch;
pub mod evidence;
pub(crate) mod kernel;
pub mod log_time;
mod note;
pub(crate) mod persist;
pub mod pool;
pub mod signed;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
pub mod transfer;

use core::fmt::Debug;
use std::sync::Arc;

pub use batch::Batch;
pub use certificate::Certificate;
pub use checkpoint::{Checkpoint, Checkpoints, StableCheckpoint};
pub use log_time::Tolerance;
pub use note::Note;
pub use pool::Pool;
pub use reply::{Replies, Reply};
pub use request::Bundle;
pub use transfer::{Chunk, FetchChunk, Transfer};

pub use crate::client::{reply, request, session};
use crate::crypto::Signer;
use crate::types::NodeId;

/// Provides signing keys. The laboratory has the keys of all its nodes, and a native node has only its own.
pub trait Signers: Debug + Send + Sync {
    /// The signer of this node. `None` if this process lacks the key; the node then stays silent.
    fn signer(&self, node: NodeId) -> Option<Arc<dyn Signer>>;
}
