//! Batches of requests, and their timestamps.
//!
//! A sequence number orders a batch, where §4.2 of the paper has a single request. The primary stamps each batch with
//! the time that the state machine will see, and the backups check it, as for any non-deterministic value (§4.6).

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::explain;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, NodeId, Now, Sequence, WallTime};
use quorumscope_bft::internal::Execution;
use quorumscope_bft::{Batch, Bundle, batch};

use crate::{Effects, Event, Pbft, PrePrepare, PrePrepareRejection, Value, VoteTarget};

impl<R: Rules> Pbft<R> {
    /// On the primary, makes the next batch from `bundles`.
    pub(crate) fn stamp_batch(&mut self, now: Now, bundles: Vec<Arc<Bundle>>) -> Arc<Value> {
        let tolerance = &self.config.settings.tolerance;
        let stamp = self.order.time.map_or(now.wall, |previous| tolerance.stamp(now.wall, previous));
        self.order.time = Some(stamp);
        Arc::new(Value::new(self.view, Batch::new(Some(stamp), bundles)))
    }

    /// Whether the batch of a pre-prepare fits in memory, comes from another replica, and is well formed.
    pub(crate) fn check_batch(&self, from: NodeId, pre_prepare: &PrePrepare, out: &mut Effects) -> bool {
        if !self.has_space_for(pre_prepare) {
            self.drop_for_space(from, pre_prepare.sequence, out);
            return false;
        }

        if self.quorum.primary_of(pre_prepare.view) == Some(self.kernel.id) {
            self.drop_unneeded(from, out);
            return false;
        }

        let is_well_formed = self.may_be_proposed(pre_prepare);
        if !is_well_formed {
            explain!(out, "pre-prepare.batch", is_well_formed, [pre_prepare.sequence]);
            self.reject_pre_prepare(pre_prepare.target(), PrePrepareRejection::Malformed, out);
        }
        is_well_formed
    }

    /// Checks the batch without regard to the replica's state. Values proposed again by a new view originate in an
    /// older view, and may be null.
    pub(crate) fn may_be_proposed(&self, pre_prepare: &PrePrepare) -> bool {
        let settings = &self.config.settings;
        let is_valid = pre_prepare.value.batch().is_valid(settings.max_batch_requests, settings.max_batch_bytes);
        pre_prepare.value.origin() <= pre_prepare.view && is_valid
    }

    /// Whether no other batch is committed at the sequence number of `subject`. A replica that caught up on a commit
    /// certificate has no pre-prepare to compare with.
    pub(crate) fn check_against_committed(&self, subject: VoteTarget, out: &mut Effects) -> bool {
        let proof = self.slots.get(subject.sequence).and_then(|slot| slot.hard.committed.as_ref());
        let Some(proof) = proof else { return true };

        let agrees = proof.subject.hash == subject.hash;
        if !agrees {
            explain!(out, "accept.committed", agrees, [subject.sequence, subject.hash, proof.subject.hash]);
            self.reject_pre_prepare(subject, PrePrepareRejection::Committed, out);
        }
        agrees
    }

    /// Whether the next batch in order was made in its pre-prepare's view, and has a valid timestamp.
    pub(crate) fn check_timestamp(&self, now: Now, pre_prepare: &PrePrepare, out: &mut Effects) -> bool {
        let PrePrepare { view, sequence, value, .. } = pre_prepare;
        let reason = match value.batch().log_time() {
            None => PrePrepareRejection::Malformed,
            Some(_) if value.origin() != *view => PrePrepareRejection::Malformed,
            Some(stamp) if !self.accepts_timestamp(now.wall, stamp) => PrePrepareRejection::LogTime,
            Some(_) => return true,
        };
        explain!(out, "accept.timestamp", false, [*sequence]);
        self.reject_pre_prepare(pre_prepare.target(), reason, out);
        false
    }

    /// Whether `stamp` is a valid log time after the accepted batches. The first timestamp is only checked against the
    /// local clock.
    fn accepts_timestamp(&self, clock: WallTime, stamp: WallTime) -> bool {
        let timeout = self.timers.request_timeout(self.on(Rule::PbftTimerGrows));
        self.config.settings.tolerance.accepts(clock, timeout, self.order.time, stamp)
    }

    pub(crate) fn reject_pre_prepare(&self, subject: VoteTarget, reason: PrePrepareRejection, out: &mut Effects) {
        out.note(|| Event::PrePrepareRejected { view: subject.view, sequence: subject.sequence, reason }.into());
    }

    /// Whether a batch after `sequence` has this bundle, and is committed or accepted in the current view.
    pub(crate) fn is_ordered_after(&self, sequence: Sequence, bundle: &Bundle) -> bool {
        let slots = self.slots.following(sequence.min(self.executed));
        batch::is_among(bundle, slots.filter_map(|(_, slot)| Some(slot.settled_in(self.view)?.batch())))
    }

    /// Whether this bundle is executed and its replies are still pending.
    pub(crate) fn has_pending_replies(&self, bundle: &Hash256) -> bool {
        let value = |(_, execution): &(LogIndex, Execution)| self.slots.get(execution.sequence)?.committed();
        let values = self.kernel.awaiting_reply.iter().filter_map(value);
        values.flat_map(|value| value.batch().bundles()).any(|known| known.hash() == *bundle)
    }

    /// Whether the next sequence number is unassigned and within both the pipeline limit and the window.
    pub(crate) fn may_propose(&self) -> bool {
        let next = self.order.through.next();
        let in_flight = self.order.through.0.saturating_sub(self.executed.0);
        let free = self.slots.get(next).is_none_or(|slot| slot.accepted_in(self.view).is_none());
        let in_window = self.is_between_watermarks(next) && !self.snapshots.is_window_full();
        in_flight < u64::from(self.config.settings.pipeline) && in_window && free
    }
}
