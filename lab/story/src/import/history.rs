//! The operations of clients, as Jepsen and Porcupine record them, and how they are drawn.

use crate::{At, Check, LaneId, LineId, SpanKind};

use super::draft::{Draft, cut};
use super::linearizability;

/// One operation of a client.
pub(crate) struct Operation {
    pub(crate) lane: LaneId,
    pub(crate) process: u64,
    /// As people read it: `write 3`.
    pub(crate) text: String,
    /// The register, if there are several.
    pub(crate) key: Option<String>,
    /// `None` if it is no operation on a register.
    pub(crate) action: Option<Action>,
    pub(crate) outcome: Outcome,
    pub(crate) call: Point,
    /// `None` if the history ends first.
    pub(crate) answer: Option<Point>,
}

impl Operation {
    pub(crate) fn lines(&self) -> Vec<LineId> {
        let mut lines: Vec<_> = [self.call].iter().chain(&self.answer).map(|point| point.line).collect();
        lines.dedup();
        lines
    }

    /// Without an answer it lasts until `end`.
    pub(crate) fn draw(&self, draft: &mut Draft<'_>, end: At) {
        let kind = match self.outcome {
            Outcome::Done => SpanKind::Done,
            Outcome::Failed => SpanKind::Failed,
            Outcome::Unknown => SpanKind::Indefinite,
        };
        let times = (self.call.at, self.answer.map_or(end, |answer| answer.at));
        draft.span(self.lane, times, kind, &self.text, self.lines());
    }
}

/// A call or an answer.
#[derive(Clone, Copy)]
pub(crate) struct Point {
    /// Its place among all calls and answers. The check uses this and not the time.
    pub(crate) order: u64,
    pub(crate) at: At,
    pub(crate) line: LineId,
}

/// The value of a register that has none. Other values are text in EDN, too.
pub(crate) const NIL: &str = "nil";

/// An operation on a register.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Action {
    Read(String),
    Write(String),
    /// Compare and set: from the first value to the second.
    Cas(String, String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    /// It had no effect.
    Failed,
    /// It may take effect at any time after its call, or never.
    Unknown,
}

/// The operations in the order of their calls, and the story with their lanes, lines and faults.
pub(crate) struct History<'a> {
    pub(crate) draft: Draft<'a>,
    pub(crate) operations: Vec<Operation>,
    /// False if a damaged part is left out. A write may be missing then, so a violation proves nothing.
    pub(crate) is_complete: bool,
}

impl<'a> History<'a> {
    /// The last call or answer.
    pub(crate) fn end(&self) -> At {
        self.operations.iter().map(|it| it.answer.unwrap_or(it.call).at).max().unwrap_or(0)
    }

    /// Draws the operations and checks them. `caller` is the format's word for what calls an operation.
    pub(crate) fn draw(mut self, caller: &str) -> Draft<'a> {
        let end = self.end();
        self.operations.iter().for_each(|operation| operation.draw(&mut self.draft, end));
        match self.operations.iter().find(|operation| operation.action.is_none()) {
            Some(other) => {
                let text = format!(
                    "The history is not checked: \"{}\" is no read, write or compare-and-set of a register. Give it to \
                     a checker that knows this workload, such as Elle or Porcupine.",
                    cut(&other.text)
                );
                let (name, lines) = (linearizability::NAME.into(), other.lines());
                self.draft.story.checks.insert(0, Check { name, holds: None, text, at: None, lines });
            }
            None if self.operations.is_empty() => {}
            None => {
                let mut check = linearizability::check(&self.operations, caller);
                if check.holds == Some(false) && !self.is_complete {
                    check.holds = None;
                    check.text += " A damaged entry that is left out may explain it.";
                }
                self.draft.story.checks.insert(0, check);
            }
        }
        self.draft
    }
}
