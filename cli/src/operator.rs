//! The report on operator requests.
//!
//! Lists membership changes and leadership transfers with their outcomes. In Raft, the node that received the request
//! responds. In the Byzantine protocols, all honest replicas reach the same result and share one line. The report also
//! lists nodes that wait for an operator after losing their disk. None of these fails the run.

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::NodeId;
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_lab::trace::operator::Answer;
use quorumscope_lab::trace::why;
use serde::Serialize;

use crate::report;

/// One response to an operator request, or one change that had no effect.
#[derive(Serialize)]
pub struct AnswerReport {
    /// The virtual time of the first node's response, in milliseconds.
    pub at_ms: f64,
    /// The outcome: `accepted`, `refused`, `committed`, `rolled back`, `unknown`, `caught up`, `handed over`,
    /// `not handed over` or `new disk`.
    pub what: &'static str,
    /// A sentence that names the node, the request and the reason.
    pub text: String,
}

impl AnswerReport {
    /// Whether the request was rejected.
    pub fn is_refusal(&self) -> bool {
        self.what == REFUSED
    }
}

const REFUSED: &str = "refused";

/// Returns the responses to operator requests in chronological order. `records` must cover a whole run.
pub fn answers(records: &[Record], protocol: ProtocolName) -> Vec<AnswerReport> {
    let mut groups: Vec<Group<'_>> = Vec::new();
    for record in records {
        let (Some(node), Some(what)) = (record.node, Answer::of(record)) else { continue };
        if is_unprompted(what, record, records) {
            continue;
        }
        let same = |group: &&mut Group<'_>| match what {
            Answer::NewDisk => group.what == Answer::NewDisk && group.nodes.contains(&node),
            _ => what == Answer::Invalid && group.record.body == record.body && !group.nodes.contains(&node),
        };
        match groups.iter_mut().find(same) {
            // The node restarted from the same new disk; report it only once.
            Some(_) if what == Answer::NewDisk => {}
            Some(group) => group.nodes.push(node),
            None => groups.push(Group { record, what, nodes: vec![node] }),
        }
    }
    groups.iter().map(|group| group.told(protocol)).collect()
}

/// Whether the leader initiated a transfer by itself (its disk hangs, or another zone is preferred). Such a transfer is
/// triggered by a timer rather than by a request.
fn is_unprompted(what: Answer, record: &Record, records: &[Record]) -> bool {
    let cause = |record: &Record| records.binary_search_by_key(&record.cause?, |cause| cause.id).ok();
    matches!(what, Answer::TransferBegan | Answer::TransferRefused)
        && cause(record).is_some_and(|at| records[at].body == Body::DeadlineReached)
}

/// Returns the label of an outcome in reports.
fn name(answer: Answer) -> &'static str {
    match answer {
        Answer::Accepted | Answer::TransferBegan => "accepted",
        Answer::Refused | Answer::Invalid | Answer::TransferRefused => REFUSED,
        Answer::Committed => "committed",
        Answer::RolledBack => "rolled back",
        Answer::Unknown => "unknown",
        Answer::CaughtUp => "caught up",
        Answer::HandedOver => "handed over",
        Answer::NotHandedOver => "not handed over",
        Answer::NewDisk => "new disk",
    }
}

/// An outcome that one or more nodes reported.
struct Group<'a> {
    record: &'a Record,
    what: Answer,
    nodes: Vec<NodeId>,
}

impl Group<'_> {
    fn told(&self, protocol: ProtocolName) -> AnswerReport {
        let mut text = why::explain(self.record, protocol, |_| None).sentence;
        if let [_, others @ ..] = self.nodes.as_slice()
            && !others.is_empty()
        {
            let names: Vec<String> = others.iter().map(ToString::to_string).collect();
            text = format!("{}; the same at {}.", text.trim_end_matches('.'), names.join(", "));
        }
        AnswerReport { at_ms: report::millis(self.record.at), what: name(self.what), text }
    }
}
