//! Reports weaker evidence near a leader change if no rule in `cause` is certain: higher terms, stalls and clock jumps.

use super::cause::Finding;
use super::detail::{self, Detail};
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::incident::{Incident, MAX_DETECTION_TIME, MAX_SCANNED_EVENTS};
use super::stamp::SECOND;
use crate::Cause;
use crate::time::{format_duration, format_time_of_day};

/// How far back to look for problems of a member that later appeared with a higher term.
const PROBLEM_LOOKBACK: i64 = 120 * SECOND;
/// The maximum time until etcd's prober next reports a clock offset, which it does every 30 s.
const PROBE_INTERVAL: i64 = 31 * SECOND;

/// Rule: the leader saw a higher term from a member. Only that member's log shows whether it was isolated.
pub(super) fn diagnose_higher_term<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let cluster = incident.cluster;
    let name = incident.leader_name;
    let end_line = incident.leadership.end_line?;
    if end_line.kind != EventKind::HigherTerm || end_line.at > incident.lost_at + SECOND {
        return None;
    }

    let at = format_time_of_day(end_line.at);

    let Some(sender) = end_line.peer else {
        let precedes_successor = incident.successor.is_none_or(|successor| successor.started_at > end_line.at);
        if !precedes_successor || end_line.detail != Detail::SentAsLeader {
            return None;
        }
        let explanation =
            format!("{name} received a higher term from a follower at {at}, which forced it to step down.");
        return Some(Finding::new(Cause::Disrupted, false, explanation, [Some(end_line)]));
    };

    // If the others had already elected a leader, the higher term is a result of the change, not its cause.
    let was_replaced = incident.successor.is_some_and(|successor| match end_line.term.zip(successor.term) {
        Some((received_term, next_term)) => {
            next_term <= received_term && (end_line.detail != Detail::Unspecified || cluster.has_log(sender))
        }
        None => successor.started_at <= end_line.at,
    });
    if (was_replaced && !incident.precedes_election(end_line)) || end_line.detail == Detail::FromLeader {
        return None;
    }

    // Collect what the leader had logged about the sender.
    let mut rejections = Vec::new();
    let mut contact_losses = Vec::new();
    for event in cluster
        .events_before(incident.leader, end_line.at)
        .take(MAX_SCANNED_EVENTS)
        .take_while(|event| event.last_at > end_line.at - PROBLEM_LOOKBACK)
    {
        let is_earlier = (event.at, event.line_number) < (end_line.at, end_line.line_number);
        if !is_earlier || event.peer != Some(sender) || event.at < incident.leadership.started_at {
            continue;
        }
        match event.kind {
            EventKind::GotVoteRequest if event.detail != Detail::PreVoteGranted => rejections.push(event),
            EventKind::PeerUnreachable | EventKind::PeerSilent => contact_losses.push(event),
            _ => {}
        }
    }

    let contact_loss = contact_losses.into_iter().max_by_key(|event| (event.is_refused, event.kind));

    let sender_name = cluster.name(sender);
    let term = end_line.term.map_or("a higher term".to_owned(), |term| format!("the higher term {term}"));
    let mut explanation = format!("{name} received {term} from {sender_name} at {at}, which forced it to step down.");
    let problems = describe_problems(contact_loss, &rejections);
    if !problems.is_empty() {
        explanation += &format!(" Before that, {sender_name} {}.", problems.join(" and "));
    }

    explanation += &format!(" The logs do not show whether {sender_name} raised its term on its own.");

    let lines = [contact_loss, rejections.last().copied(), rejections.first().copied(), Some(end_line)];
    Some(Finding { suspect: Some(sender), ..Finding::new(Cause::Disrupted, false, explanation, lines) })
}

/// Returns one clause for each problem that a member had before it sent a higher term.
fn describe_problems(contact_loss: Option<&Event>, rejections: &[&Event]) -> Vec<String> {
    let mut clauses = Vec::new();
    match contact_loss {
        Some(loss) if loss.failure == Failure::Closed && loss.is_refused => {
            clauses.push("had refused connections".to_owned())
        }
        Some(_) => clauses.push("had been unreachable".to_owned()),
        None => {}
    }

    let shows_lag = |event: &&Event| {
        event.detail == Detail::LogBehind || detail::is_candidate_log_behind(&event.text) == Some(true)
    };
    if rejections.iter().any(shows_lag) {
        clauses.push("lagged behind".to_owned());
    }
    match rejections.len() {
        0 => {}
        1 => clauses.push("was denied a vote once".to_owned()),
        count => clauses.push(format!("was denied a vote {count} times")),
    }
    clauses
}

