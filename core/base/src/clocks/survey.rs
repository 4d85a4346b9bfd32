//! Clock skew diagnostics for operators.
//!
//! A survey reports each clock's skew and whether the skew prevents progress. No protocol decision depends on it.

use super::{Clocks, MAX_READING_AGE, TOLERANCE, VoterTimes, ahead_us, nth_latest};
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
        let this_node = [self.node];
        let voters = if voters.is_empty() { &this_node } else { voters };
        let agreed_time = self.agreed().read(now).wall;
        let wall = self.majority_wall(now, voters, agreed_time)?;

        let mut skews_us = Vec::new();
        let peers = self.peers.iter().map(|peer| peer.node);
        for node in this_node.into_iter().chain(peers) {
            if let Some(reading) = self.reading_of(node, now, MAX_READING_AGE) {
                skews_us.push((node, ahead_us(reading.wall, wall)));
            }
        }

        let opposed_by = self.opposing_voters(now, voters, agreed_time);
        Some(ClockSurvey { wall, skews_us, lead: agreed_time - wall, opposed_by })
    }

    /// The time according to the majority's wall clocks, or `None` without recent readings from a majority.
    fn majority_wall(&self, now: Now, voters: &[NodeId], agreed_time: WallTime) -> Option<WallTime> {
        let readings = voters.iter().filter_map(|voter| self.reading_of(*voter, now, MAX_READING_AGE));
        let mut wall_times: VoterTimes = readings.map(|reading| reading.wall).collect();
        let majority_size = majority(voters.len() as u32);

        // If the clocks are split evenly, trust the half that is closer to the agreed time.
        let earliest = nth_latest(majority_size, &mut wall_times)?;
        let latest = nth_latest(wall_times.len() as u32 + 1 - majority_size, &mut wall_times)?;
        Some(agreed_time.min(latest).max(earliest))
    }

    /// Computes [`ClockSurvey::opposed_by`].
    fn opposing_voters(&self, now: Now, voters: &[NodeId], agreed_time: WallTime) -> Vec<NodeId> {
        let mut opponents = Vec::new();
        for &voter in voters {
            if voter != self.node
                && let Some(reading) = self.reading_of(voter, now, MAX_READING_AGE)
                && reading.floor - agreed_time > TOLERANCE
            {
                opponents.push(voter);
            }
        }
        let blocks_quorum = self.validates_timestamps && opponents.len() as u32 > max_faulty(voters.len() as u32);
        if blocks_quorum { opponents } else { Vec::new() }
    }
}
