//! A timeout that adapts to the time that the cluster needs.
//!
//! The papers double the timeout after each failed view and say little about what follows a success. If a success
//! resets it, a cluster on slow links fails the same views again for every request. So a replica keeps as many of the
//! doublings as the success needed, and halves the timeout only after many quick successes in a row.
//!
//! Only a failed view raises the timeout. If a slow success did, a Byzantine leader could stretch it up to the cap and
//! stay in office. A quick success keeps no doubling, so crashes of leaders do not delay later failovers.

use quorumscope_base::types::TimeDelta;

/// A success is quick if the timeout is more than this many times as long. Halving then leaves a margin of two.
const MARGIN: u64 = 4;

/// The number of consecutive quick successes after which the timeout halves.
const QUICK_PER_HALVING: u32 = 32;

/// The timeout of a view that follows a successful one.
#[derive(Clone, Copy, Debug, Default)]
pub struct AdaptiveTimeout {
    /// The initial timeout, which is also the minimum.
    base: TimeDelta,
    cap: TimeDelta,
    /// The number of doublings that are kept.
    kept: u32,
    /// Consecutive quick successes since `kept` last changed.
    quick: u32,
}

impl AdaptiveTimeout {
    pub fn new((base, cap): (TimeDelta, TimeDelta)) -> Self {
        Self { base, cap, kept: 0, quick: 0 }
    }

    /// The timeout without any doubling.
    pub fn initial(&self) -> TimeDelta {
        self.base
    }

    /// The timeout after `doublings` further doublings, up to the cap.
    pub fn after(&self, doublings: u32) -> TimeDelta {
        let doublings = self.kept.saturating_add(doublings).min(40);
        TimeDelta(self.base.0.saturating_mul(1 << doublings).min(self.cap.0))
    }

    /// Records a success that took `needed`, after `failures` failed views.
    pub fn record(&mut self, failures: u32, needed: TimeDelta) {
        let ample = TimeDelta(needed.0.saturating_mul(MARGIN));
        if ample < self.after(0) {
            self.quick += 1;
            if self.quick == QUICK_PER_HALVING {
                self.kept = self.kept.saturating_sub(1);
                self.quick = 0;
            }
            return;
        }
        self.quick = 0;
        let limit = self.kept.saturating_add(failures);
        while self.kept < limit && self.after(0) <= ample && self.after(0) < self.after(1) {
            self.kept += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(successes: &[(u32, u64)]) -> u64 {
        let mut timeout = AdaptiveTimeout::new((TimeDelta(100), TimeDelta(1_000)));
        for (failures, needed) in successes {
            timeout.record(*failures, TimeDelta(*needed));
        }
        timeout.after(0).0
    }

    #[test]
    fn timeout_keeps_only_needed_doublings() {
        assert_eq!(after(&[(5, 10)]), 100, "the leaders failed, but the network is fast");
        assert_eq!(after(&[(5, 60)]), 400);
        assert_eq!(after(&[(1, 60)]), 200, "one doubling for each failure");
        assert_eq!(after(&[(u32::MAX, u64::MAX)]), 1_000);
    }

    #[test]
    fn slow_successes_never_raise_timeout() {
        assert_eq!(after(&[(0, 99); 100]), 100);
    }

    #[test]
    fn timeout_halves_after_consecutive_quick_successes() {
        let (raise, quick, slow): (&[_], _, &[_]) = (&[(2, 90)], [(0, 10); 32], &[(0, 100)]);
        assert_eq!(after(&[raise, &quick[1..], slow, &quick[1..]].concat()), 400);
        assert_eq!(after(&[raise, &quick].concat()), 200);
        assert_eq!(after(&[raise, &quick, &quick, &quick].concat()), 100);
    }
}
