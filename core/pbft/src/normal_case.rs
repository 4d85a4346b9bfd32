//! Normal-case operation (PBFT §4.1, §4.2): request, pre-prepare, prepare, commit, execution and reply, in that order.
//!
//! The pre-prepare and prepare phases order requests within a view, even if the primary is faulty. The commit phase
//! makes that order survive a view change.
//!
//! The paper's v, n and d are the `view`, `sequence` and `hash` of a [`VoteTarget`], and its request m is a batch of
//! requests, a [`Value`]. `receive` has dealt with the signatures before a handler runs. Read `checkpoint` next.

use std::sync::Arc;

use quorumscope_base::crypto::Signature;
use quorumscope_base::explain;
use quorumscope_base::protocol::{ApplyResult, Outcome, RuleOutcome};
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, NodeId, Now, Sequence};
use quorumscope_bft::internal::{Execution, Watermarks, batch_limit_bytes};
use quorumscope_bft::pool::Admission;
use quorumscope_bft::{Bundle, Certificate};

use super::event::{Event, IgnoreReason, PrePrepareRejection};
use super::message::{CommitCertificate, Message, PrePrepare, Relayed, Vote};
use super::persist::PersistExt as _;
use super::slots::Votes;
use super::{Effects, HAS_PRIMARY, HAS_SLOT, ONLY_VOTERS, Pbft, Prepared, Value, VoteTarget};

// Request.
impl<R: Rules> Pbft<R> {
    /// Returns the primary of the current view: replica v mod |R| (§4).
    #[must_use]
    pub fn primary(&self) -> Option<NodeId> {
        self.quorum.primary_of(self.view)
    }

    /// Handles ⟨REQUEST, o, t, c⟩ from clients (§4.1). A bundle holds requests that one client has signed together.
    ///
    /// A new request waits in the pool until it is executed, and the timer of `view_change` runs meanwhile.
    pub(super) fn on_requests(&mut self, now: Now, bundles: Vec<Arc<Bundle>>, out: &mut Effects) {
        let mut to_relay = Vec::new();
        for bundle in bundles {
            // Extension: the reply only waits for the state machine. Timing the request would depose an honest primary.
            if !self.leads() && self.has_pending_replies(&bundle.hash()) {
                explain!(out, "request.reply-pending", false, [timestamp(&bundle)]);
                continue;
            }

            // 1. A request runs only once. If the client repeats it, it gets the same reply again.
            let admission = self.kernel.pool.admit(now.mono, Arc::clone(&bundle));
            explain!(out, "request.new", !matches!(admission, Admission::Executed(_)), [timestamp(&bundle)]);
            if let Admission::Executed(replies) = admission {
                for reply in replies {
                    out.respond(reply.client, reply.number, Outcome::Replied(Box::new(reply)));
                }
                continue;
            }

            // Extension: the pool is bounded. `admit_requests` responds with the reason for the rejection.
            if !matches!(admission, Admission::Pooled | Admission::Known) {
                explain!(out, "request.pool", false, [timestamp(&bundle)]);
                self.kernel.pool.admit_requests(now.mono, vec![bundle], out);
                continue;
            }

            // 2. The primary orders the request at the end of this step, in `order_requests`.
            let is_primary = self.is_primary();
            explain!(out, "request.primary", is_primary, [self.view, self.primary()]);
            if is_primary {
                continue;
            }

            // 3. A backup relays the request, because the primary may not have received it.
            let is_first_copy = matches!(admission, Admission::Pooled);
            let relays = is_first_copy && !self.changing && !self.is_ordered_after(self.executed, &bundle);
            explain!(out, "request.relay", relays, [timestamp(&bundle), self.primary()]);
            if relays {
                to_relay.push(bundle);
            }
        }
        self.relay(now, to_relay, out);
    }

