//! Diagnosis rules shared by several of these servers.
//!
//! Each server lists the rules that its logs support. A finding is confirmed only if the logs rule out similar causes.
//! `docs/reference/systems.md` describes the rules for users.

use super::ServerEvent;
use super::leader_change::{LeaderChange, MAX_FAILOVER_TIME, MAX_PROPAGATION_TIME};
use crate::logs::cause::{FaultPeriod, Finding, UNEXPLAINED, unobserved_exit_note};
use crate::logs::downtime::Downtime;
use crate::logs::event::{Event, EventKind, Failure, MemberIndex};
use crate::logs::incident::CLOCK_TOLERANCE;
use crate::logs::stamp::SECOND;
use crate::time::{format_duration, format_time_of_day};
use crate::{Cause, Timestamp};

/// The maximum duration of a leadership transfer.
pub(super) const MAX_TRANSFER_TIME: i64 = 2 * SECOND;

/// The longest heartbeat interval, which is MongoDB's. A connected leader learns of an election with its next
/// heartbeat.
const MAX_HEARTBEAT_INTERVAL: i64 = 2 * SECOND;

/// Rule: the leader was removed from the cluster.
pub(super) fn diagnose_removal<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let mut nearby_events =
        change.events_between(change.onset - MAX_FAILOVER_TIME, change.ended_by + MAX_TRANSFER_TIME);
    let line = nearby_events.find(|event| match event.kind {
        EventKind::RemovedSelf => event.writer == change.leader && event.at <= change.ended_by + CLOCK_TOLERANCE,
        EventKind::MemberRemoved => event.peer == Some(change.leader),
        _ => false,
    })?;

    // An operator may also remove a leader that has just failed.
    let is_confirmed = line.at <= change.onset + CLOCK_TOLERANCE;
    let explanation =
        format!("A configuration change removed {} at {}.", change.leader_name, format_time_of_day(line.at));
    Some(Finding::new(Cause::ConfigurationChange, is_confirmed, explanation, [Some(line)]))
}

/// Rule: the leader was shut down.
pub(super) fn diagnose_shutdown<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let stop = change
        .leader_events_since(change.leadership.started_at)
        .take_while(|event| event.at <= change.onset + CLOCK_TOLERANCE)
        .find(|event| event.kind == EventKind::Stopping)?;
    let transfer =
        change.find_event_before_end(EventKind::Transferring, MAX_TRANSFER_TIME, |member| member == change.leader);
    let transfer_note = if transfer.is_some() { " and transferred leadership" } else { "" };
    let restart = change.leader_events_since(stop.at).find(|event| event.kind == EventKind::Started);
    let restart_note = restart.map(|restart| format!(" It restarted {} later.", format_duration(restart.at - stop.at)));
    let explanation = format!(
        "{} began shutting down at {}{transfer_note}.{}",
        change.leader_name,
        format_time_of_day(stop.at),
        restart_note.unwrap_or_default()
    );
    Some(Finding::new(Cause::Shutdown, true, explanation, [Some(stop), transfer, restart]))
}

