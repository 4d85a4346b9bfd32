//! Detection of a leader whose disk hangs.
//!
//! Heartbeats need no disk I/O, and entries can commit without the leader's copy, because the leader replicates in
//! parallel with its own write (thesis §10.2.1). However, a node applies an entry and responds to the client only once
//! the entry is durable locally. A leader with a stalled disk would therefore stay leader but never respond. No paper
//! covers this case, so this implementation requires a leader to have a working disk:
//! * A leader transfers leadership (thesis §3.10) if the commit index has been ahead of its durable index for the
//!   maximum election timeout, and none of its writes has completed in that time. The target is the voter with the
//!   longest durable log. If the transfer fails, the leader steps down.
//! * If a voter has been ahead of the leader's disk for that long, but nothing commits, the leader *pauses*: it sends no
//!   heartbeats and no entries for another timeout, and until a write completes. It cannot tell whether the missing
//!   voters are down or only cut off from it, but the followers' Pre-Vote can. They elect another leader if they have a
//!   quorum, and otherwise the term continues. Without CheckQuorum, a leader with a stalled write also pauses if no
//!   quorum responds, because it cannot see the other logs.
//! * A node whose disk has stalled for the minimum election timeout neither campaigns nor grants pre-votes, because it
//!   could not persist a vote.
//!
//! The leader detects a stall by comparing its disk with those of the other voters. Therefore:
//! * A leader that is part of every quorum stays leader.
//! * If all disks are slow, the leader does not change.
//! * A stalled disk goes unnoticed until there is a write.
//!
//! Time that a manual timeout skips does not count as waiting for the disk.
//!
//! Lease reads stop when the transfer starts or the leader steps down, as usual. Followers keep their vote lease (see
//! `lease`).

use core::cmp::Reverse;

use quorumscope_base::explain;
use quorumscope_base::protocol::TimerKind;
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, Now, TimeDelta};

use crate::state::Role;
use crate::{Effects, Event, FollowerReason, Raft, TimerReason};

/// A leader interrupts its pause after this many maximum election timeouts, so that the replies show any newer term.
/// Each interruption restarts the followers' timers, which may be longer than the leader's. So the limit then doubles.
const FIRST_PAUSE_TIMEOUTS: u64 = 10;

/// A leader's comparison of its own disk with those of the other voters.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiskWatch {
    /// The durable index at the last heartbeat.
    durable: LogIndex,
    /// The time since which `durable` has been unchanged and behind the commit index.
    behind_commit_since: MonoTime,
    /// The time since which `durable` has been unchanged and behind the log of another voter.
    behind_voter_since: MonoTime,
    /// Whether the leader sends no heartbeats and no entries.
    pub(crate) is_paused: bool,
    /// The number of maximum election timeouts after which the pause is interrupted.
    pause_timeouts: u64,
    /// The earliest end of the pause. By then the followers have timed out.
    paused_until: MonoTime,
    /// The end of the last pause, or the start of this leadership.
    pub(crate) resumed_at: MonoTime,
}

