//! Diagnoses why a leadership ended.
//!
//! Each rule looks for evidence of one cause, and the first match wins. Rules based on lines that state a cause run
//! before those based on circumstantial evidence. A finding is `sure` only if the logs also rule out similar causes.
//! `docs/how-to/logs.md` describes the rules for users.

mod leader;
mod peers;

use super::event::{Event, Failure, MemberIndex};
use super::hints;
use super::incident::{BEFORE, Incident};
use super::stamp::SECOND;
use crate::{Cause, Timestamp};

/// The maximum duration of a graceful shutdown: systemd kills the process after 90 s.
const STOPPING: i64 = 90 * SECOND;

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
    }
}

/// Diagnoses the end of a leadership. `lease` is the shortest loss of contact that any leader has logged.
pub(super) fn explain<'a>(incident: &Incident<'a>, lease: Option<i64>) -> Finding<'a> {
    let own = incident.cluster.reader.server.map(|server| super::servers::explain(server, incident));
    let found = own
        .or_else(|| leader::ordered(incident))
        .or_else(|| leader::initialised(incident))
        .or_else(|| leader::transfer(incident))
        .or_else(|| leader::slow_disk(incident))
        .or_else(|| leader::process_ended(incident))
        .or_else(|| leader::stalled(incident))
        .or_else(|| peers::disrupted(incident))
        .or_else(|| leader::silent(incident, lease))
        .or_else(|| peers::quorum_lost(incident))
        .or_else(|| peers::one_way_partition(incident))
        .or_else(|| peers::partitioned(incident))
        .or_else(|| hints::clock(incident))
        .or_else(|| hints::higher_term(incident));
    let stated = |cause| matches!(cause, Cause::Shutdown | Cause::Transfer | Cause::ConfigurationChange);
    let mut found = found.unwrap_or_else(|| unknown(incident));
    hints::add(incident, &mut found);
    if Some(incident.onset - BEFORE) <= incident.cluster.thinned && !stated(found.cause) {
        found = finding(
            Cause::Unknown,
            false,
            "The relevant lines were dropped because the input is too large; open a shorter period.".into(),
            [],
        );
    }
    found.sure &= !incident.cluster.rough_clocks || stated(found.cause);
    found.sure &= !incident.cluster.mixed && !incident.may_have_two_lanes();
    found.explanation = format!("{} {}", found.explanation, incident.election());
    found.lines.extend(incident.missed.into_iter().chain(incident.next.map(|next| next.line)));
    found
}

fn unknown<'a>(incident: &Incident<'a>) -> Finding<'a> {
    let (name, timeout) = (incident.name, incident.failures_to(Failure::TimedOut).next());
    let explanation = match (incident.has_log(), incident.own_after().next()) {
        _ if incident.cluster.mixed => {
            "A file mixes logs of several members, so the relevant lines were skipped.".to_owned()
        }
        (false, _) => format!(
            "The log of {name} is missing for this period. The others cannot distinguish a pause, a slow disk, a \
             partition and a host failure."
        ),
        (true, None) => format!(
            "The log of {name} ends before the leader change. Its host may have failed, or the process may be hung."
        ),
        (true, Some(_)) if !incident.has_log_for(SECOND) => {
            format!("The log of {name} begins at the leader change, so the relevant lines are missing.")
        }
        (true, Some(_)) if incident.stall_of(incident.leader).is_some() => {
            format!("{name} logged neither a shutdown nor a loss of quorum.")
        }
        (true, Some(_)) => {
            format!(
                "{name} logged no stall, shutdown or loss of quorum. Possible causes are a brief stall or packet loss."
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
