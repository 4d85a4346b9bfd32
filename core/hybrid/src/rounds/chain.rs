//! The hash chain of batches.
//!
//! The chain starts after a base with a known hash. A replica retains acknowledged links after truncating them, so that
//! they can be fetched by hash. They may have been prepared on another replica, in which case a later leader needs
//! their contents.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::types::Sequence;

use super::link::{ChainLink, Mark};

/// A sequence of consecutive links after `base`.
#[derive(Clone, Debug)]
pub(super) struct Chain {
    base: Sequence,
    base_hash: Hash256,
    links: VecDeque<Arc<ChainLink>>,
    /// Links that were truncated after they were acknowledged.
    retained: Vec<Arc<ChainLink>>,
}

impl Chain {
    pub(super) fn with_base(base: Sequence, base_hash: Hash256) -> Self {
        Self { base, base_hash, links: VecDeque::new(), retained: Vec::new() }
    }

    /// The sequence number of the last link.
    pub(super) fn last_sequence(&self) -> Sequence {
        Sequence(self.base.0 + self.links.len() as u64)
    }

    /// The hash of the last link, which covers the whole chain.
    pub(super) fn tip_hash(&self) -> Hash256 {
        self.links.back().map_or(self.base_hash, |link| link.hash())
    }

    fn position(&self, sequence: Sequence) -> Option<usize> {
        usize::try_from(sequence.0.checked_sub(self.base.0 + 1)?).ok()
    }

    pub(super) fn get(&self, sequence: Sequence) -> Option<&Arc<ChainLink>> {
        self.links.get(self.position(sequence)?)
    }

    /// The hash of the history up to `sequence`, if the chain covers it.
    pub(super) fn hash_at(&self, sequence: Sequence) -> Option<Hash256> {
        if sequence == self.base { Some(self.base_hash) } else { self.get(sequence).map(|link| link.hash()) }
    }

    /// Whether the history identified by `mark` is a prefix of the chain.
    pub(super) fn contains(&self, mark: &Mark) -> bool {
        self.hash_at(mark.sequence) == Some(mark.hash)
    }

    /// Appends a link. Returns false if it does not continue the chain.
    pub(super) fn push(&mut self, link: Arc<ChainLink>) -> bool {
        let continues = link.sequence() == self.last_sequence().next() && link.previous() == self.tip_hash();
        if continues {
            self.links.push_back(link);
        }
        continues
    }

    /// Removes the links after `after`. Retains and returns the removed links up to `acknowledged`.
    pub(super) fn truncate(&mut self, after: Sequence, acknowledged: Option<Sequence>) -> Vec<Arc<ChainLink>> {
        let first_index = self.position(after.next()).unwrap_or(0).min(self.links.len());
        let mut retained: Vec<Arc<ChainLink>> = self.links.drain(first_index..).collect();
        retained.retain(|link| acknowledged.is_some_and(|through| link.sequence() <= through));
        self.retained.extend(retained.iter().cloned());
        retained
    }

    /// Restores a retained link during recovery.
    pub(super) fn restore_retained(&mut self, link: Arc<ChainLink>) {
        self.retained.push(link);
    }

    /// Drops the retained links up to `committed`, because a conflicting history can no longer be chosen there.
    pub(super) fn drop_retained_through(&mut self, committed: Sequence) {
        self.retained.retain(|link| link.sequence() > committed);
    }

    /// Drops the links up to `through`. If the chain's hash there is not `hash`, resets the chain to an empty one with
    /// that base.
    pub(super) fn drop_through(&mut self, through: Sequence, hash: Hash256) {
        if through <= self.base {
            return;
        }
        if self.hash_at(through) == Some(hash) {
            let count = self.position(through).map_or(0, |index| index + 1);
            self.links.drain(..count.min(self.links.len()));
        } else {
            self.links.clear();
        }
        self.base = through;
        self.base_hash = hash;
        self.drop_retained_through(through);
    }

