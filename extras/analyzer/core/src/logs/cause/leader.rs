//! Rules that find the cause in the leader's own process: a shutdown, a transfer, a slow disk, an exit or a pause.

use super::{FaultPeriod, Finding, MAX_SHUTDOWN_TIME};
use crate::logs::event::{Event, EventKind, Failure};
use crate::logs::impairments::{FATAL_ERROR_ADVICE, stated_cause};
use crate::logs::incident::{CLOCK_TOLERANCE, Incident, MAX_DETECTION_TIME, MAX_SCANNED_EVENTS};
use crate::logs::stamp::SECOND;
use crate::logs::warnings::condition::Condition;
use crate::logs::warnings::{Weight, quotable_message};
use crate::time::{format_duration, format_time_of_day};
use crate::{Cause, Level};

/// A process that restarts within this time cannot have been paused or partitioned and then killed by a health check.
const QUICK_RESTART: i64 = 5 * SECOND;

/// The maximum time between two steps of one leadership transfer.
const MAX_TRANSFER_TIME: i64 = 2 * SECOND;

/// Rule: the leader was shut down or removed. Consul and Nomad servers remove themselves when they leave.
pub(super) fn diagnose_shutdown_or_removal<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let name = incident.leader_name;
    let stop = find_stop_signal(incident);
    let mut events_until_loss = incident.events().take_while(|event| event.at <= incident.lost_at + CLOCK_TOLERANCE);
    if let Some(removal) = events_until_loss.find(|event| removes_leader(incident, event)) {
        let at = format_time_of_day(removal.at);
        let explanation = match stop {
            Some(stop) => {
                format!("{name} began shutting down at {} and left the cluster at {at}.", format_time_of_day(stop.at))
            }
            None => format!("A configuration change removed {name} from the voters at {at}."),
        };
        return Some(Finding::new(Cause::ConfigurationChange, true, explanation, [stop, Some(removal)]));
    }

    let stop = stop?;
    let transfer = incident.leader_events_before().find(|event| event.kind == EventKind::Transferring);
    let restart = incident.leader_events_after().find(|event| event.kind == EventKind::Started);
    let transfer_note = if transfer.is_some() { " and transferred leadership" } else { "" };
    let mut explanation = format!("{name} began shutting down at {}{transfer_note}.", format_time_of_day(stop.at));
    if let Some(restart) = restart {
        explanation += &format!(" It restarted {} later.", format_duration(restart.at - stop.at));
    }
    Some(Finding::new(Cause::Shutdown, true, explanation, [Some(stop), transfer, restart]))
}

/// Returns the leader's first line about the shutdown during which it lost its term.
fn find_stop_signal<'a>(incident: &Incident<'a>) -> Option<&'a Event> {
    let is_recent_stop =
        |event: &&Event| event.kind == EventKind::Stopping && event.at > incident.lost_at - MAX_SHUTDOWN_TIME;
    if let Some(stop) = incident.leader_events_before().filter(is_recent_stop).last() {
        return Some(stop);
    }

    // The stop signal must precede the closed connection that the peers saw, whatever the leader's clock says.
    incident
        .leadership
        .end_line
        .filter(|line| line.kind == EventKind::Stopping && incident.first_closed_connection().is_some())
}

/// Whether `event` shows that the leader is no longer a voter.
fn removes_leader(incident: &Incident, event: &Event) -> bool {
    let leader = incident.leader;
    let is_anonymous = incident.cluster.members[leader].is_anonymous;
    let omits_itself = event.writer == leader && !is_anonymous && !event.voters.contains(&leader);
    // A member that is catching up applies old configurations.
    let has_restarted = incident.leadership.end_line.is_some_and(|line| line.kind == EventKind::Started);

    match event.kind {
        EventKind::MemberRemoved => event.peer == Some(leader),
        EventKind::RemovedSelf => event.writer == leader,
        EventKind::VotersChanged => omits_itself && !event.voters.is_empty(),
        EventKind::VotersApplied => omits_itself && !has_restarted,
        _ => false,
    }
}