/// Rule: the leader transferred leadership, or the winner was told to take over.
pub(super) fn diagnose_transfer<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let name = change.leader_name;
    let is_leader = |member| member == change.leader;
    let is_winner =
        |member| change.successor.is_some_and(|successor| successor.leader == member) && member != change.leader;
    let request = change.find_event_before_end(EventKind::TransferBegun, MAX_TRANSFER_TIME, is_leader);
    let transfer = change.find_event_before_end(EventKind::Transferring, MAX_TRANSFER_TIME, is_leader);
    let takeover = change.find_event_before_end(EventKind::AskedToTakeOver, MAX_TRANSFER_TIME, is_winner);
    let line = request.or(transfer).or(takeover)?;

    let target = match takeover {
        Some(takeover) => Some(takeover.writer),
        None => transfer.and_then(|transfer| transfer.peer),
    };
    let mut explanation = match target {
        Some(target) => {
            format!(
                "{name} transferred leadership to {} at {}.",
                change.cluster.name(target),
                format_time_of_day(line.at)
            )
        }
        None => format!("{name} began to transfer leadership at {}.", format_time_of_day(line.at)),
    };

    if request.is_some_and(|request| request.text.contains("to write a snapshot")) {
        explanation += " It does this automatically before it writes a snapshot. This is expected.";
    }
    let closure = change.failures_to_leader(Failure::Closed, line.at - CLOCK_TOLERANCE, line.at + SECOND).next();
    if closure.is_some() {
        explanation += " Its connections closed immediately, so it was probably shutting down.";
    }

    let has_completed = takeover.is_some()
        || change.rival().is_some_and(|successor| successor.started_at < line.at + MAX_TRANSFER_TIME);
    let is_confirmed = request.is_some() || (has_completed && change.leader_log_covers(line.at - SECOND, line.at));
    if !is_confirmed {
        explanation +=
            " A leader may also do this when it is stopped or removed; the lines that would confirm this are missing.";
    }
    Some(Finding::new(Cause::Transfer, is_confirmed, explanation, [request, transfer, takeover, closure]))
}

/// Rule: the peers found their connections to the leader closed, and its own log ends abruptly.
pub(super) fn diagnose_process_exit<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    // An address of an unknown member counts only if it keeps failing until the leader change.
    let is_current =
        |closure: &Event| closure.peer == Some(change.leader) || closure.last_at > change.onset - MAX_TRANSFER_TIME;
    let mut closures = change.failures_to_leader(
        Failure::Closed,
        change.onset - MAX_FAILOVER_TIME,
        change.ended_by + MAX_PROPAGATION_TIME,
    );
    let refusal = closures.find(|closure| is_current(closure) && is_final_closure(change, closure));
    let closed_loss = change.loss.filter(|loss| loss.failure == Failure::Closed && is_final_closure(change, loss));
    let closure = refusal.or(closed_loss)?;
    let peer = closure.peer.unwrap_or(change.leader);
    let restart = next_sign_of_life(change, closure.at);

    let has_pattern = |kind: EventKind| change.cluster.format.patterns.iter().any(|&(row_kind, ..)| row_kind == kind);
    // If the server never logs a shutdown, the leader's log cannot rule one out.
    let logs_shutdown = has_pattern(EventKind::Stopping);
    let is_logged = restart.is_some() && change.leader_log_covers(closure.at - SECOND, closure.at);
    // A normal election waits for a timeout. An immediate one may be a transfer that only the winner logs.
    let may_hide_transfer =
        change.loss.is_none() || (has_pattern(EventKind::AskedToTakeOver) && !change.server.has_groups);
    let may_have_transferred =
        may_hide_transfer && change.elected_at.is_some_and(|elected_at| elected_at < closure.at + CLOCK_TOLERANCE);
    let is_confirmed =
        peer == change.leader && !may_have_transferred && (is_logged || (!logs_shutdown && refusal.is_some()));

    let log_note = if may_have_transferred {
        "The election followed immediately, so it may have transferred leadership first."
    } else if !logs_shutdown {
        "This server does not log signals, so a graceful shutdown looks like a kill."
    } else if is_logged {
        "Its own log ends abruptly without a shutdown."
    } else {
        "Without its log up to its restart, a graceful shutdown cannot be ruled out."
    };

    let witness = change.cluster.name(closure.writer);
    let target = if peer == change.leader { "it" } else { change.cluster.name(peer) };
    let mut explanation = format!(
        "The process of {} ended: {witness} found its connection to {target} closed or refused at {}. {log_note}",
        change.leader_name,
        format_time_of_day(closure.at)
    );
    if let Some(restart) = restart {
        explanation += &format!(" It restarted at {}.", format_time_of_day(restart.at));
    }

    let exited_at = closure.at.min(change.onset).max(change.leadership.started_at);
    let fault = Some(FaultPeriod { start: exited_at, end: closure.at, label: String::new() });
    // An address of an unknown member may have been failing since long before.
    let stopped_at = (peer == change.leader).then_some(closure.at);
    Some(Finding {
        fault,
        stopped_at,
        ..Finding::new(Cause::ProcessEnded, is_confirmed, explanation, [Some(closure), restart])
    })
}

