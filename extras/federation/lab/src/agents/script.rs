//! The description of one simulated run.
//!
//! A [`Script`] is plain data. Its steps are independent, so any subset of them is also a valid script.

use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_federation::cluster::{MigrationMode, Spec};
use quorumscope_federation::node::MigrationStep;
use quorumscope_federation::topology::Topology;
use quorumscope_federation::types::{AgentId, Resources, Zone};

use super::Forgery;
use crate::sim::{self, Disturbance, NodeSet, Stall};

/// The share of reads, in parts per million, of a client that only writes.
pub(crate) const WRITE_ONLY: u32 = 0;
/// The share of reads, in parts per million, of a client that only reads.
pub(crate) const READ_ONLY: u32 = 1_000_000;

/// The configuration and steps of one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// The seed for all random choices that the script leaves open.
    pub seed: u64,
    /// The zone and the capacity of the founders n1, n2, ….
    pub founders: Vec<(Zone, Resources)>,
    /// The voters of the cluster group, sorted.
    pub cluster_voters: Vec<NodeId>,
    /// The voters of the data group, sorted.
    pub data_voters: Vec<NodeId>,
    /// The founders that are edge nodes.
    pub edges: Vec<NodeId>,
    /// The topology. `None` selects one based on the cluster size.
    pub topology: Option<Topology>,
    /// The minimum and maximum message latency.
    pub latency: (TimeDelta, TimeDelta),
    /// The probability of message loss, and also of duplication, in parts per million. Applies until the last fault
    /// ends.
    pub loss_ppm: u32,
    /// The minimum and maximum duration of an fsync.
    pub sync_latency: (TimeDelta, TimeDelta),
    /// Whether clocks drift by the maximum that the leases tolerate.
    pub clocks_drift: bool,
    /// The agents a1, a2, …. They run the program `counter` or `relay`.
    pub agents: Vec<Spec>,
    /// Whether the operator uploads the counter's program. The programs group runs only in that case.
    pub uploads_program: bool,
    /// Each client's agent and its share of reads, in parts per million. These clients choose their hosts themselves.
    pub clients: Vec<(AgentId, u32)>,
    /// Like `clients`, but for clients that send their requests through a voter.
    pub callers: Vec<(AgentId, u32)>,
    /// The nodes that support only the first scheduler version until their [`Action::Upgrade`].
    pub outdated_nodes: NodeSet,
    /// Whether a client without a hint looks up the holder. Otherwise it tries the hosts in turn.
    pub has_directory: bool,
    /// The maximum number of sessions per agent.
    pub sessions: usize,
    /// Pairs of a relay and a route that its clients prepend to their writes, such as `"relay-2 counter-1,device "`.
    pub routes: Vec<(AgentId, String)>,
    /// Overrides [`MAILBOX_BYTES`](quorumscope_federation::data::MAILBOX_BYTES).
    pub mailbox_bytes: u64,
    /// The faults and the operator's commands.
    pub steps: Vec<(When, Action)>,
    /// An additional assertion about the failure detector in this run.
    pub assertion: Option<DetectorAssertion>,
    /// The scripts of the regions. If there are any, this script describes the global group: its node n is the gateway
    /// of region n, its agents are g1, g2, …, and its network faults treat a region's nodes like their gateway.
    pub regions: Vec<Script>,
}

/// The trigger of an action: a time, or the first start of a migration step on any node.
pub type When = sim::When<MigrationStep>;

/// An assertion about how the failure detector treats a running node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DetectorAssertion {
    /// The log never marks the node as suspect.
    NeverSuspected(NodeId),
    /// From this time on, no node requests an indirect probe of the node.
    NoIndirectProbe(NodeId, Time),
    /// The node's disk hangs, and the log marks it as down at this time.
    Down(NodeId, Time),
}

/// A set of the zones z0 to z31.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Zones(pub u32);

impl Zones {
    /// Creates a set from these zones.
    pub fn of(zones: impl IntoIterator<Item = Zone>) -> Self {
        let mut bits = 0;
        for zone in zones {
            bits |= 1_u32.checked_shl(zone.0).unwrap_or(0);
        }
        Self(bits)
    }

