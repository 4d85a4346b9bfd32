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
use quorumscope_base::membership::{Membership, MembershipChange};
use quorumscope_base::protocol::{ChangeRejection, OperatorResponse};
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{ClientId, LogIndex, NodeId, Now, RequestNumber};

use super::message::Message;
use super::observers::{Feed, Observers};
use super::progress::{Mode, Progress};
use super::role::Role;
use super::{Effects, Event, FollowerReason, Log, Raft};

/// The recent configurations in the log, including all that truncation could revert to.
#[derive(Clone, Debug)]
pub(super) struct ConfigHistory {
    /// Oldest first, starting with the latest configuration known to be committed.
    history: Vec<(LogIndex, Membership)>,
    /// Earlier configurations that a snapshot may still need, oldest first.
    settled: Vec<(LogIndex, Membership)>,
}

impl ConfigHistory {
    /// Builds the history from `members` at `index` and the configuration entries after `index` in `log`.
    pub(super) fn starting_with(index: LogIndex, members: Membership, log: &Log) -> Self {
        let mut all = Self { history: vec![(index, members)], settled: Vec::new() };
        for entry in log.iter().filter(|entry| entry.index > index) {
            all.appended(entry);
        }
        all
    }

    /// Returns the configuration at `index`, which must be committed and not before the `needed` index passed to
    /// [`ConfigHistory::committed`].
    pub(super) fn at(&self, index: LogIndex) -> &Membership {
        let before = self.settled.iter().chain(&self.history).take_while(|(at, _)| *at <= index);
        before.last().map_or(&self.history[0].1, |(_, members)| members)
    }

    /// The newest configuration and its index.
    pub(super) fn current(&self) -> &(LogIndex, Membership) {
        // `history` is never empty.
        &self.history[self.history.len() - 1]
    }

