//! One-line summaries for the event list.
//!
//! Most records have no line, because the animation already shows events such as message deliveries. A line is either a
//! headline, which the list emphasizes, or a detail. `causes` has the full texts, and `captions` the captions.

use quorumscope_core::record::{Names, Record};
use quorumscope_core::types::RecordId;
use quorumscope_lab::protocols::ProtocolName;

use crate::ProtocolExt as _;
use crate::record_text::describe;

/// The importance of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Importance {
    /// A routine event.
    Detail,
    /// A notable event.
    Headline,
}

/// A short description of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventLine {
    /// The text, without a full stop.
    pub text: String,
    /// The line's importance.
    pub importance: Importance,
}

/// The event-list line for `record`, if it has one. `lookup` finds the record that sent a message.
#[must_use]
pub fn event_line<'a>(
    record: &Record,
    protocol: ProtocolName,
    lookup: impl Fn(RecordId) -> Option<&'a Record>,
    names: &Names,
) -> Option<EventLine> {
    // Most records have no line, so check that before formatting any text.
    let describe_record = |wants_text| describe(record, protocol.presentation(), &lookup, wants_text, names);
    describe_record(false).line?;
    describe_record(true).to_line()
}

/// The kind of the headline of `record`, if its line is one. This formats no text.
pub(crate) fn headline_kind(record: &Record, protocol: ProtocolName) -> Option<&'static str> {
    let wants_text = false;
    let description = describe(record, protocol.presentation(), &|_| None, wants_text, Names::NONE);
    let is_headline = matches!(description.line, Some((Importance::Headline, _)));
    if is_headline { Some(description.headline_kind) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_core::protocols::raft::Event;
    use quorumscope_core::record::{Body, Endpoint};
    use quorumscope_core::types::{Incarnation, MonoTime, NodeId, Term, Time};

    fn text_and_importance(body: Body) -> Option<(String, Importance)> {
        let record = Record {
            id: RecordId { origin: NodeId(0), sequence: 1 },
            cause: None,
            at: Time(0),
            node: Some(NodeId(1)),
            mono: MonoTime(0),
            body,
            evaluations: Vec::new(),
        };
        event_line(&record, ProtocolName::Raft, |_| None, Names::NONE).map(|line| (line.text, line.importance))
    }

    #[test]
    fn election_lines_are_headlines() {
        let candidate = Body::Event(Event::BecameCandidate { term: Term(2) }.into());
        assert_eq!(
            text_and_importance(candidate),
            Some(("n1 became candidate in term 2".into(), Importance::Headline))
        );
        let votes = vec![NodeId(1), NodeId(2), NodeId(4)];
        let leader = Body::Event(Event::BecameLeader { term: Term(2), votes }.into());
        assert_eq!(
            text_and_importance(leader),
            Some(("n1 became leader in term 2 with 3 votes".into(), Importance::Headline))
        );
    }

    #[test]
    fn only_restarts_are_headlines() {
        let started = |count, new_disk| {
            let incarnation = Incarnation(count);
            Body::Started { incarnation, mono: MonoTime(0), rate_ppm: 1_000_000, new_disk }
        };
        assert_eq!(text_and_importance(started(1, false)), Some(("n1 started".into(), Importance::Detail)));
        assert_eq!(
            text_and_importance(started(2, false)),
            Some(("n1 restarted from its store".into(), Importance::Headline))
        );
        let new_disk_text = "n1 started with a new disk, and may not vote";
        assert_eq!(text_and_importance(started(2, true)), Some((new_disk_text.into(), Importance::Headline)));
    }

    #[test]
    fn link_cuts_and_heals_are_headlines() {
        let link = (Endpoint::Node(NodeId(1)), Endpoint::Node(NodeId(2)));
        assert_eq!(
            text_and_importance(Body::LinksCut { cut: vec![link] }),
            Some(("Link cut: n1→n2".into(), Importance::Headline))
        );
        assert_eq!(
            text_and_importance(Body::LinksCut { cut: vec![] }),
            Some(("Network healed".into(), Importance::Headline))
        );
    }

    #[test]
    fn restated_records_have_no_line_or_mark() {
        let id = |sequence| RecordId { origin: NodeId(0), sequence };
        let clock = Body::ClockChanged { mono: MonoTime(0), rate_ppm: 1_000_000 };
        for body in [Body::LinksCut { cut: vec![] }, Body::Paused, clock] {
            let restated = Record {
                id: id(2),
                cause: Some(id(1)),
                at: Time(0),
                node: None,
                mono: MonoTime(0),
                body,
                evaluations: Vec::new(),
            };
            assert_eq!(event_line(&restated, ProtocolName::Raft, |_| None, Names::NONE), None);
            let mut timeline = crate::timeline::Timeline::new();
            timeline.push(vec![restated]);
            assert_eq!(timeline.marks(), []);
        }
    }

    #[test]
    fn timer_expiry_has_no_line() {
        assert_eq!(text_and_importance(Body::DeadlineReached), None);
    }
}
