//! States how much each check has compared, or why it could not run.

use quorumscope_maelstrom::Field;

use crate::Check;
use crate::time::pluralize;

/// The work of one check on one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coverage {
    /// The name of the check.
    pub check: &'static str,
    /// The number of items that the check has compared. If it is 0, the check says nothing about the run.
    pub compared: usize,
    /// The noun for one such item.
    pub unit: &'static str,
    /// The reason if `compared` is 0.
    pub obstacle: Obstacle,
}

/// Why a check had nothing to compare. Later variants mean that the check came closer to running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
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
        match self.obstacle {
            _ if self.compared > 0 => pluralize(self.compared, self.unit),
            Obstacle::NoMessages => "the nodes sent each other no messages".into(),
            Obstacle::MissingField(field) => {
                format!("found no {0}; if this is Raft, put {0} = \"YOUR_NAME\" in a file for --fields", field.name())
            }
            Obstacle::UnmatchedMapping(field) => {
                format!("no message has the name that --fields gives for {}", field.name())
            }
            Obstacle::EndedEarly => "the run ended early".into(),
            Obstacle::NotExercised(text) => text.into(),
        }
    }
}

impl Evaluation {
    /// Whether the check neither failed nor compared anything.
    pub(super) fn is_vacuous(&self) -> bool {
        self.coverage.compared == 0 && self.check.at.is_none()
    }
}
