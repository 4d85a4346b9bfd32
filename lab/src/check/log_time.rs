//! Checks that log time does not run ahead of a majority's wall clocks.
//!
//! The bound is computed only from the simulated clocks, not from what nodes report. A clock that jumped back counts
//! with its highest offset, because log time never decreases. Nodes extrapolate time with their monotonic clocks, so
//! the bound advances at the rate of the fastest one.

use quorumscope_core::entry::Entry;
use quorumscope_core::small_sort;
use quorumscope_core::types::{TimeDelta, WallTime};

/// An upper bound on log time, derived from the nodes' clocks.
#[derive(Clone, Debug)]
pub(crate) struct TimeBound {
    /// For each node: the last observed clock reading excluding jumps, and the largest forward offset from jumps.
    nodes: Vec<(WallTime, TimeDelta)>,
    /// The time excluding jumps, advanced at the rate of the fastest clock in each interval.
    fastest: WallTime,
    /// The smallest majority of any configuration so far.
    majority: u32,
    tolerance: TimeDelta,
}

impl TimeBound {
    pub(crate) fn new(nodes: usize, tolerance: TimeDelta) -> Self {
        Self { nodes: vec![Default::default(); nodes], fastest: WallTime(0), majority: u32::MAX, tolerance }
    }

    /// Records that some node uses a configuration with `count` voters.
    pub(crate) fn voters(&mut self, count: usize) {
        self.majority = self.majority.min(count as u32 / 2 + 1);
    }

    /// Records each node's clock reading excluding jumps, and its forward offset from jumps. Clock rates must stay
    /// constant between two calls.
    pub(crate) fn observe(&mut self, clocks: &mut dyn Iterator<Item = (WallTime, TimeDelta)>) {
        let mut longest = TimeDelta(0);
        for (known, (steady, ahead)) in self.nodes.iter_mut().zip(clocks) {
            longest = longest.max(steady - known.0);
            *known = (steady, known.1.max(ahead));
        }
        self.fastest = self.fastest + longest;
    }

    /// Describes the violation if a committed entry's log time exceeds the bound as of the last call to `observe`.
    pub(crate) fn check(&self, entry: &Entry) -> Option<String> {
        let mut jumps: Vec<_> = self.nodes.iter().map(|(_, ahead)| *ahead).collect();
        small_sort::sort(&mut jumps, |a, b| a > b);
        let shown = self.fastest + jumps.get(self.majority as usize - 1).copied().unwrap_or_default();
        let (index, beyond) = (entry.index, entry.log_time - shown);
        (beyond > self.tolerance).then(|| {
            format!("the log time of index {index} is {} ms ahead of the clocks of a majority", beyond.0 / 1_000)
        })
    }
}
