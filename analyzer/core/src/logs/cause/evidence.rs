//! Checks a candidate cause against the evidence that its own rule does not read.

use super::Finding;
use crate::Cause;
use crate::logs::event::{EventKind, Failure};
use crate::logs::graph::{Graph, Sides};
use crate::logs::incident::{Incident, TOLERANCE};

/// Whether some line rules out `candidate`, or the logs cannot show what it relies on.
pub(super) fn refutes(incident: &Incident, graph: &Graph, sides: Option<&Sides>, candidate: &Finding) -> bool {
    let cites = |kind| candidate.lines.iter().any(|line| line.kind == kind);
    match candidate.cause {
        // Messages within one side say nothing about the direction.
        Cause::OneWayCut => sides.is_some_and(|Sides { near, far, bridges, .. }| {
            near.len() + bridges.len() > 1
                && graph.delivered(near, far).is_empty()
                && graph.delivered(far, near).is_empty()
        }),
        Cause::Paused => {
            let start = candidate.fault.as_ref().map_or(0, |pause| pause.start);
            let end = candidate.fault.as_ref().map_or(0, |pause| pause.end);
            // The kernel accepts connections for a paused process.
            let has_refused_connections = incident
                .failures_to(Failure::Closed)
                .any(|line| line.is_refused && line.last_at >= start && line.at < end);
            // A paused process logs nothing, whether or not the tables know its lines.
            let mut warnings = incident.cluster.warnings.between(incident.lost_at + TOLERANCE, end - 10 * TOLERANCE);
            let kept_logging = warnings.any(|(_, group, line)| line.writer == incident.leader && group.origin.is_timed);
            // A pause that has ended does not explain why the leader's vote requests are lost afterwards.
            let lost_messages = sides.map(|sides| graph.lost(&[incident.leader], &sides.far)).unwrap_or_default();
            let stayed_cut_off = lost_messages.iter().any(|line| line.kind.is_campaign());
            has_refused_connections
                || (kept_logging && !cites(EventKind::LateHeartbeat))
                || (stayed_cut_off && !candidate.is_confirmed && !cites(EventKind::SlowSync))
        }
        // A leader that transfers leadership has a quorum.
        Cause::Transfer if !cites(EventKind::Transferring) && !cites(EventKind::TransferBegun) => {
            incident.step_down().is_some() && cites(EventKind::TakesOver)
        }
        // Without INFO lines, every regular election ends the old term with a higher one.
        Cause::Disrupted => incident.lacks_info() && !cites(EventKind::Candidate),
        _ => false,
    }
}

/// Whether the lower-ranked cause `alternative` is a different fault from `cause`, rather than a symptom of it.
pub(super) fn conflict(cause: Cause, alternative: Cause) -> bool {
    let family = |cause| match cause {
        Cause::OneWayCut | Cause::Disrupted | Cause::QuorumChanged => Cause::NetworkCut,
        Cause::SlowDisk => Cause::Paused,
        other => other,
    };
    // To the others a pause is a partition. The rules for a pause have already told the two apart.
    family(cause) != family(alternative) && (family(cause), alternative) != (Cause::Paused, Cause::NetworkCut)
}
