//! Preferred leaders.
//!
//! `leader_zones` lists zones in order of preference for leadership, for example near clients or on stronger machines.
//! A leader in a later zone, or in none, transfers leadership to a voter in an earlier zone (thesis §3.10). Elections
//! ignore zones: any eligible node may win, and the transfer follows afterwards.
//!
//! A transfer briefly blocks proposals, and a failed one costs the leader its lease. The leader therefore waits for a
//! stable period of four maximum election timeouts. At every heartbeat in that period, a voter in an earlier zone must
//! be responsive and nearly caught up, with no transfer or joint configuration in progress. Each attempt and each new
//! leader restarts the period, which limits how often a flapping node can cause a leader change.
//!
//! A node that responds to the leader may still be unable to lead: it may reach no quorum, or have a slow disk. Attempts
//! to transfer to one node therefore back off exponentially, until that node has led for a whole backoff. Every voter
//! that receives the node's RequestVote records the attempt, so the backoff survives a change of leader.
//!
//! The leader checks this at each heartbeat, and only if zones are set. Read `transfer` first.

use std::sync::Arc;

use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{MonoTime, NodeId, Now, Term, TimeDelta};

use crate::state::Role;
use crate::{Effects, Event, Raft};

/// Length of the stable period required before a transfer, in maximum election timeouts.
const STABLE_TIMEOUTS: u64 = 4;

/// The backoff after the first attempt to transfer to a node, in maximum election timeouts.
const FIRST_BACKOFF_TIMEOUTS: u64 = 32;