/// Rule: the leader logged a fatal error and nothing after it, or a blocking error just before it lost its term.
pub(super) fn diagnose_logged_error<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let Incident { cluster, leader, leadership, leader_name: name, .. } = *incident;
    let window_start = if leadership.is_win_logged {
        leadership.started_at
    } else {
        leadership.started_at.min(incident.onset - MAX_SHUTDOWN_TIME)
    };
    let window_end = match leadership.end_line {
        Some(end_line) => end_line.latest_possible_at().min(incident.lost_at + SECOND),
        None => incident.lost_at + CLOCK_TOLERANCE,
    };

    let leader_warnings =
        || cluster.warnings.bursts_between(window_start, window_end).filter(|(_, _, line)| line.writer == leader);
    let is_final = |line: &Event| {
        let next_event = cluster.events_since(leader, line.at + SECOND).next();
        let ends_log = next_event.is_none_or(|event| event.kind == EventKind::Started);
        let ends_leadership = leadership.end_line.is_some_and(|end_line| end_line.at <= line.at + SECOND);
        ends_log || ends_leadership
    };

    let fatal_error = leader_warnings().find(|(template, _, line)| template.level == Level::Fatal && is_final(line));
    // A leader also logs the errors of its followers.
    let blocking_error = leader_warnings().find(|(template, _, line)| {
        template.condition.is_some_and(can_depose_leader)
            && !line.text.contains("peer")
            && line.at >= incident.onset - MAX_DETECTION_TIME
    });

    let (template, group, line) = fatal_error.or(blocking_error)?;
    let mut explanation = match fatal_error {
        Some(_) => format!("{name} stopped with a fatal error: “{}”.", quotable_message(line)),
        None => format!("Just before the change, {name} logged an error: “{}”.", quotable_message(line)),
    };

    // The fatal line may be only an assertion that follows the real error.
    let mut condition = template.condition;
    let mut underlying_error = None;
    if condition.is_none()
        && let Some((blocking_template, _, blocking_line)) = blocking_error
    {
        explanation += &format!(" It also logged: “{}”.", quotable_message(blocking_line));
        condition = blocking_template.condition;
        underlying_error = Some(blocking_line);
    }

    // A panic has no timestamp, so it may have come after the change.
    let closed_connection = incident.first_closed_connection();
    let is_confirmed = fatal_error.is_some() && (group.origin.is_timed || closed_connection.is_some());
    let mut finding = Finding::new(
        stated_cause(template),
        is_confirmed,
        explanation,
        [Some(line), underlying_error, closed_connection],
    );
    finding.advice = Some(condition.map_or(FATAL_ERROR_ADVICE, |condition| condition.advice));
    if is_confirmed && group.origin.is_timed {
        finding.fault = Some(FaultPeriod { start: line.at, end: line.at, label: String::new() });
        finding.stopped_at = Some(line.at);
    }
    Some(finding)
}

fn can_depose_leader(condition: &Condition) -> bool {
    condition.weight == Weight::Blocking && matches!(condition.cause, Cause::DiskFull | Cause::LoggedError)
}

/// Rule: the successor won without a timeout, and only then did the old leader close its connections.
pub(super) fn diagnose_exit_after_election<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let successor =
        incident.successor.filter(|successor| successor.is_win_logged && successor.leader != incident.leader)?;
    let closure = incident.failures_to_leader(Failure::Closed).next()?;
    // Both records must be in one log, so that their order is certain. They may share a line.
    let mut earlier_events = incident
        .cluster
        .events_before(closure.writer, closure.at)
        .take(MAX_SCANNED_EVENTS)
        .take_while(|event| event.at > closure.at - MAX_TRANSFER_TIME);

    let election = earlier_events.find(|event| {
        event.kind == EventKind::FollowsLeader
            && event.leader == Some(successor.leader)
            && (event.line_number, event.at) < (closure.line_number, closure.at)
    })?;
    let is_timeout = |event: &Event| {
        matches!(event.kind, EventKind::ElectionTimeout | EventKind::PreCandidate | EventKind::GotVoteRequest)
    };
    if !incident.cluster.format.logs_transfers
        || incident.leader_events_after().next().is_some()
        || incident.events().any(|event| is_timeout(event) && event.at <= closure.at)
    {
        return None;
    }

    let explanation = format!(
        "{} closed its connection {} after its successor had won, so it probably transferred leadership and shut down.",
        incident.leader_name,
        format_duration(closure.at - election.at)
    );
    Some(Finding::new(Cause::Shutdown, false, explanation, [Some(election), Some(closure)]))
}

