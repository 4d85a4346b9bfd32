//! Diagnoses why a leadership ended.
//!
//! Every rule may propose a cause. `evidence` discards the candidates that other lines contradict. Of the rest, a cause
//! that a line states outranks one that is inferred. A finding is confirmed only if its rule excludes similar causes,
//! the logs could have shown otherwise, and no different cause is as well supported.
//! `docs/how-to/logs.md` describes the rules for users.

mod evidence;
mod leader;
mod partition;
mod peers;

pub(super) use self::peers::unobserved_exit_note;
use super::advice::COMPLETE_LOGS_ADVICE;
use super::detail::Detail;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::graph::{ConnectivityGraph, PartitionSides};
use super::hints;
use super::incident::{CLOCK_TOLERANCE, Incident, MAX_DETECTION_TIME, MAX_SCANNED_EVENTS};
use super::stamp::SECOND;
use crate::{Cause, Timestamp};

/// The maximum duration of a graceful shutdown: systemd kills the process after 90 s.
pub(super) const MAX_SHUTDOWN_TIME: i64 = 90 * SECOND;

/// The explanation if the logs are too incomplete to narrow the causes down.
pub(super) const UNEXPLAINED: &str = "The recognized lines do not establish a cause.";

/// A cause with its evidence.
pub(super) struct Finding<'a> {
    pub cause: Cause,
    /// False if the evidence is also consistent with other causes.
    pub is_confirmed: bool,
    /// The explanation, in one or two sentences.
    pub explanation: String,
    pub lines: Vec<&'a Event>,
    pub fault: Option<FaultPeriod>,
    /// The time by which a line shows the leader's process to have exited or stalled.
    pub stopped_at: Option<Timestamp>,
    /// The member to investigate, if not the leader.
    pub suspect: Option<MemberIndex>,
    /// A slow fsync just before the leader change, even if the diagnosis does not depend on it.
    pub slow_sync: Option<&'a Event>,
    pub sides: Option<PartitionSides>,
    /// Advice that replaces the usual one for the cause.
    pub advice: Option<&'static str>,
}

/// The period during which a fault is known to have lasted.
pub(super) struct FaultPeriod {
    pub start: Timestamp,
    pub end: Timestamp,
    /// The text of its span. Empty for the exit of a process.
    pub label: String,
}

impl<'a> Finding<'a> {
    /// Creates a finding whose evidence is those of `lines` that are present.
    pub fn new(
        cause: Cause,
        is_confirmed: bool,
        explanation: String,
        lines: impl IntoIterator<Item = Option<&'a Event>>,
    ) -> Self {
        let lines = lines.into_iter().flatten().collect();
        Self {
            cause,
            is_confirmed,
            explanation,
            lines,
            fault: None,
            stopped_at: None,
            suspect: None,
            slow_sync: None,
            sides: None,
            advice: None,
        }
    }
}

/// Diagnoses the end of a leadership. `lease` is the shortest loss of contact that any leader has logged.
pub(super) fn diagnose_leadership_end<'a>(incident: &Incident<'a>, lease: Option<i64>) -> Finding<'a> {
    let Incident { cluster, leadership, successor, .. } = *incident;
    // A leader names its silent followers just before it steps down.
    let earliest_start =
        if leadership.is_win_logged { leadership.started_at + CLOCK_TOLERANCE } else { leadership.started_at };
    let graph =
        ConnectivityGraph::new(cluster, leadership, successor, (incident.onset - SECOND / 2).max(earliest_start));
    let are_writers_known = !cluster.has_interleaved_logs && !incident.may_have_two_lanes();
    let sides = if are_writers_known && !cluster.has_rough_clocks { graph.partition_sides() } else { None };

    // 1. Take the best candidate that no line contradicts.
    let mut candidates = candidate_findings(incident, &graph, sides.as_ref(), lease)
        .into_iter()
        .filter(|candidate| !evidence::is_refuted(incident, &graph, sides.as_ref(), candidate));
    let mut finding = candidates.next().unwrap_or_else(|| unknown_cause_finding(incident));
    if cluster.is_untimed {
        return without_timestamps(finding);
    }

    // 2. Add the other evidence.
    if !is_stated_in_logs(finding.cause)
        && let Some(alternative) = candidates.find(|alternative| {
            alternative.is_confirmed && evidence::are_distinct_faults(finding.cause, alternative.cause)
        })
    {
        finding.is_confirmed = false;
        finding.explanation += &format!(" The lines also fit another cause: {}.", alternative.cause.name());
        finding.lines.extend(alternative.lines);
    }

    if matches!(finding.cause, Cause::NetworkCut | Cause::OneWayCut)
        && let Some(sides) = sides
    {
        finding.explanation += &format!(" {}", sides.describe(cluster));
        finding.sides = Some(sides);
    }

    note_refused_connections(incident, &mut finding);
    note_missing_info_lines(incident, &mut finding);
    hints::add_nearby_stalls(incident, &mut finding);

    // 3. Withdraw what the input cannot support.
    let is_evidence_dropped =
        cluster.evidence_evicted_until.is_some_and(|horizon| incident.onset - MAX_DETECTION_TIME <= horizon);
    if is_evidence_dropped && !is_stated_in_logs(finding.cause) {
        let explanation = "The relevant lines were dropped because the input is too large; open a shorter period.";
        finding = Finding::new(Cause::Unknown, false, explanation.into(), []);
    }

    if !are_writers_known || (cluster.has_rough_clocks && !is_stated_in_logs(finding.cause)) {
        finding.is_confirmed = false;
    }

    // 4. Describe the election that followed.
    let election = incident.describe_election();
    finding.explanation = if finding.explanation != UNEXPLAINED {
        format!("{} {election}", finding.explanation)
    } else if let Some(end_line) = leadership.end_line {
        format!(
            "{} had stopped leading by {}. {election} {UNEXPLAINED}",
            incident.leader_name,
            cluster.format_time(end_line.at)
        )
    } else {
        format!("{election} {UNEXPLAINED}")
    };
    if let Some(loss) = incident.first_loss {
        finding.lines.push(loss);
    }

    if let Some(successor) = successor {
        finding.lines.push(successor.evidence);
    }
    finding
}

