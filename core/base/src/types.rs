//! Identifiers, counters and time types.
//!
//! These are newtypes rather than aliases, so passing a term as an index does not compile. Nothing that is hashed,
//! serialized or randomly generated contains a `usize`. Read `protocol` next.

mod duration;

use core::fmt;
use core::ops::{Add, Sub};

pub use duration::{ParseDurationError, scaled_decimal};
use serde::{Deserialize, Serialize};

/// Defines a newtype over an unsigned integer with the traits all of them share.
macro_rules! integer_newtype {
    ($(#[$doc:meta])* $name:ident($inner:ty), $prefix:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }
    };
}

integer_newtype!(
    /// A node id, written `n1`, `n2`, … In record ids, 0 denotes the simulator.
    NodeId(u32),
    "n"
);
/// A client, written `c1`, `c2`, …; 0 means no client (no-ops and configurations). Ids from [`ClientId::NODES`] on are
/// nodes and are written as nodes. The id just below is the operator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClientId(pub u64);

impl ClientId {
    /// The first client id that denotes a node. It is above all real client ids and exactly representable in
    /// JavaScript.
    pub const NODES: u64 = 1 << 52;

    /// The client that reconfigures a Byzantine cluster.
    pub const OPERATOR: Self = Self(Self::NODES - 1);
}

impl fmt::Display for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.checked_sub(Self::NODES) {
            Some(node) => write!(f, "n{node}"),
            None if *self == Self::OPERATOR => f.write_str("the operator"),
            None => write!(f, "c{}", self.0),
        }
    }
}

integer_newtype!(
    /// A client's request number. It starts at 1 and increases by one per request (thesis §6.3).
    RequestNumber(u64),
    "#"
);
/// A Raft term (Raft paper §5.1), or the view of another protocol. It is 0 before the first election. If a cluster
/// moves to a new protocol instance, the new instance has higher terms: see [`Term::in_instance`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Term(pub u64);

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 >> TERM_BITS {
            0 => write!(f, "t{}", self.0),
            instance => write!(f, "t{instance}.{}", self.0 & TERM_MASK),
        }
    }
}

/// The low bits of a term count within an instance. The remaining bits hold the instance number.
const TERM_BITS: u32 = 32;
const TERM_MASK: u64 = (1 << TERM_BITS) - 1;

/// JavaScript's `Number.MAX_SAFE_INTEGER`.
const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

/// The highest instance number whose terms do not exceed `Term::MAX`.
const MAX_INSTANCE: u64 = MAX_SAFE_INTEGER >> TERM_BITS;

integer_newtype!(
    /// A position in the log. The first entry has index 1, and 0 precedes all entries.
    LogIndex(u64),
    ""
);
integer_newtype!(
    /// A PBFT sequence number: the position of a batch in the total order, starting at 1 (PBFT §4.2).
    Sequence(u64),
    "s"
);
integer_newtype!(
    /// The number of times that a node has started from its store. Write IDs from older incarnations are ignored.
    Incarnation(u32),
    "i"
);
integer_newtype!(
    /// A duration in microseconds.
    TimeDelta(u64),
    ""
);
integer_newtype!(
    /// Global time, in microseconds since the start of a run. Used by the simulator and in records, never by protocols.
    Time(u64),
    ""
);
integer_newtype!(
    /// A reading of a node's monotonic clock, in microseconds. The clock includes suspended time and drives all
    /// deadlines.
    MonoTime(u64),
    ""
);
integer_newtype!(
    /// A reading of a node's wall clock, in microseconds. The clock may jump in either direction and is used only for
    /// log time.
    WallTime(u64),
    ""
);

impl Term {
    /// The upper bound on terms accepted from a peer, so that `next` never overflows. No honest node reaches it. It
    /// equals JavaScript's `Number.MAX_SAFE_INTEGER`.
    pub const MAX: Self = Self(MAX_SAFE_INTEGER);

    /// The term after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// Converts a term of `instance` to a cluster-wide term, ordered by instance first. No honest node exceeds 2³²
    /// terms within an instance, because each term takes a timeout.
    #[must_use]
    pub fn in_instance(self, instance: u64) -> Self {
        Self((instance.min(MAX_INSTANCE) << TERM_BITS) | self.0.min(TERM_MASK))
    }

    /// The protocol instance that this term belongs to.
    #[must_use]
    pub fn instance(self) -> u64 {
        self.0 >> TERM_BITS
    }

