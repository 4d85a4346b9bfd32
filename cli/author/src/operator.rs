//! The report on operator requests.
//!
//! Lists membership changes and leadership transfers with their outcomes. In Raft, the node that received the request
//! responds. In the Byzantine protocols, all honest replicas reach the same result and share one line. The report also
//! lists nodes that wait for an operator after losing their disk. None of these fails the run.

use quorumscope_core::record::{Body, Names, Record};
use quorumscope_core::types::{NodeId, Time};
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_view::causes;
use quorumscope_view::operator::OperatorOutcome;
use serde::Serialize;

use crate::report;

/// One response to an operator request, or one change that had no effect.
#[derive(Serialize)]
pub struct ResponseReport {
    /// `at_ms` as a time.
    #[serde(skip)]
    pub at: Time,
    /// The virtual time of the first node's response, in milliseconds.
    pub at_ms: f64,
    /// The outcome: `accepted`, `rejected`, `committed`, `rolled back`, `unknown`, `caught up`, `handed over`,
    /// `not handed over` or `new disk`.
    #[serde(rename = "what")]
    pub outcome: &'static str,
    /// A sentence that names the node, the request and the reason.
    pub text: String,
}

impl ResponseReport {
    /// Whether the request was rejected.
    pub fn is_rejection(&self) -> bool {
        self.outcome == REJECTED
    }
}

const REJECTED: &str = "rejected";

/// Whether `record` responds to an operator. `step_records` has all records of its step.
pub fn is_response(record: &Record, step_records: &[Record]) -> bool {
    OperatorOutcome::from_record(record).is_some_and(|outcome| !is_automatic_transfer(outcome, record, step_records))
}

/// Returns the responses to operator requests in chronological order. [`is_response`] selects the `records`.
pub fn response_reports(records: &[Record], protocol: ProtocolName, names: &Names) -> Vec<ResponseReport> {
    let mut groups: Vec<OutcomeGroup<'_>> = Vec::new();
    for record in records {
        let (Some(node), Some(outcome)) = (record.node, OperatorOutcome::from_record(record)) else { continue };
        let is_same_outcome = |group: &&mut OutcomeGroup<'_>| match outcome {
            OperatorOutcome::NewDisk => group.outcome == OperatorOutcome::NewDisk && group.nodes.contains(&node),
            _ => {
                outcome == OperatorOutcome::Invalid && group.record.body == record.body && !group.nodes.contains(&node)
            }
        };
        match groups.iter_mut().find(is_same_outcome) {
            // The node restarted from the same new disk; report it only once.
            Some(_) if outcome == OperatorOutcome::NewDisk => {}
            Some(group) => group.nodes.push(node),
            None => groups.push(OutcomeGroup { record, outcome, nodes: vec![node] }),
        }
    }
    groups.iter().map(|group| group.to_report(protocol, names)).collect()
}

/// Whether the leader initiated a transfer by itself (its disk hangs, or another zone is preferred). Such a transfer is
/// triggered by a timer rather than by a request.
fn is_automatic_transfer(outcome: OperatorOutcome, record: &Record, records: &[Record]) -> bool {
    if !matches!(outcome, OperatorOutcome::TransferBegan | OperatorOutcome::TransferRejected) {
        return false;
    }
    let Some(cause) = record.cause else { return false };
    let position = records.binary_search_by_key(&cause, |record| record.id);
    position.is_ok_and(|position| records[position].body == Body::DeadlineReached)
}

/// Returns the label of an outcome in reports.
fn outcome_label(outcome: OperatorOutcome) -> &'static str {
    match outcome {
        OperatorOutcome::Accepted | OperatorOutcome::TransferBegan => "accepted",
        OperatorOutcome::Rejected | OperatorOutcome::Invalid | OperatorOutcome::TransferRejected => REJECTED,
        OperatorOutcome::Committed => "committed",
        OperatorOutcome::RolledBack => "rolled back",
        OperatorOutcome::Unknown => "unknown",
        OperatorOutcome::CaughtUp => "caught up",
        OperatorOutcome::Transferred => "handed over",
        OperatorOutcome::NotTransferred => "not handed over",
        OperatorOutcome::NewDisk => "new disk",
    }
}

/// An outcome that one or more nodes reported.
struct OutcomeGroup<'a> {
    record: &'a Record,
    outcome: OperatorOutcome,
    nodes: Vec<NodeId>,
}

impl OutcomeGroup<'_> {
    fn to_report(&self, protocol: ProtocolName, names: &Names) -> ResponseReport {
        let mut text = causes::explain(self.record, protocol, |_| None, names).sentence;
        if let [_, others @ ..] = self.nodes.as_slice()
            && !others.is_empty()
        {
            text = format!("{}; the same at {}.", text.trim_end_matches('.'), names.list(others));
        }
        ResponseReport {
            at: self.record.at,
            at_ms: report::millis(self.record.at),
            outcome: outcome_label(self.outcome),
            text,
        }
    }
}
