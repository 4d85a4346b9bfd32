//! Finds steps in a timeline. A step is identified by the position of the record that began it.

use std::sync::Arc;

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{NodeId, RecordId};

use crate::timeline::{Reader, Timeline};

/// The most records that are searched for the end of a message's flight.
const MAX_FLIGHT_RECORDS: u64 = 100_000;
/// The most records that a live stream puts between a request's delivery and its step.
const MAX_INTERLEAVED_RECORDS: u64 = 64;
/// The most records that are searched for a node's latest steps.
const MAX_RECENT_RECORDS: u64 = 6_000;

/// The position of the record that delivers or drops a copy of a message, if the timeline has it.
#[must_use]
pub fn end_of_flight(timeline: &Timeline, id: RecordId, copy: u32) -> Option<u64> {
    let start = timeline.departure(id, copy).or_else(|| timeline.find(id))?;
    let arrival = timeline.arrival(id, copy);
    let mut end_position = None;
    for position in start..timeline.len().min(start + MAX_FLIGHT_RECORDS) {
        let record = timeline.record(position)?;
        // An earlier record may concern another copy.
        if end_position.is_some() && arrival.is_none_or(|arrival| record.at > arrival) {
            break;
        }
        if matches!(record.body, Body::Delivered { message } | Body::Dropped { message, .. } if message == id) {
            end_position = Some(position);
            if arrival == Some(record.at) {
                break;
            }
        }
    }
    end_position
}

/// The step that the record at `position` begins, or in which its node emitted it.
#[must_use]
pub fn step_containing(timeline: &Timeline, position: u64) -> Option<u64> {
    let record = timeline.record(position)?;
    let step_position = if !record.evaluations.is_empty() {
        position
    } else if matches!(record.body, Body::Delivered { .. }) {
        let is_request =
            |next: Arc<Record>| next.cause == Some(record.id) && matches!(next.body, Body::Proposed { .. });
        (position..position + MAX_INTERLEAVED_RECORDS).find(|next| timeline.record(*next).is_some_and(is_request))?
    } else if matches!(
        record.body,
        Body::Event(_) | Body::Sent { .. } | Body::WriteBegan(_) | Body::ResponseSent { .. }
    ) {
        timeline.find(record.cause?)?
    } else {
        return None;
    };
    let is_step = !timeline.record(step_position)?.evaluations.is_empty();
    is_step.then_some(step_position)
}

/// The position of the `Delivered` record that precedes `first`, if that is a client's request.
pub(super) fn delivery_of_request(timeline: &Timeline, first: &Record) -> Option<u64> {
    if !matches!(first.body, Body::Proposed { .. }) {
        return None;
    }
    let position = timeline.find(first.cause?)?;
    let Body::Delivered { message } = timeline.record(position)?.body else { return None };
    let is_client_request = matches!(timeline.record(timeline.find(message)?)?.body, Body::RequestSent { .. });
    if is_client_request { Some(position) } else { None }
}

/// The node's latest step in each handler before `position`, newest first, and at most `max_steps` of them.
#[must_use]
pub fn latest_steps_of_node<'a>(
    timeline: &'a Reader<'_>,
    position: u64,
    node: NodeId,
    max_steps: usize,
) -> Vec<&'a Record> {
    let mut seen_handlers: Vec<&str> = Vec::new();
    let mut steps = Vec::new();
    for candidate in (position.saturating_sub(MAX_RECENT_RECORDS)..position).rev() {
        let Some(record) = timeline.record(candidate).filter(|record| record.node == Some(node)) else { continue };
        let handler_count = seen_handlers.len();
        for evaluation in &record.evaluations {
            let handler = evaluation.rule.split('.').next().unwrap_or_default();
            if !seen_handlers.contains(&handler) {
                seen_handlers.push(handler);
            }
        }
        if seen_handlers.len() > handler_count {
            steps.push(record);
        }
        if steps.len() == max_steps {
            break;
        }
    }
    steps
}
