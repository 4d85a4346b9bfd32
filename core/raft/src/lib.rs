//! The Raft consensus protocol, which tolerates crash faults.
//!
//! It follows the extended paper: Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm".
//! Names are the paper's, in snake case.
//!
//! | in the paper | file | contents |
//! | --- | --- | --- |
//! | Figure 2, State | `state.rs` | `currentTerm`, `votedFor`, `log`, `commitIndex`, `lastApplied`, and their values after a start |
//! | Figure 2, State on leaders | `leader.rs` | `nextIndex` and `matchIndex` after an election |
//! | Figure 2, AppendEntries RPC | `receivers.rs` | steps 1 to 5: stale term, consistency check, conflicts, new entries, `leaderCommit`; storing entries before the reply |
//! | Figure 2, RequestVote RPC | `receivers.rs` | steps 1 and 2: stale term, one vote per term, up-to-date log (§5.4.1); storing the vote before the reply |
//! | Figure 2, All Servers | `servers.rs` | applying committed entries; adopting a higher term and stepping down |
//! | Figure 2, Followers | `servers.rs` | the randomized election timeout (`receivers.rs` resets it) |
//! | Figure 2, Candidates | `servers.rs` | starting an election, counting votes, yielding to a new leader, retrying |
//! | Figure 2, Leaders | `leader.rs` | heartbeats; clients' commands and responses; sending entries; updating `nextIndex` and `matchIndex`; the commit rule (§5.4.2, Figure 8) |
//! | Figures 2 and 13, arguments and results | `message.rs` | the fields of each RPC |
//! | §6, Figures 10 and 11 | `members.rs` | appending C_old,new and C_new; using the latest configuration; new servers without a vote; a removed leader steps down |
//! | §5.2, §5.3, §6 | `core/base/src/quorum.rs` | the size of a majority; separate majorities of C_old and C_new; only voters count |
//! | §6, last paragraph | `extensions/lease.rs` | ignoring RequestVote while a leader is alive |
//! | §7, Figures 12 and 13 | `snapshot.rs` | taking a snapshot; receiving InstallSnapshot |
//! | §7 | `leader.rs` | choosing InstallSnapshot when the next entry is compacted |
//! | §7 | `catch_up.rs` | sending the chunks of InstallSnapshot, and handling the replies |
//! | §8 | `leader.rs` | redirecting clients; a new leader's no-op |
//! | §8 | `extensions/reads.rs` | read-only requests |
//! | §8 | `core/machine/src/machine/session.rs` | executing a retried command once |
//!
//! This file passes each input to its handler. On a first reading of a handler, skip these calls:
//! * `self.extensions_…` runs what Figure 2 lacks, such as Pre-Vote and flow control. See `extensions/mod.rs`.
//! * `self.on(Rule::…)` is true, unless the laboratory has switched that rule off.
//! * `explain!` and `out.note` report to the debugger and to the list of events.
//!
//! `docs/reference/raft.md` lists the design choices.

#![warn(clippy::unwrap_used)]

mod catch_up;
mod config;
mod event;
mod extensions;
mod leader;
mod members;
mod message;
mod persist;
mod profile;
mod reason;
mod receivers;
mod report;
mod servers;
mod snapshot;
mod state;
#[cfg(test)]
mod tests;

use std::convert::Infallible;

pub use config::{Config, ConfigError, SnapshotConfig};
pub use event::Event;
pub use message::{
    AppendEntries, AppendEntriesReply, AppendOutcome, FeedEdge, InstallOutcome, InstallSnapshot, InstallSnapshotReply,
    KeepAlive, Message, ReadIndex, ReadIndexReply, ReadToken, Relay, Relayed, RequestVote, RequestVoteReply,
    TimeoutNow,
};
pub use profile::Profile;
use quorumscope_base::internal::require;
pub use quorumscope_base::log::Log;
use quorumscope_base::protocol::{self, Input, Protocol};
use quorumscope_base::quorum::QuorumSystem;
pub use quorumscope_base::rules::{AllOn, Rule, RuleKind, Rules, Switches};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{MonoTime, NodeId, Now, Term, TimeDelta, WriteId};
use quorumscope_base::usage::BufferUsage;
pub use reason::{CommitReason, FollowerReason, IgnoreReason, Limit, SnapshotReason, TimerReason, VoteRejection};
use report::ignore;
use state::Role;
pub use state::{HardState, Raft};

type Effects = protocol::Effects<Message, HardState, Event>;

impl<R: Rules, Q: QuorumSystem> Protocol for Raft<R, Q> {
    type Message = Message;
    type Hard = HardState;
    type Event = Event;
    type Detail = Infallible;
    type Config = Config<R>;

