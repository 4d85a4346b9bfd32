//! Translation between the inner protocols and the executor.
//!
//! Each inner protocol has its own write IDs, messages and hard state. This module maps them to those of `Hybrid`
//! and back. Only the protocol of the current phase applies entries and responds to clients.

use std::collections::VecDeque;

use quorumscope_base::protocol::{self, Effect};
use quorumscope_base::rules::Rules;
use quorumscope_base::storage::Write;
use quorumscope_base::types::{Incarnation, WriteId};
use quorumscope_bft::ReplicaEvent;

use super::hard::HardState;
use super::message::Message;
use super::{Effects, Hybrid, InnerEvent};

/// An inner protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InnerProtocol {
    Rounds,
    Opening,
    Bft,
}

/// A write of an inner protocol that is not durable yet.
#[derive(Clone, Copy, Debug)]
struct PendingWrite {
    /// The write's sequence number in `Hybrid`.
    outer_sequence: u64,
    issuer: InnerProtocol,
    /// The write's sequence number in `issuer`.
    inner_sequence: u64,
}

/// Maps a replica's writes to the inner protocols that issued them.
#[derive(Clone, Debug)]
pub(super) struct WriteMap {
    incarnation: Incarnation,
    last_issued: u64,
    last_completed: u64,
    /// The latest write of any PBFT instance after an opening, including one that has ended.
    last_bft_write: u64,
    /// Pending writes of the inner protocols, oldest first. Writes issued by `Hybrid` itself are not listed.
    pending_writes: VecDeque<PendingWrite>,
}

impl WriteMap {
    pub(super) fn new(incarnation: Incarnation) -> Self {
        Self { incarnation, last_issued: 0, last_completed: 0, last_bft_write: 0, pending_writes: VecDeque::new() }
    }

    fn write_id(&self, sequence: u64) -> WriteId {
        WriteId { incarnation: self.incarnation, sequence }
    }

    pub(super) fn issue(&mut self) -> WriteId {
        self.last_issued += 1;
        self.write_id(self.last_issued)
    }

    /// Allocates an outer ID for the write `inner_id` of `issuer`.
    fn register(&mut self, issuer: InnerProtocol, inner_id: WriteId) {
        let outer_sequence = self.issue().sequence;
        self.pending_writes.push_back(PendingWrite { outer_sequence, issuer, inner_sequence: inner_id.sequence });
        if issuer == InnerProtocol::Bft {
            self.last_bft_write = outer_sequence;
        }
    }

    /// Discards the pending writes of inner protocols that have ended.
    pub(super) fn discard_pending(&mut self) {
        self.pending_writes.clear();
    }

    /// The write whose completion makes all writes so far durable. `None` if they already are.
    pub(super) fn barrier(&self) -> Option<WriteId> {
        if self.last_issued > self.last_completed { Some(self.write_id(self.last_issued)) } else { None }
    }

    /// Whether a write of [`InnerProtocol::Bft`] is pending.
    pub(super) fn has_pending_bft_write(&self) -> bool {
        self.last_bft_write > self.last_completed
    }

    /// Whether the latest write is pending, and was issued by `issuer`.
    pub(super) fn is_last_write_from(&self, issuer: InnerProtocol) -> bool {
        self.pending_writes
            .back()
            .is_some_and(|write| write.outer_sequence == self.last_issued && write.issuer == issuer)
    }

    /// The outer ID for an inner protocol's write, or `None` if the write is already durable.
    fn outer_id(&self, issuer: InnerProtocol, inner_id: WriteId) -> Option<WriteId> {
        let write = self
            .pending_writes
            .iter()
            .find(|write| write.issuer == issuer && write.inner_sequence == inner_id.sequence)?;
        Some(self.write_id(write.outer_sequence))
    }

    /// Marks all writes up to `write_id` as durable. Returns the inner protocol and inner ID of each, in order.
    pub(super) fn complete(&mut self, write_id: WriteId) -> Vec<(InnerProtocol, WriteId)> {
        if write_id.incarnation != self.incarnation {
            return Vec::new();
        }
        self.last_completed = self.last_completed.max(write_id.sequence);

        let mut durable = Vec::new();
        while let Some(write) = self.pending_writes.pop_front_if(|write| write.outer_sequence <= write_id.sequence) {
            durable.push((write.issuer, self.write_id(write.inner_sequence)));
        }
        durable
    }
}

