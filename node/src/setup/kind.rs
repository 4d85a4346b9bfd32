//! The kinds of cluster.

use std::fmt;

use crate::setup::config::{Cluster, ProtocolKind};
use crate::setup::keys::ClusterPlan;

/// The kind of a cluster: what it stores and how it orders requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterKind {
    /// A key-value store in a single group that runs this protocol.
    KeyValue(ProtocolKind),
    /// A key-value store sharded across several Raft groups.
    Shards,
    /// A federation that runs agents.
    Federation,
}

impl ClusterKind {
    /// All kinds of cluster.
    pub const ALL: [Self; 7] = [
        Self::KeyValue(ProtocolKind::Raft),
        Self::KeyValue(ProtocolKind::Paxos),
        Self::KeyValue(ProtocolKind::Pbft),
        Self::KeyValue(ProtocolKind::HotStuff),
        Self::KeyValue(ProtocolKind::Hybrid),
        Self::Shards,
        Self::Federation,
    ];

    fn from_settings(protocol: ProtocolKind, has_shards: bool, has_agents: bool) -> Self {
        match (has_shards, has_agents) {
            (_, true) => Self::Federation,
            (true, false) => Self::Shards,
            (false, false) => Self::KeyValue(protocol),
        }
    }

    /// The protocol's name, `shards` or `federation`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::KeyValue(protocol) => protocol.name(),
            Self::Shards => "shards",
            Self::Federation => "federation",
        }
    }

    /// The `config generate` option that creates this kind of cluster.
    #[must_use]
    pub fn cli_option(self) -> String {
        match self {
            Self::KeyValue(protocol) => format!("--protocol {protocol}"),
            Self::Shards => "--shards N".into(),
            Self::Federation => "--federation".into(),
        }
    }

    /// Whether the cluster tolerates Byzantine faults.
    #[must_use]
    pub fn is_byzantine(self) -> bool {
        matches!(self, Self::KeyValue(protocol) if protocol.is_byzantine())
    }
}

/// Formats a noun phrase such as "a pbft cluster".
impl fmt::Display for ClusterKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::KeyValue(protocol) => write!(f, "a {protocol} cluster"),
            Self::Shards => f.write_str("a sharded cluster"),
            Self::Federation => f.write_str("a federation"),
        }
    }
}

impl Cluster {
    /// The kind of this cluster.
    #[doc(hidden)]
    #[must_use]
    pub fn kind(&self) -> ClusterKind {
        ClusterKind::from_settings(self.protocol, self.shards.is_some(), self.agents.is_some())
    }
}

impl ClusterPlan {
    /// The kind of the planned cluster.
    #[doc(hidden)]
    #[must_use]
    pub fn kind(&self) -> ClusterKind {
        ClusterKind::from_settings(self.protocol, self.shards.is_some(), self.agents.is_some())
    }
}
