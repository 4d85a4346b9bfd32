//! Detection of a leader whose disk hangs.
//!
//! Heartbeats need no disk, and commits do not need the leader's: it sends before it writes (thesis §10.2.1). But a
//! node applies and answers only entries on its own disk. A leader whose disk hangs would thus keep leading and never
//! answer a client. No paper covers this case. Here leadership requires a working disk:
//! * A leader transfers leadership (thesis §3.10) once commits have advanced without its copy for the longest election
//!   timeout, and none of its writes has completed meanwhile. The target is the voter with the longest durable log. If
//!   the transfer fails, the leader steps down.
//! * A node that has waited for its disk for the shortest election timeout does not campaign and grants no pre-vote,
//!   because it could never send its vote.
//!
//! The leader compares its disk with the cluster's commits. Therefore:
//! - A leader that every quorum needs keeps leading.
//! - If all disks are slow, the leader stays.
//! - A hanging disk goes unnoticed until there is a write.
//!
//! Time that a manual timeout skips does not count as waiting for the disk.
//!
//! Lease reads end with the transfer or the role, as usual. Followers keep their vote lease (`lease`).

use core::cmp::Reverse;

use super::role::Role;
use super::{Effects, Event, FollowerReason, Raft, TimerReason};
use crate::quorum::QuorumSystem;
use crate::rules::{Rule, Rules};
use crate::types::{NodeId, Now, Span};

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Whether something waits for the disk for too long to count on it.
    pub(super) fn disk_hangs(&self, now: Now) -> bool {
        self.persist.waits(now.mono) >= self.config.election_timeout.0 && self.on(Rule::LeaderDiskWorks)
    }

    /// Hands leadership over where clients wait for this leader's disk alone. It is looked at with each heartbeat.
    /// Returns whether the node still leads.
    pub(super) fn check_disk(&mut self, now: Now, out: &mut Effects) -> bool {
        let (durable, within) = (self.persist.durable(), self.config.election_timeout.1);
        let works = self.commit_index <= durable || !self.on(Rule::LeaderDiskWorks);
        let Role::Leader(leader) = &mut self.role else { return false };
        if works || leader.disk.0 != durable {
            leader.disk = (durable, now.mono);
            return true;
        }
        let waited = now.mono - leader.disk.1;
        if waited < within || leader.transfer.is_some() {
            return true;
        }
        out.note(|| Event::DiskHangs { waited });
        // The first try has failed once its time is over.
        let first = waited < Span(within.0.saturating_mul(2));
        if let Some(to) = self.most_durable(now).filter(|_| first) {
            // No operator waits for an answer; a refusal is noted, and the next heartbeat tries again.
            let _ = self.begin_transfer(now, to, out);
            return true;
        }
        self.become_follower(now, None, FollowerReason::DiskHangs, out);
        false
    }

    /// The voter that answers and has most of the log on its disk; of equal ones that of the earliest zone.
    fn most_durable(&self, now: Now) -> Option<NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        let followers = leader.progress.iter().take(leader.followers());
        let answers = followers.filter(|progress| {
            let heard = now.mono - leader.rounds.heard(progress.node) < self.config.election_timeout.0;
            heard && self.membership().is_voter(progress.node)
        });
        let zone = |node| self.zone_of(node).unwrap_or(u32::MAX);
        let best = answers.max_by_key(|progress| (progress.matched, Reverse((zone(progress.node), progress.node))));
        best.map(|progress| progress.node)
    }

    /// The node's clock skipped this much time.
    pub(super) fn disk_did_not_wait(&mut self, time: Span) {
        self.persist.clock_skipped(time);
        if let Role::Leader(leader) = &mut self.role {
            leader.disk.1 = leader.disk.1 + time;
        }
    }

    /// The election timeout of a node whose disk hangs: it waits for another one. A candidate stays what it is, for its
    /// own vote may still become durable.
    pub(super) fn leave_to_others(&mut self, now: Now, out: &mut Effects) {
        let waited = self.persist.waits(now.mono);
        out.note(|| Event::DiskHangs { waited });
        if let Role::Follower { leader: Some(_) } = self.role {
            self.become_follower(now, None, FollowerReason::DiskHangs, out);
        }
        self.restart_election_timer(now, TimerReason::DiskHangs, out);
    }
}
