//! Resolves application-level lines that report a new leader's name or the absence of a leader.
//!
//! Client agents log these lines too, and the Raft library refers to the same leader by address instead of by name.

use std::collections::{BTreeMap, BTreeSet};

use super::READERS;
use super::event::{Event, EventKind, MemberIndex, UNKNOWN_WRITER};
use super::gather::Collector;
use super::incident::MAX_READ;
use super::stamp::SECOND;

/// The maximum delay between winning an election and announcing it.
const MAX_ANNOUNCE_DELAY: i64 = 5 * SECOND;

/// Drops client agents' lines if there are server lines, and resolves each announced name to a member. `events` must be
/// in line order.
pub(super) fn resolve(events: &mut Vec<Event>, Collector { names, sources, .. }: &Collector) {
    let is_hearsay = |event: &Event| matches!(event.kind, EventKind::NoLeader | EventKind::Announced);
    let servers: BTreeSet<usize> = events.iter().filter(|event| !is_hearsay(event)).map(|event| event.source).collect();
    events.retain(|event| !is_hearsay(event) || servers.is_empty() || servers.contains(&event.source));
    // `None` represents an anonymous winner, whose `Won` event already carries all the information.
    let mut members: BTreeMap<MemberIndex, Option<MemberIndex>> =
        names.labels.iter().map(|(&who, &name)| (name, Some(who))).collect();
    let victories: BTreeMap<_, _> = events.iter().filter(|e| e.kind == EventKind::Won).map(|e| (e.at, e.me)).collect();
    for (n, event) in events.iter().enumerate().filter(|(_, event)| event.kind == EventKind::Announced) {
        // etcd announces an id, which needs no resolution.
        let is_id = READERS[sources[event.source].reader].followers_name_leaders;
        let Some(name) = event.leader.filter(|name| !is_id && !members.contains_key(name)) else { continue };
        let host = sources.iter().find(|source| source.tag.split(' ').next() == Some(&names.texts[name]));
        let won = victories.range(event.at - MAX_ANNOUNCE_DELAY..=event.latest() + SECOND).next_back();
        let own = |other: &&Event| other.source == event.source;
        // The source names that leader in the preceding role line, or later in a timeout or a vote rejection.
        let before = events[..n].iter().rev().take(MAX_READ).filter(own).find(|other| other.kind.sets_role());
        let later = events[n + 1..].iter().take(MAX_READ).filter(own);
        let mut later = later.take_while(|other| other.kind != EventKind::Announced && !other.kind.sets_role());
        let named = before.filter(|role| event.at - role.at < MAX_ANNOUNCE_DELAY).and_then(|role| role.leader);
        let member = match (host, won) {
            (Some(host), _) => Some(host.writers.first().copied()),
            (None, Some((_, &winner))) => Some(Some(winner).filter(|&winner| winner != UNKNOWN_WRITER)),
            (None, None) => named.or_else(|| later.find_map(|other| other.leader)).map(Some),
        };
        members.extend(member.map(|member| (name, member)));
    }
    for event in events.iter_mut().filter(|event| event.kind == EventKind::Announced) {
        event.leader = event.leader.and_then(|name| members.get(&name).copied().unwrap_or(Some(name)));
    }
}
