//! Catch-up across epochs.
//!
//! A node that receives a message from an older epoch responds with the missing epoch proofs. A node that receives a
//! message from a later epoch responds with its own epoch number. A node that starts an epoch sends the proof to that
//! epoch's voters, and retries with backoff until it hears from them. Former voters do this too, because all voters may
//! have been replaced. They are *retired*: they only serve the proofs and their last snapshot.
//!
//! A replica responds to each peer at most twice per `EpochSettings::pause`, with a bounded number of proofs.

use std::cmp::Ordering;
use std::sync::Arc;

use quorumscope_base::crypto::SignatureCheck;
use quorumscope_base::membership::{MAX_MEMBERS, Membership};
use quorumscope_base::protocol::EffectsOf;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::Rule;
use quorumscope_base::small_sort;
use quorumscope_base::types::{MonoTime, NodeId, Now, TimeDelta};

use super::message::{MAX_PROOFS, Message};
use super::{EpochProof, EpochSettings, Epochs, Event, Instance, MAX_EPOCH, NextEpoch};
use crate::FetchChunk;

/// Maximum exponent of the backoff between announcements. `EpochSettings::idle` also caps the delay.
const MAX_BACKOFF_EXPONENT: u32 = 16;

/// A rate limiter tracks at most this many peers: the voters of two epochs.
const MAX_LIMITED_PEERS: usize = 2 * MAX_MEMBERS;

/// A per-peer rate limiter that stores the time of the last response. The list is short, because peers must have a
/// registered key.
#[derive(Clone, Debug, Default)]
pub(super) struct RateLimiter {
    last_responses: Vec<(NodeId, MonoTime)>,
}

impl RateLimiter {
    /// Returns whether a response to `node` is allowed now, and if so records it.
    fn try_acquire(&mut self, node: NodeId, now: Now, pause: TimeDelta) -> bool {
        if let Some((_, responded_at)) = self.last_responses.iter_mut().find(|(peer, _)| *peer == node) {
            let is_allowed = now.mono - *responded_at >= pause;
            if is_allowed {
                *responded_at = now.mono;
            }
            return is_allowed;
        }

        if self.last_responses.len() >= MAX_LIMITED_PEERS {
            self.last_responses.remove(0);
        }
        self.last_responses.push((node, now.mono));
        true
    }
}

/// Schedules the announcements of an epoch's start or end.
#[derive(Clone, Debug)]
pub(super) struct Announcer {
    /// Voters that are not known to have reached the epoch.
    unconfirmed: Vec<NodeId>,
    /// Whether this replica has voted for the epoch's end and waits for a quorum.
    has_sent_vote: bool,
    /// The time of the next announcement.
    deadline: Option<MonoTime>,
    /// The number of announcements so far, which determines the backoff.
    attempts: u32,
}

impl Announcer {
    /// Creates an announcer that has not heard from any voter. If `should_announce` is true, announcements begin at
    /// `start`.
    pub(super) fn new(members: &Membership, this_node: NodeId, should_announce: bool, start: MonoTime) -> Self {
        let unconfirmed: Vec<NodeId> = if should_announce {
            members.voters.iter().copied().filter(|voter| *voter != this_node).collect()
        } else {
            Vec::new()
        };
        let deadline = if unconfirmed.is_empty() { None } else { Some(start) };
        Self { unconfirmed, has_sent_vote: false, deadline, attempts: 0 }
    }

    pub(super) fn deadline(&self) -> Option<MonoTime> {
        self.deadline
    }

    /// Records that `node` has reached this epoch or a later one.
    pub(super) fn confirm(&mut self, node: NodeId) {
        if self.unconfirmed.is_empty() {
            return;
        }
        self.unconfirmed.retain(|voter| *voter != node);
        if self.unconfirmed.is_empty() && !self.has_sent_vote {
            self.deadline = None;
        }
    }

    /// Records that this replica has sent its vote.
    pub(super) fn on_vote_sent(&mut self, now: Now, settings: &EpochSettings) {
        self.has_sent_vote = true;
        self.attempts = 0;
        self.deadline = Some(now.mono + settings.pause);
    }

    /// Schedules the next announcement with exponential backoff.
    fn back_off(&mut self, now: Now, settings: &EpochSettings) {
        let factor = 1 << self.attempts.min(MAX_BACKOFF_EXPONENT);
        let delay = TimeDelta(settings.pause.0.saturating_mul(factor)).min(settings.idle);
        self.attempts = self.attempts.saturating_add(1);
        self.deadline = Some(now.mono + delay.max(settings.pause));
    }
}

impl<P: Instance> Epochs<P> {
    /// Appends the signatures to verify in an epoch control message. Proofs of known epochs are skipped, which is safe
    /// because they are never used again. Nothing else depends on the replica's state.
    pub(super) fn control_message_claims(&self, from: NodeId, message: &Message, claims: &mut Vec<SignatureCheck>) {
        match message {
            Message::EndVote(vote) => claims.push(vote.claim(&self.settings.domain_of(vote.epoch), from)),
            Message::Proofs(proofs) => {
                for proof in proofs.iter().take(MAX_PROOFS).filter(|proof| proof.epoch > self.epoch()) {
                    proof.claims(&self.settings.domain_of(proof.epoch), claims);
                }
            }
            Message::Here { .. } => {}
        }
    }