    /// Records a newly appended entry. Returns whether it is a configuration.
    #[inline]
    pub(super) fn appended(&mut self, entry: EntryRef<'_>) -> bool {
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
    pub(super) fn truncated(&mut self, from: LogIndex) -> bool {
        let before = self.history.len();
        while self.history.len() > 1 && self.current().0 >= from {
            self.history.pop();
        }
        self.history.len() < before
    }

    /// Retires the configurations before the latest committed one. Keeps them back to `needed` for snapshots.
    pub(super) fn committed(&mut self, commit: LogIndex, needed: LogIndex) {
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

    /// Whether this node may campaign. A removed node may until it knows that its removal is committed (thesis §4.2.2):
    /// it may hold the only copy of that entry, and then no other node can win. An edge never campaigns, because its
    /// log has holes.
    pub(super) fn may_campaign(&self) -> bool {
        if self.subscription.is_some() {
            false
        } else if self.on(Rule::LeavingMayCampaign) {
            self.members.may_act_as_voter(self.id)
        } else {
            self.membership().is_voter(self.id)
        }
    }

    /// All other voters.
    pub(super) fn other_voters(&self) -> impl Iterator<Item = NodeId> + use<R, Q> {
        let own = self.id;
        let Membership { voters, outgoing, .. } = self.membership();
        quorumscope_base::small_sort::distinct(voters.iter().chain(outgoing).copied())
            .into_iter()
            .filter(move |node| *node != own)
    }

    /// A new leader's initial progress for each node that it replicates to.
    pub(super) fn initial_progress(&self, next: LogIndex) -> smallvec::SmallVec<[Progress; 4]> {
        let others = self.members.replication_targets().filter(|(node, _)| *node != self.id);
        let edge = |node| self.members.edge(node).cloned().map(Arc::new);
        let fresh = |(node, feed)| {
            let mut progress = Progress::new(node, next).with(feed);
            progress.edge = if feed == Feed::Log { None } else { edge(node) };
            progress
        };
        others.map(fresh).collect()
    }

    /// Updates the quorum and the replication targets after the current configuration has changed.
    pub(super) fn on_members_changed(&mut self, out: &mut Effects) {
        let (index, members) = self.members.current().clone();
        self.quorum = Q::of(&members, !self.on(Rule::MajorityQuorum));
        self.is_promotable = self.may_campaign();
        self.unsettled = true;
        self.adjust_progress();
        out.note(|| Event::MembershipActivated { index, members: Box::new(members) });
    }

    fn adjust_progress(&mut self) {
        let next = self.log.last_index().next();
        let fresh = self.initial_progress(next);
        let Role::Leader(leader) = &mut self.role else { return };
        let known = |new: Progress| match leader.progress_of(new.node) {
            Some(known) if known.edge == new.edge => known.clone().with(new.feed).without_feeder(),
            Some(_) | None => new,
        };
        let learners = &self.members.current().1.learners;
        let joins = |node: &&NodeId| leader.behind.contains(node) || leader.progress_of(**node).is_none();
        let behind = learners.iter().filter(joins).copied().collect();
        leader.progress = fresh.into_iter().map(known).collect();
        leader.behind = behind;
        leader.observers = Observers::among(&leader.progress);
    }

    /// Handles an operator's membership change request. A rejected change is never appended.
    pub(super) fn on_reconfigure(&mut self, now: Now, change: &MembershipChange, out: &mut Effects) {
        match self.next_members(change) {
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

    fn next_members(&self, change: &MembershipChange) -> Result<Membership, ChangeRejection> {
        let Role::Leader(leader) = &self.role else {
            return Err(ChangeRejection::NotLeader { leader: self.leader() });
        };
        let (index, current) = self.members.current();
        let pending = current.is_joint() || *index > self.commit_index;
        if pending && self.on(Rule::OneChangeAtATime) {
            return Err(ChangeRejection::Pending { index: *index });
        }
        // Until the leader commits in its own term, an earlier leader's change that it has not seen could still commit.
        if self.log.term_at(self.commit_index) != Some(self.hard.current_term) && self.on(Rule::ChangeAfterOwnCommit) {
            return Err(ChangeRejection::NothingCommittedInTerm);
        }
        let next = current.after(change).map_err(ChangeRejection::Invalid)?;
        let far = |node: &&NodeId| {
            !leader.progress.iter().any(|other| other.node == **node && self.is_nearly_caught_up(other))
        };
        if let Some(behind) = change.promote.iter().find(far).filter(|_| self.on(Rule::PromoteCaughtUp)) {
            return Err(ChangeRejection::NotCaughtUp(*behind));
        }
        let same_voters = next.voters == current.voters;
        let outgoing = if same_voters || !self.on(Rule::JointConsensus) { Vec::new() } else { current.voters.clone() };
        Ok(Membership { outgoing, ..next })
    }

    /// Whether a follower is within one AppendEntries batch of the leader's log.
    pub(super) fn is_nearly_caught_up(&self, progress: &Progress) -> bool {
        let close = LogIndex(self.log.last_index().0.saturating_sub(u64::from(self.config.max_entries_per_append)));
        progress.mode == Mode::Replicate && progress.matched >= close
    }

    /// Emits `LearnerCaughtUp` if the node at `position` in the progress list is a learner that has just caught up.
    #[inline]
    pub(super) fn note_caught_up(&mut self, position: usize, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        if !leader.behind.is_empty() {
            self.check_learner(position, out);
        }
    }

    #[inline(never)]
    fn check_learner(&mut self, position: usize, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        let near = leader.progress.get(position).filter(|progress| self.is_nearly_caught_up(progress));
        let Some((learner, index)) = near.map(|progress| (progress.node, progress.matched)) else { return };
        let Role::Leader(leader) = &mut self.role else { return };
        if let Some(at) = leader.behind.iter().position(|behind| *behind == learner) {
            leader.behind.remove(at);
            out.note(|| Event::LearnerCaughtUp { learner, index });
        }
    }

    fn append_members(&mut self, now: Now, members: &Membership, out: &mut Effects) {
        let proposal = Proposal::new(ClientId(0), RequestNumber(0), members.encode());
        self.append_as_leader(now, EntryKind::Configuration, [proposal], out);
        self.on_members_changed(out);
        self.replicate_to_all(out);
        self.heartbeat_observers(out); // Probe the logs of newly added observers.
    }

    /// Completes a membership change once it commits: leaves a joint configuration, stops replicating to removed nodes,
    /// and steps down if this leader was removed.
    #[inline(never)]
    pub(super) fn advance_membership(&mut self, now: Now, out: &mut Effects) {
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
        // This also completes a joint configuration that a previous leader started (thesis §4.3).
        if self.membership().is_joint() {
            if self.on(Rule::AutoLeave) {
                let left = self.membership().leave_joint();
                self.append_members(now, &left, out);
            }
            return;
        }
        self.unsettled = false;
        let removed = !self.membership().is_voter(self.id);
        // Send the new commit index to removed nodes before dropping their progress.
        self.begin_round(now, out);
        self.adjust_progress();
        if removed {
            self.become_follower(now, None, FollowerReason::Removed, out);
        }
    }

    /// Whether to accept a message from `from`. Any node may send requests, because a leader or candidate may be in a
    /// configuration that this node lacks (thesis §4.2.2). Only members' replies count.
    pub(super) fn accepts_from(&self, from: NodeId, message: &Message) -> bool {
        match message {
            Message::PreVote(_)
            | Message::RequestVote(_)
            | Message::AppendEntries(_)
            | Message::InstallSnapshot(_)
            | Message::ReadIndex(_)
            | Message::TimeoutNow(_)
            | Message::FeedEdge(_)
            | Message::Relay(_)
            | Message::Relayed(_) => from != self.id,
            Message::PreVoteReply(_) | Message::RequestVoteReply(_) => {
                from != self.id && self.membership().is_voter(from)
            }
            Message::AppendEntriesReply(_) | Message::InstallSnapshotReply(_) | Message::ReadIndexReply(_) => {
                from != self.id
            }
        }
    }
}