    /// Handles requests that a backup has relayed (§4.1).
    pub(super) fn on_relayed(&mut self, now: Now, from: NodeId, relayed: Relayed, out: &mut Effects) {
        // 1. Only the primary takes them. A Byzantine peer could otherwise start a backup's timer for a request that
        // the primary has executed or never received.
        let is_primary = self.is_primary();
        explain!(out, "relayed.primary", is_primary, [self.view, self.primary()]);
        if !is_primary {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }

        // 2. Queue each request that has no sequence number yet.
        for bundle in relayed.bundles {
            let timestamp = timestamp(&bundle);
            let admission = if self.is_ordered_after(relayed.executed, &bundle) {
                Admission::Known
            } else if relayed.reorder {
                self.kernel.pool.admit_bypassing_cache(now.mono, bundle)
            } else {
                self.kernel.pool.admit(now.mono, bundle)
            };
            explain!(out, "relayed.queue", matches!(admission, Admission::Pooled), [timestamp]);
        }
    }
}

// Pre-prepare.
impl<R: Rules> Pbft<R> {
    /// On the primary, starts the three phases for the waiting requests (§4.2).
    ///
    /// This runs after every step, so it reports an obstacle only if the step brought a new request.
    pub(super) fn order_requests(&mut self, now: Now, has_new_request: bool, out: &mut Effects) {
        if !self.leads() || self.is_over() {
            return;
        }
        while self.kernel.pool.has_unproposed() {
            let sequence = self.order.through.next();

            // 1. The backups accept nothing above the high watermark, so wait for the next stable checkpoint.
            let is_below_high = sequence <= self.watermarks().high;
            if has_new_request {
                explain!(out, "backlog.watermark", is_below_high, [sequence, self.watermarks().high]);
            }
            if !is_below_high {
                break;
            }

            // Buffer requests while too many batches are in progress. The limit on their bytes is an extension.
            let has_capacity = self.may_propose();
            if has_new_request {
                explain!(out, "backlog.pipeline", has_capacity, [sequence, self.executed]);
            }
            if !has_capacity {
                break;
            }

            // 2. The requests that have waited share one sequence number.
            let settings = &self.config.settings;
            let max_bytes = batch_limit_bytes(settings.max_batch_bytes, self.timers.failed_views);
            let bundles = self.kernel.pool.take_unproposed(settings.max_batch_requests, max_bytes);
            self.send_pre_prepare(now, bundles, out);
        }
        self.tick_if_due(now, out);
    }

    /// On the primary, multicasts ⟨⟨PRE-PREPARE, v, n, d⟩, m⟩ (§4.2).
    pub(super) fn send_pre_prepare(&mut self, now: Now, bundles: Vec<Arc<Bundle>>, out: &mut Effects) {
        let Some(signer) = self.kernel.signer.clone() else { return out.fatal(ONLY_VOTERS) };
        let value = self.stamp_batch(now, bundles);
        let view = self.view;
        let hash = value.hash();

        // 1. Assign the next sequence number.
        let sequence = self.order.through.next();
        self.order.through = sequence;
        explain!(out, "order.assign", true, [view, sequence, hash]);
        out.note(|| Event::Proposed { view, sequence, hash, requests: value.batch().len() as u64 }.into());

        // 2. Sign the pre-prepare, and add it to the primary's own log.
        let subject = VoteTarget { view, sequence, hash };
        let signature = signer.sign(&subject.pre_prepare(&self.kernel.domain));
        self.accept_pre_prepare(subject, signature, Arc::clone(&value), out);

        // 3. Send it once it is durable. A restarted primary could otherwise assign n to another request.
        let pre_prepare = PrePrepare { view, sequence, value, signature };
        self.broadcast(&Message::PrePrepare(pre_prepare), self.barrier(Rule::PbftPersistBeforePrepare), out);
    }

