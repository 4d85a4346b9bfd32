//! How does a run read as a time line?

use core::fmt::{self, Display, Formatter};

use quorumscope_core::types::{NodeId, Span};

use super::script::{Action, Disturbance, FOREVER, Invitation, Nodes, Traffic};
use crate::cluster::{AbortCause, Choice, Chore, Decision, Fact, Mode, Refusal, Role, Vote};
use crate::detector::{Cause, Verdict};
use crate::join::Departure;
use crate::node::{Event, Step};
use crate::scheduler::Explanation;

/// One line of a time line. A placement takes a further line for each node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Line {
    /// A step of the script.
    Did(Action),
    /// A decision of the cluster group.
    Decided(Decision),
    /// An event of a node.
    Node(NodeId, Event),
    /// The answer to a command of the operator.
    Refused(Refusal),
}

impl Display for Line {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Did(action) => write!(f, "script  {action}"),
            Self::Decided(decision) => write!(f, "log     {decision}"),
            Self::Node(node, event) => write!(f, "{:<7} {event}", node.to_string()),
            Self::Refused(refusal) => write!(f, "log     refuses the operator: {refusal}"),
        }
    }
}

fn length(span: Span) -> String {
    if span == FOREVER { "good".into() } else { format!("{} ms", span.0 / 1_000) }
}

impl Display for Action {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Crash(node, lasts) => write!(f, "{node} crashes for {}", length(lasts)),
            Self::Restart(node) => write!(f, "{node} starts again"),
            Self::Cut(zones) => {
                let names: Vec<String> = zones.iter().map(|zone| zone.to_string()).collect();
                write!(f, "the network cuts {} off from the other zones", names.join(" and "))
            }
            Self::Heal => f.write_str("the network heals"),
            Self::Start { .. } => f.write_str("the operator starts an agent"),
            Self::Pause { node, lasts, .. } => write!(f, "{node} pauses for {}", length(lasts)),
            Self::Disturb(fault) => fault.fmt(f),
            Self::Jump(node, millis) => write!(f, "the wall clock of {node} jumps by {millis} ms"),
            Self::Migrate(agent, to, mode) => {
                let target = to.map_or("the best node".into(), |node| node.to_string());
                write!(
                    f,
                    "the operator moves {agent} to {target}, {}",
                    if mode == Mode::Live { "live" } else { "stop-start" }
                )
            }
            Self::Abort(agent) => write!(f, "the operator aborts the move of {agent}"),
            Self::Quarantine(node) => write!(f, "the operator puts {node} in quarantine"),
            Self::Join(invitation) => f.write_str(match invitation {
                Invitation::Valid => "a new node asks to join",
                Invitation::Stolen => "a new node asks to join, with a token whose secret it lacks",
                Invitation::Expired => "a new node asks to join, with an old token",
                Invitation::Forged => "a new node asks to join, with a token that it has signed itself",
                Invitation::Foreign => "a new node asks to join, with a token of another cluster",
            }),
            Self::End(agent) => write!(f, "the operator ends {agent}"),
            Self::Leave(node) => write!(f, "the operator asks {node} to leave"),
            Self::Promote(node) => write!(f, "the operator promotes {node}"),
            Self::Demote(node) => write!(f, "the operator demotes {node}"),
            Self::LoseDisk(node) => write!(f, "{node} restarts with an empty disk"),
            Self::Upgrade(node) => write!(f, "{node} restarts with the latest program"),
            Self::Skip(span) => write!(f, "{} s pass on all wall clocks", span.0 / 1_000_000),
        }
    }
}

impl Display for Disturbance {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let what = match self.traffic {
            Traffic::Any => "all messages",
            Traffic::Probes => "probes",
            Traffic::Commands => "commands to the cluster group",
            Traffic::Views => "views and hints",
            Traffic::Data => "records, loads and their answers",
            Traffic::Control => "probes, views and commands to the cluster group",
        };
        let fate = self.delay.map_or("are lost".into(), |delay| format!("take {} longer", length(delay)));
        let (first, second) = if self.both_ways { ("between", "and") } else { ("from", "to") };
        write!(f, "{what} {first} {} {second} {} {fate}, for {}", self.from, self.to, length(self.lasts))
    }
}

impl Display for Nodes {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let name = |node: NodeId| if node.0 == 0 { "clients".into() } else { node.to_string() };
        let names: Vec<String> = (0..64).map(NodeId).filter(|node| self.contains(*node)).map(name).collect();
        write!(f, "{{{}}}", names.join(" "))
    }
}

impl Display for Verdict {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { node, by, .. } = self;
        match self.cause {
            Cause::Silent { phi, silence, helpers } => {
                write!(
                    f,
                    "{by} has not heard {node} for {} ({phi}), directly or through {helpers} others",
                    length(silence)
                )
            }
            Cause::NoLease => write!(f, "{node} answers {by}, but has had no lease for twice a lease's length"),
            Cause::RegionSilent => write!(f, "{node} has had no answer from its region for twice a lease's length"),
        }
    }
}

