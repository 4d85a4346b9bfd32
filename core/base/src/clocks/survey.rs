//! Clock skew diagnostics for operators.
//!
//! A survey reports each clock's skew and whether the skew prevents progress. No protocol decision depends on it.

use super::{Clocks, MAX_READING_AGE, TOLERANCE, Times, ahead_us, latest};
use crate::quorum::{majority, max_faulty};
use crate::types::{NodeId, Now, TimeDelta, WallTime};

/// The clocks of a cluster, as one node sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClockSurvey {
    /// The time according to the majority's wall clocks.
    pub wall: WallTime,
    /// Each clock's offset from `wall` in microseconds, negative if it is behind. This node comes first. Silent peers
    /// are omitted.
    pub skews_us: Vec<(NodeId, i64)>,
    /// How far the agreed time is ahead of `wall` after a majority of the clocks has jumped back.
    pub lead: TimeDelta,
    /// The voters that agreed on a later time, if there are so many that no quorum accepts this node's timestamps.
    /// Voters with an earlier time do not count, because their readings may be delayed.
    pub opposed_by: Vec<NodeId>,
}

impl Clocks {
    /// Compares all clocks with those of a majority of `voters`. Returns `None` without recent readings from a
    /// majority.
    #[must_use]
    pub fn survey(&self, now: Now, voters: &[NodeId]) -> Option<ClockSurvey> {
        let alone = [self.node];
        let voters = if voters.is_empty() { &alone } else { voters };
        let heard = |node: &NodeId| Some((*node, self.reading_of(*node, now, MAX_READING_AGE)?));
        let mut walls: Times = voters.iter().filter_map(heard).map(|(_, reading)| reading.wall).collect();
        let (needed, time) = (majority(voters.len() as u32), self.agreed().read(now).wall);
        // If the clocks are split evenly, trust the half that is closer to the agreed time.
        let earliest = latest(needed, &mut walls)?;
        let wall = time.min(latest(walls.len() as u32 + 1 - needed, &mut walls)?).max(earliest);

        let nodes = alone.iter().chain(self.peers.iter().map(|(peer, ..)| peer));
        let skews_us = nodes.filter_map(heard).map(|(node, reading)| (node, ahead_us(reading.wall, wall))).collect();
        let others = voters.iter().filter(|voter| **voter != self.node).filter_map(heard);
        let mut opposed_by: Vec<_> =
            others.filter(|(_, reading)| reading.floor - time > TOLERANCE).map(|(node, _)| node).collect();
        if !self.stamps_are_checked || opposed_by.len() as u32 <= max_faulty(voters.len() as u32) {
            opposed_by.clear();
        }
        Some(ClockSurvey { wall, skews_us, lead: time - wall, opposed_by })
    }
}
