//! The time that a request has taken at the native node that received it.
//!
//! All durations are on that node's monotonic clock, so the stages of a request add up to its duration.

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::types::{LogIndex, TimeDelta};

/// What a write waits for, as seen by the node that has received it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
#[non_exhaustive]
pub enum Stage {
    /// The node holds it back, because too many writes are in flight or the state machine lags.
    Admission,
    /// The node knows no leader.
    Election,
    /// Raft and Paxos: it was sent to the leader, and is not in this node's log yet.
    Forwarding,
    /// Raft and Paxos: it is in this node's log, but not on its disk.
    Disk,
    /// Raft and Paxos: it is on this node's disk, but not known to be committed.
    Quorum,
    /// Byzantine protocols: it is not committed. This includes the time on the way to the leader, and on the disks.
    Agreement,
    /// It is committed, and not applied on this node.
    Queue,
    /// The state machine applies it, together with the entries of its batch.
    Apply,
    /// It is applied on this node, and the leader's response has not arrived.
    Response,
}

impl Stage {
    /// The stage's name, such as `quorum`.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Completes the sentence "It waited for …".
    #[must_use]
    pub fn awaited(self) -> &'static str {
        match self {
            Self::Admission => "earlier writes to finish",
            Self::Election => "the election of a leader",
            Self::Forwarding => "the leader to receive and replicate it",
            Self::Disk => "the node's disk",
            Self::Quorum => "a quorum to store it",
            Self::Agreement => "the replicas to agree on its order",
            Self::Queue => "the state machine",
            Self::Apply => "its own batch to be applied",
            Self::Response => "the leader's response",
        }
    }
}

/// A write that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestTiming {
    /// The command's description. For an application's command, that is only its label.
    pub label: String,
    /// The time from its arrival until the response.
    pub duration: TimeDelta,
    /// Its outcome.
    pub outcome: TimedOutcome,
}

/// The outcome of a [`RequestTiming`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TimedOutcome {
    /// The write has taken effect.
    Applied {
        /// The entry that returned the result.
        index: LogIndex,
        /// The stages that took any time, in order.
        stages: Vec<(Stage, TimeDelta)>,
    },
    /// The write has failed, or its outcome is unknown.
    Failed {
        /// The error's message.
        text: String,
    },
}
