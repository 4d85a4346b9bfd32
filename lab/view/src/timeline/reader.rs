//! Borrowed access to the records of a timeline.

use core::ops::Deref;
use std::sync::Arc;

use elsa::FrozenVec;
use quorumscope_core::record::Record;
use quorumscope_core::types::RecordId;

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
}

impl Deref for Reader<'_> {
    type Target = Timeline;

    fn deref(&self) -> &Timeline {
        self.timeline
    }
}
