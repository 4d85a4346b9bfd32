//! Human-readable `Display` implementations for verdicts, decisions and events.

use core::fmt::{self, Display, Formatter};

use crate::cluster::{AbortCause, CompletedStep, DataTask, Decision, PlacementReason, Role, VoterStatus};
use crate::detector::{Cause, Verdict};
use crate::join::Departure;
use crate::node::Event;
use crate::scheduler::{Explanation, Score};

impl Display for Verdict {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { node, by, .. } = self;
        match self.cause {
            Cause::Silent { phi, silence, helpers } => {
                let millis = silence.0 / 1_000;
                write!(
                    f,
                    "{by} has not heard from {node} for {millis} ms ({phi}), directly or through {helpers} other nodes"
                )
            }
            Cause::NoLease => write!(f, "{node} responds to {by}, but has had no lease for two lease periods"),
            Cause::RegionSilent => write!(f, "{node} has had no response from its region for two lease periods"),
        }
    }
}

impl Display for Decision {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Joined(node) => write!(f, "{node} has joined"),
            Self::Up(node, _) => write!(f, "{node} is up, with no in-memory state"),
            Self::Suspected(verdict) => write!(f, "{} is suspect: {verdict}", verdict.node),
            Self::Quarantined(node) => write!(f, "{node} is quarantined"),
            Self::Refuted(node) => write!(f, "{node} has refuted the suspicion"),
            Self::Confirmed(node) => write!(f, "{node} is down: the leader waited for its lease to expire"),
            Self::Placed { agent, node, role, epoch, choice } => {
                match role {
                    Role::Holder => write!(f, "{agent} is placed on {node} in {epoch}"),
                    Role::Standby => write!(f, "{agent} gets a standby on {node}"),
                    Role::Target => write!(f, "{agent} starts moving to {node}"),
                    Role::Leaving => write!(f, "{agent} leaves {node}"),
                }?;
                match choice {
                    PlacementReason::Scheduled(Some(explanation)) => explanation.fmt(f),
                    PlacementReason::Scheduled(None) => Ok(()),
                    PlacementReason::Named => f.write_str(", at the operator's request"),
                    PlacementReason::Promoted(Role::Target) => f.write_str(": it was moving there"),
                    PlacementReason::Promoted(_) => f.write_str(": its standby is there"),
                }
            }
            Self::Pending(agent, explanation) => {
                write!(f, "{agent} is pending: no node can host it")?;
                match explanation {
                    Some(explanation) => explanation.fmt(f),
                    None => Ok(()),
                }
            }
            Self::Reported(node, agent, CompletedStep::Quiesced(_)) => write!(f, "{node} has stopped serving {agent}"),
            Self::Reported(node, agent, CompletedStep::Serialized(_)) => {
                write!(f, "{node} has a checkpoint of {agent}")
            }
            Self::Reported(node, agent, CompletedStep::Ready(_)) => write!(f, "{node} is ready for {agent}"),
            Self::Reported(node, agent, CompletedStep::Cleaned(_)) => {
                write!(f, "{node} has deleted its copy of {agent}")
            }
            Self::Resumed(node, agent, epoch) => write!(f, "{agent} has moved to {node} in {epoch}"),
            Self::Aborted(agent, epoch, cause) => {
                let reason = match cause {
                    AbortCause::TargetLost => "the target node was lost",
                    AbortCause::Deadline => "the move timed out",
                    AbortCause::Operator => "the operator aborted the move",
                };
                write!(f, "{agent} stays on its host, in {epoch}: {reason}")
            }
            Self::Ended(agent) => write!(f, "{agent} was terminated"),
            Self::Done(task) => write!(f, "the data group has recorded that {task}"),
            Self::Departed(node, Departure::Leaving) => write!(f, "{node} is leaving: its agents are being moved"),
            Self::Departed(node, Departure::Left) => write!(f, "{node} has left"),
            Self::Vote(node, VoterStatus::Gaining) => write!(f, "{node} is being promoted to voter"),
            Self::Vote(node, VoterStatus::Held) => write!(f, "{node} is a voter in all groups"),
            Self::Vote(node, VoterStatus::Losing) => write!(f, "{node} is being demoted"),
            Self::Vote(node, VoterStatus::Lost) => write!(f, "{node} is no longer a voter in any group"),
            Self::Upgraded(version) => write!(f, "the scheduler is upgraded to {version}: all voters support it"),
            Self::Rebalanced(agent, gain) => write!(f, "{agent} is rebalanced: another node scores {gain} higher"),
            Self::Adopted(agent, epoch) => write!(f, "the region runs {agent} in global {epoch}"),
            Self::Released(agent) => write!(f, "the region releases {agent}"),
            Self::Resigned(node) => write!(f, "{node} is down: it cannot reach the data group"),
        }
    }
}

impl Display for DataTask {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ban(node) => write!(f, "{node} is quarantined"),
            Self::Drop(agent) => write!(f, "{agent} was terminated"),
        }
    }
}

impl Display for Explanation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (node, score) in &self.ranked {
            let Score { data, zone, affinity, load, .. } = score;
            let total = score.total();
            write!(f, "\n{node} scores {total}: data {data}, zone {zone}, affinity {affinity}, load {load}")?;
            if score.copies_in_zone > 0 {
                write!(f, "; copies in its zone: {}", score.copies_in_zone)?;
            }
        }
        let filtered: Vec<String> = self.filtered.iter().map(|(node, reason)| format!("{node} {reason}")).collect();
        if filtered.is_empty() { Ok(()) } else { write!(f, "\n{}", filtered.join("; ")) }
    }
}

impl Display for Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Detected(verdict) => write!(f, "reports a failure: {verdict}"),
            Self::Gossiped(verdict) => {
                write!(f, "receives a failure report from {} about {}", verdict.by, verdict.node)
            }
            Self::FoundDead => f.write_str("learns that it was declared down, and drops its copies"),
            Self::Stranded => f.write_str("drops its copies: the data group responds only to other nodes"),
            Self::Rejected(rejection) => write!(f, "is rejected: {rejection}"),
            Self::Began(agent, step) => write!(f, "begins step {} for {agent}: {step}", *step as u8 + 1),
            Self::Serving(agent, epoch, seq) => write!(f, "serves {agent} in {epoch}, after {seq}"),
            Self::Fenced(agent, epoch) => write!(f, "is fenced: the data group rejects {epoch} of {agent}"),
        }
    }
}
