//! Edge nodes and their key range subscriptions.
//!
//! The membership lists each edge with its ranges. [`crate::edge`] explains what an edge receives.

use serde::{Deserialize, Serialize};

use crate::types::{Digest, NodeId};

/// The maximum number of ranges per edge. The limit exists because every configuration lists all ranges.
pub const MAX_RANGES: usize = 256;

/// A node with a subscription.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Edge {
    /// The edge's node id.
    pub node: NodeId,
    /// The subscribed ranges, as computed by `range_of`. Sorted and free of duplicates.
    pub ranges: Vec<u64>,
}

impl Edge {
    /// Creates an edge that subscribes to `ranges`, which are sorted and deduplicated.
    #[must_use]
    pub fn new(node: NodeId, ranges: impl IntoIterator<Item = u64>) -> Self {
        Self { node, ranges: crate::small_sort::distinct(ranges) }
    }

    /// A digest that identifies the subscription. It depends only on the ranges.
    #[must_use]
    pub fn subscription(&self) -> Digest {
        Digest::of(&self.ranges)
    }

    /// Whether there are 1 to `MAX_RANGES` ranges, sorted and free of duplicates.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        !self.ranges.is_empty() && self.ranges.len() <= MAX_RANGES && self.ranges.is_sorted_by(|a, b| a < b)
    }
}
