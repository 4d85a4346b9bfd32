//! Bounds on log time: it must not run ahead of a majority's wall clocks, and must advance as time elapses.
//!
//! The bounds are computed from the simulated clocks and the committed entries, not from what nodes report. A clock that
//! jumped back counts with its highest offset, because log time never decreases. Nodes extrapolate time with their
//! monotonic clocks, so the upper bound advances with the fastest one, and the lower bound with the slowest.

use quorumscope_core::clocks::TOLERANCE;
use quorumscope_core::entry::Entry;
use quorumscope_core::internal::small_sort;
use quorumscope_core::sim::TRUE_RATE_PPM;
use quorumscope_core::types::{TimeDelta, WallTime};

/// An upper bound on log time, derived from the nodes' clocks.
#[derive(Clone, Debug)]
pub(crate) struct TimeBound {
    nodes: Vec<NodeClock>,
    /// The time excluding jumps, advanced at the rate of the fastest clock in each interval.
    fastest_time: WallTime,
    /// The smallest majority of any configuration so far.
    min_majority: u32,
    /// How far log time may be ahead of a majority's clocks.
    pub(crate) tolerance: TimeDelta,
}

/// The observations of one node's wall clock.
#[derive(Clone, Copy, Debug, Default)]
struct NodeClock {
    /// The last reading, excluding jumps.
    steady_time: WallTime,
    /// The largest forward offset from jumps.
    max_jump: TimeDelta,
}

/// The inputs of the lower bound at one instant.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TimeSample {
    /// The log time of the last committed entry.
    pub(crate) committed: WallTime,
    /// See [`TimeBound::tolerance`].
    pub(crate) tolerance: TimeDelta,
    /// The rate of the slowest clock, in parts per million of global time.
    pub(crate) slowest_rate_ppm: u32,
}

impl TimeSample {
    /// The time that the cluster must have reached, if it had to reach `previous` at a sample `elapsed` ago. Time runs on
    /// from each committed timestamp at nine tenths of its rate or more, whatever the wall clocks show.
    pub(crate) fn lower_bound(&self, previous: WallTime, elapsed: TimeDelta) -> WallTime {
        let measured_us = elapsed.0.saturating_mul(self.slowest_rate_ppm.into()) / u64::from(TRUE_RATE_PPM);
        let committed_bound = WallTime(self.committed.0.saturating_sub(self.tolerance.0));
        let min_advance = TimeDelta(measured_us / 10 * 9);
        committed_bound.max(previous + min_advance)
    }
}

impl TimeBound {
    pub(crate) fn new(nodes: usize, stamp_tolerance: Option<TimeDelta>) -> Self {
        let tolerance = TimeDelta(stamp_tolerance.unwrap_or_default().0.saturating_add(TOLERANCE.0));
        Self { nodes: vec![Default::default(); nodes], fastest_time: WallTime(0), min_majority: u32::MAX, tolerance }
    }

    /// Records that some node uses a configuration with `count` voters.
    pub(crate) fn record_voter_count(&mut self, count: usize) {
        self.min_majority = self.min_majority.min(count as u32 / 2 + 1);
    }

    /// Records each node's clock reading excluding jumps, and its forward offset from jumps. Clock rates must stay
    /// constant between two calls.
    pub(crate) fn observe(&mut self, clocks: &mut dyn Iterator<Item = (WallTime, TimeDelta)>) {
        let mut max_elapsed = TimeDelta(0);
        for (clock, (steady_time, jump)) in self.nodes.iter_mut().zip(clocks) {
            max_elapsed = max_elapsed.max(steady_time - clock.steady_time);
            clock.steady_time = steady_time;
            clock.max_jump = clock.max_jump.max(jump);
        }
        self.fastest_time = self.fastest_time + max_elapsed;
    }

    /// Describes the violation if a committed entry's log time exceeds the bound as of the last call to `observe`.
    pub(crate) fn check(&self, entry: &Entry) -> Option<String> {
        let mut jumps: Vec<_> = self.nodes.iter().map(|clock| clock.max_jump).collect();
        small_sort::sort(&mut jumps, |a, b| a > b);
        let majority_time = self.fastest_time + jumps.get(self.min_majority as usize - 1).copied().unwrap_or_default();
        let excess = entry.log_time - majority_time;
        if excess <= self.tolerance {
            return None;
        }
        Some(format!(
            "the log time of index {} is {} ms ahead of the clocks of a majority",
            entry.index,
            excess.0 / 1_000
        ))
    }
}
