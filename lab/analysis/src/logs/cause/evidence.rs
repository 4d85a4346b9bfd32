//! Checks a candidate cause against the evidence that its own rule does not read.

use super::Finding;
use crate::Cause;
use crate::logs::event::{EventKind, Failure};
use crate::logs::graph::{Graph, Sides};
use crate::logs::incident::{Incident, SLACK};

/// Whether some line rules out `candidate`, or the logs cannot show what it relies on.
pub(super) fn refutes(incident: &Incident, graph: &Graph, sides: Option<&Sides>, candidate: &Finding) -> bool {
    let is_logged = |kind| candidate.lines.iter().any(|line| line.kind == kind);
    match candidate.cause {
        // Messages within one side say nothing about the direction.
        Cause::OneWayCut => sides.is_some_and(|Sides { near, far, bridges, .. }| {
            near.len() + bridges.len() > 1
                && graph.delivered(near, far).is_empty()
                && graph.delivered(far, near).is_empty()
        }),
        // The kernel accepts connections for a paused process.
        Cause::Paused
            if candidate.fault.as_ref().is_some_and(|&(from, until, _)| {
                incident.failures_to(Failure::Closed).any(|line| line.refused && line.last >= from && line.at < until)
            }) =>
        {
            true
        }
        // A leader that transfers leadership has a quorum.
        Cause::Transfer if !is_logged(EventKind::Transferring) && !is_logged(EventKind::TransferBegun) => {
            incident.stepped_down().is_some() && is_logged(EventKind::TakesOver)
        }
        // A stall that has ended does not explain why the leader's vote requests are lost afterwards.
        Cause::Paused | Cause::SlowDisk
            if !candidate.sure
                && sides.is_some_and(|sides| {
                    let lost = graph.lost(&[incident.leader], &sides.far);
                    !is_logged(EventKind::SlowSync) && lost.iter().any(|line| line.kind.is_campaign())
                }) =>
        {
            true
        }
        // A paused process logs nothing, whether or not the tables know its lines.
        Cause::Paused if !is_logged(EventKind::LateHeartbeat) => {
            candidate.fault.as_ref().is_some_and(|&(_, until, _)| {
                let mut lines = incident.cluster.warnings.between(incident.lost + SLACK, until - 10 * SLACK);
                lines.any(|(_, group, line)| line.me == incident.leader && group.origin.is_timed)
            })
        }
        // Without INFO lines, every regular election ends the old term with a higher one.
        Cause::Disrupted => incident.lacks_info() && !is_logged(EventKind::Candidate),
        _ => false,
    }
}

/// Whether the lower-ranked cause `other` is a different fault from `one`, rather than a symptom of it.
pub(super) fn conflict(one: Cause, other: Cause) -> bool {
    let family = |cause| match cause {
        Cause::OneWayCut | Cause::Disrupted | Cause::QuorumChanged => Cause::NetworkCut,
        Cause::SlowDisk => Cause::Paused,
        other => other,
    };
    // To the others a pause is a partition. The rules for a pause have already told the two apart.
    family(one) != family(other) && (family(one), other) != (Cause::Paused, Cause::NetworkCut)
}
