//! The hook that turns effects into records.

use super::Clock;
use crate::entry::{EntryKind, EntryRef};
use crate::executor::{ApplyHook, Hook, LogApplier, StopReason};
use crate::machine::InvalidSnapshot;
use crate::membership::Membership;
use crate::protocol::{ApplyResult, Effect, EffectOf};
use crate::record::{self, Body, DropReason, Record, Recordable};
use crate::snapshot::{LogBase, Snapshot};
use crate::types::{LogIndex, MonoTime, NodeId, Now, RecordId, TimeDelta};

/// The [`Hook`] of a [`RecordingExecutor`](super::RecordingExecutor) node.
#[derive(Debug)]
pub struct Recorder<C> {
    /// The records that the caller has not taken yet.
    pub records: Vec<Record>,
    /// The start and end time of the last apply.
    pub applying: (MonoTime, MonoTime),
    /// The start and end time of the last snapshot restore, until the caller takes them.
    pub restoring: Option<(MonoTime, MonoTime)>,
    pub(super) node: NodeId,
    pub(super) clock: C,
    /// The last reading of the clock.
    pub(super) last_reading: MonoTime,
    /// How far an operator has advanced the node's clock beyond `last_reading`.
    pub(super) clock_offset: TimeDelta,
    /// Whether recording is enabled. Recording costs more than running the protocol.
    pub(super) is_recording: bool,
    pub(super) sequence: u64,
    /// The first record of the current step.
    pub(super) cause: Option<RecordId>,
    pub(super) applier: LiveApplier,
    /// Whether any configuration has included an edge. Once set, proposals are tagged.
    pub(super) tags_proposals: bool,
}

/// The [`ApplyHook`] of a live node, without the records.
#[derive(Clone, Copy, Debug)]
pub struct LiveApplier {
    /// The last entry in the log at startup. No client of this process waits for the results of entries up to it.
    pub(super) last_replayed: LogBase,
}

impl<C: Clock> Recorder<C> {
    pub(super) fn read_clock(&mut self) -> Now {
        let now = self.clock.now();
        self.last_reading = self.last_reading.max(now.mono);
        Now { mono: self.last_reading + self.clock_offset, wall: now.wall }
    }

    pub(super) fn record(&mut self, cause: Option<RecordId>, body: Body) -> RecordId {
        self.record_with(cause, || body)
    }

    /// Records an event caused by the current step.
    pub(super) fn record_effect(&mut self, body: impl FnOnce() -> Body) -> RecordId {
        self.record_with(self.cause, body)
    }

    /// Allocates a record id, and builds the record only if recording is enabled.
    fn record_with(&mut self, cause: Option<RecordId>, body: impl FnOnce() -> Body) -> RecordId {
        self.sequence += 1;
        let id = RecordId { origin: self.node, sequence: self.sequence };
        if self.is_recording {
            let at = self.clock.global(self.last_reading);
            let node = Some(self.node);
            let mono = self.last_reading + self.clock_offset;
            self.records.push(Record { id, cause, at, node, mono, body: body(), evaluations: Vec::new() });
        }
        id
    }
}

impl<P: Recordable, C: Clock, M: LogApplier> Hook<P, M> for Recorder<C> {
    fn on_effect(&mut self, effect: &EffectOf<P>) -> RecordId {
        match effect {
            Effect::Send { to, message, after } => {
                return self.record_effect(|| Body::Sent { to: *to, message: message.clone().into(), after: *after });
            }
            &Effect::Respond { client, number, ref outcome } => {
                return self.record_effect(|| Body::ResponseSent { client, number, outcome: outcome.clone() });
            }
            Effect::Write(write) => {
                self.tags_proposals |= write.append.iter().any(|entry| has_edges(entry));
                self.record_effect(|| Body::WriteBegan(write.without_snapshot_data()));
            }
            Effect::Note(event) => _ = self.record_effect(|| Body::Event(event.clone().into())),
            Effect::Evaluated(evaluation) => {
                record::attach_evaluation(&mut self.records, self.cause.unwrap_or_default(), evaluation.clone());
            }
            Effect::Apply { .. } => self.applying.0 = self.clock.now().mono,
            Effect::Snapshot { .. }
            | Effect::Checkpoint { .. }
            | Effect::Stage(_)
            | Effect::Restore { .. }
            | Effect::Project { .. }
            | Effect::Read { .. }
            | Effect::RespondToOperator(_)
            | Effect::Diverged(_)
            | Effect::Fatal(_) => {}
        }
        RecordId::default()
    }

    fn cause(&self) -> RecordId {
        self.cause.unwrap_or_default()
    }

    fn on_sent(&mut self, message: RecordId) {
        self.record_effect(|| Body::Departed { message, arrives: None, duplicate: false });
    }

    fn on_dropped(&mut self, message: RecordId) {
        self.record_effect(|| Body::Dropped { message, reason: DropReason::Loss });
    }

    fn on_applied(&mut self, through: LogIndex, machine: &M) {
        self.applying.1 = self.clock.now().mono;
        self.record_effect(|| applied_record(through, machine));
    }

    fn on_halted(&mut self, reason: &StopReason) {
        self.record_effect(|| Body::Halted { fault: reason.fault() });
    }
}

impl<M: LogApplier> ApplyHook<M> for LiveApplier {
    /// Discards the results of the entries that are replayed at startup, which could be larger than the log.
    fn needs_result(&self, entry: &EntryRef<'_>) -> bool {
        entry.index > self.last_replayed.index || entry.term > self.last_replayed.term
    }

    fn restore(&mut self, machine: &mut M, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        machine.install(snapshot)
    }
}

impl<C: Clock, M: LogApplier> ApplyHook<M> for Recorder<C> {
    fn apply(&mut self, machine: &mut M, entry: EntryRef<'_>) -> Option<ApplyResult> {
        self.applier.apply(machine, entry)
    }

    fn restore(&mut self, machine: &mut M, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        let started = self.clock.now().mono;
        self.applier.restore(machine, snapshot)?;
        self.restoring = Some((started, self.clock.now().mono));
        self.record_effect(|| applied_record(snapshot.meta.index, machine));
        Ok(())
    }
}

/// Builds the `AppliedThrough` record for this state.
pub(super) fn applied_record(through: LogIndex, machine: &impl LogApplier) -> Body {
    Body::AppliedThrough { through, state: machine.recorded_digest() }
}

/// Whether an entry is a configuration with edges.
pub(super) fn has_edges(entry: EntryRef<'_>) -> bool {
    entry.kind == EntryKind::Configuration
        && Membership::decode(entry.payload).is_some_and(|members| !members.edges.is_empty())
}
