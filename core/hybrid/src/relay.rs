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
use super::{Effects, Hybrid, PartEvent};

/// An inner protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Rounds,
    Opening,
    Bft,
}

/// Maps a replica's writes to the inner protocols that issued them.
#[derive(Clone, Debug)]
pub(super) struct WriteMap {
    incarnation: Incarnation,
    issued: u64,
    completed: u64,
    /// The latest write of any PBFT instance after an opening, including one that has ended.
    last_by_bft: u64,
    /// Pending writes of the inner protocols, as (outer sequence number, protocol, inner sequence number). Writes
    /// issued by `Hybrid` itself are not listed.
    outstanding: VecDeque<(u64, Part, u64)>,
}

impl WriteMap {
    pub(super) fn new(incarnation: Incarnation) -> Self {
        Self { incarnation, issued: 0, completed: 0, last_by_bft: 0, outstanding: VecDeque::new() }
    }

    fn write_id(&self, sequence: u64) -> WriteId {
        WriteId { incarnation: self.incarnation, sequence }
    }

    pub(super) fn issue(&mut self) -> WriteId {
        self.issued += 1;
        self.write_id(self.issued)
    }

    /// Discards the pending writes of inner protocols that have ended.
    pub(super) fn forget(&mut self) {
        self.outstanding.clear();
    }

    /// The write whose completion makes all writes so far durable. `None` if they already are.
    pub(super) fn barrier(&self) -> Option<WriteId> {
        (self.issued > self.completed).then(|| self.write_id(self.issued))
    }

    /// Whether a write of [`Part::Bft`] is pending.
    pub(super) fn has_pending_bft_write(&self) -> bool {
        self.last_by_bft > self.completed
    }

    /// Whether the latest write is pending, and was issued by `part`.
    pub(super) fn is_last_by(&self, part: Part) -> bool {
        self.outstanding.back().is_some_and(|(outer, issuer, _)| *outer == self.issued && *issuer == part)
    }

    /// The outer ID for an inner protocol's write, or `None` if the write is already durable.
    fn of(&self, part: Part, write_id: WriteId) -> Option<WriteId> {
        let same = |(_, whose, sequence): &&(u64, Part, u64)| *whose == part && *sequence == write_id.sequence;
        self.outstanding.iter().find(same).map(|(outer, ..)| self.write_id(*outer))
    }

    /// Marks all writes up to `write_id` as durable. Returns the inner protocol and inner ID of each, in order.
    pub(super) fn complete(&mut self, write_id: WriteId) -> Vec<(Part, WriteId)> {
        let mut done = Vec::new();
        if write_id.incarnation != self.incarnation {
            return done;
        }
        self.completed = self.completed.max(write_id.sequence);
        while let Some((outer, part, inner)) = self.outstanding.front().copied()
            && outer <= write_id.sequence
        {
            self.outstanding.pop_front();
            done.push((part, self.write_id(inner)));
        }
        done
    }
}

/// Functions that wrap an inner protocol's messages and events in `Message` and `PartEvent`.
type Wrappers<M, E> = (fn(M) -> Message, fn(E) -> PartEvent);

impl<R: Rules> Hybrid<R> {
    /// Forwards an inner protocol's effects to the executor. `applies` is true if that protocol currently drives the
    /// state machine and serves clients.
    pub(super) fn relay<M, H, E>(
        &mut self,
        part: Part,
        mut inner: protocol::Effects<M, H, ReplicaEvent<E>>,
        applies: bool,
        (wrap, wrap_event): Wrappers<M, E>,
        store: &dyn Fn(&mut HardState, H),
        out: &mut Effects,
    ) {
        for effect in inner.as_slice() {
            if let Effect::Write(write) = effect {
                let outer = self.writes.issue().sequence;
                self.writes.outstanding.push_back((outer, part, write.write_id.sequence));
                if part == Part::Bft {
                    self.writes.last_by_bft = outer;
                }
            }
        }
        for effect in inner.drain() {
            match effect {
                Effect::Send { to, message, after } => {
                    let after = after.and_then(|write_id| self.writes.of(part, write_id));
                    self.send(to, wrap(message), after, out);
                }
                Effect::Write(write) => {
                    let Some(write_id) = self.writes.of(part, write.write_id) else { continue };
                    let mut hard = self.numbers();
                    if let Some(inner) = write.hard {
                        store(&mut hard, inner);
                    }
                    let Write { truncate, append, snapshot, compact, .. } = write;
                    let (append, hard) = (if applies { append } else { Default::default() }, Some(hard));
                    out.write(|| Write { write_id, hard, truncate, append, snapshot, compact });
                }
                Effect::Apply { from, through } if applies => out.apply(from, through),
                Effect::Snapshot { index } if applies => out.snapshot(index),
                Effect::Checkpoint { index, is_final } if applies => out.checkpoint(index, is_final),
                Effect::Stage(snapshot) if applies => out.stage(snapshot),
                Effect::Restore { index } if applies => out.restore(index),
                Effect::Project { index, edge } if applies => out.project(index, edge),
                Effect::Respond { client, number, outcome } if applies => {
                    out.respond(client, number, outcome);
                }
                Effect::Read { request, index, consistency } if applies => out.read(request, index, consistency),
                Effect::RespondToOperator(response) => out.respond_to_operator(response),
                Effect::Diverged(index) => out.diverged(index),
                Effect::Fatal(fact) => out.fatal(fact),
                Effect::Note(ReplicaEvent::Own(event)) => out.note(|| ReplicaEvent::Own(wrap_event(event))),
                Effect::Note(ReplicaEvent::Evidence(event)) => out.note(|| event.into()),
                Effect::Note(ReplicaEvent::Epoch(event)) => out.note(|| event.into()),
                Effect::Evaluated(evaluation) if applies => out.evaluated(evaluation),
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
    pub(super) fn write_numbers(&mut self, out: &mut Effects) {
        let write_id = self.writes.issue();
        let hard = HardState { opened: self.opened.clone(), ..self.numbers() };
        let append = Default::default();
        out.write(|| Write { write_id, hard: Some(hard), truncate: None, append, snapshot: None, compact: None });
    }

    /// The hard-state fields included in every write.
    pub(super) fn numbers(&self) -> HardState {
        let ended = self.bft.as_ref().and_then(|bft| bft.ended());
        let (era, convicted) = (self.era, self.convicted.clone());
        HardState { era, begun: self.bft.is_some(), held: self.held, ended, convicted, ..HardState::default() }
    }
}
