//! What can be expected of a run?
//!
//! Facts and the times at which they hold. The serde attributes give their form in
//! a file; `judge` evaluates them.

use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::record::{Fate, Role};
use quorumscope_core::types::{LogIndex, Time};
use serde::{Deserialize, Serialize};

use super::{Selector, Targets};
use crate::scenario::file::forms;

/// Something that is expected of the run: all its facts together.
#[derive(Clone, Debug, PartialEq)]
pub struct Expect {
    /// When they hold.
    pub when: When,
    /// What holds.
    pub facts: Vec<Fact>,
}

/// When something is expected to hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// At this instant, after all that happens in it.
    At(Time),
    /// At one instant at least, up to this one.
    By(Time),
    /// After every event of the run.
    Always,
}

/// Something that holds or does not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fact {
    /// This many live nodes are leaders in the highest term among live nodes.
    Leaders(u32),
    /// This node leads.
    Leader(Selector),
    /// Another node leads.
    NotLeader(Selector),
    /// These nodes have this role.
    Role {
        /// Which nodes.
        node: Targets,
        /// Their role.
        #[serde(with = "forms::role")]
        is: Role,
    },
    /// The highest term among live nodes, or that of these nodes.
    Term(#[serde(deserialize_with = "forms::term")] Comparison),
    /// In their current term, these nodes have voted for this candidate; `None` if they have not voted.
    Vote {
        /// The voters.
        node: Targets,
        /// The candidate.
        #[serde(with = "forms::candidate")]
        is: Option<Selector>,
    },
    /// This is committed, by the oracle's count.
    Committed(#[serde(with = "forms::commit")] Commit),
    /// This is not.
    NotCommitted(#[serde(with = "forms::commit")] Commit),
    /// The state machines hold this.
    State {
        /// Where.
        key: String,
        /// What; `None` for nothing.
        #[serde(rename = "*", with = "forms::stored")]
        value: Option<String>,
        /// On these nodes; empty for all live ones.
        #[serde(default)]
        on: Targets,
    },
    /// The active configuration.
    Members {
        /// At these nodes; empty for the leader.
        #[serde(default)]
        at: Targets,
        /// The voters; in a joint configuration, the incoming half.
        voters: Targets,
        /// The learners; may be empty.
        #[serde(default, deserialize_with = "forms::maybe_empty")]
        learners: Targets,
        /// The observers; may be empty.
        #[serde(default, deserialize_with = "forms::maybe_empty")]
        observers: Targets,
        /// Whether the configuration is joint.
        #[serde(default)]
        joint: bool,
    },
    /// The logs of these nodes are equal; empty for all live ones.
    Agree(#[serde(with = "forms::nodes_or_all")] Targets),
    /// All live nodes have applied equally far, to equal states.
    AppliedEqual,
    /// This property was not broken; `None` for any.
    Invariant(#[serde(with = "forms::property")] Option<String>),
    /// This property was broken; `None` for any.
    Violation(#[serde(with = "forms::property")] Option<String>),
    /// The clients' history is linearizable.
    Linearizable,
    /// Within the bound after calm there is a leader and a commit.
    Live,
    /// Every request that a client sent got an answer that the client accepted.
    AllAnswered,
    /// The durable snapshots of these nodes end at such an index; 0 where there is none.
    Snapshot(Comparison),
    /// The state machines of all honest live nodes record convictions of exactly these nodes.
    Convicted(#[serde(with = "forms::nodes_or_nobody")] Targets),
    /// A client that sent this operation got this answer.
    Told {
        /// What it asked: `get x (lease)`.
        operation: String,
        /// What it was told.
        #[serde(rename = "*")]
        is: ExpectedAnswer,
    },
    /// A request that was answered before a quorum had it has this outcome.
    Early {
        /// What was asked: `set x = 1`.
        operation: String,
        /// The outcome.
        is: Fate,
    },
    /// A coverage counter satisfies this bound.
    Counted {
        /// What: the name of a counter.
        #[serde(deserialize_with = "forms::counter")]
        what: String,
        /// How it compares.
        #[serde(rename = "*")]
        is: Bound,
    },
}

/// What a client was told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExpectedAnswer {
    /// Nothing yet.
    Nothing,
    /// This, as people read it: `1 (by lease)`.
    #[serde(rename = "is")]
    Text(String),
    /// The operation has not happened and will not.
    Failed,
    /// The outcome is unknown: the operation may have happened, or may still happen.
    Unknown,
    /// An early answer from one node, and nothing since.
    Early,
}

/// A bound on a number that each node has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparison {
    /// Which nodes; empty for the whole cluster.
    #[serde(default)]
    pub node: Targets,
    /// The bound.
    #[serde(rename = "*")]
    pub is: Bound,
}

/// How a number compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Bound {
    /// Equal to it.
    #[serde(rename = "is")]
    Exactly(u64),
    /// Equal or above.
    AtLeast(u64),
    /// Equal or below.
    AtMost(u64),
}

impl Bound {
    /// Whether a number compares like that.
    #[must_use]
    pub fn fits(&self, found: u64) -> bool {
        match self {
            Self::Exactly(wanted) => found == *wanted,
            Self::AtLeast(wanted) => found >= *wanted,
            Self::AtMost(wanted) => found <= *wanted,
        }
    }
}

/// Something that may be committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Commit {
    /// An entry with this operation.
    Operation(AnyCommand),
    /// The entry at this index.
    Index(LogIndex),
}
