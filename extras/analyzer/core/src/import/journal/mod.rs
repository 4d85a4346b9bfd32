//! Checks and visualizes the journal of `quorumscope test`, which records one run of a user's own program.
//!
//! [`check_run`] only runs the checks, so it is cheap enough for a search to call on every run.
//! [`Reader`](super::Reader) reads a journal file and produces the same checks together with the timeline.
//!
//! Within this module, a [`LineId`] is the index of a journal entry.

mod body;
mod build;
mod clients;
mod coverage;
mod describe;
mod fields;
mod read;
mod safety;

use std::fmt;

use quorumscope_core::internal::small_sort;
use quorumscope_core::types::Time;
use quorumscope_maelstrom::journal::{Entry, Event, Fault, Journal};
use quorumscope_maelstrom::{Field, FieldMap, RaftRequest};

use crate::{Axis, Check, LineId, Timestamp, time};

use super::history::{Action, Outcome};
use super::linearizability;

use body::MessageKind;
pub(crate) use build::read_journal;
use coverage::Evaluation;
pub use coverage::{Coverage, SkipReason};

/// The name of the check that fails if a node exits, hangs, floods its output or writes a line that is not a message.
pub const PROTOCOL: &str = "node protocol";

/// The name of the check that fails if a node cannot start again after a crash.
pub const RECOVERY: &str = "recovery";

/// The maximum number of lines about crashes in the evidence for a failure.
const MAX_CRASH_LINES: usize = 12;

/// How long before the evidence for a failure a crash still counts as related, in microseconds.
const CRASH_LOOKBACK_US: u64 = 1_000_000;

/// The reason why a run failed. `Display` prints the start of a report: the check, the explanation and the evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The name of the check: [`PROTOCOL`], [`RECOVERY`], `election safety`, `vote uniqueness`, `leader append-only`,
    /// `log matching`, `leader completeness`, `linearizability`, `majority progress` or `progress`.
    pub check: String,
    /// The time at which the failure becomes visible. Only progress depends on the rest of the run.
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
    /// Why the run has no verdict, if no check failed but the run or the linearizability search was cut short.
    pub undecided: Option<String>,
    /// The work of each check; empty if any failed.
    pub coverage: Vec<Coverage>,
    /// The number of client requests.
    pub requests: usize,
    /// The number of requests that the cluster executed and responded to in time.
    pub served: usize,
    /// The number of compare-and-set requests.
    pub cas_requests: usize,
    /// The number of those that succeeded. No check requires one to, unlike a read or a write.
    pub cas_succeeded: usize,
}

/// Checks a run.
pub fn check_run(journal: &Journal) -> Verdict {
    let entries = &journal.entries;
    let map = &journal.header.fields;
    let operations = clients::operations(entries);
    let served = operations.iter().filter(|operation| clients::is_served(entries, operation)).count();
    let cas_operations = operations.iter().filter(|operation| matches!(operation.action, Some(Action::Cas(..))));
    let mut verdict = Verdict {
        requests: operations.len(),
        served,
        cas_requests: cas_operations.clone().count(),
        cas_succeeded: cas_operations.filter(|operation| operation.outcome == Outcome::Done).count(),
        ..Verdict::default()
    };

    let mut evaluations = evaluate_node_checks(entries, &body::extract_raft_messages(entries, map), map);
    // The search for a linearization can be slow, and another failure takes precedence.
    let has_failed = |evaluation: &Evaluation| evaluation.check.holds == Some(false);
    if !evaluations.iter().any(has_failed) {
        evaluations.extend(clients::evaluate(entries, &operations, true));
    }
    if let Some(Evaluation { check, .. }) = evaluations.iter().find(|evaluation| has_failed(evaluation)) {
        verdict.failure = Some(Failure::new(entries, check));
        return verdict;
    }

    for Evaluation { check, mut coverage } in evaluations {
        if check.name == linearizability::NAME && check.holds.is_none() {
            verdict.undecided = Some(check.text);
            coverage.compared = 0;
            coverage.skip_reason = SkipReason::NotExercised("the search reached its step limit; shorten --until");
        }
        verdict.coverage.push(coverage);
    }

    for entry in entries {
        if let Event::Aborted(reason) = &entry.event {
            verdict.undecided = Some(reason.clone());
        }
    }
    verdict
}