    /// Handles ⟨⟨PRE-PREPARE, v, n, d⟩, m⟩ (§4.2). A backup accepts it under four conditions:
    ///
    /// 1. The signatures are valid, and d is the digest of m (`on_signatures_checked`).
    /// 2. The backup is in view v.
    /// 3. n is between the watermarks h and H.
    /// 4. The backup has accepted no other digest for v and n.
    ///
    /// The paper lists 4 before 3. Here the watermarks come first, because they bound the log that 4 looks in.
    pub(super) fn on_pre_prepare(&mut self, now: Now, from: NodeId, pre_prepare: PrePrepare, out: &mut Effects) {
        let subject = pre_prepare.target();
        let VoteTarget { view, sequence, hash } = subject;
        let Watermarks { low, high } = self.watermarks();

        // Extension: a pre-prepare that is slightly ahead waits until conditions 2 and 3 hold.
        if view >= self.view && self.is_early(view, sequence, out) {
            return self.buffer_pre_prepare(now, from, pre_prepare, out);
        }

        // 2. A primary orders requests only in its own view.
        let is_current = view == self.view;
        explain!(out, "pre-prepare.view", is_current, [view, self.view]);
        if !is_current {
            return self.drop_pre_prepare(now, from, pre_prepare, out);
        }

        // 3. A faulty primary must not use up the sequence numbers.
        let is_in_range = self.is_between_watermarks(sequence);
        explain!(out, "pre-prepare.watermarks", is_in_range, [sequence, low, high]);
        if !is_in_range {
            return self.drop_pre_prepare(now, from, pre_prepare, out);
        }

        // Extension: the batch must be well formed, and must not contradict a commit certificate.
        if !self.check_batch(from, &pre_prepare, out) || !self.check_against_committed(subject, out) {
            return;
        }

        // 4. One digest for each v and n. Otherwise two requests could both be prepared there.
        let is_enforced = self.on(Rule::PbftOneDigestPerSlot);
        let Some(slot) = self.slots.at(sequence) else { return out.fatal(HAS_SLOT) };
        let accepted = slot.accepted_in(view).map(|accepted| accepted.hash);
        let is_only_digest = accepted.is_none_or(|accepted| accepted == hash);
        let outcome = RuleOutcome::of(is_only_digest, is_enforced);
        explain!(out, "pre-prepare.digest", outcome, [view, sequence, hash, accepted]);
        if !is_only_digest && let Some(accepted) = accepted {
            if is_enforced {
                return self.reject_pre_prepare(subject, PrePrepareRejection::OtherDigest { accepted }, out);
            }
            slot.clear_votes();
            return self.accept_pre_prepare(subject, pre_prepare.signature, pre_prepare.value, out);
        }

        // Extension: a second copy is of use only if the first came in a NEW-VIEW, without the request.
        if accepted.is_some() {
            if slot.hard.value(hash).is_none() {
                return self.accept_body(subject, pre_prepare.value, out);
            }
            explain!(out, "pre-prepare.new", false, [sequence]);
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }

        // Extension: the paper accepts the pre-prepare now. Here `accept_pre_prepare` runs once n - 1 is accepted
        // too, because each batch's timestamp is checked against the previous one.
        self.accept_in_order(now, pre_prepare, out);
    }

    /// Whether h < `sequence` ≤ H (§4.2). `Sequence::MAX` is never assigned.
    pub(super) fn is_between_watermarks(&self, sequence: Sequence) -> bool {
        let Watermarks { low, high } = self.watermarks();
        low < sequence && sequence <= high && sequence < Sequence::MAX
    }

    /// Adds a pre-prepare and its request to the log, in memory and on disk, and enters the prepare phase (§4.2).
    pub(super) fn accept_pre_prepare(
        &mut self,
        subject: VoteTarget,
        signature: Signature,
        value: Arc<Value>,
        out: &mut Effects,
    ) {
        let Some(slot) = self.slots.at(subject.sequence) else { return out.fatal(HAS_SLOT) };
        let write = self.kernel.persist.slot(subject.sequence);
        if !slot.hard.has_written(subject.hash) {
            write.add_body(Arc::clone(&value));
        }
        slot.hard.accepted = Some((subject, signature));
        write.accepted = slot.hard.accepted;
        self.send_prepare(subject, value, out);
    }
}

