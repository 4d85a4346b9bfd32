//! Finds the first divergence between two runs.
//!
//! Runs of the same protocol are compared record by record. Different protocols share no messages, so their runs are
//! compared by the content and timing of client responses.

use quorumscope_core::record::{Body, Names, Record};
use quorumscope_core::types::{RecordId, Time};
use quorumscope_view::causes;
use quorumscope_view::timeline::Timeline;

use super::ledger::{Ledger, Reply, Request};
use super::moving::event_end;
use crate::compare::text;
use crate::model::cursor::{Cursor, to_record_time};

/// The first moment at which two runs differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The time of the divergence.
    pub at: Time,
    /// A description of that moment in each run.
    pub sentences: [String; 2],
    /// The position in each run immediately after the divergence.
    pub(super) positions: [u64; 2],
}

/// The time up to which both runs are known.
pub(super) fn both_known_until(cursors: [&Cursor; 2]) -> Time {
    to_record_time(cursors[0].known_until.min(cursors[1].known_until))
}

/// Finds the first event that occurs in only one run, or that differs in content or time. `matching_count` counts
/// the records known to match, so that a later call resumes there.
pub(super) fn first_event_difference(cursors: [&Cursor; 2], matching_count: &mut u64) -> Option<Difference> {
    // The first record only names the run.
    *matching_count = (*matching_count).max(1);
    loop {
        let readers = cursors.map(|cursor| cursor.timeline.reader());
        let records = readers.each_ref().map(|reader| reader.record(matching_count.checked_sub(reader.dropped())?));
        let at = records.iter().flatten().map(|record| record.at).min()?;
        if at > both_known_until(cursors) {
            return None;
        }
        let records = records.map(|record| record.filter(|record| record.at == at));
        if let [Some(left), Some(right)] = records
            && records_agree(cursors, left, right)
        {
            *matching_count += 1;
            continue;
        }

        // Each run's differing event spans the positions from its start to its end.
        let starts = cursors.map(|cursor| matching_count.saturating_sub(cursor.timeline.dropped()));
        let ends = [0, 1].map(|side| match records[side] {
            Some(_) => event_end(cursors[side], starts[side] + 1),
            None => starts[side],
        });
        let events = [0, 1].map(|side| {
            (starts[side]..ends[side]).filter_map(|position| readers[side].record(position)).collect::<Vec<_>>()
        });
        let sentences = [0, 1]
            .map(|side| describe_event(&cursors[side].timeline, starts[side], at, &events[side], &events[1 - side]));
        return Some(Difference { at, sentences, positions: ends });
    }
}

/// Whether a record of each run has the same content, or at least the same description.
fn records_agree(cursors: [&Cursor; 2], left: &Record, right: &Record) -> bool {
    let is_identical = left.node == right.node && left.body == right.body;
    is_identical || describe_record(&cursors[0].timeline, left) == describe_record(&cursors[1].timeline, right)
}

/// Describes the rest of an event, starting at position `start`. A node's note is more informative than the message or
/// write that it causes, so prefer a note that the other run lacks.
fn describe_event(
    timeline: &Timeline,
    start: u64,
    at: Time,
    event_records: &[&Record],
    other_records: &[&Record],
) -> String {
    let is_new_note = |record: &&&Record| {
        matches!(record.body, Body::Event(_)) && !other_records.iter().any(|other| other.body == record.body)
    };
    let previous = start.checked_sub(1).and_then(|previous| timeline.record(previous));
    match event_records.iter().find(is_new_note).or(event_records.first()) {
        Some(record) => describe_record(timeline, record),
        None if previous.is_some_and(|previous| previous.at == at) => text::NO_FURTHER_EVENT.into(),
        None => text::NO_EVENT.into(),
    }
}

fn describe_record(timeline: &Timeline, record: &Record) -> String {
    let reader = timeline.reader();
    let lookup = |id: RecordId| reader.record_by_id(id);
    let sentence = causes::sentence_with_client_name(record, timeline.protocol(), lookup, timeline.names());
    match record.body {
        Body::Departed { arrives: Some(arrives), .. } => text::with_arrival_time(&sentence, arrives),
        _ => sentence,
    }
}

/// Finds the first client response that differs between the runs in content or time.
pub(super) fn first_response_difference(cursors: [&Cursor; 2], ledgers: &[Ledger; 2]) -> Option<Difference> {
    fn comparison_key<'a>(ledger: &'a Ledger, reply: &'a Reply) -> impl PartialEq + 'a {
        let request = ledger.request_of(reply);
        (reply.at, request.client, request.comparable_operation(), reply.verdict, &reply.result)
    }

    let reply_pairs = ledgers[0].replies.iter().zip(&ledgers[1].replies);
    let matching_count = reply_pairs
        .take_while(|(left, right)| comparison_key(&ledgers[0], left) == comparison_key(&ledgers[1], right))
        .count();
    let next_replies = [0, 1].map(|side| ledgers[side].replies.get(matching_count));
    let (earlier_side, earlier_reply) = match next_replies {
        [Some(left), Some(right)] if right.at < left.at => (1, right),
        [Some(left), _] => (0, left),
        [None, Some(right)] => (1, right),
        [None, None] => return None,
    };
    let at = earlier_reply.at;
    if at > both_known_until(cursors) {
        return None;
    }

    let request = ledgers[earlier_side].request_of(earlier_reply);
    let sentences = [0, 1]
        .map(|side| describe_response(&ledgers[side], next_replies[side], request, at, cursors[side].timeline.names()));
    Some(Difference { at, sentences, positions: cursors.map(|cursor| cursor.timeline.position_at(at)) })
}

/// Describes the reply that a run's client accepts at time `at`, or else how far `request` has got in that run.
fn describe_response(
    ledger: &Ledger,
    next_reply: Option<&Reply>,
    request: &Request,
    at: Time,
    names: &Names,
) -> String {
    if let Some(reply) = next_reply
        && reply.at == at
    {
        let answered = ledger.request_of(reply);
        return text::client_accepted(
            answered.client,
            &answered.operation,
            reply.verdict,
            at - answered.sent_at,
            names,
        );
    }
    let mut outstanding = ledger.outstanding_at(at);
    match outstanding
        .find(|other| other.client == request.client && other.comparable_operation() == request.comparable_operation())
    {
        Some(pending) => text::client_waiting(pending.client, &pending.operation, names),
        None => text::request_not_sent(request.client, &request.comparable_operation(), names),
    }
}