/// Returns the leader's first event that is a start around `at`, or that comes clearly after `at`.
fn next_sign_of_life<'a>(change: &LeaderChange<'_, 'a>, at: Timestamp) -> Option<&'a Event> {
    change
        .leader_events_since(at - CLOCK_TOLERANCE)
        .find(|event| event.kind == EventKind::Started || event.at > at + MAX_PROPAGATION_TIME)
}

/// Whether nothing shows that the leader's process outlived the `closure` of a connection.
fn is_final_closure(change: &LeaderChange, closure: &Event) -> bool {
    if let Some(event) = next_sign_of_life(change, closure.at) {
        return event.kind == EventKind::Started;
    }
    let mut later_events = change.events_between(closure.at, change.ended_by + SECOND + MAX_PROPAGATION_TIME);
    let has_reconnected = later_events.any(|event| {
        event.kind == EventKind::PeerConnected && event.peer == closure.peer && event.last_at > closure.at
    });
    !change.leader_log_covers(closure.at, closure.at + SECOND) && !has_reconnected
}

/// Rule: the leader's log ends abruptly and resumes with a start. A crashed host does not close its connections.
pub(super) fn diagnose_restart<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    if !change.leader_log_covers(change.onset - SECOND, change.onset) {
        return None;
    }
    let early_restart =
        change.leadership.end_line.filter(|line| line.kind == EventKind::Started && line.at <= change.ended_by);
    let restart = match early_restart {
        Some(restart) => restart,
        // A log with many groups may not mention one of them for a long time, so a later start proves nothing.
        None if change.server.has_groups => return None,
        None => change
            .leader_events_since(change.onset - CLOCK_TOLERANCE)
            .next()
            .filter(|event| event.kind == EventKind::Started)?,
    };

    let is_conclusive = early_restart.is_some()
        && change.successor.is_some_and(|successor| successor.evidence.kind == EventKind::WonElection)
        && !change.server.has_groups;
    let doubt = if is_conclusive { "" } else { ": its process or its host died, or it hung and was killed later" };
    let explanation = format!(
        "The log of {} ends abruptly without a shutdown{doubt}. It restarted at {}.",
        change.leader_name,
        format_time_of_day(restart.at)
    );
    Some(Finding::new(Cause::ProcessEnded, is_conclusive && change.elected_at.is_some(), explanation, [Some(restart)]))
}

/// Rule: the leader logged a stall that covers the time at which the followers lost it.
pub(super) fn diagnose_stall<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let resumption = change.leader_events_since(change.onset - MAX_PROPAGATION_TIME).next()?;
    let mut first_events =
        change.leader_events_since(resumption.at).take_while(|event| event.at <= resumption.at + SECOND);
    let stall = first_events.find(|event| {
        event.kind == EventKind::Specific(ServerEvent::Stalled)
            && event.at - event.duration <= change.onset - MAX_PROPAGATION_TIME
    })?;
    let took = format_duration(stall.duration);
    let stall_end = format_time_of_day(stall.at);
    let explanation = format!(
        "{} stalled for up to {took}, until {stall_end}. The cause may be a pause, high load or a slow disk.",
        change.leader_name
    );

    let start = (stall.at - stall.duration).max(change.leadership.started_at);
    let fault = Some(FaultPeriod { start, end: stall.at, label: format!("stalled for up to {took}") });
    Some(Finding { fault, ..Finding::new(Cause::Paused, false, explanation, [Some(stall)]) })
}

