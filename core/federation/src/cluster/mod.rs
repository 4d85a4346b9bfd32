//! The cluster group's state machine: which nodes are up, and which node runs which agent in which epoch.
//!
//! A node goes from up to suspect, and from there back to up or on to down. An agent's epoch passes to another process
//! only after its holder has quiesced, is confirmed down, or has restarted.
//!
//! No coordinator drives a move. Each node reports the facts that it knows, and `settle` draws the consequences after
//! each entry. So a move goes on whichever node dies, the leader included. Read `command`, `apply`, `settle`, then `edit`.

mod apply;
mod balance;
mod command;
mod edit;
mod inherit;
mod region;
mod settle;
#[cfg(test)]
mod tests;
mod voters;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::executor::Machine;
use quorumscope_core::machine::NotAState;
use quorumscope_core::protocol::Applied;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{Digest, LogIndex, NodeId, Span, Wall};
use serde::{Deserialize, Serialize};

pub use balance::{AGENTS_PER_MOVE, REST, STEADY};
pub use command::{AbortCause, Assignment, Choice, Chore, Command, Decision, Fact, Refusal, View};
pub use region::{MAX_GLOBAL_AGENTS, Mirror};
pub use voters::{Vote, Voters};

use crate::join::{Departure, Genesis, Roster};
use crate::rules::Rules;
use crate::scheduler::{Board, Score};
use crate::topology::Topology;
use crate::types::{AgentId, Epoch, Kind, ProcessId, Resources, Version, Zone, decode, digest, encode};

/// The most agents in a cluster. Each replica keeps all of them in memory.
pub const MAX_AGENTS: usize = 65_536;
/// The most chores in one view. Later views bring the rest.
const MAX_CHORES: usize = 64;

/// What an operator says about an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Spec {
    /// Its name, unique in the cluster.
    pub name: String,
    /// The name of its program.
    pub program: String,
    /// What each copy reserves.
    pub need: Resources,
    /// The number of copies: the holder and its standbys.
    pub replicas: u8,
    /// The only kind of node that it runs on.
    pub kind: Option<Kind>,
    /// The zone that it prefers.
    pub zone: Option<Zone>,
    /// The nodes that have its input data.
    pub data: Vec<NodeId>,
    /// The agents that it likes to run beside.
    pub related: Vec<AgentId>,
}

/// What the log says about a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Health {
    /// It has no copies. It has not started yet, or its suspicion was confirmed.
    #[default]
    Down,
    /// It can renew its lease.
    Up,
    /// It cannot renew its lease, since the entry with this index and log time.
    Suspect(LogIndex, Wall),
}

/// A member that has been up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Member {
    /// Its latest process.
    pub process: ProcessId,
    /// Its health.
    pub health: Health,
    /// The entry that last declared it up.
    pub since: LogIndex,
    /// The log time of that entry.
    pub up_at: Wall,
    /// The entry that last changed its health or one of its agents.
    pub changed: LogIndex,
}

/// What a copy of an agent is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Role {
    /// It holds the epoch and serves.
    Holder,
    /// It follows the history, to take over quickly.
    Standby,
    /// The agent is moving to it.
    Target,
    /// Its node has to delete it.
    Leaving,
}

/// A node's capacity, reserved for one copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Reservation {
    /// The role of the copy.
    pub role: Role,
    /// The entry that made it.
    pub index: LogIndex,
    /// The node's score at that entry.
    pub score: Score,
}

/// How an agent moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Mode {
    /// The source serves until the target has caught up.
    Live,
    /// The source stops first.
    StopStart,
}

impl Mode {
    /// After this much log time the move is aborted. Clients wait during all of a stop-start move.
    #[must_use]
    pub fn deadline(self) -> Span {
        match self {
            Self::Live => Span::from_secs(30),
            Self::StopStart => Span::from_secs(5),
        }
    }
}

/// Why an agent moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Reason {
    /// An operator asked.
    Operator,
    /// Its node leaves.
    Drain,
    /// Another node scores much more.
    Balance,
}

/// A move up to its fourth step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Move {
    /// How the agent moves.
    pub mode: Mode,
    /// Why it moves.
    pub reason: Reason,
    /// The log time of its abort.
    pub deadline: Wall,
    /// Step 1 is done.
    pub quiesced: bool,
    /// Step 2 is done, or the source is lost.
    pub serialized: bool,
    /// Step 3 is done.
    pub ready: bool,
}

