//! Numbering and collection of records.
//!
//! Every record is assigned a sequence number, even if recording is off. Messages are identified by their send record,
//! so a command must refer to the same message in every replay.

use quorumscope_core::protocol::Evaluation;
use quorumscope_core::record::{self, Body, Record};
use quorumscope_core::types::{MonoTime, NodeId, RecordId, Time};

/// How much a simulation records. Each level includes the previous ones. None affects the run or its record ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordingLevel {
    /// Nothing.
    Off,
    /// Enough for a summary, but not for a view. Routine traffic and writes are omitted, and a status has only the role
    /// and the term.
    Outline,
    /// All records, without evaluations.
    Records,
    /// All records, with the evaluations for the debugger. This is the default.
    Evaluations,
}

/// The time, cause and node of a record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    /// Global time.
    pub(crate) at: Time,
    /// The record that caused this one.
    pub(crate) cause: Option<RecordId>,
    /// The node, and the reading of its clock.
    pub(crate) node: Option<(NodeId, MonoTime)>,
}

/// Numbers records, and stores them if recording is on.
#[derive(Clone, Debug)]
pub(crate) struct Recorder {
    level: RecordingLevel,
    sequence: u64,
    records: Vec<Record>,
}

impl Recorder {
    /// Creates a recorder with recording on.
    pub(crate) fn new() -> Self {
        Self { level: RecordingLevel::Evaluations, sequence: 0, records: Vec::new() }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.level != RecordingLevel::Off
    }

    pub(crate) fn level(&self) -> RecordingLevel {
        self.level
    }

    /// Sets the level. Turning recording off drops the pending records.
    pub(crate) fn set_level(&mut self, level: RecordingLevel) {
        self.level = level;
        if !self.is_on() {
            self.records = Vec::new();
        }
    }

    /// Takes the records emitted since the last call.
    pub(crate) fn take(&mut self) -> Vec<Record> {
        std::mem::take(&mut self.records)
    }

    /// Returns the id of the last record, even if it was not stored.
    pub(crate) fn last_id(&self) -> RecordId {
        RecordId { origin: NodeId(0), sequence: self.sequence }
    }

    /// Consumes a sequence number without emitting a record, so that later ids stay the same.
    pub(crate) fn skip(&mut self) {
        self.sequence += 1;
    }

    /// Adds an evaluation to `step_record`, the record that began the current step.
    ///
    /// A background job reports under the record that started it. Its evaluations are dropped, because the records
    /// must not depend on whether the caller has taken that earlier one.
    pub(crate) fn attach_evaluation(&mut self, step_record: RecordId, now: Time, evaluation: Evaluation) {
        let first_current = self.records.partition_point(|record| record.at < now);
        record::attach_evaluation(&mut self.records[first_current..], step_record, evaluation);
    }

    /// Numbers a record, and builds it if recording is on.
    #[inline]
    pub(crate) fn emit(&mut self, stamp: Stamp, body: impl FnOnce() -> Body) -> RecordId {
        self.emit_at_level(RecordingLevel::Outline, stamp, body)
    }

    /// Like [`Self::emit`], for a record that an outline omits.
    #[inline]
    pub(crate) fn emit_routine(&mut self, stamp: Stamp, body: impl FnOnce() -> Body) -> RecordId {
        self.emit_at_level(RecordingLevel::Records, stamp, body)
    }

    #[inline]
    fn emit_at_level(&mut self, level: RecordingLevel, stamp: Stamp, body: impl FnOnce() -> Body) -> RecordId {
        self.sequence += 1;
        let id = self.last_id();
        if self.level >= level {
            // Long runs record nothing, so keep the recording code off their hot path.
            std::hint::cold_path();
            let (node, mono) = match stamp.node {
                Some((node, mono)) => (Some(node), mono),
                None => (None, MonoTime(0)),
            };
            self.records.push(Record {
                id,
                cause: stamp.cause,
                at: stamp.at,
                node,
                mono,
                body: body(),
                evaluations: Vec::new(),
            });
        }
        id
    }
}
