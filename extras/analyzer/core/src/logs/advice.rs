//! Troubleshooting advice: what to check for each cause, and what would resolve the remaining uncertainty.

use super::cause::Finding;
use super::cluster::Cluster;
use super::detail::Detail;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::impairments::{FATAL_ERROR_ADVICE, UNEXPLAINED_ERROR_ADVICE};
use super::incident::{Incident, MAX_DETECTION_TIME, MAX_SCANNED_EVENTS};
use super::leaderless;
use super::leaders::LeaderTerm;
use super::system::System;
use crate::time::format_time_of_day;
use crate::{Analysis, Cause, Level, Timestamp};

/// The number of most recent connection failures that are checked for a later success.
const MAX_CHECKED_FAILURES: usize = 32;

/// A line is recent if it is within this many microseconds of the end of the input.
const RECENT_PERIOD: i64 = 2 * MAX_DETECTION_TIME;

pub(super) const COMPLETE_LOGS_ADVICE: &str =
    "Collect the whole logs of all members, including the consensus messages at level INFO.";

/// Returns advice on what to check next.
pub(super) fn advice_for_finding(incident: &Incident, finding: &Finding, system: &System) -> String {
    if let Some(advice) = finding.advice {
        return advice.to_owned();
    }

    let cluster = incident.cluster;
    let name = incident.leader_name;
    let mut advice = String::new();
    if !finding.is_confirmed
        && !cluster.has_interleaved_logs
        && let Some(log_end) = incident.early_leader_log_end()
    {
        advice +=
            &format!("The log of {name} ends at {}; add the rest, if there is any. ", format_time_of_day(log_end));
    }

    let needs_more_logs =
        finding.cause == Cause::Unknown && (cluster.has_interleaved_logs || !incident.has_leader_log());
    if !needs_more_logs
        && let Some(server) = cluster.format.server
        && let Some(server_advice) = (server.advice_for_cause)(finding.cause, name)
    {
        return advice + &server_advice;
    }

    if let Some(sync) = finding.slow_sync
        && finding.cause != Cause::SlowDisk
    {
        advice += &format!("First check the disk of {}, using {}. ", cluster.name(sync.writer), system.disk_tools);
    }
    advice + &advice_for_cause(incident, finding, system)
}

/// Returns the advice that applies to any server.
fn advice_for_cause(incident: &Incident, finding: &Finding, system: &System) -> String {
    let name = incident.leader_name;
    let disk_tools = &system.disk_tools;
    let suspect = finding.suspect.map_or("that member", |member| incident.cluster.name(member));
    let is_bootstrap = finding.lines.iter().any(|line| line.kind == EventKind::Initialised);
    let leader_is_not_alone =
        finding.sides.as_ref().is_some_and(|sides| sides.leader_side.len() + sides.bridges.len() > 1);

    match finding.cause {
        Cause::ProcessEnded => format!(
            "On the host of {name}, look for an out-of-memory kill (journalctl -k), a failed health check, a panic or \
             a reboot."
        ),
        Cause::Shutdown if is_bootstrap => "No action is needed; every new cluster does this once.".to_owned(),
        Cause::Shutdown => {
            format!("Find out what stopped {name}: a deployment, a drain, a failed health check or an operator.")
        }
        Cause::Paused => format!(
            "On the host of {name}, check for CPU throttling, steal time, swapping, and a VM snapshot or migration."
        ),
        Cause::SlowDisk => {
            format!("Look at {disk_tools} on that host, and check for backups or other writers on the same disk.")
        }
        Cause::DiskFull | Cause::QuotaReached | Cause::FatalError | Cause::Lagging | Cause::LoggedError => {
            FATAL_ERROR_ADVICE.to_owned()
        }
        Cause::NetworkCut if leader_is_not_alone => {
            "Check the links, routes and firewall rules between the two sides on the peer port.".to_owned()
        }
        Cause::NetworkCut if !finding.is_confirmed => format!(
            "Check that the others were running, then the links, routes and firewall rules between them and {name}."
        ),
        Cause::NetworkCut => {
            format!("Check the links, routes and firewall rules between {name} and the others on the peer port.")
        }
        Cause::OneWayCut => format!(
            "Test the peer port both from and to {name}; look for a firewall rule or network policy that blocks \
             one direction."
        ),
        Cause::Transfer if !finding.is_confirmed => {
            format!("Check whether {name} was being stopped, or else who requested the transfer.")
        }
        Cause::Transfer => {
            format!("Find out who requested the transfer: an operator or {}.", system.transfer_initiators)
        }
        Cause::ConfigurationChange => format!("Find out who removed {name}: {}.", system.removal_initiators),
        Cause::QuorumLost => format!("Check the followers first; {name} only detected that they were unreachable."),
        Cause::Disrupted if !finding.is_confirmed => format!(
            "Find out why {suspect} lost contact with the leader: check both for a restart, a slow disk or CPU \
             starvation, and then the network between them."
        ),
        Cause::Disrupted => {
            format!(
                "Find out why {suspect} lost contact with the leader. The cause may be a restart, a stall or a \
                 partition."
            )
        }
        Cause::QuorumChanged => "Read the log of the member that was outside the quorum.".to_owned(),
        Cause::Clock => format!("Check time synchronization on {name}, and whether its VM was suspended or migrated."),
        Cause::Unknown if incident.cluster.has_interleaved_logs => {
            "Provide a separate log file for each member.".to_owned()
        }
        Cause::Unknown if incident.step_down_line().is_some() => {
            format!("Check that the followers were running and that {name} could reach them, then the load on {name}.")
        }
        Cause::Unknown if !incident.has_leader_log() => {
            format!(
                "Add the log of {name} for this period. It shows whether the fault was there, such as a restart or a \
                 stall, or on the side of a follower."
            )
        }
        Cause::Unknown if incident.cluster.is_excerpt() => {
            format!("Read the minute before this change in the logs of {name} and the other members.")
        }
        Cause::Unknown => {
            format!("Check CPU load, packet loss, {disk_tools} on the host of {name}; short stalls are not logged.")
        }
    }
}