/// The latest attempt to transfer leadership to a preferred node that has not yet shown that it can lead.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TransferAttempt {
    to: NodeId,
    /// The term in which the node campaigns.
    term: Term,
    at: MonoTime,
    backoff: TimeDelta,
    /// The time before which the node is not preferred.
    retry_at: MonoTime,
}

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Replaces this node's `leader_zones` at runtime, for example to keep leadership away from certain nodes
    /// temporarily.
    pub fn prefer_leaders(&mut self, zones: Vec<Vec<NodeId>>) {
        if self.config.leader_zones != zones {
            Arc::make_mut(&mut self.config).leader_zones = zones;
        }
    }

    /// Transfers leadership to a node in a more preferred zone once the stable period has elapsed.
    ///
    /// Without the wait, the leader would repeatedly try to transfer to a node that is down, rejecting proposals
    /// throughout.
    pub(crate) fn transfer_to_preferred(&mut self, now: Now, out: &mut Effects) {
        if self.config.leader_zones.is_empty() {
            return;
        }
        let preferred_voter = self.preferred_voter(now);
        let requires_stability = self.on(Rule::HandOverInCalm);
        let stable_period = self.timeouts(STABLE_TIMEOUTS);
        let Role::Leader(leader) = &mut self.role else { return };

        // The stable period restarts whenever no voter is ready or a transfer is in progress.
        let successor = if leader.extensions.transfer.is_none() { preferred_voter } else { None };
        let Some((zone, to)) = successor else {
            leader.extensions.stable_since = now.mono;
            return;
        };
        let stable_for = now.mono - leader.extensions.stable_since;
        if stable_for < stable_period && requires_stability {
            return;
        }

        leader.extensions.stable_since = now.mono;
        let own_zone = self.zone_of(self.id);
        out.note(|| Event::LeadershipPreferred { to, zone, own: own_zone, calm: stable_for });
        // No caller waits for the result. A rejection is reported as an event.
        let _ = self.begin_transfer(now, to, out);
        self.record_transfer_attempt(now, to, self.hard.current_term.next());
    }

    /// Starts or extends the backoff of `to`, if it is a preferred node. An attempt during a backoff does not extend it.
    ///
    /// A repeated attempt doubles the longest backoff of any node, so that several faulty nodes cause no more elections
    /// in the long run than one.
    pub(crate) fn record_transfer_attempt(&mut self, now: Now, to: NodeId, term: Term) {
        if self.zone_of(to).is_none() || self.is_backing_off(now, to) {
            return;
        }
        let backoff = match self.attempt_position(to) {
            Some(position) => {
                let longest = self.extensions.transfer_attempts.iter().map(|attempt| attempt.backoff).max();
                self.extensions.transfer_attempts.swap_remove(position);
                TimeDelta(longest.unwrap_or_default().0.saturating_mul(2))
            }
            None => self.timeouts(FIRST_BACKOFF_TIMEOUTS),
        };
        let attempt = TransferAttempt { to, term, at: now.mono, backoff, retry_at: now.mono + backoff };
        self.extensions.transfer_attempts.push(attempt);
    }

    /// Ends the backoff of `leader` once the term that it won by a transfer has lasted long enough.
    #[inline]
    pub(crate) fn confirm_transfer_attempt(&mut self, now: Now, leader: NodeId) {
        let Some(position) = self.attempt_position(leader) else { return };
        let first_backoff = self.timeouts(FIRST_BACKOFF_TIMEOUTS);
        let stable_period = self.timeouts(STABLE_TIMEOUTS);
        let Some(attempt) = self.extensions.transfer_attempts.get_mut(position) else { return };
        if attempt.term != self.hard.current_term {
            return;
        }

        let led_for = now.mono - attempt.at;
        if led_for >= attempt.backoff {
            self.extensions.transfer_attempts.swap_remove(position);
        } else if led_for >= stable_period && attempt.backoff == first_backoff {
            // One early restart must not delay the node's return. A second attempt still doubles the backoff.
            attempt.retry_at = now.mono;
        }
    }

    #[inline]
    fn attempt_position(&self, to: NodeId) -> Option<usize> {
        self.extensions.transfer_attempts.iter().position(|attempt| attempt.to == to)
    }

    fn is_backing_off(&self, now: Now, to: NodeId) -> bool {
        self.extensions.transfer_attempts.iter().any(|attempt| attempt.to == to && now.mono < attempt.retry_at)
    }

    /// The duration of `count` maximum election timeouts.
    pub(crate) fn timeouts(&self, count: u64) -> TimeDelta {
        let (_, TimeDelta(max_timeout_micros)) = self.config.election_timeout;
        TimeDelta(max_timeout_micros.saturating_mul(count))
    }

    /// Returns the index of `node`'s zone in `leader_zones`, or `None` if it is not listed.
    pub(crate) fn zone_of(&self, node: NodeId) -> Option<u32> {
        (0..).zip(&self.config.leader_zones).find(|(_, zone)| zone.contains(&node)).map(|(index, _)| index)
    }

    /// Returns the zone and ID of the most preferred voter that is ready to take over, if its zone ranks above this
    /// node's.
    fn preferred_voter(&self, now: Now) -> Option<(u32, NodeId)> {
        let Role::Leader(leader) = &self.role else { return None };
        let members = self.membership();
        let requires_stability = self.on(Rule::HandOverInCalm);

        // Do not transfer during joint consensus or before the first commit of this term.
        let is_settled = !members.is_joint() && self.log.term_at(self.commit_index) == Some(self.hard.current_term);
        if requires_stability && !is_settled {
            return None;
        }

        let (min_election_timeout, _) = self.config.election_timeout;
        let followers = leader.progress.iter().take(leader.followers());
        let ready_voters = followers.filter(|progress| {
            let silent_for = now.mono - leader.extensions.rounds.last_contact(progress.node);
            let is_responsive = silent_for < min_election_timeout;
            let is_ready =
                is_responsive && self.is_nearly_caught_up(progress) && !self.is_backing_off(now, progress.node);
            members.is_voter(progress.node) && (is_ready || !requires_stability)
        });

        // A lower zone index is more preferred, and a node without a zone ranks last.
        let own_zone = self.zone_of(self.id).unwrap_or(u32::MAX);
        let candidates = ready_voters.filter_map(|progress| Some((self.zone_of(progress.node)?, progress.node)));
        candidates.filter(|(zone, _)| *zone < own_zone).min()
    }
}
