//! What happens in one simulated run?
//!
//! A [`Script`] is plain data. No step needs another one, so any subset of the steps is a script too.

use quorumscope_core::types::{NodeId, Span, Time};
use quorumscope_federation::cluster::{Mode, Spec};
use quorumscope_federation::node::Step;
use quorumscope_federation::topology::Topology;
use quorumscope_federation::types::{AgentId, Resources, Zone};

use super::Lie;
use crate::sim::{self, Disturbance, Nodes, Stall};

/// One run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// It decides all that the script leaves open.
    pub seed: u64,
    /// The zone and the capacity of the founders n1, n2, ….
    pub founders: Vec<(Zone, Resources)>,
    /// The voters of the cluster group, sorted.
    pub cluster_voters: Vec<NodeId>,
    /// The voters of the data group, sorted.
    pub data_voters: Vec<NodeId>,
    /// The founders that are edge nodes.
    pub edges: Vec<NodeId>,
    /// The topology. `None` chooses by size.
    pub topology: Option<Topology>,
    /// Each message takes between these times.
    pub latency: (Span, Span),
    /// So many of a million messages are lost, and as many arrive twice, until the last fault ends.
    pub loss_ppm: u32,
    /// Each sync of a disk takes between these times.
    pub sync: (Span, Span),
    /// Whether clocks drift as far as the leases allow.
    pub drift: bool,
    /// The agents a1, a2, …. They run the program `counter` or `relay`.
    pub agents: Vec<Spec>,
    /// Whether the operator uploads the counter's program. Only then does the group that stores programs run.
    pub uploads: bool,
    /// Each client's agent, and how many of a million requests are reads. These clients choose their hosts themselves.
    pub clients: Vec<(AgentId, u32)>,
    /// The same for the clients that call a voter.
    pub callers: Vec<(AgentId, u32)>,
    /// The nodes whose program knows only the first scheduler, until their [`Action::Upgrade`].
    pub old: Nodes,
    /// Whether a client without a hint looks the holder up. Otherwise it tries one host after the other.
    pub directory: bool,
    /// The most sessions of one agent.
    pub sessions: usize,
    /// A relay, and a text that its clients put before their numbers, such as `"relay-2 counter-1,device "`.
    pub routes: Vec<(AgentId, String)>,
    /// In place of [`MAILBOX_BYTES`](quorumscope_federation::data::MAILBOX_BYTES).
    pub mailbox_bytes: u64,
    /// The faults and the operator's commands.
    pub steps: Vec<(When, Action)>,
    /// This run's promise about the failure detector.
    pub promise: Option<Promise>,
    /// With regions this script is that of the global group. Its node n is the gateway of region n, its agents are g1,
    /// g2, …, and its disturbances treat the nodes of a region like their gateway.
    pub regions: Vec<Script>,
}

/// When an action happens. It may wait until a node first begins a step of a move.
pub type When = sim::When<Step>;

/// A promise about a node whose process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// The log never calls it suspect.
    Unsuspected(NodeId),
    /// From this time on no node asks for an indirect probe of it.
    Undoubted(NodeId, Time),
    /// Its disk hangs, and at this time the log says that it is down.
    Down(NodeId, Time),
}

/// A set of the zones z0 to z31.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Zones(pub u32);

impl Zones {
    /// The set of these zones.
    pub fn of(zones: impl IntoIterator<Item = Zone>) -> Self {
        Self(zones.into_iter().filter_map(|zone| 1_u32.checked_shl(zone.0)).fold(0, |set, bit| set | bit))
    }

    /// Whether the zone is in the set.
    #[must_use]
    pub fn contains(self, zone: Zone) -> bool {
        self.0.checked_shr(zone.0).is_some_and(|rest| rest & 1 == 1)
    }

    /// Its zones, in rising order.
    pub fn iter(self) -> impl Iterator<Item = Zone> {
        (0..u32::BITS).map(Zone).filter(move |zone| self.contains(*zone))
    }
}

/// The invitation of a joining node. Only a valid one admits it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invitation {
    /// A token and its secret.
    Valid,
    /// It has only seen the token, and lacks the secret.
    Stolen,
    /// The token has expired.
    Expired,
    /// The node has signed the token itself.
    Forged,
    /// The token names another cluster.
    Foreign,
}

/// In an [`Action`], this stands for the node that leads the cluster group when the action happens.
pub const LEADER: NodeId = NodeId(u32::MAX);

/// A fault, or a command of the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// A node loses its memory, and starts again after this time.
    Crash(NodeId, Span),
    /// A crashed node starts again now.
    Restart(NodeId),
    /// No message passes between these zones and the others, until [`Action::Heal`]. Clients reach all zones.
    Cut(Zones),
    /// No message passes between this node and the others, for this time or until [`Action::Heal`]. Clients reach it.
    Isolate(NodeId, Span),
    /// Every [`Action::Cut`] and [`Action::Isolate`] ends.
    Heal,
    /// The operator starts one more counter. It gets a client that writes and one that reads.
    Start {
        /// The number of its copies.
        replicas: u8,
        /// The zone that it prefers.
        zone: Option<Zone>,
    },
    /// A node does not run for a time. Its messages wait.
    Pause {
        /// The node.
        node: NodeId,
        /// The length of the pause.
        lasts: Span,
        /// Whether its timers then run before those messages.
        timers_first: bool,
    },
    /// The network loses or delays messages.
    Disturb(Disturbance),
    /// A node's wall clock jumps by this many milliseconds.
    Jump(NodeId, i32),
    /// The operator moves an agent, to this node or to the scheduler's choice.
    Migrate(AgentId, Option<NodeId>, Mode),
    /// The operator aborts an agent's move.
    Abort(AgentId),
    /// The operator shuts a node out.
    Quarantine(NodeId),
    /// A new node asks to join with a token of the first member that may invite.
    Join(Invitation),
    /// The operator ends an agent.
    End(AgentId),
    /// The operator takes a node out.
    Leave(NodeId),
    /// A node restarts at once, with the latest program.
    Upgrade(NodeId),
    /// All wall clocks advance by this much. It stands for a long calm time.
    Skip(Span),
    /// The operator gives a node a vote.
    Promote(NodeId),
    /// The operator takes a node's vote.
    Demote(NodeId),
    /// A node that has been up loses its disk, and starts again with a newly formatted one. It stays off if a majority
    /// of the founders would then have empty disks.
    LoseDisk(NodeId),
    /// A node's disk is slow or hangs. Only a voter writes to its disk.
    Stall(NodeId, Stall),
    /// A node forges packets. It may be a stranger, or a node of the other level.
    Lie(NodeId, Lie),
}

impl Action {
    /// The place of [`LEADER`], if the action has it.
    pub(crate) fn leader(&mut self) -> Option<&mut NodeId> {
        match self {
            Self::Crash(node, _)
            | Self::Isolate(node, _)
            | Self::Pause { node, .. }
            | Self::Stall(node, _)
            | Self::Quarantine(node)
            | Self::Leave(node)
            | Self::Demote(node)
            | Self::LoseDisk(node) => Some(node).filter(|node| **node == LEADER),
            _ => None,
        }
    }
}