    fn recover(config: &Config<R>, node: NodeId, image: &DiskImage<HardState>, seed: u64, now: Now) -> Self {
        Self::start(config, node, image, seed, now)
    }

    fn step(&mut self, now: Now, mut input: Input<Message>, out: &mut Effects) {
        if !self.check_store(out) {
            return;
        }
        // Match by reference and take large payloads in place: moving a message costs more than inspecting it.
        match &mut input {
            Input::Receive { from, message } => self.receive(now, *from, message, out),
            Input::DeadlineReached => self.on_deadline(now, out),
            Input::Propose(proposals) => self.on_propose(now, proposals, out),
            Input::Written(write_id) => self.on_written(now, *write_id, out),
            Input::Applied { through, results } => self.on_applied(*through, std::mem::take(results), out),
            Input::Reconfigure(change) => self.on_reconfigure(now, change, out),
            Input::SnapshotTaken(taken) => {
                self.on_snapshot_taken(now, taken.index, taken.digest, std::mem::take(&mut taken.data), out);
            }
            Input::Projected { index, digest, data } => {
                self.on_projected(*index, *digest, std::mem::take(data), out);
            }
            Input::TakeSnapshot => self.request_snapshot(SnapshotReason::Manual, out),
            Input::ExpiryAt(at) => self.extensions.expiry = *at,
            // Raft does not handle Byzantine nodes.
            Input::Convicted(_) | Input::Staged { .. } => {}
            Input::Read(requests) => self.on_read(now, std::mem::take(requests), out),
            Input::TransferLeadership { to } => self.on_transfer(now, *to, out),
            // Raft trusts both peers and clients, so it ignores authentication inputs.
            Input::Requests(_) | Input::Forged { .. } => {}
        }
        self.follow_up(now, out);
    }

    fn next_deadline(&self) -> Option<MonoTime> {
        self.is_timer_active().then_some(self.timer.deadline)
    }

    fn clock_skipped(&mut self, time: TimeDelta) {
        self.discount_clock_jump(time);
    }

    fn heartbeat_round(&self) -> Option<(Term, u64)> {
        if matches!(self.role, Role::Leader(_)) { Some((self.hard.current_term, self.round())) } else { None }
    }

    fn throttle(&self, message: &mut Message) -> bool {
        self.strip_entries(message)
    }

    fn priority(message: &Message) -> protocol::Priority<Message> {
        message.priority()
    }

    fn status(&self) -> protocol::Status<Infallible> {
        protocol::Status {
            role: if self.extensions.store_lost { protocol::Role::Learner } else { self.role() },
            term: self.hard.current_term,
            voted_for: self.hard.voted_for,
            leader: self.leader(),
            commit: self.commit_index,
            applied: self.last_applied,
            durable: self.persist.durable(),
            timer: self.is_timer_active().then_some(self.timer),
            votes: self.role.votes().map(|votes| votes.iter().collect()).unwrap_or_default(),
            progress: self.progress_status(),
            detail: None,
        }
    }

    fn check_invariants(&self) -> Result<(), &'static str> {
        if !self.config.rules.all_on() {
            return Ok(());
        }
        let last_index = self.log.last_index();
        require(self.last_applied <= self.apply_requested, "only requested entries are applied")?;
        require(self.apply_requested <= self.commit_index, "only committed entries are applied")?;
        require(self.log.base().index <= self.commit_index, "only committed entries are compacted")?;
        require(self.commit_index <= last_index, "commitIndex is within the log")?;
        require(self.log.last_term() <= self.hard.current_term, "no entry is from a term after currentTerm")?;
        if let Role::Candidate { .. } | Role::Leader(_) = self.role {
            require(self.hard.voted_for == Some(self.id), "a candidate or leader has voted for itself")?;
        }
        if let Role::Leader(leader) = &self.role {
            for progress in &leader.progress {
                require(progress.match_index < progress.next_index, "nextIndex is after matchIndex")?;
                require(progress.match_index <= last_index, "matchIndex is within the leader's log")?;
            }
        }
        Ok(())
    }

    fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        usage.push(self.read_usage());
        usage.extend(self.uncommitted_usage());
    }
}

