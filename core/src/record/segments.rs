//! Decides which parts of a live stream to keep. The relay and the page share this rule.
//!
//! A stream consists of *segments*. Each begins with [`Body::SegmentBegan`] and with the state of every node, so it can
//! be read without the earlier ones. A *key event* is a fault, or a change of term or leader. Routine segments are
//! evicted first, so that an incident outlives the traffic that follows it.

use litemap::LiteMap;

use super::{Body, Detail, NodeStatus, Record, Reporting, Role};
use crate::types::{Incarnation, NodeId, RecordId, Term, Time, TimeDelta};
use crate::wire::MAX_MEMBERS;

/// The time before a key event that explains it. It covers the last heartbeats.
const CONTEXT_BEFORE: TimeDelta = TimeDelta::from_secs(1);

/// The time after a key event that belongs to it. It covers a new leader's first commit.
const CONTEXT_AFTER: TimeDelta = TimeDelta::from_millis(500);

/// An ongoing symptom makes its segment important until it has lasted this long.
const NEW_SYMPTOM: TimeDelta = TimeDelta::from_secs(6);

/// The newest segments are never evicted. The last one is still growing, and its nodes may not have restated yet.
const PROTECTED_SEGMENTS: usize = 2;

/// The reason to keep a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Importance {
    /// The segment is far from any key event.
    Routine,
    /// A key event is close to the segment.
    Context,
    /// A fault ends in the segment, or a node reports a symptom, which is also kept elsewhere.
    Recovery,
    /// The segment has a key event.
    KeyEvent,
}

/// The summary of one segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The ID of its first record.
    pub id: RecordId,
    /// The time of its last record.
    pub end: Time,
    /// The number of its records.
    pub record_count: u64,
    /// The reason to keep it.
    pub importance: Importance,
}

/// The part of a node's state whose change is a key event.
#[derive(Clone, Copy, Debug, Default)]
struct Standing {
    /// The term, and whether the node leads it.
    leadership: Option<(Term, bool)>,
    incarnation: Option<Incarnation>,
}

/// The retained segments of a stream.
#[derive(Clone, Debug, Default)]
pub struct Segments {
    list: Vec<Segment>,
    standings: LiteMap<NodeId, Standing>,
    last_key_event: Option<Time>,
}

impl Segments {
    /// The segments, oldest first.
    #[must_use]
    pub fn list(&self) -> &[Segment] {
        &self.list
    }

    /// Reads the next record. One that precedes the first segment belongs to none.
    pub fn observe(&mut self, record: &Record) {
        if matches!(record.body, Body::SegmentBegan { .. }) {
            let follows_key_event = self.last_key_event.is_some_and(|at| record.at - at <= CONTEXT_AFTER);
            let importance = if follows_key_event { Importance::Context } else { Importance::Routine };
            self.list.push(Segment { id: record.id, end: record.at, record_count: 0, importance });
        }
        let importance = self.importance_of(record);
        let Some(current) = self.list.last_mut() else { return };
        current.end = record.at;
        current.record_count += 1;
        if importance == Importance::Routine {
            return;
        }
        current.importance = current.importance.max(importance);
        self.last_key_event = Some(record.at);
        for earlier in self.list.iter_mut().rev().take_while(|segment| record.at - segment.end <= CONTEXT_BEFORE) {
            earlier.importance = earlier.importance.max(Importance::Context);
        }
    }

    /// The index of the segment to evict when memory is short, or `None` if only the newest are left.
    ///
    /// This is the oldest routine segment, unless the incidents before it have more than half of all records. These
    /// then lose their context, next their recoveries, and finally the oldest of them goes.
    #[must_use]
    pub fn next_to_evict(&self) -> Option<usize> {
        let evictable = self.list.get(..self.list.len().checked_sub(PROTECTED_SEGMENTS)?)?;
        let first_routine = evictable.iter().position(|segment| segment.importance == Importance::Routine);
        let incidents = &evictable[..first_routine.unwrap_or(evictable.len())];
        let count = |segments: &[Segment]| segments.iter().map(|segment| segment.record_count).sum::<u64>();
        if first_routine.is_some() && count(incidents) <= count(&self.list) / 2 {
            return first_routine;
        }
        (0..incidents.len()).min_by_key(|index| incidents[*index].importance)
    }

    /// Forgets the segment at `index`, and returns it.
    pub fn remove(&mut self, index: usize) -> Segment {
        self.list.remove(index)
    }

    /// Keeps the segments for which `is_kept` returns true.
    pub fn retain(&mut self, is_kept: impl FnMut(&Segment) -> bool) {
        self.list.retain(is_kept);
    }

