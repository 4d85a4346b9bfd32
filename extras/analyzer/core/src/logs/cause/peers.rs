//! Rules that find the cause outside a running leader: failed followers or a disruptive member.

use std::collections::BTreeSet;

use quorumscope_lab::text::pluralize;

use super::Finding;
use crate::logs::cluster::Cluster;
use crate::logs::event::{Event, EventKind, Failure, MAX_MERGE_WINDOW, MemberIndex};
use crate::logs::hints;
use crate::logs::incident::{CLOCK_TOLERANCE, Incident, MAX_DETECTION_TIME, MAX_SCANNED_EVENTS};
use crate::logs::stamp::SECOND;
use crate::time::format_time_of_day;
use crate::{Cause, Timestamp};

/// Rule: the leader stepped down because its followers had exited or their disks had stalled.
pub(super) fn diagnose_quorum_loss<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let cluster = incident.cluster;
    let step_down = incident.step_down_line()?;
    let voters = incident.voters_at(step_down.at);

    let mut exited_followers = Vec::new();
    let mut refusing_followers = Vec::new();
    let mut exit_lines = Vec::new();
    let mut slow_syncs = Vec::new();
    for &follower in voters.iter().filter(|&&voter| voter != incident.leader && !cluster.members[voter].is_anonymous) {
        if let Some(line) = find_exit(incident, follower, step_down) {
            exited_followers.push(follower);
            exit_lines.push(line);
            if line.is_refused {
                refusing_followers.push(follower);
            }
        }
        if let Some(sync) = find_blocking_sync(incident, follower, step_down) {
            slow_syncs.push(sync);
        }
    }

    let summary =
        format!("{} stepped down at {} without a quorum", incident.leader_name, format_time_of_day(step_down.at));
    let doubt = unobserved_exit_note(cluster, &exit_lines);
    let lines = exit_lines.into_iter().chain(slow_syncs.iter().copied()).chain([step_down]).map(Some);

    let exits_break_quorum = !exited_followers.is_empty() && 2 * exited_followers.len() >= voters.len();
    if exits_break_quorum {
        let is_confirmed = doubt.is_empty() && exited_followers.iter().all(|&follower| cluster.has_log(follower));
        let explanation = format!("{summary}: {} had exited.{doubt}", cluster.join_names(exited_followers));
        return Some(Finding::new(Cause::QuorumLost, is_confirmed, explanation, lines));
    }

    // An excerpt may not list the voters, but the leader names each follower that it misses.
    let silences = incident
        .leader_events_before()
        .filter(|event| event.kind == EventKind::PeerSilent && event.last_at > step_down.at - SECOND);
    let silent_followers = BTreeSet::from_iter(silences.filter_map(|event| event.peer));
    let refusals_explain_silence = (1..=refusing_followers.len()).contains(&silent_followers.len());
    if incident.voter_list_at(step_down.at).is_none() && incident.successor.is_none() && refusals_explain_silence {
        let explanation = format!("{summary}: {} refused its connections.", cluster.join_names(refusing_followers));
        return Some(Finding::new(Cause::QuorumLost, false, explanation, lines));
    }

    let unavailable_count = exited_followers.len() + slow_syncs.len();
    if slow_syncs.is_empty() || 2 * unavailable_count < voters.len() {
        return None;
    }
    let slow_followers = cluster.join_names(slow_syncs.iter().map(|sync| sync.writer));
    let explanation = format!("{summary}, while {slow_followers} waited for slow disks.");
    Some(Finding::new(Cause::SlowDisk, false, explanation, lines))
}

/// Returns a sentence, with a leading space, about those of `exit_lines` that are only restarts. Empty if none is.
pub(in crate::logs) fn unobserved_exit_note(cluster: &Cluster, exit_lines: &[&Event]) -> String {
    let restarts = exit_lines.iter().filter(|line| line.kind == EventKind::Started);
    let names = cluster.join_names(restarts.map(|line| line.writer));
    if names.is_empty() {
        return String::new();
    }
    format!(" For {names}, the only evidence is a log that breaks off and resumes with a start.")
}