// Prepare.
impl<R: Rules> Pbft<R> {
    /// Enters the prepare phase for an accepted pre-prepare: a backup multicasts ⟨PREPARE, v, n, d, i⟩ (§4.2).
    pub(super) fn send_prepare(&mut self, subject: VoteTarget, value: Arc<Value>, out: &mut Effects) {
        let VoteTarget { view, sequence, hash } = subject;
        let is_backup = !self.is_primary();
        let Some(signer) = &self.kernel.signer else { return out.fatal(ONLY_VOTERS) };
        let Some(index) = self.index_of(self.kernel.id) else { return out.fatal(ONLY_VOTERS) };
        let Some(slot) = self.slots.at(sequence) else { return out.fatal(HAS_SLOT) };

        // 1. The log holds the request beside its pre-prepare.
        for bundle in value.batch().bundles() {
            self.kernel.pool.mark_proposed(&bundle.hash());
        }
        slot.hard.add_body(value);
        slot.hard.drop_unused();
        explain!(out, "accept.log", true, [view, sequence, hash]);

        // 2. A backup logs and sends its prepare. The primary has voted with its pre-prepare. The message waits for
        // the disk, or the backup could prepare another request after a restart.
        explain!(out, "accept.prepare", is_backup, [view, sequence, hash]);
        if is_backup {
            out.note(|| Event::PrePrepareAccepted { view, sequence, hash }.into());
            let vote = Vote { subject, signature: signer.sign(&subject.prepare(&self.kernel.domain)) };
            slot.prepares.add(index, self.quorum.voters().len(), &subject, vote.signature);
            self.broadcast(&Message::Prepare(vote), self.barrier(Rule::PbftPersistBeforePrepare), out);
        }

        if !self.on(Rule::PbftCommitAfterPrepared) {
            self.send_commit(subject, out);
        }

        // 3. The votes of other replicas may have arrived first.
        self.advance(sequence, out);
    }

    /// Handles ⟨PREPARE, v, n, d, i⟩ (§4.2). Any replica, also the primary, logs it under three conditions:
    ///
    /// 1. The signature is valid (`on_signatures_checked`).
    /// 2. The replica is in view v.
    /// 3. n is between the watermarks h and H.
    pub(super) fn on_prepare(&mut self, from: NodeId, vote: &Vote, out: &mut Effects) {
        let VoteTarget { view, sequence, hash } = vote.subject;
        let Watermarks { low, high } = self.watermarks();

        // Extension: a prepare that is slightly ahead is logged now, and counts once conditions 2 and 3 hold.
        let is_early = view >= self.view && self.is_early(view, sequence, out);

        if !is_early {
            // 2. Nothing may become prepared in a view that the replica has left.
            let is_current = view == self.view;
            explain!(out, "prepare.view", is_current, [view, self.view]);
            if !is_current {
                return self.drop_prepare(from, vote, out);
            }

            // 3. The watermarks bound the log.
            let is_in_range = self.is_between_watermarks(sequence);
            explain!(out, "prepare.watermarks", is_in_range, [sequence, low, high]);
            if !is_in_range {
                return self.drop_prepare(from, vote, out);
            }
        }

        // Extension: once the request is prepared, further prepares are neither verified nor logged.
        if self.is_prepare_obsolete(vote) {
            explain!(out, "prepare.needed", false, [sequence]);
            return self.drop_prepare(from, vote, out);
        }

        // Log the prepare. Only a replica's first one for v and n counts.
        let Some(index) = self.index_of(from) else { return out.fatal(ONLY_VOTERS) };
        let Some(slot) = self.slots.at(sequence) else { return };
        let is_new = slot.prepares.add(index, self.quorum.voters().len(), &vote.subject, vote.signature);
        explain!(out, "prepare.log", is_new, [from, sequence, hash]);
        if is_new && view == self.view {
            self.explain_mismatch(from, vote, out);
            self.advance(sequence, out);
        }
    }

