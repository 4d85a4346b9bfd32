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
    /// The state machine has applied the log up to here already. `held`: a part of the log is missing, and nothing is
    /// executed before a state takes its place.
    pub fn resume(&mut self, applied: LogIndex, held: bool) {
        (self.kernel.apply_asked, self.kernel.applied) = (applied, applied);
        self.held = held;
    }

    /// Executes nothing before it has a state.
    pub fn hold(&mut self) {
        self.held = true;
    }

    /// What is committed at a sequence number, with the proof, where it is held.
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

    /// Where the instance has ended: the last number that is executed.
    #[must_use]
    pub fn ended(&self) -> Option<Sequence> {
        self.ended
    }

    /// Whether nothing more is executed.
    pub(super) fn is_over(&self) -> bool {
        let rule = match self.successors {
            Some(_) => Rule::EpochEndsAtChange,
            None => Rule::HybridLeaveEndsInstance,
        };
        self.ended.is_some() && self.on(rule)
    }

    /// Takes note of a value that is executed.
    pub(super) fn look_for_end(&mut self, sequence: Sequence, value: &Value, out: &mut Effects) {
        if self.ended.is_none() && self.ending.is_some_and(|ends| ends(value, &self.quorum)) {
            self.ended = Some(sequence);
        }
        if self.ended.is_none() && self.config.epoch.is_some() {
            self.look_for_change(sequence, value, out);
        }
    }

    /// The state at which the instance has ended, once it is made.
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
