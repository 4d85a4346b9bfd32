//! Client operation histories, as recorded by Jepsen and Porcupine, and their conversion to spans.

use crate::{Check, LaneId, LineId, SpanKind, Timestamp};

use super::draft::{Draft, truncated};
use super::linearizability;

/// One operation of a client.
pub(crate) struct Operation {
    pub(crate) lane: LaneId,
    pub(crate) process: u64,
    /// The display text, such as `write 3`.
    pub(crate) text: String,
    /// The register, if there are several.
    pub(crate) key: Option<String>,
    /// `None` if this is not a register operation.
    pub(crate) action: Option<Action>,
    pub(crate) outcome: Outcome,
    pub(crate) call: HistoryEvent,
    /// The response; `None` if the operation is still pending at the end of the history.
    pub(crate) response: Option<HistoryEvent>,
}

impl Operation {
    /// Returns the lines of the invocation and of the response.
    pub(crate) fn lines(&self) -> Vec<LineId> {
        let mut lines = vec![self.call.line];
        if let Some(response) = self.response
            && response.line != self.call.line
        {
            lines.push(response.line);
        }
        lines
    }

    /// Adds the operation as a span. An operation without a response lasts until `end`.
    pub(crate) fn add_to(&self, draft: &mut Draft<'_>, end: Timestamp) {
        let kind = match self.outcome {
            Outcome::Done => SpanKind::Done,
            Outcome::Failed => SpanKind::Failed,
            Outcome::Unknown => SpanKind::Indefinite,
        };
        let times = (self.call.at, self.response.map_or(end, |response| response.at));
        draft.add_span(self.lane, times, kind, &self.text, self.lines());
    }
}

/// An invocation or a response.
#[derive(Clone, Copy)]
pub(crate) struct HistoryEvent {
    /// The position among all invocations and responses. The checker uses this order, not the timestamps.
    pub(crate) order: u64,
    pub(crate) at: Timestamp,
    pub(crate) line: LineId,
}

/// The value of an unset register. All other values are also stored as EDN text.
pub(crate) const NIL: &str = "nil";

/// An operation on a register.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Action {
    Read(String),
    Write(String),
    /// Compare-and-set: the expected value and the new value.
    Cas(String, String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    /// The operation had no effect.
    Failed,
    /// The operation may take effect at any time after its invocation, or never.
    Unknown,
}

/// The operations in invocation order, and a draft analysis with their lanes, lines and faults.
pub(crate) struct History<'a> {
    pub(crate) draft: Draft<'a>,
    pub(crate) operations: Vec<Operation>,
    /// False if a corrupt part was skipped. A write may then be missing, so a violation is inconclusive.
    pub(crate) is_complete: bool,
}

impl<'a> History<'a> {
    /// Returns the time of the last invocation or response.
    pub(crate) fn end_time(&self) -> Timestamp {
        self.operations.iter().map(|operation| operation.response.unwrap_or(operation.call).at).max().unwrap_or(0)
    }

    /// Adds the operations to the draft and checks linearizability. `client_noun` is the format's term for a client.
    pub(crate) fn into_checked_draft(mut self, client_noun: &str) -> Draft<'a> {
        let end = self.end_time();
        for operation in &self.operations {
            operation.add_to(&mut self.draft, end);
        }
        match self.operations.iter().find(|operation| operation.action.is_none()) {
            Some(unsupported) => {
                let text = format!(
                    "The history was not checked: \"{}\" is not a register read, write or compare-and-set. Use a \
                     checker that supports this workload, such as Elle or Porcupine.",
                    truncated(&unsupported.text)
                );
                let name = linearizability::NAME.into();
                let lines = unsupported.lines();
                self.draft.analysis.checks.insert(0, Check { name, holds: None, text, at: None, lines });
            }
            None if self.operations.is_empty() => {}
            None => {
                let mut check = linearizability::check(&self.operations, client_noun);
                if check.holds == Some(false) && !self.is_complete {
                    check.holds = None;
                    check.text += " A skipped corrupt entry may explain this.";
                }
                self.draft.analysis.checks.insert(0, check);
            }
        }
        self.draft
    }
}
