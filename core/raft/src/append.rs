//! Log replication: the follower's side.
//!
//! The receiver's part of AppendEntries (Raft paper §5.3, Figure 2). A follower accepts an entry only if the previous
//! one matches. It removes its own entries only if they conflict with the leader's. It replies once the accepted
//! entries are durable. Read `replication` for the leader's part.

use quorumscope_base::edge::ElidedPayload;
use quorumscope_base::entry::{Entries, EntryKind, EntryRef};
use quorumscope_base::membership::Membership;
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, NodeId, Now, WriteId};

use super::message::{AppendEntries, AppendEntriesReply, AppendOutcome, Message};
use super::role::{LeaderContact, Role};
use super::{CommitReason, Effects, Event, FollowerReason, IgnoreReason, Raft, TimerReason};

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Handles an AppendEntries RPC: appends the entries or reports a conflict (Figure 2; §5.3).
    ///
    /// The reply waits until the entries are durable, because the leader counts it as a copy that survives a crash.
    pub(super) fn on_append_entries(
        &mut self,
        now: Now,
        leader: NodeId,
        append: &mut AppendEntries,
        out: &mut Effects,
    ) {
        if self.subscription.is_some() {
            out.note(|| Event::MessageIgnored { from: leader, reason: IgnoreReason::PartialStore });
            return;
        }
        self.accept_append(now, leader, append, out);
    }

    pub(super) fn accept_append(&mut self, now: Now, leader: NodeId, append: &mut AppendEntries, out: &mut Effects) {
        if append.term < self.hard.current_term {
            out.note(|| Event::MessageIgnored { from: leader, reason: IgnoreReason::StaleTerm });
            let after = self.persist.barrier(LogIndex::ZERO);
            self.reply(leader, AppendOutcome::StaleTerm, 0, after, out);
            return;
        }
        if !is_well_formed(append, self.subscription.is_some()) {
            out.note(|| Event::MessageIgnored { from: leader, reason: IgnoreReason::Malformed });
            return;
        }
        if !self.follow(now, leader, out) {
            return;
        }
        self.skip_compacted(append);
        if let Some(conflict) = self.conflict_before(leader, append, out) {
            let after = self.persist.barrier(LogIndex::ZERO);
            self.reply(leader, conflict, append.round, after, out);
            return;
        }
        let matched = LogIndex(append.prev_log_index.0 + append.entries.len() as u64);
        let (leader_commit, round) = (append.leader_commit, append.round);
        let entries = std::mem::take(&mut append.entries);
        let Some(new) = self.merge_entries(leader, matched, entries, out) else { return };
        if new > 0 {
            out.note(|| Event::AppendAccepted { leader, matched, new });
        }
        let after = if self.on(Rule::PersistAppendBeforeReply) { self.persist.barrier(matched) } else { None };
        self.reply(leader, AppendOutcome::Matched(matched), round, after, out);
        // The log is only known to match the leader's up to `matched`. Later entries may still be overwritten, so they
        // must not be committed (Figure 2, "index of last new entry").
        let verified = if self.on(Rule::CommitVerifiedPrefix) { matched } else { self.log.last_index() };
        self.commit_to(leader_commit.min(verified), CommitReason::LeaderCommit(leader), out);
    }

    /// Turns a leader's request into a heartbeat at the commit index, up to which every later leader's log matches.
    /// Returns whether to deliver the message.
    ///
    /// The reply confirms the leader and leaves its window full. After a rejection, it would send the entries again.
    pub(super) fn strip_entries(&self, message: &mut Message) -> bool {
        let (term, round) = match message {
            Message::AppendEntries(append) => (append.term, append.round),
            Message::InstallSnapshot(install) => (install.term, install.round),
            Message::FeedEdge(_) | Message::Relayed(_) => return false,
            Message::PreVote(_)
            | Message::PreVoteReply(_)
            | Message::RequestVote(_)
            | Message::RequestVoteReply(_)
            | Message::AppendEntriesReply(_)
            | Message::InstallSnapshotReply(_)
            | Message::ReadIndex(_)
            | Message::ReadIndexReply(_)
            | Message::TimeoutNow(_)
            | Message::Relay(_) => return true,
        };
        let Some(prev_log_term) = self.log.term_at(self.commit_index) else { return false };
        *message = Message::AppendEntries(AppendEntries {
            term,
            prev_log_index: self.commit_index,
            prev_log_term,
            entries: Entries::new(),
            leader_commit: self.commit_index,
            round,
        });
        true
    }

    /// Drops entries of a delayed request that are already covered by the snapshot. They are committed, so they must
    /// match the leader's (Leader Completeness) and need no consistency check.
    fn skip_compacted(&self, append: &mut AppendEntries) {
        let base = self.log.base();
        if append.prev_log_index < base.index {
            append.entries.skip(append.entries.iter().take_while(|entry| entry.index <= base.index).count());
            append.prev_log_index = base.index;
            append.prev_log_term = base.term;
        }
    }

    pub(super) fn reply(
        &self,
        leader: NodeId,
        outcome: AppendOutcome,
        round: u64,
        after: Option<WriteId>,
        out: &mut Effects,
    ) {
        let reply =
            AppendEntriesReply { term: self.hard.current_term, outcome, round, promise: self.vote_lease.promise };
        out.send(leader, Message::AppendEntriesReply(reply), after);
    }

    /// Recognizes the leader of this term (§5.2). Two leaders of one term break Election Safety: the node halts.
    pub(super) fn follow(&mut self, now: Now, leader: NodeId, out: &mut Effects) -> bool {
        match &mut self.role {
            Role::Follower { leader: Some(heard) } if heard.leader == leader => heard.at = now.mono,
            Role::Follower { leader: None } | Role::PreCandidate { .. } | Role::Candidate { .. } => {
                self.become_follower(now, Some(leader), FollowerReason::LeaderOfThisTerm, out);
                self.report_transfer(leader, out);
            }
            Role::Follower { leader: Some(heard) } => {
                let fact = "a term has at most one leader";
                let known = LeaderContact { leader: heard.leader, at: heard.at };
                return out.check(known.leader == leader, fact);
            }
            Role::Leader(_) => return out.check(false, "a term has at most one leader"),
        }
        self.start_vote_lease(now, Some(leader));
        self.persist_promise(now);
        self.restart_election_timer(now, TimerReason::LeaderContact, out);
        true
    }

    /// Runs the consistency check (§5.3): the log must contain an entry at `prev_log_index` with `prev_log_term`. This
    /// is the induction step of Log Matching. On failure, the returned hint lets the leader skip the whole conflicting
    /// term.
    fn conflict_before(&self, leader: NodeId, append: &AppendEntries, out: &mut Effects) -> Option<AppendOutcome> {
        let found = self.log.term_at(append.prev_log_index);
        let matches = match found {
            Some(term) => term == append.prev_log_term || !self.on(Rule::ConsistencyCheck),
            None => false,
        };
        if matches {
            return None;
        }
        out.note(|| Event::AppendRejected { leader, expected: (append.prev_log_index, append.prev_log_term), found });
        let first = match found {
            Some(_) => self.log.first_of_term_at(append.prev_log_index),
            None => self.log.last_index().next(),
        };
        Some(AppendOutcome::Conflict { rejected: append.prev_log_index, term: found, first })
    }

    /// Removes conflicting entries and appends new ones (Figure 2, steps 3 and 4). Matching entries are kept, so that a
    /// delayed, shorter request cannot remove entries that have since been acknowledged. Returns the number of new
    /// entries, or `None` if an invariant failed and the node must halt.
    fn merge_entries(&mut self, leader: NodeId, end: LogIndex, mut entries: Entries, out: &mut Effects) -> Option<u32> {
        if !self.on(Rule::KeepMatchingSuffix) && self.log.last_index() > end {
            self.remove_from(leader, end.next(), out);
        }
        // Only entries that overlap the existing log need to be compared.
        let Some(first) = entries.first().map(|entry| entry.index) else { return Some(0) };
        if first <= self.log.last_index() {
            let held = |entry: &EntryRef<'_>| self.log.term_at(entry.index) == Some(entry.term);
            let known = entries.iter().take_while(held).count();
            entries.skip(known);
            let Some(first) = entries.first().map(|entry| entry.index) else { return Some(0) };
            if first <= self.log.last_index() {
                if !out.check(first > self.commit_index, "a committed entry is never replaced") {
                    return None;
                }
                self.remove_from(leader, first, out);
            }
        }
        let new = u32::try_from(entries.len()).unwrap_or(u32::MAX);
        let mut others = false;
        for run in entries.runs() {
            others |= self.members.appended(run.first());
        }
        let follows = self.log.extend(&entries);
        self.persist.appended(entries);
        if !out.check(follows, "a follower's log has no gap") {
            return None;
        }
        if others {
            self.on_members_changed(out);
        }
        Some(new)
    }

    pub(super) fn remove_from(&mut self, leader: NodeId, from: LogIndex, out: &mut Effects) {
        let through = self.log.last_index();
        self.log.truncate(from);
        self.persist.truncated(from);
        out.note(|| Event::LogTruncated { from, through, leader });
        if self.on(Rule::ConfigurationFollowsLog) && self.members.truncated(from) {
            self.on_members_changed(out);
        }
    }
}

/// Whether the entries have consecutive indexes, valid terms and decodable payloads. Elided entries are allowed only if
/// `may_have_holes` is set.
fn is_well_formed(append: &AppendEntries, may_have_holes: bool) -> bool {
    let mut index = append.prev_log_index;
    let mut term = append.prev_log_term;
    let entries: &Entries = &append.entries;
    index.0.checked_add(entries.len() as u64).is_some()
        && entries.runs().iter().all(|run| {
            let entry = run.first();
            let follows = entry.index.0 == index.0 + 1 && entry.term >= term && entry.term <= append.term;
            let is_sound = match entry.kind {
                EntryKind::Command | EntryKind::NoOp | EntryKind::Tick => true,
                EntryKind::Configuration => Membership::decode(entry.payload).is_some(),
                EntryKind::Elided => may_have_holes && ElidedPayload::decode(entry.payload).is_some(),
            };
            index.0 += run.count() as u64;
            term = entry.term;
            follows && is_sound
        })
}
