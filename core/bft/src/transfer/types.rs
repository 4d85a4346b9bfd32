//! The inputs and results of a transfer, as a protocol sees them.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::types::{NodeId, TimeDelta};

use crate::StableCheckpoint;

/// The settings of a transfer.
#[derive(Clone, Copy, Debug, Default)]
pub struct TransferSettings {
    /// The size limit of a response with several parts, in bytes.
    pub chunk_bytes: u32,
    /// The shortest timeout of a request.
    pub retry: TimeDelta,
    /// Whether responses are checked against their hashes. Only the simulator turns this off.
    pub verifies: bool,
}

/// A checkpoint to fetch.
#[derive(Clone, Debug)]
pub struct Target {
    pub proof: Arc<StableCheckpoint>,
    /// The hash of the history up to the checkpoint, for a protocol that chains its batches.
    pub chain: Hash256,
    /// The peers that may have the state.
    pub sources: Vec<NodeId>,
}

/// The result of receiving a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChunkOutcome {
    /// The chunk responds to no known request.
    Ignored,
    Accepted,
    /// The chunk does not match the certified hashes. Its parts are requested from another peer.
    Forged,
}
