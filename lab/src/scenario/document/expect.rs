//! The expectations of a scenario.
//!
//! An expectation has facts and a time at which they hold. The serde attributes give their form in a file; `judge`
//! evaluates them.

use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::record::{Fate, Role};
use quorumscope_core::types::{LogIndex, Time};
use serde::{Deserialize, Serialize};

use super::{Selector, Targets};
use crate::scenario::file::forms;

/// An expectation: all its facts must hold together.
#[derive(Clone, Debug, PartialEq)]
pub struct Expect {
    /// When the facts must hold.
    pub when: When,
    /// The facts.
    pub facts: Vec<Fact>,
}

/// When something is expected to hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// At this instant, after all its events.
    At(Time),
    /// At least once, up to this instant.
    By(Time),
    /// After every event of the run.
    Always,
}

/// A condition on a run.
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
        /// The nodes.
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
    /// The oracle has committed this entry.
    Committed(#[serde(with = "forms::commit")] Commit),
    /// This entry is not committed.
    NotCommitted(#[serde(with = "forms::commit")] Commit),
    /// The state machines hold this value.
    State {
        /// The key.
        key: String,
        /// The value; `None` if the key is absent.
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
    /// All live nodes have the same applied index and the same state.
    AppliedEqual,
    /// This property was not broken; `None` for any.
    Invariant(#[serde(with = "forms::property")] Option<String>),
    /// This property was broken; `None` for any.
    Violation(#[serde(with = "forms::property")] Option<String>),
    /// The clients' history is linearizable.
    Linearizable,
    /// After the last fault, there is a leader and a commit within the liveness bound.
    Live,
    /// Every request that a client sent got an answer that the client accepted.
    AllAnswered,
    /// A bound on the last index of each node's durable snapshot; 0 if it has none.
    Snapshot(Comparison),
    /// The state machines of all honest live nodes record convictions of exactly these nodes.
    Convicted(#[serde(with = "forms::nodes_or_nobody")] Targets),
    /// A client that sent this operation got this answer.
    Told {
        /// The operation: `get x (lease)`.
        operation: String,
        /// The answer.
        #[serde(rename = "*")]
        is: ExpectedAnswer,
    },
    /// A request that was answered before a quorum had it has this outcome.
    Early {
        /// The operation: `set x = 1`.
        operation: String,
        /// The outcome.
        is: Fate,
    },
    /// A coverage counter satisfies this bound.
    Counted {
        /// The counter's name.
        #[serde(deserialize_with = "forms::counter")]
        what: String,
        /// The bound.
        #[serde(rename = "*")]
        is: Bound,
    },
}

/// A client's expected answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExpectedAnswer {
    /// No answer yet.
    Nothing,
    /// This answer, as displayed: `1 (by lease)`.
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
    /// The nodes; empty for the whole cluster.
    #[serde(default)]
    pub node: Targets,
    /// The bound.
    #[serde(rename = "*")]
    pub is: Bound,
}

/// A bound on a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Bound {
    /// Exactly this value.
    #[serde(rename = "is")]
    Exactly(u64),
    /// This value or more.
    AtLeast(u64),
    /// This value or less.
    AtMost(u64),
}

impl Bound {
    /// Whether a number satisfies the bound.
    #[must_use]
    pub fn fits(&self, found: u64) -> bool {
        match self {
            Self::Exactly(wanted) => found == *wanted,
            Self::AtLeast(wanted) => found >= *wanted,
            Self::AtMost(wanted) => found <= *wanted,
        }
    }
}

/// An entry, named by its operation or its index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Commit {
    /// An entry with this operation.
    Operation(AnyCommand),
    /// The entry at this index.
    Index(LogIndex),
}