/// Points out a follower that refused connections before the leader stepped down for an unclear reason.
fn note_refused_connections<'a>(incident: &Incident<'a>, finding: &mut Finding<'a>) {
    if finding.is_confirmed || !matches!(finding.cause, Cause::Unknown | Cause::NetworkCut) {
        return;
    }
    let Some(step_down) = incident.step_down_line() else { return };
    let Some(refusal) = incident
        .failures_from_leader(Failure::Closed)
        .find(|line| line.is_refused && line.at <= step_down.latest_possible_at())
    else {
        return;
    };

    let follower = refusal.peer.map_or("A follower", |peer| incident.cluster.name(peer));
    finding.explanation += &format!(" {follower} had refused its connections.");
    finding.lines.push(refusal);
    finding.advice =
        Some("Check the member that refused connections first, and then the links to the other followers.");
}

/// Marks an inferred cause as unconfirmed if the leader's log has no INFO lines.
fn note_missing_info_lines(incident: &Incident, finding: &mut Finding) {
    if !incident.leader_lacks_info_lines() || is_stated_in_logs(finding.cause) {
        return;
    }
    if finding.cause == Cause::Unknown && incident.step_down_line().is_none() {
        UNEXPLAINED.clone_into(&mut finding.explanation);
        finding.advice = Some(COMPLETE_LOGS_ADVICE);
    }
    finding.is_confirmed = false;
    finding.explanation += &format!(" The log of {} has no consensus lines at level INFO.", incident.leader_name);
}

/// Runs every rule, and returns the proposed causes with the most direct evidence first.
fn candidate_findings<'a>(
    incident: &Incident<'a>,
    graph: &ConnectivityGraph<'a>,
    sides: Option<&PartitionSides>,
    lease: Option<i64>,
) -> Vec<Finding<'a>> {
    let mut candidates = match incident.cluster.format.server {
        Some(server) => super::servers::candidate_findings(server, incident),
        None => Vec::from_iter(
            [
                leader::diagnose_shutdown_or_removal(incident),
                leader::diagnose_bootstrap_restart(incident),
                leader::diagnose_transfer(incident),
                leader::diagnose_requested_step_down(incident),
                leader::diagnose_exit_after_election(incident),
                leader::diagnose_slow_disk(incident),
                leader::diagnose_process_exit(incident),
                leader::diagnose_stall(incident),
                peers::diagnose_disruptive_member(incident),
                leader::diagnose_silent_pause(incident, lease),
                peers::diagnose_quorum_loss(incident),
                partition::diagnose_two_sided_partition(incident, graph, sides),
                partition::diagnose_one_way_partition(incident, sides),
                partition::diagnose_isolated_leader(incident, sides),
                hints::diagnose_clock_jump(incident),
                hints::diagnose_higher_term(incident),
            ]
            .into_iter()
            .flatten(),
        ),
    };

    if let Some(error) = leader::diagnose_logged_error(incident) {
        let rank = candidates.iter().take_while(|candidate| outranks_error(candidate, &error)).count();
        candidates.insert(rank, error);
    }
    candidates
}

