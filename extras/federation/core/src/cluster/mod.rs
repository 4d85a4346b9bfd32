//! The cluster group's state machine: which nodes are up, and which node runs which agent in which epoch.
//!
//! A node goes from up to suspect, and from there back to up or on to down. An agent's epoch passes to another process
//! only after its holder has quiesced, is confirmed down, or has restarted.
//!
//! Migrations have no coordinator. Each node reports the steps that it has completed, and `reconcile` advances the
//! state after each entry. A migration therefore continues after any node fails, including the leader. Suggested
//! reading order: `command`, `apply`, `reconcile`, `edit`.

mod apply;
mod balance;
mod command;
mod edit;
mod reconcile;
mod region;
mod restore;
#[cfg(test)]
mod tests;
mod voters;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::executor::LogApplier;
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::protocol::ApplyResult;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{Digest, LogIndex, NodeId, TimeDelta, WallTime};
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

pub use balance::{AGENTS_PER_MOVE, MIN_UPTIME, MOVE_COOLDOWN};
pub use command::{
    AbortCause, Assignment, ClusterRejection, Command, CompletedStep, DataTask, Decision, LocalView, PlacementReason,
};
pub use region::{MAX_GLOBAL_AGENTS, Mirror};
pub use voters::{VoterStatus, Voters};

use crate::join::{Departure, Genesis, Roster};
use crate::rules::Rules;
use crate::scheduler::{Scheduler, Score};
use crate::topology::Topology;
use crate::types::{AgentId, Epoch, NodeKind, ProcessId, Resources, Version, Zone, decode, encode};

/// The maximum number of agents in a cluster. Each replica keeps all of them in memory.
pub const MAX_AGENTS: usize = 65_536;
/// The maximum number of `DataTask`s in one view. The rest are delivered in later views.
const MAX_TASKS: usize = 64;

/// An agent's specification, as given by the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Spec {
    /// The agent's name, unique in the cluster.
    pub name: String,
    /// The name of the agent's program.
    pub program: String,
    /// The resources reserved for each copy.
    pub need: Resources,
    /// The number of copies: the holder and its standbys.
    pub replicas: u8,
    /// If set, restricts the agent to nodes of this kind.
    pub kind: Option<NodeKind>,
    /// The preferred zone.
    pub zone: Option<Zone>,
    /// The nodes that store the agent's input data.
    pub data: Vec<NodeId>,
    /// The agents that this agent should preferably be co-located with.
    pub related: Vec<AgentId>,
}

/// A node's health, as recorded in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Health {
    /// The node has not started yet, or its failure was confirmed. It has no copies.
    #[default]
    Down,
    /// The node can renew its lease.
    Up,
    /// The node is suspected and cannot renew its lease. Contains the index and log time of the suspicion entry.
    Suspect(LogIndex, WallTime),
}

/// The state of a member that has been up at least once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Member {
    /// The node's latest process.
    pub process: ProcessId,
    /// The node's health.
    pub health: Health,
    /// The index of the entry that last marked the node as up.
    pub since: LogIndex,
    /// The log time of the entry at `since`.
    pub up_at: WallTime,
    /// The index of the entry that last changed the node's health or one of its agents.
    pub changed: LogIndex,
}

/// The role of one copy of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Role {
    /// The active copy, which owns the current epoch and serves requests.
    Holder,
    /// A copy that follows the history to allow fast failover.
    Standby,
    /// The destination of a migration.
    Target,
    /// A copy that its node must delete.
    Leaving,
}

/// A node's capacity, reserved for one copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Reservation {
    /// The role of the copy.
    pub role: Role,
    /// The index of the entry that made the reservation.
    pub index: LogIndex,
    /// The node's scheduler score at placement time.
    pub score: Score,
}

/// The migration mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MigrationMode {
    /// The source serves until the target has caught up.
    Live,
    /// The source stops first.
    StopStart,
}

