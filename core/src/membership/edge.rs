//! Which part of the state does an edge hold?
//!
//! The membership lists each edge with its ranges. [`crate::edge`] explains what an edge receives.

use std::hash::{Hash as _, Hasher as _};

use serde::{Deserialize, Serialize};

use crate::digest::Chain;
use crate::types::{Digest, NodeId};

/// Most ranges that one node subscribes to: they travel in each configuration.
pub const MAX_RANGES: usize = 256;

/// A node with a subscription.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Edge {
    /// Who.
    pub node: NodeId,
    /// What of the state it holds, as [`range_of`](crate::machine::range_of) names it; sorted, each once.
    pub ranges: Vec<u64>,
}

impl Edge {
    /// A node that holds these ranges.
    #[must_use]
    pub fn new(node: NodeId, ranges: impl IntoIterator<Item = u64>) -> Self {
        Self { node, ranges: crate::few::distinct(ranges) }
    }

    /// Names the subscription: nodes with the same ranges have the same one.
    #[must_use]
    pub fn subscription(&self) -> Digest {
        let mut chain = Chain::new();
        self.ranges.hash(&mut chain);
        Digest(chain.finish())
    }

    /// Whether there are ranges, and not too many, sorted and each once.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        !self.ranges.is_empty() && self.ranges.len() <= MAX_RANGES && self.ranges.is_sorted_by(|a, b| a < b)
    }
}