    /// Evaluates the paper's two predicates after the log has changed at `sequence`.
    pub(super) fn advance(&mut self, sequence: Sequence, out: &mut Effects) {
        self.check_prepared(sequence, out);
        self.check_committed_local(sequence, out);
    }

    /// Enters the commit phase when prepared(m, v, n, i) becomes true (§4.2). The log must hold:
    ///
    /// 1. The request m, and its pre-prepare for v and n.
    /// 2. Matching prepares from 2f different backups.
    fn check_prepared(&mut self, sequence: Sequence, out: &mut Effects) {
        let view = self.view;
        let Some(primary) = self.primary() else { return out.fatal(HAS_PRIMARY) };
        let Some(slot) = self.slots.get(sequence) else { return };
        if slot.is_prepared_in(view) {
            return;
        }

        // 1. Prepares carry only a digest, so they wait for the pre-prepare.
        let pre_prepare = if self.changing { None } else { slot.pre_prepare_in(view) };
        let digest = pre_prepare.map(|(subject, _)| subject.hash);
        explain!(out, "prepared.pre-prepare", pre_prepare.is_some(), [view, sequence, digest]);
        let Some((subject, signature)) = pre_prepare else { return };

        // 2. With the primary, 2f backups are a quorum. Two quorums share an honest replica, so no other request can
        // be prepared for v and n.
        let prepares = || self.matching(&slot.prepares, subject).filter(|(voter, _)| *voter != primary);
        let backups = || prepares().map(|(voter, _)| voter);
        let count = 1 + self.quorum.count_distinct_voters(backups());
        let outcome = self.has_quorum(count);
        explain!(out, "prepared.quorum", outcome, [sequence, primary, count, self.safe_quorum()], backups());
        if outcome == RuleOutcome::Failed {
            return;
        }

        // Keep these messages as a certificate, for the set P of a view change.
        let needed = self.quorum.needed();
        let signatures = [(primary, signature)].into_iter().chain(prepares()).take(needed as usize);
        let prepared = Arc::new(Prepared { subject, certificate: Certificate::from_signatures(signatures, needed) });
        let by = || prepared.certificate.voters().collect();
        out.note(|| Event::Prepared { view, sequence, hash: subject.hash, by: by(), needed }.into());
        if let Some(slot) = self.slots.get_mut(sequence) {
            slot.hard.prepared = Some(Arc::clone(&prepared));
            slot.hard.drop_unused();
        }
        self.kernel.persist.slot(sequence).prepared = Some(prepared);

        if self.on(Rule::PbftCommitAfterPrepared) {
            self.send_commit(subject, out);
        }
    }

    /// The votes that match a pre-prepare: those with the same view, sequence number and digest (§4.2).
    fn matching(&self, votes: &Votes, subject: VoteTarget) -> impl Iterator<Item = (NodeId, Signature)> {
        let is_enforced = self.on(Rule::PbftVotesMatchDigest);
        let matching = votes.in_view(subject.view).filter(move |(_, vote)| vote.hash == subject.hash || !is_enforced);
        matching.filter_map(|(index, vote)| Some((*self.quorum.voters().get(index)?, vote.signature)))
    }

    /// Reports a new vote that `matching` leaves out, because it is for another request than the pre-prepare (§4.2).
    fn explain_mismatch(&self, from: NodeId, vote: &Vote, out: &mut Effects) {
        let VoteTarget { view, sequence, hash } = vote.subject;
        if out.is_explaining()
            && let Some(accepted) = self.slots.get(sequence).and_then(|slot| slot.accepted_in(view))
            && accepted.hash != hash
        {
            let outcome = RuleOutcome::of(false, self.on(Rule::PbftVotesMatchDigest));
            explain!(out, "match.digest", outcome, [from, sequence, hash, accepted.hash]);
        }
    }
}