    /// The term relative to its instance.
    #[must_use]
    pub fn within_instance(self) -> Self {
        Self(self.0 & TERM_MASK)
    }
}

impl LogIndex {
    /// The index that precedes all entries.
    pub const ZERO: Self = Self(0);

    /// The exclusive upper bound on indexes accepted from a peer, so that `next` never overflows. No honest log reaches
    /// it.
    pub const MAX: Self = Self(MAX_SAFE_INTEGER);

    /// The index after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The previous index, saturating at 0.
    #[must_use]
    pub fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}

impl Sequence {
    /// The exclusive upper bound on sequence numbers accepted from a peer, so that `next` never overflows. No honest
    /// replica reaches it.
    pub const MAX: Self = Self(MAX_SAFE_INTEGER);

    /// The next sequence number.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl TimeDelta {
    /// Creates a duration from milliseconds.
    #[must_use]
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis * 1_000)
    }

    /// Creates a duration from seconds.
    #[must_use]
    pub const fn from_secs(secs: u64) -> Self {
        Self(secs * 1_000_000)
    }
}

/// Implements `instant + duration` and `instant - instant` for a clock type. Both saturate.
macro_rules! impl_instant_ops {
    ($name:ident) => {
        impl Add<TimeDelta> for $name {
            type Output = Self;
            fn add(self, duration: TimeDelta) -> Self {
                Self(self.0.saturating_add(duration.0))
            }
        }

        impl Sub for $name {
            type Output = TimeDelta;
            /// Returns the duration since `earlier`, or zero if `earlier` is later than `self`.
            fn sub(self, earlier: Self) -> TimeDelta {
                TimeDelta(self.0.saturating_sub(earlier.0))
            }
        }
    };
}

impl_instant_ops!(Time);
impl_instant_ops!(MonoTime);
impl_instant_ops!(WallTime);

/// Two readings of a node's own clocks, taken for one step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Now {
    /// The monotonic clock, used for deadlines.
    pub mono: MonoTime,
    /// The wall clock, used for log time. Protocols receive the time that a majority confirms
    /// ([`clocks`](crate::clocks)).
    pub wall: WallTime,
}

/// Identifies a write to a node's store. Writes complete in ID order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct WriteId {
    /// The incarnation that issued the write.
    pub incarnation: Incarnation,
    /// The write's number within that incarnation, starting at 1.
    pub sequence: u64,
}

/// Identifies a record within a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RecordId {
    /// The recording node, or `NodeId(0)` for the simulator, which numbers the records of all its nodes.
    pub origin: NodeId,
    /// A number that strictly increases within one origin.
    pub sequence: u64,
}

impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.origin.0 == 0 { write!(f, "{}", self.sequence) } else { write!(f, "{}.{}", self.origin, self.sequence) }
    }
}

/// A running 64-bit digest of a run or of a state.
// Not `serde(transparent)`: an application's node recognizes digests by this name, to keep them out of its records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Digest(pub u64);

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl core::str::FromStr for NodeId {
    type Err = ParseNodeIdError;

    /// Parses `n1`, `n2`, …
    fn from_str(text: &str) -> Result<Self, ParseNodeIdError> {
        match text.strip_prefix('n').map(str::parse) {
            Some(Ok(number)) if number > 0 => Ok(Self(number)),
            _ => Err(ParseNodeIdError(text.into())),
        }
    }
}

/// The error for a string that is not a node id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("\"{0}\" is not a node ID: expected n1, n2, …")]
pub struct ParseNodeIdError(pub String);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_id_displays_operator_and_nodes() {
        let names = [ClientId(7), ClientId::OPERATOR, ClientId(ClientId::NODES | 3)].map(|client| client.to_string());
        assert_eq!(names, ["c7", "the operator", "n3"]);
    }

    #[test]
    fn terms_order_and_display_by_instance() {
        let terms = [(0, 7), (0, 8), (1, 0), (2, 0), (2, 3)].map(|(instance, term)| Term(term).in_instance(instance));
        assert!(terms.is_sorted_by(|a, b| a < b));
        assert_eq!(terms.map(|term| term.to_string()), ["t7", "t8", "t1.0", "t2.0", "t2.3"]);
        assert_eq!(terms.map(|term| term.within_instance().0), [7, 8, 0, 0, 3]);
        assert!(Term(u64::MAX).in_instance(u64::MAX) <= Term::MAX);
    }
}
