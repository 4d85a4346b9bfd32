//! Execution of committed batches, shared by all Byzantine fault-tolerant protocols.
//!
//! The protocol decides the order of batches, and its [`Kernel`] does the rest. The kernel appends the entries to the
//! log, applies them, signs a reply for each request, and caches the replies for retries (PBFT §4.1, §4.2).
//!
//! All protocols keep, store and transfer their checkpoints in [`Snapshots`]. PBFT and the hybrid's two-round protocol
//! also share [`Timers`]. HotStuff uses a pacemaker instead, and skips a checkpoint if a later one is already due.

mod fetch;
mod forward;
mod handlers;
mod leader_monitor;
mod prober;
mod retransmit;
mod schedule;
mod snapshots;
mod store;
mod timeout;
mod timers;
mod watermarks;

use std::collections::VecDeque;
use std::sync::Arc;

pub use leader_monitor::LeaderMonitor;
pub use prober::{NEGLIGIBLE_BYTES, ProbeRound, Prober, max_negligible_delay};
use quorumscope_base::crypto::{Domain, Hash256, Signature, Signer};
use quorumscope_base::entry::EntryKind;
use quorumscope_base::internal::Persist;
use quorumscope_base::internal::require;
use quorumscope_base::log::Log;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{ApplyResult, Effects, Input, Outcome};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{LogIndex, NodeId, Sequence, Term, TimeDelta, WallTime, WriteId};
pub use retransmit::{Retransmission, Retransmitter};
pub use snapshots::{CheckpointSettings, CheckpointState, Snapshots};
pub use timeout::{AdaptiveTimeout, batch_limit_bytes};
pub use timers::{PendingWork, RateLimiter, Timers};
pub use watermarks::Watermarks;

use super::budget::ResponseBudget;
use super::epoch::change::{self, InvalidChange};
use super::pool::Limits;
use super::{Batch, Pool, Probe, Reply};

/// A batch whose entries are in the log.
#[derive(Clone, Copy, Debug)]
pub struct Execution {
    pub sequence: Sequence,
    /// The last index of the log after the batch.
    pub last: LogIndex,
    /// The batch hash that is included in replies.
    pub hash: Hash256,
}

/// A replica's log, pending writes and client requests. `H` is the protocol's hard state.
#[derive(Clone, Debug)]
pub struct Kernel<H> {
    pub id: NodeId,
    pub domain: Domain,
    pub members: Membership,
    /// `None` if the replica is not a voter, or has no key or no store. Such a replica sends no messages.
    pub signer: Option<Arc<dyn Signer>>,
    pub log: Log,
    /// The log time of the last entry; `None` before the first.
    pub log_time: Option<WallTime>,
    pub persist: Persist<H>,
    /// Pending requests, and the latest replies to each client.
    pub pool: Pool,
    pub retransmitter: Retransmitter,
    pub budget: ResponseBudget,
    /// The last index that the executor was asked to apply.
    pub apply_requested: LogIndex,
    pub applied: LogIndex,
    /// Nothing in the state machine expires before this log time.
    pub expiry: Option<WallTime>,
    /// Batches whose replies are still outstanding, in order, each with the log index that precedes its first entry.
    pub awaiting_reply: VecDeque<(LogIndex, Execution)>,
}

impl<H: Default> Kernel<H> {
    /// Recovers from a disk image. The state machine starts from the image's snapshot.
    pub fn recover(
        id: NodeId,
        domain: Domain,
        members: Membership,
        signer: Option<Arc<dyn Signer>>,
        limits: Limits,
        image: &DiskImage<H>,
    ) -> Self {
        let snapshot = image.snapshot.as_ref().map(|snapshot| &snapshot.meta);
        let applied = snapshot.map_or(LogIndex::ZERO, |meta| meta.index);
        let log = Log::with_base(image.base, &image.log);
        let log_time = match log.last() {
            Some(last) => Some(last.log_time),
            None => snapshot.map(|meta| meta.log_time),
        };
        Self {
            id,
            domain,
            members,
            signer,
            log_time,
            persist: Persist::new(image.incarnation, log.last_index()),
            log,
            pool: Pool::new(limits),
            retransmitter: Retransmitter::default(),
            budget: ResponseBudget::new(limits.response_bytes),
            apply_requested: applied,
            applied,
            expiry: None,
            awaiting_reply: VecDeque::new(),
        }
    }

