//! Digests for comparing runs and states.
//!
//! A non-cryptographic 64-bit hash that is cheap both natively and in wasm: it needs one multiplication and one
//! rotation per word, and no 128-bit products. Types feed it through `derive(Hash)`. The standard library hashes
//! lengths and discriminants at pointer width, so they are widened to 64 bits to make 32-bit and 64-bit targets agree.
//!
//! The output of `derive(Hash)` may change with the compiler. A digest that a node stores or sends therefore comes from
//! [`Digest::of`], which hashes encoded bytes.

use core::hash::Hasher;

use serde::Serialize;

use crate::sink::put;
use crate::types::Digest;

/// The first 64 fractional bits of π: an arbitrary value other than zero.
const INITIAL_STATE: u64 = 0x243F_6A88_85A3_08D3;

/// 2⁶⁴ divided by the golden ratio. Multiplying by it spreads a word over the higher bits.
const MIX_MULTIPLIER: u64 = 0x9E37_79B9_7F4A_7C15;

/// The odd multiplier of the final xorshift-multiply step, which spreads the high bits over the low ones.
const FINISH_MULTIPLIER: u64 = 0xD6E8_FEB8_6659_FD93;

impl Digest {
    /// The digest of a value's postcard encoding. It is the same for every compiler and target, and needs no buffer.
    ///
    /// # Panics
    /// Panics if postcard cannot encode the value, such as a sequence of unknown length.
    #[must_use]
    pub fn of(value: &impl Serialize) -> Self {
        let mut digest = ByteDigest::default();
        put(&mut |piece| digest.write(piece), value);
        digest.finish()
    }
}

/// A digest of bytes that does not depend on how they are divided into pieces.
#[derive(Default)]
struct ByteDigest {
    chain: DigestChain,
    /// The last `length % 8` bytes, in little-endian order.
    pending: u64,
    length: u64,
}

impl ByteDigest {
    fn write(&mut self, mut bytes: &[u8]) {
        while let Some((byte, after_byte)) = bytes.split_first() {
            let offset_in_word = self.length % 8;

            // At a word boundary, mix all complete words at once.
            if offset_in_word == 0 && bytes.len() >= 8 {
                let (words, after_words) = bytes.split_at(bytes.len() / 8 * 8);
                self.chain.write(words);
                self.length += words.len() as u64;
                bytes = after_words;
                continue;
            }

            // Otherwise collect single bytes until they form a word.
            self.pending |= u64::from(*byte) << (8 * offset_in_word);
            if offset_in_word == 7 {
                self.chain.mix(core::mem::take(&mut self.pending));
            }
            self.length += 1;
            bytes = after_byte;
        }
    }

    fn finish(mut self) -> Digest {
        self.chain.mix(self.pending);
        self.chain.mix(self.length);
        Digest(self.chain.finish())
    }
}

/// A running digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DigestChain(u64);

impl DigestChain {
    /// Creates a digest with no input.
    #[must_use]
    pub const fn new() -> Self {
        Self(INITIAL_STATE)
    }

    #[inline]
    fn mix(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(23) ^ word).wrapping_mul(MIX_MULTIPLIER);
    }
}

impl Default for DigestChain {
    fn default() -> Self {
        Self::new()
    }
}

impl Hasher for DigestChain {
    fn finish(&self) -> u64 {
        let mut word = self.0;
        word = (word ^ (word >> 32)).wrapping_mul(FINISH_MULTIPLIER);
        word ^ (word >> 32)
    }

    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        let (words, trailing_bytes) = bytes.as_chunks::<8>();
        for word in words {
            self.mix(u64::from_le_bytes(*word));
        }
        if !trailing_bytes.is_empty() {
            let partial_word = trailing_bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte));
            self.mix(partial_word);
        }
    }

    #[inline]
    fn write_u8(&mut self, value: u8) {
        self.mix(u64::from(value));
    }

    #[inline]
    fn write_u16(&mut self, value: u16) {
        self.mix(u64::from(value));
    }

    #[inline]
    fn write_u32(&mut self, value: u32) {
        self.mix(u64::from(value));
    }

    #[inline]
    fn write_u64(&mut self, value: u64) {
        self.mix(value);
    }

    #[inline]
    fn write_usize(&mut self, value: usize) {
        self.mix(value as u64);
    }

    #[inline]
    fn write_isize(&mut self, value: isize) {
        self.mix(value as i64 as u64);
    }
}

#[cfg(test)]
mod tests {
    use std::hash::Hash;

    use super::*;

    fn digest_of_hash(value: &impl Hash) -> u64 {
        let mut chain = DigestChain::new();
        value.hash(&mut chain);
        chain.finish()
    }

    #[test]
    fn digest_depends_on_order_and_length() {
        assert_ne!(digest_of_hash(&[1u64, 2]), digest_of_hash(&[2u64, 1]));
        assert_ne!(digest_of_hash(&("ab", "c")), digest_of_hash(&("a", "bc")));
        assert_ne!(digest_of_hash(&vec![0u8]), digest_of_hash(&vec![0u8, 0]));
    }

    #[test]
    fn digest_matches_golden_value() {
        assert_eq!(digest_of_hash(&(1u64, "raft", Some(3u32), vec![1u8, 2, 3])), GOLDEN_DIGEST);
    }

    /// Stored snapshots depend on this value.
    #[test]
    fn stored_digest_depends_only_on_encoded_bytes() {
        let value = (1_u64, "replicated log entry", Some(300_u32));
        assert_eq!(Digest::of(&value), Digest(13_454_342_910_011_221_632));
        let bytes = postcard::to_allocvec(&value).unwrap();
        for size in 1..=bytes.len() {
            let mut digest = ByteDigest::default();
            for piece in bytes.chunks(size) {
                digest.write(piece);
            }
            assert_eq!(digest.finish(), Digest::of(&value));
        }
        assert_ne!(Digest::of(&[0_u8; 1]), Digest::of(&[0_u8; 2]));
    }

    /// Recorded on x86-64. The wasm tests compare against the same value.
    const GOLDEN_DIGEST: u64 = 1_064_122_250_598_105_011;
}
