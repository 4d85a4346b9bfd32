//! Rejects a membership change after which the cluster would stop, like etcd's strict reconfiguration check.
//!
//! A connection does not show that a voter works: its disk may hang, or it may not have the state. A voter counts only
//! once it has stored everything that was committed when the change was requested.

use super::Driver;
use super::interface::Context;
use crate::quorum;
use crate::types::{LogIndex, NodeId, TimeDelta};

/// How long repeated checks use the commit index of the first. Under load, a healthy voter may never have the latest.
const TARGET_TTL: TimeDelta = TimeDelta::from_secs(5);

impl Driver {
    /// Checks that the cluster would keep working if `next_voters` became its voters. A Raft or Paxos follower does not
    /// know its peers' progress and accepts every change, which the protocol then rejects.
    ///
    /// # Errors
    /// Returns a voter that `next_voters` depends on, and that is not connected or has not caught up. Acknowledgements
    /// may still be in flight, so repeat the call for a while before giving up.
    pub fn check_availability(&mut self, cx: &Context<'_>, next_voters: &[NodeId]) -> Result<(), NodeId> {
        let knows_peer_progress = self.is_byzantine() || cx.is_leader();
        if !knows_peer_progress || next_voters == cx.voters {
            return Ok(());
        }

        let earlier_target =
            self.change_target.take().filter(|(first_checked_at, _)| cx.now - *first_checked_at < TARGET_TTL);
        // Any Byzantine replica accepts a change, so this one may be the stalled voter.
        let reported_commit = self.reports.peers_commit(self.settings.node, cx.voters).unwrap_or_default();
        let (first_checked_at, target) = earlier_target.unwrap_or((cx.now, cx.status.commit.max(reported_commit)));

        let voter_count = next_voters.len() as u32;
        // A live Byzantine quorum is not enough: HotStuff never commits if one in every three leaders is dead.
        let tolerated = if self.is_byzantine() {
            quorum::max_faulty(voter_count)
        } else {
            voter_count.saturating_sub(quorum::majority(voter_count))
        };
        let connected = cx.host.connected();
        let mut unavailable = next_voters.iter().filter(|voter| !self.is_available(cx, &connected, **voter, target));
        if let Some(voter) = unavailable.nth(tolerated as usize) {
            self.change_target = Some((first_checked_at, target));
            return Err(*voter);
        }
        Ok(())
    }

    fn is_available(&self, cx: &Context<'_>, connected: &[NodeId], voter: NodeId, target: LogIndex) -> bool {
        if voter == self.settings.node {
            return cx.status.durable >= target;
        }
        if !connected.contains(&voter) {
            return false;
        }
        if !self.is_byzantine() {
            return self.acknowledged_by(cx, voter) >= target;
        }
        // A new Byzantine replica receives the state only after the change.
        let is_new = !cx.voters.contains(&voter);
        is_new || self.reports.index_stored_by(cx.now, voter) >= Some(target)
    }
}