impl MigrationMode {
    /// Returns the migration timeout, in log time. Clients are blocked for the whole of a stop-start migration.
    #[must_use]
    pub fn timeout(self) -> TimeDelta {
        match self {
            Self::Live => TimeDelta::from_secs(30),
            Self::StopStart => TimeDelta::from_secs(5),
        }
    }
}

/// The reason for a migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MigrationReason {
    /// An operator requested it.
    Operator,
    /// The agent's node is leaving the cluster.
    Drain,
    /// Another node has a much higher scheduler score.
    Balance,
}

/// The progress of a migration, until the target resumes the agent (step 4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Migration {
    /// The migration mode.
    pub mode: MigrationMode,
    /// The reason for the migration.
    pub reason: MigrationReason,
    /// The log time at which the migration is aborted.
    pub deadline: WallTime,
    /// Whether the source has stopped serving (step 1).
    pub quiesced: bool,
    /// Whether the source has completed its checkpoint (step 2) or has failed.
    pub serialized: bool,
    /// Whether the target has caught up (step 3).
    pub ready: bool,
}

/// An agent's state, as recorded in the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Agent {
    /// The operator's specification.
    pub spec: Spec,
    /// The agent's latest epoch.
    pub epoch: Epoch,
    /// The agent's copies, sorted by node. An agent without a holder is pending.
    pub copies: Vec<(NodeId, Reservation)>,
    /// The migration in progress, if any.
    pub moving: Option<Migration>,
    /// Whether the agent was terminated. It stays in the state until its copies and history are deleted.
    pub ended: bool,
    /// Whether an operator chose the agent's node explicitly. Pinned agents are not rebalanced.
    pub pinned: bool,
    /// The log time at which the current epoch began.
    epoch_began: WallTime,
    /// Whether `Decision::Pending` was emitted since the agent last had a holder.
    told_pending: bool,
}

/// A placement that an agent needs, in priority order, so that standbys never take capacity that a holder needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum PlacementNeed {
    Holder,
    /// A migration away from a leaving node.
    Drain,
    Standby,
}

impl PlacementNeed {
    const ALL: [Self; 3] = [Self::Holder, Self::Drain, Self::Standby];
}

impl Agent {
    /// The nodes whose copy has this role.
    pub fn nodes_with_role(&self, role: Role) -> impl Iterator<Item = NodeId> {
        self.copies.iter().filter(move |(_, copy)| copy.role == role).map(|(node, _)| *node)
    }

    /// The node that holds the epoch.
    #[must_use]
    pub fn holder(&self) -> Option<NodeId> {
        self.nodes_with_role(Role::Holder).next()
    }

    /// The copy on a node.
    #[must_use]
    pub fn copy_on(&self, node: NodeId) -> Option<Reservation> {
        self.copies.iter().find(|(host, _)| *host == node).map(|(_, copy)| *copy)
    }
}

/// The replicated state of the cluster group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClusterState {
    /// The index of the last applied entry.
    pub index: LogIndex,
    /// The log time of the last applied entry.
    pub log_time: WallTime,
    /// The admitted nodes.
    pub roster: Roster,
    /// The admitted nodes that have been up at least once.
    pub members: BTreeMap<NodeId, Member>,
    /// All agents, by ID.
    pub agents: BTreeMap<AgentId, Agent>,
    /// Whether the last entry deferred some placements to the next entry.
    pub backlog: bool,
    /// The most recently assigned agent ID.
    pub born: AgentId,
    /// The decisions that have yet to be forwarded to the data group.
    pub chores: BTreeSet<DataTask>,
    /// The version of the scheduler.
    pub scheduler: Version,
    /// The nodes that vote.
    pub voters: Voters,
    /// The groups that have applied the latest membership change.
    aligned: BTreeSet<u8>,
    /// In a region: the index of the latest [`Mirror`].
    mirrored: LogIndex,
    /// The latest scheduler version that each voter supports.
    knows: BTreeMap<NodeId, Version>,
    /// The log time of the next rebalancing round, and the first agent to consider in it.
    round: (WallTime, AgentId),
    names: BTreeMap<String, AgentId>,
    topology: Option<Topology>,
    /// Index of copies by node. This index and the next three avoid a scan of all agents on each entry.
    hosted: BTreeSet<(NodeId, AgentId)>,
    /// The agents that are migrating.
    moving: BTreeSet<AgentId>,
    /// The placements that the scheduler has yet to attempt.
    due: BTreeSet<(PlacementNeed, AgentId)>,
    /// The placements that found no node. They are retried when a node comes up or frees capacity.
    waiting: BTreeSet<(PlacementNeed, AgentId)>,
}