/// Rule: the leader was asked to step down and then did, but no line shows the transfer itself.
pub(super) fn diagnose_requested_step_down<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let end_line = incident
        .leadership
        .end_line
        .filter(|end_line| matches!(end_line.kind, EventKind::HigherTerm | EventKind::Follower))?;
    let request = incident
        .leader_events_before()
        .find(|event| event.kind == EventKind::TransferBegun && end_line.at - event.at < MAX_TRANSFER_TIME)?;
    let explanation =
        format!("{} began to give up leadership at {}.", incident.leader_name, format_time_of_day(request.at));
    Some(Finding::new(Cause::Transfer, false, explanation, [Some(request), Some(end_line)]))
}

/// Rule: Vault initializes a new cluster in one term, then restarts Raft and leads the next term.
pub(super) fn diagnose_bootstrap_restart<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let restart = incident.leadership.end_line.filter(|restart| restart.kind == EventKind::Started)?;
    let line = incident
        .leader_events_before()
        .find(|event| event.kind == EventKind::Initialised && restart.at - event.at < QUICK_RESTART)?;
    let explanation =
        format!("{} initialized the cluster and then restarted Raft. This is expected.", incident.leader_name);
    Some(Finding::new(Cause::Shutdown, true, explanation, [Some(line), Some(restart)]))
}

/// Rule: the leader transferred leadership, or the winner was told to take over.
pub(super) fn diagnose_transfer<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let logs_transfers = incident.cluster.format.logs_transfers;
    let is_near_loss = |event: &Event| (event.at - incident.lost_at).abs() <= MAX_TRANSFER_TIME;
    let request =
        incident.leader_events_before().find(|event| event.kind == EventKind::TransferBegun && is_near_loss(event));
    let transfer =
        incident.leader_events_before().find(|event| event.kind == EventKind::Transferring && is_near_loss(event));
    let takeover = incident.takeover;

    let (at, target) = match takeover {
        Some(takeover) => (takeover.at, takeover.writer),
        None => {
            let transfer = transfer?;
            let target = transfer.peer?;
            if incident.successor.is_some_and(|successor| successor.leader != target) {
                return None;
            }
            (transfer.at, target)
        }
    };

    let mut explanation = format!(
        "{} transferred leadership to {} at {}.",
        incident.leader_name,
        incident.cluster.name(target),
        format_time_of_day(at)
    );

    // If the leader logged neither the transfer nor its new role, its log does not cover that time.
    let has_logged_end = incident.leadership.end_line.is_some_and(|line| line.kind != EventKind::Started);
    let is_logged = incident.has_leader_log() && (transfer.is_some() || (has_logged_end && !logs_transfers));
    if let Some(closure) =
        incident.failures_to_leader(Failure::Closed).find(|event| (at..at + MAX_DETECTION_TIME).contains(&event.at))
    {
        // If the process exited immediately and its log shows no reason, the log was filtered.
        let has_logged_stop = incident
            .leader_events_after()
            .any(|event| event.kind == EventKind::Stopping && event.at < at + MAX_DETECTION_TIME);
        let is_exit_unexplained = closure.at < at + MAX_TRANSFER_TIME && !has_logged_stop;
        if !is_logged || is_exit_unexplained {
            explanation += " Its connections then closed, so it was probably shutting down.";
            return Some(Finding::new(Cause::Shutdown, false, explanation, [takeover, Some(closure)]));
        }
    }

    // etcd also transfers leadership on shutdown. A log with only the Raft library's lines does not show the signal.
    let would_show_signal = incident.leadership.evidence.kind == EventKind::WonElection
        || incident.has_leader_log_for(MAX_DETECTION_TIME)
        || !logs_transfers;
    // A campaign whose timeout line is missing looks like a transfer, but the old leader does not follow at once.
    let is_prompt = transfer.is_some()
        || incident
            .leadership
            .end_line
            .is_some_and(|line| line.latest_possible_at() >= at - 3 * CLOCK_TOLERANCE && line.at <= at + SECOND);

    let is_confirmed = is_logged && would_show_signal && is_prompt && (request.is_some() || transfer.is_none());
    if !is_confirmed {
        explanation += " A leader may also do this when it shuts down; the lines that would confirm this are missing.";
    }
    Some(Finding::new(Cause::Transfer, is_confirmed, explanation, [request, transfer, takeover]))
}

