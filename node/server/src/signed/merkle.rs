//! A Merkle tree over the requests of a batch, so that one signature covers entries that are verified separately.
//!
//! A path proves only that a leaf is in the tree, so siblings are hashed in sorted order and no position is needed.
//! Leaves and inner nodes have different tags (RFC 6962 §2.1).

use quorumscope_core::crypto::{Hash256, Hasher256};

/// The hash that identifies an encoded request. It covers the certificate, on which the result depends.
pub(super) fn leaf(certificate: &Hash256, request: &[u8]) -> Hash256 {
    Hasher256::new().update(&[0]).update(&certificate.0).update(request).finish()
}

fn parent(one: Hash256, other: Hash256) -> Hash256 {
    Hasher256::new().update(&[1]).update(&one.min(other).0).update(&one.max(other).0).finish()
}

/// The root that `path` leads to from `leaf`.
pub(super) fn root_of(leaf: Hash256, path: &[Hash256]) -> Hash256 {
    path.iter().copied().fold(leaf, parent)
}

/// The levels of a tree, from the leaves to the root. A node without a sibling moves up unchanged.
pub(super) struct MerkleTree(Vec<Vec<Hash256>>);

impl MerkleTree {
    pub(super) fn new(leaves: Vec<Hash256>) -> Self {
        let above = |level: &Vec<Hash256>| {
            let parents = level.chunks(2).filter_map(|pair| pair.iter().copied().reduce(parent));
            (level.len() > 1).then(|| parents.collect())
        };
        Self(std::iter::successors(Some(leaves), above).collect())
    }

    pub(super) fn root(&self) -> Hash256 {
        self.0.last().and_then(|level| level.first()).copied().unwrap_or(Hash256::ZERO)
    }

    /// The siblings on the way from the leaf at `position` to the root.
    pub(super) fn path(&self, position: usize) -> Vec<Hash256> {
        self.0.iter().enumerate().filter_map(|(height, level)| level.get((position >> height) ^ 1).copied()).collect()
    }
}
