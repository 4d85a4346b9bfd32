//! Execution of committed batches.
//!
//! Committed batches become entries of the log, in order; they are applied once they are durable, up to the next
//! checkpoint, and each request is answered under this replica's signature with the chain hash of its link. A client
//! waits for f+1 matching replies: each was sent after applying on a commit certificate.

use super::event::Event;
use super::{Effects, Rounds};
use crate::protocol::Applied;
use crate::replica::kernel::Execution;
use crate::rules::Rules;
use crate::types::{LogIndex, Sequence};

impl<R: Rules> Rounds<R> {
    /// Turns the links up to `through` into entries. They must be committed and in this replica's history.
    pub(super) fn execute_through(&mut self, through: Sequence, out: &mut Effects) {
        while self.committed < through
            && let Some(link) = self.chain.get(self.committed.next()).cloned()
        {
            if self.is_over() {
                // This link follows the end of the epoch, so it is void.
                self.kernel.persist.number();
                self.committed = link.sequence();
                continue;
            }
            let (sequence, before) = (link.sequence(), self.kernel.log.last_index());
            let count = self.kernel.append(link.batch(), link.origin(), self.kernel.log_time);
            if !out.check(count == link.entries(), "what is executed continues the log") {
                return;
            }
            self.committed = sequence;
            self.execute_change(&link, out);
            let last = self.kernel.log.last_index();
            self.snapshots.executed(&mut self.kernel, Execution { sequence, last, hash: link.hash() }, Some(before));
            out.note(|| Event::Executed { sequence, entries: count, last }.into());
        }
        self.chain.settle(self.committed);
    }

    pub(super) fn on_applied(&mut self, through: LogIndex, results: Vec<Applied>, out: &mut Effects) {
        self.snapshots.restored(through);
        self.kernel.on_applied(self.term, through, results, out);
    }
}
