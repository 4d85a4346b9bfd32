//! Which sorts of cluster are there?

use std::fmt;

use quorumscope_core::types::NodeId;

use crate::setup::config::{Cluster, ProtocolKind, Role};
use crate::setup::keys::Plan;

/// What a cluster stores, and how it orders requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sort {
    /// Keys in one group of this protocol.
    Keys(ProtocolKind),
    /// Keys that are divided among several Raft groups.
    Shards,
    /// Agents.
    Federation,
}

impl Sort {
    /// All of them.
    pub const ALL: [Self; 7] = [
        Self::Keys(ProtocolKind::Raft),
        Self::Keys(ProtocolKind::Paxos),
        Self::Keys(ProtocolKind::Pbft),
        Self::Keys(ProtocolKind::HotStuff),
        Self::Keys(ProtocolKind::Hybrid),
        Self::Shards,
        Self::Federation,
    ];

    fn of(protocol: ProtocolKind, has_shards: bool, has_agents: bool) -> Self {
        match (has_shards, has_agents) {
            (_, true) => Self::Federation,
            (true, false) => Self::Shards,
            (false, false) => Self::Keys(protocol),
        }
    }

    /// The protocol's name, `shards` or `federation`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Keys(protocol) => protocol.name(),
            Self::Shards => "shards",
            Self::Federation => "federation",
        }
    }

    /// The option of `keys generate` that makes such a cluster.
    #[must_use]
    pub fn option(self) -> String {
        match self {
            Self::Keys(protocol) => format!("--protocol {protocol}"),
            Self::Shards => "--shards N".into(),
            Self::Federation => "--federation".into(),
        }
    }

    /// Whether the cluster tolerates nodes that lie.
    #[must_use]
    pub fn is_byzantine(self) -> bool {
        matches!(self, Self::Keys(protocol) if protocol.is_byzantine())
    }
}

/// As in a sentence: "a pbft cluster".
impl fmt::Display for Sort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Keys(protocol) => write!(f, "a {protocol} cluster"),
            Self::Shards => f.write_str("a sharded cluster"),
            Self::Federation => f.write_str("a federation"),
        }
    }
}

impl Cluster {
    /// Whether the cluster began with this node.
    pub(crate) fn is_founder(&self, node: NodeId) -> bool {
        self.member(node).is_some_and(|member| member.role != Role::Joining)
    }

    /// The sort of this cluster.
    #[must_use]
    pub fn sort(&self) -> Sort {
        Sort::of(self.protocol, self.shards.is_some(), self.agents.is_some())
    }
}

impl Plan {
    /// The sort of the planned cluster.
    #[must_use]
    pub fn sort(&self) -> Sort {
        Sort::of(self.protocol, self.shards.is_some(), self.agents.is_some())
    }
}
