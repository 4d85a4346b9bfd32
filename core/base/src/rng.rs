//! Deterministic random numbers.
//!
//! Each component owns a seeded generator. A seed gives the same numbers natively and in wasm. This module implements
//! the distributions itself, because a library update must not change a run.

use rand_core::{Rng as _, SeedableRng};
use rand_xoshiro::Xoshiro256PlusPlus;
use serde::{Deserialize, Serialize};

use crate::types::TimeDelta;

/// 2⁶⁴ divided by the golden ratio. Multiplying by it spreads a small stream number over all bits of a seed.
const GOLDEN_RATIO: u64 = 0x9E37_79B9_7F4A_7C15;

/// A deterministic pseudorandom number generator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rng(Xoshiro256PlusPlus);

impl Rng {
    /// Creates a generator from `seed`. Different values of `stream` select independent streams for the same seed.
    #[must_use]
    pub fn new(seed: u64, stream: u64) -> Self {
        let stream_bits = stream.wrapping_mul(GOLDEN_RATIO).rotate_left(17);
        Self(Xoshiro256PlusPlus::seed_from_u64(seed ^ stream_bits))
    }

    /// The next 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number in `0..bound`, or 0 if `bound` is 0. The bias is below 2⁻³² for bounds below 2³².
    pub fn below(&mut self, bound: u64) -> u64 {
        let bits = self.bits();
        if bound <= u64::from(u32::MAX) {
            // Compute the same result from two 64-bit products, because WebAssembly has no 128-bit multiplication.
            let high = bits >> 32;
            let low = bits & u64::from(u32::MAX);
            return (high * bound + ((low * bound) >> 32)) >> 32;
        }
        let product = u128::from(bits) * u128::from(bound);
        (product >> 64) as u64
    }

    /// Returns a uniformly distributed duration in the inclusive `range`.
    pub fn duration(&mut self, range: (TimeDelta, TimeDelta)) -> TimeDelta {
        let (low, high) = range;
        let choices = high.0.saturating_sub(low.0).saturating_add(1);
        TimeDelta(low.0 + self.below(choices))
    }

    /// Returns true with a probability of `ppm` parts per million.
    pub fn chance_ppm(&mut self, ppm: u32) -> bool {
        self.below(1_000_000) < u64::from(ppm)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn below_returns_high_half_of_wide_product() {
        let mut rng = Rng::new(3, 1);
        let mut reference = Rng::new(3, 1);
        for shift in (0..64).cycle().take(10_000) {
            let bound = u64::MAX >> shift;
            let product = u128::from(reference.bits()) * u128::from(bound);
            assert_eq!(u128::from(rng.below(bound)), product >> 64);
        }
    }
}