impl ClusterState {
    /// Returns the configured topology, or the default for the cluster's size.
    #[must_use]
    pub fn topology(&self) -> Topology {
        if let Some(topology) = self.topology {
            return topology;
        }
        let members = self.roster.members().values().filter(|member| member.departure != Some(Departure::Left));
        Topology::for_size(members.count())
    }

    /// Looks up an agent by name.
    #[must_use]
    pub fn agent_id_by_name(&self, name: &str) -> Option<AgentId> {
        self.names.get(name).copied()
    }

    /// The agents that have a copy on a node.
    pub fn agents_on(&self, node: NodeId) -> impl Iterator<Item = AgentId> {
        self.hosted.range((node, AgentId(0))..=(node, AgentId(u64::MAX))).map(|(_, agent)| *agent)
    }

    /// Whether a node is up and not suspect.
    #[must_use]
    pub fn is_up(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.health == Health::Up)
    }

    /// Returns the part of the state that concerns `node`, or `None` if the node has never been up.
    #[must_use]
    pub fn view(&self, node: NodeId) -> Option<LocalView> {
        let member = self.members.get(&node)?;
        let admissions = self.roster.members();
        let admission = admissions.get(&node)?;

        let topology = self.topology();
        let live_members = self.members.iter().filter(|(_, member)| member.health != Health::Down);
        let profiles = live_members.filter_map(|(id, _)| Some((*id, admissions.get(id)?.applicant.profile)));
        let neighbours = topology.neighbours(node, profiles.collect());

        let forwards_tasks = admission.applicant.profile.kind == NodeKind::Voter && !admission.quarantined;
        let max_tasks = if forwards_tasks { MAX_TASKS } else { 0 };
        Some(LocalView {
            process: member.process,
            health: member.health,
            since: member.since,
            changed: member.changed,
            quarantined: admission.quarantined,
            topology,
            watched: neighbours.watched.iter().filter_map(|id| Some((*id, self.members.get(id)?.since))).collect(),
            peers: neighbours.peers,
            assignments: self.agents_on(node).filter_map(|id| self.assignment(node, id)).collect(),
            reported_version: self.knows.get(&node).copied(),
            left: admission.departure == Some(Departure::Left),
            data_tasks: self.chores.iter().copied().take(max_tasks).collect(),
        })
    }

    /// Describes the copy of agent `id` on `node`, if there is one.
    fn assignment(&self, node: NodeId, id: AgentId) -> Option<Assignment> {
        let agent = self.agents.get(&id)?;
        let copy = agent.copy_on(node)?;
        Some(Assignment {
            agent: id,
            name: agent.spec.name.clone(),
            program: agent.spec.program.clone(),
            need: agent.spec.need,
            role: copy.role,
            reservation: copy.index,
            epoch: agent.epoch,
            holder: agent.holder(),
            moving: agent.moving,
        })
    }
}

/// The cluster group's state machine. A read query is an encoded [`NodeId`] and returns that node's [`LocalView`], if
/// any. An empty query returns the [`Voters`].
#[derive(Clone, Debug)]
pub struct ClusterGroup {
    rules: Rules,
    explains_placements: bool,
    /// The number of groups that the voters run.
    group_count: u8,
    /// The latest scheduler version that this replica supports. Only used if the rule `scheduler-version` is off.
    pub supported_version: Version,
    state: ClusterState,
    /// A cache of [`ClusterState::build_scheduler`], which would otherwise scan all agents.
    scheduler: Scheduler,
    decisions: Vec<Decision>,
}

