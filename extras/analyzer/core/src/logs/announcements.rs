//! Resolves application-level lines that report a new leader's name or the absence of a leader.
//!
//! Client agents log these lines too, and the Raft library refers to the same leader by address instead of by name.

use std::collections::{BTreeMap, BTreeSet};

use super::FORMATS;
use super::event::{Event, EventKind, MemberIndex, UNKNOWN_WRITER};
use super::gather::Collector;
use super::incident::MAX_SCANNED_EVENTS;
use super::stamp::SECOND;
use crate::Timestamp;

/// The maximum delay between winning an election and announcing it.
const MAX_ANNOUNCE_DELAY: i64 = 5 * SECOND;

/// Drops client agents' lines if there are server lines, and resolves each announced name to a member. `events` must be
/// in line order.
pub(super) fn resolve_leader_names(events: &mut Vec<Event>, collector: &Collector) {
    drop_client_agents(events);

    // The member behind each name. `None` is an anonymous winner, whose `WonElection` event already has all the
    // information.
    let mut member_by_name: BTreeMap<MemberIndex, Option<MemberIndex>> =
        collector.names.labels.iter().map(|(&member, &name)| (name, Some(member))).collect();
    let wins = events.iter().filter(|event| event.kind == EventKind::WonElection);
    let winner_by_time: BTreeMap<Timestamp, MemberIndex> = wins.map(|win| (win.at, win.writer)).collect();

    for (index, event) in events.iter().enumerate() {
        if event.kind != EventKind::LeaderAnnounced {
            continue;
        }
        let Some(name) = event.leader else { continue };
        // etcd announces an id, which needs no resolution.
        let is_id = FORMATS[collector.sources[event.source].format].followers_name_leaders;
        if is_id || member_by_name.contains_key(&name) {
            continue;
        }

        let host_name = collector.names.texts[name].as_str();
        let source_on_host = collector.sources.iter().find(|source| source.tag.split(' ').next() == Some(host_name));
        let latest_win =
            winner_by_time.range(event.at - MAX_ANNOUNCE_DELAY..=event.latest_possible_at() + SECOND).next_back();
        if let Some(source) = source_on_host {
            member_by_name.insert(name, source.writers.first().copied());
        } else if let Some((_, &winner)) = latest_win {
            let member = if winner == UNKNOWN_WRITER { None } else { Some(winner) };
            member_by_name.insert(name, member);
        } else if let Some(leader) = leader_named_nearby(events, index) {
            member_by_name.insert(name, Some(leader));
        }
    }

    for event in events {
        if event.kind == EventKind::LeaderAnnounced
            && let Some(name) = event.leader
            && let Some(&member) = member_by_name.get(&name)
        {
            event.leader = member;
        }
    }
}

/// Drops the sources that have only application-level lines, unless there are no others.
fn drop_client_agents(events: &mut Vec<Event>) {
    let is_server_only = |event: &&Event| !matches!(event.kind, EventKind::NoLeader | EventKind::LeaderAnnounced);
    let server_sources: BTreeSet<usize> = events.iter().filter(is_server_only).map(|event| event.source).collect();
    if !server_sources.is_empty() {
        events.retain(|event| server_sources.contains(&event.source));
    }
}

/// Returns the leader that the Raft library names around the announcement at `index`, in the same source.
fn leader_named_nearby(events: &[Event], index: usize) -> Option<MemberIndex> {
    let announcement = &events[index];
    let has_same_source = |event: &&Event| event.source == announcement.source;

    // The preceding change of role may name the leader.
    let mut earlier_events = events[..index].iter().rev().take(MAX_SCANNED_EVENTS).filter(has_same_source);
    if let Some(role_change) = earlier_events.find(|event| event.kind.sets_role())
        && announcement.at - role_change.at < MAX_ANNOUNCE_DELAY
        && role_change.leader.is_some()
    {
        return role_change.leader;
    }

    // Otherwise a later timeout or vote rejection may name it.
    let later_events = events[index + 1..].iter().take(MAX_SCANNED_EVENTS).filter(has_same_source);
    later_events
        .take_while(|event| event.kind != EventKind::LeaderAnnounced && !event.kind.sets_role())
        .find_map(|event| event.leader)
}