/// Functions that wrap an inner protocol's messages and events in `Message` and `InnerEvent`.
type Wrappers<M, E> = (fn(M) -> Message, fn(E) -> InnerEvent);

impl<R: Rules> Hybrid<R> {
    /// Forwards an inner protocol's effects to the executor. `is_current` is true if that protocol currently drives the
    /// state machine and serves clients.
    pub(super) fn relay_effects<M, H, E>(
        &mut self,
        issuer: InnerProtocol,
        mut effects: protocol::Effects<M, H, ReplicaEvent<E>>,
        is_current: bool,
        (wrap_message, wrap_event): Wrappers<M, E>,
        store_hard: &dyn Fn(&mut HardState, H),
        out: &mut Effects,
    ) {
        // A message can precede the write that it waits for, so register the writes first.
        for effect in effects.as_slice() {
            if let Effect::Write(write) = effect {
                self.writes.register(issuer, write.write_id);
            }
        }

        for effect in effects.drain() {
            match effect {
                Effect::Send { to, message, after } => {
                    let after = after.and_then(|write_id| self.writes.outer_id(issuer, write_id));
                    self.send(to, wrap_message(message), after, out);
                }
                Effect::Write(write) => {
                    let Some(write_id) = self.writes.outer_id(issuer, write.write_id) else { continue };
                    let mut hard = self.common_hard_state();
                    if let Some(inner_hard) = write.hard {
                        store_hard(&mut hard, inner_hard);
                    }
                    let Write { truncate, append, snapshot, compact, .. } = write;
                    let append = if is_current { append } else { Default::default() };
                    out.write(|| Write { write_id, hard: Some(hard), truncate, append, snapshot, compact });
                }
                Effect::Apply { from, through } if is_current => out.apply(from, through),
                Effect::Snapshot { index } if is_current => out.snapshot(index),
                Effect::Checkpoint { index, is_final } if is_current => out.checkpoint(index, is_final),
                Effect::Stage(snapshot) if is_current => out.stage(snapshot),
                Effect::Restore { index } if is_current => out.restore(index),
                Effect::Project { index, edge } if is_current => out.project(index, edge),
                Effect::Respond { client, number, outcome } if is_current => {
                    out.respond(client, number, outcome);
                }
                Effect::Read { request, index, consistency } if is_current => out.read(request, index, consistency),
                Effect::RespondToOperator(response) => out.respond_to_operator(response),
                Effect::Diverged(index) => out.diverged(index),
                Effect::Fatal(invariant) => out.fatal(invariant),
                Effect::Note(ReplicaEvent::Own(event)) => out.note(|| ReplicaEvent::Own(wrap_event(event))),
                Effect::Note(ReplicaEvent::Evidence(event)) => out.note(|| event.into()),
                Effect::Note(ReplicaEvent::Epoch(event)) => out.note(|| event.into()),
                Effect::Evaluated(evaluation) if is_current => out.evaluated(evaluation),
                Effect::Evaluated(_)
                | Effect::Apply { .. }
                | Effect::Snapshot { .. }
                | Effect::Checkpoint { .. }
                | Effect::Stage(_)
                | Effect::Restore { .. }
                | Effect::Project { .. }
                | Effect::Respond { .. }
                | Effect::Read { .. } => {}
            }
        }
    }

    /// Persists the era, the phase and the convictions.
    pub(super) fn persist_phase(&mut self, out: &mut Effects) {
        let write_id = self.writes.issue();
        let hard = HardState { opened: self.opening_decision.clone(), ..self.common_hard_state() };
        let append = Default::default();
        out.write(|| Write { write_id, hard: Some(hard), truncate: None, append, snapshot: None, compact: None });
    }

    /// The hard-state fields included in every write.
    pub(super) fn common_hard_state(&self) -> HardState {
        HardState {
            era: self.era,
            begun: self.bft.is_some(),
            held: self.awaits_snapshot,
            ended: self.bft.as_ref().and_then(|bft| bft.ended()),
            convicted: self.convicted.clone(),
            ..HardState::default()
        }
    }
}
