//! The meanings that only some of these servers have. Their own rules read them.

use crate::MarkKind;
use crate::logs::event::{Event, Worth};
use crate::logs::stamp::SECOND;
use crate::time::{count, duration};

/// The comments name the holes that a meaning fills besides `me`, the writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::logs) enum Sign {
    /// Its term is `term`. For Ceph, that is the epoch which its election would have.
    Term,
    /// The leader of `term` has announced itself.
    Announced,
    /// It has connected to `leader`, and is not yet in step with it.
    Connected,
    /// It is in step with its leader.
    InStep,
    /// It has closed its connection to `leader`, with which it was in step.
    Disconnected,
    /// It leads, or has led until now, in term `was`.
    Leading,
    /// It leads, and hears an election.
    HearsElection,
    /// It no longer leads, if it did.
    NotLeader,
    /// In `term`, it has refused the leader `peer` of term `was`.
    Ahead,
    /// It stands because of its higher priority.
    Outranks,
    /// It stands because its log is ahead of the new leader's.
    FurtherAhead,
    /// The process stood still for `took`.
    Stalled,
    /// A request `took` about as long as an election timeout, or longer.
    Waited,
    /// Its connection to `peer` has failed. The next line tells how.
    Failed,
    /// A reconfiguration gives the leadership to another member.
    Reconfigured,
    /// It goes into maintenance.
    Draining,
    /// Its leader's process was stopped in an orderly way.
    LeaderStopped,
    /// Its leader's process has left the group.
    LeaderLeft,
    /// It leaves a cluster of its own for another one.
    Joins,
    /// It has rolled `index` entries back.
    RolledBack,
}

impl Sign {
    /// How long like lines are folded into the first one; `None` if each counts.
    pub fn folds_for(self) -> Option<i64> {
        match self {
            Self::Leading | Self::InStep | Self::HearsElection | Self::Waited => Some(SECOND),
            _ => None,
        }
    }

    /// Which events go first when memory is full.
    pub fn worth(self) -> Worth {
        match self {
            Self::Leading | Self::InStep | Self::Waited => Worth::Noise,
            Self::HearsElection | Self::Ahead | Self::Failed => Worth::Evidence,
            _ => Worth::Plot,
        }
    }

    /// The mark and the sentence of an event, if the picture shows it.
    pub fn sentence(self, event: &Event, me: &str, peer: &str) -> Option<(MarkKind, String)> {
        let took = duration(event.took);
        Some(match self {
            Self::HearsElection => (MarkKind::Election, format!("{me} led and heard an election.")),
            Self::Ahead => (MarkKind::Election, format!("{me} had a higher term and refused the leader {peer}.")),
            Self::Outranks => (MarkKind::Election, format!("{me} stood because of its higher priority.")),
            Self::FurtherAhead => (MarkKind::Election, format!("{me} stood because its log was ahead.")),
            Self::Stalled => (MarkKind::Slow, format!("{me} stood still for up to {took}.")),
            Self::Waited => (MarkKind::Slow, format!("A request on {me} took {took}.")),
            Self::Reconfigured => (MarkKind::Members, format!("{me} learnt of a new configuration.")),
            Self::Draining => (MarkKind::Process, format!("{me} went into maintenance.")),
            Self::RolledBack => {
                let lost = count(usize::try_from(event.index?).ok()?, "operation");
                (MarkKind::Step, format!("{me} rolled back {lost}."))
            }
            Self::Term | Self::Announced | Self::Connected | Self::InStep | Self::Disconnected => return None,
            Self::Leading | Self::NotLeader | Self::Failed => return None,
            Self::LeaderStopped | Self::LeaderLeft | Self::Joins => return None,
        })
    }
}
