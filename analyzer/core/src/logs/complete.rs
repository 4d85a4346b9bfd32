//! Infers missing event fields from neighbouring lines, and drops events that a member merely replays at startup.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::Cluster;
use super::event::{Event, EventKind, MemberIndex};
use super::incident::MAX_READ;
use super::stamp::SECOND;

/// The assumed duration of the startup replay of old membership changes, if no line marks its end.
const REPLAY: i64 = 5 * SECOND;

pub(super) fn complete(cluster: &mut Cluster) {
    let pre_vote = uses_pre_vote(cluster);
    let mut added = Vec::new();
    let is_win = |event: &&Event| event.kind == EventKind::Won;
    let wins: BTreeSet<_> = cluster.events.iter().filter(is_win).map(|event| (event.term, Some(event.me))).collect();
    for member in &cluster.members {
        false_leaders(&mut cluster.events, &member.events, &wins);
        campaigns(&mut cluster.events, &member.events, pre_vote, &mut added);
        lost_terms(&mut cluster.events, &member.events);
        kept_terms(&mut cluster.events, &member.events);
        replays(&mut cluster.events, &member.events);
    }
    // In a mixed file, timeouts may have been dropped, which makes every election look like a leadership transfer.
    added.retain(|event| !cluster.mixed || event.kind != EventKind::TakesOver);
    // The member that transferred leadership stops replicating at that time.
    for taken in &mut added {
        let soon = &cluster.events[cluster.events.partition_point(|event| event.at < taken.at - SECOND)..];
        let soon = soon.iter().take(MAX_READ).take_while(|event| event.at < taken.at + SECOND);
        taken.peer = soon
            .filter(|event| event.kind == EventKind::StopsSending)
            .map(|event| event.me)
            .find(|&who| who != taken.me);
    }
    // If a log starts with the campaign, the timeout may simply be missing.
    added.retain(|taken| {
        taken.peer.is_some() || cluster.members[taken.me].log.is_some_and(|(begin, _)| begin < taken.at)
    });
    // The stable sort keeps each added event before the line that implies it.
    cluster.events.splice(0..0, added);
    cluster.events.retain(|event| event.kind != EventKind::Names);
    cluster.sort();
}

/// Drops the leader that etcd 3.1 and 3.2 name after a response with a higher term: they take its sender for one.
fn false_leaders(events: &mut [Event], own: &[usize], wins: &BTreeSet<(Option<u64>, Option<MemberIndex>)>) {
    let mut response = None;
    let mut impostor = None;
    // A member that knows the leader of a term votes for nobody in that term.
    let votes = own.iter().filter(|&&n| events[n].kind == EventKind::Voted);
    let last_vote: BTreeMap<_, _> = votes.map(|&n| (events[n].term, n)).collect();
    for &n in own {
        let event = &mut events[n];
        match event.kind {
            EventKind::HigherTerm => {
                // JSON and the `INFO:` prefix came with 3.4.
                let is_old = !event.text.starts_with('{') && !event.text.contains("INFO:");
                response = (is_old && event.text.contains("Resp message")).then_some((event.term, event.peer));
            }
            EventKind::Follows => {
                event.peer.take_if(|peer| Some(*peer) == impostor);
                let claim = (event.term, event.leader);
                let votes_later = event.peer == Some(event.me) && last_vote.get(&event.term) > Some(&n);
                impostor =
                    event.leader.filter(|_| (response.take() == Some(claim) || votes_later) && !wins.contains(&claim));
                if impostor.is_some() {
                    event.kind = EventKind::LostLeader;
                    event.leader = event.peer.take();
                }
            }
            EventKind::LostLeader => {
                event.leader.take_if(|leader| Some(*leader) == impostor);
                response = None;
            }
            _ => {}
        }
    }
}

/// Whether the cluster uses pre-vote. Without pre-vote, every campaign increments the term.
fn uses_pre_vote(cluster: &Cluster) -> bool {
    let repeats = |who: usize| {
        let terms =
            cluster.since(who, i64::MIN).filter(|event| event.kind == EventKind::Campaign).map(|event| event.term);
        terms.clone().zip(terms.skip(1)).any(|(a, b)| a.is_some() && a == b)
    };
    cluster.events.iter().any(|event| event.kind == EventKind::PreVoteWon) || (0..cluster.members.len()).any(repeats)
}

