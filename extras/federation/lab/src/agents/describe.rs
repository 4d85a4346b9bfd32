//! The human-readable timeline of a run.

use core::fmt::{self, Display, Formatter};

use quorumscope_core::types::NodeId;
use quorumscope_federation::cluster::{ClusterRejection, Decision, MigrationMode};
use quorumscope_federation::node::Event;

use super::regions::LEVEL_ID_OFFSET;
use super::script::{Action, Invitation};
use crate::sim::{FOREVER, format_duration};

/// The text of [`TimelineEntry::NoLeader`].
pub(crate) const NO_LEADER: &str = "there is no leader, so the step that targets it is skipped";

/// One timeline entry. A placement is displayed with an additional line per node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TimelineEntry {
    /// A step of the script.
    Action(Action),
    /// A decision of the cluster group.
    Decided(Decision),
    /// An event of a node.
    Node(NodeId, Event),
    /// The rejection of an operator command.
    Rejected(ClusterRejection),
    /// A step was skipped because it targets the leader and there is none.
    NoLeader,
}

impl Display for TimelineEntry {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Action(action) => write!(f, "script  {action}"),
            Self::Decided(decision) => write!(f, "log     {decision}"),
            Self::Node(node, event) => write!(f, "{:<7} {event}", node.to_string()),
            Self::Rejected(rejection) => write!(f, "log     rejects the operator's command: {rejection}"),
            Self::NoLeader => write!(f, "script  {NO_LEADER}"),
        }
    }
}

impl Display for Action {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Crash(node, duration) => write!(f, "{node} crashes for {}", format_duration(duration)),
            Self::Restart(node) => write!(f, "{node} restarts"),
            Self::Cut(zones) => {
                let names: Vec<String> = zones.iter().map(|zone| zone.to_string()).collect();
                write!(f, "the network cuts {} off from the other zones", names.join(" and "))
            }
            Self::Isolate(node, FOREVER) => write!(f, "the network cuts {node} off from the other nodes"),
            Self::Isolate(node, duration) => write!(f, "the network cuts {node} off for {}", format_duration(duration)),
            Self::Heal => f.write_str("the network heals"),
            Self::StartAgent { .. } => f.write_str("the operator starts an agent"),
            Self::Pause { node, duration, .. } => write!(f, "{node} pauses for {}", format_duration(duration)),
            Self::Disturb(fault) => fault.fmt(f),
            Self::JumpClock(node, millis) => write!(f, "the wall clock of {node} jumps by {millis} ms"),
            Self::Migrate(agent, to, mode) => {
                let target = to.map_or("the best node".into(), |node| node.to_string());
                let mode_name = if mode == MigrationMode::Live { "live" } else { "stop-start" };
                write!(f, "the operator moves {agent} to {target}, {mode_name}")
            }
            Self::AbortMigration(agent) => write!(f, "the operator aborts the move of {agent}"),
            Self::Quarantine(node) => write!(f, "the operator quarantines {node}"),
            Self::Join(invitation) => f.write_str(match invitation {
                Invitation::Valid => "a new node asks to join",
                Invitation::Stolen => "a new node asks to join with a token but without its secret",
                Invitation::Expired => "a new node asks to join with an expired token",
                Invitation::Forged => "a new node asks to join with a self-signed token",
                Invitation::Foreign => "a new node asks to join with another cluster's token",
            }),
            Self::EndAgent(agent) => write!(f, "the operator terminates {agent}"),
            Self::Leave(node) => write!(f, "the operator asks {node} to leave"),
            Self::Promote(node) => write!(f, "the operator promotes {node}"),
            Self::Demote(node) => write!(f, "the operator demotes {node}"),
            Self::LoseDisk(node) => write!(f, "{node} restarts with an empty disk"),
            Self::Stall(node, fault) => write!(f, "the disk of {node} {fault}"),
            Self::Forge(node, forgery) if node.0 > LEVEL_ID_OFFSET => {
                write!(f, "a node at the other federation level forges {forgery}")
            }
            Self::Forge(node, forgery) => write!(f, "{node} forges {forgery}"),
            Self::Upgrade(node) => write!(f, "{node} restarts with the latest program"),
            Self::AdvanceClocks(duration) => write!(f, "all wall clocks advance by {} s", duration.0 / 1_000_000),
        }
    }
}