/// Adds stalls that ended just before the leader change. A long leader stall becomes the cause if none is known.
pub(super) fn add_nearby_stalls<'a>(incident: &Incident<'a>, finding: &mut Finding<'a>) {
    if finding.is_confirmed || matches!(finding.cause, Cause::Transfer | Cause::Shutdown) {
        return;
    }

    let follower = incident.first_loss.map(|loss| loss.writer).or(finding.suspect);
    let follower = follower.filter(|&member| member != incident.leader);
    for member in [Some(incident.leader), follower].into_iter().flatten() {
        let Some(stall) = incident.longest_stall(member) else { continue };
        let is_sync = stall.kind == EventKind::SlowSync;
        if is_sync && finding.slow_sync.is_none() {
            finding.slow_sync = Some(stall);
        }
        if finding.lines.iter().any(|line| std::ptr::eq(*line, stall)) {
            continue;
        }

        finding.lines.push(stall);
        if finding.cause == Cause::Paused {
            continue;
        }
        let name = incident.cluster.name(stall.writer);
        let took = format_duration(stall.duration);
        let timing = match incident.onset - stall.at {
            ..=0 => format!("at {}", format_time_of_day(stall.at)),
            interval => format!("{} before the change", format_duration(interval)),
        };

        let description = if is_sync {
            format!("A disk sync on {name} took {took} and ended {timing}.")
        } else {
            format!("{name} sent a heartbeat {took} late, {timing}.")
        };
        let is_long_leader_stall =
            stall.writer == incident.leader && stall.duration >= incident.cluster.format.shortest_stall_us;
        if is_long_leader_stall && finding.cause == Cause::Unknown {
            finding.cause = if is_sync { Cause::SlowDisk } else { Cause::Paused };
        }
        finding.explanation = format!("{description} {}", finding.explanation);
    }
}

/// Rule: clock jump. Go's timers ignore the wall clock, so a jump only suggests that the machine was suspended.
pub(super) fn diagnose_clock_jump<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let mut leader_events =
        incident.cluster.events_before(incident.leader, incident.lost_at + MAX_DETECTION_TIME).take(MAX_SCANNED_EVENTS);
    let is_recent_jump = |event: &&Event| {
        event.kind == EventKind::ClockJump && event.at + event.duration > incident.onset - MAX_DETECTION_TIME
    };
    let Some(jump) = leader_events.find(is_recent_jump) else { return diagnose_new_clock_offset(incident) };

    let explanation = format!(
        "The clock of {} jumped back by {} at about this time.",
        incident.leader_name,
        format_duration(jump.duration)
    );
    Some(Finding::new(Cause::Clock, false, explanation, [Some(jump)]))
}

/// Rule: etcd's prober found a new offset between the leader's clock and a peer's. A pre-existing offset cannot end a
/// term, because Raft does not compare clocks.
fn diagnose_new_clock_offset<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let cluster = incident.cluster;
    let window_start = incident.onset - MAX_DETECTION_TIME;
    let is_leader_drift = |event: &&Event| {
        event.kind == EventKind::ClockDrift && (event.writer == incident.leader || event.peer == Some(incident.leader))
    };
    let first_drift = |member: MemberIndex| {
        let lines = cluster
            .events_since(member, window_start - 3 * PROBE_INTERVAL)
            .take(MAX_SCANNED_EVENTS)
            .take_while(|event| event.at < incident.lost_at + PROBE_INTERVAL);
        lines.filter(is_leader_drift).min_by_key(|event| event.at)
    };

    let drift = (0..cluster.members.len()).filter_map(first_drift).min_by_key(|event| event.at)?;

    // A log that begins later does not show that the offset is new.
    let log = cluster.members[drift.writer].log?;
    let is_new = drift.at >= window_start && log.start < drift.at - PROBE_INTERVAL;
    if !is_new {
        return None;
    }

    let writer = cluster.name(drift.writer);
    let peer = cluster.name(drift.peer?);
    let offset = format_duration(drift.duration);
    let explanation = format!(
        "At {}, {writer} first found the clock of {peer} {offset} behind its own. A clock was changed, or a machine \
         was suspended.",
        format_time_of_day(drift.at)
    );
    Some(Finding::new(Cause::Clock, false, explanation, [Some(drift)]))
}
