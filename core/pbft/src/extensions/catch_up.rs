//! Retransmission of messages to lagging replicas.
//!
//! A replica that is waiting for messages periodically broadcasts a [`StatusReport`]. Its peers respond with the
//! messages that it is missing: the new-view message, view changes, pre-prepares, their own prepares and commits,
//! committed batches with their certificates, and a checkpoint's vote or certificate. If the batches have been
//! discarded, the replica falls back to state transfer. The original PBFT library works the same way (Castro's thesis
//! §5.2). Responses are self-certifying, so any peer may send them.
//!
//! A replica responds to each peer at most twice per retransmission interval, with a bounded number of messages. Idle
//! replicas send status reports at a lower rate. Messages that can be large pass through `kernel::retransmit`.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::explain;
use quorumscope_base::protocol::BACKLOG_BYTES;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{NodeId, Now, Sequence, Term, TimeDelta};
use quorumscope_bft::Bundle;
use quorumscope_bft::batch::SIGNED_BYTES;
use quorumscope_bft::internal::Retransmission;
use quorumscope_bft::probe::Stream;

use crate::event::Event;
use crate::message::{Committed, Message, PrePrepare, Relayed, Stable, Stage, StatusReport, Vote};
use crate::persist::PersistExt as _;
use crate::{CommitCertificate, Effects, Pbft, Prepared, Value, ViewChange, VoteTarget};

/// Maximum number of sequence numbers covered by one status report. A response covers as many, apart from committed
/// batches: a replica that is behind must be able to execute those faster than the cluster commits more.
const MAX_SLOTS_PER_RESPONSE: usize = 32;

/// After this many polls without progress, a replica asks the primary to order its pending requests again.
const STALLED_POLLS: u64 = 3;

/// In clusters up to this size, every peer responds to a status report. In larger clusters, peers take turns.
const ALL_RESPOND_MAX: usize = 7;

impl<R: Rules> Pbft<R> {
    /// Whether this replica needs messages from its peers to make progress.
    pub(crate) fn is_waiting(&self) -> bool {
        let behind = self.executed < self.low_watermark() || self.snapshots.fetch_target_sequence().is_some();
        let unfinished = || self.slots.following(self.executed).any(|(_, slot)| !slot.is_blank());
        self.changing || behind || self.timers.pending_work(&self.kernel.pool).is_some() || unfinished()
    }

    /// Broadcasts a status report and requests missing data.
    pub(crate) fn poll_peers(&mut self, out: &mut Effects) {
        explain!(out, "catch-up.poll", true, [self.executed]);
        if self.is_waiting() {
            out.note(|| Event::MissingRequested { executed: self.executed }.into());
        }
        let stage = |(_, slot): (Sequence, &crate::slots::Slot)| Stage {
            accepted: slot.pre_prepare_in(self.view).is_some(),
            prepared: slot.is_prepared_in(self.view),
            committed: slot.hard.committed.is_some(),
        };
        let report = StatusReport {
            view: self.view,
            changing: self.changing,
            stable: self.low_watermark(),
            executed: self.executed,
            round: self.timers.polls_without_progress,
            view_change: Term(0),
            stages: self.slots.following(self.executed).take(MAX_SLOTS_PER_RESPONSE).map(stage).collect(),
        };
        let peers: Vec<_> = self.quorum.voters().iter().copied().filter(|voter| *voter != self.kernel.id).collect();
        for peer in &peers {
            let change = self.view_changes.iter().find(|change| change.replica == *peer);
            let view_change = change.map_or(Term(0), |change| change.view);
            out.send(*peer, Message::StatusReport(Box::new(StatusReport { view_change, ..report.clone() })), None);
        }
        if self.changing {
            for peer in peers {
                self.resend_view_change(peer, out);
            }
        } else {
            self.request_bodies(out);
        }
        self.resend_complaint(out);
        self.relay_again(out);
        self.fetch_root(out);
    }

