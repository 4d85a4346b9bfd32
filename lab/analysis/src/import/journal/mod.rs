//! Checks and visualizes the journal of `quorumscope test`, which records one run of a user's own program.
//!
//! [`verdict`] only runs the checks, so it is cheap enough for a search to call on every run. [`Reader`](super::Reader)
//! reads a journal file and produces the same checks together with the timeline.
//!
//! Within this module, a [`LineId`] is the index of a journal entry.

mod body;
mod build;
mod clients;
mod describe;
mod read;
mod safety;

use std::fmt;

use quorumscope_core::types::Time;
use quorumscope_lab::maelstrom::journal::{Entry, Event, Journal};

use crate::{Axis, Check, LineId, Timestamp, time};

use super::linearizability;

pub(crate) use build::open;

/// The name of the check that fails if a node exits, hangs, floods its output or writes a line that is not a message.
pub const PROTOCOL: &str = "node protocol";

/// The reason why a run failed. `Display` prints the start of a report: the check, the explanation and the evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The name of the check: [`PROTOCOL`], `election safety`, `vote uniqueness`, `leader append-only`,
    /// `log matching`, `leader completeness`, `linearizability` or `progress`.
    pub check: String,
    /// The time at which the failure becomes visible. Only `progress` depends on the rest of the run.
    pub at: Time,
    /// An explanation of the contradiction, in a few sentences.
    pub text: String,
    /// The messages or operations involved, one per line, in chronological order.
    pub evidence: Vec<String>,
}

/// The result of all checks on one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// The most severe failure. In order of priority: node misbehaviour, the earliest Raft safety violation,
    /// linearizability, progress.
    pub failure: Option<Failure>,
    /// Whether no check failed but the linearizability search exhausted its step budget.
    pub is_undecided: bool,
    /// The names of the checks that passed; empty if any failed. The Raft checks run only if Raft messages are
    /// recognized.
    pub held: Vec<String>,
}

/// Checks a run.
pub fn verdict(journal: &Journal) -> Verdict {
    let (entries, mut verdict) = (&journal.entries, Verdict::default());
    for Check { name, holds, text, at, mut lines } in checks(entries, &body::read(entries), true) {
        match holds {
            Some(true) => verdict.held.push(name),
            None => verdict.is_undecided |= name == linearizability::NAME,
            Some(false) => {
                lines.sort_unstable();
                let evidence = lines.iter().filter_map(|line| describe::evidence(entries, line.0 as usize)).collect();
                let failure = Failure { check: name, at: Time(at.unwrap_or(0).unsigned_abs()), text, evidence };
                return Verdict { failure: Some(failure), ..Verdict::default() };
            }
        }
    }
    verdict
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let head = format!("Violated: {}, at {}.", self.check, time::format(Axis::Elapsed, point(self.at)));
        f.write_str(&crate::report::finding(&head, &self.text, &self.evidence))
    }
}

/// Returns all checks, most severe first. The client checks are evaluated lazily.
fn checks<'a>(
    entries: &'a [Entry],
    raft: &[body::RaftMessage<'_>],
    is_complete: bool,
) -> impl Iterator<Item = Check> + use<'a> {
    let of_clients = std::iter::once_with(move || clients::checks(entries, is_complete)).flatten();
    misbehaviour(entries).into_iter().chain(safety::checks(entries, raft)).chain(of_clients)
}

fn misbehaviour(entries: &[Entry]) -> Option<Check> {
    (0..).zip(entries).find_map(|(index, entry)| {
        let Event::Misbehaviour { text, .. } = &entry.event else { return None };
        let (at, lines) = (Some(point(entry.at)), vec![LineId(index)]);
        Some(Check { name: PROTOCOL.into(), holds: Some(false), text: text.clone(), at, lines })
    })
}

fn point(time: Time) -> Timestamp {
    Timestamp::try_from(time.0).unwrap_or(Timestamp::MAX)
}
