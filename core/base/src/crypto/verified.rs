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
    sorted_keys: Vec<Hash256>,
    /// The same hashes, oldest first.
    keys_by_age: VecDeque<Hash256>,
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
        Self { capacity, sorted_keys: Vec::new(), keys_by_age: VecDeque::new(), stats: CacheStats::default() }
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
        let keys: Vec<_> = claims.iter().map(cache_key).collect();
        let miss_count = keys.iter().filter(|key| !self.contains(key)).count();
        self.stats.verified += miss_count as u64;
        self.stats.hits += (claims.len() - miss_count) as u64;
        if miss_count == 0 {
            return Ok(());
        }

        if miss_count == claims.len() {
            verifier.verify(claims)?;
        } else {
            let uncached = claims.iter().zip(&keys).filter(|(_, key)| !self.contains(key));
            let uncached: Vec<_> = uncached.map(|(claim, _)| claim.clone()).collect();
            verifier.verify(&uncached)?;
        }

        if miss_count < MIN_MERGE_BATCH {
            for key in keys {
                self.insert(key);
            }
        } else {
            for batch in keys.chunks(MAX_MERGE_BATCH) {
                self.insert_all(batch);
            }
        }
        Ok(())
    }

    /// Caches a claim without verifying it. The caller must have made the signature itself.
    pub fn insert_own(&mut self, claim: &SignatureCheck) {
        if self.capacity > 0 {
            self.insert(cache_key(claim));
        }
    }

    /// Returns the cache statistics.
    #[must_use]
    pub fn stats(&self) -> CacheStats {
        self.stats
    }

    fn contains(&self, key: &Hash256) -> bool {
        self.sorted_keys.binary_search(key).is_ok()
    }

    /// Like [`insert`](Self::insert) for a list. Claims of one list count as equally old.
    fn insert_all(&mut self, keys: &[Hash256]) {
        let new_keys = small_sort::distinct(keys.iter().copied().filter(|key| !self.contains(key)));
        self.keys_by_age.extend(&new_keys);
        let excess = self.keys_by_age.len().saturating_sub(self.capacity);
        let evicted = small_sort::distinct(self.keys_by_age.drain(..excess));

        // Merge the two sorted lists, without the evicted keys.
        let mut merged = Vec::with_capacity(self.keys_by_age.len());
        let mut push_unless_evicted = |key: Hash256| {
            if evicted.binary_search(&key).is_err() {
                merged.push(key);
            }
        };
        let mut new_keys = new_keys.into_iter().peekable();
        for old_key in self.sorted_keys.drain(..) {
            while let Some(new_key) = new_keys.next_if(|key| *key < old_key) {
                push_unless_evicted(new_key);
            }
            push_unless_evicted(old_key);
        }
        for new_key in new_keys {
            push_unless_evicted(new_key);
        }
        self.sorted_keys = merged;
    }

    fn insert(&mut self, key: Hash256) {
        let Err(position) = self.sorted_keys.binary_search(&key) else { return };
        self.sorted_keys.insert(position, key);
        self.keys_by_age.push_back(key);
        if self.keys_by_age.len() <= self.capacity {
            return;
        }
        if let Some(oldest) = self.keys_by_age.pop_front()
            && let Ok(position) = self.sorted_keys.binary_search(&oldest)
        {
            self.sorted_keys.remove(position);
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

    fn claim(by: u32, content: u64) -> SignatureCheck {
        SignatureCheck::new(&signer(by), Statement::new(&DOMAIN, 1).number(content))
    }

    #[test]
    fn cached_signature_is_not_verified_again() {
        let ring = ring();
        let mut cache = SignatureCache::new(8);
        let first = claim(1, 1);
        let second = claim(2, 1);
        assert_eq!(cache.check(&ring, std::slice::from_ref(&first)), Ok(()));
        assert_eq!(cache.check(&ring, &[first.clone(), second.clone()]), Ok(()));
        assert_eq!(cache.check(&ring, &[second, first]), Ok(()));
        assert_eq!(cache.stats(), CacheStats { verified: 2, hits: 3 });
    }

    #[test]
    fn forged_signature_is_always_rejected() {
        let ring = ring();
        let mut cache = SignatureCache::new(8);
        let valid = claim(1, 1);
        assert_eq!(cache.check(&ring, std::slice::from_ref(&valid)), Ok(()));
        let mut flipped = valid.clone();
        flipped.signature.0[40] ^= 1;
        let misattributed = SignatureCheck { by: node(2), ..valid.clone() };
        let replayed = SignatureCheck { statement: claim(1, 2).statement, ..valid.clone() };
        for forged in [flipped, misattributed, replayed] {
            let by = forged.by;
            for _ in 0..2 {
                assert_eq!(cache.check(&ring, &[valid.clone(), forged.clone()]), Err(InvalidSignature { by }));
            }
        }
    }

    #[test]
    fn failed_batch_is_not_cached() {
        let ring = ring();
        let mut cache = SignatureCache::new(8);
        let unknown = SignatureCheck { by: node(9), ..claim(1, 1) };
        assert_eq!(cache.check(&ring, &[claim(1, 1), unknown]), Err(InvalidSignature { by: node(9) }));
        assert_eq!(cache.check(&ring, &[claim(1, 1)]), Ok(()));
        assert_eq!(cache.stats(), CacheStats { verified: 3, hits: 0 });
    }

    #[test]
    fn caches_are_independent() {
        let ring = ring();
        for mut cache in [SignatureCache::new(8), SignatureCache::new(8)] {
            assert_eq!(cache.check(&ring, &[claim(1, 1)]), Ok(()));
            assert_eq!(cache.stats(), CacheStats { verified: 1, hits: 0 });
        }
    }

    #[test]
    fn cache_evicts_oldest_first() {
        let ring = ring();
        let mut cache = SignatureCache::new(2);
        for content in [1, 2, 3] {
            assert_eq!(cache.check(&ring, &[claim(1, content)]), Ok(()));
        }
        assert_eq!(cache.check(&ring, &[claim(1, 2), claim(1, 3)]), Ok(()));
        assert_eq!(cache.stats(), CacheStats { verified: 3, hits: 2 });
        assert_eq!(cache.check(&ring, &[claim(1, 1)]), Ok(()));
        assert_eq!(cache.stats(), CacheStats { verified: 4, hits: 2 });
    }

    #[test]
    fn large_batches_evict_oldest_within_capacity() {
        let ring = ring();
        let mut cache = SignatureCache::new(24);
        let dozen_from =
            |first: u64| -> Vec<SignatureCheck> { (first..first + 12).map(|content| claim(1, content)).collect() };

        // Two lists fill the cache. Duplicates take no space.
        let doubled = [dozen_from(0), dozen_from(0)].concat();
        assert_eq!(cache.check(&ring, &doubled), Ok(()));
        assert_eq!(cache.check(&ring, &dozen_from(12)), Ok(()));
        assert_eq!((cache.sorted_keys.len(), cache.keys_by_age.len()), (24, 24));
        assert_eq!(cache.check(&ring, &dozen_from(6)), Ok(()), "half of each");
        assert_eq!(cache.stats(), CacheStats { verified: 36, hits: 12 });

        // A third list evicts the first.
        assert_eq!(cache.check(&ring, &dozen_from(24)), Ok(()));
        assert_eq!((cache.sorted_keys.len(), cache.keys_by_age.len()), (24, 24));
        assert_eq!(cache.check(&ring, &dozen_from(12)), Ok(()), "the second list is still cached");
        assert_eq!(cache.stats(), CacheStats { verified: 48, hits: 24 });
        assert_eq!(cache.check(&ring, &dozen_from(0)), Ok(()), "the first list was evicted");
        assert_eq!(cache.stats(), CacheStats { verified: 60, hits: 24 });
    }

    /// Accepts only `Signature([7; 64])`. It uses no curve, so long sequences are cheap.
    #[derive(Debug)]
    struct FakeVerifier;

    impl Verifier for FakeVerifier {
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
            let mut cache = SignatureCache::new(capacity);
            for list in lists {
                let claims: Vec<_> = list.iter().map(|(by, content, is_valid)| SignatureCheck {
                    by: node(*by),
                    statement: Statement::new(&DOMAIN, 1).number(*content),
                    signature: Signature([if *is_valid { 7 } else { 8 }; 64]),
                }).collect();
                prop_assert_eq!(cache.check(&FakeVerifier, &claims), FakeVerifier.verify(&claims));
                prop_assert!(cache.sorted_keys.len() == cache.keys_by_age.len() && cache.sorted_keys.len() <= capacity);
                prop_assert!(cache.sorted_keys.is_sorted());
            }
        }
    }
}
