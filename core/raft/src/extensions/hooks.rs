//! The points at which the handlers of Figure 2 call extensions, in the order of the figure.
//!
//! An `extensions_admit_…` function returns whether the handler continues. If not, it has reported the reason.

use quorumscope_base::entry::Proposal;
use quorumscope_base::explain;
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{LogIndex, NodeId, Now, Term, TimeDelta};

use super::validation::is_well_formed;
use crate::message::{AppendEntries, AppendEntriesReply, Message, RequestVote};
use crate::report::ignore;
use crate::state::Role;
use crate::{Effects, Event, FollowerReason, IgnoreReason, Raft, VoteRejection};

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Runs before a message's term is compared.
    pub(crate) fn extensions_admit_message(
        &mut self,
        now: Now,
        from: NodeId,
        message: &Message,
        out: &mut Effects,
    ) -> bool {
        if !self.accepts_from(from, message) {
            ignore(from, IgnoreReason::NotAMember, out);
            return false;
        }
        if message.term() > Term::MAX {
            ignore(from, IgnoreReason::Malformed, out);
            return false;
        }
        if let Message::RequestVote(request) = message
            && request.transfer
            && request.term > self.hard.current_term
        {
            self.record_transfer_attempt(now, from, request.term);
        }
        // During the vote lease, a candidate gets no reply and does not raise the term (thesis §4.2.3).
        if let Message::RequestVote(request) = message
            && request.term > self.hard.current_term
            && !request.transfer
            && let Some(rejection) = self.check_vote_lease(now, out)
        {
            self.note_vote(false, from, request, Some(rejection), out);
            return false;
        }
        true
    }

    #[inline]
    pub(crate) fn extensions_admit_append(&self, leader: NodeId, append: &AppendEntries, out: &mut Effects) -> bool {
        let is_valid = is_well_formed(append, self.has_partial_store());
        if !is_valid {
            ignore(leader, IgnoreReason::Malformed, out);
        }
        is_valid
    }

    /// Returns a reason to reject a vote that Figure 2 would grant.
    pub(crate) fn extensions_reject_vote(
        &self,
        now: Now,
        candidate: NodeId,
        request: &RequestVote,
        out: &mut Effects,
    ) -> Option<VoteRejection> {
        // A candidate or leader keeps its own vote, even if `raft.one-vote-per-term` is off.
        if matches!(self.role, Role::Candidate { .. } | Role::Leader(_)) {
            explain!(out, "vote.rival", false, []);
            return Some(VoteRejection::AlreadyVotedFor(self.id));
        }

        let is_repeated = self.hard.voted_for == Some(candidate);
        if is_repeated || request.transfer {
            return None;
        }
        self.check_vote_lease(now, out)
    }

    /// Runs between an election timeout and the election.
    pub(crate) fn extensions_admit_election(&mut self, now: Now, out: &mut Effects) -> bool {
        // A node without a vote only forgets its leader.
        if !self.is_promotable {
            explain!(out, "campaign.voter", false, []);
            self.become_follower(now, None, FollowerReason::LeaderSilent, out);
            return false;
        }

        // A candidate has to store its term and its vote.
        if self.is_disk_stalled(now) {
            explain!(out, "campaign.disk", false, []);
            self.skip_campaign(now, out);
            return false;
        }

        if self.config.pre_vote {
            self.become_pre_candidate(now, out);
            return false;
        }
        true
    }

    #[inline]
    pub(crate) fn extensions_on_leader_contact(&mut self, now: Now, leader: NodeId) {
        self.start_vote_lease(now, leader);
        self.confirm_transfer_attempt(now, leader);
        self.persist_promise(now);
    }

    /// Ends the work of the `previous` role, and reports the new one.
    pub(crate) fn extensions_on_follower(
        &mut self,
        now: Now,
        previous: Role,
        reason: FollowerReason,
        out: &mut Effects,
    ) {
        if reason == FollowerReason::HigherTerm {
            self.persist_promise(now);
        }
        if let Role::Leader(previous) = previous {
            self.abandon_leader_reads(previous.extensions.reads, out);
        }
        self.abandon_forwarded_reads(out);
        let leader = self.leader();
        out.note(|| Event::BecameFollower { term: self.hard.current_term, leader, reason });
        if let Some(leader) = leader {
            self.report_transfer(leader, out);
        }
    }

    pub(crate) fn extensions_on_candidate(&mut self, now: Now, out: &mut Effects) {
        self.persist_promise(now);
        self.abandon_forwarded_reads(out);
    }

    #[inline]
    pub(crate) fn extensions_lengthen_timeout(&self, now: Now, timeout: TimeDelta) -> TimeDelta {
        TimeDelta(timeout.0.saturating_add(self.campaign_delay(now).0))
    }

    pub(crate) fn extensions_before_first_append(&mut self, now: Now, out: &mut Effects) {
        self.report_transfer(self.id, out);
        self.start_round(now);
    }

    pub(crate) fn extensions_after_first_append(&mut self, out: &mut Effects) {
        self.heartbeat_observers(out);
    }

    /// Returns whether to send the heartbeat. If not, the leader has stepped down or paused.
    pub(crate) fn extensions_before_heartbeat(&mut self, now: Now, out: &mut Effects) -> bool {
        if !self.check_quorum(now, out) {
            return false;
        }
        self.check_transfer(now, out);
        if !self.check_disk(now, out) {
            return false;
        }
        self.transfer_to_preferred(now, out);
        self.tick_if_due(now, out);
        let round = self.start_round(now);
        self.batch_reads(round, out);
        true
    }

    pub(crate) fn extensions_after_heartbeat(&mut self, now: Now, out: &mut Effects) {
        self.heartbeat_observers(out);
        self.choose_feeders(now, out);
        self.update_retention(now, out);
        self.age_windows();
    }

    /// May reject and remove only some of the `proposals`.
    #[inline]
    pub(crate) fn extensions_admit_proposals(
        &mut self,
        now: Now,
        proposals: &mut Vec<Proposal>,
        out: &mut Effects,
    ) -> bool {
        if !self.admit_during_transfer(proposals, out) {
            return false;
        }
        self.enforce_limits(now, proposals, out);
        !proposals.is_empty()
    }

    /// Runs after the leader has appended `bytes` of payload, from index `first` on.
    #[inline]
    pub(crate) fn extensions_on_append(&mut self, first: LogIndex, bytes: u64, has_relaxed: bool, out: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else { return };
        leader.extensions.uncommitted.add(self.log.last_index(), bytes);
        if has_relaxed {
            self.queue_early_acks(first, out);
        }
    }

    /// Returns how many entries the next request may have, or `None` if the leader must wait.
    #[inline(always)]
    pub(crate) fn extensions_entry_limit(
        &mut self,
        position: usize,
        has_entries: bool,
        out: &mut Effects,
    ) -> Option<u32> {
        self.free_window(position, has_entries, out)
    }

    /// Sends `append` to an edge, or through a feeder.
    pub(crate) fn extensions_route_append(&self, position: usize, append: AppendEntries, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        let Some(progress) = leader.progress.get(position) else { return };
        match progress.flow.feeder {
            None => out.send(progress.node, super::edges::addressed(progress, append), None),
            Some(feeder) => super::feeders::send(leader, position, feeder, append, out),
        }
    }

    /// Returns the follower's position, or `None` if this node does not lead it.
    #[inline]
    pub(crate) fn extensions_on_reply(
        &mut self,
        now: Now,
        follower: NodeId,
        reply: &AppendEntriesReply,
    ) -> Option<usize> {
        self.on_contact(now, follower, reply.round, reply.promise)
    }

    #[inline]
    pub(crate) fn extensions_on_match(&mut self, position: usize, out: &mut Effects) {
        self.advance_transfer(out);
        self.note_caught_up(position, out);
    }

    #[inline]
    pub(crate) fn extensions_on_commit(&mut self) {
        if let Role::Leader(leader) = &mut self.role {
            leader.extensions.uncommitted.release(self.commit_index);
        }
    }
}
