//! The timeline entries of a sharding run and their text form.

use core::fmt::{self, Display, Formatter};

use quorumscope_core::types::NodeId;
use quorumscope_federation::shard::{GroupId, MapRejection, MoveId, MoveOutcome, Range, RangeMove, Slot};

use super::Action;
use crate::sim::format_duration;

/// One entry of the timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TimelineEntry {
    /// A step of the script.
    Action(Action),
    /// A node starts to drive a move.
    MoverStarted(NodeId, MoveId),
    /// A group applied a log entry.
    Decided(GroupId, Decision),
}

/// An applied entry that changed the shard map or the state of a move, or a rejected attempt to do so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The global group rejects an operator command.
    CommandRejected(MapRejection),
    /// The shard map has a new range that starts at this slot.
    Split(Slot),
    /// A new move is added to the shard map.
    MoveStarted(RangeMove),
    /// The target prepares to receive the range.
    Expected(MoveId),
    /// The source stops serving the range.
    Frozen(MoveId, Range),
    /// The target rejects the range.
    Rejected(MoveId),
    /// The target accepts a chunk. The array holds the numbers of keys and sessions; the flag marks the last chunk.
    ChunkInstalled(MoveId, [usize; 2], bool),
    /// The target's verdict is recorded in the shard map.
    Recorded(MoveId, MoveOutcome),
    /// The source drops the range or resumes serving it, depending on the verdict.
    Released(MoveId, MoveOutcome),
    /// The move is removed from the shard map.
    Finished(MoveId),
}

impl Display for TimelineEntry {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Action(action) => write!(f, "script  {action}"),
            Self::MoverStarted(node, move_id) => write!(f, "{:<7} coordinates {move_id}", node.to_string()),
            Self::Decided(group, decision) => write!(f, "{:<7} {decision}", group.to_string()),
        }
    }
}

impl Display for Action {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Crash(nodes, duration) => {
                write!(f, "a crash stops {} for {}", nodes.format_names(f), format_duration(*duration))
            }
            Self::Disturb(fault) => fault.fmt(f),
            Self::Stall(node, fault) => write!(f, "the disk of {node} {fault}"),
            Self::Split(slot) => write!(f, "the operator splits at slot {}", slot.0),
            Self::Move(slot, to) => write!(f, "the operator moves the range with slot {} to g{to}", slot.0),
        }
    }
}

impl Display for Decision {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::CommandRejected(rejection) => write!(f, "rejects the operator's command: {rejection}"),
            Self::Split(slot) => write!(f, "starts a new range at slot {}", slot.0),
            Self::MoveStarted(RangeMove { id, range, from, to, .. }) => {
                write!(f, "starts {id}: {range} from g{from} to g{to}")
            }
            Self::Expected(move_id) => write!(f, "prepares to receive {move_id}"),
            Self::Frozen(move_id, range) => write!(f, "freezes {range} for {move_id}"),
            Self::Rejected(move_id) => write!(f, "rejects {move_id}"),
            Self::ChunkInstalled(move_id, [keys, sessions], is_last) => {
                let suffix = if *is_last { ", and serves the range" } else { "" };
                write!(f, "receives a chunk of {move_id} (keys: {keys}, sessions: {sessions}){suffix}")
            }
            Self::Recorded(move_id, MoveOutcome::Installed) => {
                write!(f, "assigns the range of {move_id} to the target")
            }
            Self::Recorded(move_id, MoveOutcome::Rejected) => {
                write!(f, "leaves the range of {move_id} with the source")
            }
            Self::Released(move_id, MoveOutcome::Installed) => write!(f, "drops the range of {move_id}"),
            Self::Released(move_id, MoveOutcome::Rejected) => write!(f, "serves the range of {move_id} again"),
            Self::Finished(move_id) => write!(f, "finishes {move_id}"),
        }
    }
}
