//! Reports problems with a live cluster: a failed connection, a closed connection, and missing records.

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::Time;
use quorumscope_lab::trace::timeline::{Mark, MarkKind, Timeline};

use super::Model;
use super::cursor::instant;
use crate::words::live as words;

/// The maximum number of records to scan for the end of a gap. The relay retains no more history than this.
const SEARCHED: u64 = 32_768;

impl Model {
    /// Whether the page failed to connect to a live cluster and has received no records.
    #[must_use]
    pub fn is_outside(&self) -> bool {
        self.disconnected && self.cursor.timeline.is_empty()
    }

    /// Returns a staleness warning if the cursor is in a gap or the connection has closed.
    #[must_use]
    pub fn age(&self) -> Option<String> {
        let now = instant(self.cursor.time);
        let gap = self.cursor.marks.gaps.iter().find(|(from, to)| (*from..*to).contains(&now));
        gap.copied()
            .map(words::gap)
            .or_else(|| self.disconnected.then(|| words::disconnected(instant(self.cursor.known))))
    }
}

/// Returns the start and end time of each gap. A gap lasts until the next delivered message or expired timer.
pub(super) fn gaps(timeline: &Timeline) -> Vec<(Time, Time)> {
    let is_routine = |record: &&Record| matches!(record.body, Body::Delivered { .. } | Body::DeadlineReached);
    let span = |mark: &Mark| {
        let mut after = (mark.position..mark.position + SEARCHED).map_while(|at| timeline.record(at));
        Some((mark.at, after.find(is_routine)?.at))
    };
    timeline.marks().iter().filter(|mark| mark.kind == MarkKind::Gap).filter_map(span).collect()
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::{MonoTime, NodeId, RecordId};

    use super::*;

    #[test]
    fn gap_ends_at_next_routine_record() {
        let bodies =
            [Body::DeadlineReached, Body::Gap { missing: Some(9) }, Body::SnapshotAsked, Body::DeadlineReached];
        let record = |(sequence, body)| {
            let id = RecordId { origin: NodeId(0), sequence };
            Record { id, cause: None, at: Time(sequence * 10), node: None, mono: MonoTime(0), body }
        };
        let mut timeline = Timeline::new();
        timeline.push((1..).zip(bodies).map(record).collect());
        assert_eq!(gaps(&timeline), [(Time(20), Time(40))]);
    }
}
