//! The Raft consensus protocol, which tolerates crash faults.
//!
//! The implementation follows Figure 2 of the extended paper (Ongaro and Ousterhout, "In Search of an Understandable
//! Consensus Algorithm") and adds Pre-Vote from Ongaro's thesis (§9.6).
//!
//! Time is divided into *terms*. A majority elects at most one *leader* in a term (§5.2). The leader appends commands
//! to its log and replicates them. A follower accepts an entry only if the previous entry matches (§5.3). An entry of
//! the leader's term is *committed* once a majority has stored it, and so are all earlier entries (§5.4.2). Nodes apply
//! committed entries in order. `docs/reference/raft.md` lists the design choices.
//!
//! This implementation makes the following choices:
//! * The leader writes its own log in parallel with replication (thesis §10.2.1), and counts itself towards the quorum
//!   only once its write is durable.
//! * A candidate sends RequestVote, and counts its own vote, only once its term and vote are durable.
//! * An AppendEntries rejection carries the conflicting term and its first index (the optimization at the end of §5.3).
//! * A node applies an entry only once it is durable in the local log.
//! * A node that has lost its store sends no messages, because it no longer knows its earlier votes and
//!   acknowledgements.
//! * A configuration takes effect as soon as it is in the log (thesis §4.1), and every change to the voter set uses
//!   joint consensus (§6).
//!
//! Read `election` next, then `propose`, `replication` (the leader's part) and
//! `append` (the follower's), `members`, `snapshot` and `catch_up`; then `lease`, `reads`,
//! `transfer`, `disk`, `observers`, `edges`, `feeders`, `early` and `prefer`.

#![warn(clippy::unwrap_used)]

mod append;
mod catch_up;
mod config;
mod disk;
mod early;
mod edges;
mod election;
mod event;
mod feeders;
mod follow_up;
mod lease;
mod members;
mod message;
mod observers;
mod operator;
mod pending_bytes;
mod persist;
mod prefer;
mod profile;
mod progress;
mod propose;
mod reads;
mod reason;
mod replication;
mod role;
mod snapshot;
#[cfg(test)]
mod tests;
mod tick;
mod transfer;

use std::convert::Infallible;
use std::sync::Arc;

pub use config::{Config, ConfigError, SnapshotConfig};
pub use event::Event;
use lease::VoteLeaseState;
use members::ConfigHistory;
pub use message::{
    AppendEntries, AppendEntriesReply, AppendOutcome, FeedEdge, HardState, InstallOutcome, InstallSnapshot,
    InstallSnapshotReply, Message, ReadIndex, ReadIndexReply, ReadToken, Relay, Relayed, RequestVote, RequestVoteReply,
    TimeoutNow,
};
use operator::OperatorRequests;
use persist::Persist;
pub use profile::Profile;
pub use quorumscope_base::log::Log;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{self, Input, Protocol, Timer, TimerKind};
use quorumscope_base::quorum::{Majority, QuorumSystem};
use quorumscope_base::rng::Rng;
pub use quorumscope_base::rules::{AllOn, Rule, RuleKind, Rules, Switches};
use quorumscope_base::snapshot::LogBase;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{Digest, Incarnation, LogIndex, MonoTime, NodeId, Now, Term, TimeDelta, WallTime};
use quorumscope_base::usage::BufferUsage;
use reads::Reads;
pub use reason::{CommitReason, FollowerReason, IgnoreReason, Limit, SnapshotReason, TimerReason, VoteRejection};
use role::Role;

type Effects = protocol::Effects<Message, HardState, Event>;

/// One Raft node.
#[derive(Clone, Debug)]
pub struct Raft<R: Rules = AllOn, Q: QuorumSystem = Majority> {
    id: NodeId,
    config: Arc<Config<R>>,
    quorum: Q,
    members: ConfigHistory,
    /// Whether this node may campaign. Caches `may_campaign`.
    is_promotable: bool,
    /// Whether the latest configuration may still need follow-up work in `advance_membership`.
    unsettled: bool,
    hard: HardState,
    log: Log,
    commit_index: LogIndex,
    /// The highest index passed to the executor to apply.
    apply_requested: LogIndex,
    last_applied: LogIndex,
    role: Role,
    timer: Timer,
    persist: Persist,
    store_lost: bool,
    /// The earliest log time at which anything in the state machine can expire.
    expiry: Option<WallTime>,
    rng: Rng,
    snapshots: snapshot::SnapshotState,
    /// The digest of the subscription that the store was created for. `None` if the store holds the full state.
    subscription: Option<Digest>,
    /// The vote lease: the period after contact with a leader in which this node grants no votes.
    vote_lease: VoteLeaseState,
    reads: Reads,
    /// Operator requests that are still in progress.
    operator_requests: OperatorRequests,
}