    /// Whether the zone is in the set.
    #[must_use]
    pub fn contains(self, zone: Zone) -> bool {
        self.0.checked_shr(zone.0).is_some_and(|shifted| shifted & 1 == 1)
    }

    /// Iterates over the zones in ascending order.
    pub fn iter(self) -> impl Iterator<Item = Zone> {
        (0..u32::BITS).map(Zone).filter(move |zone| self.contains(*zone))
    }
}

/// The credentials of a joining node. Only `Valid` is admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invitation {
    /// A token and its secret.
    Valid,
    /// The node has seen the token but lacks the secret.
    Stolen,
    /// The token has expired.
    Expired,
    /// The node has signed the token itself.
    Forged,
    /// The token names another cluster.
    Foreign,
}

/// A placeholder in an [`Action`] for the node that leads the cluster group when the action happens.
pub const LEADER: NodeId = NodeId(u32::MAX);

/// A fault or an operator command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// A node crashes, losing its volatile state, and restarts after this duration.
    Crash(NodeId, TimeDelta),
    /// A crashed node restarts immediately.
    Restart(NodeId),
    /// Partitions these zones from the others until [`Action::Heal`]. Clients still reach all zones.
    Cut(Zones),
    /// Partitions this node from the others, for this duration or until [`Action::Heal`]. Clients still reach it.
    Isolate(NodeId, TimeDelta),
    /// Ends every [`Action::Cut`] and [`Action::Isolate`].
    Heal,
    /// The operator starts another counter, with one writing and one reading client.
    StartAgent {
        /// The number of copies.
        replicas: u8,
        /// The preferred zone.
        zone: Option<Zone>,
    },
    /// A node is paused. Its incoming messages are queued.
    Pause {
        /// The node.
        node: NodeId,
        /// The length of the pause.
        duration: TimeDelta,
        /// Whether the node's timers fire before the queued messages when it resumes.
        timers_first: bool,
    },
    /// The network loses or delays messages.
    Disturb(Disturbance),
    /// A node's wall clock jumps by this many milliseconds.
    JumpClock(NodeId, i32),
    /// The operator migrates an agent to this node, or to one chosen by the scheduler if `None`.
    Migrate(AgentId, Option<NodeId>, MigrationMode),
    /// The operator aborts an agent's migration.
    AbortMigration(AgentId),
    /// The operator quarantines a node.
    Quarantine(NodeId),
    /// A new node requests to join with a token from the first member that is allowed to invite.
    Join(Invitation),
    /// The operator ends an agent.
    EndAgent(AgentId),
    /// The operator removes a node from the cluster.
    Leave(NodeId),
    /// A node restarts immediately with the latest software version.
    Upgrade(NodeId),
    /// All wall clocks advance by this duration, which simulates a long fault-free period.
    AdvanceClocks(TimeDelta),
    /// The operator promotes a node to voter.
    Promote(NodeId),
    /// The operator demotes a voter.
    Demote(NodeId),
    /// A node that has been up loses its disk and restarts with an empty one. It stays down if a majority of the
    /// founders would then have empty disks.
    LoseDisk(NodeId),
    /// A node's disk is slow or hangs. Only a voter writes to its disk.
    Stall(NodeId, Stall),
    /// A node forges packets. It may be a non-member or a node of the other level.
    Forge(NodeId, Forgery),
}

impl Action {
    /// Returns the action's node field if it holds the [`LEADER`] placeholder.
    pub(crate) fn leader_placeholder_mut(&mut self) -> Option<&mut NodeId> {
        let (Self::Crash(node, _)
        | Self::Isolate(node, _)
        | Self::Pause { node, .. }
        | Self::Stall(node, _)
        | Self::Quarantine(node)
        | Self::Leave(node)
        | Self::Demote(node)
        | Self::LoseDisk(node)) = self
        else {
            return None;
        };
        if *node == LEADER { Some(node) } else { None }
    }
}
