//! Normal-case operation: pre-prepare, prepare and commit (PBFT §4.2).
//!
//! The primary assigns a sequence number to a batch in a pre-prepare. Each backup that accepts it broadcasts a prepare.
//! The batch is *prepared* at a replica once the replica has a quorum of matching prepares, with the pre-prepare
//! counting as the primary's prepare. No other batch can then be prepared at that sequence number in this view, and the
//! replica broadcasts a commit. With a quorum of matching commits the batch is *committed*, and every later view
//! preserves it. Batches are executed in sequence order.
//!
//! Implementation choices that the paper leaves open: replicas accept pre-prepares in sequence order, because they
//! validate each log time against the previous one. A replica that has committed a batch still votes for it in later
//! views, so that other replicas can commit it too.
//!
//! Messages can be reordered. A replica therefore buffers messages for a later view or the next window, at most one per
//! voter and sequence number. This prevents a view change when an honest primary sees a checkpoint become stable before
//! its backups do. Meanwhile, the replica requests the missing certificate.

use std::sync::Arc;

use quorumscope_base::crypto::Signature;
use quorumscope_base::replica::{Batch, Bundle, Certificate};
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Now, Sequence, Term, WallTime};

use super::event::{Event, IgnoreReason, PrePrepareRejection};
use super::message::{CommitCertificate, Message, PrePrepare, Vote};
use super::persist::PersistExt as _;
use super::{Effects, Pbft, Prepared, Value, VoteTarget};

/// The gapless prefix of accepted pre-prepares in the current view.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct AcceptedPrefix {
    /// The last sequence number of the prefix.
    pub(super) through: Sequence,
    /// The log time at the end of the prefix, or `None` before the first batch.
    pub(super) time: Option<WallTime>,
}

impl AcceptedPrefix {
    /// Resets the prefix for a new view, in which earlier pre-prepares no longer count.
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }
}

impl<R: Rules> Pbft<R> {
    /// Accepts buffered pre-prepares in order, then proposes pending requests.
    pub(super) fn order_ready(&mut self, now: Now, out: &mut Effects) {
        if self.order.through < self.executed {
            self.order = AcceptedPrefix { through: self.executed, time: self.kernel.log_time };
        }
        loop {
            let next = self.order.through.next();
            let in_window = self.is_in_window(next) && !self.snapshots.is_window_full();
            let Some(slot) = self.slots.get_mut(next) else { break };
            if let Some(value) = slot.settled_in(self.view) {
                self.order.through = next;
                self.order.time = self.order.time.max(value.batch().log_time());
                continue;
            }
            if self.changing || slot.accepted_in(self.view).is_some() || !in_window {
                break;
            }
            let Some(early) = slot.early.take_if(|early| early.view == self.view) else { break };
            if !self.try_accept(now, &early, out) {
                break;
            }
        }
        self.propose_ready(now, out);
    }

    /// On the primary, proposes pending requests until the pipeline or the window is full (§4.2).
    fn propose_ready(&mut self, now: Now, out: &mut Effects) {
        if !self.leads() || self.is_over() {
            return;
        }
        while self.kernel.pool.has_unproposed() && self.may_propose() {
            let settings = &self.config.settings;
            let bundles = self.kernel.pool.take(settings.max_batch_requests, settings.max_batch_bytes);
            self.propose(now, bundles, out);
        }
        self.tick_if_due(now, out);
    }

    /// Whether the next sequence number is unassigned and within both the pipeline limit and the window.
    pub(super) fn may_propose(&self) -> bool {
        let next = self.order.through.next();
        let flying = self.order.through.0.saturating_sub(self.executed.0);
        let free = self.slots.get(next).is_none_or(|slot| slot.accepted_in(self.view).is_none());
        let in_window = self.is_in_window(next) && !self.snapshots.is_window_full();
        flying < u64::from(self.config.settings.pipeline) && in_window && free
    }

