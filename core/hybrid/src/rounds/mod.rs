//! Two-round replication with Byzantine quorums.
//!
//! The protocol is structured like Raft, but uses certificates. A leader replicates a *history*: a hash chain of
//! batches, each of which is a *link*. Followers sign acknowledgements, and wishes and votes change the term
//! (docs/reference/hybrid.md, sections 1 and 2). `replicate` explains the two rounds and why one is not enough. `terms`
//! explains leader changes.
//!
//! This module does not reuse `raft`, because Raft signs nothing, has no hash chain, commits in one round and trusts
//! its leader. Little code could be shared. The module does share batches, the request pool, log time, replies,
//! checkpoints and state transfer with `pbft` and `hotstuff`.
//!
//! Design choices:
//! * Each position in the history is a batch, so an acknowledgement costs one signature per batch. Only committed
//!   batches become log entries, so the stored log is never truncated.
//! * Each certificate covers exactly one `Mark` (term, sequence number and chain hash). Its acknowledgements are for
//!   the same link, or confirm the same prepare certificate in that certificate's term. A certificate over different
//!   marks would need the links between them as proof.
//! * Leaders rotate by term (`terms`).
//! * A replica persists each statement before sending it.
//!
//! Not supported: reads that bypass the log, leases, relaxed commands. Membership changes between epochs (`change`).

mod buffers;
mod catch_up;
mod chain;
mod change;
mod checkpoint;
mod conclude;
pub mod event;
mod execute;
mod hard;
mod link;
mod message;
mod persist;
mod recovery;
mod replicate;
mod status;
mod stop;
mod terms;
#[cfg(test)]
mod tests;
mod timers;

use std::collections::VecDeque;
use std::sync::Arc;

use chain::Chain;
use checkpoint::CheckpointVote;
pub use event::Event;
use event::IgnoreReason;
pub use hard::HardState;
pub use link::{ChainLink, Mark};
pub use message::{
    Ack, Append, ChainCheckpoint, Committed, Decided, Message, Prepared, Stable, StatusReport, TermProof, Vote, Wish,
    vote_statement,
};
use quorumscope_base::crypto::{Domain, Family, Hash256, SignatureCheck};
use quorumscope_base::internal::require;
use quorumscope_base::log::Log;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{self, Input};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::{AllOn, Rule, Rules};
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, Now, Sequence, Term, WriteId};
use quorumscope_bft::internal::{Kernel, LeaderMonitor, RateLimiter, Snapshots, Timers, Watermarks, reject_unsigned};
use quorumscope_bft::{Bundle, ReplicaEvent, batch, bundle_claims};
use quorumscope_pbft::Config;
use replicate::AckTally;
pub use status::{LinkStatus, ReplicaStatus};
use terms::Ballots;
#[cfg(test)]
pub(crate) use tests::falsify_message;

use crate::history::Stop;

pub(super) type Effects = protocol::Effects<Message, HardState, ReplicaEvent<Event>>;

/// The maximum number of links in one response.
const MAX_LINKS_PER_RESPONSE: usize = 64;

/// A replica of the two-round protocol.
#[derive(Clone, Debug)]
pub struct Rounds<R: Rules = AllOn> {
    kernel: Kernel<HardState>,
    config: Arc<Config<R>>,
    quorum: ByzantineQuorum,

    term: Term,
    /// Whether the replica has the quorum of votes (`TermProof`) that started the current term. The first term needs
    /// none.
    is_active: bool,
    /// Whether the local history is aligned with the history from which the current term continues.
    is_aligned: bool,
    /// The quorum of votes that started the latest term that this replica entered.
    term_proof: Option<Arc<TermProof>>,
    /// The highest term for which this replica has sent a wish.
    wished_term: Term,
    ballots: Ballots,
    /// The hash of the history from which the term continues, while its links are being fetched.
    missing_history: Option<Hash256>,
    /// Whether the replica has permanently stopped acknowledging, voting and leading.
    is_stopped: bool,
    /// The replica's stop statement, once it has stopped.
    stop_statement: Option<Arc<Stop>>,
    /// Whether another protocol has taken over.
    is_retired: bool,
    /// The convicted replicas, which never lead.
    convicted: Vec<NodeId>,
    /// The epoch's initial checkpoint, in the epoch's first era.
    initial_checkpoint: Option<Arc<Stable>>,
    /// The last sequence number and the next members, if the epoch has ended.
    epoch_end: Option<(Sequence, Membership)>,