/// Recognizes a request from a leader or a candidate in the JSON `body` of a message.
pub fn recognize_request(body: &str, map: &FieldMap) -> Option<RaftRequest> {
    let fields = fields::MessageFields::from_message(body, map);
    let term = fields.number(Field::Term)?.try_into().ok()?;
    match fields.kind()? {
        MessageKind::Append(_) | MessageKind::Heartbeat { .. } => Some(RaftRequest::Append { term }),
        MessageKind::PreVoteRequest | MessageKind::VoteRequest => Some(RaftRequest::Vote),
        MessageKind::Vote | MessageKind::Accepted | MessageKind::Rejected => None,
    }
}

impl Failure {
    fn new(entries: &[Entry], check: &Check) -> Self {
        let mut indexes: Vec<_> = check.lines.iter().map(|line| line.0 as usize).collect();
        indexes.extend(related_crashes(entries, &indexes));
        indexes.sort_unstable();
        indexes.dedup();
        Self {
            check: check.name.clone(),
            at: Time(check.at.unwrap_or(0).unsigned_abs()),
            text: check.text.clone(),
            evidence: indexes.into_iter().filter_map(|index| describe::format_entry(entries, index)).collect(),
        }
    }
}

/// Returns the crashes and data losses that may explain a failure: the first ones from a second before the evidence
/// begins, or else those of the last crash before it.
fn related_crashes(entries: &[Entry], evidence: &[usize]) -> Vec<usize> {
    let Some(first) = evidence.iter().min() else { return Vec::new() };
    let Some(last) = evidence.iter().max() else { return Vec::new() };
    let failed_node = if let Event::Misbehaviour { node, .. } = entries[*last].event { Some(node) } else { None };
    let crashes = (0..*last).filter(|index| match entries[*index].event {
        Event::Fault(Fault::Crash(node)) | Event::DataLoss { node, .. } => {
            failed_node.is_none_or(|failed_node| failed_node == node)
        }
        _ => false,
    });
    let Some(latest) = crashes.clone().next_back() else { return Vec::new() };
    let window_start = Time(entries[*first].at.0.saturating_sub(CRASH_LOOKBACK_US)).min(entries[latest].at);
    crashes.filter(|index| entries[*index].at >= window_start).take(MAX_CRASH_LINES).collect()
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let head = format!("Violated: {}, at {}.", self.check, time::format(Axis::Elapsed, to_timestamp(self.at)));
        f.write_str(&crate::report::render_finding(&head, &self.text, &self.evidence))
    }
}

/// Evaluates the checks that do not involve clients. Misbehaviour comes first, then the earliest violation.
fn evaluate_node_checks(entries: &[Entry], raft: &[body::RaftMessage<'_>], map: &FieldMap) -> Vec<Evaluation> {
    let mut safety = safety::evaluate(entries, raft, map);
    let position = |evaluation: &Evaluation| evaluation.check.lines.last().map_or(u32::MAX, |line| line.0);
    small_sort::sort(&mut safety, |left, right| position(left) < position(right));
    [evaluate_node_behaviour(entries)].into_iter().chain(safety).collect()
}

/// Reports a node's misbehaviour, or else that [`RECOVERY`] holds.
fn evaluate_node_behaviour(entries: &[Entry]) -> Evaluation {
    let compared = entries.iter().filter(|entry| matches!(entry.event, Event::Fault(Fault::Restart(_)))).count();
    let skip_reason = SkipReason::NotExercised(
        "no node restarted, so persistence is untested; this needs --crashes and a few seconds",
    );
    let coverage = Coverage { check: RECOVERY, compared, unit: "restart", skip_reason };
    let text = format!("No node fails while it restarts. Checked: {}.", coverage.describe());
    let mut check = Check { name: RECOVERY.into(), holds: Some(true), text, at: None, lines: Vec::new() };

    for (index, entry) in (0..).zip(entries) {
        if let Event::Misbehaviour { node, text, is_restarting } = &entry.event {
            let (name, text) = if *is_restarting {
                (RECOVERY, format!("{node} cannot restart after its crash. {text}"))
            } else {
                (PROTOCOL, text.clone())
            };
            let at = Some(to_timestamp(entry.at));
            check = Check { name: name.into(), holds: Some(false), text, at, lines: vec![LineId(index)] };
        }
    }
    Evaluation { check, coverage }
}

fn to_timestamp(time: Time) -> Timestamp {
    Timestamp::try_from(time.0).unwrap_or(Timestamp::MAX)
}
