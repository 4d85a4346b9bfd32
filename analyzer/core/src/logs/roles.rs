//! Builds each member's role spans. Periods that the logs do not cover are [`SpanKind::Unknown`].

use super::build::{Quotes, lane};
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

/// Adds the role spans. `deaths` are the times at which peers found that a leader's process had exited.
pub(super) fn add_spans(
    cluster: &Cluster,
    leaders: &[LeaderTerm],
    deaths: &[(MemberIndex, Timestamp)],
    quotes: &mut Quotes,
    analysis: &mut Analysis,
) {
    for member in 0..cluster.members.len() {
        let mut turns = vec![RoleChange { at: analysis.begin, kind: SpanKind::Unknown, term: None, line: None }];
        // Such a log shows too few changes of role to say how long any role lasted.
        let lacks_info = cluster.lacks_info(member);
        for led in leaders.iter().filter(|led| led.leader == member) {
            if lacks_info && led.won {
                turns.push(RoleChange {
                    at: (led.from - 1).max(analysis.begin),
                    kind: SpanKind::Candidate,
                    term: led.term,
                    line: None,
                });
            }
            turns.push(RoleChange { at: led.from, kind: SpanKind::Leader, term: led.term, line: Some(led.line) });
            // A killed or paused leader does not log the end of its leadership.
            let died = deaths.iter().find(|&&(dead, at)| dead == member && at >= led.from && Some(at) <= led.until);
            let unseen = led.until.filter(|&until| lacks_info || led.own_end.is_none_or(|end| end.at > until));
            let end = died.map(|&(_, at)| (at, SpanKind::Down)).or(unseen.map(|at| (at, SpanKind::Unknown)));
            turns.extend(end.map(|(at, kind)| RoleChange { at, kind, term: None, line: None }));
        }
        // The member's own turns already include its election wins, correctly ordered after the candidacy.
        if !lacks_info {
            turns.retain(|turn| turn.line.is_none_or(|line| line.kind != EventKind::Won));
            turns.extend(own_changes(cluster, member));
        }
        turns.sort_by_key(|turn| turn.at);
        turns.dedup_by(|later, earlier| (later.kind, later.term) == (earlier.kind, earlier.term));
        let ends = turns.iter().skip(1).map(|turn| turn.at).chain([analysis.end]);
        for (turn, until) in
            turns.iter().zip(ends).filter(|(turn, until)| turn.at < *until || turn.kind == SpanKind::Leader)
        {
            let (from, lines) = (turn.at.min(until), quotes.all(turn.line));
            analysis.spans.push(Span {
                lane: lane(member),
                from,
                until,
                kind: turn.kind,
                term: turn.term,
                text: String::new(),
                lines,
            });
        }
    }
}

fn own_changes(cluster: &Cluster, member: MemberIndex) -> Vec<RoleChange<'_>> {
    let mut turns: Vec<RoleChange> = Vec::new();
    let mut previous = None;
    for event in cluster.since(member, Timestamp::MIN) {
        let role = turns.last().map(|turn| turn.kind);
        let kind = match event.kind {
            EventKind::Started | EventKind::Follower | EventKind::SteppedDown => Some(SpanKind::Follower),
            EventKind::PreCandidate => Some(SpanKind::PreCandidate),
            EventKind::Candidate => Some(SpanKind::Candidate),
            EventKind::Won => Some(SpanKind::Leader),
            _ => None,
        };
        // An initial election timeout implies that the member was a follower before.
        if let (None, EventKind::TimedOut, Some((first, _))) = (role, event.kind, cluster.members[member].log) {
            turns.push(RoleChange { at: first, kind: SpanKind::Follower, term: None, line: Some(event) });
        }
        // Some servers do not log campaigns. Insert a short candidacy to show that the leadership started here.
        if event.kind == EventKind::Won && role != Some(SpanKind::Candidate) && cluster.reader.server.is_some() {
            turns.push(RoleChange { at: event.at - 1, kind: SpanKind::Candidate, term: event.term, line: None });
        }
        if event.kind == EventKind::Started {
            end_of_life(&mut turns, previous, event);
        }
        turns.extend(kind.map(|kind| RoleChange {
            at: event.at,
            kind,
            term: event.term.or(event.old_term.filter(|_| event.kind == EventKind::PreCandidate)),
            line: Some(event),
        }));
        if event.kind == EventKind::Stopping {
            turns.push(RoleChange { at: event.at, kind: SpanKind::Down, term: None, line: Some(event) });
        }
        previous = Some(event);
    }
    // A member that is shutting down still transfers leadership and votes, so `Down` goes after its last role.
    for n in 1..turns.len() {
        if turns[n - 1].kind == SpanKind::Down && turns[n].line.is_some_and(|line| line.kind != EventKind::Started) {
            turns.swap(n - 1, n);
            turns[n].at = turns[n - 1].at;
        }
    }
    turns
}

/// Ends the role of a non-leader that restarts without a shutdown. It exited at an unknown time after its last event.
fn end_of_life<'a>(turns: &mut Vec<RoleChange<'a>>, previous: Option<&Event>, start: &Event) {
    let running = turns.last().is_some_and(|turn| !matches!(turn.kind, SpanKind::Down | SpanKind::Leader));
    let stopped = turns
        .iter()
        .rev()
        .take_while(|turn| turn.line.is_none_or(|line| line.kind != EventKind::Started))
        .any(|turn| turn.kind == SpanKind::Down);
    if let (Some(previous), Some(last)) = (previous.filter(|_| running && !stopped), turns.last()) {
        turns.push(RoleChange {
            at: previous.last.max(last.at).min(start.at),
            kind: SpanKind::Unknown,
            term: None,
            line: None,
        });
    }
}
