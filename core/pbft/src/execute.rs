//! Execution of committed batches.
//!
//! Replicas execute batches in sequence order (PBFT §4.2). A batch counts as *executed* once its entries are appended
//! to the log, which requires all earlier batches to be executed. The replica applies the entries once they are
//! durable, and signs a reply for each request. The client waits for f+1 matching replies. All honest replicas have
//! identical entries, because an entry's term is the view in which its batch was first proposed.
//!
//! The replica stops applying entries at each checkpoint until it has requested a snapshot from the executor (§4.3).
//! See `checkpoint`.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::internal::Execution;
use quorumscope_base::protocol::ApplyResult;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{LogIndex, Sequence};

use super::event::Event;
use super::persist::PersistExt as _;
use super::{Effects, Pbft};

impl<R: Rules> Pbft<R> {
    /// Executes committed batches in order, up to the first gap.
    pub(super) fn execute_ready(&mut self, out: &mut Effects) {
        while !self.suspended
            && !self.is_over()
            && let Some(value) = self.slots.get(self.executed.next()).and_then(|slot| slot.decided()).cloned()
        {
            let (sequence, before) = (self.executed.next(), self.kernel.log.last_index());
            let count = self.kernel.append(value.batch(), value.origin(), self.kernel.log_time);
            let last = self.kernel.log.last_index();
            self.executed = sequence;
            self.check_end(sequence, &value, out);
            self.snapshots.count_batch(sequence, value.batch().bytes(), self.low());
            let execution = Execution { sequence, last, hash: value.hash() };
            self.snapshots.executed(&mut self.kernel, execution, (!value.batch().is_empty()).then_some(before));
            self.persist_executed(sequence, last, &value);
            out.note(|| Event::Executed { sequence, entries: count, last }.into());
        }
    }

    /// Persists the commit certificate and the new last log index in the same write as the entries.
    fn persist_executed(&mut self, sequence: Sequence, last: LogIndex, value: &Arc<super::Value>) {
        let low = self.low();
        let Some(slot) = self.slots.get_mut(sequence) else { return };
        slot.hard.last = Some(last);
        slot.early = None;
        if sequence <= low {
            return;
        }
        let known = slot.hard.accepted.is_some_and(|(subject, _)| subject.hash == value.hash());
        let hard = self.kernel.persist.slot(sequence);
        (hard.decided, hard.last) = (slot.hard.decided.clone(), Some(last));
        if !known {
            hard.add_body(Arc::clone(value));
        }
    }

    /// Whether this bundle is executed and its replies are still pending.
    pub(super) fn has_pending_replies(&self, bundle: &Hash256) -> bool {
        let value = |(_, execution): &(LogIndex, Execution)| self.slots.get(execution.sequence)?.decided();
        let values = self.kernel.awaiting_reply.iter().filter_map(value);
        values.flat_map(|value| value.batch().bundles()).any(|known| known.hash() == *bundle)
    }

    pub(super) fn on_applied(&mut self, through: LogIndex, results: Vec<ApplyResult>, out: &mut Effects) {
        self.snapshots.restored(through);
        self.kernel.on_applied(self.view, through, results, out);
    }
}
