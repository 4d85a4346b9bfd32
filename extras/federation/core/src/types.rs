//! Identifiers and quantities specific to the federation.

use core::fmt;
use core::hash::{Hash, Hasher as _};

use quorumscope_core::digest::DigestChain;
use quorumscope_core::types::{ClientId, Digest, Incarnation, NodeId};
use serde::{Deserialize, Serialize};

/// The maximum number of nodes in a cluster. Each lease renewal iterates over all nodes.
pub const MAX_NODES: usize = 4_096;

/// A client ID has 52 bits: 32 for the sending node, followed by this many for its incarnation.
pub(crate) const INCARNATION_BITS: u32 = 20;

macro_rules! numeric_newtype {
    ($(#[$doc:meta])* $name:ident($inner:ty) $(, $prefix:literal)?) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $name(pub $inner);

        $(impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        })?
    };
}

numeric_newtype!(
    /// An agent's ID, assigned from 1 in creation order. IDs are never reused.
    AgentId(u64)
);
numeric_newtype!(
    /// A fencing token that gives one process the right to append to an agent's history. Starts at 1.
    Epoch(u64)
);
numeric_newtype!(
    /// The sequence number of a record in an agent's history. Starts at 1.
    Seq(u64),
    "record "
);
numeric_newtype!(
    /// A failure domain: a set of nodes that may fail together.
    Zone(u32),
    "z"
);

numeric_newtype!(
    /// A scheduler version. The behaviour of a given version never changes.
    Version(u32),
    "version "
);

impl Version {
    /// Only places missing copies. Every cluster starts with this version.
    pub const FIRST: Self = Self(1);
    /// Also rebalances agents across nodes.
    pub const BALANCING: Self = Self(2);
    /// The latest version that this build supports.
    pub const LATEST: Self = Self::BALANCING;
}

impl AgentId {
    /// The base of the ID range for global agents, which keeps their IDs distinct from those of regional agents.
    pub const GLOBAL: Self = Self(1 << 48);

    /// Returns the ID of the global agent with this number (displayed as g1, g2, …).
    #[must_use]
    pub const fn global(number: u32) -> Self {
        Self(Self::GLOBAL.0 + number as u64)
    }

    /// Returns whether the agent was spawned by the global group.
    #[must_use]
    pub fn is_global(self) -> bool {
        self >= Self::GLOBAL
    }
}

impl fmt::Display for AgentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.checked_sub(Self::GLOBAL.0) {
            Some(number) => write!(f, "g{number}"),
            None => write!(f, "a{}", self.0),
        }
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "epoch {}", self.number())
    }
}

impl Epoch {
    /// Formats the epoch number: for example `2`, or `3.1` for a region's first epoch within global epoch 3.
    #[must_use]
    pub fn number(self) -> String {
        match self.global_and_regional() {
            (Self(0), regional) => regional.to_string(),
            (Self(global), regional) => format!("{global}.{regional}"),
        }
    }

    /// Returns the base from which a region that holds this global epoch counts its own epochs. All of them are lower
    /// than those of the next global epoch.
    #[must_use]
    pub fn in_region(self) -> Self {
        Self(self.0 << 32)
    }

    /// Splits the epoch into the global epoch (zero for a regional agent) and the region's counter.
    #[must_use]
    pub fn global_and_regional(self) -> (Self, u32) {
        (Self(self.0 >> 32), self.0 as u32)
    }

    /// Returns the next epoch.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl Seq {
    /// Returns the next sequence number.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// Identifies one lifetime of a host's in-memory state. A restart or a confirmed suspicion ends that lifetime.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ProcessId {
    /// The incarnation number, which the node's store increments on each start.
    pub start: Incarnation,
    /// The number of times that this incarnation was declared dead.
    pub deaths: u32,
    /// A random ID generated when the node's disk was formatted.
    pub disk: u32,
}

/// A node's role in the consensus groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum NodeKind {
    /// A voting member of at least one group.
    Voter,
    /// A non-voting node.
    Observer,
    /// A non-voting node that runs close to the clients.
    Edge,
}

/// The capacity of a node, or the resource requirements of an agent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Resources {
    /// CPU, in thousandths of a core.
    pub cpu_milli: u32,
    /// Memory, in MiB.
    pub memory_mib: u32,
}

impl Resources {
    /// Whether there is at least `need` of each resource.
    #[must_use]
    pub fn covers(self, need: Self) -> bool {
        self.cpu_milli >= need.cpu_milli && self.memory_mib >= need.memory_mib
    }

    /// Subtracts `need` from each resource, saturating at zero.
    #[must_use]
    pub fn saturating_sub(self, need: Self) -> Self {
        Self {
            cpu_milli: self.cpu_milli.saturating_sub(need.cpu_milli),
            memory_mib: self.memory_mib.saturating_sub(need.memory_mib),
        }
    }

    /// Adds `need` to each resource, saturating on overflow.
    #[must_use]
    pub fn saturating_add(self, need: Self) -> Self {
        Self {
            cpu_milli: self.cpu_milli.saturating_add(need.cpu_milli),
            memory_mib: self.memory_mib.saturating_add(need.memory_mib),
        }
    }
}

/// The properties of a node that the scheduler considers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NodeProfile {
    /// The node's failure domain.
    pub zone: Zone,
    /// The node's role.
    pub kind: NodeKind,
    /// The total resources available to agents.
    pub capacity: Resources,
}

/// Returns the node that sent a command. The voter that accepted the command encodes this in the entry's client ID.
pub fn sender_node(client: ClientId) -> NodeId {
    NodeId((client.0 >> INCARNATION_BITS) as u32)
}

/// Computes a non-cryptographic digest that is identical on native and wasm targets. It may change with the compiler,
/// so use [`Digest::of`] for a digest that is stored.
pub fn digest(value: &impl Hash) -> Digest {
    let mut chain = DigestChain::new();
    value.hash(&mut chain);
    Digest(chain.finish())
}

/// Serializes a command, response or state with postcard.
pub fn encode(value: &impl Serialize) -> bytes::Bytes {
    postcard::to_allocvec(value).expect("all sequences have a known length").into()
}

/// Deserializes the output of [`encode`]. Returns `None` if the input is malformed or has trailing bytes.
#[must_use]
pub fn decode<T: for<'de> Deserialize<'de>>(bytes: &[u8]) -> Option<T> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Some(value),
        Ok(_) | Err(_) => None,
    }
}