    /// Checks the order of the log indexes, and returns the first invariant that does not hold.
    pub fn check_invariants(&self) -> Result<(), &'static str> {
        require(self.applied <= self.apply_requested, "only requested entries are applied")?;
        require(self.apply_requested <= self.log.last_index(), "only executed entries are applied")
    }

    /// Appends a committed batch that was first proposed in `view`. No entry gets a log time below `min_log_time`.
    /// Returns the number of entries.
    pub fn append(&mut self, batch: &Batch, view: Term, min_log_time: Option<WallTime>) -> u64 {
        let previous_index = self.log.last_index();
        let term = view.in_instance(self.domain.instance);
        let entries = batch.entries_after(previous_index, term, min_log_time.unwrap_or_default());
        self.log.extend(&entries);
        if let Some(last) = entries.last() {
            self.log_time = Some(last.log_time);
        }
        self.persist.append(entries);
        for bundle in batch.bundles() {
            self.pool.remove_executed(&bundle.hash());
        }
        self.log.last_index().0 - previous_index.0
    }

    /// Returns the next epoch's members if the batch contains a valid membership change. `on_invalid` is called for
    /// each change that has no effect.
    pub fn next_epoch_members(
        &self,
        batch: &Batch,
        accepts_any_client: bool,
        on_invalid: impl FnMut(InvalidChange),
    ) -> Option<Membership> {
        let bundles = batch.bundles().iter().map(|bundle| &**bundle);
        change::first_valid_change(bundles, self.domain.configuration, &self.members, accepts_any_client, on_invalid)
    }

    /// Asks the executor to apply the log up to `through`.
    pub fn apply_through<M, E>(&mut self, through: LogIndex, out: &mut Effects<M, H, E>) {
        if through > self.apply_requested {
            out.apply(self.apply_requested.next(), through);
            self.apply_requested = through;
        }
    }

    /// Retransmits `messages` as [`Retransmitter::send`] does, and counts them against the budget of the peer `to`.
    pub fn respond<M: From<Probe>, E>(
        &mut self,
        to: NodeId,
        messages: Retransmission<M>,
        after: Option<WriteId>,
        out: &mut Effects<M, H, E>,
    ) {
        let bytes_before = self.retransmitter.sent_bytes(to);
        self.retransmitter.send(to, messages, after, out);
        self.budget.charge(to, self.retransmitter.sent_bytes(to) - bytes_before);
    }

    /// Signs and sends a reply for each applied request. A client waits for f+1 matching replies.
    pub fn on_applied<M, E>(
        &mut self,
        view: Term,
        through: LogIndex,
        results: Vec<ApplyResult>,
        out: &mut Effects<M, H, E>,
    ) {
        self.applied = self.applied.max(through);
        for ApplyResult { index, client, number, result } in results {
            // Find the batch that contains this entry. If no batch awaits the entry, it gets no reply.
            while self.awaiting_reply.front().is_some_and(|(_, execution)| execution.last < index) {
                self.awaiting_reply.pop_front();
            }
            let Some(signer) = &self.signer else { continue };
            let Some((preceding_index, execution)) = self.awaiting_reply.front() else { continue };
            if index <= *preceding_index {
                continue;
            }

            let signature = Signature([0; 64]); // a placeholder until the reply is signed
            let mut reply =
                Reply { by: self.id, view, client, number, index, batch: execution.hash, result, signature };
            if signer.signs_replies() {
                reply = reply.signed(self.domain.cluster, &**signer);
            }
            self.pool.cache_reply(reply.clone());
            out.respond(client, number, Outcome::Replied(Box::new(reply)));
        }

        while self.awaiting_reply.front().is_some_and(|(_, execution)| execution.last <= through) {
            self.awaiting_reply.pop_front();
        }
    }

    /// The next expiry in the state machine, unless an executed entry has already reached its time.
    pub fn pending_expiry(&self) -> Option<WallTime> {
        let log_time = self.log_time?;
        self.expiry.filter(|expiry| *expiry > log_time)
    }

    /// Whether the unapplied entries may change the next expiry. Ticks do so only if they reach it.
    fn may_expiry_change(&self) -> bool {
        let is_reached = self.expiry.is_some() && self.pending_expiry().is_none();
        let mut unapplied = self.log.between(self.applied.next(), self.log.last_index());
        is_reached || unapplied.any(|entry| entry.kind == EntryKind::Command)
    }

    /// Returns when a leader must next advance log time from `log_time`: at the next expiry, or after `max_step` at the
    /// latest.
    pub fn next_tick_time(&self, log_time: WallTime, max_step: TimeDelta) -> WallTime {
        let latest = log_time + max_step;
        match self.expiry {
            Some(expiry) if expiry > log_time => expiry.min(latest),
            Some(_) | None => latest,
        }
    }
}

/// Rejects unsigned commands and reads that bypass the log, because no single replica can be trusted with either.
pub fn reject_unsigned<M, H, E>(input: &Input<M>, out: &mut Effects<M, H, E>) {
    let mut reject = |client, number| out.respond(client, number, Outcome::NotLeader { leader: None });
    if let Input::Propose(proposals) = input {
        for proposal in proposals {
            reject(proposal.client, proposal.number);
        }
    } else if let Input::Read(reads) = input {
        for read in reads {
            reject(read.client, read.number);
        }
    }
}
