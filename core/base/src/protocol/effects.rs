//! The effect buffer.
//!
//! The executor reuses one buffer for every step.

use std::sync::Arc;

use super::{Effect, Evaluation, Operand, OperatorResponse, Outcome, ReadConsistency, ReadRequest, RuleOutcome};
use crate::client::request;
use crate::membership::Edge;
use crate::snapshot::Snapshot;
use crate::storage::Write;
use crate::types::{ClientId, LogIndex, NodeId, RequestNumber, WriteId};

/// A reusable buffer of effects.
#[derive(Clone, Debug)]
pub struct Effects<M, H, E> {
    effects: Vec<Effect<M, H, E>>,
    keeps_events: bool,
    keeps_evaluations: bool,
}

impl<M, H, E> Default for Effects<M, H, E> {
    fn default() -> Self {
        Self { effects: Vec::new(), keeps_events: false, keeps_evaluations: false }
    }
}

impl<M, H, E> Effects<M, H, E> {
    /// Creates an empty buffer that discards events (`Effect::Note`).
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty buffer that keeps events (`Effect::Note`).
    #[must_use]
    pub fn listening() -> Self {
        Self { keeps_events: true, ..Self::default() }
    }

    /// Creates an empty buffer with the same settings, for a protocol that is nested in another.
    #[must_use]
    pub fn empty_like<N, I, F>(&self) -> Effects<N, I, F> {
        Effects { effects: Vec::new(), keeps_events: self.keeps_events, keeps_evaluations: self.keeps_evaluations }
    }

    /// Reserves capacity first, so that the effect is constructed in place. `Vec::push` would copy it, and the copy
    /// would stall on the stores that built it. Used only on the commit path, because a plain push generates less code.
    #[inline(always)]
    fn push_in_place(&mut self, effect: impl FnOnce() -> Effect<M, H, E>) {
        self.effects.extend(core::iter::once_with(effect));
    }

    /// Queues a message. If the message depends on state that is not yet durable, `after` must identify that write.
    #[inline]
    pub fn send(&mut self, to: NodeId, message: M, after: Option<WriteId>) {
        self.push_in_place(|| Effect::Send { to, message, after });
    }

    /// Queues a write. The closure lets it be constructed in place.
    #[inline]
    pub fn write(&mut self, write: impl FnOnce() -> Write<H>) {
        self.push_in_place(|| Effect::Write(write()));
    }

    /// Queues the application of committed entries.
    #[inline]
    pub fn apply(&mut self, from: LogIndex, through: LogIndex) {
        self.push_in_place(|| Effect::Apply { from, through });
    }

    /// Requests a snapshot of the current state.
    #[inline]
    pub fn snapshot(&mut self, index: LogIndex) {
        self.effects.push(Effect::Snapshot { index });
    }

    /// Requests the current state as a tree. See [`Effect::Checkpoint`].
    pub fn checkpoint(&mut self, index: LogIndex, is_final: bool) {
        self.effects.push(Effect::Checkpoint { index, is_final });
    }

    /// Requests that a snapshot's file be prepared in the background.
    pub fn stage(&mut self, snapshot: Arc<Snapshot>) {
        self.effects.push(Effect::Stage(snapshot));
    }

    /// Requests that the state be replaced with the durable snapshot.
    #[inline]
    pub fn restore(&mut self, index: LogIndex) {
        self.effects.push(Effect::Restore { index });
    }

    /// Requests a snapshot of the key ranges that `edge` subscribes to.
    pub fn project(&mut self, index: LogIndex, edge: Arc<Edge>) {
        self.effects.push(Effect::Project { index, edge });
    }

    /// Queues a response to a client.
    #[inline]
    pub fn respond(&mut self, client: ClientId, number: RequestNumber, outcome: Outcome) {
        // A replica that submits a request sees the outcome in its own log, so it needs no response.
        if !request::is_node(client) {
            self.push_in_place(|| Effect::Respond { client, number, outcome });
        }
    }

    /// Queues a read of the state machine.
    #[inline]
    pub fn read(&mut self, request: ReadRequest, index: LogIndex, consistency: ReadConsistency) {
        self.effects.push(Effect::Read { request, index, consistency });
    }

    /// Queues an event. The closure runs only if the buffer keeps events.
    #[inline]
    pub fn note(&mut self, event: impl FnOnce() -> E) {
        if self.keeps_events {
            self.effects.push(Effect::Note(event()));
        }
    }

    /// Sets whether the buffer keeps the reports of [`explain!`](crate::explain). Off by default.
    #[inline]
    pub fn set_explaining(&mut self, keeps_evaluations: bool) {
        self.keeps_evaluations = keeps_evaluations;
    }

    /// Whether the buffer keeps the reports of [`explain!`](crate::explain).
    #[inline]
    #[must_use]
    pub fn is_explaining(&self) -> bool {
        self.keeps_evaluations
    }

    /// Queues the result of a rule. Handlers call this through [`explain!`](crate::explain).
    #[cold]
    #[inline(never)]
    pub fn explain(&mut self, rule: &'static str, outcome: RuleOutcome, operands: &[Operand]) {
        self.evaluated(Evaluation { rule: rule.into(), outcome, operands: operands.to_vec() });
    }

    /// Adds a node to the operands of the rule that was just queued.
    #[cold]
    #[inline(never)]
    pub fn explain_node(&mut self, node: NodeId) {
        if let Some(Effect::Evaluated(evaluation)) = self.effects.last_mut() {
            evaluation.operands.push(node.into());
        }
    }

    /// Queues an evaluation, such as one of a nested protocol.
    pub fn evaluated(&mut self, evaluation: Evaluation) {
        self.effects.push(Effect::Evaluated(evaluation));
    }

    /// Queues a response to an operator.
    pub fn respond_to_operator(&mut self, response: OperatorResponse) {
        self.effects.push(Effect::RespondToOperator(response));
    }

    /// Halts the node with the message `invariant` if `holds` is false. Returns `holds`.
    #[inline]
    pub fn check(&mut self, holds: bool, invariant: &'static str) -> bool {
        if !holds {
            self.fatal(invariant);
        }
        holds
    }

    /// Halts the node like a failed [`check`](Self::check), in a branch that `invariant` rules out.
    #[cold]
    pub fn fatal(&mut self, invariant: &'static str) {
        self.effects.push(Effect::Fatal(invariant));
    }

    /// Halts the node, because its state at `index` differs from the checkpoint that a quorum signed.
    pub fn diverged(&mut self, index: LogIndex) {
        self.effects.push(Effect::Diverged(index));
    }

    /// Removes the effects in order. The buffer keeps its capacity.
    pub fn drain(&mut self) -> std::vec::Drain<'_, Effect<M, H, E>> {
        self.effects.drain(..)
    }

    /// The effects in order, for a protocol that wraps another one.
    #[doc(hidden)]
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Effect<M, H, E>> {
        self.effects.iter_mut()
    }

    /// The effects so far.
    #[must_use]
    pub fn as_slice(&self) -> &[Effect<M, H, E>] {
        &self.effects
    }

    /// Whether the buffer is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.effects.is_empty()
    }
}