impl<R: Rules, Q: QuorumSystem> Protocol for Raft<R, Q> {
    type Message = Message;
    type Hard = HardState;
    type Event = Event;
    type Detail = Infallible;
    type Config = Config<R>;

    fn recover(config: &Config<R>, node: NodeId, image: &DiskImage<HardState>, seed: u64, now: Now) -> Self {
        let mut log = Log::after(image.base, &image.log);
        let latest = image.snapshot.clone();
        let held = latest.as_ref().map_or(LogBase::NONE, |snapshot| snapshot.meta.base());
        // Entries after a snapshot are only valid if the log contains the snapshot's last entry (§7).
        let superseded = log.term_at(held.index) != Some(held.term) && log.base().index < held.index;
        if superseded {
            log.compact(held);
        }
        // The stored membership takes precedence over `config.voters`, which is the fallback if the store was lost.
        let first = match (&latest, image.initial_members()) {
            (Some(snapshot), _) => snapshot.meta.membership.clone(),
            (None, Some(members)) => members.clone(),
            (None, None) => Membership::of(config.voters.clone()),
        };
        let members = ConfigHistory::starting_with(held.index, first, &log);
        let mut raft = Self {
            id: node,
            quorum: Q::of(&members.current().1, !config.rules.on(Rule::MajorityQuorum)),
            is_promotable: false,
            unsettled: true,
            members,
            hard: image.hard.clone(),
            commit_index: held.index,
            apply_requested: held.index,
            last_applied: held.index,
            role: Role::Follower { leader: None },
            timer: Timer { kind: TimerKind::Election, armed: now.mono, deadline: now.mono },
            persist: Persist::new(image.incarnation, log.last_index()),
            // A gap between the snapshot and the start of the log means that data was lost.
            store_lost: (image.format.is_none() && config.rules.on(Rule::LostStoreDoesNotVote))
                || log.base().index > held.index,
            expiry: None,
            rng: Rng::new(seed, u64::from(node.0)),
            subscription: latest.as_ref().and_then(|snapshot| snapshot.meta.subscription),
            snapshots: snapshot::SnapshotState::new(latest, now.mono, log.bytes()),
            vote_lease: VoteLeaseState::recover(config, image.hard.promise, now.mono),
            reads: Reads::new(image.incarnation),
            operator_requests: OperatorRequests::default(),
            config: Arc::new(config.clone()),
            log,
        };
        raft.is_promotable = raft.may_campaign();
        raft.snapshots.reset_thresholds(&config.snapshots);
        if superseded {
            raft.persist.defer_compaction(held);
        }
        // A restarted node may have heard from a leader just before it stopped, so it must honour the vote lease.
        if raft.hard.current_term > Term(0) && image.incarnation > Incarnation(1) {
            raft.start_vote_lease(now, None);
        }
        let timeout = raft.random_election_timeout(now);
        raft.arm(TimerKind::Election, now.mono, timeout);
        raft
    }

