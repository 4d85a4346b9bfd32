//! Execution of committed batches.
//!
//! Committed batches are appended to the log in order. The entries are applied once they are durable, up to the next
//! checkpoint. The replica signs each reply, which includes the chain hash of the request's link. A client waits for
//! f+1 matching replies; an honest replica replies only after applying a committed batch.

use quorumscope_base::protocol::ApplyResult;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{LogIndex, Sequence};
use quorumscope_bft::internal::Execution;

use super::event::Event;
use super::persist::PersistExt as _;
use super::{Effects, Rounds};

impl<R: Rules> Rounds<R> {
    /// Appends the entries of the links up to `through` to the log. The links must be committed and in this replica's
    /// history.
    pub(super) fn execute_through(&mut self, through: Sequence, out: &mut Effects) {
        while self.committed < through
            && let Some(link) = self.chain.get(self.committed.next()).cloned()
        {
            if self.has_epoch_ended() {
                // This link comes after the end of the epoch, so it produces no entries.
                self.kernel.persist.mark_changed();
                self.committed = link.sequence();
                continue;
            }

            // Append the batch's entries to the log.
            let sequence = link.sequence();
            let previous_index = self.kernel.log.last_index();
            let entry_count = self.kernel.append(link.batch(), link.origin(), self.kernel.log_time);
            let has_expected_count = entry_count == link.entry_count();
            if !out.check(has_expected_count, "an executed batch appends the expected number of entries") {
                return;
            }
            self.committed = sequence;
            self.execute_membership_change(&link, out);

            // Record the execution, which counts towards the next snapshot.
            let last = self.kernel.log.last_index();
            self.snapshots.count_batch(sequence, link.batch().bytes(), self.stable_sequence());
            let execution = Execution { sequence, last, hash: link.hash() };
            self.snapshots.on_executed(&mut self.kernel, execution, Some(previous_index));
            out.note(|| Event::Executed { sequence, entries: entry_count, last }.into());
        }
        self.chain.drop_retained_through(self.committed);
    }

    pub(super) fn on_applied(&mut self, through: LogIndex, results: Vec<ApplyResult>, out: &mut Effects) {
        self.snapshots.on_restored(through);
        self.kernel.on_applied(self.term, through, results, out);
    }
}
