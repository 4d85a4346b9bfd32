//! Checks and draws the journal of `quorumscope test`: one run of a user's own program.
//!
//! [`verdict`] judges a journal and draws nothing, so a search can call it for every run. [`Reader`](super::Reader)
//! reads a journal's file, and gives the same checks with the picture.
//!
//! Within this module a [`LineId`] is the index of a journal's entry.

mod body;
mod clients;
mod describe;
mod draw;
mod read;
mod safety;

use std::fmt;

use quorumscope_core::types::Time;
use quorumscope_lab::guest::journal::{Entry, Event, Journal};

use crate::{At, Axis, Check, LineId, time};

use super::linearizability;

pub(crate) use draw::open;

/// The name of the check that fails if a node exits, hangs, floods, or writes a line that is no message.
pub const PROTOCOL: &str = "node protocol";

/// Why a run failed. Its `Display` is the beginning of a report: the check, the sentences and the evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The name of the check: [`PROTOCOL`], `election safety`, `vote uniqueness`, `leader append-only`,
    /// `log matching`, `leader completeness`, `linearizability` or `progress`.
    pub check: String,
    /// When the run shows the failure. Only `progress` needs the rest of the run.
    pub at: Time,
    /// What contradicts what, in a few sentences.
    pub text: String,
    /// The messages or operations that show it, one line each, in the order of the run.
    pub evidence: Vec<String>,
}

/// The result of all checks on one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// A node's misbehaviour comes first, then the earliest violation of Raft's safety, then linearizability, then
    /// progress.
    pub failure: Option<Failure>,
    /// Whether nothing failed, but the search for an order of the operations ran out of steps.
    pub is_undecided: bool,
    /// The names of the checks that hold, if none fails. Those of Raft need messages that can be read as Raft's.
    pub held: Vec<String>,
}

/// Judges a run.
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

/// All checks, the gravest first. Those of the clients run only when they are asked for.
fn checks<'a>(
    entries: &'a [Entry],
    said: &[body::Said<'_>],
    is_complete: bool,
) -> impl Iterator<Item = Check> + use<'a> {
    let of_clients = std::iter::once_with(move || clients::checks(entries, is_complete)).flatten();
    misbehaviour(entries).into_iter().chain(safety::checks(entries, said)).chain(of_clients)
}

fn misbehaviour(entries: &[Entry]) -> Option<Check> {
    (0..).zip(entries).find_map(|(place, entry)| {
        let Event::Misbehaviour { text, .. } = &entry.event else { return None };
        let (at, lines) = (Some(point(entry.at)), vec![LineId(place)]);
        Some(Check { name: PROTOCOL.into(), holds: Some(false), text: text.clone(), at, lines })
    })
}

fn point(time: Time) -> At {
    At::try_from(time.0).unwrap_or(At::MAX)
}