/// Returns a request for the log that would confirm this finding, if there is one.
pub(super) fn missing_log_advice(incident: &Incident, finding: &Finding) -> Option<String> {
    let cluster = incident.cluster;
    if cluster.is_untimed || incident.leader_lacks_info_lines() {
        return Some(COMPLETE_LOGS_ADVICE.to_owned());
    }
    if finding.is_confirmed {
        return None;
    }

    let at = format_time_of_day(incident.onset);
    let is_covered = |member: MemberIndex| {
        let log = cluster.members[member].log;
        log.is_some_and(|log| log.start <= incident.onset - MAX_DETECTION_TIME && log.end >= incident.lost_at)
    };
    if finding.cause == Cause::Transfer && (cluster.format.server.is_none() || !is_covered(incident.leader)) {
        let name = incident.leader_name;
        return Some(format!("Add the whole log of {name}, from a minute before {at} to a minute after it."));
    }

    // Prefer the main suspect's log, then a log that is missing, then one that is too short.
    let main_suspect = finding.suspect.unwrap_or(incident.leader);
    let member = if is_covered(main_suspect) {
        let mut members = vec![incident.leader];
        if let Some(successor) = incident.successor {
            members.push(successor.leader);
        }
        members.extend(0..cluster.members.len());
        let without_log = members.iter().find(|&&member| !cluster.has_log(member));
        let with_short_log = members.iter().find(|&&member| !is_covered(member));
        *without_log.or(with_short_log)?
    } else {
        main_suspect
    };

    let name = cluster.name(member);
    let has_partial_log = cluster.members.iter().any(|member| member.lane.name == name && member.log.is_some());
    let extent = if has_partial_log { "whole " } else { "" };
    Some(format!("Add the {extent}log of {name}, from a minute before {at} to a minute after it."))
}

/// Returns the log or command that would resolve the remaining uncertainty. The analysis already holds the
/// request of the latest unconfirmed cause.
pub(super) fn confirmation_advice(cluster: &Cluster, leaders: &[LeaderTerm], analysis: &Analysis) -> String {
    if cluster.has_interleaved_logs {
        return "Provide a separate log file for each member.".to_owned();
    }

    let system = System::detect(cluster);
    let last_leadership = leaders.last();
    let vote_rejection = recent_vote_rejection(cluster, last_leadership, analysis.end);
    if leaders.is_empty() && !analysis.impairments.is_empty() && vote_rejection.is_none() {
        return String::new();
    }

    if let Some(leaderless) = &analysis.leaderless {
        return leaderless_log_advice(cluster, last_leadership, leaderless.since)
            .unwrap_or_else(|| system.status_query_advice());
    }
    if !analysis.confirmation_advice.is_empty() {
        return analysis.confirmation_advice.clone();
    }

    if let Some(rejection) = vote_rejection
        && let Some(candidate) = rejection.peer
        && !cluster.has_log(candidate)
    {
        return format!("Add the log of {}. It may show why that member starts elections.", cluster.name(candidate));
    }

    if let Some(period) =
        leaderless::leaderless_periods(cluster, last_leadership).iter().find(|period| !period.may_have_ended)
    {
        return format!("Check that {} is a voter and that the leader can reach it.", cluster.name(period.member));
    }
    if leaders.len() < 2
        && analysis.impairments.is_empty()
        && let Some(line) = unresolved_connection_failure(cluster, last_leadership, analysis.end)
    {
        let peer = line.peer.map_or("the others", |peer| cluster.name(peer));
        return system.connection_advice(line.failure, line.is_refused, cluster.name(line.writer), peer);
    }

    let ends_with_leader = last_leadership.is_some_and(|leadership| leadership.ended_at.is_none());
    if ends_with_leader {
        String::new()
    } else if leaders.is_empty() && cluster.warnings.has_uninterpreted(Level::Error) {
        UNEXPLAINED_ERROR_ADVICE.to_owned()
    } else {
        system.status_query_advice()
    }
}