/// Rule: slow disk. A pause during fsync is also logged as a slow fsync, but only a running leader logs other lines
/// meanwhile.
pub(super) fn diagnose_slow_disk<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let slow_syncs = || {
        incident
            .leader_events_before()
            .chain(incident.leader_events_after())
            .filter(|event| event.kind == EventKind::SlowSync)
    };
    let sync = slow_syncs().filter(|sync| incident.overlaps_loss(sync)).max_by_key(|sync| sync.duration)?;
    let sync_start = sync.at - sync.duration;
    let line_during_sync = incident.leader_events_after().find(|event| {
        event.at > sync_start + CLOCK_TOLERANCE && event.latest_possible_at() < sync.at - CLOCK_TOLERANCE
    });
    let adjacent_sync = slow_syncs().find(|other_sync| {
        !std::ptr::eq(*other_sync, sync) && (other_sync.at - sync.at).abs() < sync.duration + other_sync.duration
    });
    let was_lost_during_sync =
        incident.first_loss.is_some_and(|loss| loss.latest_possible_at() < sync.at - 2 * CLOCK_TOLERANCE);
    if line_during_sync.is_none() && adjacent_sync.is_none() && was_lost_during_sync {
        return None;
    }

    let name = incident.leader_name;
    let took = format_duration(sync.duration);
    let explanation = format!(
        "A disk sync on {name} took {took}, starting at {}, and blocked the leader.",
        format_time_of_day(sync_start)
    );
    let is_confirmed = line_during_sync.is_some() || adjacent_sync.is_some();
    Some(Finding::new(Cause::SlowDisk, is_confirmed, explanation, [Some(sync), adjacent_sync]))
}

/// Rule: the leader's process exited. Its peers find their connections closed, or its log resumes with a start.
pub(super) fn diagnose_process_exit<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    // In a mixed file, the leader's later lines, including its shutdown, may have been dropped.
    if incident.cluster.has_interleaved_logs && !incident.cluster.format.logs_transfers {
        return None;
    }
    let restart = incident.leader_events_after().next();
    if restart.is_some_and(|event| event.kind != EventKind::Started) {
        return None;
    }

    let name = incident.leader_name;
    let deadline = incident.election_deadline();
    let last_line = incident.leader_events_before().find(|event| event.kind != EventKind::Started);
    let last_alive_at = last_line.map_or(incident.leadership.started_at, |line| line.at);
    let closure = incident
        .failures_to_leader(Failure::Closed)
        .find(|event| event.at <= deadline && event.last_at >= last_alive_at - CLOCK_TOLERANCE);
    let kept_logging =
        restart.is_none() && incident.cluster.members[incident.leader].log.is_some_and(|log| log.end > deadline);
    if kept_logging || (closure.is_none() && restart.is_none()) {
        return None;
    }

    let restart_note =
        restart.map(|restart| format!(" It restarted at {}.", format_time_of_day(restart.at))).unwrap_or_default();

    // A killed process does not close its replication pipelines first.
    if let Some(line) = last_line
        && line.kind == EventKind::StoppedReplicating
        && line.at > incident.onset - MAX_DETECTION_TIME
    {
        let explanation = format!(
            "{name} stopped replicating at {} and then exited, which suggests a graceful shutdown.{restart_note}",
            format_time_of_day(line.at)
        );
        return Some(Finding::new(Cause::Shutdown, false, explanation, [Some(line), closure, restart]));
    }

    if let Some(closure) = closure {
        let is_confirmed = incident.has_leader_log()
            && !incident.leader_lacks_info_lines()
            && (restart.is_some() || peers_rule_out_shutdown(incident, closure));
        let log_note = match incident.early_leader_log_end() {
            _ if is_confirmed => "its own log ends abruptly without a shutdown".to_owned(),
            _ if incident.leader_lacks_info_lines() => "a graceful shutdown cannot be ruled out".to_owned(),
            Some(end) => {
                format!(
                    "its log ends at {}; if lines are missing, a graceful shutdown is also possible",
                    format_time_of_day(end)
                )
            }
            None => "without its log, a graceful shutdown cannot be ruled out".to_owned(),
        };
        let witness = incident.cluster.name(closure.writer);
        let at = format_time_of_day(closure.at);
        let explanation = format!(
            "The process of {name} ended: {witness} found its connection closed or refused at {at}, and \
             {log_note}.{restart_note}"
        );
        let fault = Some(FaultPeriod { start: closure.at.min(incident.onset), end: closure.at, label: String::new() });
        return Some(Finding {
            fault,
            // Merged lines may begin before the leader's last start.
            stopped_at: Some(if closure.at < last_alive_at - CLOCK_TOLERANCE { closure.last_at } else { closure.at }),
            ..Finding::new(Cause::ProcessEnded, is_confirmed, explanation, [Some(closure), restart])
        });
    }

    // Only the restart shows the exit.
    let restart = restart?;
    if !incident.has_leader_log() {
        return None;
    }
    let is_quick = incident.first_loss.is_some_and(|loss| restart.at - loss.at < QUICK_RESTART);
    let is_confirmed = is_quick && incident.failures_to_leader(Failure::TimedOut).next().is_none();
    let doubt = if is_confirmed { "" } else { ": its process or its host died, or it hung and was killed later" };
    let explanation = format!("The log of {name} ends abruptly without a shutdown{doubt}.{restart_note}");
    Some(Finding::new(Cause::ProcessEnded, is_confirmed, explanation, [Some(restart)]))
}

