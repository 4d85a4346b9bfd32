//! Messages that arrive before a replica can accept them.
//!
//! The network reorders messages. A replica therefore keeps those for a later view or just above the high watermark, at
//! most one per voter and sequence number. This prevents a view change when an honest primary sees a checkpoint become
//! stable before its backups do. A pre-prepare also waits for its predecessor, whose timestamp bounds its own.
//!
//! The watermarks limit only the number of pre-prepares (PBFT §4.2), and a Byzantine primary could fill each slot with
//! a batch of the largest size. A replica always takes the pre-prepares within one pipeline of its own progress, and
//! limits the bytes of the later ones. A dropped pre-prepare is retransmitted like a lost one.

use quorumscope_base::explain;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{NodeId, Now, Sequence, Term, WallTime};
use quorumscope_base::usage::BufferUsage;
use quorumscope_bft::internal::Watermarks;

use crate::{Effects, IgnoreReason, Pbft, PrePrepare, VoteTarget};

/// The gapless prefix of accepted pre-prepares in the current view.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AcceptedPrefix {
    /// The last sequence number of the prefix.
    pub(crate) through: Sequence,
    /// The log time at the end of the prefix, or `None` before the first batch.
    pub(crate) time: Option<WallTime>,
}

impl<R: Rules> Pbft<R> {
    /// Whether messages for `sequence` are retained. The range extends one checkpoint interval beyond the window,
    /// because peers may already consider the next checkpoint stable.
    pub(crate) fn retains(&self, sequence: Sequence) -> bool {
        let interval = u64::from(self.config.settings.checkpoint_interval);
        Watermarks::new(self.low_watermark(), self.window() + interval).contains(sequence)
    }

    /// Whether a message is for a later view or just above the high watermark, and may become acceptable soon.
    pub(crate) fn is_early(&self, view: Term, sequence: Sequence, out: &mut Effects) -> bool {
        let high = self.watermarks().high;
        let is_reached = view <= self.view && sequence <= high;
        if is_reached || view > Term::MAX || !self.retains(sequence) {
            return false;
        }
        explain!(out, "buffer.early", is_reached, [view, sequence, self.view, high]);
        true
    }

    /// Buffers a pre-prepare for which `is_early` holds.
    pub(crate) fn buffer_pre_prepare(&mut self, now: Now, from: NodeId, pre_prepare: PrePrepare, out: &mut Effects) {
        // The sender is either ahead or Byzantine. Poll the peers to find out.
        self.timers.poll_soon(now);
        if self.check_batch(from, &pre_prepare, out) {
            self.buffer(pre_prepare, out);
        }
    }

    /// Returns false if another pre-prepare takes precedence in the slot's buffer.
    fn buffer(&mut self, pre_prepare: PrePrepare, out: &mut Effects) -> bool {
        let sequence = pre_prepare.sequence;
        let Some(slot) = self.slots.at(sequence) else { return false };
        let is_buffered = slot.buffer_early(pre_prepare, self.view);
        if !is_buffered {
            Self::explain_no_space(sequence, out);
        }
        is_buffered
    }

    /// Calls `accept_pre_prepare` for a pre-prepare that meets the paper's conditions, now or once its turn has come.
    pub(crate) fn accept_in_order(&mut self, now: Now, pre_prepare: PrePrepare, out: &mut Effects) {
        let subject = pre_prepare.target();
        let VoteTarget { view, sequence, .. } = subject;

        // A committed batch needs no validation. The replica still votes, so that others can commit it too.
        if self.slots.is_committed(sequence) && !self.changing {
            return self.accept_pre_prepare(subject, pre_prepare.signature, pre_prepare.value, out);
        }

        let is_buffered = self.buffer(pre_prepare, out);
        self.accept_buffered(now, out);
        let is_waiting = is_buffered && self.slots.get(sequence).is_some_and(|slot| slot.early.is_some());

        if is_waiting && self.changing {
            explain!(out, "buffer.new-view", false, [view, sequence]);
        }

        if is_waiting && !self.changing {
            explain!(out, "buffer.turn", false, [sequence, self.order.through]);
        }
    }

    /// Accepts buffered pre-prepares in sequence order, up to the first gap.
    pub(crate) fn accept_buffered(&mut self, now: Now, out: &mut Effects) {
        if self.order.through < self.executed {
            self.order = AcceptedPrefix { through: self.executed, time: self.kernel.log_time };
        }
        loop {
            let next = self.order.through.next();
            let in_window = self.is_between_watermarks(next) && !self.snapshots.is_window_full();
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
            if !self.check_timestamp(now, &early, out) {
                break;
            }
            self.monitor.on_proposal(now, self.primary(), early.value.batch(), self.kernel.pool.bytes());
            self.accept_pre_prepare(early.target(), early.signature, early.value, out);
        }
    }

    /// Starts over in a new view, in which the pre-prepares of earlier views no longer count.
    pub(crate) fn reset_buffers(&mut self) {
        self.order = AcceptedPrefix::default();
        for (_, slot) in self.slots.after_mut(Sequence(0)) {
            slot.early.take_if(|early| early.view < self.view);
        }
    }

    /// Drops a pre-prepare for which `has_space_for` does not hold.
    pub(crate) fn drop_for_space(&self, from: NodeId, sequence: Sequence, out: &mut Effects) {
        Self::explain_no_space(sequence, out);
        self.ignore(from, IgnoreReason::OutsideWindow, out);
    }

    /// Reports a pre-prepare that is dropped because of the limit in bytes, or because its slot buffers another one.
    fn explain_no_space(sequence: Sequence, out: &mut Effects) {
        explain!(out, "buffer.space", false, [sequence]);
    }

    /// The last sequence number that an honest primary proposes unless it is ahead of this replica.
    fn pipeline_end(&self) -> Sequence {
        let progress = self.executed.max(self.low_watermark());
        Sequence(progress.0.saturating_add(self.config.settings.pipeline.into()))
    }

    /// Whether the replica can hold `pre_prepare`. Those of later views do not count against one of the current view,
    /// so that a future primary cannot displace the current one's.
    pub(crate) fn has_space_for(&self, pre_prepare: &PrePrepare) -> bool {
        if pre_prepare.sequence <= self.pipeline_end() {
            return true;
        }
        let mut bytes = pre_prepare.value.batch().bytes();
        for (_, slot) in self.slots.following(self.pipeline_end()) {
            bytes += slot.value_bytes();
            let is_of_later_view = slot.early.as_ref().is_some_and(|early| early.view > self.view);
            if pre_prepare.view > self.view || !is_of_later_view {
                bytes += slot.early_bytes();
            }
        }
        bytes <= self.snapshots.window_bytes()
    }

    /// The size of the buffered pre-prepares beyond the pipeline. The current view and the later ones can each use the
    /// limit once.
    pub(crate) fn early_usage(&self) -> BufferUsage {
        let bytes = self.slots.following(self.pipeline_end()).map(|(_, slot)| slot.early_bytes()).sum();
        BufferUsage { name: "buffered pre-prepares", bytes, limit_bytes: 2 * self.snapshots.window_bytes() }
    }
}
