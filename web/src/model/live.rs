//! What the page says of a live cluster's limits: no connection, an ended one, and missing records.

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::Time;
use quorumscope_lab::trace::timeline::{MarkKind, Timeline};

use super::Model;
use super::cursor::instant;
use crate::words::live as words;

/// The most records of a gap that are searched for its end. The relay keeps no more of its past.
const SEARCHED: u64 = 32_768;

impl Model {
    /// Whether a live cluster was asked for, and none has let the page in.
    #[must_use]
    pub fn is_outside(&self) -> bool {
        self.gone.is_some() && self.cursor.timeline.is_empty()
    }

    /// Says how old the picture is, if it may be older than the cursor.
    #[must_use]
    pub fn age(&self) -> Option<String> {
        let gap = gap(&self.cursor.timeline, self.cursor.position).map(words::gap);
        gap.or_else(|| self.gone.map(|_| words::gone(instant(self.cursor.known))))
    }
}

/// The times at which the gap around a position begins and ends. It lasts until the next message or timer.
fn gap(timeline: &Timeline, position: u64) -> Option<(Time, Time)> {
    let before = timeline.marks().get(..timeline.marks().partition_point(|mark| mark.position <= position))?;
    let mark = before.last().filter(|mark| mark.kind == MarkKind::Gap)?;
    let is_routine = |record: &Record| matches!(record.body, Body::Delivered { .. } | Body::DeadlineReached);
    let mut after = (mark.position..mark.position + SEARCHED).map_while(|at| Some((at, timeline.record(at)?)));
    let (end, record) = after.find(|(_, record)| is_routine(record))?;
    (position <= end).then_some((mark.at, record.at))
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::{Mono, NodeId, RecordId};

    use super::*;

    #[test]
    fn a_gap_lasts_from_its_record_to_the_next_routine_one() {
        let bodies =
            [Body::DeadlineReached, Body::Gap { missing: Some(9) }, Body::SnapshotAsked, Body::DeadlineReached];
        let record = |(sequence, body)| {
            let id = RecordId { origin: NodeId(0), sequence };
            Record { id, cause: None, at: Time(sequence * 10), node: None, mono: Mono(0), body }
        };
        let mut timeline = Timeline::new();
        timeline.push((1..).zip(bodies).map(record).collect());
        let within = Some((Time(20), Time(40)));
        assert_eq!([1, 2, 3, 4].map(|position| gap(&timeline, position)), [None, within, within, None]);
    }
}