impl<R: Rules> Raft<R> {
    /// Validates `config`, then starts `node` from its stored state. See [`Protocol::recover`] for the store that a new
    /// node needs.
    ///
    /// # Errors
    /// Returns the first invalid setting in `config`. The node is not started.
    pub fn recover(
        config: &Config<R>,
        node: NodeId,
        image: &DiskImage<HardState>,
        seed: u64,
        now: Now,
    ) -> Result<Self, ConfigError> {
        config.validate()?;
        Ok(Protocol::recover(config, node, image, seed, now))
    }
}

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Whether the timer is active. A non-voter never campaigns and uses the timer only to forget an unresponsive
    /// leader. Otherwise a removed node would redirect clients to its last leader forever.
    fn is_timer_active(&self) -> bool {
        !self.extensions.store_lost && (self.is_promotable || self.leader().is_some())
    }

    /// Passes a message to its handler, after the rule that all servers apply to its term.
    fn receive(&mut self, now: Now, from: NodeId, message: &mut Message, out: &mut Effects) {
        // Fast path: most messages are AppendEntries requests and replies of the current term, which would pass the
        // checks below anyway.
        if let Message::AppendEntries(append) = message
            && append.term == self.hard.current_term
            && from != self.id
            && !self.has_partial_store()
        {
            return self.on_append_entries(now, from, append, out);
        }
        if let Message::AppendEntriesReply(reply) = message
            && reply.term == self.hard.current_term
            && from != self.id
        {
            return self.on_append_entries_reply(now, from, reply, out);
        }
        if !self.extensions_admit_message(now, from, message, out) {
            return;
        }
        if let Some(term) = message.sender_term()
            && !self.observe_term(now, from, term, out)
        {
            return;
        }
        match message {
            Message::PreVote(request) => self.on_pre_vote(now, from, request, out),
            Message::PreVoteReply(reply) => self.on_pre_vote_reply(now, from, reply, out),
            Message::RequestVote(request) => self.on_request_vote(now, from, request, out),
            Message::RequestVoteReply(reply) => self.on_request_vote_reply(now, from, reply, out),
            Message::AppendEntries(_) if self.has_partial_store() => ignore(from, IgnoreReason::PartialStore, out),
            Message::AppendEntries(append) => self.on_append_entries(now, from, append, out),
            Message::AppendEntriesReply(reply) => self.on_append_entries_reply(now, from, reply, out),
            Message::InstallSnapshot(install) => self.on_install_snapshot(now, from, install, out),
            Message::InstallSnapshotReply(reply) => self.on_install_snapshot_reply(now, from, reply, out),
            Message::ReadIndex(request) => self.on_read_index(from, request, out),
            Message::ReadIndexReply(reply) => self.on_read_index_reply(from, reply, out),
            Message::TimeoutNow(order) => self.on_timeout_now(now, from, order, out),
            Message::FeedEdge(feed) => self.on_feed_edge(now, from, feed, out),
            Message::Relay(order) => self.on_relay(now, from, order, out),
            Message::Relayed(relayed) => self.on_relayed(now, from, relayed, out),
            Message::KeepAlive(keep_alive) => self.on_keep_alive(now, from, keep_alive, out),
        }
    }

    fn on_deadline(&mut self, now: Now, out: &mut Effects) {
        if now.mono < self.timer.deadline {
            return;
        }
        match &self.role {
            Role::Follower { .. } | Role::PreCandidate { .. } => self.on_follower_timeout(now, out),
            Role::Candidate { .. } => self.on_candidate_timeout(now, out),
            Role::Leader(_) => self.on_heartbeat_timeout(now, out),
        }
    }

    /// Handles a completed write, after which the node's own vote or its copy of the entries may count towards a
    /// quorum.
    fn on_written(&mut self, now: Now, write_id: WriteId, out: &mut Effects) {
        let names_entry = self.on(Rule::WrittenNamesEntry);
        self.persist.complete(now.mono, write_id, self.hard.current_term, &self.log, names_entry);
        self.restore_ready(out);
        match &self.role {
            Role::Candidate { own_vote, .. } if self.persist.is_complete(*own_vote) => self.count_own_vote(now, out),
            Role::Leader(_) => {
                self.advance_commit(out);
                self.ack_early(out);
            }
            Role::Follower { .. } | Role::PreCandidate { .. } | Role::Candidate { .. } => {}
        }
    }

    /// Runs the work that this step has triggered. In the common case, each kind of work costs a single check.
    #[inline]
    fn follow_up(&mut self, now: Now, out: &mut Effects) {
        if self.unsettled {
            self.advance_membership(now, out);
        }
        self.feed_observers(out);
        self.snapshot_ready(now, out);
        if self.has_reads() {
            self.advance_reads(now, out);
        }
        self.persist.flush(now.mono, &self.hard, &self.log, out);
        self.apply_committed(out);
    }
}