/// Whether `candidate` is a better explanation than the `error` that the leader logged.
fn outranks_error(candidate: &Finding, error: &Finding) -> bool {
    if !candidate.is_confirmed {
        return false;
    }
    if !error.is_confirmed {
        return candidate.cause != Cause::ProcessEnded;
    }

    // A fatal error outranks every inference, but an error during a requested shutdown is not its cause.
    let start_of = |finding: &Finding| finding.lines.first().map(|line| line.at);
    is_stated_in_logs(candidate.cause) && start_of(candidate) < start_of(error)
}

/// Whether the evidence for this cause is a line that states it.
fn is_stated_in_logs(cause: Cause) -> bool {
    matches!(
        cause,
        Cause::Shutdown | Cause::Transfer | Cause::ConfigurationChange | Cause::DiskFull | Cause::FatalError
    )
}

/// Reduces a finding to what holds without timestamps. Every inference depends on them.
fn without_timestamps(finding: Finding<'_>) -> Finding<'_> {
    let (cause, explanation) = if is_stated_in_logs(finding.cause) {
        (finding.cause, "The lines suggest this cause, but have no timestamps to confirm it.")
    } else {
        (Cause::Unknown, "The cause cannot be inferred without timestamps.")
    };
    Finding {
        advice: finding.advice.or(Some(COMPLETE_LOGS_ADVICE)),
        ..Finding::new(cause, false, explanation.to_owned(), finding.lines.into_iter().map(Some))
    }
}

/// Describes a leader without a log whose messages arrive after its successor's election, so it had not exited.
fn diagnose_late_leader_messages<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let successor = incident.successor?;
    if successor.leader == incident.leader || incident.has_leader_log() {
        return None;
    }

    let events = &incident.cluster.events;
    let start = events.partition_point(|event| event.at < successor.started_at);
    let mut later_events = events[start..]
        .iter()
        .take(MAX_SCANNED_EVENTS)
        .take_while(|event| event.at < successor.started_at + MAX_DETECTION_TIME);
    let late_message = later_events.find(|event| {
        event.kind == EventKind::LowerTerm && event.detail == Detail::FromLeader && event.peer == Some(incident.leader)
    })?;

    let explanation = format!(
        "Messages that {} sent as the leader still arrived after the election, which suggests a stall or a network \
         delay.",
        incident.leader_name
    );
    let advice = "Check the old leader for a slow disk or CPU starvation, and the network between it and the others.";
    Some(Finding { advice: Some(advice), ..Finding::new(Cause::Unknown, false, explanation, [Some(late_message)]) })
}

/// Explains why no rule applies.
fn unknown_cause_finding<'a>(incident: &Incident<'a>) -> Finding<'a> {
    if !incident.cluster.has_interleaved_logs
        && let Some(finding) = diagnose_late_leader_messages(incident)
    {
        return finding;
    }
    let name = incident.leader_name;
    let timeout = incident.failures_to_leader(Failure::TimedOut).next();
    let explanation = match (incident.has_leader_log(), incident.leader_events_after().next()) {
        _ if incident.cluster.has_interleaved_logs => {
            "A file mixes logs of several members, so the relevant lines were skipped.".to_owned()
        }
        _ if incident.cluster.is_excerpt() => UNEXPLAINED.to_owned(),
        (false, _) => format!(
            "No lines from this period are known to be by {name}. Possible causes include its exit, a stall, a \
             partition and a stalled follower."
        ),
        (true, None) => format!(
            "The log of {name} ends before the leader change. Its host may have failed, or the process may be hung."
        ),
        (true, Some(_)) if !incident.has_leader_log_for(SECOND) => {
            format!("The log of {name} begins at the leader change, so the relevant lines are missing.")
        }
        (true, Some(first_later_line)) if first_later_line.at > incident.lost_at + 2 * SECOND => format!(
            "{name} logged no Raft activity until {}. The cause may be a pause or, if its clock is ahead, a brief \
             stall.",
            crate::time::format_time_of_day(first_later_line.at)
        ),
        (true, Some(_)) if incident.longest_stall(incident.leader).is_some() => {
            format!("{name} logged neither a shutdown nor a loss of quorum.")
        }
        (true, Some(_)) => {
            format!(
                "{name} logged no stall, shutdown or loss of quorum. The cause may be a brief stall or packet loss."
            )
        }
    };
    let end_line = incident.leadership.end_line.filter(|line| line.at < incident.lost_at + MAX_DETECTION_TIME);
    Finding::new(Cause::Unknown, false, explanation, [end_line, timeout])
}
