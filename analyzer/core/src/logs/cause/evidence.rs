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
        Cause::Paused => {
            let (from, until) = candidate.fault.as_ref().map_or((0, 0), |&(from, until, _)| (from, until));
            // The kernel accepts connections for a paused process.
            let refused =
                incident.failures_to(Failure::Closed).any(|line| line.refused && line.last >= from && line.at < until);
            // A paused process logs nothing, whether or not the tables know its lines.
            let mut lines = incident.cluster.warnings.between(incident.lost + SLACK, until - 10 * SLACK);
            let kept_logging = lines.any(|(_, group, line)| line.me == incident.leader && group.origin.is_timed);
            // A pause that has ended does not explain why the leader's vote requests are lost afterwards.
            let lost = sides.map(|sides| graph.lost(&[incident.leader], &sides.far)).unwrap_or_default();
            let stayed_cut_off = lost.iter().any(|line| line.kind.is_campaign());
            refused
                || (kept_logging && !is_logged(EventKind::LateHeartbeat))
                || (stayed_cut_off && !candidate.sure && !is_logged(EventKind::SlowSync))
        }
        // A leader that transfers leadership has a quorum.
        Cause::Transfer if !is_logged(EventKind::Transferring) && !is_logged(EventKind::TransferBegun) => {
            incident.stepped_down().is_some() && is_logged(EventKind::TakesOver)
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
