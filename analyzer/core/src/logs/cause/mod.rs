//! Diagnoses why a leadership ended.
//!
//! Every rule may propose a cause. `evidence` discards the candidates that other lines contradict. Of the rest, a cause
//! that a line states outranks one that is inferred. A finding is `sure` only if its rule excludes similar causes, the
//! logs could have shown otherwise, and no different cause is as well supported.
//! `docs/how-to/logs.md` describes the rules for users.

mod evidence;
mod leader;
mod partition;
mod peers;

use super::advice::BETTER_LOGS;
use super::detail::Detail;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::graph::{Graph, Sides};
use super::hints;
use super::incident::{BEFORE, Incident, MAX_READ, SLACK};
use super::stamp::SECOND;
use crate::{Cause, Timestamp};

/// The maximum duration of a graceful shutdown: systemd kills the process after 90 s.
pub(super) const STOPPING: i64 = 90 * SECOND;

/// The explanation if the logs are too incomplete to narrow the causes down.
pub(super) const UNEXPLAINED: &str = "The recognized lines do not establish a cause.";

/// A cause with its evidence.
pub(super) struct Finding<'a> {
    pub cause: Cause,
    pub sure: bool,
    /// The explanation, in one or two sentences.
    pub explanation: String,
    pub lines: Vec<&'a Event>,
    /// The start, end and label of the period during which the fault is known to have lasted.
    pub fault: Option<(Timestamp, Timestamp, String)>,
    /// The member to investigate, if not the leader.
    pub suspect: Option<MemberIndex>,
    /// A slow fsync just before the leader change, even if the diagnosis does not depend on it.
    pub sync: Option<&'a Event>,
    pub sides: Option<Sides>,
    /// Advice that replaces the usual one for the cause.
    pub next: Option<&'static str>,
}

pub(super) fn finding<'a>(
    cause: Cause,
    sure: bool,
    explanation: String,
    lines: impl IntoIterator<Item = Option<&'a Event>>,
) -> Finding<'a> {
    Finding {
        cause,
        sure,
        explanation,
        lines: lines.into_iter().flatten().collect(),
        fault: None,
        suspect: None,
        sync: None,
        sides: None,
        next: None,
    }
}

/// Diagnoses the end of a leadership. `lease` is the shortest loss of contact that any leader has logged.
pub(super) fn explain<'a>(incident: &Incident<'a>, lease: Option<i64>) -> Finding<'a> {
    let Incident { cluster, led, next, .. } = *incident;
    // A leader names its silent followers just before it steps down.
    let graph = Graph::new(
        cluster,
        led,
        next,
        (incident.onset - SECOND / 2).max(if led.won { led.from + SLACK } else { led.from }),
    );
    let sides = graph.sides().filter(|_| !cluster.mixed && !cluster.rough_clocks && !incident.may_have_two_lanes());
    let mut candidates = candidates(incident, &graph, sides.as_ref(), lease)
        .into_iter()
        .filter(|candidate| !evidence::refutes(incident, &graph, sides.as_ref(), candidate));
    let mut found = candidates.next().unwrap_or_else(|| unknown(incident));
    if cluster.is_untimed {
        return without_times(found);
    }
    if !is_stated(found.cause)
        && let Some(other) = candidates.find(|other| other.sure && evidence::conflict(found.cause, other.cause))
    {
        found.sure = false;
        found.explanation += &format!(" The lines also fit another cause: {}.", other.cause.name());
        found.lines.extend(other.lines);
    }
    if let Some(sides) = sides.filter(|_| matches!(found.cause, Cause::NetworkCut | Cause::OneWayCut)) {
        found.explanation += &format!(" {}", sides.describe(cluster));
        found.sides = Some(sides);
    }
    if !found.sure
        && matches!(found.cause, Cause::Unknown | Cause::NetworkCut)
        && let Some(end) = incident.stepped_down()
        && let Some(refused) =
            incident.failures_from(Failure::Closed).find(|line| line.refused && line.at <= end.latest())
    {
        found.explanation +=
            &format!(" {} had refused its connections.", refused.peer.map_or("A follower", |peer| cluster.name(peer)));
        found.lines.push(refused);
        found.next =
            Some("Check the member that refused connections first, and then the links to the other followers.");
    }
    if incident.lacks_info() && !is_stated(found.cause) {
        if found.cause == Cause::Unknown && incident.stepped_down().is_none() {
            UNEXPLAINED.clone_into(&mut found.explanation);
            found.next = Some(BETTER_LOGS);
        }
        found.sure = false;
        found.explanation += &format!(" The log of {} has no consensus lines at level INFO.", incident.name);
    }
    hints::add(incident, &mut found);
    if Some(incident.onset - BEFORE) <= incident.cluster.thinned && !is_stated(found.cause) {
        found = finding(
            Cause::Unknown,
            false,
            "The relevant lines were dropped because the input is too large; open a shorter period.".into(),
            [],
        );
    }
    found.sure &= !incident.cluster.rough_clocks || is_stated(found.cause);
    found.sure &= !incident.cluster.mixed && !incident.may_have_two_lanes();
    found.explanation = match led.own_end {
        _ if found.explanation != UNEXPLAINED => format!("{} {}", found.explanation, incident.election()),
        Some(end) => format!(
            "{} had stopped leading by {}. {} {UNEXPLAINED}",
            incident.name,
            cluster.time(end.at),
            incident.election()
        ),
        None => format!("{} {UNEXPLAINED}", incident.election()),
    };
    found.lines.extend(incident.missed.into_iter().chain(incident.next.map(|next| next.line)));
    found
}

