//! A timeout that adapts to the time that the cluster needs.
//!
//! The papers double the timeout after each failed view and say little about what follows a success. If a success
//! resets it, a cluster on slow links fails the same views again for every request. So a replica keeps as many of the
//! doublings as the success needed, and halves the timeout only after many quick successes in a row.
//!
//! Only a failed view raises the timeout. If a slow success did, a Byzantine leader could stretch it up to the cap and
//! stay in office. A quick success keeps no doubling, so crashes of leaders do not delay later failovers.
//!
//! On a slow link, a large batch can outlast the cap, and each view would send it again in vain. So batches shrink while
//! views fail, down to one bundle, and a large bundle raises the cap.

use quorumscope_base::types::TimeDelta;

use crate::Pool;

/// A batch or a bundle of this size is assumed to fit into the longest timeout.
const SMALL_BYTES: u32 = 32 << 10;

/// The time for which each byte of a large bundle raises the cap: that of eight copies on a link of 1 Mbit/s.
const CAP_US_PER_BYTE: u64 = 64;

/// A success is quick if the timeout is more than this many times as long. Halving then leaves a margin of two.
const QUICK_FACTOR: u64 = 4;

/// The number of consecutive quick successes after which the timeout halves.
const QUICK_PER_HALVING: u32 = 32;

/// A bound on the exponent, which keeps the shift from overflowing.
const MAX_DOUBLINGS: u32 = 40;

/// The timeout of a view that follows a successful one.
#[derive(Clone, Copy, Debug, Default)]
pub struct AdaptiveTimeout {
    /// The initial timeout, which is also the minimum.
    base: TimeDelta,
    cap: TimeDelta,
    /// The cap that the oldest pending bundle needs.
    bundle_cap: TimeDelta,
    /// The number of doublings that are kept.
    kept_doublings: u32,
    /// Consecutive quick successes since `kept_doublings` last changed.
    quick_successes: u32,
}

/// The bytes that a leader puts into a batch after `failed_views` consecutive failed views. Each halves `max_bytes`.
#[must_use]
pub fn batch_limit_bytes(max_bytes: u32, failed_views: u32) -> u32 {
    max_bytes.checked_shr(failed_views).unwrap_or(0).max(max_bytes.min(SMALL_BYTES))
}

impl AdaptiveTimeout {
    /// Creates a timeout that starts at `base`, and exceeds `cap` only [for a large bundle](Self::allow_for).
    pub fn new((base, cap): (TimeDelta, TimeDelta)) -> Self {
        Self { base, cap, ..Self::default() }
    }

    /// Lets failed views double the timeout until it covers the oldest bundle in `pool` on a slow link.
    pub fn allow_for(&mut self, pool: &Pool) {
        let bytes = pool.pending_bundles().next().map_or(0, |bundle| bundle.bytes());
        self.bundle_cap = TimeDelta(if bytes > SMALL_BYTES.into() { bytes * CAP_US_PER_BYTE } else { 0 });
    }

    /// The timeout without any doubling.
    pub fn initial(&self) -> TimeDelta {
        self.base
    }

    /// The timeout with the doublings that are kept.
    pub fn current(&self) -> TimeDelta {
        self.after_doublings(0)
    }

    /// The timeout after `doublings` further doublings, up to the cap.
    pub fn after_doublings(&self, doublings: u32) -> TimeDelta {
        let doublings = self.kept_doublings.saturating_add(doublings).min(MAX_DOUBLINGS);
        TimeDelta(self.base.0.saturating_mul(1 << doublings)).min(self.cap.max(self.bundle_cap))
    }

    /// Records a success that took `duration`, after `failures` failed views.
    pub fn record(&mut self, failures: u32, duration: TimeDelta) {
        let with_margin = TimeDelta(duration.0.saturating_mul(QUICK_FACTOR));
        if with_margin < self.current() {
            self.quick_successes += 1;
            if self.quick_successes == QUICK_PER_HALVING {
                self.kept_doublings = self.kept_doublings.saturating_sub(1);
                self.quick_successes = 0;
            }
            return;
        }

        self.quick_successes = 0;
        let max_kept = self.kept_doublings.saturating_add(failures);
        while self.kept_doublings < max_kept
            && self.current() <= with_margin
            && self.current() < self.after_doublings(1)
        {
            self.kept_doublings += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The timeout after these successes, each given as the number of failed views before it and its duration.
    fn timeout_after(successes: &[(u32, u64)]) -> u64 {
        let mut timeout = AdaptiveTimeout::new((TimeDelta(100), TimeDelta(1_000)));
        for (failures, duration) in successes {
            timeout.record(*failures, TimeDelta(*duration));
        }
        timeout.current().0
    }

    #[test]
    fn timeout_keeps_only_needed_doublings() {
        assert_eq!(timeout_after(&[(5, 10)]), 100, "the leaders failed, but the network is fast");
        assert_eq!(timeout_after(&[(5, 60)]), 400);
        assert_eq!(timeout_after(&[(1, 60)]), 200, "one doubling for each failure");
        assert_eq!(timeout_after(&[(u32::MAX, u64::MAX)]), 1_000);
    }

    #[test]
    fn failed_views_halve_only_large_batches() {
        assert_eq!([0, 1, 5, 6, 99].map(|views| batch_limit_bytes(1 << 20, views) >> 10), [1_024, 512, 32, 32, 32]);
        assert_eq!(batch_limit_bytes(100, 99), 100);
    }

    #[test]
    fn slow_successes_never_raise_timeout() {
        assert_eq!(timeout_after(&[(0, 99); 100]), 100);
    }

    #[test]
    fn timeout_halves_after_consecutive_quick_successes() {
        let raising: &[_] = &[(2, 90)];
        let quick = [(0, 10); 32];
        let slow: &[_] = &[(0, 100)];
        assert_eq!(timeout_after(&[raising, &quick[1..], slow, &quick[1..]].concat()), 400);
        assert_eq!(timeout_after(&[raising, &quick].concat()), 200);
        assert_eq!(timeout_after(&[raising, &quick, &quick, &quick].concat()), 100);
    }
}
