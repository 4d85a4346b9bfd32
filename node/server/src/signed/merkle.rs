//! A Merkle tree over the requests of a batch, so that one signature covers entries that are verified separately.
//!
//! A path proves only that a leaf is in the tree, so siblings are hashed in sorted order and no position is needed.
//! Leaves and inner nodes have different tags (RFC 6962 §2.1).

use quorumscope_core::crypto::{Hash256, Hasher256};

const LEAF_TAG: u8 = 0;
const INNER_TAG: u8 = 1;

/// The hash that identifies an encoded request. It covers the certificate, on which the result depends.
pub(super) fn leaf_hash(certificate: &Hash256, request: &[u8]) -> Hash256 {
    Hasher256::new().update(&[LEAF_TAG]).update(&certificate.0).update(request).finish()
}

fn parent_hash(left: Hash256, right: Hash256) -> Hash256 {
    Hasher256::new().update(&[INNER_TAG]).update(&left.min(right).0).update(&left.max(right).0).finish()
}

/// The root that `path` leads to from `leaf`.
pub(super) fn root_from_path(leaf: Hash256, path: &[Hash256]) -> Hash256 {
    path.iter().copied().fold(leaf, parent_hash)
}

/// The levels of a tree, from the leaves to the root. A node without a sibling moves up unchanged.
pub(super) struct MerkleTree {
    levels: Vec<Vec<Hash256>>,
}

impl MerkleTree {
    pub(super) fn new(leaves: Vec<Hash256>) -> Self {
        let mut levels = Vec::new();
        let mut level = leaves;
        while level.len() > 1 {
            let parents = level.chunks(2).filter_map(|pair| pair.iter().copied().reduce(parent_hash)).collect();
            levels.push(level);
            level = parents;
        }
        levels.push(level);
        Self { levels }
    }

    pub(super) fn root(&self) -> Hash256 {
        self.levels.last().and_then(|level| level.first()).copied().unwrap_or(Hash256::ZERO)
    }

    /// The siblings on the way from the leaf at `position` to the root.
    pub(super) fn path(&self, position: usize) -> Vec<Hash256> {
        let mut path = Vec::new();
        for (height, level) in self.levels.iter().enumerate() {
            let ancestor = position >> height;
            if let Some(sibling) = level.get(ancestor ^ 1) {
                path.push(*sibling);
            }
        }
        path
    }
}
