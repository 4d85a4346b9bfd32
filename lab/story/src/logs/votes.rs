//! Tracks which members are voters over time, and causally orders election events that share a timestamp.

use super::cluster::Cluster;
use super::detail::Detail;
use super::draw::lane;
use super::event::{Event, What, Who};
use crate::{At, Value};

/// The maximum number of simultaneous events to order, which takes cubic time. A seven-member election has fewer.
const MAX_AT_ONCE: usize = 64;

/// Returns the changes of [`Value::VOTER`] for each member that is a non-voter at some point.
pub(super) fn voters(cluster: &Cluster, begin: At) -> Vec<Value> {
    let has_lists = cluster.events.iter().any(is_list);
    let names_members = |event: &&Event| {
        !event.voters.is_empty() || matches!(event.what, What::Added | What::Removed | What::RemovedSelf | What::Won)
    };
    let events: Vec<&Event> = cluster.events.iter().filter(names_members).collect();
    let mut values = Vec::new();
    for who in 0..cluster.members.len() {
        let mut turns = vec![(begin, votes_at_first(&events, who))];
        for event in &events {
            let votes = match event.what {
                _ if is_list(event) => event.voters.contains(&who),
                // Only a voter list distinguishes a new voter from a new learner.
                What::Added if event.peer == Some(who) && !has_lists => true,
                What::Won if event.me == who => true,
                _ if removes(event, who) => false,
                _ => continue,
            };
            if turns.last().is_some_and(|(_, voted)| *voted != votes) {
                turns.push((event.at, votes));
            }
        }
        if turns.iter().any(|(_, votes)| !votes) {
            let (lane, name) = (Some(lane(who)), Value::VOTER);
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
    matches!(event.what, What::Voters | What::Configured) && !event.voters.is_empty()
}

fn removes(event: &Event, who: Who) -> bool {
    (event.what == What::Removed && event.peer == Some(who)) || (event.what == What::RemovedSelf && event.me == who)
}

/// Whether `who` is initially a voter. The first list may already reflect a change, so lines about `who` take
/// precedence.
fn votes_at_first(events: &[&Event], who: Who) -> bool {
    let first = events.iter().position(|event| !event.voters.is_empty());
    let until = first.map_or(At::MAX, |first| events[first].at.saturating_add(super::stamp::SECOND));
    let own = events.iter().take_while(|event| event.at <= until).find_map(|event| match event.what {
        What::Added if event.peer == Some(who) => Some(false),
        What::Won if event.me == who => Some(true),
        What::Started if event.voters.contains(&who) => Some(true),
        _ => removes(event, who).then_some(true),
    });
    own.unwrap_or_else(|| first.is_none_or(|first| events[first].voters.contains(&who)))
}

/// Whether `cause` causally precedes `effect` on another member.
fn leads_to(cause: &Event, effect: &Event) -> bool {
    let (asks, answers) = (effect.peer == Some(cause.me), cause.peer == Some(effect.me));
    match (cause.what, effect.what) {
        (What::HandsOver, What::TakesOver) | (What::Voted, What::Won) => answers,
        (What::Heard, What::Candidate) => answers && cause.detail == Detail::Granted,
        (What::Heard, What::Refused) => answers && asks && cause.detail != Detail::Granted,
        (What::PreCandidate, What::Heard) | (What::Candidate, What::Voted) => asks,
        (What::Candidate, What::Heard) => asks && effect.detail != Detail::Granted,
        (What::Won, What::Announced) => true,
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