    fn step(&mut self, now: Now, mut input: Input<Message>, out: &mut Effects) {
        if self.store_lost {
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
            Input::ExpiryAt(at) => self.expiry = *at,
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

    fn throttle(&self, message: &mut Message) -> bool {
        self.strip_entries(message)
    }

    fn status(&self) -> protocol::Status<Infallible> {
        protocol::Status {
            role: if self.store_lost { protocol::Role::Learner } else { self.role() },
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
    /// Returns this node's ID.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the latest term that this node has seen (`currentTerm` in Figure 2).
    #[must_use]
    pub fn current_term(&self) -> Term {
        self.hard.current_term
    }

    /// Returns this node's role. A non-voting follower is reported as a learner, observer or edge.
    #[must_use]
    pub fn role(&self) -> protocol::Role {
        match self.role {
            Role::Follower { .. } if !self.is_promotable && self.membership().is_observer(self.id) => {
                protocol::Role::Observer
            }
            Role::Follower { .. } if !self.is_promotable && self.membership().edge(self.id).is_some() => {
                protocol::Role::Edge
            }
            Role::Follower { .. } if !self.is_promotable => protocol::Role::Learner,
            Role::Follower { .. } | Role::PreCandidate { .. } | Role::Candidate { .. } | Role::Leader(_) => {
                self.role.kind()
            }
        }
    }

    /// Whether the timer is active. A non-voter never campaigns and uses the timer only to forget an unresponsive
    /// leader. Otherwise a removed node would redirect clients to its last leader forever.
    fn is_timer_active(&self) -> bool {
        !self.store_lost && (self.is_promotable || self.leader().is_some())
    }

    /// Returns the in-memory log, including entries that are not yet durable.
    #[must_use]
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the highest index known to be committed (`commitIndex` in Figure 2).
    #[must_use]
    pub fn commit_index(&self) -> LogIndex {
        self.commit_index
    }

    /// Returns the leader of the current term, if known.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Role::Follower { leader } => leader.map(|heard| heard.leader),
            Role::PreCandidate { .. } | Role::Candidate { .. } => None,
            Role::Leader(_) => Some(self.id),
        }
    }

    fn on(&self, rule: Rule) -> bool {
        self.config.rules.on(rule)
    }

    /// Handles a message from a peer, adopting its term first if that is higher (Figure 2, "Rules for Servers").
    /// Pre-vote requests and grants carry a future term, so they do not change the current term.
    fn receive(&mut self, now: Now, from: NodeId, message: &mut Message, out: &mut Effects) {
        // Fast path: most messages are AppendEntries requests and replies of the current term, which would pass the
        // checks below anyway.
        if let Message::AppendEntries(append) = message
            && append.term == self.hard.current_term
            && from != self.id
        {
            return self.on_append_entries(now, from, append, out);
        }
        if let Message::AppendEntriesReply(reply) = message
            && reply.term == self.hard.current_term
            && from != self.id
        {
            return self.on_append_entries_reply(now, from, reply, out);
        }
        if !self.accepts_from(from, message) {
            out.note(|| Event::MessageIgnored { from, reason: IgnoreReason::NotAMember });
            return;
        }
        if message.term() > Term::MAX {
            out.note(|| Event::MessageIgnored { from, reason: IgnoreReason::Malformed });
            return;
        }
        let prospective = match message {
            Message::PreVote(_) => true,
            Message::PreVoteReply(reply) => reply.vote_granted,
            Message::RequestVote(_)
            | Message::RequestVoteReply(_)
            | Message::AppendEntries(_)
            | Message::AppendEntriesReply(_)
            | Message::InstallSnapshot(_)
            | Message::InstallSnapshotReply(_)
            | Message::ReadIndex(_)
            | Message::ReadIndexReply(_)
            | Message::TimeoutNow(_)
            | Message::FeedEdge(_)
            | Message::Relay(_)
            | Message::Relayed(_) => false,
        };
        if let Message::RequestVote(request) = message
            && let Some(rejection) = self.ignores_candidate(now, request)
        {
            self.note_vote(false, from, request, Some(rejection), out);
            return;
        }
        if !prospective && message.term() > self.hard.current_term {
            if !self.on(Rule::AdoptHigherTerm) {
                return;
            }
            self.adopt_term(now, message.term(), Some(from), out);
        }
        match message {
            Message::PreVote(request) => self.on_pre_vote(now, from, request, out),
            Message::PreVoteReply(reply) => self.on_pre_vote_reply(now, from, reply, out),
            Message::RequestVote(request) => self.on_request_vote(now, from, request, out),
            Message::RequestVoteReply(reply) => self.on_request_vote_reply(now, from, reply, out),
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
        }
    }

    fn on_deadline(&mut self, now: Now, out: &mut Effects) {
        if now.mono < self.timer.deadline {
            return;
        }
        match &self.role {
            Role::Follower { .. } | Role::PreCandidate { .. } | Role::Candidate { .. } if !self.is_promotable => {
                self.become_follower(now, None, FollowerReason::LeaderSilent, out);
            }
            Role::Follower { .. } | Role::PreCandidate { .. } | Role::Candidate { .. } => self.campaign(now, out),
            Role::Leader(_) => self.broadcast_heartbeat(now, out),
        }
    }

    fn random_election_timeout(&mut self, now: Now) -> TimeDelta {
        let (low, high) = self.config.election_timeout;
        let timeout = if self.on(Rule::RandomizedTimeout) { self.rng.duration((low, high)) } else { low };
        TimeDelta(timeout.0.saturating_add(self.campaign_delay(now).0))
    }

    fn arm(&mut self, kind: TimerKind, now: MonoTime, after: TimeDelta) {
        self.timer = Timer { kind, armed: now, deadline: now + after };
    }

    /// Resets the election timer with a new random timeout (§5.2).
    fn restart_election_timer(&mut self, now: Now, reason: TimerReason, out: &mut Effects) {
        let timeout = self.random_election_timeout(now);
        self.arm(TimerKind::Election, now.mono, timeout);
        out.note(|| Event::ElectionTimerSet { timeout, reason });
    }
}
