//! The cluster group's inputs and outputs: commands, rejections, decisions and per-node views.

use quorumscope_core::types::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};

use super::{Health, Migration, MigrationMode, Mirror, Role, Spec, VoterStatus};
use crate::detector::Verdict;
use crate::join::{Departure, JoinRejection, JoinRequest};
use crate::scheduler::{Explanation, FilterReason};
use crate::topology::Topology;
use crate::types::{AgentId, Epoch, ProcessId, Resources, Version};

/// A cluster group command. Commands name the state that they apply to, so delayed or duplicate ones are harmless.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// A node asks to become a member.
    Join(Box<JoinRequest>),
    /// A node starts a process, with empty memory.
    Up(NodeId, ProcessId),
    /// A node refutes the suspicion recorded at this index.
    Refute(NodeId, LogIndex),
    /// A node has completed a migration step.
    Report(NodeId, AgentId, CompletedStep),
    /// The leader marks a node as suspect, which stops its lease renewals.
    Suspect(Verdict),
    /// The leader confirms the suspicion recorded at this index, after waiting for the node's lease to expire.
    Confirm(NodeId, LogIndex),
    /// An operator creates a batch of agents atomically.
    Spawn(Vec<Spec>),
    /// An operator migrates an agent.
    Migrate {
        /// The agent to migrate.
        agent: AgentId,
        /// The agent's current epoch.
        epoch: Epoch,
        /// The target node. If `None`, the scheduler chooses one.
        to: Option<NodeId>,
        /// The migration mode.
        mode: MigrationMode,
    },
    /// An operator aborts an agent's migration in this epoch.
    Abort(AgentId, Epoch),
    /// An operator bans a node permanently.
    Quarantine(NodeId),
    /// An operator terminates an agent. Its name can be reused once its copies and history are deleted.
    End(AgentId),
    /// An operator decommissions a node. The node is drained first, and keeps serving agents that fit nowhere else.
    Leave(NodeId),
    /// A node has ended this process and dropped its copies, because it cannot reach the data group.
    Resign(NodeId, ProcessId),
    /// A voter has forwarded a decision to the data group.
    Done(NodeId, DataTask),
    /// A voter reports that it supports this scheduler version. The voter must not be downgraded afterwards.
    SupportsVersion(NodeId, Version),
    /// A gateway sends its region the list of global agents assigned to it. Retried until it succeeds.
    Mirror(Mirror),
    /// An operator promotes a node to voter.
    Promote(NodeId),
    /// An operator demotes a voter. The node may be down.
    Demote(NodeId),
    /// The leader of the given group reports that it has applied the membership change decided at this index.
    MembershipApplied(NodeId, LogIndex, u8),
    /// An operator replaces the program of an agent in this epoch. The agent keeps its state and starts a new epoch.
    Upgrade(AgentId, Epoch, String),
}

/// A decision to forward to the data group. Every live voter forwards it, so no single node can block it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum DataTask {
    /// Ban this quarantined node.
    Ban(NodeId),
    /// Delete the history of this agent, which was terminated and has no copies left.
    Drop(AgentId),
}

/// A completed migration step, reported by the node that performed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompletedStep {
    /// The source has stopped serving in this epoch.
    Quiesced(Epoch),
    /// The data group has the source's checkpoint.
    Serialized(Epoch),
    /// The target has caught up.
    Ready(Epoch),
    /// The node has deleted the copy reserved by the entry at this index.
    Cleaned(LogIndex),
}

/// The reason a command was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ClusterRejection {
    /// The command could not be decoded or is invalid.
    #[error("the cluster cannot decode this command: run the same version on all nodes")]
    Malformed,
    /// The command refers to a state that is no longer current.
    #[error("the cluster state changed after this command was created: check it and retry")]
    Outdated,
    /// The roster rejected a join request.
    #[error(transparent)]
    Join(#[from] JoinRejection),
    /// The node is not in the roster.
    #[error("{0} is not a member: add it with a join token")]
    NotAMember(NodeId),
    /// The node is in quarantine.
    #[error("{0} is quarantined: rejoin the machine as a new node")]
    Quarantined(NodeId),
    /// No agent has this ID.
    #[error("agent {0} does not exist: spawn it first")]
    NoAgent(AgentId),
    /// Another agent has the name.
    #[error("an agent with this name already exists: choose another name")]
    NameTaken,
    /// A [`Spec`] is out of bounds.
    #[error(
        "invalid agent spec: use 1 to 9 replicas, names of 1 to 64 bytes, and at most 16 data nodes and 16 related \
         agents"
    )]
    BadSpec,
    /// The cluster would exceed [`MAX_AGENTS`](super::MAX_AGENTS).
    #[error("the cluster's agent limit would be exceeded: spawn fewer agents")]
    TooManyAgents,
    /// The agent is pending, migrating, or on a suspect node.
    #[error("{0} is migrating or has no healthy host: retry later")]
    NotSettled(AgentId),
    /// The requested target fails a scheduler filter.
    #[error("{0} {1}: choose another target")]
    BadTarget(NodeId, FilterReason),
    /// No node passes the scheduler's filters.
    #[error("no other node can host the agent: add a node or free up capacity")]
    NoTarget,
    /// The node is still a voter.
    #[error("{0} is still a voter: demote it and wait for the demotion to finish")]
    Votes(NodeId),
    /// The node has left.
    #[error("{0} has left the cluster: rejoin the machine as a new node")]
    Left(NodeId),
    /// The agent was terminated.
    #[error("{0} was terminated: spawn a new agent")]
    Ended(AgentId),
    /// The agent belongs to the global group.
    #[error("{0} is a global agent: send the request to the global group")]
    Global(AgentId),
    /// The region has applied the [`Mirror`], but a host still has a copy of an agent that is no longer listed.
    #[error("a host still has a copy of {0}: retry later")]
    Releasing(AgentId),
    /// The node is not up, or is leaving.
    #[error("{0} is not up, or is leaving: start it, or promote another node")]
    CannotVote(NodeId),
    /// The cluster has nine voters or more.
    #[error("a federation can have at most 9 voters: demote one first")]
    TooManyVoters,
    /// Too few of the other voters are up.
    #[error("without {0} the voters would lose their majority: start or replace the other voters first")]
    NoMajority(NodeId),
    /// The node previously ran with a different disk.
    #[error("{0} has lost its data directory: remove it, then rejoin the machine as a new node")]
    OtherDisk(NodeId),
}

