//! What did operators ask for, and what came of it?
//!
//! Changes of members and transfers of leadership, with what each node answered: accepted, refused, and what became of it
//! later. In Raft the node that is asked answers. Where voters change by epochs the request is ordered, and whoever
//! executes it finds that nothing comes of it: all honest replicas alike, so that they share one line. A node that starts
//! with a new disk waits for an operator, and is told too. None of it is a failure of the run, and the scenario's author
//! should know.

use quorumscope_core::event::{ChangeFate, Event};
use quorumscope_core::protocols::raft;
use quorumscope_core::record::{Body, Record};
use quorumscope_core::replica::epoch;
use quorumscope_core::types::NodeId;
use quorumscope_lab::scenario::ProtocolName;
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
const NEW_DISK: &str = "new disk";

/// What operators were told, in the order of time. `records` are those of a whole run.
pub fn answers(records: &[Record], protocol: ProtocolName) -> Vec<AnswerReport> {
    let mut groups: Vec<Group<'_>> = Vec::new();
    for record in records.iter().filter(|record| !is_own_idea(record, records)) {
        let (Some(node), Some(what)) = (record.node, outcome(&record.body)) else { continue };
        let void = matches!(record.body, Body::Noted(Event::Epoch(epoch::Event::ChangeVoid { .. })));
        let same = |group: &&mut Group<'_>| match what {
            NEW_DISK => group.what == NEW_DISK && group.nodes.contains(&node),
            _ => void && group.record.body == record.body && !group.nodes.contains(&node),
        };
        match groups.iter_mut().find(same) {
            // It starts once more from that disk.
            Some(_) if what == NEW_DISK => {}
            Some(group) => group.nodes.push(node),
            None => groups.push(Group { record, what, nodes: vec![node] }),
        }
    }
    groups.iter().map(|group| group.told(protocol)).collect()
}

/// Whether a leader hands over without being asked, as its disk hangs or another zone should lead: it looks whether it
/// should when its timer runs out.
fn is_own_idea(record: &Record, records: &[Record]) -> bool {
    let cause = |record: &Record| records.binary_search_by_key(&record.cause?, |cause| cause.id).ok();
    matches!(
        record.body,
        Body::Noted(Event::Raft(raft::Event::TransferBegan { .. }) | Event::Raft(raft::Event::TransferRefused { .. }))
    ) && cause(record).is_some_and(|at| records[at].body == Body::DeadlineReached)
}

/// What a record tells an operator, in a word.
fn outcome(body: &Body) -> Option<&'static str> {
    let event = match body {
        Body::Started { new_disk: true, .. } => return Some(NEW_DISK),
        Body::Noted(event) => event,
        _ => return None,
    };
    Some(match event {
        Event::Raft(raft::Event::ChangeAccepted { .. }) | Event::Raft(raft::Event::TransferBegan { .. }) => "accepted",
        Event::Raft(raft::Event::ChangeOver { fate: ChangeFate::Committed, .. }) => "committed",
        Event::Raft(raft::Event::ChangeOver { fate: ChangeFate::RolledBack, .. }) => "rolled back",
        Event::Raft(raft::Event::ChangeOver { fate: ChangeFate::Unknown, .. }) => "unknown",
        Event::Raft(raft::Event::LearnerCaughtUp { .. }) => "caught up",
        Event::Raft(raft::Event::TransferOver { to, leader }) if to == leader => "handed over",
        Event::Raft(raft::Event::TransferOver { .. }) => "not handed over",
        Event::Raft(raft::Event::ChangeRefused { .. })
        | Event::Raft(raft::Event::TransferRefused { .. })
        | Event::Epoch(
            epoch::Event::ChangeVoid { .. } | epoch::Event::ChangeRefused | epoch::Event::ChangeUnheard { .. },
        ) => REFUSED,
        _ => return None,
    })
}

/// The same finding of several nodes.
struct Group<'a> {
    record: &'a Record,
    what: &'static str,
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
        AnswerReport { at_ms: report::millis(self.record.at), what: self.what, text }
    }
}
