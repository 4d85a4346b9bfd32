//! How does a run read as a time line?

use core::fmt::{self, Display, Formatter};

use quorumscope_core::types::NodeId;
use quorumscope_federation::shard::{GroupId, Move, MoveId, Range, Refusal, Slot, Verdict};

use super::Action;
use crate::sim::length;

/// One line of a time line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Line {
    /// A step of the script.
    Did(Action),
    /// A node begins to drive a move.
    Drives(NodeId, MoveId),
    /// An entry of a group's log.
    Decided(GroupId, Decision),
}

/// An entry that has changed the map or a move, or that has refused to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The map refuses a command of the operator.
    Declined(Refusal),
    /// The map has a new range from this slot on.
    Split(Slot),
    /// The map has a new move.
    Ordered(Move),
    /// The target awaits the range.
    Expected(MoveId),
    /// The source stops serving the range.
    Frozen(MoveId, Range),
    /// The target refuses the range.
    Refused(MoveId),
    /// The target takes a chunk with so many keys and sessions. The flag marks the last chunk.
    Took(MoveId, [usize; 2], bool),
    /// The map has the target's verdict.
    Recorded(MoveId, Verdict),
    /// The source follows that verdict.
    Released(MoveId, Verdict),
    /// The map forgets the move.
    Finished(MoveId),
}

impl Display for Line {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Did(action) => write!(f, "script  {action}"),
            Self::Drives(node, order) => write!(f, "{:<7} drives {order}", node.to_string()),
            Self::Decided(group, decision) => write!(f, "{:<7} {decision}", group.to_string()),
        }
    }
}

impl Display for Action {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Crash(nodes, lasts) => write!(f, "a crash stops {} for {}", nodes.names(f), length(*lasts)),
            Self::Disturb(fault) => fault.fmt(f),
            Self::Stall(node, fault) => write!(f, "the disk of {node} {fault}"),
            Self::Split(at) => write!(f, "the operator splits at slot {}", at.0),
            Self::Move(slot, to) => write!(f, "the operator moves the range with slot {} to g{to}", slot.0),
        }
    }
}

impl Display for Decision {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Declined(refusal) => write!(f, "refuses the operator: {refusal}"),
            Self::Split(at) => write!(f, "begins a new range at slot {}", at.0),
            Self::Ordered(Move { id, range, from, to, .. }) => write!(f, "orders {id}: {range} from g{from} to g{to}"),
            Self::Expected(order) => write!(f, "expects {order}"),
            Self::Frozen(order, range) => write!(f, "freezes {range} for {order}"),
            Self::Refused(order) => write!(f, "refuses {order}"),
            Self::Took(order, [keys, sessions], is_last) => {
                let end = if *is_last { ", and serves the range" } else { "" };
                write!(f, "takes a chunk of {order} (keys: {keys}, sessions: {sessions}){end}")
            }
            Self::Recorded(order, Verdict::Installed) => write!(f, "gives the range of {order} to the target"),
            Self::Recorded(order, Verdict::Refused) => write!(f, "leaves the range of {order} with the source"),
            Self::Released(order, Verdict::Installed) => write!(f, "drops the range of {order}"),
            Self::Released(order, Verdict::Refused) => write!(f, "serves the range of {order} again"),
            Self::Finished(order) => write!(f, "ends {order}"),
        }
    }
}
