//! Tracks which members are voters over time, and causally orders election events that share a timestamp.

use super::build::lane;
use super::cluster::Cluster;
use super::detail::Detail;
use super::event::{Event, EventKind, MemberIndex};
use crate::{Timestamp, Value};

/// The maximum number of simultaneous events to order, which takes cubic time. A seven-member election has fewer.
const MAX_AT_ONCE: usize = 64;

/// Returns the changes of [`Value::VOTER`] for each member that is a non-voter at some point.
pub(super) fn voters(cluster: &Cluster, begin: Timestamp) -> Vec<Value> {
    let has_lists = cluster.events.iter().any(is_list);
    let names_members = |event: &&Event| {
        !event.voters.is_empty()
            || matches!(event.kind, EventKind::Added | EventKind::Removed | EventKind::RemovedSelf | EventKind::Won)
    };
    let events: Vec<&Event> = cluster.events.iter().filter(names_members).collect();
    let mut values = Vec::new();
    for member in 0..cluster.members.len() {
        let mut turns = vec![(begin, votes_at_first(&events, member))];
        for event in &events {
            let votes = match event.kind {
                _ if is_list(event) => event.voters.contains(&member),
                // Only a voter list distinguishes a new voter from a new learner.
                EventKind::Added if event.peer == Some(member) && !has_lists => true,
                EventKind::Won if event.me == member => true,
                _ if removes(event, member) => false,
                _ => continue,
            };
            if turns.last().is_some_and(|(_, voted)| *voted != votes) {
                turns.push((event.at, votes));
            }
        }
        if turns.iter().any(|(_, votes)| !votes) {
            let (lane, name) = (Some(lane(member)), Value::VOTER);
            values.extend(turns.iter().map(|(at, it)| Value {
                lane,
                at: *at,
                name: name.into(),
                value: it.to_string(),
            }));
        }
    }
    values
}

/// Whether the event has a current voter list. The list logged at startup may be stale, so it does not count.
fn is_list(event: &Event) -> bool {
    matches!(event.kind, EventKind::Voters | EventKind::Configured) && !event.voters.is_empty()
}

fn removes(event: &Event, member: MemberIndex) -> bool {
    (event.kind == EventKind::Removed && event.peer == Some(member))
        || (event.kind == EventKind::RemovedSelf && event.me == member)
}

/// Whether `member` is initially a voter. The first list may already reflect a change, so lines about `member` take
/// precedence.
fn votes_at_first(events: &[&Event], member: MemberIndex) -> bool {
    let first = events.iter().position(|event| !event.voters.is_empty());
    let until = first.map_or(Timestamp::MAX, |first| events[first].at.saturating_add(super::stamp::SECOND));
    let own = events.iter().take_while(|event| event.at <= until).find_map(|event| match event.kind {
        EventKind::Added if event.peer == Some(member) => Some(false),
        EventKind::Won if event.me == member => Some(true),
        EventKind::Started if event.voters.contains(&member) => Some(true),
        _ => removes(event, member).then_some(true),
    });
    own.unwrap_or_else(|| first.is_none_or(|first| events[first].voters.contains(&member)))
}

/// Whether `cause` causally precedes `effect` on another member.
fn leads_to(cause: &Event, effect: &Event) -> bool {
    let (asks, responses) = (effect.peer == Some(cause.me), cause.peer == Some(effect.me));
    match (cause.kind, effect.kind) {
        (EventKind::Transferring, EventKind::TakesOver) | (EventKind::Voted, EventKind::Won) => responses,
        (EventKind::GotVoteRequest, EventKind::Candidate) => responses && cause.detail == Detail::Granted,
        (EventKind::GotVoteRequest, EventKind::VoteRejected) => responses && asks && cause.detail != Detail::Granted,
        (EventKind::PreCandidate, EventKind::GotVoteRequest) | (EventKind::Candidate, EventKind::Voted) => asks,
        (EventKind::Candidate, EventKind::GotVoteRequest) => asks && effect.detail != Detail::Granted,
        (EventKind::Won, EventKind::Announced) => true,
        _ => false,
    }
}

/// Sorts simultaneous items so that causes come first, preserving each member's own order.
pub(super) fn causes_first<'a, T>(items: &mut [T], event: impl Fn(&T) -> &'a Event) {
    if items.len() > MAX_AT_ONCE {
        return;
    }
    for done in 0..items.len() {
        let rest = &mut items[done..];
        let is_ready = |place: &usize| {
            let this = event(&rest[*place]);
            let is_next = rest[..*place].iter().all(|earlier| event(earlier).me != this.me);
            is_next && !rest.iter().map(&event).any(|other| other.me != this.me && leads_to(other, this))
        };
        let next = (0..rest.len()).find(is_ready).unwrap_or(0);
        rest[..=next].rotate_right(1);
    }
}
