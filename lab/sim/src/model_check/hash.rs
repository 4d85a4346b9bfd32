//! State hashing and lookup.
//!
//! A state is identified by a 128-bit hash of its projection. Among 100 million states, the probability of a collision
//! is about one in 10²². The hash consists of two multiplicative chains with different constants and is not
//! cryptographic. `HashIndex` numbers hashes in insertion order, using 16 bytes per hash and 4 per table slot.

use std::hash::{Hash, Hasher};

/// The initial size of the table of a [`HashIndex`]. It must be a power of two.
const INITIAL_SLOTS: usize = 1 << 10;

/// A running hash of 128 bits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Hash128 {
    high: u64,
    low: u64,
}

impl Hash128 {
    pub(super) fn new() -> Self {
        // The first hexadecimal digits of the fraction of π.
        Self { high: 0x243F_6A88_85A3_08D3, low: 0x1319_8A2E_0370_7344 }
    }

    #[inline]
    pub(super) fn mix_u64(&mut self, word: u64) {
        self.high = (self.high.rotate_left(23) ^ word).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        self.low = (self.low.rotate_left(31) ^ word).wrapping_mul(0xD1B5_4A32_D192_ED03).wrapping_add(word);
    }

    /// Mixes in a 128-bit value.
    #[inline]
    pub(super) fn mix_u128(&mut self, hash: u128) {
        self.mix_u64(hash as u64); // the lower half
        self.mix_u64((hash >> 64) as u64);
    }

    pub(super) fn value(self) -> u128 {
        let avalanche = |word: u64| {
            let word = (word ^ (word >> 32)).wrapping_mul(0xD6E8_FEB8_6659_FD93);
            word ^ (word >> 29)
        };
        u128::from(avalanche(self.high)) << 64 | u128::from(avalanche(self.low))
    }

    /// The hash of one value.
    pub(super) fn hash_one(value: &impl Hash) -> u128 {
        let mut hash = Self::new();
        value.hash(&mut hash);
        hash.value()
    }
}

impl Hasher for Hash128 {
    fn finish(&self) -> u64 {
        self.value() as u64 // the lower half
    }

    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.mix_u64(u64::from_le_bytes(word));
        }
        self.mix_u64(bytes.len() as u64);
    }
}

/// Numbers hashes from 0, in insertion order.
#[derive(Debug)]
pub(super) struct HashIndex {
    keys: Vec<u128>,
    /// An open-addressing table, probed from the low bits of a hash. Each slot holds a key's number + 1, or 0 if free.
    /// The length is a power of two, and the load factor is at most 3/4.
    slots: Vec<u32>,
}

impl HashIndex {
    pub(super) fn new() -> Self {
        Self { keys: Vec::new(), slots: vec![0; INITIAL_SLOTS] }
    }

    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn key(&self, number: u32) -> u128 {
        self.keys[number as usize]
    }

    /// The slot that holds `key`, or the free one where it belongs.
    fn find_slot(&self, key: u128) -> usize {
        let mask = self.slots.len() - 1;
        let mut slot = key as usize & mask;
        loop {
            match self.slots[slot] {
                0 => return slot,
                number if self.keys[number as usize - 1] == key => return slot,
                _ => slot = (slot + 1) & mask,
            }
        }
    }

    pub(super) fn find(&self, key: u128) -> Option<u32> {
        self.slots[self.find_slot(key)].checked_sub(1)
    }

    /// The number of `key`, and whether it is new.
    pub(super) fn insert(&mut self, key: u128) -> (u32, bool) {
        let slot = self.find_slot(key);
        if let Some(number) = self.slots[slot].checked_sub(1) {
            return (number, false);
        }
        let number = u32::try_from(self.keys.len()).expect("memory runs out before four billion states");
        self.slots[slot] = number + 1;
        self.keys.push(key);
        if self.keys.len() * 4 > self.slots.len() * 3 {
            self.grow();
        }
        (number, true)
    }

    fn grow(&mut self) {
        self.slots = vec![0; self.slots.len() * 2];
        let mask = self.slots.len() - 1;
        for (key, number) in self.keys.iter().zip(1..) {
            let mut slot = *key as usize & mask;
            while self.slots[slot] != 0 {
                slot = (slot + 1) & mask;
            }
            self.slots[slot] = number;
        }
    }

    /// The memory use, in bytes.
    pub(super) fn memory_bytes(&self) -> u64 {
        (self.keys.capacity() * size_of::<u128>() + self.slots.capacity() * size_of::<u32>()) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_assigns_stable_sequential_numbers() {
        let mut index = HashIndex::new();
        let keys: Vec<u128> = (0..50_000_u64).map(|value| Hash128::hash_one(&value)).collect();
        for (key, number) in keys.iter().zip(0..) {
            assert_eq!(index.find(*key), None);
            assert_eq!(index.insert(*key), (number, true));
        }
        for (key, number) in keys.iter().zip(0..) {
            assert_eq!(index.insert(*key), (number, false));
            assert_eq!(index.find(*key), Some(number));
            assert_eq!(index.key(number), *key);
        }
        assert_eq!(index.len(), 50_000);
    }

    #[test]
    fn hash_halves_do_not_collide_on_small_inputs() {
        let count_distinct = |half: fn(u128) -> u64| {
            let mut halves: Vec<u64> =
                (0..300_u64).flat_map(|a| (0..300_u64).map(move |b| half(Hash128::hash_one(&(a, b))))).collect();
            halves.sort_unstable();
            halves.dedup();
            halves.len()
        };
        assert_eq!(count_distinct(|hash| hash as u64), 90_000);
        assert_eq!(count_distinct(|hash| (hash >> 64) as u64), 90_000);
    }
}
