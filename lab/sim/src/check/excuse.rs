//! Decides whether a known weakness explains a stall: that of Raft without its extensions, or of an overloaded link.
//!
//! A weakness excuses a violation only if it was seen to delay the violation's subject, and only until the cluster has
//! had the usual time to recover. `sim::healthy_quorum` finds the weaknesses.

use quorumscope_core::types::{LogIndex, NodeId, Term, Time, TimeDelta};

use super::liveness::Unchecked;
use super::property::{CHANGES_FINISH, LIVENESS, REQUESTS_COMPLETE, TERMS_SETTLE};
use crate::state::Violation;

/// A condition under which the protocol promises no progress, but often makes some.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StallRisk {
    pub(crate) reason: Unchecked,
    pub(crate) scope: StallScope,
}

/// The part of a run that a [`StallRisk`] can delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StallScope {
    /// Everything.
    Cluster,
    /// Everything, while earlier requests keep committing.
    Queue,
    /// Everything, while terms keep changing.
    Elections,
    /// Everything, while nothing commits.
    Commits,
    /// One node with its driver, and the membership changes that need it.
    Node(NodeId),
    /// The clients, because one of them waits for an affected node.
    Clients,
}

/// The risks that have had an effect in one fault-free period.
#[derive(Clone, Debug, Default)]
pub(crate) struct Excuses {
    /// Each risk, with the time of the last sample that showed its effect.
    seen: Vec<(StallRisk, Time)>,
    /// The commit index and the term of the previous sample.
    previous: Option<(LogIndex, Option<Term>)>,
}

impl Excuses {
    /// Notes the `risks` of a sample that have had an effect since the previous one.
    pub(crate) fn observe(&mut self, at: Time, committed: LogIndex, term: Option<Term>, risks: &[StallRisk]) {
        let (previous_committed, previous_term) = self.previous.replace((committed, term)).unwrap_or((committed, term));
        for risk in risks {
            let has_effect = match risk.scope {
                StallScope::Elections => term != previous_term,
                StallScope::Commits => committed == previous_committed,
                StallScope::Queue => committed != previous_committed,
                StallScope::Cluster | StallScope::Node(_) | StallScope::Clients => true,
            };
            if has_effect {
                self.seen.retain(|(seen, _)| seen != risk);
                self.seen.push((*risk, at));
            }
        }
    }

    /// Returns the reason that explains `violation`, if one does. `recovery_time` begins when a risk's effect ends.
    pub(crate) fn explain(&self, violation: &Violation, recovery_time: TimeDelta) -> Option<Unchecked> {
        let explains = |(risk, seen_at): &&(StallRisk, Time)| {
            let is_recent = violation.at <= *seen_at + recovery_time;
            match (violation.property.as_str(), risk.scope) {
                // These two violations outlast their cause: terms stay counted, and nobody repeats a lost change.
                (TERMS_SETTLE, scope) => matches!(scope, StallScope::Elections | StallScope::Cluster),
                (CHANGES_FINISH, scope) => scope != StallScope::Clients,
                (_, StallScope::Cluster | StallScope::Queue | StallScope::Elections | StallScope::Commits) => is_recent,
                (LIVENESS, scope) => is_recent && scope == StallScope::Clients,
                (REQUESTS_COMPLETE, StallScope::Clients) => is_recent && violation.node.is_none(),
                (_, StallScope::Clients) => false,
                (_, StallScope::Node(node)) => is_recent && violation.node == Some(node),
            }
        };
        self.seen.iter().find(explains).map(|(risk, _)| risk.reason)
    }
}
