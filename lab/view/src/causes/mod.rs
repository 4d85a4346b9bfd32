//! Explanations of events.
//!
//! [`explain`] turns a record into a sentence with the deciding values, the rule and its section in the papers.
//! [`causal_chain`] follows a record's causes back to their origin. A sentence states only what its record holds. The
//! general purpose of a rule is a separate text, the principle. [`role`], [`leader`] and [`committed`] answer a user's
//! questions about a node or an entry. A closure looks up records, so the source can be a timeline, a live cluster or a
//! file.

use crate::ProtocolExt as _;
use quorumscope_core::record::{Body, Names, Record};
use quorumscope_core::types::{NodeId, RecordId, Time};
use quorumscope_lab::protocols::ProtocolName;

pub mod committed;
#[cfg(test)]
mod instance_tests;
pub mod leader;
pub mod premises;
pub mod role;
#[cfg(test)]
pub(super) mod truth_tests;

/// Records up to the cursor, newest first.
pub type Records<'i, 'a> = &'i mut dyn Iterator<Item = &'a Record>;

/// Finds a record by its id.
pub type Lookup<'f, 'a> = &'f dyn Fn(RecordId) -> Option<&'a Record>;

/// The maximum length of a causal chain.
pub const MAX_CHAIN_LINKS: usize = 64;

/// An explanation of an event, for display.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Explanation {
    /// The event as a sentence, with the values that determined it.
    pub sentence: String,
    /// The purpose of the underlying rule; empty if there is none. Glossary terms are marked with double brackets.
    /// Show it through [`premises::qualify`], because a run may break the rule.
    pub principle: &'static str,
    /// The values that determined the outcome, as name-value pairs.
    pub values: Vec<(&'static str, String)>,
    /// The names of the switchable rules that apply (`raft.up-to-date-check`).
    pub rules: Vec<&'static str>,
    /// The citation ("Raft §5.4.1"); empty if there is none.
    pub paper: &'static str,
}

/// One record in a causal chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CausalLink {
    /// The record's id.
    pub id: RecordId,
    /// The record's global time.
    pub at: Time,
    /// The node that emitted the record, if any.
    pub node: Option<NodeId>,
    /// The record's explanation.
    pub explanation: Explanation,
}

/// The reason why a causal chain ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChainEnd {
    /// The last record has no cause: it is an external input or the passing of time.
    Origin,
    /// The record of the next cause is not available.
    Missing(RecordId),
    /// The chain reached [`MAX_CHAIN_LINKS`] links. Holds the next cause.
    TooLong(RecordId),
}

/// A record and its causes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CausalChain {
    /// The record itself, followed by its causes from newest to oldest.
    pub links: Vec<CausalLink>,
    /// Why the chain ends.
    pub origin: ChainEnd,
}

/// The record that answers a question, and its explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplainedRecord {
    /// The record to jump to. The chain of causes starts there.
    pub record: RecordId,
    /// The answer as text.
    pub explanation: Explanation,
}

/// A leader's heartbeat rounds in its term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderRounds {
    /// The latest round that the leader has sent.
    pub latest: u64,
    /// Each node's latest acknowledged round and the time at which the response arrived, sorted by node.
    pub acked: Vec<(NodeId, u64, Time)>,
    /// The latest round that a quorum has acknowledged, and when it was sent.
    pub proven: Option<(u64, Time)>,
}

/// Explains `record` in a run of `protocol`. `lookup` finds the record that sent a message.
#[must_use]
pub fn explain<'a>(
    record: &Record,
    protocol: ProtocolName,
    lookup: impl Fn(RecordId) -> Option<&'a Record>,
    names: &Names,
) -> Explanation {
    let wants_text = true;
    super::record_text::describe(record, protocol.presentation(), &lookup, wants_text, names).to_explanation()
}

/// The sentence of [`explain`], in which a record's client has the name that the picture shows.
#[must_use]
pub fn sentence_with_client_name<'a>(
    record: &Record,
    protocol: ProtocolName,
    lookup: impl Fn(RecordId) -> Option<&'a Record>,
    names: &Names,
) -> String {
    let wants_text = true;
    let mut description = super::record_text::describe(record, protocol.presentation(), &lookup, wants_text, names);
    if let Body::RequestSent { client, .. }
    | Body::Proposed { client, .. }
    | Body::ResponseSent { client, .. }
    | Body::ReplyReceived { client, .. }
    | Body::RequestCompleted { client, .. }
    | Body::EarlyAckResolved { client, .. } = record.body
        && let Some(name) = names.client_name(client)
    {
        description.rebind("client", name);
    }
    description.to_explanation().sentence
}

