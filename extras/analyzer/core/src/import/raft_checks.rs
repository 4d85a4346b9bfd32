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
            let text = format!(
                "{} and {} both lead term {term}.",
                draft.lane_name(first.lane),
                draft.lane_name(location.lane)
            );
            record_violation(&mut self.violation, first.line, location, text);
        }
    }

    pub(crate) fn finish(self, draft: &mut Draft<'_>) {
        draft.add_check("election safety", "No term has two leaders.", self.violation);
    }
}

#[derive(Default)]
pub(crate) struct RaftChecks {
    members: BTreeMap<LaneId, MonotonicState>,
    election_safety: ElectionSafety,
    second_vote: Option<Violation>,
    term_regression: Option<Violation>,
    commit_regression: Option<Violation>,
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

impl RaftChecks {
    pub(crate) fn on_event(&mut self, draft: &Draft<'_>, location: EventLocation, event: &Event) {
        let Event { member: name, commit, last_index, .. } = event;
        let state = self.members.entry(location.lane).or_default();
        if let Action::Start = event.action {
            state.term = state.delivered_term;
            state.commit = None;
            state.votes.retain(|_, vote| vote.is_delivered);
        }

        if let Some(term) = event.term {
            let previous = state.term.replace((term, location.line));
            if let Some((previous_value, line)) = previous
                && previous_value > term
            {
                let text = format!("The term of {name} decreases from {previous_value} to {term}.");
                record_violation(&mut self.term_regression, line, location, text);
            }
            if event.role == SpanKind::Leader {
                self.election_safety.on_leader(draft, location, term);
            }
        }

        let previous = state.commit.replace((*commit, location.line));
        if let Some((previous_value, line)) = previous
            && previous_value > *commit
        {
            let text =
                format!("The commit index of {name} decreases from {previous_value} to {commit} without a restart.");
            record_violation(&mut self.commit_regression, line, location, text);
        }

        if commit > last_index {
            let text = format!("{name} has committed index {commit}, but its log ends at {last_index}.");
            record_violation(&mut self.commit_beyond_log, location.line, location, text);
        }
    }

    pub(crate) fn on_vote(&mut self, draft: &Draft<'_>, location: EventLocation, term: u64, candidate: LaneId) {
        let votes = &mut self.members.entry(location.lane).or_default().votes;
        let first_vote = votes.entry(term).or_insert(Vote { candidate, line: location.line, is_delivered: false });
        if first_vote.candidate != candidate {
            let [voter, first_choice, second_choice] =
                [location.lane, first_vote.candidate, candidate].map(|lane| draft.lane_name(lane));
            let text = format!("{voter} votes for {first_choice} and for {second_choice} in term {term}.");
            record_violation(&mut self.second_vote, first_vote.line, location, text);
        }
    }

    /// Records the delivery of a message that was sent at `sent` in `term`.
    pub(crate) fn on_delivery(&mut self, sent: EventLocation, term: Option<u64>, kind: MessageKind) {
        let state = self.members.entry(sent.lane).or_default();
        state.delivered_term = state.delivered_term.max(term.map(|term| (term, sent.line)));
        if let MessageKind::Vote(term) = kind
            && let Some(vote) = state.votes.get_mut(&term)
        {
            vote.is_delivered = true;
        }
    }

    pub(crate) fn finish(self, draft: &mut Draft<'_>) {
        self.election_safety.finish(draft);
        if self.members.values().any(|state| !state.votes.is_empty()) || self.second_vote.is_some() {
            draft.add_check("vote uniqueness", "No member votes for two candidates in one term.", self.second_vote);
        }
        draft.add_check("term monotonicity", "No member goes back to a lower term.", self.term_regression);
        draft.add_check("commit monotonicity", "No commit index decreases without a restart.", self.commit_regression);
        draft.add_check("commit bounds", "No member commits beyond its log.", self.commit_beyond_log);
    }
}

/// Records that the event at `location` contradicts the line `earlier_line`, unless a violation is already recorded.
fn record_violation(violation: &mut Option<Violation>, earlier_line: LineId, location: EventLocation, text: String) {
    let mut lines = vec![earlier_line, location.line];
    lines.dedup();
    violation.get_or_insert(Violation { at: location.at, text, lines });
}
