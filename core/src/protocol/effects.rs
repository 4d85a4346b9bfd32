//! The effect buffer.
//!
//! The executor reuses one buffer for every step.

use std::sync::Arc;

use super::{Effect, OperatorAnswer, Outcome, ReadHow, ReadRequest};
use crate::client::request;
use crate::membership::Edge;
use crate::storage::Write;
use crate::types::{ClientId, LogIndex, NodeId, RequestNumber, Ticket};

/// A reused buffer of effects.
#[derive(Clone, Debug)]
pub struct Effects<M, H, E> {
    list: Vec<Effect<M, H, E>>,
    listening: bool,
    immediate: bool,
}

impl<M, H, E> Default for Effects<M, H, E> {
    fn default() -> Self {
        Self { list: Vec::new(), listening: false, immediate: false }
    }
}

impl<M, H, E> Effects<M, H, E> {
    /// An empty buffer that drops notes.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty buffer that keeps notes.
    #[must_use]
    pub fn listening() -> Self {
        Self { listening: true, ..Self::default() }
    }

    /// An empty buffer for an executor that carries out what a step writes, applies and restores at once: before it
    /// sends, answers, or steps again. All of that counts as done when the step ends and is not reported, save for the
    /// results that clients wait for, by [`Input::Applied`](super::Input::Applied).
    #[must_use]
    pub fn immediate() -> Self {
        Self { immediate: true, ..Self::default() }
    }

    /// An empty buffer for the same executor, for a protocol that runs inside of another one.
    #[must_use]
    pub fn alike<N, I, F>(&self) -> Effects<N, I, F> {
        Effects { list: Vec::new(), listening: self.listening, immediate: self.immediate }
    }

    /// Whether what a step asks for counts as done when the step ends.
    #[inline]
    #[must_use]
    pub fn is_immediate(&self) -> bool {
        self.immediate
    }

    /// Room is made first, so that the effect is put together where it stays: pushed as a value it would be copied,
    /// and the copy would wait for stores that have just been made. For what each commit needs; the rest is pushed
    /// as usual, which is less code.
    #[inline(always)]
    fn push(&mut self, effect: impl FnOnce() -> Effect<M, H, E>) {
        self.list.extend(core::iter::once_with(effect));
    }

    /// Queues a message that promises nothing that is not durable yet, or names the write that it waits for.
    #[inline]
    pub fn send(&mut self, to: NodeId, message: M, after: Option<Ticket>) {
        self.push(|| Effect::Send { to, message, after });
    }

    /// Queues a write, which is put together where it stays.
    #[inline]
    pub fn write(&mut self, write: impl FnOnce() -> Write<H>) {
        self.push(|| Effect::Write(write()));
    }

    /// Queues the application of committed entries.
    #[inline]
    pub fn apply(&mut self, from: LogIndex, through: LogIndex) {
        self.push(|| Effect::Apply { from, through });
    }

    /// Asks for a snapshot of the state as it is now.
    #[inline]
    pub fn snapshot(&mut self, index: LogIndex) {
        self.list.push(Effect::Snapshot { index });
    }

    /// Replaces the state with the durable snapshot.
    #[inline]
    pub fn restore(&mut self, index: LogIndex) {
        self.list.push(Effect::Restore { index });
    }

    /// Asks for a snapshot of a part of the state as it is now.
    pub fn project(&mut self, index: LogIndex, edge: Arc<Edge>) {
        self.list.push(Effect::Project { index, edge });
    }

    /// Queues an answer to a client.
    #[inline]
    pub fn answer(&mut self, client: ClientId, number: RequestNumber, outcome: Outcome) {
        // Replicas that ask like clients see by themselves what comes of it.
        if !request::is_node(client) {
            self.push(|| Effect::Answer { client, number, outcome });
        }
    }

    /// Queues a read of the state machine.
    #[inline]
    pub fn read(&mut self, request: ReadRequest, index: LogIndex, how: ReadHow) {
        self.list.push(Effect::Read { request, index, how });
    }

    /// Notes an event; the closure runs only if the buffer keeps notes.
    #[inline]
    pub fn note(&mut self, event: impl FnOnce() -> E) {
        if self.listening {
            self.list.push(Effect::Note(event()));
        }
    }

    /// Queues an answer to an operator.
    pub fn answer_operator(&mut self, answer: OperatorAnswer) {
        self.list.push(Effect::AnswerOperator(answer));
    }

    /// Halts the node where one fact of ours does not hold. Returns whether it holds.
    #[inline]
    pub fn check(&mut self, holds: bool, fact: &'static str) -> bool {
        if !holds {
            self.list.push(Effect::Broken(fact));
        }
        holds
    }

    /// Takes the effects in order and leaves the buffer empty with its memory.
    pub fn drain(&mut self) -> std::vec::Drain<'_, Effect<M, H, E>> {
        self.list.drain(..)
    }

    /// The effects in order, for a protocol that wraps another one.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Effect<M, H, E>> {
        self.list.iter_mut()
    }

    /// The effects so far.
    #[must_use]
    pub fn as_slice(&self) -> &[Effect<M, H, E>] {
        &self.list
    }

    /// Whether the buffer is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }
}
