//! Callbacks for observing a durable executor.

use quorumscope_base::entry::EntryRef;
use quorumscope_base::protocol::{ApplyResult, EffectOf, Protocol};
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::types::{LogIndex, RecordId};

use crate::executor::{LogApplier, StopReason};
use crate::machine::InvalidSnapshot;

/// Callbacks that a [`DurableExecutor`](super::DurableExecutor) invokes in execution order. Every method has a default,
/// and `()` implements the trait with only the defaults.
pub trait Hook<P: Protocol, M: LogApplier>: ApplyHook<M> {
    /// Called before each effect is executed. Returns the record id to assign to a message or a client response.
    fn on_effect(&mut self, _effect: &EffectOf<P>) -> RecordId {
        RecordId::default()
    }

    /// The record that began the current step. A message carries it as its cause.
    fn cause(&self) -> RecordId {
        RecordId::default()
    }

    /// Called when a message is added to the outbox.
    fn on_sent(&mut self, _message: RecordId) {}

    /// Called when a message is dropped because too many messages are waiting for a write.
    fn on_dropped(&mut self, _message: RecordId) {}

    /// Called after the state machine has applied all entries up to `through`.
    fn on_applied(&mut self, _through: LogIndex, _machine: &M) {}

    /// Called after the executor has run a whole step, unless the node has stopped.
    fn on_stepped(&mut self, _protocol: &P) {}

    /// Called when the node stops.
    fn on_halted(&mut self, _reason: &StopReason) {}
}

/// The callbacks that change the state machine. They run on the machine's thread, if it has one.
pub trait ApplyHook<M: LogApplier> {
    /// Applies one entry. Returns its result, unless no client can be waiting for it.
    #[inline]
    fn apply(&mut self, machine: &mut M, entry: EntryRef<'_>) -> Option<ApplyResult> {
        let result = machine.apply(entry);
        if self.needs_result(&entry) { result } else { None }
    }

    /// Whether a client can be waiting for the result of `entry`. A batch
    /// [in a transaction](LogApplier::apply_in_transaction) calls only this method, and not [`Self::apply`].
    #[inline]
    fn needs_result(&self, _entry: &EntryRef<'_>) -> bool {
        true
    }

    /// Replaces the machine's state with a snapshot.
    ///
    /// # Errors
    /// Fails if the machine rejects the snapshot, which stops the node.
    fn restore(&mut self, machine: &mut M, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        machine.restore(snapshot)
    }
}

impl<P: Protocol, M: LogApplier> Hook<P, M> for () {}

impl<M: LogApplier> ApplyHook<M> for () {}
