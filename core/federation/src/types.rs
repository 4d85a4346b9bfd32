//! The identifiers and quantities that the core does not have.

use core::fmt;
use core::hash::{Hash, Hasher as _};

use quorumscope_core::digest::Chain;
use quorumscope_core::types::{ClientId, Digest, Incarnation, NodeId};
use serde::{Deserialize, Serialize};

/// The most nodes in a cluster. Each renewal of a lease looks at all of them.
pub const MAX_NODES: usize = 4_096;

macro_rules! number {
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

number!(
    /// An agent, numbered from 1 in the order of birth. A number is never used again.
    AgentId(u64)
);
number!(
    /// One process's right to extend an agent's history. The first is 1.
    Epoch(u64)
);
number!(
    /// The place of a record in an agent's history. The first is 1.
    Seq(u64), "record "
);
number!(
    /// Nodes that may fail together.
    Zone(u32), "z"
);

number!(
    /// A version of the scheduler. Each version gives the same answers for good.
    Version(u32), "version "
);

impl Version {
    /// It places copies that are missing. Every cluster begins with it.
    pub const FIRST: Self = Self(1);
    /// It also moves agents by choice.
    pub const BALANCING: Self = Self(2);
    /// The latest version that this program knows.
    pub const LATEST: Self = Self::BALANCING;
}

impl AgentId {
    /// The global group numbers its agents from here on, so a region's own agents never have their numbers.
    pub const GLOBAL: Self = Self(1 << 48);

    /// The global agent g1, g2, ….
    #[must_use]
    pub const fn global(number: u32) -> Self {
        Self(Self::GLOBAL.0 + number as u64)
    }

    /// Whether the global group has spawned it.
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
    /// Its number as people read it: `2`, or `3.1` for the first epoch of a region in the global epoch 3.
    #[must_use]
    pub fn number(self) -> String {
        match self.parts() {
            (Self(0), own) => own.to_string(),
            (Self(global), own) => format!("{global}.{own}"),
        }
    }

    /// A region that holds this global epoch counts its own epochs from here. They lie below those of the next one.
    #[must_use]
    pub fn in_region(self) -> Self {
        Self(self.0 << 32)
    }

    /// The global epoch, which is zero for a region's own agent, and the region's count.
    #[must_use]
    pub fn parts(self) -> (Self, u32) {
        (Self(self.0 >> 32), self.0 as u32)
    }

    /// The epoch after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl Seq {
    /// The place after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// Names one process of a host, which keeps its memory. A restart ends the process, and so does a confirmed suspicion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ProcessId {
    /// The start of the process, as the node's store counts it.
    pub start: Incarnation,
    /// How often this process was declared dead.
    pub deaths: u32,
    /// A number that was drawn when the node's disk was formatted.
    pub disk: u32,
}

/// What a node is to the groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Kind {
    /// It votes in one group or in both.
    Voter,
    /// It has no vote.
    Observer,
    /// It has no vote and runs near the clients.
    Edge,
}

/// What a node offers or an agent needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Resources {
    /// Thousandths of a core.
    pub cpu_milli: u32,
    /// Mebibytes of memory.
    pub memory_mib: u32,
}

impl Resources {
    /// Whether there is at least `need` of each resource.
    #[must_use]
    pub fn covers(self, need: Self) -> bool {
        self.cpu_milli >= need.cpu_milli && self.memory_mib >= need.memory_mib
    }

    /// What is left after `need` is taken.
    #[must_use]
    pub fn less(self, need: Self) -> Self {
        Self {
            cpu_milli: self.cpu_milli.saturating_sub(need.cpu_milli),
            memory_mib: self.memory_mib.saturating_sub(need.memory_mib),
        }
    }

    /// What is there after `need` is given back.
    #[must_use]
    pub fn more(self, need: Self) -> Self {
        Self {
            cpu_milli: self.cpu_milli.saturating_add(need.cpu_milli),
            memory_mib: self.memory_mib.saturating_add(need.memory_mib),
        }
    }
}

/// What the scheduler knows about a node's machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Profile {
    /// Where it is.
    pub zone: Zone,
    /// What it is.
    pub kind: Kind,
    /// What it offers to agents.
    pub capacity: Resources,
}

/// The node that sent a command. The voter that took the command has put it into the entry's client number.
pub fn sender(client: ClientId) -> NodeId {
    NodeId((client.0 >> 20) as u32)
}

/// A digest that is the same natively and in wasm. It is not cryptographic.
pub fn digest(value: &impl Hash) -> Digest {
    let mut chain = Chain::new();
    value.hash(&mut chain);
    Digest(chain.finish())
}

/// The bytes of a command, an answer or a state.
pub fn encode(value: &impl Serialize) -> bytes::Bytes {
    postcard::to_allocvec(value).expect("the types of this crate know their lengths").into()
}

/// Reads what [`encode`] wrote. Returns `None` for other bytes.
#[must_use]
pub fn decode<T: for<'de> Deserialize<'de>>(bytes: &[u8]) -> Option<T> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Some(value),
        Ok(_) | Err(_) => None,
    }
}