impl Display for Decision {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Joined(node) => write!(f, "{node} has joined"),
            Self::Up(node, _) => write!(f, "{node} is up, with empty memory"),
            Self::Suspected(verdict) => write!(f, "{} is suspect: {verdict}", verdict.node),
            Self::Quarantined(node) => write!(f, "{node} is in quarantine"),
            Self::Refuted(node) => write!(f, "{node} has refuted the suspicion"),
            Self::Confirmed(node) => write!(f, "{node} is down: the leader has waited out its lease"),
            Self::Placed { agent, node, role, epoch, choice } => {
                match role {
                    Role::Holder => write!(f, "{agent} goes to {node} in {epoch}"),
                    Role::Standby => write!(f, "{agent} gets a standby on {node}"),
                    Role::Target => write!(f, "{agent} begins to move to {node}"),
                    Role::Leaving => write!(f, "{agent} leaves {node}"),
                }?;
                match choice {
                    Choice::Scheduled(explanation) => explanation.iter().try_for_each(|explanation| explanation.fmt(f)),
                    Choice::Named => f.write_str(", as the operator asked"),
                    Choice::Promoted(Role::Target) => f.write_str(": it was moving there"),
                    Choice::Promoted(_) => f.write_str(": its standby is there"),
                }
            }
            Self::Pending(agent, explanation) => {
                write!(f, "{agent} is pending: no node fits")?;
                explanation.iter().try_for_each(|explanation| explanation.fmt(f))
            }
            Self::Reported(node, agent, Fact::Quiesced(_)) => write!(f, "{node} has stopped serving {agent}"),
            Self::Reported(node, agent, Fact::Serialized(_)) => write!(f, "{node} has a checkpoint of {agent}"),
            Self::Reported(node, agent, Fact::Ready(_)) => write!(f, "{node} is ready for {agent}"),
            Self::Reported(node, agent, Fact::Cleaned(_)) => write!(f, "{node} has deleted its copy of {agent}"),
            Self::Resumed(node, agent, epoch) => write!(f, "{agent} has moved to {node} in {epoch}"),
            Self::Aborted(agent, epoch, cause) => {
                let why = match cause {
                    AbortCause::TargetLost => "the target is lost",
                    AbortCause::Deadline => "the move took too long",
                    AbortCause::Operator => "the operator asked",
                };
                write!(f, "{agent} stays, in {epoch}: {why}")
            }
            Self::Ended(agent) => write!(f, "{agent} has ended"),
            Self::Done(chore) => write!(f, "the data group knows that {chore}"),
            Self::Departed(node, Departure::Leaving) => write!(f, "{node} is leaving: its agents move away"),
            Self::Departed(node, Departure::Left) => write!(f, "{node} has left"),
            Self::Vote(node, Vote::Gaining) => write!(f, "{node} is getting a vote"),
            Self::Vote(node, Vote::Held) => write!(f, "{node} votes in all groups"),
            Self::Vote(node, Vote::Losing) => write!(f, "{node} is losing its vote"),
            Self::Vote(node, Vote::Lost) => write!(f, "{node} votes in no group"),
            Self::Upgraded(version) => write!(f, "the scheduler runs in {version}: all voters know it"),
            Self::Rebalanced(agent, gain) => write!(f, "{agent} moves by choice: another node scores {gain} more"),
            Self::Adopted(agent, epoch) => write!(f, "the region runs {agent}, in the global {epoch}"),
            Self::Released(agent) => write!(f, "the region gives up {agent}"),
            Self::Resigned(node) => write!(f, "{node} is down: it cannot reach the data group"),
        }
    }
}

impl Display for Chore {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ban(node) => write!(f, "{node} is in quarantine"),
            Self::Drop(agent) => write!(f, "{agent} has ended"),
        }
    }
}

impl Display for Explanation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (node, score) in &self.ranked {
            let (total, data, zone, affinity, load) =
                (score.total(), score.data, score.zone, score.affinity, score.load);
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
            Self::Judged(verdict) => write!(f, "reaches a verdict: {verdict}"),
            Self::Heard(verdict) => write!(f, "hears the verdict of {} on {}", verdict.by, verdict.node),
            Self::FoundDead => f.write_str("learns that it is down, and drops its copies"),
            Self::Stranded => f.write_str("drops its copies: the data group answers only other nodes"),
            Self::Refused(refusal) => write!(f, "is refused: {refusal}"),
            Self::Began(agent, step) => write!(f, "begins step {} for {agent}: {step}", *step as u8 + 1),
            Self::Serving(agent, epoch, seq) => write!(f, "serves {agent} in {epoch}, after {seq}"),
            Self::Fenced(agent, epoch) => write!(f, "is fenced: the data group refuses {epoch} of {agent}"),
        }
    }
}

impl Display for Step {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Quiesce => "quiesce",
            Self::Serialize => "serialize",
            Self::Transfer => "transfer",
            Self::Resume => "resume",
            Self::Reroute => "re-route",
            Self::CleanUp => "clean up",
        })
    }
}
