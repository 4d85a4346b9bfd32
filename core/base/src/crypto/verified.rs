//! A cache of verified claims.
//!
//! Certificates recur inside other messages: a view change repeats its sender's prepare certificates, and a proposal
//! carries the certificate that every replica has just verified. A node caches each valid claim by the hash of its
//! signer, statement and signature. Failures are not cached, because a Byzantine node could fill the cache with them.
//! Each node has its own cache for one [`Verifier`], which never changes an identity's key.

use std::collections::VecDeque;

use super::{Hash256, Hasher256, InvalidSignature, SignatureCheck, Verifier};
use crate::small_sort;

/// At least this many new claims are merged in a single pass, because each individual insertion shifts half of the
/// cache on average.
const MIN_MERGE_BATCH: usize = 8;

/// Maximum number of claims merged in one pass. This keeps the work linear in the number of claims in a message.
const MAX_MERGE_BATCH: usize = 512;

/// A bounded cache of valid claims.
#[derive(Clone, Debug)]
pub struct SignatureCache {
    capacity: usize,
    /// The hashes of the cached claims, sorted for binary search.
    known: Vec<Hash256>,
    /// The same hashes, oldest first.
    order: VecDeque<Hash256>,
    stats: CacheStats,
}

/// Cache statistics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CacheStats {
    /// The number of claims passed to the verifier.
    pub verified: u64,
    /// The number of cache hits.
    pub hits: u64,
}

impl SignatureCache {
    /// A cache of at most `capacity` claims. 0 disables it.
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        Self { capacity, known: Vec::new(), order: VecDeque::new(), stats: CacheStats::default() }
    }

    /// Verifies the claims that are not cached, and caches them.
    ///
    /// # Errors
    /// The verifier's error for the first invalid claim. No claim is then added to the cache.
    pub fn check(&mut self, verifier: &dyn Verifier, claims: &[SignatureCheck]) -> Result<(), InvalidSignature> {
        if self.capacity == 0 {
            self.stats.verified += claims.len() as u64; // a `usize` always fits in a `u64`
            return verifier.verify(claims);
        }
        let names: Vec<_> = claims.iter().map(cache_key).collect();
        let is_new = |name: &Hash256| self.known.binary_search(name).is_err();
        let new = names.iter().filter(|name| is_new(name)).count();
        let result = if new == 0 {
            Ok(())
        } else if new == claims.len() {
            verifier.verify(claims)
        } else {
            let left = claims.iter().zip(&names).filter(|(_, name)| is_new(name)).map(|(claim, _)| claim.clone());
            verifier.verify(&left.collect::<Vec<_>>())
        };
        self.stats.verified += new as u64;
        self.stats.hits += (claims.len() - new) as u64;
        if new > 0 && result.is_ok() {
            if new < MIN_MERGE_BATCH {
                names.into_iter().for_each(|name| self.insert(name));
            } else {
                names.chunks(MAX_MERGE_BATCH).for_each(|names| self.insert_all(names));
            }
        }
        result
    }

    /// Returns the cache statistics.
    #[must_use]
    pub fn stats(&self) -> CacheStats {
        self.stats
    }

    /// Like [`insert`](Self::insert) for a list. Claims of one list count as equally old.
    fn insert_all(&mut self, names: &[Hash256]) {
        let is_new = |name: &&Hash256| self.known.binary_search(name).is_err();
        let new = small_sort::distinct(names.iter().filter(is_new).copied());
        self.order.extend(&new);
        let excess = self.order.len().saturating_sub(self.capacity);
        let gone = small_sort::distinct(self.order.drain(..excess));
        let mut merged = Vec::with_capacity(self.order.len());
        let mut keep = |name: Hash256| {
            if gone.binary_search(&name).is_err() {
                merged.push(name);
            }
        };
        let mut new = new.into_iter().peekable();
        for known in self.known.drain(..) {
            while let Some(name) = new.next_if(|name| *name < known) {
                keep(name);
            }
            keep(known);
        }
        new.for_each(&mut keep);
        self.known = merged;
    }

    fn insert(&mut self, name: Hash256) {
        let Err(at) = self.known.binary_search(&name) else { return };
        self.known.insert(at, name);
        self.order.push_back(name);
        if self.order.len() <= self.capacity {
            return;
        }
        if let Some(oldest) = self.order.pop_front()
            && let Ok(at) = self.known.binary_search(&oldest)
        {
            self.known.remove(at);
        }
    }
}