/// Whether the peers' logs rule out a graceful shutdown, given that the leader's log may have been collected too early.
/// A shutdown would have transferred leadership to the winner. If a peer reconnects later, the log is certainly
/// incomplete.
fn peers_rule_out_shutdown(incident: &Incident, closure: &Event) -> bool {
    let mut later_events = incident.cluster.events_since(closure.writer, closure.at).take(MAX_SCANNED_EVENTS);
    incident.cluster.format.logs_transfers
        && incident.successor.is_none_or(|successor| successor.evidence.kind == EventKind::WonElection)
        && !later_events.any(|event| event.kind == EventKind::PeerConnected && event.peer == Some(incident.leader))
}

/// Rule: the leader logged a stall. A heartbeat can also be delayed by the disk or a lock, but then logging continues.
pub(super) fn diagnose_stall<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let name = incident.leader_name;
    let first_later_line = incident.leader_events_after().next()?;
    let stall = incident.leader_events_after().find(|event| {
        matches!(event.kind, EventKind::LateHeartbeat | EventKind::SlowSync) && incident.overlaps_loss(event)
    })?;
    let stall_start = stall.at - stall.duration;
    let took = format_duration(stall.duration);
    let was_silent = first_later_line.latest_possible_at() >= stall.at - 3 * CLOCK_TOLERANCE
        && stall.at > incident.onset + CLOCK_TOLERANCE;
    let has_slow_sync =
        incident.leader_events_after().any(|event| event.kind == EventKind::SlowSync && incident.overlaps_loss(event));
    let detail = match (was_silent, has_slow_sync) {
        (true, false) => ", and did not react to the election",
        (_, true) => ". A disk sync took just as long, so a slow disk is also possible",
        (false, false) => ". It logged no slow sync, but a slow disk is also possible",
    };

    let explanation =
        format!("{name} sent no heartbeats for {took}, starting at {}{detail}.", format_time_of_day(stall_start));
    let fault = Some(FaultPeriod { start: stall_start, end: stall.at, label: format!("stalled for {took}") });
    let is_confirmed = was_silent && !has_slow_sync;
    let lines = [Some(stall), incident.leadership.end_line];
    Some(Finding {
        fault,
        stopped_at: Some(stall_start),
        ..Finding::new(Cause::Paused, is_confirmed, explanation, lines)
    })
}

