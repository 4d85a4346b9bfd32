//! The interface for a protocol that embeds PBFT.
//!
//! The outer protocol can start an instance after an existing log, read its decisions with their proofs, and name the
//! values that end it. The instance executes nothing after the first such value. It snapshots its state there and hands
//! over its pending requests.

use std::sync::Arc;

use super::message::Committed;
use super::{Effects, Pbft, Value};
use crate::quorum::Byzantine;
use crate::replica::{Bundle, Checkpoint, StableCheckpoint};
use crate::rules::{Rule, Rules};
use crate::snapshot::Snapshot;
use crate::types::{LogIndex, Sequence};

/// Decides whether a value ends the instance. All honest replicas must reach the same result.
pub type Ending = fn(&Value, &Byzantine) -> bool;

impl<R: Rules> Pbft<R> {
    /// Resumes with a state machine that has applied the log through `applied`. `held`: part of the log is missing, so
    /// nothing executes until a snapshot replaces it.
    pub fn resume(&mut self, applied: LogIndex, held: bool) {
        (self.kernel.apply_asked, self.kernel.applied) = (applied, applied);
        self.held = held;
    }

    /// Suspends execution until a snapshot is installed.
    pub fn hold(&mut self) {
        self.held = true;
    }

    /// The committed value at a sequence number with its proof, if the replica has both.
    #[must_use]
    pub fn committed(&self, sequence: Sequence) -> Option<Committed> {
        let slot = self.slots.get(sequence)?;
        let value = Arc::clone(slot.decided()?);
        Some(Committed { value, decided: Arc::clone(slot.hard.decided.as_ref()?) })
    }

    /// Its number among the instances of a cluster.
    #[must_use]
    pub fn instance(&self) -> u64 {
        self.kernel.domain.instance
    }

    /// The proof of its stable checkpoint.
    #[must_use]
    pub fn stable_checkpoint(&self) -> Option<&Arc<StableCheckpoint>> {
        self.stable.as_ref()
    }

    /// Sets which values end the instance. After a restart, `ended` is where one already did.
    pub fn ends_with(&mut self, ending: Ending, ended: Option<Sequence>) {
        (self.ending, self.ended) = (Some(ending), ended);
    }

    /// The last sequence number, if the instance has ended.
    #[must_use]
    pub fn ended(&self) -> Option<Sequence> {
        self.ended
    }

    /// Whether execution has ended.
    pub(super) fn is_over(&self) -> bool {
        let rule = match self.successors {
            Some(_) => Rule::EpochEndsAtChange,
            None => Rule::HybridLeaveEndsInstance,
        };
        self.ended.is_some() && self.on(rule)
    }

    /// Checks whether an executed value ends the instance.
    pub(super) fn look_for_end(&mut self, sequence: Sequence, value: &Value, out: &mut Effects) {
        if self.ended.is_none() && self.ending.is_some_and(|ends| ends(value, &self.quorum)) {
            self.ended = Some(sequence);
        }
        if self.ended.is_none() && self.config.epoch.is_some() {
            self.look_for_change(sequence, value, out);
        }
    }

    /// The final state, once its snapshot is taken.
    #[must_use]
    pub fn final_state(&self) -> Option<(Checkpoint, Arc<Snapshot>)> {
        let ended = self.ended?;
        let made = self.snapshots.get(ended)?;
        Some((made.checkpoint, Arc::clone(&made.snapshot)))
    }

    /// The pending requests that this replica does not know to be executed.
    pub fn waiting(&self) -> impl Iterator<Item = &Arc<Bundle>> {
        self.kernel.pool.waiting()
    }
}