    chain: Chain,
    /// The last history that this replica has acknowledged.
    last_acknowledged: Option<Mark>,
    /// The highest prepare certificate.
    prepared: Option<Arc<Prepared>>,
    tally: AckTally,
    /// The leader's own acknowledgements that are not durable yet.
    own_acks: VecDeque<(WriteId, Ack)>,
    /// The links that the leader has not broadcast yet.
    unsent_links: Vec<Arc<ChainLink>>,
    /// Whether the leader has new links or certificates to broadcast.
    is_append_due: bool,
    /// The mark of the last prepare certificate that the leader has broadcast.
    announced_prepare: Option<Mark>,
    /// The mark of the last commit certificate that the leader has broadcast.
    announced_commit: Option<Mark>,
    /// The leader's messages that overtook an earlier link, oldest first.
    early_appends: VecDeque<Append>,

    /// The last sequence number whose entries are in the log.
    committed: Sequence,
    /// The latest commit certificate.
    last_commit: Option<Arc<Committed>>,
    /// The commit certificates of the links in memory.
    commit_certificates: VecDeque<Arc<Committed>>,

    stable: Option<Arc<Stable>>,
    snapshots: Snapshots,
    /// Each peer's latest vote for a checkpoint that this replica has not reached.
    early_checkpoint_votes: Vec<CheckpointVote>,

    timers: Timers,
    progress: timers::Progress,
    late_terms: timers::LateTerms,
    leader_monitor: LeaderMonitor,
    /// The per-peer rate limit for responses to status reports.
    status_limiter: RateLimiter,
    /// The per-peer rate limit for responses to link requests.
    link_limiter: RateLimiter,
    has_started: bool,
}