impl ClusterGroup {
    /// Creates the initial state machine, with no entries applied.
    #[must_use]
    pub fn new(genesis: &Genesis, rules: Rules) -> Self {
        let voters = Voters::new(genesis);
        let state = ClusterState {
            index: LogIndex::ZERO,
            log_time: WallTime(0),
            roster: Roster::new(genesis),
            members: BTreeMap::new(),
            agents: BTreeMap::new(),
            backlog: false,
            names: BTreeMap::new(),
            topology: genesis.topology,
            born: AgentId(0),
            scheduler: Version::FIRST,
            mirrored: LogIndex::ZERO,
            knows: voters.votes.keys().map(|voter| (*voter, Version::FIRST)).collect(),
            voters,
            aligned: BTreeSet::new(),
            round: (WallTime(0), AgentId(0)),
            chores: BTreeSet::new(),
            hosted: BTreeSet::new(),
            moving: BTreeSet::new(),
            due: BTreeSet::new(),
            waiting: BTreeSet::new(),
        };
        Self {
            rules,
            explains_placements: false,
            group_count: 2,
            supported_version: Version::LATEST,
            scheduler: state.build_scheduler(rules),
            state,
            decisions: Vec::new(),
        }
    }

    /// Makes each placement evaluate every node, to explain the choice in its [`Decision`]. Does not affect the state.
    #[must_use]
    pub fn with_explanations(self) -> Self {
        Self { explains_placements: true, ..self }
    }

    /// Returns the replicated state.
    #[must_use]
    pub fn state(&self) -> &ClusterState {
        &self.state
    }

    /// Returns the decisions made by the last applied entry.
    #[must_use]
    pub fn decisions(&self) -> &[Decision] {
        &self.decisions
    }

    /// Applies one entry. If `command` is `None`, only log time advances.
    ///
    /// # Errors
    /// Returns the reason if the command is rejected. A rejected command has no effect, except for a [`Mirror`] that
    /// returns [`ClusterRejection::Releasing`].
    pub fn execute(
        &mut self,
        index: LogIndex,
        log_time: WallTime,
        command: Option<Command>,
    ) -> Result<(), ClusterRejection> {
        self.state.index = index;
        self.state.log_time = log_time;
        self.decisions.clear();
        let response = match command {
            Some(command) => self.on_command(command),
            None => Err(ClusterRejection::Malformed),
        };
        self.reconcile();
        response
    }
}

impl LogApplier for ClusterGroup {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        let is_command = entry.kind == EntryKind::Command;
        let command = if is_command { decode(entry.payload) } else { None };

        // Every entry advances log time, but only a command has a result.
        let response = self.execute(entry.index, entry.log_time, command);
        if !is_command {
            return None;
        }
        Some(ApplyResult { index: entry.index, client: entry.client, number: entry.number, result: encode(&response) })
    }

    fn read(&self, query: &[u8]) -> Bytes {
        if query.is_empty() {
            return encode(&self.state.voters);
        }
        encode(&decode(query).and_then(|node| self.state.view(node)))
    }

    fn snapshot(&self, _ranges: Option<&[u64]>) -> (Digest, Bytes) {
        let state = encode(&self.state);
        (Digest::of(&state), state)
    }

    fn allows_replay(&self) -> bool {
        true
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.state = decode(&snapshot.data.load()?).ok_or(InvalidSnapshot)?;
        self.scheduler = self.state.build_scheduler(self.rules);
        Ok(())
    }

    fn next_expiry(&self) -> Option<WallTime> {
        let deadlines = self.state.moving.iter().filter_map(|id| Some(self.state.agents.get(id)?.moving?.deadline));
        // Deferred placements need another entry as soon as possible.
        let backlog_deadline = if self.state.backlog { Some(self.state.log_time + TimeDelta(1)) } else { None };
        deadlines.chain(self.next_rebalance_time()).chain(backlog_deadline).min()
    }
}
