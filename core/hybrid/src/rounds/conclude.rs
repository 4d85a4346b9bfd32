//! Execution of the final history of a stopped instance.
//!
//! The opening instance decides the final history. The replica executes this history without a commit certificate, and
//! fetches missing links by hash. Then PBFT takes over, and this instance only serves its history to lagging peers.

use std::sync::Arc;

use quorumscope_base::rules::Rules;
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::types::{LogIndex, Now, Sequence};
use quorumscope_bft::Bundle;

use super::link::Mark;
use super::{Effects, Rounds};

impl<R: Rules> Rounds<R> {
    /// On a stopped replica, executes the available history up to `end` and requests the rest.
    pub fn execute_final_history(&mut self, now: Now, end: Option<Mark>, out: &mut Effects) {
        let Some(end) = end else { return };
        if end.sequence <= self.committed || !self.is_stopped {
            return;
        }

        // The history may end in links that this replica has truncated but retained.
        if !self.chain.contains(&end)
            && let Some(path) = self.chain.path_to(end.hash, self.committed)
            && self.extends_committed(&path)
        {
            self.replace_uncommitted(&path);
        }

        if self.chain.contains(&end) {
            self.missing_history = None;
            self.truncate_after(end.sequence);
            self.execute_through(end.sequence, out);
        } else if self.missing_history != Some(end.hash) {
            self.missing_history = Some(end.hash);
            self.fetch_links(out);
        } else {
            return;
        }
        self.finish_step(now, out);
    }

    /// Whether the replica has its stable checkpoint's state and has executed the history up to `end`.
    #[must_use]
    pub fn has_executed_final_history(&self, end: Option<Mark>) -> bool {
        self.committed >= self.stable_sequence() && end.is_none_or(|end| self.committed >= end.sequence)
    }

    /// Whether all executed entries are durable and applied, and nothing is in flight.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        let is_applied = self.kernel.applied == self.kernel.log.last_index();
        let is_durable = self.kernel.persist.barrier().is_none();
        is_applied && is_durable && self.snapshots.is_idle() && !self.snapshots.is_staging()
    }

    /// Returns the snapshot of the latest stable checkpoint. It may not be stored.
    #[must_use]
    pub fn newest_snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.snapshots.newest_stable()
    }

    /// Stops applying entries and responding to clients, so that another protocol can take over. Returns the pending
    /// requests.
    pub fn retire(&mut self) -> Vec<Arc<Bundle>> {
        let pending_requests = self.kernel.pool.pending_bundles().cloned().collect();
        self.kernel.pool.clear();
        self.snapshots.cancel_transfer_through(Sequence::MAX);
        self.is_retired = true;
        self.kernel.apply_requested = LogIndex::MAX;
        pending_requests
    }
}
