//! Tracks which members are voters over time, and causally orders election events that share a timestamp.

use super::build::lane_id;
use super::cluster::Cluster;
use super::detail::Detail;
use super::event::{Event, EventKind, MemberIndex};
use crate::{Timestamp, Value};

/// The maximum number of simultaneous events to order, which takes cubic time. A seven-member election has fewer.
const MAX_SIMULTANEOUS: usize = 64;

/// Returns the changes of [`Value::VOTER`] for each member that is a non-voter at some point.
pub(super) fn voter_changes(cluster: &Cluster, begin: Timestamp) -> Vec<Value> {
    let has_lists = cluster.events.iter().any(is_voter_list);
    let names_members = |event: &&Event| {
        !event.voters.is_empty()
            || matches!(
                event.kind,
                EventKind::MemberAdded | EventKind::MemberRemoved | EventKind::RemovedSelf | EventKind::WonElection
            )
    };
    let events: Vec<&Event> = cluster.events.iter().filter(names_members).collect();
    let mut values = Vec::new();

    for member in 0..cluster.members.len() {
        let mut changes = vec![(begin, is_initial_voter(&events, member))];
        for event in &events {
            let is_voter = match event.kind {
                _ if is_voter_list(event) => event.voters.contains(&member),
                // Only a voter list distinguishes a new voter from a new learner.
                EventKind::MemberAdded if event.peer == Some(member) && !has_lists => true,
                EventKind::WonElection if event.writer == member => true,
                _ if removes_member(event, member) => false,
                _ => continue,
            };
            if changes.last().is_some_and(|(_, was_voter)| *was_voter != is_voter) {
                changes.push((event.at, is_voter));
            }
        }

        if changes.iter().any(|(_, is_voter)| !is_voter) {
            let lane = Some(lane_id(member));
            let name = Value::VOTER;
            for (at, is_voter) in changes {
                values.push(Value { lane, at, name: name.into(), value: is_voter.to_string() });
            }
        }
    }
    values
}

/// Whether the event has a current voter list. The list logged at startup may be stale, so it does not count.
fn is_voter_list(event: &Event) -> bool {
    matches!(event.kind, EventKind::VotersApplied | EventKind::VotersChanged) && !event.voters.is_empty()
}

fn removes_member(event: &Event, member: MemberIndex) -> bool {
    (event.kind == EventKind::MemberRemoved && event.peer == Some(member))
        || (event.kind == EventKind::RemovedSelf && event.writer == member)
}

/// Whether `member` is initially a voter. The first list may already reflect a change, so lines about `member` take
/// precedence.
fn is_initial_voter(events: &[&Event], member: MemberIndex) -> bool {
    let first_list = events.iter().find(|event| !event.voters.is_empty());
    let deadline = first_list.map_or(Timestamp::MAX, |list| list.at.saturating_add(super::stamp::SECOND));
    for event in events.iter().take_while(|event| event.at <= deadline) {
        match event.kind {
            EventKind::MemberAdded if event.peer == Some(member) => return false,
            EventKind::WonElection if event.writer == member => return true,
            EventKind::Started if event.voters.contains(&member) => return true,
            _ if removes_member(event, member) => return true,
            _ => {}
        }
    }
    first_list.is_none_or(|list| list.voters.contains(&member))
}

/// Whether `cause` causally precedes `effect` on another member.
fn causally_precedes(cause: &Event, effect: &Event) -> bool {
    let effect_names_sender = effect.peer == Some(cause.writer);
    let cause_names_receiver = cause.peer == Some(effect.writer);
    match (cause.kind, effect.kind) {
        (EventKind::Transferring, EventKind::AskedToTakeOver) | (EventKind::Voted, EventKind::WonElection) => {
            cause_names_receiver
        }
        (EventKind::GotVoteRequest, EventKind::Candidate) => {
            cause_names_receiver && cause.detail == Detail::PreVoteGranted
        }
        (EventKind::GotVoteRequest, EventKind::VoteRejected) => {
            cause_names_receiver && effect_names_sender && cause.detail != Detail::PreVoteGranted
        }
        (EventKind::PreCandidate, EventKind::GotVoteRequest) | (EventKind::Candidate, EventKind::Voted) => {
            effect_names_sender
        }
        (EventKind::Candidate, EventKind::GotVoteRequest) => {
            effect_names_sender && effect.detail != Detail::PreVoteGranted
        }
        (EventKind::WonElection, EventKind::LeaderAnnounced) => true,
        _ => false,
    }
}

/// Sorts simultaneous items so that causes come first, preserving each member's own order.
pub(super) fn sort_causes_first<'a, T>(items: &mut [T], event_of: impl Fn(&T) -> &'a Event) {
    if items.len() > MAX_SIMULTANEOUS {
        return;
    }
    for sorted_count in 0..items.len() {
        let unsorted = &mut items[sorted_count..];
        let is_ready = |index: &usize| {
            let candidate = event_of(&unsorted[*index]);
            let is_next_of_writer =
                unsorted[..*index].iter().all(|earlier| event_of(earlier).writer != candidate.writer);
            let waits_for_cause = unsorted
                .iter()
                .map(&event_of)
                .any(|event| event.writer != candidate.writer && causally_precedes(event, candidate));
            is_next_of_writer && !waits_for_cause
        };
        let ready_index = (0..unsorted.len()).find(is_ready).unwrap_or(0);
        unsorted[..=ready_index].rotate_right(1);
    }
}