/// Rule: the leader stepped down because at least half of the members had exited.
pub(super) fn diagnose_quorum_loss<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    // Some servers log only that the leader has become a follower of nobody.
    let step_down = change.leadership.end_line.filter(|line| {
        line.kind == EventKind::SteppedDown || (line.kind == EventKind::Follower && line.leader.is_none())
    })?;
    let had_quorum_elsewhere =
        change.rival().is_some_and(|rival| rival.started_at <= step_down.at + change.server.notices_within_us);
    if had_quorum_elsewhere {
        return None;
    }

    let leader_events = || {
        change
            .events_between(step_down.at - MAX_FAILOVER_TIME, step_down.at + SECOND)
            .filter(|event| event.writer == change.leader)
    };
    let final_closure = |member: MemberIndex| {
        let last_contact = leader_events().rfind(|event| {
            event.peer == Some(member) && matches!(event.kind, EventKind::PeerUnreachable | EventKind::PeerConnected)
        });
        last_contact.filter(|last_contact| {
            last_contact.kind == EventKind::PeerUnreachable && last_contact.failure == Failure::Closed
        })
    };

    let mut stopped_followers = Vec::new();
    let mut exit_lines = Vec::new();
    let mut are_all_exits_logged = true;
    let voters = change.incident.voters_at(step_down.at);
    // The leader may know a voter under a second name, so its own lines count for any member.
    for member in (0..change.cluster.members.len()).filter(|&member| member != change.leader) {
        let is_voter = voters.contains(&member);
        let downtime = if is_voter { change.incident.downtime_at_step_down(member, step_down) } else { None };
        let observed_exit = downtime.filter(Downtime::is_observed).map(|downtime| downtime.line);
        let restart = downtime.map(|downtime| downtime.line);
        let Some(line) = observed_exit.or_else(|| final_closure(member)).or(restart) else { continue };
        are_all_exits_logged &= observed_exit.is_some() && change.cluster.has_log(member);
        stopped_followers.push(member);
        exit_lines.push(line);
    }
    if stopped_followers.is_empty() || 2 * stopped_followers.len() < voters.len() {
        return None;
    }

    // Without a list of voters, the quorum is certainly lost only if no other member was left.
    let was_alone = are_all_exits_logged && stopped_followers.len() + 1 == change.cluster.members.len();
    let knows_voters = change.incident.voter_list_at(step_down.at).is_some();
    let doubt = unobserved_exit_note(change.cluster, &exit_lines);
    let names = change.cluster.join_names(stopped_followers);
    let reason = if are_all_exits_logged || exit_lines.iter().any(|line| line.kind != EventKind::PeerUnreachable) {
        format!("{names} had stopped")
    } else {
        format!("the connections to {names} were closed or refused")
    };
    let explanation = format!(
        "{} stepped down at {} without a quorum: {reason}.{doubt}",
        change.leader_name,
        format_time_of_day(step_down.at)
    );
    let is_confirmed = doubt.is_empty() && (knows_voters || was_alone);
    Some(Finding::new(
        Cause::QuorumLost,
        is_confirmed,
        explanation,
        exit_lines.into_iter().chain([step_down]).map(Some),
    ))
}

/// Returns the leader's own lines about a timeout or a lost quorum around the leader change.
fn isolation_signs<'a>(change: &LeaderChange<'_, 'a>, deadline: i64) -> impl Iterator<Item = &'a Event> + use<'a> {
    let end_line = change.leadership.end_line;
    let shows_isolation = move |event: &&Event| match event.kind {
        EventKind::PeerUnreachable | EventKind::Specific(ServerEvent::ConnectionFailed) => {
            event.failure == Failure::TimedOut
        }
        EventKind::SteppedDown => end_line.is_some_and(|line| line.at == event.at),
        _ => false,
    };
    change
        .leader_events_since(change.onset - MAX_PROPAGATION_TIME)
        .take_while(move |event| event.at <= deadline)
        .filter(shows_isolation)
}