impl DiskWatch {
    pub(crate) fn new(now: MonoTime) -> Self {
        Self {
            durable: LogIndex::ZERO,
            behind_commit_since: now,
            behind_voter_since: now,
            is_paused: false,
            pause_timeouts: FIRST_PAUSE_TIMEOUTS,
            paused_until: now,
            resumed_at: now,
        }
    }
}

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Whether pending writes have made no progress for the minimum election timeout.
    pub(crate) fn is_disk_stalled(&self, now: Now) -> bool {
        self.persist.stall_time(now.mono) >= self.config.election_timeout.0 && self.on(Rule::LeaderDiskWorks)
    }

    /// Yields to the other voters if this leader's disk is blocking clients. Called when a heartbeat is due. Returns
    /// whether to send it.
    pub(crate) fn check_disk(&mut self, now: Now, out: &mut Effects) -> bool {
        if !self.on(Rule::LeaderDiskWorks) {
            return true;
        }
        let durable = self.persist.durable();
        let timeout = self.config.election_timeout.1;
        let is_behind_commit = durable < self.commit_index;
        let is_behind_voter = self.is_behind_replacement(now);
        let Role::Leader(leader) = &mut self.role else { return false };
        let watch = &mut leader.extensions.disk;
        let has_advanced = watch.durable != durable;
        watch.durable = durable;
        if has_advanced || !is_behind_commit {
            watch.behind_commit_since = now.mono;
        }
        let max_pause = TimeDelta(timeout.0.saturating_mul(watch.pause_timeouts));
        if has_advanced {
            watch.pause_timeouts = FIRST_PAUSE_TIMEOUTS;
        }
        if has_advanced || !is_behind_voter {
            watch.behind_voter_since = now.mono;
        } else if now.mono - watch.behind_voter_since > max_pause {
            watch.behind_voter_since = now.mono;
            watch.pause_timeouts = watch.pause_timeouts.saturating_mul(2);
        }
        let behind_commit = now.mono - watch.behind_commit_since;
        let behind_voter = now.mono - watch.behind_voter_since;

        let was_paused = watch.is_paused;
        watch.is_paused = !is_behind_commit && (behind_voter >= timeout || now.mono < watch.paused_until);
        if watch.is_paused {
            if !was_paused {
                watch.paused_until = now.mono + timeout;
                out.note(|| Event::DiskHangs { waited: behind_voter });
            }

            // Without heartbeats, the followers elect another leader if they have a quorum.
            explain!(out, "heartbeat.pause", false, []);
            self.arm(TimerKind::Heartbeat, now.mono, self.config.heartbeat);
            return false;
        }
        if was_paused {
            watch.paused_until = now.mono;
            watch.resumed_at = now.mono;
        }
        if behind_commit < timeout || leader.extensions.transfer.is_some() {
            return true;
        }

        out.note(|| Event::DiskHangs { waited: behind_commit });
        // After two timeouts, the transfer attempt has failed, so step down instead.
        let is_first_attempt = behind_commit < self.timeouts(2);
        if is_first_attempt && let Some(to) = self.most_durable(now) {
            // No operator is waiting for the result. A rejection is reported as an event and retried on the next
            // heartbeat.
            let _ = self.begin_transfer(now, to, out);
            return true;
        }

        // No other voter has taken over.
        explain!(out, "heartbeat.disk", false, []);
        self.become_follower(now, None, FollowerReason::DiskHangs, out);
        false
    }

    /// Whether a voter has or may have stored more than this leader, and the other voters are a quorum without it.
    fn is_behind_replacement(&self, now: Now) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let durable = self.persist.durable();
        let mut followers = leader.progress.iter().take(leader.followers());
        let is_behind =
            followers.any(|progress| progress.match_index > durable && self.membership().is_voter(progress.node));
        let is_heard = |voter| {
            voter == self.id
                || now.mono - leader.extensions.rounds.last_contact(voter) <= self.config.election_timeout.1
        };
        let may_be_behind =
            !self.config.check_quorum && durable < self.log.last_index() && !self.quorum.is_quorum(is_heard);
        (is_behind || may_be_behind) && self.quorum.is_quorum(|voter| voter != self.id)
    }

    /// Returns the responsive voter with the highest `matchIndex`. Ties go to the most preferred zone.
    fn most_durable(&self, now: Now) -> Option<NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        let followers = leader.progress.iter().take(leader.followers());
        let responses = followers.filter(|progress| {
            let heard =
                now.mono - leader.extensions.rounds.last_contact(progress.node) < self.config.election_timeout.0;
            heard && self.membership().is_voter(progress.node)
        });
        let zone = |node| self.zone_of(node).unwrap_or(u32::MAX);
        let best =
            responses.max_by_key(|progress| (progress.match_index, Reverse((zone(progress.node), progress.node))));
        best.map(|progress| progress.node)
    }

    /// Excludes a clock jump of `time` from the measured disk stall.
    pub(crate) fn discount_clock_jump(&mut self, time: TimeDelta) {
        self.persist.clock_skipped(time);
        if let Role::Leader(leader) = &mut self.role {
            let watch = &mut leader.extensions.disk;
            watch.behind_commit_since = watch.behind_commit_since + time;
            watch.behind_voter_since = watch.behind_voter_since + time;
        }
    }

    /// Handles an election timeout while the disk is stalled: resets the timer instead of campaigning. A candidate
    /// keeps its role, because its own vote may still become durable.
    pub(crate) fn skip_campaign(&mut self, now: Now, out: &mut Effects) {
        let waited = self.persist.stall_time(now.mono);
        out.note(|| Event::DiskHangs { waited });
        if let Role::Follower { leader: Some(_) } = self.role {
            self.become_follower(now, None, FollowerReason::DiskHangs, out);
        }
        self.restart_election_timer(now, TimerReason::DiskHangs, out);
    }
}