/// What the log says about an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Agent {
    /// What the operator asked for.
    pub spec: Spec,
    /// Its latest epoch.
    pub epoch: Epoch,
    /// Its copies, sorted by node. Without a holder the agent is pending.
    pub copies: Vec<(NodeId, Reservation)>,
    /// The move under way.
    pub moving: Option<Move>,
    /// Whether it has ended. It stays in the state until its copies and its history are deleted.
    pub ended: bool,
    /// Whether an operator has named its node. It then does not move by choice.
    pub pinned: bool,
    /// The log time at which it got its epoch.
    epoch_began: Wall,
    /// Whether a decision has called it pending since it last had a holder.
    told_pending: bool,
}

/// What an agent waits for, most urgent first. No standby may take the place that a holder needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum Want {
    Holder,
    /// A move away from a node that leaves.
    Drain,
    Standby,
}

impl Want {
    const ALL: [Self; 3] = [Self::Holder, Self::Drain, Self::Standby];
}

impl Agent {
    /// The nodes whose copy has this role.
    pub fn nodes(&self, role: Role) -> impl Iterator<Item = NodeId> {
        self.copies.iter().filter(move |(_, copy)| copy.role == role).map(|(node, _)| *node)
    }

    /// The node that holds the epoch.
    #[must_use]
    pub fn holder(&self) -> Option<NodeId> {
        self.nodes(Role::Holder).next()
    }

    /// The copy on a node.
    #[must_use]
    pub fn copy(&self, node: NodeId) -> Option<Reservation> {
        self.copies.iter().find(|(host, _)| *host == node).map(|(_, copy)| *copy)
    }
}

/// The decided state.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Cluster {
    /// The last applied entry.
    pub index: LogIndex,
    /// Its log time.
    pub log_time: Wall,
    /// The admitted nodes.
    pub roster: Roster,
    /// Those of them that have been up.
    pub members: BTreeMap<NodeId, Member>,
    /// The agents.
    pub agents: BTreeMap<AgentId, Agent>,
    /// Whether the last entry left placements to the next.
    pub backlog: bool,
    /// The latest agent.
    pub born: AgentId,
    /// What the data group has yet to learn.
    pub chores: BTreeSet<Chore>,
    /// The version of the scheduler.
    pub scheduler: Version,
    /// The nodes that vote.
    pub voters: Voters,
    /// The groups that have reported the latest decision about the voters.
    aligned: BTreeSet<u8>,
    /// In a region: the index of the latest [`Mirror`].
    mirrored: LogIndex,
    /// Each voter, with the latest version that it knows.
    knows: BTreeMap<NodeId, Version>,
    /// The log time of the next look for moves by choice, and the first agent to look at.
    round: (Wall, AgentId),
    names: BTreeMap<String, AgentId>,
    topology: Option<Topology>,
    /// Each copy, by its node. This index and the next three spare an entry the look at all agents.
    hosted: BTreeSet<(NodeId, AgentId)>,
    /// The agents that move.
    moving: BTreeSet<AgentId>,
    /// What the scheduler has to try.
    due: BTreeSet<(Want, AgentId)>,
    /// What it has tried in vain. It tries again when a node comes up or gets room.
    waiting: BTreeSet<(Want, AgentId)>,
}

impl Cluster {
    /// The topology in force.
    #[must_use]
    pub fn topology(&self) -> Topology {
        let present = self.roster.members().values().filter(|member| member.departure != Some(Departure::Left));
        self.topology.unwrap_or_else(|| Topology::for_size(present.count()))
    }

    /// The agent of this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<AgentId> {
        self.names.get(name).copied()
    }

    /// The agents that have a copy on a node.
    pub fn hosted(&self, node: NodeId) -> impl Iterator<Item = AgentId> {
        self.hosted.range((node, AgentId(0))..=(node, AgentId(u64::MAX))).map(|(_, agent)| *agent)
    }

    /// Whether a node is up and not suspect.
    #[must_use]
    pub fn is_up(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.health == Health::Up)
    }

    /// What is decided about a node that has been up.
    #[must_use]
    pub fn view(&self, node: NodeId) -> Option<View> {
        let (member, admitted, topology) = (self.members.get(&node)?, self.roster.members(), self.topology());
        let living = self.members.iter().filter(|(_, member)| member.health != Health::Down);
        let living = living.filter_map(|(id, _)| Some((*id, admitted.get(id)?.applicant.profile)));
        let links = topology.links(node, living.collect());
        let assignments = self.hosted(node).filter_map(|id| {
            let agent = self.agents.get(&id)?;
            let Reservation { role, index: reservation, .. } = agent.copy(node)?;
            let (program, holder) = (agent.spec.program.clone(), agent.holder());
            Some(Assignment {
                agent: id,
                name: agent.spec.name.clone(),
                program,
                need: agent.spec.need,
                role,
                reservation,
                epoch: agent.epoch,
                holder,
                moving: agent.moving,
            })
        });
        let admission = admitted.get(&node)?;
        let does_chores = admission.applicant.profile.kind == Kind::Voter && !admission.quarantined;
        Some(View {
            process: member.process,
            health: member.health,
            since: member.since,
            changed: member.changed,
            quarantined: admission.quarantined,
            topology,
            watched: links.watched.iter().filter_map(|id| Some((*id, self.members.get(id)?.since))).collect(),
            peers: links.peers,
            assignments: assignments.collect(),
            knows: self.knows.get(&node).copied(),
            left: admission.departure == Some(Departure::Left),
            chores: self.chores.iter().copied().take(if does_chores { MAX_CHORES } else { 0 }).collect(),
        })
    }
}