/// Rule: one-way partition. The leader learned of the election immediately, yet connections timed out.
pub(super) fn diagnose_one_way_partition<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let elected_at = change.rival()?.started_at;
    let detection_time = change.server.notices_within_us;
    let contact = change.first_contact(change.onset - CLOCK_TOLERANCE).filter(|contact| {
        contact.at <= elected_at + detection_time.min(MAX_HEARTBEAT_INTERVAL + MAX_PROPAGATION_TIME)
    })?;
    let has_just_resumed = change
        .leader_events_since(contact.at)
        .take_while(|event| event.at < contact.at + SECOND)
        .any(|event| event.kind == EventKind::Specific(ServerEvent::BlockedRequest));

    if has_just_resumed {
        return None;
    }

    // A leader that has just resumed also learns of the election, but then the peers reconnect to it.
    let is_lasting = |failure: &&Event| {
        let mut later_events =
            change.events_between(failure.at, failure.at.max(contact.at) + SECOND + MAX_PROPAGATION_TIME);
        !later_events.any(|event| {
            event.kind == EventKind::PeerConnected
                && (event.writer, event.peer) == (failure.writer, failure.peer)
                && event.last_at > failure.at
        })
    };

    let peer_timeout = change
        .failures_to_leader(Failure::TimedOut, change.onset - MAX_FAILOVER_TIME / 2, elected_at + 2 * detection_time)
        .find(is_lasting);
    let leader_timeout = isolation_signs(change, elected_at + detection_time)
        .find(|event| event.kind != EventKind::SteppedDown)
        .filter(is_lasting);
    let timeout = peer_timeout.or(leader_timeout)?;
    let explanation = format!(
        "{} was running and saw the election at {}, but its messages did not reach the others. A connection of {} \
         timed out at {}.",
        change.leader_name,
        format_time_of_day(contact.at),
        change.cluster.name(timeout.writer),
        format_time_of_day(timeout.at),
    );

    // A partition that has just healed looks the same at first.
    let mut later_events = change
        .failures_to_leader(Failure::TimedOut, contact.at + SECOND, elected_at + 2 * detection_time)
        .filter(is_lasting);
    let mut leader_events =
        change.leader_events_since(contact.at + SECOND).take_while(|event| event.at < elected_at + 2 * detection_time);
    let is_confirmed = change.successor.is_some_and(|successor| successor.evidence.kind == EventKind::WonElection)
        && (later_events.next().is_some() || leader_events.any(|event| event.kind == EventKind::NoLeader));
    Some(Finding::new(Cause::OneWayCut, is_confirmed, explanation, [Some(contact), Some(timeout)]))
}

/// Rule: the leader was running but had no contact with its peers. After a pause it would hear from them immediately.
pub(super) fn diagnose_partition<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let contact = change.first_contact(change.onset - CLOCK_TOLERANCE);
    let isolation_sign = isolation_signs(change, change.ended_by + MAX_FAILOVER_TIME).next()?;
    if contact.is_some_and(|contact| contact.at <= isolation_sign.at + SECOND) {
        return None;
    }
    let detection_time = change.server.notices_within_us;
    let unseen_rival = change.rival().filter(|rival| {
        (rival.started_at - isolation_sign.at).abs() <= 2 * detection_time
            && isolation_sign.at <= rival.started_at + detection_time
            && contact.is_none_or(|contact| contact.at > rival.started_at + MAX_PROPAGATION_TIME)
            && change.leader_log_covers(isolation_sign.at, isolation_sign.at.max(rival.started_at) + SECOND)
    });

    let step_down = change
        .leadership
        .end_line
        .filter(|line| line.kind == EventKind::SteppedDown && line.at <= isolation_sign.at + 2 * detection_time);
    // Losing one follower does not cost a leader its quorum.
    if step_down.is_none() && unseen_rival.is_none() {
        return None;
    }

    let symptom = match step_down {
        Some(line) => format!("lost contact with a quorum, and stepped down at {}", format_time_of_day(line.at)),
        None => format!("and its connection timed out at {}", format_time_of_day(isolation_sign.at)),
    };
    let doubt = match unseen_rival {
        Some(_) => "It did not see the others' election. The logs do not show the direction of the partition.",
        None => "The others may also have stalled or exited.",
    };
    let peer_timeout = change
        .failures_to_leader(Failure::TimedOut, change.onset - detection_time, change.ended_by + 2 * detection_time)
        .next();
    let explanation = format!("{} was running, {symptom}. {doubt}", change.leader_name);
    Some(Finding::new(
        Cause::NetworkCut,
        unseen_rival.is_some(),
        explanation,
        [Some(isolation_sign), step_down, peer_timeout],
    ))
}