    fn retransmit(&mut self, to: NodeId, messages: Retransmission<Message>, out: &mut Effects) {
        self.kernel.respond(to, messages, self.kernel.persist.barrier(), out);
    }

    fn resend_view_change(&mut self, to: NodeId, out: &mut Effects) {
        if self.delivered_changes.get(&to) == Some(&self.view) {
            return;
        }
        let Some(change) = self.view_changes.by(self.kernel.id, self.view).cloned() else { return };
        let bytes = self.wire_bytes(&change);
        let message = Message::ViewChange(change);
        self.retransmit(to, Retransmission::single(Stream::ViewChanges, self.view.0, bytes, message), out);
    }

    fn resend_new_view(&mut self, to: NodeId, out: &mut Effects) {
        let Some(new_view) = self.new_view.clone().filter(|began| began.view == self.view) else { return };
        let bytes = new_view.view_changes.iter().map(|change| self.wire_bytes(change)).sum();
        self.retransmit(
            to,
            Retransmission::single(Stream::NewViews, self.view.0, bytes, Message::NewView(new_view)),
            out,
        );
    }

    /// An estimate of the bytes that a view change takes on a link.
    fn wire_bytes(&self, change: &ViewChange) -> u64 {
        (change.prepared.len() as u64 + 1) * u64::from(self.quorum.needed()) * SIGNED_BYTES
    }

    /// Requests the missing bodies of the new view's pre-prepares from all peers.
    fn request_bodies(&self, out: &mut Effects) {
        let lacks = |slot: &crate::slots::Slot| {
            let hash = slot.accepted_in(self.view)?.hash;
            if slot.hard.value(hash).is_none() { Some(hash) } else { None }
        };
        let missing =
            self.slots.following(self.low_watermark()).filter_map(|(at, slot)| Some((at, lacks(slot)?))).collect();
        self.request_values(missing, None, out);
    }

    /// Forwards the oldest pending requests to the primary again (§4.1). After `STALLED_POLLS` polls without progress,
    /// also asks the primary to order them again: they may have been executed earlier than this replica's reply cache
    /// goes back.
    fn relay_again(&mut self, out: &mut Effects) {
        let reorder = self.timers.polls_without_progress >= STALLED_POLLS;
        let Some(primary) = self.relay_target() else { return };
        let wrap = |bundles| Message::Requests(Relayed { bundles, reorder, executed: self.executed });
        self.kernel.forward_again(primary, reorder, wrap, out);
    }

    /// Forwards new requests to the primary (§4.1).
    pub(crate) fn relay(&mut self, now: Now, bundles: Vec<Arc<Bundle>>, out: &mut Effects) {
        if !bundles.is_empty() && self.order.through <= self.executed {
            self.monitor.on_forwarded(now);
        }
        let Some(primary) = self.relay_target() else { return };
        let wrap = |bundles| Message::Requests(Relayed { bundles, reorder: false, executed: self.executed });
        self.kernel.forward(primary, bundles, wrap, out);
    }

    /// The primary, unless this replica is the primary or is changing views.
    fn relay_target(&self) -> Option<NodeId> {
        if self.is_primary() || self.changing { None } else { self.primary() }
    }

    /// Requests missing bodies from f+1 signers of `prepared`, so that at least one is honest and has them. If
    /// `prepared` is `None`, sends the request to all peers.
    pub(crate) fn request_values(
        &self,
        mut missing: Vec<(Sequence, Hash256)>,
        prepared: Option<Arc<Prepared>>,
        out: &mut Effects,
    ) {
        if missing.is_empty() {
            return;
        }
        missing.truncate(MAX_SLOTS_PER_RESPONSE);
        let others = |voter: &NodeId| *voter != self.kernel.id;
        let whom: Vec<NodeId> = match prepared {
            Some(prepared) => {
                prepared.certificate.voters().filter(others).take(self.quorum.one_honest() as usize).collect()
            }
            None => self.quorum.voters().iter().copied().filter(others).collect(),
        };
        for to in whom {
            out.send(to, Message::FetchValues(missing.clone()), None);
        }
    }