// Commit.
impl<R: Rules> Pbft<R> {
    /// Multicasts ⟨COMMIT, v, n, d, i⟩ for a prepared request (§4.2).
    fn send_commit(&mut self, subject: VoteTarget, out: &mut Effects) {
        let VoteTarget { view, sequence, hash } = subject;
        let Some(index) = self.index_of(self.kernel.id) else { return out.fatal(ONLY_VOTERS) };
        let Some(signer) = &self.kernel.signer else { return out.fatal(ONLY_VOTERS) };

        // 1. A commit promises that the certificate will be in this replica's view changes, so it waits for the disk.
        let vote = Vote { subject, signature: signer.sign(&subject.commit(&self.kernel.domain)) };
        let after = self.barrier(Rule::PbftPersistBeforeCommit);
        let is_prepared = self.slots.get(sequence).is_some_and(|slot| slot.is_prepared_in(view));
        explain!(out, "prepared.commit", RuleOutcome::of(is_prepared, false), [view, sequence, hash]);
        self.broadcast(&Message::Commit(vote), after, out);

        // 2. The replica's own commit counts too, after the same write.
        if let Some(write_id) = after {
            self.own_commits.push_back((write_id, vote));
        } else if let Some(slot) = self.slots.at(sequence) {
            slot.commits.add(index, self.quorum.voters().len(), &subject, vote.signature);
        }
    }

    /// Handles ⟨COMMIT, v, n, d, i⟩ (§4.2). The paper logs it under three conditions:
    ///
    /// 1. The signature is valid (`on_signatures_checked`).
    /// 2. The replica is in view v.
    /// 3. n is between the watermarks h and H.
    pub(super) fn on_commit(&mut self, from: NodeId, vote: &Vote, out: &mut Effects) {
        let VoteTarget { view, sequence, hash } = vote.subject;
        let Watermarks { low, high } = self.watermarks();

        // Extension: a commit that is slightly ahead is logged now, and counts once the request is prepared.
        let is_early = self.is_early(view, sequence, out);

        if !is_early {
            // 2. Unlike the paper, keep a commit of an earlier view: a quorum of commits is final in any view.
            // `matching` never adds up the votes of different views.
            explain!(out, "commit.view", view == self.view, [view, self.view]);

            // 3. The watermarks bound the log.
            let is_in_range = self.is_between_watermarks(sequence);
            explain!(out, "commit.watermarks", is_in_range, [sequence, low, high]);
            if !is_in_range {
                return self.drop_commit(from, vote, out);
            }
        }

        // Extension: once the request is committed, further commits are neither verified nor logged.
        if self.is_commit_obsolete(vote) {
            explain!(out, "commit.needed", false, [sequence]);
            return self.drop_commit(from, vote, out);
        }

        // Log the commit. Only a replica's first one for v and n counts.
        let Some(index) = self.index_of(from) else { return out.fatal(ONLY_VOTERS) };
        let Some(slot) = self.slots.at(sequence) else { return };
        let is_new = slot.commits.add(index, self.quorum.voters().len(), &vote.subject, vote.signature);
        explain!(out, "commit.log", is_new, [from, sequence, hash]);
        if is_new {
            self.explain_mismatch(from, vote, out);
            self.advance(sequence, out);
        }
    }

