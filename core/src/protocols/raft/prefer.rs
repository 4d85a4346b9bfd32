//! Preferred leaders.
//!
//! `leader_zones` lists zones in order of preference for leadership, for example near clients or on stronger machines.
//! A leader in a later zone, or in none, transfers leadership to a voter in an earlier zone (thesis §3.10). Elections
//! ignore zones: any eligible node may win, and the transfer follows afterwards.
//!
//! A transfer briefly stops progress, and a failed one costs the leader its lease. The leader therefore waits for
//! *calm*, which lasts four of the longest election timeouts. At every heartbeat in that time, a voter in an earlier
//! zone must be responsive and nearly caught up, with nothing else in progress. Each attempt and each new leader
//! restarts the wait, so a flapping node cannot move leadership faster than that.
//!
//! The leader checks this at each heartbeat, and only if zones are set. Read `transfer` first.

use std::sync::Arc;

use super::role::Role;
use super::{Effects, Event, Raft};
use crate::quorum::QuorumSystem;
use crate::rules::{Rule, Rules};
use crate::types::{NodeId, Now, Span};

/// For how many of the longest election timeouts all must be calm before leadership is handed over.
const CALM_TIMEOUTS: u64 = 4;

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Replaces this node's `leader_zones`. Its owner does so while some nodes should not lead.
    pub fn prefer_leaders(&mut self, zones: Vec<Vec<NodeId>>) {
        if self.config.leader_zones != zones {
            Arc::make_mut(&mut self.config).leader_zones = zones;
        }
    }

    /// Hands leadership to a node of an earlier zone once all has been calm for long enough.
    ///
    /// Without the wait a leader would try again and again to hand over to a node that is down, and refuse
    /// proposals all the while.
    pub(super) fn prefer(&mut self, now: Now, out: &mut Effects) {
        if self.config.leader_zones.is_empty() {
            return;
        }
        let better = self.better_placed(now);
        let waits = self.on(Rule::HandOverInCalm);
        let patience = Span(self.config.election_timeout.1.0.saturating_mul(CALM_TIMEOUTS));
        let Role::Leader(leader) = &mut self.role else { return };
        let Some((zone, to)) = better.filter(|_| leader.transfer.is_none()) else {
            leader.calm_since = now.mono;
            return;
        };
        let calm = now.mono - leader.calm_since;
        if calm < patience && waits {
            return;
        }
        leader.calm_since = now.mono;
        let own = self.zone_of(self.id);
        out.note(|| Event::LeadershipPreferred { to, zone, own, calm });
        // No caller waits for the result. A refusal is reported as an event.
        let _ = self.begin_transfer(now, to, out);
    }

    /// The zone of a node, counted from 0 in the order of preference; `None` where it is in none.
    pub(super) fn zone_of(&self, node: NodeId) -> Option<u32> {
        (0..).zip(&self.config.leader_zones).find(|(_, zone)| zone.contains(&node)).map(|(place, _)| place)
    }

    /// A voter of the earliest zone before our own that could take over now, and that zone.
    fn better_placed(&self, now: Now) -> Option<(u32, NodeId)> {
        let Role::Leader(leader) = &self.role else { return None };
        let members = self.membership();
        let looks = self.on(Rule::HandOverInCalm);
        // While members change, or before the own term has a commit, there is enough to do.
        let settled = !members.is_joint() && self.log.term_at(self.commit_index) == Some(self.hard.current_term);
        if looks && !settled {
            return None;
        }
        let own = self.zone_of(self.id).unwrap_or(u32::MAX);
        let followers = leader.progress.iter().take(leader.followers());
        let ready = followers.filter(|progress| {
            let heard = now.mono - leader.rounds.heard(progress.node) < self.config.election_timeout.0;
            members.is_voter(progress.node) && (!looks || heard && self.is_near(progress))
        });
        let ranked = ready.filter_map(|progress| Some((self.zone_of(progress.node)?, progress.node)));
        ranked.filter(|(zone, _)| *zone < own).min()
    }
}