    /// Proposes `bundles` as one batch at the next sequence number. The pre-prepare is persisted before it is sent;
    /// otherwise a restarted primary could assign the same sequence number to another batch.
    pub(super) fn propose(&mut self, now: Now, bundles: Vec<Arc<Bundle>>, out: &mut Effects) {
        let Some(signer) = self.kernel.signer.clone() else { return };
        let tolerance = &self.config.settings.tolerance;
        let stamp = self.order.time.map_or(now.wall, |previous| tolerance.stamp(now.wall, previous));
        let value = Arc::new(Value::new(self.view, Batch::new(Some(stamp), bundles)));
        let (view, sequence) = (self.view, self.order.through.next());
        let subject = VoteTarget { view, sequence, hash: value.hash() };
        let signature = signer.sign(&subject.pre_prepare(&self.kernel.domain));
        let requests = value.batch().len() as u64;
        out.note(|| Event::Proposed { view, sequence, hash: subject.hash, requests }.into());
        self.order = AcceptedPrefix { through: sequence, time: Some(stamp) };
        let pre_prepare = PrePrepare { view, sequence, value, signature };
        self.accept(&pre_prepare, out);
        let after = if self.on(Rule::PbftPersistBeforePrepare) { self.kernel.persist.barrier() } else { None };
        self.broadcast(&Message::PrePrepare(pre_prepare), after, out);
    }

    pub(super) fn on_pre_prepare(&mut self, now: Now, from: NodeId, pre_prepare: PrePrepare, out: &mut Effects) {
        let subject = pre_prepare.target();
        let VoteTarget { view, sequence, hash } = subject;
        if view < self.view {
            self.keep_for_body(pre_prepare);
            return self.ignore(from, IgnoreReason::OldView, out);
        }
        if view > self.view || !self.is_in_window(sequence) {
            // The sender is either ahead or Byzantine. Poll the peers to find out.
            self.timers.poll_soon(now);
        }
        if !self.retains(sequence) || view > Term::MAX || !self.has_space_for(&pre_prepare) {
            return self.ignore(from, IgnoreReason::OutsideWindow, out);
        }
        if self.quorum.primary_of(view) == Some(self.kernel.id) {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }
        if !self.may_be_proposed(&pre_prepare) {
            return out
                .note(|| Event::PrePrepareRejected { view, sequence, reason: PrePrepareRejection::Malformed }.into());
        }
        if view > self.view || !self.is_in_window(sequence) {
            let Some(slot) = self.slots.at(sequence) else { return };
            return slot.buffer_early(pre_prepare, self.view);
        }
        let changing = self.changing;
        let one_digest = self.on(Rule::PbftOneDigestPerSlot);
        let Some(slot) = self.slots.at(sequence) else { return };
        let decided = slot.hard.decided.as_ref().map(|decided| decided.subject.hash);
        let rejected = |reason| Event::PrePrepareRejected { view, sequence, reason }.into();
        if decided.is_some_and(|decided| decided != hash) {
            return out.note(|| rejected(PrePrepareRejection::Decided));
        }
        match slot.accepted_in(view) {
            Some(accepted) if accepted.hash != hash && one_digest => {
                // §4.2: "it has not accepted a pre-prepare for view v and sequence number n containing a different
                // digest". Otherwise a primary could get two batches prepared at the same sequence number.
                out.note(|| rejected(PrePrepareRejection::OtherDigest { accepted: accepted.hash }));
            }
            Some(accepted) if accepted.hash != hash => {
                slot.clear_votes();
                self.accept(&pre_prepare, out);
            }
            Some(_) if slot.hard.value(hash).is_none() => self.accept_body(subject, pre_prepare.value, out),
            Some(_) => self.ignore(from, IgnoreReason::NotNeeded, out),
            None if decided.is_some() && !changing => self.accept(&pre_prepare, out),
            None => {
                slot.buffer_early(pre_prepare, view);
                self.order_ready(now, out);
            }
        }
    }

    /// Checks the batch without regard to the replica's state. Values proposed again by a new view originate in an
    /// older view, and may be null.
    pub(super) fn may_be_proposed(&self, pre_prepare: &PrePrepare) -> bool {
        let settings = &self.config.settings;
        let is_valid = pre_prepare.value.batch().is_valid(settings.max_batch_requests, settings.max_batch_bytes);
        pre_prepare.value.origin() <= pre_prepare.view && is_valid
    }

