//! Checks the Raft safety properties that are observable in a trace.
//!
//! A trace records a member's in-memory state, not what it persisted. A restart may therefore roll back a term or a
//! vote, unless another member has received a message that depends on it. The commit index need not be persisted at
//! all.

use std::collections::BTreeMap;

use crate::{LaneId, LineId, SpanKind};

use super::draft::{Draft, Violation};
use super::raft_trace::{Act, Event, MessageKind, Place};

/// Finds the first term with two leaders.
#[derive(Default)]
pub(crate) struct ElectionSafety {
    leaders: BTreeMap<u64, Place>,
    violation: Option<Violation>,
}

impl ElectionSafety {
    pub(crate) fn on_leader(&mut self, draft: &Draft<'_>, place: Place, term: u64) {
        let first = *self.leaders.entry(term).or_insert(place);
        if first.lane != place.lane {
            let text = format!("{} and {} both lead term {term}.", draft.name(first.lane), draft.name(place.lane));
            note(&mut self.violation, first.line, place, text);
        }
    }

    pub(crate) fn finish(self, draft: &mut Draft<'_>) {
        draft.check("election safety", "No term has two leaders.", self.violation);
    }
}

#[derive(Default)]
pub(crate) struct Checks {
    members: BTreeMap<LaneId, Promises>,
    election_safety: ElectionSafety,
    second_vote: Option<Violation>,
    term_falls: Option<Violation>,
    commit_falls: Option<Violation>,
    commit_beyond_log: Option<Violation>,
}

/// The state that a member must not roll back.
#[derive(Default)]
struct Promises {
    term: Option<(u64, LineId)>,
    /// The highest term in which a message from this member was delivered.
    heard_term: Option<(u64, LineId)>,
    commit: Option<(u64, LineId)>,
    votes: BTreeMap<u64, Vote>,
}

struct Vote {
    candidate: LaneId,
    line: LineId,
    is_heard: bool,
}

impl Checks {
    pub(crate) fn on_event(&mut self, draft: &Draft<'_>, place: Place, event: &Event) {
        let Event { member: name, commit, last_index, .. } = event;
        let promises = self.members.entry(place.lane).or_default();
        if let Act::Start = event.act {
            (promises.term, promises.commit) = (promises.heard_term, None);
            promises.votes.retain(|_, vote| vote.is_heard);
        }
        if let Some(term) = event.term {
            if let Some((before, line)) = promises.term.replace((term, place.line)).filter(|it| it.0 > term) {
                note(
                    &mut self.term_falls,
                    line,
                    place,
                    format!("The term of {name} decreases from {before} to {term}."),
                );
            }
            if event.role == SpanKind::Leader {
                self.election_safety.on_leader(draft, place, term);
            }
        }
        if let Some((before, line)) = promises.commit.replace((*commit, place.line)).filter(|it| it.0 > *commit) {
            let text = format!("The commit index of {name} decreases from {before} to {commit} without a restart.");
            note(&mut self.commit_falls, line, place, text);
        }
        if commit > last_index {
            let text = format!("{name} has committed index {commit}, but its log ends at {last_index}.");
            note(&mut self.commit_beyond_log, place.line, place, text);
        }
    }

    pub(crate) fn on_vote(&mut self, draft: &Draft<'_>, place: Place, term: u64, candidate: LaneId) {
        let votes = &mut self.members.entry(place.lane).or_default().votes;
        let first = votes.entry(term).or_insert(Vote { candidate, line: place.line, is_heard: false });
        if first.candidate != candidate {
            let [voter, one, other] = [place.lane, first.candidate, candidate].map(|lane| draft.name(lane));
            let text = format!("{voter} votes for {one} and for {other} in term {term}.");
            note(&mut self.second_vote, first.line, place, text);
        }
    }

    /// Records the delivery of a message that was sent at `sent` in `term`.
    pub(crate) fn on_delivery(&mut self, sent: Place, term: Option<u64>, kind: MessageKind) {
        let promises = self.members.entry(sent.lane).or_default();
        promises.heard_term = promises.heard_term.max(term.map(|term| (term, sent.line)));
        if let MessageKind::Vote(term) = kind {
            promises.votes.entry(term).and_modify(|vote| vote.is_heard = true);
        }
    }

    pub(crate) fn finish(self, draft: &mut Draft<'_>) {
        self.election_safety.finish(draft);
        if self.members.values().any(|promises| !promises.votes.is_empty()) || self.second_vote.is_some() {
            draft.check("vote uniqueness", "No member votes for two candidates in one term.", self.second_vote);
        }
        draft.check("term monotonicity", "No member goes back to a lower term.", self.term_falls);
        draft.check("commit monotonicity", "No commit index decreases without a restart.", self.commit_falls);
        draft.check("commit bounds", "No member commits beyond its log.", self.commit_beyond_log);
    }
}

/// Records that the event at `place` contradicts the line `earlier`, unless a violation is already recorded.
fn note(violation: &mut Option<Violation>, earlier: LineId, place: Place, text: String) {
    let mut lines = vec![earlier, place.line];
    lines.dedup();
    violation.get_or_insert(Violation { at: place.at, text, lines });
}