/// A replica's state of the cluster group. A read takes a [`NodeId`] and gives its optional [`View`].
/// An empty read gives the [`Voters`].
#[derive(Clone, Debug)]
pub struct ClusterGroup {
    rules: Rules,
    explains: bool,
    /// The number of groups that the voters run.
    groups: u8,
    /// The latest version that this replica's program knows. It counts only without the rule `scheduler-version`.
    pub program: Version,
    state: Cluster,
    /// It always equals [`Cluster::board`], which takes a look at all agents.
    board: Board,
    decisions: Vec<Decision>,
}

impl ClusterGroup {
    /// The state before the first entry.
    #[must_use]
    pub fn new(genesis: &Genesis, rules: Rules) -> Self {
        let voters = Voters::new(genesis);
        let state = Cluster {
            index: LogIndex::ZERO,
            log_time: Wall(0),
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
            round: (Wall(0), AgentId(0)),
            chores: BTreeSet::new(),
            hosted: BTreeSet::new(),
            moving: BTreeSet::new(),
            due: BTreeSet::new(),
            waiting: BTreeSet::new(),
        };
        Self {
            rules,
            explains: false,
            groups: 2,
            program: Version::LATEST,
            board: state.board(rules),
            state,
            decisions: Vec::new(),
        }
    }

    /// Makes each placement judge every node, for its [`Decision`]. The state stays the same.
    #[must_use]
    pub fn explaining(self) -> Self {
        Self { explains: true, ..self }
    }

    /// The decided state.
    #[must_use]
    pub fn state(&self) -> &Cluster {
        &self.state
    }

    /// What the last entry has decided.
    #[must_use]
    pub fn decisions(&self) -> &[Decision] {
        &self.decisions
    }

    /// Applies one entry. Without a command only log time passes.
    ///
    /// # Errors
    /// The command has changed nothing, unless it is a [`Mirror`] that is still [`Refusal::Releasing`].
    pub fn execute(&mut self, index: LogIndex, log_time: Wall, command: Option<Command>) -> Result<(), Refusal> {
        (self.state.index, self.state.log_time) = (index, log_time);
        self.decisions.clear();
        let answer = command.map_or(Err(Refusal::Malformed), |command| self.on_command(command));
        self.settle();
        answer
    }
}

impl Machine for ClusterGroup {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<Applied> {
        let payload = (entry.kind == EntryKind::Command).then_some(entry.payload);
        let answer = self.execute(entry.index, entry.log_time, payload.and_then(decode));
        payload.map(|_| Applied {
            index: entry.index,
            client: entry.client,
            number: entry.number,
            result: encode(&answer),
        })
    }

    fn read(&self, query: &[u8]) -> Bytes {
        if query.is_empty() {
            return encode(&self.state.voters);
        }
        encode(&decode(query).and_then(|node| self.state.view(node)))
    }

    fn snapshot(&self, _ranges: Option<&[u64]>) -> (Digest, Bytes) {
        (digest(&self.state), encode(&self.state))
    }

    fn allows_replay(&self) -> bool {
        true
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), NotAState> {
        self.state = decode(&snapshot.data.load()?).ok_or(NotAState)?;
        self.board = self.state.board(self.rules);
        Ok(())
    }

    fn next_expiry(&self) -> Option<Wall> {
        let deadlines = self.state.moving.iter().filter_map(|id| Some(self.state.agents.get(id)?.moving?.deadline));
        deadlines.chain(self.next_round()).chain(self.state.backlog.then_some(self.state.log_time + Span(1))).min()
    }
}