    /// Validates the next pre-prepare in order. Returns whether it was accepted.
    fn try_accept(&mut self, now: Now, pre_prepare: &PrePrepare, out: &mut Effects) -> bool {
        let PrePrepare { view, sequence, value, .. } = pre_prepare;
        let rejection = match value.batch().log_time() {
            Some(_) if value.origin() != *view => Some(PrePrepareRejection::Malformed),
            Some(stamp) if !self.accepts_timestamp(now.wall, stamp) => Some(PrePrepareRejection::LogTime),
            Some(_) => None,
            None => Some(PrePrepareRejection::Malformed),
        };
        match rejection {
            Some(reason) => {
                out.note(|| Event::PrePrepareRejected { view: *view, sequence: *sequence, reason }.into());
                false
            }
            None => {
                self.monitor.on_proposal(now, self.primary(), value.batch(), self.kernel.pool.bytes());
                self.accept(pre_prepare, out);
                true
            }
        }
    }

    /// Whether `stamp` is a valid log time after the accepted batches. The first timestamp is only checked against the
    /// local clock.
    fn accepts_timestamp(&self, clock: WallTime, stamp: WallTime) -> bool {
        let timeout = self.timers.request_timeout(self.on(Rule::PbftTimerGrows));
        self.config.settings.tolerance.accepts(clock, timeout, self.order.time, stamp)
    }

    /// Accepts a pre-prepare (§4.2).
    fn accept(&mut self, pre_prepare: &PrePrepare, out: &mut Effects) {
        self.accept_value(pre_prepare.target(), pre_prepare.signature, Arc::clone(&pre_prepare.value), out);
    }

    /// Accepts the primary's `signature` over `subject`, whose body is `value`.
    pub(super) fn accept_value(
        &mut self,
        subject: VoteTarget,
        signature: Signature,
        value: Arc<Value>,
        out: &mut Effects,
    ) {
        let Some(slot) = self.slots.at(subject.sequence) else { return };
        let is_written = slot.hard.has_written(subject.hash);
        slot.hard.accepted = Some((subject, signature));
        self.kernel.persist.slot(subject.sequence).accepted = slot.hard.accepted;
        if is_written {
            self.prepare(subject, value, out);
        } else {
            self.accept_body(subject, value, out);
        }
    }

    /// Stores the body of an accepted pre-prepare, and votes for it.
    pub(super) fn accept_body(&mut self, subject: VoteTarget, value: Arc<Value>, out: &mut Effects) {
        self.kernel.persist.slot(subject.sequence).add_body(Arc::clone(&value));
        self.prepare(subject, value, out);
    }

    /// Votes for an accepted value. A backup broadcasts its prepare once the pre-prepare and the body are durable;
    /// otherwise it could prepare another value after a restart.
    fn prepare(&mut self, subject: VoteTarget, value: Arc<Value>, out: &mut Effects) {
        let VoteTarget { view, sequence, hash } = subject;
        let Some(signer) = self.kernel.signer.clone() else { return };
        let Some(slot) = self.slots.at(sequence) else { return };
        for bundle in value.batch().bundles() {
            self.kernel.pool.mark_proposed(&bundle.hash());
        }
        slot.hard.add_body(value);
        slot.hard.drop_unused();
        if self.primary() != Some(self.kernel.id) {
            out.note(|| Event::PrePrepareAccepted { view, sequence, hash }.into());
            let vote = Vote { subject, signature: signer.sign(&subject.prepare(&self.kernel.domain)) };
            self.record_own_prepare(&vote);
            let after = if self.on(Rule::PbftPersistBeforePrepare) { self.kernel.persist.barrier() } else { None };
            self.broadcast(&Message::Prepare(vote), after, out);
        }
        if !self.on(Rule::PbftCommitAfterPrepared) {
            self.commit(subject, out);
        }
        self.advance(sequence, out);
    }