/// Classifies campaigns as pre-votes, elections or leadership transfers, and assigns a term to each election win.
///
/// hashicorp/raft does not log a transfer. The only evidence is a campaign without a preceding timeout.
fn campaigns(events: &mut [Event], own: &[usize], pre_vote: bool, added: &mut Vec<Event>) {
    let (mut timeout, mut term, mut stands) = (None, None, false);
    for &n in own {
        stands &= !matches!(events[n].kind, EventKind::Follower | EventKind::Won | EventKind::Started);
        match events[n].kind {
            EventKind::TimedOut => timeout = Some(n),
            EventKind::Campaign => {
                let was = events[n].term.and_then(|term| term.checked_sub(1));
                // A repeated campaign is not a transfer; its timeout line was filtered out.
                let handed = timeout.is_none() && !stands;
                stands = true;
                if let Some(timeout) = timeout.take() {
                    events[timeout].old_term = was;
                } else if handed {
                    added.push(Event { kind: EventKind::TakesOver, old_term: was, term: None, ..events[n].clone() });
                }
                term = events[n].term;
                if pre_vote && !handed {
                    (events[n].kind, events[n].term, events[n].old_term) = (EventKind::PreCandidate, None, was);
                } else {
                    events[n].kind = EventKind::Candidate;
                }
            }
            EventKind::PreVoteWon => events[n].kind = EventKind::Candidate,
            EventKind::Won => events[n].term = events[n].term.or(term),
            EventKind::Started => term = None,
            _ => {}
        }
    }
}

/// Sets `was` on each `LostLeader` event to the lost leader's term, which is the member's term before the loss.
fn lost_terms(events: &mut [Event], own: &[usize]) {
    let (mut was, mut stepped_down) = (None, false);
    for &n in own {
        let event = &mut events[n];
        match event.kind {
            EventKind::TimedOut | EventKind::HigherTerm | EventKind::TakesOver => was = event.old_term,
            EventKind::LostLeader => {
                // Only a leader that steps down on its own keeps its term.
                let kept = std::mem::take(&mut stepped_down) && event.leader == Some(event.me);
                event.old_term = was.take().or(event.term.filter(|_| kept));
            }
            EventKind::Follows => event.old_term = was.take(),
            EventKind::Started | EventKind::SteppedDown => {
                (was, stepped_down) = (None, event.kind == EventKind::SteppedDown)
            }
            _ => {}
        }
    }
}

/// Sets `old_term` on each `SteppedDown` event from the next line, because stepping down does not change the term.
fn kept_terms(events: &mut [Event], own: &[usize]) {
    for (&n, &next) in own.iter().zip(own.iter().skip(1)) {
        let at_once = events[next].at - events[n].at <= SECOND;
        if events[n].kind == EventKind::SteppedDown && events[next].kind == EventKind::Follower && at_once {
            events[n].old_term = events[n].old_term.or(events[next].term);
        }
    }
}

/// Drops the membership changes that are replayed at startup, but keeps the last voter list.
fn replays(events: &mut [Event], own: &[usize]) {
    let marked = own.iter().any(|&n| events[n].kind == EventKind::Replayed);
    let (mut until, mut voters) = (None, None::<usize>);
    for (position, &n) in own.iter().enumerate() {
        let (kind, at) = (events[n].kind, events[n].at);
        let replaying = until.is_some_and(|until| at <= until);
        match kind {
            EventKind::Started => {
                until = Some(if marked { i64::MAX } else { at + REPLAY });
                voters = None;
                // etcd's Raft library logs its voters and its role just before its startup line.
                for &before in own[position.saturating_sub(2)..position].iter().rev() {
                    let part =
                        matches!(events[before].kind, EventKind::Follower | EventKind::Voters | EventKind::Names);
                    if part && events[n].term.is_some() && at - events[before].at <= SECOND {
                        events[before].kind = EventKind::Names;
                    }
                }
            }
            EventKind::Replayed => until = None,
            EventKind::Added | EventKind::Removed if replaying => events[n].kind = EventKind::Names,
            EventKind::Voters if events[n].voters.is_empty() => events[n].kind = EventKind::Names,
            EventKind::Voters => {
                if let Some(before) = voters.replace(n).filter(|_| replaying) {
                    events[before].kind = EventKind::Names;
                }
            }
            _ => {}
        }
    }
}
