//! Where are the messages and events that a person looks for?
//!
//! A query finds places of the run; the timeline marks them, and one goes from
//! one to the next. What comes later is looked at as it comes.

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{RecordId, Time};
use quorumscope_lab::trace::search::Query;
use quorumscope_lab::trace::timeline::Timeline;

use super::selection::Selection;
use crate::shared::Shared;

/// A place that was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hit {
    /// When.
    pub at: Time,
    /// Where the cursor goes.
    pub position: u64,
    /// What is selected there.
    pub selection: Selection,
}

/// What is looked for, and where it is.
#[derive(Clone, Debug, Default)]
pub struct Search {
    /// As it was typed.
    pub text: String,
    /// The places, in order of time.
    pub hits: Shared<Vec<Hit>>,
    /// How many records were looked at, and the last of them: another one there means another run.
    seen: (u64, Option<RecordId>),
}

/// At most this many of the last records are looked at: more would make typing slow.
const SEARCHED: u64 = 60_000;

/// More places than these are too many to go through.
const HITS: usize = 2_000;

impl Search {
    /// Looks for something.
    #[must_use]
    pub fn new(text: String, timeline: &Timeline) -> Self {
        let mut search = Self { text, ..Self::default() };
        search.follow(timeline);
        search
    }

    /// Looks at what has come since, or at all of another run.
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
            let Some(record) = timeline.record(position).filter(|record| query.finds(record, protocol, lookup)) else {
                continue;
            };
            if hits.len() < HITS {
                hits.push(hit(timeline, record, position + 1));
            }
        }
        hits.sort_by_key(|hit: &Hit| hit.position);
        self.hits = Shared::new(hits);
    }

    /// The place after the one that is selected, or after a position; or the place before.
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

    /// Which of the places is selected, counted from 1.
    #[must_use]
    pub fn place(&self, selection: Option<Selection>) -> Option<usize> {
        self.hits.iter().position(|hit| Some(hit.selection) == selection).map(|place| place + 1)
    }
}

/// A message is seen from when it leaves, an event once it has happened.
fn hit(timeline: &Timeline, record: &Record, after: u64) -> Hit {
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

    /// A run of a second in which n3 crashes, as far as it is known at a time.
    fn timeline(milliseconds: u64) -> Timeline {
        let text = "name = \"search\"\nprotocol = \"raft\"\nnodes = 3\nseed = 4\nuntil = \"1s\"\n[[step]]\nat = \"700ms\"\ncrash = \"n3\"\n";
        let mut run = Run::new(&Scenario::from_toml(text).expect("a scenario")).expect("it can run");
        run.run_until(Time(milliseconds * 1_000));
        let mut timeline = Timeline::new();
        timeline.push(run.take_records());
        timeline
    }

    #[test]
    fn one_goes_from_hit_to_hit_also_where_several_stand_at_one_instant() {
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
        assert_eq!(search.place(selection), Some(seen.len()));
    }

    #[test]
    fn what_comes_later_is_found_and_another_run_is_looked_at_anew() {
        let (short, long) = (timeline(650), timeline(1_000));
        let mut search = Search::new("n3 crashed".into(), &short);
        assert!(search.hits.is_empty());
        search.follow(&long);
        assert_eq!(search.hits.len(), 1);
        search.follow(&short);
        assert!(search.hits.is_empty());
    }
}