impl<R: Rules> Rounds<R> {
    /// See [`protocol::Protocol::check_invariants`].
    pub(crate) fn check_invariants(&self) -> Result<(), &'static str> {
        // After `retire`, the log and the state machine belong to PBFT.
        if !self.config.rules.all_on() || self.is_retired {
            return Ok(());
        }
        self.kernel.check_invariants()?;
        require(self.committed <= self.chain.last_sequence(), "the committed links are in the history")?;
        require(
            self.last_acknowledged.is_none_or(|mark| mark.term <= self.term),
            "nothing is acknowledged in a later term",
        )?;
        require(self.is_stopped || self.stop_statement.is_none(), "a replica stops before it says so")
    }

    /// Returns the signature domain of this instance.
    #[must_use]
    pub fn domain(config: &Config<R>) -> Domain {
        Domain { family: Family::Hybrid, ..config.settings.domain() }
    }

    /// Handles one input and records its effects. See [`Protocol::step`](protocol::Protocol::step).
    pub fn step(&mut self, now: Now, input: Input<Message>, out: &mut Effects) {
        if self.kernel.signer.is_none() {
            return;
        }
        if !self.has_started {
            self.has_started = true;
            out.note(|| Event::Recovered { term: self.term, committed: self.committed }.into());
            self.align_history(now, out);
        }
        match input {
            Input::Receive { from, message } => self.receive(now, from, message, out),
            Input::DeadlineReached => self.on_deadline(now, out),
            Input::Requests(bundles) => self.on_requests(now, bundles, out),
            Input::Written(write_id) => self.kernel.persist.mark_durable(write_id),
            Input::Applied { through, results } => self.on_applied(through, results, out),
            Input::SnapshotTaken(taken) => self.on_snapshot_taken(now, *taken, out),
            Input::ExpiryAt(expiry) => self.kernel.expiry = expiry,
            Input::Forged { from } => out.note(|| Event::Forged { from }.into()),
            Input::Propose(_) | Input::Read(_) => reject_unsigned(&input, out),
            Input::TakeSnapshot => self.snapshots.request_store(),
            Input::Staged { index, fits } => self.snapshots.on_staged(&mut self.kernel, index, fits),
            // Convictions are handled by `Hybrid`.
            Input::Convicted(_)
            | Input::Reconfigure(_)
            | Input::Projected { .. }
            | Input::TransferLeadership { .. } => {}
        }
        self.finish_step(now, out);
    }

    /// Returns the earliest timer deadline. See [`Protocol::next_deadline`](protocol::Protocol::next_deadline).
    #[must_use]
    pub fn next_deadline(&self) -> Option<MonoTime> {
        self.kernel.signer.as_ref()?;
        let timer_deadline = self.timers.next_deadline();
        match self.snapshots.deadline() {
            Some(transfer_deadline) => Some(transfer_deadline.min(timer_deadline)),
            None => Some(timer_deadline),
        }
    }

    /// Lists the signatures to verify in a message. See [`Protocol::claims`](protocol::Protocol::claims).
    pub fn claims(&self, from: NodeId, message: &Message, claims: &mut Vec<SignatureCheck>) {
        message.claims(&self.kernel.domain, from, claims);
    }

    /// Lists the signatures to verify in a bundle of requests.
    pub fn request_claims(&self, bundle: &Bundle, claims: &mut Vec<SignatureCheck>) {
        bundle_claims(bundle, self.kernel.domain.cluster, claims);
    }

    /// Returns the current term.
    #[must_use]
    pub fn term(&self) -> Term {
        self.term
    }

    /// Returns the last committed sequence number whose entries are in the log.
    #[must_use]
    pub fn committed(&self) -> Sequence {
        self.committed
    }

    /// Returns the latest commit certificate of this instance, if any.
    #[must_use]
    pub fn last_commit_certificate(&self) -> Option<&Arc<Committed>> {
        self.last_commit.as_ref()
    }

    /// Returns the in-memory log.
    #[must_use]
    pub fn log(&self) -> &Log {
        &self.kernel.log
    }

    /// Returns the leader of the current term.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.leader_of(self.term)
    }

    fn is_leading(&self) -> bool {
        self.is_active && !self.has_stopped_participating() && self.leader() == Some(self.kernel.id)
    }

    /// Whether the replica has stopped acknowledging, voting and leading.
    fn has_stopped_participating(&self) -> bool {
        self.is_stopped && self.on(Rule::HybridStopEndsAcks)
    }

    fn on(&self, rule: Rule) -> bool {
        self.config.rules.on(rule)
    }

    fn stable_sequence(&self) -> Sequence {
        self.stable.as_ref().map_or(Sequence(0), |stable| stable.proof.checkpoint.sequence)
    }

    fn window(&self) -> u64 {
        u64::from(self.config.settings.window)
    }

    fn watermarks(&self) -> Watermarks {
        Watermarks::new(self.stable_sequence(), self.window())
    }

    fn is_in_window(&self, sequence: Sequence) -> bool {
        self.watermarks().contains(sequence)
    }

    fn voter_index(&self, voter: NodeId) -> Option<usize> {
        self.quorum.voters().binary_search(&voter).ok()
    }

    /// The write that must be durable before a message is sent. `None` if there is none, or if `rule` is disabled.
    fn barrier_for(&self, rule: Rule) -> Option<WriteId> {
        if self.on(rule) { self.kernel.persist.barrier() } else { None }
    }

    fn broadcast(&self, message: &Message, after: Option<WriteId>, out: &mut Effects) {
        for to in self.quorum.voters().iter().filter(|voter| **voter != self.kernel.id) {
            out.send(*to, message.clone(), after);
        }
    }

    fn ignore(&self, from: NodeId, reason: IgnoreReason, out: &mut Effects) {
        out.note(|| Event::Ignored { from, reason }.into());
    }

    /// Handles client requests. A follower forwards them to the leader, because the client has had no response from the
    /// leader.
    fn on_requests(&mut self, now: Now, bundles: Vec<Arc<Bundle>>, out: &mut Effects) {
        let mut admitted = self.kernel.admit_new(now, bundles, out);
        admitted.retain(|bundle| !self.is_ordered_after(self.committed, bundle));
        let is_idle = self.chain.last_sequence() <= self.committed;
        if self.is_active && is_idle && !admitted.is_empty() {
            self.leader_monitor.on_forwarded(now);
        }
        self.forward_requests(admitted, out);
    }

    /// Whether a link after `sequence` in the current term's history has this bundle.
    fn is_ordered_after(&self, sequence: Sequence, bundle: &Bundle) -> bool {
        let links = self.chain.links_after(sequence.min(self.committed));
        self.is_aligned && batch::is_among(bundle, links.map(|link| link.batch()))
    }

    fn receive(&mut self, now: Now, from: NodeId, message: Message, out: &mut Effects) {
        // The signers of the epoch's initial state may supply it without being voters.
        let supplies_state = matches!(message, Message::Chunk(_)) && self.is_initial_state_source(from);
        let may_send = self.voter_index(from).is_some() || supplies_state;
        if !may_send || from == self.kernel.id {
            return self.ignore(from, IgnoreReason::NotAVoter, out);
        }
        match message {
            // A Byzantine peer must not start a follower's request timer for a bundle that the leader does not have.
            Message::Requests(..) if self.leader() != Some(self.kernel.id) => {
                self.ignore(from, IgnoreReason::NotNeeded, out)
            }
            Message::Requests(bundles, committed) => {
                for bundle in bundles {
                    if !self.is_ordered_after(committed, &bundle) {
                        self.kernel.pool.admit_bypassing_cache(now.mono, bundle);
                    }
                }
            }
            Message::Append(append) => self.on_append(now, from, *append, out),
            Message::Probe(probe) => {
                let (initial_timeout, _) = self.config.settings.request_timeout;
                let replica = (&mut self.kernel, &self.quorum, initial_timeout);
                self.leader_monitor.prober.on_probe(now, (from, probe), replica, out);
            }
            Message::Ack(ack) => self.on_ack(from, *ack, out),
            Message::Wishes(wishes) => self.on_wishes(now, from, &wishes, out),
            Message::Vote(vote) => self.on_vote(now, from, &vote, out),
            Message::Lead(proof) => self.on_term_proof(now, from, &proof, out),
            Message::Checkpoint(signed) => {
                let (state, signature) = *signed;
                self.on_checkpoint_vote(now, CheckpointVote { voter: from, state, signature }, out);
            }
            Message::StatusReport(report) => self.on_status_report(now, from, &report, out),
            Message::Decided(decided) => self.on_decided(now, from, *decided, out),
            Message::Stable(stable) => self.on_stable(now, from, &stable, out),
            Message::FetchLinks { hash, after } => self.on_fetch_links(now, from, hash, after, out),
            Message::Links(links) => self.on_links(now, from, &links, out),
            Message::FetchChunk(fetch) => self.on_fetch_chunk(now, from, &fetch, out),
            Message::Chunk(chunk) => self.on_chunk(now, from, &chunk, out),
        }
    }

    /// Runs at the end of every step to propose, apply and persist whatever is ready.
    fn finish_step(&mut self, now: Now, out: &mut Effects) {
        if !self.is_retired {
            self.advance_window(now, out);
        }
        self.process_early_appends(now, out);
        self.monitor_leader(now, out);
        self.snapshots.restore_ready(&mut self.kernel, out);
        self.count_own_acks(out);
        self.propose_pending_requests(now, out);
        if !self.is_retired {
            self.continue_transfer(now, out);
            self.stage_if_due(out);
            let stable_sequence = self.stable_sequence();
            let end = self.ended().map(|(end, _)| end);
            let durable = self.kernel.persist.durable();
            self.snapshots.apply_ready(&mut self.kernel, durable, stable_sequence, end, out);
        }
        self.flush(out);
        self.update_timers(now);
    }

    /// Issues the step's pending write, if any, with the fields that every write includes.
    fn flush(&mut self, out: &mut Effects) {
        let committed_hash = self.chain.hash_at(self.committed).unwrap_or(Hash256::ZERO);
        let complete_write = |hard: &mut HardState| {
            hard.term = self.term;
            hard.rooted = self.is_aligned;
            hard.stopped = self.is_stopped;
            hard.accepted = self.last_acknowledged;
            hard.committed = self.committed;
            hard.committed_hash = committed_hash;
        };
        self.kernel.persist.flush(complete_write, self.kernel.log.last_index(), out);
    }

    /// Returns the last log index known to be applied.
    #[must_use]
    pub fn applied(&self) -> LogIndex {
        self.kernel.applied
    }
}

impl From<Event> for ReplicaEvent<Event> {
    fn from(event: Event) -> Self {
        Self::Own(event)
    }
}