    /// Whether this replica should respond to `from` now, given the rotation of responders and the rate limit.
    fn should_respond(&mut self, now: Now, from: NodeId, round: u64) -> bool {
        let Some(own) = self.index_of(self.kernel.id) else { return false };
        let Some(index) = self.index_of(from) else { return false };
        let voters = self.quorum.voters().len();
        let turn = ((own + voters - index) as u64 + round % voters.max(1) as u64) % voters.max(1) as u64;
        let mine = voters <= ALL_RESPOND_MAX || turn < u64::from(self.quorum.one_honest()) + 1;
        mine && self.response_limiter.try_acquire(index, voters, now, self.pause())
            && self.kernel.budget.admit(now.mono, from)
    }

    fn pause(&self) -> TimeDelta {
        TimeDelta(self.config.settings.retransmit.0 / 2)
    }

    pub(crate) fn on_status_report(&mut self, now: Now, from: NodeId, report: &StatusReport, out: &mut Effects) {
        let StatusReport { view, changing, stable, executed, .. } = *report;
        self.delivered_changes.insert(from, report.view_change);
        if executed > self.executed || view > self.view || stable > self.low_watermark() {
            self.timers.poll_soon(now);
        }
        // The peer needs the votes of a quorum, so the replicas do not take turns in sending them.
        self.resend_checkpoint_vote(now, from, stable, out);
        if !self.should_respond(now, from, report.round) {
            return self.drop_unneeded(from, out);
        }
        if view < self.view || (view == self.view && changing) {
            if self.changing {
                self.resend_view_change(from, out);
            } else {
                self.resend_new_view(from, out);
            }
        }
        let next = executed.next();
        let has_next = self.slots.get(next).is_some_and(|slot| slot.committed().is_some());
        let gone = executed < self.low_watermark() && !has_next;
        if (gone || stable < self.low_watermark())
            && let Some(proof) = self.stable.clone()
        {
            out.send(from, Message::Stable(Box::new(Stable { proof, gone })), None);
        }
        if gone {
            return self.send_batches_once(from, report, out);
        }
        let active = view == self.view && !changing && !self.changing;
        self.send_missing(from, report, active, out);
    }

    /// Sends a peer that needs the state the committed batches that it may execute afterwards.
    ///
    /// Its reports cannot acknowledge batches this far ahead. Repeating them would take the link from the transfer, so
    /// a batch is sent again only if it was beyond the window that starts at the peer's `stable` checkpoint.
    fn send_batches_once(&mut self, to: NodeId, report: &StatusReport, out: &mut Effects) {
        let window = self.window();
        let high = Sequence(report.stable.0.saturating_add(window));
        // The state that the peer fetches covers the batches up to its checkpoint, even if they are still in the log.
        let fetched = if report.stable > report.executed { report.stable } else { self.low_watermark() };
        let fetched = fetched.min(self.executed);
        let sent = self.sent_ahead.entry(to).or_insert(Sequence(0));
        let mut bytes = 0;
        for (sequence, slot) in
            self.slots.following(fetched.max(*sent)).take(MAX_SLOTS_PER_RESPONSE.max(window as usize))
        {
            let Some(value) = slot.committed() else { return };
            let Some(proof) = &slot.hard.committed else { return };
            let committed = Committed { value: Arc::clone(value), proof: Arc::clone(proof) };
            out.send(to, Message::Committed(Box::new(committed)), None);
            self.kernel.budget.charge(to, value.batch().wire_bytes());
            if sequence <= high {
                *sent = sequence;
            }
            bytes += value.batch().bytes();
            if bytes > u64::from(self.config.settings.max_batch_bytes) {
                return;
            }
        }
    }

