//! Search for messages and events.
//!
//! A query finds hits in the run. The timeline marks them, and the user steps from one to the next. New records are
//! searched as they arrive.

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{RecordId, Time};
use quorumscope_lab::trace::search::Query;
use quorumscope_lab::trace::timeline::Timeline;

use super::selection::Selection;
use crate::shared::Shared;

/// A search hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hit {
    /// The time of the hit.
    pub at: Time,
    /// The cursor's position at the hit.
    pub position: u64,
    /// The selection at the hit.
    pub selection: Selection,
}

/// A query and its hits.
#[derive(Clone, Debug, Default)]
pub struct Search {
    /// The query as typed.
    pub text: String,
    /// The hits, in order of time.
    pub hits: Shared<Vec<Hit>>,
    /// The number of searched records, and the last one's id. A different id at that position means another run.
    seen: (u64, Option<RecordId>),
}

/// The search covers at most this many of the newest records. More would make typing slow.
pub(super) const SEARCHED: u64 = 60_000;

/// The maximum number of hits, far more than a user would step through.
const HITS: usize = 2_000;

impl Search {
    /// Starts a search.
    #[must_use]
    pub fn new(text: String, timeline: &Timeline) -> Self {
        let mut search = Self { text, ..Self::default() };
        search.follow(timeline);
        search
    }

    /// Searches the new records, or all records of another run.
    pub fn follow(&mut self, timeline: &Timeline) {
        let (mut from, last) = self.seen;
        let known = |position: u64| timeline.record(position).map(|record| record.id);
        if from == timeline.len() && from.checked_sub(1).and_then(known) == last {
            return;
        }
        let mut hits = self.hits.to_vec();
        if from.checked_sub(1).and_then(known) != last {
            hits.clear();
            from = 0;
        }
        self.seen = (timeline.len(), timeline.len().checked_sub(1).and_then(known));
        let Some(query) = Query::parse(&self.text) else { return };
        let lookup = |id: RecordId| timeline.find(id).and_then(|found| timeline.record(found));
        let protocol = timeline.protocol();
        for position in from.max(timeline.len().saturating_sub(SEARCHED))..timeline.len() {
            let Some(record) = timeline.record(position).filter(|record| query.matches(record, protocol, lookup))
            else {
                continue;
            };
            if hits.len() < HITS {
                hits.push(hit(timeline, record, position + 1));
            }
        }
        hits.sort_by_key(|hit: &Hit| hit.position);
        self.hits = Shared::new(hits);
    }

    /// The next or previous hit, relative to the selected hit or else to the position.
    #[must_use]
    pub fn next(&self, position: u64, selection: Option<Selection>, forward: bool) -> Option<Hit> {
        let here = self.hits.iter().position(|hit| Some(hit.selection) == selection && hit.position <= position);
        let place = match (here, forward) {
            (Some(here), true) => here + 1,
            (Some(here), false) => here.checked_sub(1)?,
            (None, true) => self.hits.partition_point(|hit| hit.position <= position),
            (None, false) => self.hits.partition_point(|hit| hit.position < position).checked_sub(1)?,
        };
        self.hits.get(place).copied()
    }

    /// The number of the selected hit, counted from 1.
    #[must_use]
    pub fn hit_number(&self, selection: Option<Selection>) -> Option<usize> {
        self.hits.iter().position(|hit| Some(hit.selection) == selection).map(|place| place + 1)
    }
}

/// The hit for a record. A message is visible once it leaves, and an event once it has happened.
pub(super) fn hit(timeline: &Timeline, record: &Record, after: u64) -> Hit {
    let message = matches!(record.body, Body::Sent { .. });
    let left = message.then(|| timeline.departure(record.id, 0)).flatten();
    let position = left.unwrap_or(after);
    let at = position.checked_sub(1).and_then(|last| timeline.record(last)).map_or(record.at, |last| last.at);
    let selection = if left.is_some() { Selection::Message(record.id, 0) } else { Selection::Record(record.id) };
    Hit { at, position, selection }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_lab::scenario::{Run, Scenario};

    /// A one-second run in which n3 crashes, computed up to this time.
    fn timeline(milliseconds: u64) -> Timeline {
        let text = "name = \"search\"\nprotocol = \"raft\"\nnodes = 3\nseed = 4\nuntil = \"1s\"\n[[step]]\nat = \"700ms\"\ncrash = \"n3\"\n";
        let mut run = Run::new(&Scenario::from_toml(text).expect("a scenario")).expect("it can run");
        run.run_until(Time(milliseconds * 1_000));
        let mut timeline = Timeline::new();
        timeline.push(run.take_records());
        timeline
    }

    #[test]
    fn navigation_visits_simultaneous_hits() {
        let timeline = timeline(1_000);
        let search = Search::new("vote request".into(), &timeline);
        assert!(search.hits.len() >= 2, "a candidate asks two others");
        let (mut position, mut selection, mut seen) = (0, None, Vec::new());
        while let Some(hit) = search.next(position, selection, true) {
            (position, selection) = (hit.position, Some(hit.selection));
            seen.push(hit);
        }
        assert_eq!(seen, *search.hits);
        let before = search.next(position, selection, false).expect("one before the last");
        assert_eq!(before, seen[seen.len() - 2]);
        assert_eq!(search.hit_number(selection), Some(seen.len()));
    }

    #[test]
    fn search_follows_new_records_and_new_runs() {
        let (short, long) = (timeline(650), timeline(1_000));
        let mut search = Search::new("n3 crashed".into(), &short);
        assert!(search.hits.is_empty());
        search.follow(&long);
        assert_eq!(search.hits.len(), 1);
        search.follow(&short);
        assert!(search.hits.is_empty());
    }
}