    /// Restores this replica's votes after a restart by signing them again. Signatures are deterministic.
    pub(super) fn recover_votes(&mut self, sequence: Sequence) {
        let (Some(signer), Some(index)) = (self.kernel.signer.clone(), self.index_of(self.kernel.id)) else { return };
        let (voters, backs) = (self.quorum.voters().len(), self.primary() != Some(self.kernel.id));
        let Some(slot) = self.slots.get_mut(sequence) else { return };
        let accepted = slot.accepted_in(self.view).filter(|subject| slot.hard.value(subject.hash).is_some());
        if let Some(subject) = accepted.filter(|_| backs) {
            slot.prepares.add(index, voters, &subject, signer.sign(&subject.prepare(&self.kernel.domain)));
        }
        if let Some(subject) = slot.hard.prepared.as_ref().map(|prepared| prepared.subject) {
            slot.commits.add(index, voters, &subject, signer.sign(&subject.commit(&self.kernel.domain)));
        }
    }

    fn record_own_prepare(&mut self, vote: &Vote) {
        let (Some(index), voters) = (self.index_of(self.kernel.id), self.quorum.voters().len()) else { return };
        if let Some(slot) = self.slots.at(vote.subject.sequence) {
            slot.prepares.add(index, voters, &vote.subject, vote.signature);
        }
    }

    /// Broadcasts this replica's commit for a prepared value.
    fn commit(&mut self, subject: VoteTarget, out: &mut Effects) {
        let (Some(index), voters) = (self.index_of(self.kernel.id), self.quorum.voters().len()) else { return };
        let Some(signer) = &self.kernel.signer else { return };
        let vote = Vote { subject, signature: signer.sign(&subject.commit(&self.kernel.domain)) };
        let after = if self.on(Rule::PbftPersistBeforeCommit) { self.kernel.persist.barrier() } else { None };
        match (after, self.slots.at(subject.sequence)) {
            (Some(write_id), _) => self.own_commits.push_back((write_id, vote)),
            (None, Some(slot)) => {
                slot.commits.add(index, voters, &subject, vote.signature);
            }
            (None, None) => {}
        }
        self.broadcast(&Message::Commit(vote), after, out);
    }

    /// Counts this replica's own commits once their prepare certificates are durable, which is also when peers receive
    /// them. Otherwise the replica could execute the batch, lose the certificate in a crash, and help a new view commit
    /// a different value at the same sequence number.
    pub(super) fn count_own_commits(&mut self, out: &mut Effects) {
        let (Some(index), voters) = (self.index_of(self.kernel.id), self.quorum.voters().len()) else { return };
        while let Some((_, vote)) =
            self.own_commits.pop_front_if(|(write_id, _)| self.kernel.persist.is_complete(*write_id))
        {
            let sequence = vote.subject.sequence;
            let Some(slot) = self.slots.get_mut(sequence) else { continue };
            if slot.commits.add(index, voters, &vote.subject, vote.signature) {
                self.advance(sequence, out);
            }
        }
    }

    pub(super) fn on_prepare(&mut self, from: NodeId, vote: &Vote, out: &mut Effects) {
        let VoteTarget { view, sequence, .. } = vote.subject;
        let Some(index) = self.index_of(from) else { return };
        if view < self.view || view > Term::MAX {
            return self.ignore(from, IgnoreReason::OldView, out);
        }
        if !self.retains(sequence) {
            return self.ignore(from, IgnoreReason::OutsideWindow, out);
        }
        let voters = self.quorum.voters().len();
        let Some(slot) = self.slots.at(sequence) else { return };
        if slot.prepares.add(index, voters, &vote.subject, vote.signature) && view == self.view {
            self.advance(sequence, out);
        }
    }