/// Rule: a running leader soon notices a partition, so one that noticed nothing was paused.
pub(super) fn diagnose_silent_pause<'a>(incident: &Incident<'a>, lease: Option<i64>) -> Option<Finding<'a>> {
    // In a mixed file, the lines that would disprove the silence may have been dropped.
    if incident.cluster.has_interleaved_logs {
        return None;
    }
    let format = incident.cluster.format;
    let end_line =
        incident.leadership.end_line.filter(|line| !matches!(line.kind, EventKind::Started | EventKind::Stopping))?;
    let resumption = incident.leader_events_after().next()?;

    // A quiet log may start when the process resumes. These two events show that the member was still leader.
    let was_still_leader =
        incident.has_leader_log() || matches!(end_line.kind, EventKind::SteppedDown | EventKind::HigherTerm);
    let was_quiet = was_still_leader && end_line.at <= resumption.latest_possible_at() + SECOND;
    let latest_loss_time =
        incident.first_loss.map_or(incident.lost_at, Event::latest_possible_at).max(incident.lost_at);
    let reaction_time = resumption.at - latest_loss_time;
    let reacted_late = reaction_time > format.steps_down_within_us;

    // The shortest loss of contact that the leader logged as it stepped down.
    let last_events = incident
        .cluster
        .events_before(incident.leader, end_line.at)
        .take(MAX_SCANNED_EVENTS)
        .take_while(|event| event.at >= end_line.at - MAX_DETECTION_TIME);
    let silences = last_events
        .filter(|event| event.kind == EventKind::PeerSilent && event.last_at >= end_line.at - CLOCK_TOLERANCE);
    let silence = silences.min_by_key(|event| event.duration);

    // A line that shows the pause without a comparison of clocks.
    let peer_complaint = incident.events().find(|event| {
        event.kind == EventKind::PeerSilent && event.peer == Some(incident.leader) && event.at > incident.lost_at
    });
    let expired_connection = incident
        .failures_from_leader(Failure::TimedOut)
        .find(|event| event.at <= resumption.latest_possible_at() + SECOND);
    let witness = peer_complaint.or(expired_connection);

    let was_paused = if end_line.kind == EventKind::SteppedDown {
        // The leader measures the silence itself, so clock skew does not matter.
        let exceeds_lease = match (silence, lease) {
            (Some(silence), Some(lease)) => silence.duration > lease * 3 / 2,
            _ => true,
        };
        // An excerpt may begin between the two lines.
        let would_show_silence = silence.is_some() || incident.has_leader_log_for(CLOCK_TOLERANCE) || reacted_late;
        format.logs_silence && exceeds_lease && would_show_silence
    } else {
        // A clock that is ahead also makes a prompt reaction look late.
        let is_clock_precise =
            clock_uncertainty(incident).is_some_and(|uncertainty| (1..reaction_time / 2).contains(&uncertainty));
        let was_replaced = incident.successor.is_some_and(|successor| successor.started_at < resumption.at);
        was_quiet && reacted_late && was_replaced && (witness.is_some() || is_clock_precise)
    };

    if !was_paused {
        return None;
    }

    let quiet_until = if was_quiet { resumption.at } else { end_line.at };
    let explanation = format!(
        "{} logged no Raft activity until {}, and only then stepped down. A running but partitioned leader \
         would have stepped down sooner.",
        incident.leader_name,
        format_time_of_day(quiet_until)
    );
    let is_independent_of_clocks =
        end_line.kind == EventKind::SteppedDown || (witness.is_some() && incident.has_leader_log());
    let is_confirmed = was_quiet && reaction_time > 2 * format.steps_down_within_us && is_independent_of_clocks;
    let mut finding = Finding::new(Cause::Paused, is_confirmed, explanation, [silence, Some(end_line), witness]);
    if was_quiet {
        finding.fault = Some(FaultPeriod { start: incident.onset, end: resumption.at, label: "silent".to_owned() });
    }
    Some(finding)
}

/// Returns the uncertainty of the leader's clock in microseconds, or of its successor's if the leader's is the
/// reference.
fn clock_uncertainty(incident: &Incident) -> Option<i64> {
    let members = &incident.cluster.members;
    match members[incident.leader].lane.clock?.uncertainty_us {
        0 => Some(members[incident.successor?.leader].lane.clock?.uncertainty_us),
        uncertainty => Some(uncertainty),
    }
}
