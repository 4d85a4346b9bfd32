//! Checks a candidate cause against the evidence that its own rule does not read.

use super::Finding;
use crate::Cause;
use crate::logs::event::{EventKind, Failure};
use crate::logs::graph::{ConnectivityGraph, PartitionSides};
use crate::logs::incident::{CLOCK_TOLERANCE, Incident};

/// Whether some line rules out `candidate`, or the logs cannot show what it relies on.
pub(super) fn is_refuted(
    incident: &Incident,
    graph: &ConnectivityGraph,
    sides: Option<&PartitionSides>,
    candidate: &Finding,
) -> bool {
    match candidate.cause {
        Cause::OneWayCut => sides.is_some_and(|sides| is_direction_unknown(graph, sides)),
        Cause::Paused => is_pause_refuted(incident, graph, sides, candidate),
        // A leader that transfers leadership has a quorum.
        Cause::Transfer => {
            let is_logged_by_leader =
                cites_event(candidate, EventKind::Transferring) || cites_event(candidate, EventKind::TransferBegun);
            !is_logged_by_leader
                && incident.step_down_line().is_some()
                && cites_event(candidate, EventKind::AskedToTakeOver)
        }
        // Without INFO lines, every regular election ends the old term with a higher one.
        Cause::Disrupted => incident.leader_lacks_info_lines() && !cites_event(candidate, EventKind::Candidate),
        _ => false,
    }
}

/// Whether the evidence of `finding` includes an event of this `kind`.
fn cites_event(finding: &Finding, kind: EventKind) -> bool {
    finding.lines.iter().any(|line| line.kind == kind)
}

/// Whether no message crossed the partition, so that the leader can only have heard members of its own side.
fn is_direction_unknown(graph: &ConnectivityGraph, sides: &PartitionSides) -> bool {
    let leader_is_not_alone = sides.leader_side.len() + sides.bridges.len() > 1;
    leader_is_not_alone
        && graph.delivery_evidence(&sides.leader_side, &sides.far_side).is_empty()
        && graph.delivery_evidence(&sides.far_side, &sides.leader_side).is_empty()
}

/// Whether some line contradicts `candidate`, which claims that the leader was paused.
fn is_pause_refuted(
    incident: &Incident,
    graph: &ConnectivityGraph,
    sides: Option<&PartitionSides>,
    candidate: &Finding,
) -> bool {
    let pause_start = candidate.fault.as_ref().map_or(0, |pause| pause.start);
    let pause_end = candidate.fault.as_ref().map_or(0, |pause| pause.end);

    // The kernel accepts connections for a paused process.
    let mut closures = incident.failures_to_leader(Failure::Closed);
    if closures.any(|line| line.is_refused && line.last_at >= pause_start && line.at < pause_end) {
        return true;
    }

    // A paused process logs nothing, whether or not the tables know its lines.
    let mut bursts =
        incident.cluster.warnings.bursts_between(incident.lost_at + CLOCK_TOLERANCE, pause_end - 10 * CLOCK_TOLERANCE);
    let kept_logging = bursts.any(|(_, group, line)| line.writer == incident.leader && group.origin.is_timed);
    if kept_logging && !cites_event(candidate, EventKind::LateHeartbeat) {
        return true;
    }

    // A pause that has ended does not explain why the leader's vote requests are lost afterwards.
    let Some(sides) = sides else { return false };
    let lost_messages = graph.loss_evidence(&[incident.leader], &sides.far_side);
    let stayed_cut_off = lost_messages.iter().any(|line| line.kind.is_campaign());
    stayed_cut_off && !candidate.is_confirmed && !cites_event(candidate, EventKind::SlowSync)
}

/// Whether the lower-ranked cause `alternative` is a different fault from `cause`, rather than a symptom of it.
pub(super) fn are_distinct_faults(cause: Cause, alternative: Cause) -> bool {
    let fault_class = |cause| match cause {
        Cause::OneWayCut | Cause::Disrupted | Cause::QuorumChanged => Cause::NetworkCut,
        Cause::SlowDisk => Cause::Paused,
        unrelated_cause => unrelated_cause,
    };
    // To the other members, a pause looks like a partition. The rules for a pause have already distinguished the two.
    let is_symptom_of_pause = fault_class(cause) == Cause::Paused && alternative == Cause::NetworkCut;
    fault_class(cause) != fault_class(alternative) && !is_symptom_of_pause
}
