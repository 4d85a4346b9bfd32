//! Membership changes.
//!
//! Joint consensus after Raft paper §6 and Ongaro's thesis (§4.3). A configuration takes effect as soon as it is in a
//! node's log, committed or not (thesis §4.1). Elections and commits on both sides of a change then need overlapping
//! majorities. Every change of voters goes through a joint configuration. Once that commits, the current leader appends
//! the final configuration, so no cluster stays joint forever.
//!
//! A removed leader keeps leading until its removal is committed, without counting itself (thesis §4.2.2). Removed
//! nodes receive entries until then, so that they learn of it.

use std::sync::Arc;

use quorumscope_base::edge::Edge;
use quorumscope_base::entry::{EntryKind, EntryRef, Proposal};
use quorumscope_base::explain;
use quorumscope_base::log::Log;
use quorumscope_base::membership::{Membership, MembershipChange};
use quorumscope_base::protocol::{ChangeRejection, OperatorResponse};
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{ClientId, LogIndex, NodeId, Now, RequestNumber};

use crate::extensions::flow_control::Mode;
use crate::extensions::observers::{Feed, Observers};
use crate::message::Message;
use crate::report::waived_unless;
use crate::state::{Progress, Role};
use crate::{Effects, Event, FollowerReason, Raft};

/// The recent configurations in the log, including all that truncation could revert to.
#[derive(Clone, Debug)]
pub(crate) struct ConfigHistory {
    /// Oldest first, starting with the latest configuration known to be committed.
    history: Vec<(LogIndex, Membership)>,
    /// Earlier configurations that a snapshot may still need, oldest first.
    settled: Vec<(LogIndex, Membership)>,
}

impl ConfigHistory {
    /// Builds the history from `members` at `index` and the configuration entries after `index` in `log`.
    pub(crate) fn starting_with(index: LogIndex, members: Membership, log: &Log) -> Self {
        let mut all = Self { history: vec![(index, members)], settled: Vec::new() };
        for entry in log.iter().filter(|entry| entry.index > index) {
            all.appended(entry);
        }
        all
    }

    /// Returns the configuration at `index`, which must be committed and not before the `needed` index passed to
    /// [`ConfigHistory::committed`].
    pub(crate) fn at(&self, index: LogIndex) -> &Membership {
        let before = self.settled.iter().chain(&self.history).take_while(|(at, _)| *at <= index);
        before.last().map_or(&self.history[0].1, |(_, members)| members)
    }

    /// The newest configuration and its index.
    pub(crate) fn current(&self) -> &(LogIndex, Membership) {
        // `history` is never empty.
        &self.history[self.history.len() - 1]
    }

    /// Records a newly appended entry. Returns whether it is a configuration.
    #[inline]
    pub(crate) fn appended(&mut self, entry: EntryRef<'_>) -> bool {
        entry.kind == EntryKind::Configuration && self.configured(entry.index, entry.payload)
    }

    #[cold]
    fn configured(&mut self, index: LogIndex, payload: &[u8]) -> bool {
        let members = Membership::decode(payload);
        let found = members.is_some();
        self.history.extend(members.map(|members| (index, members)));
        found
    }

    /// Reverts the configurations at or after `from` when the log is truncated. Returns whether the current
    /// configuration changed.
    pub(crate) fn truncated(&mut self, from: LogIndex) -> bool {
        let before = self.history.len();
        while self.history.len() > 1 && self.current().0 >= from {
            self.history.pop();
        }
        self.history.len() < before
    }

    /// Retires the configurations before the latest committed one. Keeps them back to `needed` for snapshots.
    pub(crate) fn committed(&mut self, commit: LogIndex, needed: LogIndex) {
        let old = self.history.iter().take_while(|(index, _)| *index <= commit).count();
        self.settled.extend(self.history.drain(..old.saturating_sub(1)));
        let passed = self.settled.iter().take_while(|(index, _)| *index <= needed).count();
        self.settled.drain(..passed.saturating_sub(1));
    }

    /// Whether `node` is a voter in the latest configuration, or in the previous one while other nodes may still be
    /// using that.
    fn may_act_as_voter(&self, node: NodeId) -> bool {
        self.history.iter().rev().take(2).any(|(_, members)| members.is_voter(node))
    }