    pub(super) fn on_control_message(&mut self, now: Now, from: NodeId, message: Message, out: &mut EffectsOf<P>) {
        match message {
            Message::EndVote(vote) => self.on_vote(now, from, *vote, out),
            Message::Proofs(proofs) => self.on_proofs(now, from, proofs, out),
            Message::Here { epoch } if epoch < self.epoch() => self.send_missing_proofs(now, from, epoch, out),
            Message::Here { epoch } if epoch > self.epoch() => self.request_proofs(now, from, epoch, out),
            Message::Here { .. } => self.announcer.confirm(from),
        }
    }

    /// Sends a peer in the older `epoch` the proofs that it lacks.
    pub(super) fn send_missing_proofs(&mut self, now: Now, to: NodeId, epoch: u64, out: &mut EffectsOf<P>) {
        if self.proof_limiter.try_acquire(to, now, TimeDelta(self.settings.pause.0 / 2)) {
            let first_missing = usize::try_from(epoch).unwrap_or(usize::MAX);
            let proofs: Vec<Arc<EpochProof>> =
                self.proofs.iter().skip(first_missing).take(MAX_PROOFS).cloned().collect();
            out.send(to, P::epoch_control(Message::Proofs(proofs)), None);
        }
    }

    /// Reports this replica's epoch to a peer that seems to be ahead.
    pub(super) fn request_proofs(&mut self, now: Now, from: NodeId, epoch: u64, out: &mut EffectsOf<P>) {
        if epoch <= MAX_EPOCH && self.send_epoch(now, from, out) {
            out.note(|| Event::Behind { from, epoch }.into());
        }
    }

    /// Sends this replica's epoch number to `to`, subject to the rate limit. Returns whether it was sent.
    fn send_epoch(&mut self, now: Now, to: NodeId, out: &mut EffectsOf<P>) -> bool {
        let is_allowed = self.request_limiter.try_acquire(to, now, TimeDelta(self.settings.pause.0 / 2));
        if is_allowed {
            out.send(to, P::epoch_control(Message::Here { epoch: self.epoch() }), self.epoch_write);
        }
        is_allowed
    }

    /// Handles a chain of epoch proofs. A voter that is one epoch behind waits briefly, because it may reach the final
    /// state through normal execution. Any other lagging node starts the latest proven epoch immediately.
    fn on_proofs(&mut self, now: Now, from: NodeId, proofs: Vec<Arc<EpochProof>>, out: &mut EffectsOf<P>) {
        let requires_quorum = self.on(Rule::EpochLinkOfQuorum);
        let newest_epoch = proofs.iter().take(MAX_PROOFS).map(|proof| proof.epoch).max().unwrap_or(0);

        // Keep the longest valid chain that continues from the current epoch.
        let mut chain = Vec::new();
        let mut quorum = self.quorum.clone();
        let mut epoch = self.epoch();
        for proof in proofs.into_iter().take(MAX_PROOFS).filter(|proof| proof.epoch > self.epoch()) {
            if !proof.follows(epoch, &quorum, requires_quorum) {
                break;
            }
            quorum = ByzantineQuorum::new(&proof.members.voters, false);
            epoch = proof.epoch;
            chain.push(proof);
        }

        if chain.is_empty() {
            match newest_epoch.cmp(&(self.epoch() + 1)) {
                Ordering::Greater => self.request_proofs(now, from, newest_epoch, out),
                Ordering::Equal => out.note(|| Event::ProofRejected { from }.into()),
                Ordering::Less => {
                    self.send_epoch(now, from, out);
                }
            }
        } else if chain.len() == 1 && self.signer.is_some() {
            let proof = chain.remove(0);
            self.next.get_or_insert(NextEpoch { proof, deadline: now.mono + self.settings.pause });
        } else {
            self.begin_epoch(now, chain, None, out);
            out.send(from, P::epoch_control(Message::Here { epoch: self.epoch() }), self.epoch_write);
        }
    }

    /// Sends these nodes the proof of the current epoch.
    pub(super) fn announce<'a>(&self, recipients: impl Iterator<Item = &'a NodeId>, out: &mut EffectsOf<P>) {
        let Some(proof) = self.proofs.last() else { return };
        for to in small_sort::distinct(recipients.copied()) {
            if to != self.id {
                out.send(to, P::epoch_control(Message::Proofs(vec![Arc::clone(proof)])), None);
            }
        }
    }

    /// Retransmits this replica's vote, and the epoch proof to voters that may lack it, if the timer has expired.
    pub(super) fn announce_if_due(&mut self, now: Now, out: &mut EffectsOf<P>) {
        if self.announcer.deadline.is_none_or(|deadline| deadline > now.mono) {
            return;
        }
        if self.announcer.has_sent_vote {
            self.resend_vote(out);
        }
        self.announce(self.announcer.unconfirmed.iter(), out);
        self.announcer.back_off(now, &self.settings);
    }

    /// Serves a snapshot chunk from a retired replica.
    pub(super) fn serve_chunk_as_retired(&mut self, now: Now, to: NodeId, fetch: &FetchChunk, out: &mut EffectsOf<P>) {
        if !self.budget.admit(now.mono, to) {
            return;
        }
        let tree = self.instance.newest_state().and_then(|state| state.data.tree().ok());
        let chunk = self.budget.serve_chunk(to, fetch, tree.as_ref(), self.settings.chunk_bytes);
        out.send(to, P::in_later_epoch(self.epoch(), self.instance.chunk(chunk)), None);
    }
}