/// Follows the causes of record `id` back to their origin. Returns `None` if `lookup` does not find the record.
#[must_use]
pub fn causal_chain<'a>(
    id: RecordId,
    protocol: ProtocolName,
    lookup: impl Fn(RecordId) -> Option<&'a Record>,
    names: &Names,
) -> Option<CausalChain> {
    let mut record = lookup(id)?;
    let mut links = Vec::new();
    loop {
        let explanation = explain(record, protocol, &lookup, names);
        links.push(CausalLink { id: record.id, at: record.at, node: record.node, explanation });
        let Some(cause) = record.cause else { return Some(CausalChain { links, origin: ChainEnd::Origin }) };
        if links.len() >= MAX_CHAIN_LINKS {
            return Some(CausalChain { links, origin: ChainEnd::TooLong(cause) });
        }
        match lookup(cause) {
            Some(cause_record) => record = cause_record,
            None => return Some(CausalChain { links, origin: ChainEnd::Missing(cause) }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_core::event::VoteRejection;
    use quorumscope_core::protocols::raft::{Event, Message, RequestVote};
    use quorumscope_core::record::AnyMessage;
    use quorumscope_core::record::Body;
    use quorumscope_core::types::{LogIndex, MonoTime, Term};

    fn new_record(sequence: u64, cause: Option<u64>, node: NodeId, body: Body) -> Record {
        Record {
            id: RecordId { origin: NodeId(0), sequence },
            cause: cause.map(|sequence| RecordId { origin: NodeId(0), sequence }),
            at: Time(sequence * 1_000),
            node: Some(node),
            mono: MonoTime(0),
            body,
            evaluations: Vec::new(),
        }
    }

    fn rejected_vote_records() -> Vec<Record> {
        let request =
            RequestVote { term: Term(2), last_log_index: LogIndex(5), last_log_term: Term(1), transfer: false };
        let message = AnyMessage::Raft(Message::RequestVote(request));
        let vote_decision = Event::VoteDecided {
            pre_vote: false,
            term: Term(2),
            candidate: NodeId(5),
            candidate_last: (LogIndex(5), Term(1)),
            own_last: (LogIndex(7), Term(1)),
            rejection: Some(VoteRejection::LogBehind),
        };
        vec![
            new_record(1, None, NodeId(5), Body::DeadlineReached),
            new_record(2, Some(1), NodeId(5), Body::Sent { to: NodeId(4), message, after: None }),
            new_record(3, Some(2), NodeId(4), Body::Delivered { message: RecordId { origin: NodeId(0), sequence: 2 } }),
            new_record(4, Some(3), NodeId(4), Body::Event(vote_decision.into())),
        ]
    }

    fn lookup_in<'a>(records: &'a [Record]) -> impl Fn(RecordId) -> Option<&'a Record> + use<'a> {
        |id| records.iter().find(|record| record.id == id)
    }

    #[test]
    fn chain_follows_causes_to_origin() {
        let records = rejected_vote_records();
        let chain = causal_chain(records[3].id, ProtocolName::Raft, lookup_in(&records), Names::NONE)
            .expect("the record is there");
        assert_eq!(chain.origin, ChainEnd::Origin);
        let sentences: Vec<_> = chain.links.iter().map(|link| link.explanation.sentence.as_str()).collect();
        assert_eq!(
            sentences,
            [
                "n4 did not vote for n5 in term 2: n5 is behind, as its log ends with entry 5 of term 1 and n4's ends with entry 7 of term 1.",
                "RequestVote t2 from n5 reached n4.",
                "n5 asks n4 for its vote in term 2.",
                "n5's timer expired.",
            ]
        );
        assert_eq!(chain.links[0].explanation.rules, ["raft.up-to-date-check"]);
        assert_eq!(chain.links[0].explanation.paper, "Raft §5.4.1");
    }

    #[test]
    fn chain_reports_missing_records() {
        let records = rejected_vote_records();
        let partial_chain = causal_chain(records[3].id, ProtocolName::Raft, lookup_in(&records[2..]), Names::NONE)
            .expect("the record is there");
        assert_eq!(partial_chain.origin, ChainEnd::Missing(records[1].id));
        assert_eq!(
            partial_chain.links[1].explanation.sentence,
            "A message reached n4; its send record is missing from this trace."
        );
        assert_eq!(
            causal_chain(
                RecordId { origin: NodeId(9), sequence: 1 },
                ProtocolName::Raft,
                lookup_in(&records),
                Names::NONE
            ),
            None
        );
    }

    #[test]
    fn cyclic_chain_stops_at_max_links() {
        let records =
            [new_record(1, Some(2), NodeId(1), Body::Paused), new_record(2, Some(1), NodeId(1), Body::Resumed)];
        let chain = causal_chain(records[0].id, ProtocolName::Raft, lookup_in(&records), Names::NONE)
            .expect("the record is there");
        assert_eq!((chain.links.len(), chain.origin), (MAX_CHAIN_LINKS, ChainEnd::TooLong(records[0].id)));
    }

    #[test]
    fn every_record_kind_has_complete_sentence() {
        // The simulator's tests keep a record of every kind in this file.
        let file = include_str!("../../../sim/fixtures/records.qs-trace");
        let (_, records) = quorumscope_lab::trace::read(file).expect("a whole file");
        for record in &records {
            let sentence = explain(record, ProtocolName::Raft, lookup_in(&records), Names::NONE).sentence;
            assert!(!sentence.is_empty() && !sentence.contains(['{', '}']), "{:?}: {sentence}", record.body);
        }
    }
}