    /// Sends the messages that a peer lacks after its last executed sequence number.
    fn send_missing(&mut self, to: NodeId, report: &StatusReport, active: bool, out: &mut Effects) {
        let Some(index) = self.index_of(self.kernel.id) else { return };
        let after = self.kernel.persist.barrier();
        let mut bytes = 0;
        let first = report.executed;
        let mut commits = Retransmission::new(Stream::Commits, self.executed.0);
        let mut proposals = Retransmission::new(Stream::Proposals, self.order.through.0);
        let row = self.slots.following(first).take(MAX_SLOTS_PER_RESPONSE.max(self.window() as usize));
        for (sequence, slot) in row {
            let at = usize::try_from(sequence.0 - first.0 - 1).unwrap_or(usize::MAX);
            let stage = report.stages.get(at).copied().unwrap_or_default();
            if bytes > u64::from(self.config.settings.max_batch_bytes) {
                break;
            }
            if let Some(value) = slot.committed()
                && let Some(proof) = &slot.hard.committed
            {
                if !stage.committed {
                    bytes += value.batch().bytes();
                    let committed = Committed { value: Arc::clone(value), proof: Arc::clone(proof) };
                    // If the first batch was lost, the peer is behind and needs the latest ones too.
                    let position = if stage.accepted { sequence } else { first.next() };
                    commits.push(position.0, value.batch().wire_bytes(), Message::Committed(Box::new(committed)));
                }
                continue;
            }
            if at >= MAX_SLOTS_PER_RESPONSE {
                break;
            }
            let Some((subject, signature)) = slot.hard.accepted else { continue };
            if !active || subject.view != self.view {
                continue;
            }
            if !stage.accepted
                && let Some(value) = slot.hard.value(subject.hash)
            {
                bytes += value.batch().bytes();
                let pre_prepare = PrePrepare { view: self.view, sequence, value: Arc::clone(value), signature };
                proposals.push(sequence.0, value.batch().wire_bytes(), Message::PrePrepare(pre_prepare));
            }
            let own = |votes: &crate::slots::Votes| {
                let signed =
                    votes.of(index).filter(|signed| signed.view == subject.view && signed.hash == subject.hash)?;
                Some(Vote { subject, signature: signed.signature })
            };
            if !stage.prepared
                && let Some(vote) = own(&slot.prepares)
            {
                out.send(to, Message::Prepare(vote), after);
            }
            if !stage.committed
                && let Some(vote) = own(&slot.commits)
            {
                out.send(to, Message::Commit(vote), after);
            }
        }
        self.kernel.respond(to, commits, None, out);
        self.retransmit(to, proposals, out);
    }

    /// Handles a batch with a commit certificate. The batch is final, whatever its view.
    pub(crate) fn on_committed(&mut self, from: NodeId, committed: &Committed, out: &mut Effects) {
        let Committed { value, proof } = committed;
        let sequence = proof.subject.sequence;
        if sequence <= self.executed || sequence > self.watermarks().high {
            return self.drop_unneeded(from, out);
        }
        if !proof.certificate.is_quorum(&self.quorum) || proof.subject.hash != value.hash() {
            return self.drop_unproven(from, out);
        }
        let Some(slot) = self.slots.at(sequence) else { return };
        if slot.committed().is_some() {
            return self.drop_unneeded(from, out);
        }
        self.commit_by_proof(value, proof, out);
        out.note(|| Event::CaughtUp { sequence, from }.into());
    }

    /// Marks `value` as committed by the valid certificate `proof`.
    pub(crate) fn commit_by_proof(&mut self, value: &Arc<Value>, proof: &Arc<CommitCertificate>, out: &mut Effects) {
        let sequence = proof.subject.sequence;
        let Some(slot) = self.slots.at(sequence) else { return };
        let awaited = slot.hard.accepted.is_some_and(|(subject, _)| subject.hash == value.hash())
            && slot.hard.value(value.hash()).is_none();
        slot.hard.add_body(Arc::clone(value));
        slot.hard.committed = Some(Arc::clone(proof));
        slot.hard.drop_unused();
        explain!(out, "catch-up.commit", true, [sequence, value.hash()], proof.certificate.voters());
        if awaited && sequence > self.low_watermark() {
            self.kernel.persist.slot(sequence).add_body(Arc::clone(value));
        }
    }