    pub(super) fn on_commit(&mut self, from: NodeId, vote: &Vote, out: &mut Effects) {
        let VoteTarget { view, sequence, .. } = vote.subject;
        let Some(index) = self.index_of(from) else { return };
        if view > Term::MAX {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        if !self.retains(sequence) {
            return self.ignore(from, IgnoreReason::OutsideWindow, out);
        }
        let voters = self.quorum.voters().len();
        let Some(slot) = self.slots.at(sequence) else { return };
        if slot.hard.decided.is_some() {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }
        if slot.commits.add(index, voters, &vote.subject, vote.signature) {
            self.advance(sequence, out);
        }
    }

    /// Advances the slot at `sequence` to prepared or committed if it has enough votes.
    pub(super) fn advance(&mut self, sequence: Sequence, out: &mut Effects) {
        if let Some(prepared) = self.newly_prepared(sequence) {
            let subject = prepared.subject;
            let VoteTarget { view, hash, .. } = subject;
            let needed = self.quorum.needed();
            out.note(|| {
                let by = prepared.certificate.voters().collect();
                Event::Prepared { view, sequence, hash, by, needed }.into()
            });
            let prepared = Arc::new(prepared);
            if let Some(slot) = self.slots.get_mut(sequence) {
                slot.hard.prepared = Some(Arc::clone(&prepared));
                slot.hard.drop_unused();
            }
            self.kernel.persist.slot(sequence).prepared = Some(prepared);
            if self.on(Rule::PbftCommitAfterPrepared) {
                self.commit(subject, out);
            }
        }
        if let Some(decided) = self.newly_committed(sequence) {
            let VoteTarget { view, hash, .. } = decided.subject;
            out.note(|| {
                let by = decided.certificate.voters().collect();
                Event::Committed { view, sequence, hash, by }.into()
            });
            if let Some(slot) = self.slots.get_mut(sequence) {
                slot.hard.decided = Some(Arc::new(decided));
            }
        }
    }

    /// `prepared(m, v, n, i)` (§4.2): the pre-prepare with its body and matching prepares, together from a quorum. The
    /// pre-prepare counts as the primary's prepare, and the primary never counts twice.
    fn newly_prepared(&self, sequence: Sequence) -> Option<Prepared> {
        let slot = self.slots.get(sequence)?;
        let subject = slot.accepted_in(self.view).filter(|_| !self.changing && !slot.is_prepared_in(self.view))?;
        slot.hard.value(subject.hash)?;
        let (_, ordered) = slot.hard.accepted?;
        let primary = self.primary()?;
        let any_digest = !self.on(Rule::PbftVotesMatchDigest);
        let voters = self.quorum.voters();
        let matching = || {
            let signed =
                slot.prepares.in_view(self.view).filter(|(_, signed)| signed.hash == subject.hash || any_digest);
            signed
                .filter_map(|(index, signed)| Some((*voters.get(index)?, signed.signature)))
                .filter(|(voter, _)| *voter != primary)
        };
        let all = || [(primary, ordered)].into_iter().chain(matching());
        self.quorum.is_quorum(all().map(|(voter, _)| voter)).then(|| {
            let needed = self.quorum.needed();
            Prepared { subject, certificate: Certificate::of(all().take(needed as usize), needed) }
        })
    }

    /// `committed-local(m, v, n, i)` (§4.2): the value is prepared locally and has a quorum of matching commits.
    fn newly_committed(&self, sequence: Sequence) -> Option<CommitCertificate> {
        let slot = self.slots.get(sequence).filter(|slot| slot.hard.decided.is_none())?;
        let subject = match &slot.hard.prepared {
            Some(prepared) => prepared.subject,
            None if !self.on(Rule::PbftCommitAfterPrepared) => slot.accepted_in(self.view)?,
            None => return None,
        };
        slot.hard.value(subject.hash)?;
        let any_digest = !self.on(Rule::PbftVotesMatchDigest);
        let voters = self.quorum.voters();
        let matching = || {
            let signed = slot.commits.in_view(subject.view);
            let signed = signed.filter(|(_, signed)| signed.hash == subject.hash || any_digest);
            signed.filter_map(|(index, signed)| Some::<(NodeId, Signature)>((*voters.get(index)?, signed.signature)))
        };
        self.quorum
            .is_quorum(matching().map(|(voter, _)| voter))
            .then(|| CommitCertificate { subject, certificate: Certificate::of(matching(), self.quorum.needed()) })
    }
}
