//! Builds each member's role spans. Periods that the logs do not cover are [`SpanKind::Unknown`].

use super::cluster::Cluster;
use super::draw::{Quotes, lane};
use super::event::{Event, What, Who};
use super::leaders::Led;
use crate::{At, Span, SpanKind, Story};

/// A role that a member holds from `at` on.
struct Turn<'a> {
    at: At,
    kind: SpanKind,
    term: Option<u64>,
    line: Option<&'a Event>,
}

/// Adds the role spans. `deaths` are the times at which peers found that a leader's process had exited.
pub(super) fn draw(cluster: &Cluster, leaders: &[Led], deaths: &[(Who, At)], quotes: &mut Quotes, story: &mut Story) {
    for who in 0..cluster.members.len() {
        let mut turns = vec![Turn { at: story.begin, kind: SpanKind::Unknown, term: None, line: None }];
        for led in leaders.iter().filter(|led| led.leader == who) {
            turns.push(Turn { at: led.from, kind: SpanKind::Leader, term: led.term, line: Some(led.line) });
            // A killed or paused leader does not log the end of its leadership.
            let died = deaths.iter().find(|&&(dead, at)| dead == who && at >= led.from && Some(at) <= led.until);
            let unseen = led.until.filter(|&until| led.own_end.is_none_or(|end| end.at > until));
            let end = died.map(|&(_, at)| (at, SpanKind::Down)).or(unseen.map(|at| (at, SpanKind::Unknown)));
            turns.extend(end.map(|(at, kind)| Turn { at, kind, term: None, line: None }));
        }
        // The member's own turns already include its election wins, correctly ordered after the candidacy.
        let own = own_turns(cluster, who);
        turns.retain(|turn| turn.line.is_none_or(|line| line.what != What::Won));
        turns.extend(own);
        turns.sort_by_key(|turn| turn.at);
        turns.dedup_by(|later, earlier| (later.kind, later.term) == (earlier.kind, earlier.term));
        let ends = turns.iter().skip(1).map(|turn| turn.at).chain([story.end]);
        for (turn, until) in
            turns.iter().zip(ends).filter(|(turn, until)| turn.at < *until || turn.kind == SpanKind::Leader)
        {
            let (from, lines) = (turn.at.min(until), quotes.all(turn.line));
            story.spans.push(Span {
                lane: lane(who),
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

fn own_turns(cluster: &Cluster, who: Who) -> Vec<Turn<'_>> {
    let mut turns: Vec<Turn> = Vec::new();
    let mut previous = None;
    for event in cluster.since(who, At::MIN) {
        let role = turns.last().map(|turn| turn.kind);
        let kind = match event.what {
            What::Started | What::Follower | What::SteppedDown => Some(SpanKind::Follower),
            What::PreCandidate => Some(SpanKind::PreCandidate),
            What::Candidate => Some(SpanKind::Candidate),
            What::Won => Some(SpanKind::Leader),
            _ => None,
        };
        // An initial election timeout implies that the member was a follower before.
        if let (None, What::TimedOut, Some((first, _))) = (role, event.what, cluster.members[who].log) {
            turns.push(Turn { at: first, kind: SpanKind::Follower, term: None, line: Some(event) });
        }
        // Some servers do not log campaigns. Insert a short candidacy to show that the leadership started here.
        if event.what == What::Won && role != Some(SpanKind::Candidate) && cluster.reader.server.is_some() {
            turns.push(Turn { at: event.at - 1, kind: SpanKind::Candidate, term: event.term, line: None });
        }
        if event.what == What::Started {
            end_of_life(&mut turns, previous, event);
        }
        turns.extend(kind.map(|kind| Turn {
            at: event.at,
            kind,
            term: event.term.or(event.was.filter(|_| event.what == What::PreCandidate)),
            line: Some(event),
        }));
        if event.what == What::Stopping {
            turns.push(Turn { at: event.at, kind: SpanKind::Down, term: None, line: Some(event) });
        }
        previous = Some(event);
    }
    // A member that is shutting down still transfers leadership and votes, so `Down` goes after its last role.
    for n in 1..turns.len() {
        if turns[n - 1].kind == SpanKind::Down && turns[n].line.is_some_and(|line| line.what != What::Started) {
            turns.swap(n - 1, n);
            turns[n].at = turns[n - 1].at;
        }
    }
    turns
}

/// Ends the role of a non-leader that restarts without a shutdown. It exited at an unknown time after its last event.
fn end_of_life<'a>(turns: &mut Vec<Turn<'a>>, previous: Option<&Event>, start: &Event) {
    let running = turns.last().is_some_and(|turn| !matches!(turn.kind, SpanKind::Down | SpanKind::Leader));
    let stopped = turns
        .iter()
        .rev()
        .take_while(|turn| turn.line.is_none_or(|line| line.what != What::Started))
        .any(|turn| turn.kind == SpanKind::Down);
    if let (Some(previous), Some(last)) = (previous.filter(|_| running && !stopped), turns.last()) {
        turns.push(Turn {
            at: previous.last.max(last.at).min(start.at),
            kind: SpanKind::Unknown,
            term: None,
            line: None,
        });
    }
}