    pub(crate) fn on_fetch_values(
        &mut self,
        now: Now,
        from: NodeId,
        wanted: &[(Sequence, Hash256)],
        out: &mut Effects,
    ) {
        let index = self.index_of(from);
        let voters = self.quorum.voters().len();
        let pause = self.pause();
        let is_due = index.is_some_and(|index| self.bodies.try_acquire(index, voters, now, pause));
        if !is_due || !self.kernel.budget.admit(now.mono, from) {
            return self.drop_unneeded(from, out);
        }
        let mut bodies = Retransmission::new(Stream::Bodies, 0);
        let mut commits = Retransmission::new(Stream::Commits, self.executed.0);
        let mut total_bytes = 0;
        for (sequence, hash) in wanted.iter().take(MAX_SLOTS_PER_RESPONSE) {
            let Some(slot) = self.slots.get(*sequence) else { continue };
            let Some(value) = slot.hard.value(*hash).cloned() else { continue };
            let bytes = value.batch().wire_bytes();
            match slot.hard.committed.clone() {
                // The peer's status reports ask for this batch too. One stream keeps it from being sent twice.
                Some(proof) if proof.subject.hash == *hash && bytes > BACKLOG_BYTES => {
                    commits.push(0, bytes, Message::Committed(Box::new(Committed { value, proof })));
                }
                Some(_) | None => bodies.push(0, bytes, Message::Body(*sequence, value)),
            }
            total_bytes += bytes;
            if total_bytes > u64::from(self.config.settings.max_batch_bytes) {
                break;
            }
        }
        self.kernel.respond(from, commits, None, out);
        self.kernel.respond(from, bodies, None, out);
    }

    pub(crate) fn on_body(&mut self, from: NodeId, sequence: Sequence, value: &Arc<Value>, out: &mut Effects) {
        if !self.changing
            && let Some(slot) = self.slots.get(sequence)
            && let Some(subject) = slot.accepted_in(self.view)
            && subject.hash == value.hash()
            && slot.hard.value(subject.hash).is_none()
        {
            self.accept_body(subject, Arc::clone(value), out);
        } else {
            self.drop_unneeded(from, out);
        }
    }

    /// Stores the missing body of a pre-prepare from a new-view message, and votes for it.
    pub(crate) fn accept_body(&mut self, subject: VoteTarget, value: Arc<Value>, out: &mut Effects) {
        self.kernel.persist.slot(subject.sequence).add_body(Arc::clone(&value));
        self.send_prepare(subject, value, out);
    }

    /// Retransmits this replica's latest checkpoint vote to a peer whose `stable` checkpoint is older. Without this,
    /// lost votes would leave the window full forever.
    ///
    /// The latest vote suffices, because stalled replicas catch up to the same sequence number. Once the checkpoint is
    /// stable here, the peer gets the certificate instead.
    fn resend_checkpoint_vote(&mut self, now: Now, to: NodeId, stable: Sequence, out: &mut Effects) {
        let Some((sequence, voted_at)) = self.last_checkpoint_vote else { return };
        let interval = self.config.settings.retransmit;
        let may_be_in_flight = now.mono - voted_at < interval;
        if sequence <= stable || may_be_in_flight {
            return;
        }
        if let Some(vote) = self.snapshots.votes.vote_of(self.kernel.id, sequence)
            && let Some(index) = self.index_of(to)
            && self.checkpoint_limiter.try_acquire(index, self.quorum.voters().len(), now, interval)
        {
            out.send(to, Message::Checkpoint(Box::new(vote)), None);
        }
    }
}