    fn importance_of(&mut self, record: &Record) -> Importance {
        match &record.body {
            _ if record.is_restatement() => Importance::Routine,
            Body::Status(change) => self.update_standing(record.node, &change.status, None),
            Body::NodeState(state) => self.update_standing(record.node, &state.status, Some(state.incarnation)),
            Body::LinksCut { cut } if cut.is_empty() => Importance::Recovery,
            Body::Resumed | Body::Started { .. } => Importance::Recovery,
            // A lasting symptom is restated in each segment.
            Body::Symptom(symptom) if !symptom.is_ongoing || symptom.duration <= NEW_SYMPTOM => Importance::Recovery,
            Body::LinksCut { .. }
            | Body::Paused
            | Body::Crashed { .. }
            | Body::Halted { .. }
            | Body::ConditionChanged { .. }
            | Body::Violated { .. }
            | Body::Reporting(Reporting::Disconnected) => Importance::KeyEvent,
            _ => Importance::Routine,
        }
    }

    /// A restart is a recovery, and a change of the node's term or leadership is a key event.
    fn update_standing(
        &mut self,
        node: Option<NodeId>,
        status: &NodeStatus,
        incarnation: Option<Incarnation>,
    ) -> Importance {
        let Some(node) = node else { return Importance::Routine };
        // Tabs come and go.
        if self.standings.len() > MAX_MEMBERS {
            self.standings.clear();
        }
        let standing = self.standings.entry(node).or_default();
        let has_restarted =
            incarnation.is_some_and(|new| standing.incarnation.replace(new).is_some_and(|old| old != new));
        // HotStuff changes its view and its leader with every block.
        let is_hotstuff = matches!(status.detail.as_deref(), Some(Detail::HotStuff(_)));
        let leadership = (status.term, status.role == Role::Leader);
        if standing.leadership.replace(leadership).is_some_and(|old| old != leadership) && !is_hotstuff {
            return Importance::KeyEvent;
        }
        if has_restarted { Importance::Recovery } else { Importance::Routine }
    }
}

#[cfg(test)]
mod tests {
    use super::Importance::{Context, KeyEvent, Routine};
    use super::*;
    use crate::types::MonoTime;

    fn observe(segments: &mut Segments, millis: u64, body: Body) {
        let id = RecordId { origin: NodeId(1), sequence: millis };
        let at = Time(millis * 1_000);
        let node = Some(NodeId(1));
        segments.observe(&Record { id, cause: None, at, node, mono: MonoTime(0), body, evaluations: Vec::new() });
    }

    /// Segments of two seconds and twenty records each. There is a crash at each of these times, in milliseconds.
    fn segments_with_crashes(count: u64, crashes: &[u64]) -> Segments {
        let mut segments = Segments::default();
        for millis in (0..count * 2_000).step_by(100) {
            let body = match millis {
                _ if millis % 2_000 == 0 => Body::SegmentBegan { unix_us: 0 },
                _ if crashes.contains(&millis) => Body::Crashed { survived: None },
                _ => Body::DeadlineReached,
            };
            observe(&mut segments, millis, body);
        }
        segments
    }

    fn eviction_order(mut segments: Segments) -> Vec<u64> {
        let mut order = Vec::new();
        while let Some(index) = segments.next_to_evict() {
            order.push(segments.remove(index).id.sequence / 2_000);
        }
        order
    }

    #[test]
    fn key_event_makes_close_segments_its_context() {
        let segments = segments_with_crashes(7, &[2_500, 7_100, 11_800]);
        let importances: Vec<_> = segments.list().iter().map(|segment| segment.importance).collect();
        assert_eq!(importances, [Context, KeyEvent, Routine, KeyEvent, Routine, KeyEvent, Context]);
    }

    #[test]
    fn routine_segments_are_evicted_before_an_older_incident() {
        assert_eq!(eviction_order(segments_with_crashes(8, &[2_500])), [2, 3, 4, 5, 0, 1]);
    }

    #[test]
    fn incidents_leave_half_of_the_records_to_the_present() {
        let order = eviction_order(segments_with_crashes(9, &[2_500, 6_500, 9_500]));
        assert_eq!(order[..4], [0, 2, 5, 6]);
    }

    #[test]
    fn old_fault_outlasts_a_newer_recovery() {
        let mut segments = Segments::default();
        let bodies = [Body::Paused, Body::Resumed, Body::Paused, Body::Resumed, Body::Ended, Body::Ended];
        for (millis, body) in (0..).step_by(2_000).zip(bodies) {
            observe(&mut segments, millis, Body::SegmentBegan { unix_us: 0 });
            observe(&mut segments, millis, body);
        }
        assert_eq!(eviction_order(segments), [1, 3, 0, 2]);
    }

    #[test]
    fn only_a_change_of_term_or_leader_is_a_key_event() {
        let is_key_event = |statuses: &[(u64, Role)]| {
            let mut segments = segments_with_crashes(1, &[]);
            for &(term, role) in statuses {
                let status = NodeStatus { term: Term(term), role, ..NodeStatus::default() };
                observe(&mut segments, 1_999, Body::Status(status.into()));
            }
            segments.list()[0].importance == KeyEvent
        };
        assert!(!is_key_event(&[(1, Role::Follower), (1, Role::PreCandidate), (1, Role::Follower)]));
        assert!(is_key_event(&[(1, Role::Follower), (2, Role::Follower)]));
        assert!(is_key_event(&[(2, Role::Candidate), (2, Role::Leader)]));
    }
}
