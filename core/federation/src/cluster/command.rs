//! What does the cluster group take in, and what does it give out?

use quorumscope_core::types::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};

use super::{Health, Mirror, Mode, Move, Role, Spec, Vote};
use crate::detector::Verdict;
use crate::join::{Application, Departure, JoinRefusal};
use crate::scheduler::{Explanation, Filtered};
use crate::topology::Topology;
use crate::types::{AgentId, Epoch, ProcessId, Resources, Version};

/// A command. It names the state that it is about, so a late or repeated one does no harm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// A node asks to become a member.
    Join(Box<Application>),
    /// A node starts a process, with empty memory.
    Up(NodeId, ProcessId),
    /// A node contradicts the suspicion at this index.
    Refute(NodeId, LogIndex),
    /// A node has done a step of a move.
    Report(NodeId, AgentId, Fact),
    /// The leader suspends a node: its lease is not renewed.
    Suspect(Verdict),
    /// The leader has waited out the lease of the node that became suspect at this index.
    Confirm(NodeId, LogIndex),
    /// An operator creates agents, all or none.
    Spawn(Vec<Spec>),
    /// An operator moves an agent.
    Migrate {
        /// The agent.
        agent: AgentId,
        /// Its present epoch.
        epoch: Epoch,
        /// The target. Without one the scheduler chooses.
        to: Option<NodeId>,
        /// How it moves.
        mode: Mode,
    },
    /// An operator aborts the move of an agent in this epoch.
    Abort(AgentId, Epoch),
    /// An operator shuts a node out for good.
    Quarantine(NodeId),
    /// An operator ends an agent. Its copies and its history are deleted, and then its name is free.
    End(AgentId),
    /// An operator takes a node out for good. Its agents move away first, and it serves those that no node fits.
    Leave(NodeId),
    /// A node has ended this process and dropped its copies, because it cannot reach the data group.
    Resign(NodeId, ProcessId),
    /// A voter has done a chore.
    Done(NodeId, Chore),
    /// A voter's program knows this version of the scheduler. It must not be replaced by an older program afterwards.
    Knows(NodeId, Version),
    /// A gateway tells its region which global agents it holds. It repeats the command until it succeeds.
    Mirror(Mirror),
    /// An operator gives a node a vote.
    Promote(NodeId),
    /// An operator takes a node's vote. The node may be dead.
    Demote(NodeId),
    /// A leader reports that its group has the voters that the entry at this index has decided.
    Aligned(NodeId, LogIndex, u8),
    /// An operator gives an agent in this epoch another program. The agent keeps its state, and begins a new epoch.
    Upgrade(AgentId, Epoch, String),
}

/// A decision that the data group must learn. Each voter that is up tells it, so no single node can hold it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Chore {
    /// This node is in quarantine.
    Ban(NodeId),
    /// This agent has ended, and its copies are gone.
    Drop(AgentId),
}

/// A step of a move that only one node can know of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fact {
    /// The source serves no more in this epoch.
    Quiesced(Epoch),
    /// The data group has the source's checkpoint.
    Serialized(Epoch),
    /// The target has caught up.
    Ready(Epoch),
    /// The node has deleted the copy that this entry reserved.
    Cleaned(LogIndex),
}

/// Why a command has changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The bytes are no command.
    #[error("the cluster cannot read this command: use the same version on all nodes")]
    Malformed,
    /// The state that the command names has passed.
    #[error("the cluster has changed since this command was made: look at it again")]
    Outdated,
    /// The roster refuses a node.
    #[error(transparent)]
    Join(#[from] JoinRefusal),
    /// The node is not in the roster.
    #[error("{0} is not a member: join it with a token")]
    NotAMember(NodeId),
    /// The node is in quarantine.
    #[error("{0} is in quarantine: join the machine as a new node")]
    Quarantined(NodeId),
    /// No agent has this number.
    #[error("there is no agent {0}: spawn it first")]
    NoAgent(AgentId),
    /// Another agent has the name.
    #[error("another agent has this name: choose a new one")]
    NameTaken,
    /// A [`Spec`] is out of bounds.
    #[error("an agent takes 1 to 9 replicas, names of 1 to 64 bytes, and at most 16 data nodes and 16 related agents")]
    BadSpec,
    /// The cluster would pass [`MAX_AGENTS`](super::MAX_AGENTS).
    #[error("the cluster cannot take so many agents: spawn fewer")]
    TooManyAgents,
    /// The agent is pending, moving, or on a suspect node.
    #[error("{0} is moving or has no healthy host: wait and ask again")]
    NotSettled(AgentId),
    /// The named target fails a filter.
    #[error("{0} {1}: choose another target")]
    BadTarget(NodeId, Filtered),
    /// No node passes the filter.
    #[error("no other node fits the agent: add a node or free one")]
    NoTarget,
    /// The node has a vote.
    #[error("{0} still has a vote: demote it first, and wait until that is done")]
    Votes(NodeId),
    /// The node has left.
    #[error("{0} has left the cluster: join the machine as a new node")]
    Left(NodeId),
    /// The agent has ended.
    #[error("{0} has ended: spawn a new agent")]
    Ended(AgentId),
    /// The agent belongs to the global group.
    #[error("{0} is a global agent: ask the global group")]
    Global(AgentId),
    /// The region has taken the [`Mirror`] in, but a host still has a copy that the list lacks.
    #[error("a host still has a copy of {0}: ask again")]
    Releasing(AgentId),
    /// The node is not up, or it leaves.
    #[error("{0} is not up, or is leaving: start it, or promote another node")]
    CannotVote(NodeId),
    /// The cluster has nine voters or more.
    #[error("a federation takes no more than 9 voters: demote one first")]
    TooManyVoters,
    /// Too few of the other voters are up.
    #[error("without {0} the voters would lose their majority: start or replace the other voters first")]
    NoMajority(NodeId),
    /// The node has been up with another disk.
    #[error("{0} has lost its data folder: remove it, and join the machine as a new node")]
    OtherDisk(NodeId),
}

