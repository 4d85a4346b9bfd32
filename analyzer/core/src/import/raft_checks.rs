//! Checks the Raft safety properties that are observable in a trace.
//!
//! A trace records a member's in-memory state, not what it persisted. A restart may therefore roll back a term or a
//! vote, unless another member has received a message that depends on it. The commit index need not be persisted at
//! all.

use std::collections::BTreeMap;

use crate::{LaneId, LineId, SpanKind};

use super::draft::{Draft, Violation};
use super::raft_trace::{Action, Event, EventLocation, MessageKind};

/// Finds the first term with two leaders.
#[derive(Default)]
pub(crate) struct ElectionSafety {
    leaders: BTreeMap<u64, EventLocation>,
    violation: Option<Violation>,
}

impl ElectionSafety {
    pub(crate) fn on_leader(&mut self, draft: &Draft<'_>, location: EventLocation, term: u64) {
        let first = *self.leaders.entry(term).or_insert(location);
        if first.lane != location.lane {
            let text = format!("{} and {} both lead term {term}.", draft.name(first.lane), draft.name(location.lane));
            note(&mut self.violation, first.line, location, text);
        }
    }

    pub(crate) fn finish(self, draft: &mut Draft<'_>) {
        draft.check("election safety", "No term has two leaders.", self.violation);
    }
}

#[derive(Default)]
pub(crate) struct Checks {
    members: BTreeMap<LaneId, MonotonicState>,
    election_safety: ElectionSafety,
    second_vote: Option<Violation>,
    term_falls: Option<Violation>,
    commit_falls: Option<Violation>,
    commit_beyond_log: Option<Violation>,
}

/// The state that a member must not roll back.
#[derive(Default)]
struct MonotonicState {
    term: Option<(u64, LineId)>,
    /// The highest term in which a message from this member was delivered.
    delivered_term: Option<(u64, LineId)>,
    commit: Option<(u64, LineId)>,
    votes: BTreeMap<u64, Vote>,
}

struct Vote {
    candidate: LaneId,
    line: LineId,
    is_delivered: bool,
}

impl Checks {
    pub(crate) fn on_event(&mut self, draft: &Draft<'_>, location: EventLocation, event: &Event) {
        let Event { member: name, commit, last_index, .. } = event;
        let promises = self.members.entry(location.lane).or_default();
        if let Action::Start = event.action {
            (promises.term, promises.commit) = (promises.delivered_term, None);
            promises.votes.retain(|_, vote| vote.is_delivered);
        }
        if let Some(term) = event.term {
            if let Some((before, line)) = promises.term.replace((term, location.line)).filter(|it| it.0 > term) {
                note(
                    &mut self.term_falls,
                    line,
                    location,
                    format!("The term of {name} decreases from {before} to {term}."),
                );
            }
            if event.role == SpanKind::Leader {
                self.election_safety.on_leader(draft, location, term);
            }
        }
        if let Some((before, line)) = promises.commit.replace((*commit, location.line)).filter(|it| it.0 > *commit) {
            let text = format!("The commit index of {name} decreases from {before} to {commit} without a restart.");
            note(&mut self.commit_falls, line, location, text);
        }
        if commit > last_index {
            let text = format!("{name} has committed index {commit}, but its log ends at {last_index}.");
            note(&mut self.commit_beyond_log, location.line, location, text);
        }
    }

    pub(crate) fn on_vote(&mut self, draft: &Draft<'_>, location: EventLocation, term: u64, candidate: LaneId) {
        let votes = &mut self.members.entry(location.lane).or_default().votes;
        let first = votes.entry(term).or_insert(Vote { candidate, line: location.line, is_delivered: false });
        if first.candidate != candidate {
            let [voter, one, other] = [location.lane, first.candidate, candidate].map(|lane| draft.name(lane));
            let text = format!("{voter} votes for {one} and for {other} in term {term}.");
            note(&mut self.second_vote, first.line, location, text);
        }
    }

    /// Records the delivery of a message that was sent at `sent` in `term`.
    pub(crate) fn on_delivery(&mut self, sent: EventLocation, term: Option<u64>, kind: MessageKind) {
        let promises = self.members.entry(sent.lane).or_default();
        promises.delivered_term = promises.delivered_term.max(term.map(|term| (term, sent.line)));
        if let MessageKind::Vote(term) = kind {
            promises.votes.entry(term).and_modify(|vote| vote.is_delivered = true);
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

/// Records that the event at `location` contradicts the line `earlier`, unless a violation is already recorded.
fn note(violation: &mut Option<Violation>, earlier: LineId, location: EventLocation, text: String) {
    let mut lines = vec![earlier, location.line];
    lines.dedup();
    violation.get_or_insert(Violation { at: location.at, text, lines });
}