/// Returns the line showing that `follower` had exited by the time of the leader's `step_down`.
fn find_exit<'a>(incident: &Incident<'a>, follower: MemberIndex, step_down: &Event) -> Option<&'a Event> {
    let cluster = incident.cluster;
    let last_role_change =
        cluster.events_before(follower, step_down.at).take(MAX_SCANNED_EVENTS).find(|event| event.kind.sets_role());
    if last_role_change.is_some_and(|line| line.kind == EventKind::Stopping) {
        return last_role_change;
    }

    let downtime = incident.downtime_at_step_down(follower, step_down);
    find_recent_closure(incident, follower, step_down).or(downtime.map(|downtime| downtime.line))
}

/// Returns the leader's line about a closed connection to `follower` shortly before its `step_down`.
fn find_recent_closure<'a>(incident: &Incident<'a>, follower: MemberIndex, step_down: &Event) -> Option<&'a Event> {
    let cluster = incident.cluster;
    let next_line = cluster.events_since(follower, step_down.at - SECOND).next();
    let is_running =
        next_line.is_some_and(|line| line.kind != EventKind::Started && line.at < step_down.at + MAX_DETECTION_TIME);
    if is_running {
        return None;
    }

    // A member that is joining or restarting briefly refuses connections.
    let is_reached_after = |at: Timestamp| {
        let mut leader_events = cluster
            .events_before(incident.leader, step_down.at)
            .take(MAX_SCANNED_EVENTS)
            .take_while(|event| event.at >= at - MAX_MERGE_WINDOW);
        leader_events
            .any(|event| event.kind == EventKind::PeerConnected && event.peer == Some(follower) && event.last_at >= at)
    };

    incident.failures_from_leader(Failure::Closed).find(|closure| {
        closure.peer == Some(follower)
            && closure.at <= step_down.latest_possible_at() + SECOND
            && !is_reached_after(closure.last_at)
    })
}

/// Returns a slow fsync of `follower` that was in progress at the leader's `step_down`, or had just ended.
fn find_blocking_sync<'a>(incident: &Incident<'a>, follower: MemberIndex, step_down: &Event) -> Option<&'a Event> {
    incident.events().find(|event| {
        let overlaps = event.at - event.duration < step_down.at && event.at > step_down.at - SECOND;
        event.writer == follower && event.kind == EventKind::SlowSync && overlaps
    })
}

/// Rule: an isolated member increased its term, which forces the leader to step down when it sees that term.
pub(super) fn diagnose_disruptive_member<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let end_line = incident.leadership.end_line.filter(|line| line.kind == EventKind::HigherTerm)?;
    let sender = end_line.peer?;
    let was_replaced = incident.successor.is_some_and(|successor| match end_line.term.zip(successor.term) {
        Some((received_term, successor_term)) => successor_term <= received_term,
        None => successor.started_at <= end_line.latest_possible_at(),
    });
    if was_replaced && !incident.precedes_election(end_line) {
        return None;
    }

    // The sender's campaigns since it last had a leader, latest first.
    let earlier_events = incident
        .cluster
        .events_before(sender, end_line.latest_possible_at() + CLOCK_TOLERANCE)
        .take(MAX_SCANNED_EVENTS);
    let leaderless_events =
        earlier_events.take_while(|event| !matches!(event.kind, EventKind::FollowsLeader | EventKind::WonElection));
    let campaigns: Vec<&Event> = leaderless_events
        .filter(|event| event.kind == EventKind::Candidate && event.term > incident.leadership.term)
        .collect();
    let Some(&first_campaign) = campaigns.last() else {
        // Without that member's log, this is indistinguishable from a regular election that it won.
        if end_line.term.is_none() || incident.successor.is_none() {
            return None;
        }
        return hints::diagnose_higher_term(incident);
    };

    let sender_name = incident.cluster.name(sender);
    let term = end_line.term.map_or("a higher term".to_owned(), |term| format!("term {term}"));
    let mut explanation = format!(
        "{sender_name} sent {} a message with {term} at {}, which ended its leadership.",
        incident.leader_name,
        format_time_of_day(end_line.at)
    );
    explanation += &format!(
        " {sender_name} had started {} on its own since {}.",
        pluralize(campaigns.len(), "election"),
        format_time_of_day(first_campaign.at)
    );
    let is_confirmed = campaigns.len() > 1 || first_campaign.at < incident.leadership.started_at + 2 * SECOND;
    Some(Finding {
        suspect: Some(sender),
        ..Finding::new(Cause::Disrupted, is_confirmed, explanation, [Some(first_campaign), Some(end_line)])
    })
}