/// Returns a request for a missing log that may explain why there is no leader from `since` on.
fn leaderless_log_advice(cluster: &Cluster, last_leadership: Option<&LeaderTerm>, since: Timestamp) -> Option<String> {
    // The members of interest, the most relevant first.
    let mut members = Vec::new();
    if let Some(leadership) = last_leadership {
        members.push(leadership.leader);
    }
    for event in cluster.events.iter().rev() {
        let is_obstacle = matches!(event.kind, EventKind::PeerUnreachable | EventKind::VoteRejected);
        if is_obstacle
            && event.last_at >= since - MAX_DETECTION_TIME
            && let Some(peer) = event.peer
        {
            members.push(peer);
        }
    }

    // An excerpt may name its own writer as if it were another member.
    if !cluster.is_excerpt() {
        members.extend(0..cluster.members.len());
    }

    // A loopback address may belong to no member at all.
    let is_loopback = |member: MemberIndex| cluster.name(member).starts_with("127.0.0.1:");
    let member = members.into_iter().find(|&member| !cluster.has_log(member) && !is_loopback(member))?;
    let start = if cluster.is_untimed { "these lines".to_owned() } else { format_time_of_day(since) };
    Some(format!("Add the log of {}, starting a minute before {start}.", cluster.name(member)))
}

/// Returns the events that come well after the last logged election, latest first.
fn recent_events<'a>(cluster: &'a Cluster, last_leadership: Option<&LeaderTerm>) -> Vec<&'a Event> {
    let is_recent = |event: &&Event| {
        last_leadership
            .is_none_or(|leadership| !leadership.is_win_logged || event.at > leadership.started_at + MAX_DETECTION_TIME)
    };
    cluster.events.iter().rev().take_while(is_recent).take(MAX_SCANNED_EVENTS).collect()
}

/// Returns a line shortly before `input_end` that gives a reason for rejecting a candidate other than the last leader.
fn recent_vote_rejection<'a>(
    cluster: &'a Cluster,
    last_leadership: Option<&LeaderTerm>,
    input_end: Timestamp,
) -> Option<&'a Event> {
    recent_events(cluster, last_leadership).into_iter().find(|event| {
        let has_reason = matches!(event.detail, Detail::HasLeader | Detail::LogBehind | Detail::NonMember);
        let candidate_won = last_leadership.is_some_and(|leadership| event.peer == Some(leadership.leader));
        event.kind == EventKind::GotVoteRequest && has_reason && !candidate_won && event.at > input_end - RECENT_PERIOD
    })
}

/// Returns a connection failure shortly before `input_end` after which the connection was not restored.
fn unresolved_connection_failure<'a>(
    cluster: &'a Cluster,
    last_leadership: Option<&LeaderTerm>,
    input_end: Timestamp,
) -> Option<&'a Event> {
    let failures = recent_events(cluster, last_leadership).into_iter().filter(|event| is_specific_failure(event));
    failures
        .take(MAX_CHECKED_FAILURES)
        .find(|line| line.last_at > input_end - RECENT_PERIOD && !is_connection_restored(cluster, line))
}

/// Whether `event` is a connection failure that is specific enough to give advice for.
fn is_specific_failure(event: &Event) -> bool {
    match (event.kind, event.failure) {
        (EventKind::RejectedInbound, Failure::Certificate | Failure::ClusterIdMismatch) => true,
        (EventKind::PeerUnreachable, Failure::Closed) => event.is_refused,
        (EventKind::PeerUnreachable, failure) => failure != Failure::Other,
        _ => false,
    }
}

/// Whether the connection that failed in `line` works later. Members of different clusters connect, but in vain.
fn is_connection_restored(cluster: &Cluster, line: &Event) -> bool {
    let mut later_events = cluster.events_since(line.writer, line.at);
    line.failure != Failure::ClusterIdMismatch
        && later_events.any(|event| event.kind == EventKind::PeerConnected && event.peer == line.peer)
}