/// Rule: the leader was paused. It noticed nothing, then heard from its peers as soon as it resumed logging.
pub(super) fn diagnose_pause<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let rival = change.rival()?;
    let resumption = change.leader_events_since(change.onset - CLOCK_TOLERANCE).next()?;
    let contact = change.first_contact(resumption.at).filter(|contact| contact.at <= resumption.at + SECOND)?;
    let blocked_request = change
        .leader_events_since(resumption.at)
        .take_while(|event| event.at < resumption.at + SECOND)
        .find(|event| event.kind == EventKind::Specific(ServerEvent::BlockedRequest));
    if resumption.kind == EventKind::Started
        || (resumption.at <= rival.started_at + MAX_PROPAGATION_TIME && blocked_request.is_none())
    {
        return None;
    }

    let is_confirmed = resumption.at > rival.started_at + change.server.notices_within_us
        && change.leader_log_covers(change.onset - SECOND, resumption.at);
    let doubt = if is_confirmed {
        "A running but partitioned leader would have noticed sooner."
    } else {
        "A brief partition is also possible."
    };
    let explanation = format!(
        "{} logged no sign of the leader change until {}, when it heard from the others. {doubt}",
        change.leader_name,
        format_time_of_day(resumption.at)
    );

    let mut finding =
        Finding::new(Cause::Paused, is_confirmed, explanation, [Some(resumption), Some(contact), blocked_request]);
    if is_confirmed {
        finding.fault = Some(FaultPeriod { start: change.onset, end: resumption.at, label: "silent".to_owned() });
    }
    Some(finding)
}

/// Explains why no rule applies.
pub(super) fn unknown_cause_finding<'a>(change: &LeaderChange<'_, 'a>) -> Finding<'a> {
    let name = change.leader_name;
    let contact = change.first_contact(change.onset - CLOCK_TOLERANCE);
    let explanation = match change.rival() {
        _ if change.cluster.is_excerpt() => UNEXPLAINED.to_owned(),
        _ if !change.incident.has_leader_log() => format!(
            "The log of {name} is missing for this period. The others cannot distinguish a pause, a slow disk, a \
             partition and a host failure."
        ),
        _ if change.leader_events_since(change.onset - CLOCK_TOLERANCE).next().is_none()
            && !change.leader_log_covers(change.onset, change.ended_by) =>
        {
            format!(
                "The log of {name} ends before the leader change. Its host may have failed, or the process may be hung."
            )
        }
        Some(rival) if contact.is_some_and(|contact| contact.at <= rival.started_at + CLOCK_TOLERANCE) => format!(
            "{name} was running and saw the election immediately. The logs do not show why {} started it; a \
             single broken link can cause this.",
            change.cluster.name(rival.leader)
        ),
        _ => format!("{UNEXPLAINED} {}", change.server.ambiguous_causes),
    };

    let end_line = change.leadership.end_line.filter(|end_line| {
        end_line.at < change.ended_by + 2 * MAX_FAILOVER_TIME && end_line.kind != EventKind::WonElection
    });
    Finding::new(Cause::Unknown, false, explanation, [change.loss, end_line])
}