    /// The nodes that receive entries: all members, and leaving nodes until their removal commits. Observers come last.
    fn replication_targets(&self) -> impl Iterator<Item = (NodeId, Feed)> + use<> {
        let acting = || self.history.iter().rev().take(2).map(|(_, members)| members);
        let all = quorumscope_base::small_sort::distinct(acting().flat_map(Membership::members));
        let follows = |node: NodeId| acting().any(|members| members.is_full_member(node));
        let (followers, observers): (Vec<_>, Vec<_>) = all.into_iter().partition(|node| follows(*node));
        let fed_by = |feed| move |node| (node, feed);
        followers.into_iter().map(fed_by(Feed::Log)).chain(observers.into_iter().map(fed_by(Feed::Committed)))
    }
}

impl ConfigHistory {
    /// Returns `node`'s subscription from the latest configuration, or else from the previous one if that may still be
    /// in use.
    fn edge(&self, node: NodeId) -> Option<&Edge> {
        self.history.iter().rev().take(2).find_map(|(_, members)| members.edge(node))
    }
}

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Returns the configuration in effect: the latest one in the log, whether committed or not.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        &self.members.current().1
    }

    /// Handles an operator's membership change request. A rejected change is never appended.
    pub(crate) fn on_reconfigure(&mut self, now: Now, change: &MembershipChange, out: &mut Effects) {
        match self.next_members(change, out) {
            Ok(members) => {
                self.append_members(now, &members, out);
                self.accept_change(out);
            }
            Err(reason) => {
                out.note(|| Event::ChangeRejected { reason });
                out.respond_to_operator(OperatorResponse::ChangeRejected(reason));
            }
        }
    }

    /// Checks a membership change, and returns the configuration that starts it (§6, Figure 11).
    fn next_members(&self, change: &MembershipChange, out: &mut Effects) -> Result<Membership, ChangeRejection> {
        // A configuration is a log entry, so only the leader can add one.
        explain!(out, "change.leader", matches!(self.role, Role::Leader(_)), [self.leader()]);
        let Role::Leader(leader) = &self.role else {
            return Err(ChangeRejection::NotLeader { leader: self.leader() });
        };

        // One change at a time: only consecutive configurations have overlapping majorities.
        let index = self.members.current().0;
        let current = self.membership();
        let is_complete = !current.is_joint() && index <= self.commit_index;
        explain!(out, "change.previous", self.checked(is_complete, Rule::OneChangeAtATime), [index]);
        if !is_complete && self.on(Rule::OneChangeAtATime) {
            return Err(ChangeRejection::Pending { index });
        }

        // Until the leader commits in its own term, an earlier leader's unseen change could still commit.
        let commit_term = self.log.term_at(self.commit_index);
        let has_committed = commit_term == Some(self.hard.current_term);
        explain!(
            out,
            "change.own-term",
            self.checked(has_committed, Rule::ChangeAfterOwnCommit),
            [commit_term, self.hard.current_term]
        );
        if !has_committed && self.on(Rule::ChangeAfterOwnCommit) {
            return Err(ChangeRejection::NothingCommittedInTerm);
        }

        // Compute C_new.
        let next = current.with_change(change);
        explain!(out, "change.valid", next.is_ok(), []);
        let next = next.map_err(ChangeRejection::Invalid)?;

        // A new node catches up without a vote first. Otherwise it could stall commits.
        let is_caught_up = |node| leader.progress_of(node).is_some_and(|progress| self.is_nearly_caught_up(progress));
        let behind = change.promote.iter().copied().find(|node| !is_caught_up(*node));
        explain!(out, "change.caught-up", self.checked(behind.is_none(), Rule::PromoteCaughtUp), [behind]);
        if let Some(learner) = behind
            && self.on(Rule::PromoteCaughtUp)
        {
            return Err(ChangeRejection::NotCaughtUp(learner));
        }

        // Go through C_old,new. A direct switch allows two disjoint majorities (Figure 10).
        let changes_voters = next.voters != current.voters;
        let uses_joint = self.on(Rule::JointConsensus);
        explain!(out, "change.joint", waived_unless(changes_voters, uses_joint), [self.log.last_index().next()]);
        let outgoing = if changes_voters && uses_joint { current.voters.clone() } else { Vec::new() };
        Ok(Membership { outgoing, ..next })
    }

    fn append_members(&mut self, now: Now, members: &Membership, out: &mut Effects) {
        let proposal = Proposal::new(ClientId(0), RequestNumber(0), members.encode());
        self.append_as_leader(now, EntryKind::Configuration, [proposal], out);
        self.on_members_changed(out);
        self.replicate_to_all(out);
        self.heartbeat_observers(out); // Probe the logs of newly added observers.
    }

    /// Updates the quorum and the replication targets after the current configuration has changed.
    pub(crate) fn on_members_changed(&mut self, out: &mut Effects) {
        // Use the latest configuration in the log, whether it is committed or not (§6).
        let index = self.members.current().0;
        self.quorum = Q::new(self.membership(), !self.on(Rule::MajorityQuorum));
        explain!(out, "configuration.adopt", true, [index], self.all_voters());

        self.is_promotable = self.may_campaign();
        self.unsettled = true;
        self.adjust_progress();
        out.note(|| Event::MembershipActivated { index, members: Box::new(self.membership().clone()) });
    }

    /// Reports both halves of an election or a commit, if the configuration is joint.
    #[inline(always)]
    pub(crate) fn explain_joint_quorum(&self, is_quorum: bool, has: impl Fn(NodeId) -> bool, out: &mut Effects) {
        if out.is_explaining() && self.membership().is_joint() {
            self.explain_both_majorities(is_quorum, &has, out);
        }
    }

    /// Reports the count in a joint configuration (§6). The rule itself is in `core/base/src/quorum.rs`.
    #[cold]
    fn explain_both_majorities(&self, is_quorum: bool, has: &dyn Fn(NodeId) -> bool, out: &mut Effects) {
        // Report only: `Majority::is_quorum` (votes) or `Majority::quorum_index` (commits) has decided.
        // Each needs a majority of C_old and a majority of C_new.
        let old = &self.membership().outgoing;
        let new = &self.membership().voters;
        let count = |voters: &[NodeId]| voters.iter().filter(|voter| has(**voter)).count();
        explain!(out, "joint.majorities", self.counted(is_quorum, has), [count(old), old.len(), count(new), new.len()]);
    }

    /// Completes a membership change once it commits: leaves a joint configuration, stops replicating to removed nodes,
    /// and steps down if this leader was removed.
    #[inline(never)]
    pub(crate) fn advance_membership(&mut self, now: Now, out: &mut Effects) {
        self.report_change(out);
        if self.members.current().0 > self.commit_index {
            return;
        }
        self.members.committed(self.commit_index, self.snapshots.needs_members_from(self.last_applied));
        self.is_promotable = self.may_campaign();
        let Role::Leader(_) = self.role else {
            self.unsettled = false;
            return;
        };
        self.notify_removed_observers(out);

        // Once C_old,new is committed, append C_new, even if an earlier leader began the change.
        if self.membership().is_joint() {
            if self.on(Rule::AutoLeave) {
                explain!(out, "transition.final", true, [self.members.current().0, self.log.last_index().next()]);
                let left = self.membership().leave_joint();
                self.append_members(now, &left, out);
            }
            return;
        }

        self.unsettled = false;
        // Send the new commit index to removed nodes before dropping their progress.
        self.begin_round(now, out);
        self.adjust_progress();

        // Once C_new is committed, a leader that is not in it steps down.
        if !self.membership().is_voter(self.id) {
            explain!(out, "removal.step-down", true, [self.members.current().0]);
            self.become_follower(now, None, FollowerReason::Removed, out);
        }
    }

    /// Whether this node may campaign. A removed node may until it knows that its removal is committed (thesis §4.2.2):
    /// it may hold the only copy of that entry, and then no other node can win. An edge never campaigns, because its
    /// log has holes.
    pub(crate) fn may_campaign(&self) -> bool {
        if self.extensions.subscription.is_some() {
            false
        } else if self.on(Rule::LeavingMayCampaign) {
            self.members.may_act_as_voter(self.id)
        } else {
            self.membership().is_voter(self.id)
        }
    }

    /// The old and the new voters, sorted.
    pub(crate) fn all_voters(&self) -> Vec<NodeId> {
        let members = self.membership();
        quorumscope_base::small_sort::distinct(members.voters.iter().chain(&members.outgoing).copied())
    }

    /// All other voters.
    pub(crate) fn other_voters(&self) -> impl Iterator<Item = NodeId> + use<R, Q> {
        let own = self.id;
        self.all_voters().into_iter().filter(move |node| *node != own)
    }

    /// A new leader's initial progress for each node that it replicates to.
    pub(crate) fn initial_progress(&self, next: LogIndex) -> smallvec::SmallVec<Progress, 4> {
        let others = self.members.replication_targets().filter(|(node, _)| *node != self.id);
        let edge = |node| self.members.edge(node).cloned().map(Arc::new);
        let fresh = |(node, feed)| {
            let mut progress = Progress::new(node, next).with(feed);
            progress.flow.edge = if feed == Feed::Log { None } else { edge(node) };
            progress
        };
        others.map(fresh).collect()
    }

    fn adjust_progress(&mut self) {
        let next = self.log.last_index().next();
        let fresh = self.initial_progress(next);
        let Role::Leader(leader) = &mut self.role else { return };
        let known = |new: Progress| match leader.progress_of(new.node) {
            Some(known) if known.flow.edge == new.flow.edge => known.clone().with(new.flow.feed).without_feeder(),
            Some(_) | None => new,
        };
        let learners = &self.members.current().1.learners;
        let joins = |node: &&NodeId| leader.extensions.behind.contains(node) || leader.progress_of(**node).is_none();
        let behind = learners.iter().filter(joins).copied().collect();
        leader.progress = fresh.into_iter().map(known).collect();
        leader.extensions.behind = behind;
        leader.extensions.observers = Observers::among(&leader.progress);
    }

    /// Whether a follower is within one AppendEntries batch of the leader's log.
    pub(crate) fn is_nearly_caught_up(&self, progress: &Progress) -> bool {
        let close = LogIndex(self.log.last_index().0.saturating_sub(u64::from(self.config.max_entries_per_append)));
        progress.flow.mode == Mode::Replicate && progress.match_index >= close
    }

    /// Emits `LearnerCaughtUp` if the node at `position` in the progress list is a learner that has just caught up.
    #[inline]
    pub(crate) fn note_caught_up(&mut self, position: usize, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        if !leader.extensions.behind.is_empty() {
            self.check_learner(position, out);
        }
    }

    #[inline(never)]
    fn check_learner(&mut self, position: usize, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        let Some(progress) = leader.progress.get(position) else { return };
        if !self.is_nearly_caught_up(progress) {
            return;
        }
        let learner = progress.node;
        let index = progress.match_index;
        let Role::Leader(leader) = &mut self.role else { return };
        if let Some(at) = leader.extensions.behind.iter().position(|behind| *behind == learner) {
            leader.extensions.behind.remove(at);
            out.note(|| Event::LearnerCaughtUp { learner, index });
        }
    }

    /// Whether to accept a message from `from`. Any node may send requests, because a leader or candidate may be in a
    /// configuration that this node lacks (thesis §4.1). Only members' replies count.
    pub(crate) fn accepts_from(&self, from: NodeId, message: &Message) -> bool {
        match message {
            Message::PreVote(_)
            | Message::RequestVote(_)
            | Message::AppendEntries(_)
            | Message::InstallSnapshot(_)
            | Message::ReadIndex(_)
            | Message::TimeoutNow(_)
            | Message::FeedEdge(_)
            | Message::Relay(_)
            | Message::Relayed(_)
            | Message::KeepAlive(_) => from != self.id,
            Message::PreVoteReply(_) | Message::RequestVoteReply(_) => {
                from != self.id && self.membership().is_voter(from)
            }
            Message::AppendEntriesReply(_) | Message::InstallSnapshotReply(_) | Message::ReadIndexReply(_) => {
                from != self.id
            }
        }
    }
}
