//! Finds the first divergence between two runs.
//!
//! Runs of the same protocol are compared record by record. Different protocols share no messages, so their runs are
//! compared by the content and timing of client responses.

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{RecordId, Time};
use quorumscope_lab::presentation::explanation;
use quorumscope_lab::presentation::timeline::Timeline;

use super::ledger::{Ledger, Reply};
use super::moving::after_event;
use crate::model::cursor::{Cursor, instant};
use crate::words::pair as words;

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
pub(super) fn known(cursors: [&Cursor; 2]) -> Time {
    instant(cursors[0].known.min(cursors[1].known))
}

/// Finds the first event that occurs in only one run, or that differs in content or time. `same` counts the records
/// known to match, so that a later call resumes there.
pub(super) fn of_events(cursors: [&Cursor; 2], same: &mut u64) -> Option<Difference> {
    // The first record only names the run.
    *same = (*same).max(1);
    loop {
        let records = cursors.map(|cursor| cursor.timeline.record(same.checked_sub(cursor.timeline.dropped())?));
        let at = records.iter().flatten().map(|record| record.at).min().filter(|at| *at <= known(cursors))?;
        let records = records.map(|record| record.filter(|record| record.at == at));
        let agree = match records {
            [Some(one), Some(other)] => {
                (one.node, &one.body) == (other.node, &other.body)
                    || sentence(&cursors[0].timeline, one) == sentence(&cursors[1].timeline, other)
            }
            _ => false,
        };
        if agree {
            *same += 1;
            continue;
        }
        let from = cursors.map(|cursor| same.saturating_sub(cursor.timeline.dropped()));
        let positions = [0, 1].map(|side| match records[side] {
            Some(_) => after_event(cursors[side], from[side] + 1),
            None => from[side],
        });
        let rest = [0, 1].map(|side| {
            let timeline = &cursors[side].timeline;
            (from[side]..positions[side]).filter_map(|position| timeline.record(position)).collect::<Vec<_>>()
        });
        let sentences =
            [0, 1].map(|side| describe(&cursors[side].timeline, from[side], at, &rest[side], &rest[1 - side]));
        return Some(Difference { at, sentences, positions });
    }
}

/// Describes the rest of an event, starting at position `from`. A node's note is more informative than the message or
/// write that it causes, so prefer a note that the other run lacks.
fn describe(timeline: &Timeline, from: u64, at: Time, own: &[&Record], other: &[&Record]) -> String {
    let is_new = |record: &&&Record| {
        matches!(record.body, Body::Event(_)) && !other.iter().any(|other| other.body == record.body)
    };
    let before = from.checked_sub(1).and_then(|before| timeline.record(before));
    match own.iter().find(is_new).or(own.first()) {
        Some(record) => sentence(timeline, record),
        None if before.is_some_and(|before| before.at == at) => words::NOTHING_MORE.into(),
        None => words::NOTHING.into(),
    }
}

fn sentence(timeline: &Timeline, record: &Record) -> String {
    let lookup = |id: RecordId| timeline.find(id).and_then(|found| timeline.record(found));
    let sentence = explanation::explain(record, timeline.protocol(), lookup).sentence;
    match record.body {
        Body::Departed { arrives: Some(arrives), .. } => words::arriving(&sentence, arrives),
        _ => sentence,
    }
}

/// Finds the first client response that differs between the runs in content or time.
pub(super) fn of_responses(cursors: [&Cursor; 2], ledgers: &[Ledger; 2]) -> Option<Difference> {
    fn comparison_key<'a>(ledger: &'a Ledger, reply: &'a Reply) -> impl PartialEq + 'a {
        let request = ledger.request_of(reply);
        (reply.at, request.client, request.plain(), reply.verdict, &reply.result)
    }
    let both = ledgers[0].replies.iter().zip(&ledgers[1].replies);
    let same =
        both.take_while(|(one, other)| comparison_key(&ledgers[0], one) == comparison_key(&ledgers[1], other)).count();
    let next = [0, 1].map(|side| ledgers[side].replies.get(same));
    let (first, reply) = [0, 1].into_iter().filter_map(|side| Some((side, next[side]?))).min_by_key(|(_, it)| it.at)?;
    let (at, request) = (Some(reply.at).filter(|at| *at <= known(cursors))?, ledgers[first].request_of(reply));
    let sentences = [0, 1].map(|side| match next[side].filter(|reply| reply.at == at) {
        Some(reply) => {
            let request = ledgers[side].request_of(reply);
            words::accepted(request.client, &request.operation, reply.verdict, at - request.sent_at)
        }
        None => {
            let mut open = ledgers[side].open_at(at);
            match open.find(|open| open.client == request.client && open.plain() == request.plain()) {
                Some(open) => words::waits(open.client, &open.operation),
                None => words::not_sent(request.client, &request.plain()),
            }
        }
    });
    Some(Difference { at, sentences, positions: cursors.map(|cursor| cursor.timeline.position_at(at)) })
}
