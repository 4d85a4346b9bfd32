//! Builds each member's role spans. Periods that the logs do not cover are [`SpanKind::Unknown`].

use super::build::{LeaderExit, Quotes, lane_id};
use super::cluster::Cluster;
use super::event::{Event, EventKind, MemberIndex};
use super::leaders::LeaderTerm;
use crate::{Analysis, Span, SpanKind, Timestamp};

/// A role that a member holds from `at` on.
struct RoleChange<'a> {
    at: Timestamp,
    kind: SpanKind,
    term: Option<u64>,
    line: Option<&'a Event>,
}

impl RoleChange<'_> {
    /// Returns a change that no line states.
    fn inferred(at: Timestamp, kind: SpanKind, term: Option<u64>) -> Self {
        Self { at, kind, term, line: None }
    }
}

/// Adds the role spans. `exits` are the times at which peers found that a leader's process had exited. `analysis` must
/// have its leaders.
pub(super) fn add_spans(
    cluster: &Cluster,
    leaders: &[LeaderTerm],
    exits: &[LeaderExit],
    quotes: &mut Quotes,
    analysis: &mut Analysis,
) {
    for member in 0..cluster.members.len() {
        let mut changes = vec![RoleChange::inferred(analysis.begin, SpanKind::Unknown, None)];
        // Such a log shows too few changes of role to say how long any role lasted.
        let lacks_info_lines = cluster.lacks_info_lines(member);
        let leaderships = leaders.iter().zip(&analysis.leaders);
        for (leadership, reported) in leaderships.filter(|(leadership, _)| leadership.leader == member) {
            if lacks_info_lines && leadership.is_win_logged {
                let at = (leadership.started_at - 1).max(analysis.begin);
                changes.push(RoleChange::inferred(at, SpanKind::Candidate, leadership.term));
            }
            changes.push(RoleChange {
                at: leadership.started_at,
                kind: SpanKind::Leader,
                term: leadership.term,
                line: Some(leadership.evidence),
            });

            // A killed or paused leader does not log the end of its leadership.
            let Some(ended_at) = leadership.ended_at else { continue };
            let period = leadership.started_at..=ended_at;
            let exit = exits.iter().find(|exit| exit.leader == member && period.contains(&exit.at));
            if let Some(exit) = exit {
                changes.push(RoleChange::inferred(exit.at, SpanKind::Down, None));
            } else if lacks_info_lines || leadership.end_line.is_none_or(|end_line| end_line.at > ended_at) {
                changes.push(RoleChange::inferred(reported.until.unwrap_or(ended_at), SpanKind::Unknown, None));
            }
        }

        // The member's own lines already include its election wins, correctly ordered after the candidacy.
        if !lacks_info_lines {
            changes.retain(|change| change.line.is_none_or(|line| line.kind != EventKind::WonElection));
            changes.extend(logged_changes(cluster, member));
        }
        changes.sort_by_key(|change| change.at);
        changes.dedup_by(|later, earlier| later.kind == earlier.kind && later.term == earlier.term);

        for (index, change) in changes.iter().enumerate() {
            let end = changes.get(index + 1).map_or(analysis.end, |next_change| next_change.at);
            if change.at < end || change.kind == SpanKind::Leader {
                analysis.spans.push(Span {
                    lane: lane_id(member),
                    from: change.at.min(end),
                    until: end,
                    kind: change.kind,
                    term: change.term,
                    text: String::new(),
                    lines: quotes.quote_all(change.line),
                });
            }
        }
    }
}

/// Returns the changes of role that the log of `member` shows.
fn logged_changes(cluster: &Cluster, member: MemberIndex) -> Vec<RoleChange<'_>> {
    let mut changes: Vec<RoleChange> = Vec::new();
    let mut previous_event = None;
    for event in cluster.events_since(member, Timestamp::MIN) {
        let old_role = changes.last().map(|change| change.kind);
        let new_role = match event.kind {
            EventKind::Started | EventKind::Follower | EventKind::SteppedDown => Some(SpanKind::Follower),
            EventKind::PreCandidate => Some(SpanKind::PreCandidate),
            EventKind::Candidate => Some(SpanKind::Candidate),
            EventKind::WonElection => Some(SpanKind::Leader),
            _ => None,
        };

        // An initial election timeout implies that the member was a follower before.
        if old_role.is_none()
            && event.kind == EventKind::ElectionTimeout
            && let Some(log) = cluster.members[member].log
        {
            changes.push(RoleChange { at: log.start, kind: SpanKind::Follower, term: None, line: Some(event) });
        }

        // Some servers do not log campaigns. Insert a short candidacy to show that the leadership started here.
        if event.kind == EventKind::WonElection
            && old_role != Some(SpanKind::Candidate)
            && cluster.format.server.is_some()
        {
            changes.push(RoleChange::inferred(event.at - 1, SpanKind::Candidate, event.term));
        }
        if event.kind == EventKind::Started {
            end_role_before_restart(&mut changes, previous_event, event);
        }

        if let Some(new_role) = new_role {
            // A pre-candidate stays in its old term.
            let term = if new_role == SpanKind::PreCandidate { event.term.or(event.old_term) } else { event.term };
            changes.push(RoleChange { at: event.at, kind: new_role, term, line: Some(event) });
        }
        if event.kind == EventKind::Stopping {
            changes.push(RoleChange { at: event.at, kind: SpanKind::Down, term: None, line: Some(event) });
        }
        previous_event = Some(event);
    }

    // A member that is shutting down still transfers leadership and votes, so `Down` goes after its last role.
    for index in 1..changes.len() {
        if changes[index - 1].kind == SpanKind::Down
            && changes[index].line.is_some_and(|line| line.kind != EventKind::Started)
        {
            changes.swap(index - 1, index);
            changes[index].at = changes[index - 1].at;
        }
    }
    changes
}

/// Ends the role of a non-leader that restarts without a shutdown. It exited at an unknown time after its last event.
fn end_role_before_restart(changes: &mut Vec<RoleChange>, previous: Option<&Event>, restart: &Event) {
    let Some(previous) = previous else { return };
    let Some(last_change) = changes.last() else { return };
    let mut changes_since_start =
        changes.iter().rev().take_while(|change| change.line.is_none_or(|line| line.kind != EventKind::Started));
    let was_shut_down = changes_since_start.any(|change| change.kind == SpanKind::Down);
    if was_shut_down || matches!(last_change.kind, SpanKind::Down | SpanKind::Leader) {
        return;
    }

    let at = previous.last_at.max(last_change.at).min(restart.at);
    changes.push(RoleChange::inferred(at, SpanKind::Unknown, None));
}