/// Why a node got a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Choice {
    /// The scheduler chose it. Only a group that [explains](super::ClusterGroup::explaining) has the explanation.
    Scheduled(Option<Explanation>),
    /// The operator named it.
    Named,
    /// It had a copy in this role, and the holder is gone.
    Promoted(Role),
}

/// Why a move was aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AbortCause {
    /// The target is suspect, down, restarted or leaving.
    TargetLost,
    /// The move took too long.
    Deadline,
    /// An operator asked.
    Operator,
}

/// What an entry has decided. Decisions are for people; no logic reads them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// A node became a member.
    Joined(NodeId),
    /// A node started a process.
    Up(NodeId, ProcessId),
    /// A node became suspect.
    Suspected(Verdict),
    /// A node was shut out.
    Quarantined(NodeId),
    /// A suspect node is up again.
    Refuted(NodeId),
    /// A suspect node is down, and its copies are gone.
    Confirmed(NodeId),
    /// A node got a copy of an agent, or a new role for its copy.
    Placed {
        /// The agent.
        agent: AgentId,
        /// The node.
        node: NodeId,
        /// The role of the copy.
        role: Role,
        /// The agent's epoch.
        epoch: Epoch,
        /// Why this node.
        choice: Choice,
    },
    /// An agent has no holder, and no node fits.
    Pending(AgentId, Option<Explanation>),
    /// A step of a move is done.
    Reported(NodeId, AgentId, Fact),
    /// The target of a move became the holder, in this epoch.
    Resumed(NodeId, AgentId, Epoch),
    /// The source of a move stays the holder, in this epoch.
    Aborted(AgentId, Epoch, AbortCause),
    /// An agent has ended. Its nodes delete their copies.
    Ended(AgentId),
    /// The data group knows a decision. After [`Chore::Drop`] the cluster has forgotten the agent.
    Done(Chore),
    /// A node begins to leave, or has left.
    Departed(NodeId, Departure),
    /// A node is down by its own word, and its copies are gone.
    Resigned(NodeId),
    /// All voters know this version of the scheduler, and it runs from now on.
    Upgraded(Version),
    /// Another node scores so much more for an agent, which therefore moves.
    Rebalanced(AgentId, u32),
    /// The region runs a global agent, under this global epoch.
    Adopted(AgentId, Epoch),
    /// The region no longer holds a global agent. Its host deletes the copy.
    Released(AgentId),
    /// A node's vote has changed.
    Vote(NodeId, Vote),
}

/// What the cluster group has decided about one node. A linearizable read of it renews the node's lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    /// The node's latest process.
    pub process: ProcessId,
    /// Its health.
    pub health: Health,
    /// The entry that last declared it up.
    pub since: LogIndex,
    /// The entry that last changed its health or one of its agents.
    pub changed: LogIndex,
    /// Whether it is in quarantine.
    pub quarantined: bool,
    /// The topology in force.
    pub topology: Topology,
    /// The nodes that it probes, each with the entry that declared it up.
    pub watched: Vec<(NodeId, LogIndex)>,
    /// Its helpers and the receivers of its rumours.
    pub peers: Vec<NodeId>,
    /// Its copies.
    pub assignments: Vec<Assignment>,
    /// Whether it has left.
    pub left: bool,
    /// What it has to tell the data group.
    pub chores: Vec<Chore>,
    /// For a voter: the version of the scheduler that it has said to know.
    pub knows: Option<Version>,
}

/// One copy that a node has to keep or delete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// The agent.
    pub agent: AgentId,
    /// Its name. A global agent has none in its region.
    pub name: String,
    /// The name of its program.
    pub program: String,
    /// What the copy reserves.
    pub need: Resources,
    /// The role of the copy.
    pub role: Role,
    /// The entry that reserved the copy.
    pub reservation: LogIndex,
    /// The agent's epoch.
    pub epoch: Epoch,
    /// The node that holds the epoch.
    pub holder: Option<NodeId>,
    /// The move under way.
    pub moving: Option<Move>,
}
