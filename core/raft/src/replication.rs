//! Log replication: the leader's side.
//!
//! Implements the leader's part of Raft paper §5.3 and the commit rule of §5.4.2. A leader never overwrites its own
//! entries (Leader Append-Only). It sends each follower the missing entries, lowers `nextIndex` after a rejection, and
//! commits entries that are stored on a quorum. Read `append` next for the follower's side, and `propose` for how
//! commands enter the log.

use quorumscope_base::entry::Entries;
use quorumscope_base::log::Log;
use quorumscope_base::protocol::{self, TimerKind};
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, NodeId, Now, Term};

use super::message::{AppendEntries, AppendEntriesReply, AppendOutcome};
use super::observers::Feed;
use super::progress::{Mode, Progress};
use super::role::Role;
use super::{CommitReason, Effects, Event, IgnoreReason, Limit, Raft};

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Sends missing entries to every follower, up to each one's in-flight window.
    pub(super) fn replicate_to_all(&mut self, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        for position in 0..leader.followers() {
            self.replicate_to(position, out);
        }
    }

    /// Sends missing entries to one follower, up to its in-flight window.
    #[inline]
    pub(super) fn replicate_to(&mut self, position: usize, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        if leader.progress.get(position).is_some_and(|progress| !progress.is_settled(self.log.last_index())) {
            self.replicate_unsettled(position, out);
        }
    }

    fn replicate_unsettled(&mut self, position: usize, out: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else { return };
        loop {
            let Some(progress) = leader.progress.get_mut(position) else { return };
            let window = (self.config.max_entries_in_flight, self.config.max_bytes_in_flight);
            let full = self.config.max_entries_per_append;
            let mut window_left = progress.available_window(window.0).min(full);
            let held_back = window_left == 0;
            if progress.feed != Feed::Log || progress.feeder.is_some() {
                window_left = progress.committed_window(window_left, full, self.commit_index);
            }
            let lacks = progress.next <= self.log.last_index();
            let probes = matches!(progress.mode, Mode::Probe { sent: false });
            if window_left == 0 || !(lacks || probes) {
                if held_back || !lacks {
                    note_full(progress, lacks, Limit::Entries(window.0), out);
                }
                return;
            }
            let (prev, base) = (progress.next.previous(), self.log.base().index);
            if prev < base {
                return self.start_transfer(position, out); // §7: the next entry has been compacted.
            }
            let (first_bytes, most_bytes) = progress.available_bytes(window.1, self.config.max_bytes_per_append);
            let (entries, bytes) = self.log.slice(progress.next, window_left, first_bytes, most_bytes);
            if entries.is_empty() && lacks {
                note_full(progress, lacks, Limit::Bytes(window.1), out);
                return;
            }
            let (term, commit, round) = (self.hard.current_term, self.commit_index, leader.rounds.current());
            let Some(append) = append_after(&self.log, prev, entries, term, commit, round) else {
                out.check(false, "a follower's nextIndex is at most the leader's last index + 1");
                return;
            };
            progress.sent(append.entries.len() as u64, bytes);
            // Send without waiting for the leader's own write (thesis §10.2.1).
            match progress.feeder {
                None => out.send(progress.node, super::edges::addressed(progress, append), None),
                Some(feeder) => super::feeders::send(leader, position, feeder, append, out),
            }
            let is_settled = |progress: &Progress| progress.is_settled(self.log.last_index());
            if leader.progress.get(position).is_none_or(is_settled) {
                return;
            }
        }
    }

    /// Sends an empty AppendEntries request to every follower as a heartbeat (§5.2). The replies also recover from
    /// message loss: a rejection lowers `nextIndex`, and either kind of reply stands in for the reply to a lost probe.
    pub(super) fn broadcast_heartbeat(&mut self, now: Now, out: &mut Effects) {
        if !self.check_quorum(now, out) {
            return;
        }
        self.check_transfer(now, out);
        if !self.check_disk(now, out) {
            return;
        }
        self.transfer_to_preferred(now, out);
        self.arm(TimerKind::Heartbeat, now.mono, self.config.heartbeat);
        self.tick_if_due(now, out);
        self.begin_round(now, out);
        self.heartbeat_observers(out);
        self.choose_feeders(now, out);
        self.update_retention(now, out);
    }

    /// Starts a new heartbeat round. Replies to requests sent from now on confirm leadership as of `now`.
    pub(super) fn start_round(&mut self, now: Now) -> u64 {
        let Role::Leader(leader) = &mut self.role else { return 0 };
        let round = leader.rounds.start(now.mono);
        self.confirm_rounds(); // A lone voter is a quorum.
        round
    }

    /// Starts a round, assigns the queued reads to it and sends a heartbeat to every follower. Observers are skipped,
    /// because they cannot confirm leadership.
    pub(super) fn begin_round(&mut self, now: Now, out: &mut Effects) {
        let round = self.start_round(now);
        self.batch_reads(round, out);
        let Role::Leader(leader) = &self.role else { return };
        for position in 0..leader.followers() {
            self.send_heartbeat(position, out);
        }
    }

    pub(super) fn send_heartbeat(&mut self, position: usize, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        let Some(progress) = leader.progress.get(position) else { return };
        let prev = progress.next.previous();
        if matches!(progress.mode, Mode::Snapshot(_)) {
            return self.poll_offset(position, out);
        }
        if prev < self.log.base().index {
            return self.start_transfer(position, out); // §7: the next entry has been compacted.
        }
        let (term, commit, round) = (self.hard.current_term, self.commit_index, leader.rounds.current());
        let Some(heartbeat) = append_after(&self.log, prev, Entries::new(), term, commit, round) else {
            out.check(false, "a follower's nextIndex is at most the leader's last index + 1");
            return;
        };
        let message = super::edges::addressed(progress, heartbeat);
        out.send(progress.node, message, None);
    }

    pub(super) fn on_append_entries_reply(
        &mut self,
        now: Now,
        follower: NodeId,
        reply: &AppendEntriesReply,
        out: &mut Effects,
    ) {
        if reply.term < self.hard.current_term {
            out.note(|| Event::MessageIgnored { from: follower, reason: IgnoreReason::StaleTerm });
            return;
        }
        let position = self.on_contact(now, follower, reply.round, reply.promise);
        match &reply.outcome {
            AppendOutcome::Matched(index) => self.on_matched(follower, position, *index, out),
            AppendOutcome::Conflict { rejected, term, first } => {
                let next = match term.and_then(|term| self.log.last_of_term(term, *rejected)) {
                    Some(last) => last.next(),
                    None => *first,
                };
                self.on_conflict(follower, *rejected, next, out);
            }
            // This reply carries the follower's newer term, which `receive` has already adopted.
            AppendOutcome::StaleTerm => {}
            AppendOutcome::OtherSubscription => self.on_subscription_mismatch(follower, out),
        }
    }

    /// `position` is the follower's position in the progress list.
    pub(super) fn on_matched(&mut self, follower: NodeId, position: Option<usize>, index: LogIndex, out: &mut Effects) {
        let last_index = self.log.last_index();
        let (commit_index, base) = (self.commit_index, self.log.base().index);
        let known = match &mut self.role {
            Role::Leader(leader) => position.and_then(|at| leader.progress.get_mut(at).map(|progress| (at, progress))),
            Role::Follower { .. } | Role::PreCandidate { .. } | Role::Candidate { .. } => None,
        };
        let Some((position, progress)) = known else {
            out.note(|| Event::MessageIgnored { from: follower, reason: IgnoreReason::WrongRole });
            return;
        };
        if index > last_index {
            out.note(|| Event::MessageIgnored { from: follower, reason: IgnoreReason::Malformed });
            return;
        }
        let news = progress.match_to(index, base);
        if news && index > commit_index {
            self.advance_commit(out);
        }
        if news {
            self.advance_transfer(out);
            self.note_caught_up(position, out);
        }
        self.replicate_to(position, out);
    }

    /// Lowers a follower's `nextIndex` past the conflict and probes again (§5.3). Otherwise the leader would resend the
    /// rejected request forever.
    fn on_conflict(&mut self, follower: NodeId, rejected: LogIndex, next: LogIndex, out: &mut Effects) {
        if !self.on(Rule::BackUpOnConflict) {
            return;
        }
        let Some((position, progress)) = self.progress_of(follower) else {
            out.note(|| Event::MessageIgnored { from: follower, reason: IgnoreReason::WrongRole });
            return;
        };
        let from = progress.next;
        if !progress.back_up(rejected, next) {
            out.note(|| Event::MessageIgnored { from: follower, reason: IgnoreReason::Outdated });
            return;
        }
        let to = progress.next;
        out.note(|| Event::NextIndexMoved { follower, from, to });
        self.replicate_to(position, out);
    }

    pub(super) fn progress_of(&mut self, follower: NodeId) -> Option<(usize, &mut Progress)> {
        let Role::Leader(leader) = &mut self.role else { return None };
        let position = leader.position_of(follower)?;
        leader.progress.get_mut(position).map(|progress| (position, progress))
    }

    /// Commits the highest entry that is durable on a quorum, if it is from the current term (§5.4.2). An entry from an
    /// earlier term can still be overwritten even if a quorum has it (Figure 8), so it is only committed indirectly.
    pub(super) fn advance_commit(&mut self, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        let own = self.id;
        let durable = if self.on(Rule::LeaderCopyIsDurable) { self.persist.durable() } else { self.log.last_index() };
        // Fast path: most replies arrive before the one that completes the quorum. This estimate includes learners; the
        // exact calculation below does not.
        let followers = leader.progress.iter().take(leader.followers());
        let ahead = followers.filter(|progress| progress.matched > self.commit_index).count();
        if !self.quorum.may_suffice(ahead + usize::from(durable > self.commit_index)) {
            return;
        }
        let quorum_index = self.quorum.quorum_index(|voter| {
            if voter == own {
                return durable;
            }
            leader.progress_of(voter).map_or(LogIndex::ZERO, |progress| progress.matched)
        });
        if quorum_index <= self.commit_index {
            return;
        }
        let Some(entry_term) = self.log.term_at(quorum_index) else { return };
        let current_term = self.hard.current_term;
        if entry_term != current_term && self.on(Rule::CommitOwnTermOnly) {
            out.note(|| Event::CommitHeld { quorum_index, entry_term, current_term });
            return;
        }
        self.commit_to(quorum_index, CommitReason::QuorumHolds, out);
        if let Role::Leader(leader) = &mut self.role {
            leader.uncommitted.release(quorum_index);
        }
    }

    pub(super) fn commit_to(&mut self, index: LogIndex, reason: CommitReason, out: &mut Effects) {
        if index > self.commit_index {
            out.note(|| Event::CommitAdvanced { from: self.commit_index, to: index, reason });
            self.commit_index = index;
        }
    }

    pub(super) fn progress_status(&self) -> Vec<protocol::Progress> {
        let Role::Leader(leader) = &self.role else { return Vec::new() };
        let seen = |progress: &Progress| protocol::Progress {
            node: progress.node,
            next: progress.next,
            matched: progress.matched,
            probing: matches!(progress.mode, Mode::Probe { .. }),
            snapshot: match &progress.mode {
                Mode::Probe { .. } | Mode::Replicate => None,
                Mode::Snapshot(sending) => Some(protocol::TransferProgress {
                    index: sending.snapshot.meta.index,
                    offset: sending.window.acknowledged(),
                    total: sending.snapshot.data.len() as u64,
                }),
            },
        };
        let mut all: Vec<_> = leader.progress.iter().map(seen).collect();
        quorumscope_base::small_sort::sort(&mut all, |a, b| a.node < b.node); // `progress` lists observers last.
        all
    }
}

/// Emits `WindowFull` if the window has just become full.
fn note_full(progress: &mut Progress, lacks: bool, limit: Limit, out: &mut Effects) {
    let follower = progress.node;
    if progress.is_newly_full(lacks) {
        out.note(|| Event::WindowFull { follower, limit });
    }
}

/// Builds an AppendEntries request that follows `prev_log_index`. Returns `None` if that index is not in the log.
fn append_after(
    log: &Log,
    prev_log_index: LogIndex,
    entries: Entries,
    term: Term,
    leader_commit: LogIndex,
    round: u64,
) -> Option<AppendEntries> {
    let prev_log_term = log.term_at(prev_log_index)?;
    Some(AppendEntries { term, prev_log_index, prev_log_term, entries, leader_commit, round })
}
