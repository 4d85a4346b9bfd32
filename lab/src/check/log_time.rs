//! Does log time stay within what a majority's wall clocks have shown?
//!
//! The bound comes from the true clocks alone. A clock that has jumped back counts with its highest setting, because log
//! time does not follow it back. Nodes carry the time on by their monotonic clocks, so the fastest of those sets the pace.

use quorumscope_core::entry::Entry;
use quorumscope_core::few;
use quorumscope_core::types::{Span, Wall};

/// The latest log time that a run's clocks justify.
#[derive(Clone, Debug)]
pub(crate) struct TimeBound {
    /// For each node: its clock without jumps when it was last seen, and the furthest that it has jumped ahead.
    nodes: Vec<(Wall, Span)>,
    /// The time by whichever clock ran fastest, without jumps.
    fastest: Wall,
    /// The smallest majority of any configuration so far.
    majority: u32,
    tolerance: Span,
}

impl TimeBound {
    pub(crate) fn new(nodes: usize, tolerance: Span) -> Self {
        Self { nodes: vec![Default::default(); nodes], fastest: Wall(0), majority: u32::MAX, tolerance }
    }

    /// Some node counts with this many voters.
    pub(crate) fn voters(&mut self, count: usize) {
        self.majority = self.majority.min(count as u32 / 2 + 1);
    }

    /// Takes each node's clock without jumps, and how far it has jumped ahead. No rate may change between two calls.
    pub(crate) fn see(&mut self, clocks: &mut dyn Iterator<Item = (Wall, Span)>) {
        let mut longest = Span(0);
        for (known, (steady, ahead)) in self.nodes.iter_mut().zip(clocks) {
            longest = longest.max(steady - known.0);
            *known = (steady, known.1.max(ahead));
        }
        self.fastest = self.fastest + longest;
    }

    /// Says what is wrong with a committed entry, as of the clocks that it saw last.
    pub(crate) fn judge(&self, entry: &Entry) -> Option<String> {
        let mut jumps: Vec<_> = self.nodes.iter().map(|(_, ahead)| *ahead).collect();
        few::sort(&mut jumps, |a, b| a > b);
        let shown = self.fastest + jumps.get(self.majority as usize - 1).copied().unwrap_or_default();
        let (index, beyond) = (entry.index, entry.log_time - shown);
        (beyond > self.tolerance).then(|| {
            format!(
                "the log time of index {index} is {} ms ahead of what a majority's clocks have shown",
                beyond.0 / 1_000
            )
        })
    }
}