    /// The links after `after`, in order.
    pub(super) fn links_after(&self, after: Sequence) -> impl Iterator<Item = &Arc<ChainLink>> {
        let first_index = self.position(after.next()).unwrap_or(0).min(self.links.len());
        self.links.range(first_index..)
    }

    /// The number of links, including truncated ones that are retained.
    #[cfg(test)]
    pub(super) fn stored_links(&self) -> usize {
        self.links.len() + self.retained.len()
    }

    /// All links, including truncated ones that are retained.
    #[cfg(test)]
    pub(super) fn all_links(&self) -> impl Iterator<Item = &Arc<ChainLink>> {
        self.retained.iter().chain(&self.links)
    }

    fn find_by_hash(&self, hash: Hash256) -> Option<&Arc<ChainLink>> {
        self.retained.iter().chain(&self.links).find(|link| link.hash() == hash)
    }

    /// The links after `after` that lead to `hash`, including truncated ones. `None` if one is missing.
    pub(super) fn path_to(&self, mut hash: Hash256, after: Sequence) -> Option<Vec<Arc<ChainLink>>> {
        let mut path = Vec::new();
        loop {
            let link = self.find_by_hash(hash)?;
            if link.sequence() <= after {
                return None;
            }
            hash = link.previous();
            path.push(Arc::clone(link));
            if link.sequence() == after.next() {
                path.reverse();
                return Some(path);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_base::types::{Term, WallTime};
    use quorumscope_bft::Batch;

    use super::*;

    /// `count` links from the term `origin` that continue `chain`.
    fn build_links(origin: u64, chain: &Chain, count: u64) -> Vec<Arc<ChainLink>> {
        let mut previous = chain.tip_hash();
        let mut links = Vec::new();
        for sequence in (chain.last_sequence().0 + 1..).take(count as usize) {
            let batch = Batch::new(Some(WallTime(sequence)), Vec::new());
            let link = Arc::new(ChainLink::new(Term(origin), Sequence(sequence), previous, batch));
            previous = link.hash();
            links.push(link);
        }
        links
    }

    #[test]
    fn truncated_acked_links_are_kept_until_settled() {
        let mut chain = Chain::with_base(Sequence(0), Hash256::ZERO);
        let old_links = build_links(1, &chain, 4);
        for link in &old_links {
            assert!(chain.push(Arc::clone(link)));
        }

        // A later term replaces all links but the first.
        assert_eq!(chain.truncate(Sequence(1), Some(Sequence(3))).len(), 2, "the fourth was never acknowledged");
        let new_links = build_links(2, &chain, 2);
        for link in &new_links {
            assert!(chain.push(Arc::clone(link)));
        }

        // The acknowledged links can still be fetched by hash.
        let path = chain.path_to(old_links[2].hash(), Sequence(0)).expect("all three are held");
        assert_eq!(path, old_links[..3]);
        assert_eq!(chain.path_to(old_links[2].hash(), Sequence(3)), None, "the sequence number is out of range");
        assert_eq!(chain.path_to(old_links[3].hash(), Sequence(0)), None);

        chain.drop_retained_through(Sequence(2));
        assert_eq!((chain.stored_links(), chain.path_to(old_links[2].hash(), Sequence(0))), (4, None));
    }

    #[test]
    fn push_rejects_link_not_extending_chain() {
        let mut chain = Chain::with_base(Sequence(4), Hash256([4; 32]));
        let links = build_links(1, &chain, 2);
        assert!(!chain.push(Arc::clone(&links[1])));
        let unrelated_link = ChainLink::new(Term(1), Sequence(5), Hash256::ZERO, Batch::null());
        assert!(!chain.push(Arc::new(unrelated_link)));
        assert!(chain.push(Arc::clone(&links[0])));
        chain.drop_through(Sequence(5), links[0].hash());
        assert!(chain.push(Arc::clone(&links[1])));
        chain.drop_through(Sequence(9), Hash256([9; 32]));
        assert_eq!(
            (chain.last_sequence(), chain.tip_hash(), chain.get(Sequence(9))),
            (Sequence(9), Hash256([9; 32]), None)
        );
    }
}