/// The reason a node was chosen for a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlacementReason {
    /// The scheduler chose the node. The explanation is present only if
    /// [enabled](super::ClusterGroup::with_explanations).
    Scheduled(Option<Explanation>),
    /// The operator specified the node.
    Named,
    /// The node already had a copy in this role, and the holder was lost.
    Promoted(Role),
}

/// Why a move was aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AbortCause {
    /// The target is suspect, down, restarted or leaving.
    TargetLost,
    /// The migration timed out.
    Deadline,
    /// An operator aborted the migration.
    Operator,
}

/// A decision made while applying an entry. Decisions are informational only; no logic depends on them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// A node became a member.
    Joined(NodeId),
    /// A node started a process.
    Up(NodeId, ProcessId),
    /// A node became suspect.
    Suspected(Verdict),
    /// A node was quarantined.
    Quarantined(NodeId),
    /// A suspect node is up again.
    Refuted(NodeId),
    /// A suspect node is down, and its copies are gone.
    Confirmed(NodeId),
    /// A node got a copy of an agent, or a new role for its copy.
    Placed {
        /// The agent that was placed.
        agent: AgentId,
        /// The node that hosts the copy.
        node: NodeId,
        /// The role of the copy.
        role: Role,
        /// The agent's epoch.
        epoch: Epoch,
        /// The reason this node was chosen.
        choice: PlacementReason,
    },
    /// An agent has no holder, and no node fits.
    Pending(AgentId, Option<Explanation>),
    /// A node completed a migration step.
    Reported(NodeId, AgentId, CompletedStep),
    /// The target of a migration became the holder in this epoch.
    Resumed(NodeId, AgentId, Epoch),
    /// A migration was aborted. The source remains the holder, in this epoch.
    Aborted(AgentId, Epoch, AbortCause),
    /// An agent was terminated. Its nodes will delete their copies.
    Ended(AgentId),
    /// The data group has applied a decision. After [`DataTask::Drop`], the agent is removed from the cluster state.
    Done(DataTask),
    /// A node begins to leave, or has left.
    Departed(NodeId, Departure),
    /// A node declared itself down, and its copies were released.
    Resigned(NodeId),
    /// The scheduler was upgraded to this version, which all voters support.
    Upgraded(Version),
    /// An agent is being rebalanced to a node whose score is higher by this amount.
    Rebalanced(AgentId, u32),
    /// The region runs a global agent, under this global epoch.
    Adopted(AgentId, Epoch),
    /// The region no longer holds a global agent. Its host deletes the copy.
    Released(AgentId),
    /// A node's voting status changed.
    Vote(NodeId, VoterStatus),
}

/// The part of the cluster state that concerns one node. A linearizable read of the view renews the node's lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalView {
    /// The node's latest process.
    pub process: ProcessId,
    /// The node's health.
    pub health: Health,
    /// The index of the entry that last marked the node as up.
    pub since: LogIndex,
    /// The index of the entry that last changed the node's health or one of its agents.
    pub changed: LogIndex,
    /// Whether the node is quarantined.
    pub quarantined: bool,
    /// The current probe topology.
    pub topology: Topology,
    /// The nodes to probe, each with the index of the entry that marked it as up.
    pub watched: Vec<(NodeId, LogIndex)>,
    /// The peers to use for indirect probes and gossip.
    pub peers: Vec<NodeId>,
    /// The copies assigned to the node.
    pub assignments: Vec<Assignment>,
    /// Whether the node has left the cluster.
    pub left: bool,
    /// The decisions that the node must forward to the data group.
    pub data_tasks: Vec<DataTask>,
    /// The scheduler version that the node has reported to support. `None` for non-voters.
    pub reported_version: Option<Version>,
}

/// One copy that a node has to keep or delete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// The agent's ID.
    pub agent: AgentId,
    /// The agent's name. Empty for a global agent within a region.
    pub name: String,
    /// The name of the agent's program.
    pub program: String,
    /// The resources reserved for the copy.
    pub need: Resources,
    /// The role of the copy.
    pub role: Role,
    /// The index of the entry that reserved the copy.
    pub reservation: LogIndex,
    /// The agent's epoch.
    pub epoch: Epoch,
    /// The node that holds the epoch.
    pub holder: Option<NodeId>,
    /// The migration in progress, if any.
    pub moving: Option<Migration>,
}