/// Runs every rule, and returns the proposed causes with the most direct evidence first.
fn candidates<'a>(
    incident: &Incident<'a>,
    graph: &Graph<'a>,
    sides: Option<&Sides>,
    lease: Option<i64>,
) -> Vec<Finding<'a>> {
    let mut all = match incident.cluster.reader.server {
        Some(server) => super::servers::candidates(server, incident),
        None => Vec::from_iter(
            [
                leader::ordered(incident),
                leader::initialised(incident),
                leader::transfer(incident),
                leader::asked_to_step_down(incident),
                leader::left_after_election(incident),
                leader::slow_disk(incident),
                leader::process_ended(incident),
                leader::stalled(incident),
                peers::disrupted(incident),
                leader::silent(incident, lease),
                peers::quorum_lost(incident),
                partition::split(incident, graph, sides),
                partition::one_way_partition(incident, sides),
                partition::partitioned(incident, sides),
                hints::clock(incident),
                hints::higher_term(incident),
            ]
            .into_iter()
            .flatten(),
        ),
    };
    if let Some(error) = leader::logged_error(incident) {
        // An error during a requested shutdown is not its cause. A fatal one outranks every inference.
        let is_earlier =
            |other: &Finding| other.lines.first().map(|line| line.at) < error.lines.first().map(|line| line.at);
        let outranks = |other: &&Finding| {
            other.sure
                && if error.sure {
                    is_stated(other.cause) && is_earlier(other)
                } else {
                    other.cause != Cause::ProcessEnded
                }
        };
        all.insert(all.iter().take_while(outranks).count(), error);
    }
    all
}

/// Whether the evidence for this cause is a line that states it.
fn is_stated(cause: Cause) -> bool {
    matches!(
        cause,
        Cause::Shutdown | Cause::Transfer | Cause::ConfigurationChange | Cause::DiskFull | Cause::FatalError
    )
}

/// Reduces a finding to what holds without timestamps. Every inference depends on them.
fn without_times(found: Finding<'_>) -> Finding<'_> {
    let (cause, explanation) = match is_stated(found.cause) {
        true => (found.cause, "The lines suggest this cause, but have no timestamps to confirm it."),
        false => (Cause::Unknown, "The cause cannot be inferred without timestamps."),
    };
    Finding {
        next: found.next.or(Some(BETTER_LOGS)),
        ..finding(cause, false, explanation.to_owned(), found.lines.into_iter().map(Some))
    }
}

/// Describes a leader without a log whose messages arrive after its successor's election, so it had not exited.
fn late_messages<'a>(incident: &Incident<'a>) -> Option<Finding<'a>> {
    let elected = incident.next.filter(|next| next.leader != incident.leader && !incident.has_log())?.from;
    let events = &incident.cluster.events;
    let later = events[events.partition_point(|event| event.at < elected)..].iter().take(MAX_READ);
    let late = later.take_while(|event| event.at < elected + BEFORE).find(|event| {
        event.kind == EventKind::LowerTerm && event.detail == Detail::FromLeader && event.peer == Some(incident.leader)
    })?;
    let explanation = format!(
        "Messages that {} sent as the leader still arrived after the election, which suggests a stall or a network \
         delay.",
        incident.name
    );
    let next =
        Some("Check the old leader for a slow disk or CPU starvation, and the network between it and the others.");
    Some(Finding { next, ..finding(Cause::Unknown, false, explanation, [Some(late)]) })
}

fn unknown<'a>(incident: &Incident<'a>) -> Finding<'a> {
    if let Some(found) = late_messages(incident).filter(|_| !incident.cluster.mixed) {
        return found;
    }
    let (name, timeout) = (incident.name, incident.failures_to(Failure::TimedOut).next());
    let explanation = match (incident.has_log(), incident.own_after().next()) {
        _ if incident.cluster.mixed => {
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
        (true, Some(_)) if !incident.has_log_for(SECOND) => {
            format!("The log of {name} begins at the leader change, so the relevant lines are missing.")
        }
        (true, Some(first)) if first.at > incident.lost + 2 * SECOND => format!(
            "{name} logged no Raft activity until {}. The cause may be a pause or, if its clock is ahead, a brief \
             stall.",
            crate::time::of_day(first.at)
        ),
        (true, Some(_)) if incident.stall_of(incident.leader).is_some() => {
            format!("{name} logged neither a shutdown nor a loss of quorum.")
        }
        (true, Some(_)) => {
            format!(
                "{name} logged no stall, shutdown or loss of quorum. The cause may be a brief stall or packet loss."
            )
        }
    };
    finding(
        Cause::Unknown,
        false,
        explanation,
        [incident.led.own_end.filter(|end| end.at < incident.lost + BEFORE), timeout],
    )
}
