//! Borrowed access to the records of a timeline.

use core::ops::Deref;
use std::sync::Arc;

use elsa::FrozenVec;
use quorumscope_core::record::{Body, Endpoint, Record};
use quorumscope_core::types::RecordId;
use quorumscope_lab::state::{Content, MessageView};

use super::Timeline;

/// Returns references to a timeline's records, as explanations need them.
///
/// A reader keeps each record that it has returned in memory. So use it for one bounded task, and scan a whole run with
/// [`Timeline::record`].
pub struct Reader<'a> {
    timeline: &'a Timeline,
    returned_records: FrozenVec<Arc<Record>>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(timeline: &'a Timeline) -> Self {
        Self { timeline, returned_records: FrozenVec::new() }
    }

    /// The record at `position`.
    #[must_use]
    pub fn record(&self, position: u64) -> Option<&Record> {
        Some(self.returned_records.push_get(self.timeline.record(position)?))
    }

    /// The record with this ID, if the timeline has it.
    #[must_use]
    pub fn record_by_id(&self, id: RecordId) -> Option<&Record> {
        self.record(self.timeline.find(id)?)
    }

    /// The message whose arrival `record` reports, with the ID of the record that sent it.
    #[must_use]
    pub fn delivered_message(&self, record: &Record) -> Option<(RecordId, MessageView)> {
        let Body::Delivered { message } = record.body else { return None };
        let sent = self.record_by_id(message)?;
        let (from, to, content) = match &sent.body {
            Body::Sent { to, message, .. } => {
                (Endpoint::Node(sent.node?), Endpoint::Node(*to), Content::Peer(message.clone()))
            }
            Body::RequestSent { client, number, to, operation, .. } => {
                let content = Content::Request { number: *number, operation: Arc::clone(operation) };
                (Endpoint::Client(*client), Endpoint::Node(*to), content)
            }
            Body::ResponseSent { client, number, outcome } => {
                let content = Content::Response { number: *number, outcome: outcome.clone() };
                (Endpoint::Node(sent.node?), Endpoint::Client(*client), content)
            }
            _ => return None,
        };
        Some((message, MessageView { from, to, content, departed: sent.at, arrives: Some(record.at), held: false }))
    }
}

impl Deref for Reader<'_> {
    type Target = Timeline;

    fn deref(&self) -> &Timeline {
        self.timeline
    }
}
