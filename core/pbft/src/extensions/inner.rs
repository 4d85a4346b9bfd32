//! The interface for protocols that embed PBFT.
//!
//! The outer protocol can start an instance on top of an existing log, read committed values with their certificates,
//! and define which values end the instance. The instance executes nothing after the first such value. It takes a
//! snapshot at that point and exposes its pending requests to its successor.

use std::sync::Arc;

use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::types::{LogIndex, Sequence};
use quorumscope_bft::{Bundle, Checkpoint, StableCheckpoint};

use crate::message::Committed;
use crate::{Effects, Pbft, Value};

/// Decides whether a value ends the instance. All honest replicas must reach the same result.
pub type EndPredicate = fn(&Value, &ByzantineQuorum) -> bool;

impl<R: Rules> Pbft<R> {
    /// Resumes with a state machine that has applied the log through `applied`. If `held` is true, part of the log is
    /// missing, and execution is suspended until a snapshot is installed.
    pub fn resume(&mut self, applied: LogIndex, held: bool) {
        self.kernel.apply_requested = applied;
        self.kernel.applied = applied;
        self.suspended = held;
    }

    /// Suspends execution until a snapshot is installed.
    pub fn suspend(&mut self) {
        self.suspended = true;
    }

    /// Returns the committed value at `sequence` with its commit certificate, if the replica has both.
    #[must_use]
    pub fn committed(&self, sequence: Sequence) -> Option<Committed> {
        let slot = self.slots.get(sequence)?;
        let value = Arc::clone(slot.committed()?);
        Some(Committed { value, proof: Arc::clone(slot.hard.committed.as_ref()?) })
    }

    /// Returns the instance number within the cluster.
    #[must_use]
    pub fn instance(&self) -> u64 {
        self.kernel.domain.instance
    }

    /// Returns the latest stable checkpoint with its certificate.
    #[must_use]
    pub fn stable_checkpoint(&self) -> Option<&Arc<StableCheckpoint>> {
        self.stable.as_ref()
    }

    /// Sets the predicate for values that end the instance. If the instance had already ended before a restart, `ended`
    /// is its last sequence number.
    pub fn ends_with(&mut self, ending: EndPredicate, ended: Option<Sequence>) {
        self.ending = Some(ending);
        self.ended = ended;
    }

    /// The last sequence number, if the instance has ended.
    #[must_use]
    pub fn ended(&self) -> Option<Sequence> {
        self.ended
    }

    /// Whether execution has ended.
    pub(crate) fn is_over(&self) -> bool {
        let rule = match self.successors {
            Some(_) => Rule::EpochEndsAtChange,
            None => Rule::HybridLeaveEndsInstance,
        };
        self.ended.is_some() && self.on(rule)
    }

    /// Checks whether an executed value ends the instance. A membership change takes precedence over the predicate.
    /// Otherwise a primary could void the change by ordering both in one batch.
    pub(crate) fn check_end(&mut self, sequence: Sequence, value: &Value, out: &mut Effects) {
        if self.ended.is_none() && self.config.epoch.is_some() {
            self.check_for_change(sequence, value, out);
        }
        if self.ended.is_none() && self.ending.is_some_and(|ends| ends(value, &self.quorum)) {
            self.ended = Some(sequence);
        }
    }

    /// The final state, once its snapshot is taken.
    #[must_use]
    pub fn final_state(&self) -> Option<(Checkpoint, Arc<Snapshot>)> {
        let ended = self.ended?;
        let made = self.snapshots.get(ended)?;
        Some((made.checkpoint, Arc::clone(&made.snapshot)))
    }

    /// Returns the pending requests, oldest first.
    pub fn waiting(&self) -> impl Iterator<Item = &Arc<Bundle>> {
        self.kernel.pool.pending_bundles()
    }

    /// Whether the instance ends at `sequence`. No checkpoint is signed there: a node that fetched that state without
    /// the final value would not know that the instance has ended, and would execute batches ordered after the end.
    pub(crate) fn ends_at(&self, sequence: Sequence) -> bool {
        self.ended == Some(sequence) && (self.is_over() || self.successors.is_some())
    }
}
