//! The parts of the model that concern a live cluster: suggestions, the projector of a class, and lost records.

use quorumscope_core::record::{Body, Record};
use quorumscope_core::sim::TRUE_RATE_PPM;
use quorumscope_core::types::Time;
use quorumscope_lab::trace::timeline::{Mark, MarkKind, Timeline};

use super::Model;
use super::cursor::instant;
use crate::words::live as words;

/// The maximum number of records to scan for the end of a gap. The relay retains no more history than this.
const SEARCHED: u64 = 32_768;

/// How far the cursor may run ahead of the last record, in microseconds: just over the slowest heartbeat interval.
const MAX_EXTRAPOLATION: f64 = 3_000_000.0;

impl Model {
    /// Whether the page shows a class's cluster in lecture mode.
    #[must_use]
    pub fn is_projector(&self) -> bool {
        self.has_class && self.lecture && !self.offers.past
    }

    /// Whether the page shows the present of a live cluster.
    #[must_use]
    pub fn follows_stream(&self) -> bool {
        self.following && self.playing
    }

    /// Whether any node is not a browser tab. A class has such a node until its seats are full.
    #[must_use]
    pub fn has_native_node(&self) -> bool {
        let view = &self.cursor.view;
        view.nodes.keys().any(|node| !view.tabs.contains(*node))
    }

    /// Applies a link's choice of lecture mode. In a class, only the presenter ends that mode.
    pub fn set_lecture_from_link(&mut self, lecture: bool) {
        self.lecture = lecture || self.has_class && self.lecture;
    }

    /// What to try on this live cluster, given its protocol and the commands that it accepts.
    #[must_use]
    pub fn live_suggestions(&self) -> Vec<&'static str> {
        let view = &self.cursor.view;
        let all = [
            (self.offers.propose, words::TRY_WRITE),
            (self.offers.crash && self.has_native_node(), words::try_crash(view.protocol_name())),
            (self.offers.network, words::TRY_PARTITION),
            (!self.offers.propose && !self.disconnected, words::TRY_OUTSIDE),
            (true, words::TRY_REPLAY),
        ];
        all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
    }

    /// Lets time pass between the records of a class in slow motion. Otherwise its messages would stop in mid-flight.
    pub(super) fn extrapolate(&mut self, elapsed_ms: f64) {
        let cursor = &mut self.cursor;
        if cursor.view.nodes.values().any(|node| (1..TRUE_RATE_PPM).contains(&node.clock.rate_ppm)) {
            let limit = cursor.view.at.0 as f64 + MAX_EXTRAPOLATION;
            cursor.known = (cursor.known + elapsed_ms * 1_000.0).min(limit).max(cursor.known);
        }
    }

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
    use quorumscope_lab::view::View;

    use super::*;
    use crate::scene::motion::Pace;
    use crate::shared::Shared;
    use crate::source::Capabilities;

    #[test]
    fn suggestions_fit_protocol_and_source() {
        let text = |protocol: &str, offers| {
            let mut model = Model::new(offers, Pace::Smooth);
            let mut view = View { protocol: protocol.into(), ..View::default() };
            view.nodes.insert(NodeId(1), Default::default());
            model.cursor.view = Shared::new(view);
            model.live_suggestions().concat()
        };
        let controlled = Capabilities { past: false, ..Capabilities::SIMULATION };
        for protocol in ["raft", "paxos", "pbft", "hotstuff", "hybrid"] {
            assert_eq!(text(protocol, controlled).contains("elect"), protocol == "raft");
            for action in ["Crash", "Set a key", "partition"] {
                assert!(text(protocol, controlled).contains(action), "{protocol}: {action}");
                assert!(!text(protocol, Capabilities::LIVE).contains(action), "{protocol}: {action}");
            }
        }
    }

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