    /// Marks a request as committed when committed-local(m, v, n, i) becomes true (§4.2). That needs:
    ///
    /// 1. prepared(m, v, n, i).
    /// 2. Matching commits from 2f+1 different replicas, which may include this one.
    fn check_committed_local(&mut self, sequence: Sequence, out: &mut Effects) {
        let Some(slot) = self.slots.get(sequence) else { return };
        if slot.hard.committed.is_some() || slot.commits.is_empty() {
            return;
        }

        // 1. Commits wait until the request is prepared here.
        let prepared = slot.hard.prepared.as_ref().map(|prepared| prepared.subject);
        let unprepared = if self.on(Rule::PbftCommitAfterPrepared) { None } else { slot.accepted_in(self.view) };
        let outcome = RuleOutcome::of(prepared.is_some(), unprepared.is_none());
        explain!(out, "committed.prepared", outcome, [sequence, prepared.map(|subject| subject.view)]);
        let Some(subject) = prepared.or(unprepared) else { return };
        if slot.hard.value(subject.hash).is_none() {
            return;
        }

        // 2. A quorum of commits shows that f+1 honest replicas are prepared. Every view change hears from one of them.
        let commits = || self.matching(&slot.commits, subject);
        let voters = || commits().map(|(voter, _)| voter);
        let count = self.quorum.count_distinct_voters(voters());
        let outcome = self.has_quorum(count);
        explain!(out, "committed.quorum", outcome, [sequence, count, self.safe_quorum()], voters());
        if outcome == RuleOutcome::Failed {
            return;
        }

        let VoteTarget { view, hash, .. } = subject;
        let certificate = Certificate::from_signatures(commits(), self.quorum.needed());
        out.note(|| Event::Committed { view, sequence, hash, by: certificate.voters().collect() }.into());
        if let Some(slot) = self.slots.get_mut(sequence) {
            slot.hard.committed = Some(Arc::new(CommitCertificate { subject, certificate }));
        }

        // Requests can commit out of order. `execute_in_order` stops at the first one that is missing.
        let missing = || self.slots.first_uncommitted(self.executed, sequence);
        explain!(out, "committed.order", missing().is_none(), [sequence, missing()]);
    }
}

// Execution and reply.
impl<R: Rules> Pbft<R> {
    /// Executes each committed request once all lower sequence numbers are executed (§4.2).
    ///
    /// A batch counts as executed when its entries are appended. The state machine applies them without waiting for the
    /// disk, because a quorum has stored the batch (`docs/explanation/decisions/three-syncs.md`).
    pub(super) fn execute_in_order(&mut self, out: &mut Effects) {
        while !self.suspended && !self.is_over() {
            // 1. Only the next sequence number may run. `executed` never decreases, so a request that a new view
            // repeats does not run again. The null request has no entries.
            let sequence = self.executed.next();
            let Some(value) = self.slots.get(sequence).and_then(|slot| slot.committed()).cloned() else { return };
            let before = self.kernel.log.last_index();
            let entries = self.kernel.append(value.batch(), value.origin(), self.kernel.log_time);
            self.executed = sequence;
            explain!(out, "execute.run", true, [sequence, value.hash(), value.batch().len()]);

            // Extension: a membership change or a protocol switch ends this instance.
            self.check_end(sequence, &value, out);

            // 2. Schedule the replies, and a checkpoint if one is due (§4.3).
            let last = self.kernel.log.last_index();
            let execution = Execution { sequence, last, hash: value.hash() };
            let replies_after = if value.batch().is_empty() { None } else { Some(before) };
            self.snapshots.count_batch(sequence, value.batch().bytes(), self.low_watermark());
            self.snapshots.on_executed(&mut self.kernel, execution, replies_after);
            self.persist_executed(sequence, last, &value);
            out.note(|| Event::Executed { sequence, entries, last }.into());
        }
    }

    /// Sends ⟨REPLY, v, t, c, i, r⟩ for each result of the state machine (§4.1).
    ///
    /// The client accepts a result once f+1 replicas have sent it.
    pub(super) fn on_applied(&mut self, through: LogIndex, results: Vec<ApplyResult>, out: &mut Effects) {
        self.snapshots.on_restored(through);

        // Sign each reply, send it directly to the client, and cache it in case the client repeats its request.
        let effects_before = out.as_slice().len();
        self.kernel.on_applied(self.view, through, results, out);
        let replies = out.as_slice().len() - effects_before;
        if replies > 0 {
            explain!(out, "reply.send", true, [self.view, replies]);
        }
    }
}

/// The paper's timestamp t: the number that the client gave the bundle's first request.
fn timestamp(bundle: &Bundle) -> Option<u64> {
    bundle.proposals().first().map(|request| request.number.0)
}
