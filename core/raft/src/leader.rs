//! Figure 2, "Rules for Servers": leaders.
//!
//! A leader only ever appends to its own log (Leader Append-Only). Deviations from the paper:
//! * The leader writes its log in parallel with replication (thesis §10.2.1), and counts its copy once that is durable.
//! * With `Config::conflict_hints`, a rejection moves `nextIndex` back by a whole term (end of §5.3).
//! * With `Config::pipelining`, `nextIndex` advances on sending once the logs match (`extensions::flow_control`).
//!
//! A `position` is an index into `Leader::progress`. Read `members` or `snapshot` next.

use std::collections::VecDeque;

use bytes::Bytes;
use quorumscope_base::entry::{DurabilityClass, Entries, Entry, EntryKind, Proposal};
use quorumscope_base::explain;
use quorumscope_base::protocol::{ApplyResult, Outcome, TimerKind};
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{ClientId, LogIndex, NodeId, Now, RequestNumber};

use crate::extensions::LeaderExtensions;
use crate::extensions::flow_control::Flow;
use crate::message::{AppendEntries, AppendEntriesReply, AppendOutcome, Message};
use crate::report::{ignore, waived_unless};
use crate::state::{Leader, PendingProposal, Progress, Role};
use crate::{CommitReason, Effects, Event, IgnoreReason, Raft};

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Takes office after winning an election (Figure 2, "Leaders"; §5.2).
    pub(crate) fn become_leader(&mut self, now: Now, out: &mut Effects) {
        self.note_elected(out);

        // Guess that each follower has the whole log (nextIndex), but rely on nothing:
        // `Progress::new` sets matchIndex = 0.
        let next_index = self.log.last_index().next();
        let progress = self.initial_progress(next_index);
        explain!(out, "elected.indexes", true, [next_index]);

        let extensions = LeaderExtensions::new(self, &progress, now);
        self.role = Role::Leader(Box::new(Leader { progress, waiting: VecDeque::new(), extensions }));
        self.unsettled = true; // An earlier leader may have left a membership change unfinished (§6).
        self.extensions_before_first_append(now, out);

        // Append a no-op. Entries of earlier terms commit only with one of this term (§5.4.2, §8).
        explain!(out, "elected.no-op", self.config.leader_no_op, [next_index, self.hard.current_term]);
        if self.config.leader_no_op {
            let no_op = Proposal::new(ClientId(0), RequestNumber(0), Bytes::new());
            self.append_as_leader(now, EntryKind::NoOp, [no_op], out);
        }

        // 1a. Send AppendEntries to every follower at once, before one of them times out.
        explain!(out, "elected.announce", true, [], self.follower_ids());
        self.replicate_to_all(out);
        self.arm(TimerKind::Heartbeat, now.mono, self.config.heartbeat);

        self.extensions_after_first_append(out);
    }

    /// Handles the leader's heartbeat timer (Figure 2, "Leaders"; §5.2).
    pub(crate) fn on_heartbeat_timeout(&mut self, now: Now, out: &mut Effects) {
        let may_send = self.extensions_before_heartbeat(now, out);
        if !may_send {
            return;
        }

        // 1b. Keep sending AppendEntries, so that no follower starts an election.
        explain!(out, "heartbeat.send", true, [self.commit_index], self.follower_ids());
        if self.config.pipelining {
            // A follower that has missed entries rejects the empty request, and gets them again.
            self.send_heartbeats(out);
        } else {
            self.repeat_append_entries(out);
        }
        self.arm(TimerKind::Heartbeat, now.mono, self.config.heartbeat);

        self.extensions_after_heartbeat(now, out);
    }

    /// Sends each follower the entries that it has not acknowledged, or else a heartbeat (Figure 2, "Leaders"; §5.3).
    fn repeat_append_entries(&mut self, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        for position in 0..leader.followers() {
            if !self.resend_entries(position, out) {
                self.send_heartbeat(position, out);
            }
        }
    }

    /// Sends a follower the entries from its nextIndex on, even if they may be in flight. Returns whether it sent any.
    fn resend_entries(&mut self, position: usize, out: &mut Effects) -> bool {
        let base = self.log.base().index;
        let last_index = self.log.last_index();
        let Some(progress) = self.progress_at(position) else { return false };
        let has_entries = base < progress.next_index && progress.next_index <= last_index;
        if !has_entries || progress.is_receiving_snapshot() {
            return false;
        }
        progress.forget_sent();
        self.send_entries(position, out)
    }

    pub(crate) fn send_heartbeats(&mut self, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        for position in 0..leader.followers() {
            self.send_heartbeat(position, out);
        }
    }

    pub(crate) fn send_heartbeat(&mut self, position: usize, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        let Some(progress) = leader.progress.get(position) else { return };
        if progress.is_receiving_snapshot() {
            return self.poll_offset(position, out);
        }
        if progress.next_index <= self.log.base().index {
            return self.start_transfer(position, out); // §7: the next entry has been compacted.
        }
        self.send_append_entries(position, progress.next_index, Entries::new(), out);
    }

    /// Handles commands from clients (Figure 2, "Leaders"; §5.3). A rejected command is never executed.
    pub(crate) fn on_propose(&mut self, now: Now, proposals: &mut Vec<Proposal>, out: &mut Effects) {
        // Any other node redirects the client to the leader that it knows (§8).
        let is_leader = matches!(self.role, Role::Leader(_));
        explain!(out, "command.leader", is_leader, [self.leader()]);
        if !is_leader {
            let leader = self.leader();
            out.note(|| Event::ProposalRejected { leader, overloaded: false, limit: None });
            for proposal in proposals {
                out.respond(proposal.client, proposal.number, Outcome::NotLeader { leader });
            }
            return;
        }

        if !self.extensions_admit_proposals(now, proposals, out) {
            return;
        }

        // 2a. Append the commands to the local log, and replicate them.
        let first = self.log.last_index().next();
        self.append_as_leader(now, EntryKind::Command, proposals.drain(..), out);
        explain!(out, "command.append", true, [first, self.log.last_index(), self.hard.current_term]);
        self.replicate_to_all(out);
    }

    /// Appends entries of the current term to the leader's log. The write runs in parallel with replication (thesis
    /// §10.2.1), and the leader's copy counts towards the quorum only once it is durable.
    pub(crate) fn append_as_leader(
        &mut self,
        now: Now,
        kind: EntryKind,
        proposals: impl IntoIterator<Item = Proposal>,
        out: &mut Effects,
    ) {
        let log_time = self.last_log_time().unwrap_or_default().max(now.wall);
        let Role::Leader(leader) = &mut self.role else { return };
        let first = self.log.last_index().next();
        let term = self.hard.current_term;
        let mut index = first.previous();
        let mut has_relaxed = false;
        let entry = |Proposal { client, number, class, tags, payload }| {
            index = index.next();
            has_relaxed |= class == DurabilityClass::Relaxed;
            if client != ClientId(0) {
                leader.waiting.push_back(PendingProposal { index, client, number });
            }
            Entry { index, term, kind, log_time, client, number, class, tags, payload }
        };
        let appended: Entries = proposals.into_iter().map(entry).collect();
        let bytes_before = self.log.bytes();
        if !out.check(self.log.extend(&appended), "a leader's appends leave no gap in its log") {
            return;
        }
        for run in appended.runs() {
            self.members.appended(run.first());
        }
        self.persist.appended(appended);
        out.note(|| Event::EntriesAppended { first, last: self.log.last_index(), term: self.hard.current_term });
        self.extensions_on_append(first, self.log.bytes() - bytes_before, has_relaxed, out);
    }

    /// Handles the state machine's results for the entries up to `through` (Figure 2, "Leaders"; §5.3).
    pub(crate) fn on_applied(&mut self, through: LogIndex, results: Vec<ApplyResult>, out: &mut Effects) {
        self.last_applied = self.last_applied.max(through);
        let Role::Leader(leader) = &mut self.role else { return };

        // 2b. Respond to a client once its entry is applied.
        for ApplyResult { index, result, .. } in results {
            while leader.waiting.pop_front_if(|waiting| waiting.index < index).is_some() {}
            if let Some(waiting) = leader.waiting.pop_front_if(|waiting| waiting.index == index) {
                explain!(out, "response.result", true, [index]);
                out.respond(waiting.client, waiting.number, Outcome::Applied { index, result });
            }
        }
    }

    /// Sends missing entries to every follower.
    pub(crate) fn replicate_to_all(&mut self, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        for position in 0..leader.followers() {
            self.replicate_to(position, out);
        }
    }

    /// Sends missing entries to one follower. Usually there are none, so this check is inlined.
    #[inline]
    pub(crate) fn replicate_to(&mut self, position: usize, out: &mut Effects) {
        while let Role::Leader(leader) = &self.role
            && let Some(progress) = leader.progress.get(position)
            && !progress.is_settled(self.log.last_index())
        {
            if !self.send_entries(position, out) {
                return;
            }
        }
    }

    /// Sends a follower its next entries (Figure 2, "Leaders"; §5.3). Returns whether more may follow now.
    fn send_entries(&mut self, position: usize, out: &mut Effects) -> bool {
        let last_index = self.log.last_index();
        let Some(progress) = self.progress_at(position) else { return false };
        let follower = progress.node;
        let next_index = progress.next_index;

        // 3. If the last log index is at least nextIndex, send the entries from nextIndex on.
        //    Until the logs are known to match, an empty request is worth sending too.
        let has_entries = last_index >= next_index;
        if !has_entries && !progress.needs_probe() {
            progress.note_all_sent();
            return false;
        }
        let Some(max_entries) = self.extensions_entry_limit(position, has_entries, out) else { return false };
        if next_index <= self.log.base().index {
            self.start_transfer(position, out); // §7: the next entry has been compacted, so send the snapshot.
            return false;
        }
        let Some(entries) = self.fill_window(position, max_entries, out) else { return false };
        explain!(out, "replicate.entries", has_entries, [follower, next_index, last_index, entries.len()]);
        self.send_append_entries(position, next_index, entries, out)
    }

    /// Sends `entries`, which start at `next_index`. Returns whether it sent them.
    #[inline(always)]
    fn send_append_entries(&self, position: usize, next_index: LogIndex, entries: Entries, out: &mut Effects) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let Some(progress) = leader.progress.get(position) else { return false };
        let prev_log_index = next_index.previous();
        let Some(prev_log_term) = self.log.term_at(prev_log_index) else {
            return out.check(false, "a follower's nextIndex is at most the leader's last index + 1");
        };
        let append = AppendEntries {
            term: self.hard.current_term,
            prev_log_index,
            prev_log_term,
            entries,
            leader_commit: self.commit_index,
            round: self.round(),
        };
        if progress.is_direct() {
            out.send(progress.node, Message::AppendEntries(append), None);
        } else {
            self.extensions_route_append(position, append, out);
        }
        true
    }

    /// Handles a reply to AppendEntries (Figure 2, "Leaders"; §5.3).
    pub(crate) fn on_append_entries_reply(
        &mut self,
        now: Now,
        follower: NodeId,
        reply: &AppendEntriesReply,
        out: &mut Effects,
    ) {
        // Ignore a reply of an earlier term. Its entries may have been replaced since.
        let term = self.hard.current_term;
        let is_current = reply.term >= term;
        explain!(out, "append-reply.term", self.checked(is_current, Rule::IgnoreStaleReplies), [reply.term, term]);
        if !is_current && self.on(Rule::IgnoreStaleReplies) {
            return out.note(|| Event::MessageIgnored { from: follower, reason: IgnoreReason::StaleTerm });
        }

        let position = self.extensions_on_reply(now, follower, reply);
        if reply.outcome == AppendOutcome::Alive {
            return;
        }

        // The paper's `success` is `Matched`. Any other outcome gives the reason for a rejection.
        explain!(out, "append-reply.success", matches!(reply.outcome, AppendOutcome::Matched(_)), [follower]);
        match reply.outcome {
            AppendOutcome::Matched(index) => self.on_matched(follower, position, index, out),
            AppendOutcome::Conflict { rejected, .. } if !self.config.conflict_hints => {
                // Step back by one entry: the retry starts at the one that did not match.
                self.on_mismatch(follower, rejected, rejected, out);
            }
            AppendOutcome::Conflict { rejected, term, first } => {
                // Resume after this log's last entry of the follower's term, or else skip that term.
                let last_shared = term.and_then(|term| self.log.last_of_term(term, rejected));
                let hint = last_shared.map_or(first, LogIndex::next);
                self.on_mismatch(follower, rejected, hint, out);
            }
            // `observe_term` has already adopted the follower's newer term.
            AppendOutcome::StaleTerm | AppendOutcome::Alive => {}
            AppendOutcome::OtherSubscription => self.on_subscription_mismatch(follower, out),
        }
    }

    /// Handles a success: the follower's log matches up to `index` (Figure 2, "Leaders"; §5.3).
    pub(crate) fn on_matched(&mut self, follower: NodeId, position: Option<usize>, index: LogIndex, out: &mut Effects) {
        let Some(position) = position else { return ignore(follower, IgnoreReason::WrongRole, out) };
        if index > self.log.last_index() {
            return ignore(follower, IgnoreReason::Malformed, out);
        }
        let base = self.log.base().index;
        let Some(progress) = self.progress_at(position) else { return };

        // 3a. After a success, raise the follower's matchIndex to `index`, and its nextIndex above it.
        let has_advanced = progress.match_to(index, base);
        explain!(out, "match.update", has_advanced, [follower, progress.match_index, progress.next_index]);

        if has_advanced {
            if index > self.commit_index {
                self.advance_commit(out);
            }
            self.extensions_on_match(position, out);
        }
        self.replicate_to(position, out);
    }

    /// Handles a failed consistency check at index `rejected` (Figure 2, "Leaders"; §5.3).
    fn on_mismatch(&mut self, follower: NodeId, rejected: LogIndex, hint: LogIndex, out: &mut Effects) {
        let backs_up = self.on(Rule::BackUpOnConflict);
        let Some((position, progress)) = self.progress_of(follower) else {
            if backs_up {
                ignore(follower, IgnoreReason::WrongRole, out);
            }
            return;
        };

        // 3b. After a mismatch, decrease nextIndex and retry, until the logs share the previous entry.
        let old = progress.next_index;
        if backs_up && !progress.back_up(rejected, hint) {
            return ignore(follower, IgnoreReason::Outdated, out);
        }
        let new = progress.next_index;
        explain!(out, "mismatch.back-up", waived_unless(true, backs_up), [follower, old, new]);
        if backs_up {
            out.note(|| Event::NextIndexMoved { follower, from: old, to: new });
            self.replicate_to(position, out);
        }
    }

    /// The leader's commit rule (Figure 2, "Leaders"; §5.3, §5.4.2). Runs when a copy of an entry becomes durable.
    pub(crate) fn advance_commit(&mut self, out: &mut Effects) {
        if self.commit_index >= self.log.last_index() {
            return;
        }

        // 4a. Find the highest N > commitIndex such that a majority has matchIndex ≥ N.
        let majority_index = self.majority_index();
        let has_majority = majority_index > self.commit_index;
        let n = if has_majority { majority_index } else { self.commit_index.next() };
        let holds_n = |voter| self.match_index(voter) >= n;
        explain!(
            out,
            "commit.majority",
            self.counted(has_majority, &holds_n),
            [n, self.voter_count()],
            self.voters_with(&holds_n)
        );
        self.explain_joint_quorum(has_majority, holds_n, out);
        if !has_majority {
            return;
        }

        // 4b. log[N] must be from the current term.
        //     An older entry can be overwritten although a majority has it (Figure 8).
        let Some(entry_term) = self.log.term_at(n) else { return };
        let current_term = self.hard.current_term;
        let is_own = entry_term == current_term;
        explain!(out, "commit.own-term", self.checked(is_own, Rule::CommitOwnTermOnly), [n, entry_term, current_term]);
        if !is_own && self.on(Rule::CommitOwnTermOnly) {
            return out.note(|| Event::CommitHeld { quorum_index: n, entry_term, current_term });
        }

        // 4c. Set commitIndex to N, which commits all earlier entries too.
        explain!(out, "commit.advance", true, [self.commit_index, n]);
        self.commit_to(n, CommitReason::QuorumHolds, out);

        self.extensions_on_commit();
    }

    /// The highest index that a majority has stored. It is exact only if it is above commitIndex.
    #[inline]
    fn majority_index(&self) -> LogIndex {
        let Role::Leader(leader) = &self.role else { return LogIndex::ZERO };
        // Fast path: most replies arrive before the one that completes the quorum. This estimate includes learners; the
        // exact calculation below does not.
        let followers = leader.progress.iter().take(leader.followers());
        let followers_ahead = followers.filter(|progress| progress.match_index > self.commit_index).count();
        let is_leader_ahead = self.match_index(self.id) > self.commit_index;
        if !self.quorum.may_suffice(followers_ahead + usize::from(is_leader_ahead)) {
            return LogIndex::ZERO;
        }
        self.quorum.quorum_index(|voter| self.match_index(voter))
    }

    /// `matchIndex[voter]`. The leader's own is the end of its durable log.
    #[inline(always)]
    fn match_index(&self, voter: NodeId) -> LogIndex {
        if voter == self.id {
            return if self.on(Rule::LeaderCopyIsDurable) { self.persist.durable() } else { self.log.last_index() };
        }
        let Role::Leader(leader) = &self.role else { return LogIndex::ZERO };
        leader.progress_of(voter).map_or(LogIndex::ZERO, |progress| progress.match_index)
    }

    pub(crate) fn commit_to(&mut self, index: LogIndex, reason: CommitReason, out: &mut Effects) {
        if index > self.commit_index {
            out.note(|| Event::CommitAdvanced { from: self.commit_index, to: index, reason });
            self.commit_index = index;
        }
    }
}

impl Progress {
    /// The state for a follower after an election, or when it joins. Nothing is known to match yet.
    pub(crate) fn new(node: NodeId, next_index: LogIndex) -> Self {
        Self { node, next_index, match_index: LogIndex::ZERO, flow: Flow::new() }
    }

    /// Records that the follower's log matches up to `index`, and returns whether `match_index` advanced. Replies can
    /// arrive out of order. `base` is the leader's last compacted index.
    pub(crate) fn match_to(&mut self, index: LogIndex, base: LogIndex) -> bool {
        let has_advanced = index > self.match_index;
        self.match_index = self.match_index.max(index);
        self.next_index = self.next_index.max(index.next());
        self.open_window(index, base);
        has_advanced
    }

    /// Decreases `next_index` to `hint`, after a rejection of `prev_log_index == rejected`. Returns `false` if the
    /// rejection is outdated.
    pub(crate) fn back_up(&mut self, rejected: LogIndex, hint: LogIndex) -> bool {
        if !self.start_probe(rejected) {
            return false;
        }
        self.next_index = hint.min(rejected).max(self.match_index.next());
        true
    }
}
