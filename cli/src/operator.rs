//! The report on operator requests.
//!
//! It lists membership changes and leadership transfers with their outcomes. In Raft, the node that received the
//! request answers. In the Byzantine protocols, all honest replicas reach the same result and share one line. The
//! report also lists nodes that wait for an operator after losing their disk. None of these fails the run.

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::NodeId;
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_lab::trace::operator::Answer;
use quorumscope_lab::trace::why;
use serde::Serialize;

use crate::report;

/// One answer, or one change that came to nothing.
#[derive(Serialize)]
pub struct AnswerReport {
    /// When, at the first node.
    pub at_ms: f64,
    /// `accepted`, `refused`, `committed`, `rolled back`, `unknown`, `caught up`, `handed over`, `not handed over` or `new disk`.
    pub what: &'static str,
    /// Who, what and why.
    pub text: String,
}

impl AnswerReport {
    /// Whether nothing came of what was asked for.
    pub fn is_refusal(&self) -> bool {
        self.what == REFUSED
    }
}

const REFUSED: &str = "refused";

/// What operators were told, in the order of time. `records` are those of a whole run.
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
            // It starts once more from that disk.
            Some(_) if what == Answer::NewDisk => {}
            Some(group) => group.nodes.push(node),
            None => groups.push(Group { record, what, nodes: vec![node] }),
        }
    }
    groups.iter().map(|group| group.told(protocol)).collect()
}

/// Whether a leader hands over without being asked, as its disk hangs or another zone should lead: it looks whether it
/// should when its timer runs out.
fn is_unprompted(what: Answer, record: &Record, records: &[Record]) -> bool {
    let cause = |record: &Record| records.binary_search_by_key(&record.cause?, |cause| cause.id).ok();
    matches!(what, Answer::TransferBegan | Answer::TransferRefused)
        && cause(record).is_some_and(|at| records[at].body == Body::DeadlineReached)
}

/// The name of an answer in reports.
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

/// The same finding of several nodes.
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
