//! How does an owner observe its executor?

use crate::entry::EntryRef;
use crate::executor::Machine;
use crate::protocol::{EffectOf, Protocol};
use crate::snapshot::Snapshot;
use crate::types::{LogIndex, RecordId};

/// Hears what a [`Durable`](super::Durable) does, in order. Every method has a default, and `()` uses them all.
pub trait Hook<P: Protocol, M: Machine> {
    /// The executor is about to execute this effect. Returns the id for a message or an answer.
    fn on_effect(&mut self, _effect: &EffectOf<P>) -> RecordId {
        RecordId::default()
    }

    /// The record that began the current step. A message carries it as its cause.
    fn cause(&self) -> RecordId {
        RecordId::default()
    }

    /// A message goes into the outbox.
    fn on_departed(&mut self, _message: RecordId) {}

    /// The executor has dropped a message, because too many wait for a write.
    fn on_lost(&mut self, _message: RecordId) {}

    /// The machine has applied all entries up to `through`.
    fn on_applied(&mut self, _through: LogIndex, _machine: &M) {}

    /// The node has stopped because `fact` does not hold.
    fn on_halted(&mut self, _fact: &str) {}

    /// Whether a client may wait for the result of this entry. A start applies the whole log at once, and all its
    /// results could be larger than the log.
    fn needs_result(&self, _protocol: &P, _entry: EntryRef<'_>) -> bool {
        true
    }

    /// Replaces the machine's state with a snapshot.
    ///
    /// # Errors
    /// The invariant that does not hold. The node stops.
    fn restore(&mut self, machine: &mut M, snapshot: &Snapshot) -> Result<(), &'static str> {
        machine.restore(snapshot).map_err(|_| "the state machine can read the stored snapshot")
    }
}

impl<P: Protocol, M: Machine> Hook<P, M> for () {}
