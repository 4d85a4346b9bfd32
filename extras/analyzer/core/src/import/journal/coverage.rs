//! States how much each check has compared, or why it could not run.

use quorumscope_lab::text::pluralize;
use quorumscope_maelstrom::Field;

use crate::Check;

/// The amount of data that one check has examined in one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coverage {
    /// The name of the check.
    pub check: &'static str,
    /// The number of items that the check has compared. If it is 0, the check says nothing about the run.
    pub compared: usize,
    /// The noun for one such item.
    pub unit: &'static str,
    /// Why the check did not run. Only valid if `compared` is 0.
    pub skip_reason: SkipReason,
}

/// Why a check had nothing to compare. Later variants mean that the check came closer to running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SkipReason {
    /// The run was stopped, or the journal is truncated.
    EndedEarly,
    /// The nodes sent each other no messages.
    NoMessages,
    /// No message of the relevant type has this field under a known name.
    MissingField(Field),
    /// No such message has this field under its mapped name either.
    UnmatchedMapping(Field),
    /// The run did not reach the necessary situation. The text names it and says how to reach it.
    NotExercised(&'static str),
}

/// A check's result with its coverage.
pub(super) struct Evaluation {
    pub(super) check: Check,
    pub(super) coverage: Coverage,
}

impl Coverage {
    /// Returns the amount compared, such as `12 votes`, or else the reason and its remedy.
    pub fn describe(&self) -> String {
        match self.skip_reason {
            _ if self.compared > 0 => pluralize(self.compared, self.unit),
            SkipReason::NoMessages => "the nodes sent each other no messages".into(),
            SkipReason::MissingField(field) => {
                format!("found no {0}; if this is Raft, put {0} = \"YOUR_NAME\" in a file for --fields", field.name())
            }
            SkipReason::UnmatchedMapping(field) => {
                format!("no message has the name that --fields gives for {}", field.name())
            }
            SkipReason::EndedEarly => "the run ended early".into(),
            SkipReason::NotExercised(text) => text.into(),
        }
    }
}

impl Evaluation {
    /// Whether the check neither failed nor compared anything.
    pub(super) fn is_vacuous(&self) -> bool {
        self.coverage.compared == 0 && self.check.at.is_none()
    }
}
