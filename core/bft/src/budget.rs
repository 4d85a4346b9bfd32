//! The limit on the bytes that one peer can request.
//!
//! A request of a few bytes can cause a response of a megabyte, so a Byzantine peer could use up a replica's processor
//! and uplink. All responses to a peer therefore share one leaky bucket, and a request is ignored while that is full.
//! An honest peer repeats its request, or sends it to another replica.
//!
//! The bucket holds the bytes of one second and twice the state being served, which allows for the hashes. An honest
//! state transfer fetches each item once, so it runs at the speed of the link.

use quorumscope_base::tree::StateTree;
use quorumscope_base::types::{MonoTime, NodeId, TimeDelta};

use crate::{Chunk, FetchChunk};

/// The cost of any request, for the votes and certificates in its response.
const REQUEST_COST_BYTES: u64 = 256;

#[derive(Clone, Copy, Debug)]
struct Bucket {
    peer: NodeId,
    bytes: u64,
    drained_at: MonoTime,
}

/// The bytes that a replica has recently sent in response to each peer. Only peers with a registered key get a bucket.
#[derive(Clone, Debug)]
pub struct ResponseBudget {
    bytes_per_second: u64,
    /// The size of the largest state served so far.
    state_bytes: u64,
    buckets: Vec<Bucket>,
}

impl ResponseBudget {
    /// Creates a budget of which no peer has used anything.
    pub fn new(bytes_per_second: u32) -> Self {
        Self { bytes_per_second: bytes_per_second.into(), state_bytes: 0, buckets: Vec::new() }
    }

    /// Returns whether to respond to a request of `peer`. The response may overdraw the budget, so none is too large.
    pub fn admit(&mut self, now: MonoTime, peer: NodeId) -> bool {
        let Some(bucket) = self.buckets.iter_mut().find(|bucket| bucket.peer == peer) else {
            self.buckets.push(Bucket { peer, bytes: REQUEST_COST_BYTES, drained_at: now });
            return true;
        };

        let elapsed = now - bucket.drained_at;
        let drained_bytes = elapsed.0.saturating_mul(self.bytes_per_second) / TimeDelta::from_secs(1).0;
        if drained_bytes > 0 {
            bucket.bytes = bucket.bytes.saturating_sub(drained_bytes);
            bucket.drained_at = now;
        }

        let capacity = self.bytes_per_second + 2 * self.state_bytes;
        if bucket.bytes >= capacity {
            return false;
        }
        bucket.bytes += REQUEST_COST_BYTES;
        true
    }

    /// Counts the `bytes` of a response to `peer`.
    pub fn charge(&mut self, peer: NodeId, bytes: u64) {
        if let Some(bucket) = self.buckets.iter_mut().find(|bucket| bucket.peer == peer) {
            bucket.bytes += bytes;
        }
    }

    /// Builds the response to an admitted request for parts of `tree`, and counts it.
    pub fn serve_chunk(
        &mut self,
        peer: NodeId,
        fetch: &FetchChunk,
        tree: Option<&StateTree>,
        chunk_bytes: u32,
    ) -> Chunk {
        let chunk = fetch.respond(tree, chunk_bytes);
        self.state_bytes = self.state_bytes.max(tree.map_or(0, StateTree::bytes));
        self.charge(peer, chunk.data.len() as u64);
        chunk
    }
}