/// The cache key of a claim. The fixed-width signer and signature come first, so the hashed bytes are unambiguous.
fn cache_key(claim: &SignatureCheck) -> Hash256 {
    Hasher256::new().update(&claim.by.bytes()).update(&claim.signature.0).update(claim.statement.bytes()).finish()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::crypto::{Domain, Ed25519Ring, Ed25519Signer, Family, Identity, Signature, Statement};
    use crate::types::NodeId;

    const DOMAIN: Domain = Domain { cluster: 1, configuration: 1, instance: 1, family: Family::HotStuff };

    fn node(number: u32) -> Identity {
        Identity::Node(NodeId(number))
    }

    fn signer(number: u32) -> Ed25519Signer {
        Ed25519Signer::new(node(number), Hash256::of(&node(number).bytes()).0)
    }

    fn ring() -> Ed25519Ring {
        let mut ring = Ed25519Ring::default();
        for number in 1..=3 {
            ring.register(node(number), signer(number).public_key()).unwrap();
        }
        ring
    }

    fn claim(by: u32, says: u64) -> SignatureCheck {
        SignatureCheck::new(&signer(by), Statement::new(&DOMAIN, 1).number(says))
    }

    fn stats(verified: u64, found: u64) -> CacheStats {
        CacheStats { verified, hits: found }
    }

    #[test]
    fn cached_signature_is_not_verified_again() {
        let (ring, mut memory) = (ring(), SignatureCache::new(8));
        let (first, second) = (claim(1, 1), claim(2, 1));
        assert_eq!(memory.check(&ring, std::slice::from_ref(&first)), Ok(()));
        assert_eq!(memory.check(&ring, &[first.clone(), second.clone()]), Ok(()));
        assert_eq!(memory.check(&ring, &[second, first]), Ok(()));
        assert_eq!(memory.stats(), stats(2, 3));
    }

    #[test]
    fn forged_signature_is_always_rejected() {
        let (ring, mut memory) = (ring(), SignatureCache::new(8));
        let held = claim(1, 1);
        assert_eq!(memory.check(&ring, std::slice::from_ref(&held)), Ok(()));
        let mut flipped = held.clone();
        flipped.signature.0[40] ^= 1;
        let stolen = SignatureCheck { by: node(2), ..held.clone() };
        let moved = SignatureCheck { statement: claim(1, 2).statement, ..held.clone() };
        for forged in [flipped, stolen, moved] {
            let by = forged.by;
            for _ in 0..2 {
                assert_eq!(memory.check(&ring, &[held.clone(), forged.clone()]), Err(InvalidSignature { by }));
            }
        }
    }

    #[test]
    fn failed_batch_is_not_cached() {
        let (ring, mut memory) = (ring(), SignatureCache::new(8));
        let unknown = SignatureCheck { by: node(9), ..claim(1, 1) };
        assert_eq!(memory.check(&ring, &[claim(1, 1), unknown]), Err(InvalidSignature { by: node(9) }));
        assert_eq!(memory.check(&ring, &[claim(1, 1)]), Ok(()));
        assert_eq!(memory.stats(), stats(3, 0));
    }

    #[test]
    fn caches_are_independent() {
        let (ring, mut one, mut other) = (ring(), SignatureCache::new(8), SignatureCache::new(8));
        for memory in [&mut one, &mut other] {
            assert_eq!(memory.check(&ring, &[claim(1, 1)]), Ok(()));
            assert_eq!(memory.stats(), stats(1, 0));
        }
    }

    #[test]
    fn cache_evicts_oldest_first() {
        let (ring, mut memory) = (ring(), SignatureCache::new(2));
        for says in [1, 2, 3] {
            assert_eq!(memory.check(&ring, &[claim(1, says)]), Ok(()));
        }
        assert_eq!(memory.check(&ring, &[claim(1, 2), claim(1, 3)]), Ok(()));
        assert_eq!(memory.stats(), stats(3, 2));
        assert_eq!(memory.check(&ring, &[claim(1, 1)]), Ok(()));
        assert_eq!(memory.stats(), stats(4, 2));
    }

    #[test]
    fn large_batches_evict_oldest_within_capacity() {
        let (ring, mut memory) = (ring(), SignatureCache::new(24));
        let list = |from: u64| -> Vec<SignatureCheck> { (from..from + 12).map(|says| claim(1, says)).collect() };
        let doubled = [list(0), list(0)].concat();
        assert_eq!(memory.check(&ring, &doubled), Ok(()));
        assert_eq!(memory.check(&ring, &list(12)), Ok(()));
        assert_eq!((memory.known.len(), memory.order.len()), (24, 24));
        assert_eq!(memory.check(&ring, &list(6)), Ok(()), "half of each");
        assert_eq!(memory.stats(), stats(36, 12));
        assert_eq!(memory.check(&ring, &list(24)), Ok(()));
        assert_eq!((memory.known.len(), memory.order.len()), (24, 24));
        assert_eq!(memory.check(&ring, &list(12)), Ok(()), "the second list is still cached");
        assert_eq!(memory.stats(), stats(48, 24));
        assert_eq!(memory.check(&ring, &list(0)), Ok(()), "the first list was evicted");
        assert_eq!(memory.stats(), stats(60, 24));
    }

    /// Accepts only `Signature([7; 64])`. It uses no curve, so long sequences are cheap.
    #[derive(Debug)]
    struct Sevens;

    impl Verifier for Sevens {
        fn verify(&self, claims: &[SignatureCheck]) -> Result<(), InvalidSignature> {
            match claims.iter().find(|claim| claim.signature.0 != [7; 64]) {
                Some(claim) => Err(InvalidSignature { by: claim.by }),
                None => Ok(()),
            }
        }
    }

    proptest! {
        #![proptest_config(crate::property_config!(crate::testing::sweep::cases(256)))]
        #[test]
        fn cache_matches_verifier_and_stays_bounded(
            capacity in 0..6usize,
            lists in proptest::collection::vec(proptest::collection::vec((1..4u32, 0..8u64, any::<bool>()), 0..14), 0..30),
        ) {
            let mut memory = SignatureCache::new(capacity);
            for list in lists {
                let claims: Vec<_> = list.iter().map(|(by, says, holds)| SignatureCheck {
                    by: node(*by),
                    statement: Statement::new(&DOMAIN, 1).number(*says),
                    signature: Signature([if *holds { 7 } else { 8 }; 64]),
                }).collect();
                prop_assert_eq!(memory.check(&Sevens, &claims), Sevens.verify(&claims));
                prop_assert!(memory.known.len() == memory.order.len() && memory.known.len() <= capacity);
                prop_assert!(memory.known.is_sorted());
            }
        }
    }
}
